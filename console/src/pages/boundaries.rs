//! The first page: what is wrong right now, and the boundaries.

use std::cmp::Reverse;

use futures::future::join_all;
use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    text::{
        figures::{bytes, duration_ms, grouped},
        health, quota,
    },
    v1::{self, BoundaryState},
};

use super::ROWS;
use crate::{
    failure, links,
    parts::{
        activity, form,
        layout::{Answer, Page},
        notice::Change,
        problems, quote,
        shell_command::Same,
        table::{Table, cells, pager},
        time,
    },
    visit::{self, Visit},
};

/// Boundaries, groups and leases that are looked at for problems.
const WATCHED_MAX: u32 = 10_000;

/// Groups with a backlog about which the leader is asked.
const ASKED_MAX: usize = 16;

const BOUNDARIES: Table<8> = Table([
    ("Name", "type"),
    ("State", ""),
    ("Description", "text"),
    ("Events", "figure"),
    ("Size", "figure"),
    ("Events/min", "figure"),
    ("Groups lag by", "figure"),
    ("Created", "when"),
]);

pub(crate) async fn list(visit: &Visit) -> Result<Answer, ApiError> {
    let (name, from) = (visit.params.trimmed("name"), visit.params.text("from"));
    let request = v1::ListBoundariesRequest {
        from_name: from.to_owned(),
        count: ROWS,
        consistency: visit.consistency(),
        name_contains: name.to_owned(),
    };
    let page = async {
        let page = visit.call(request).await?;
        Ok((join_all(page.boundaries.iter().map(|boundary| statistics(visit, boundary))).await, page))
    };
    let (page, (health, groups), activity) = tokio::join!(page, health(visit), activity::of_cluster(visit));
    let traffic =
        Traffic { groups: &groups, activity: activity.as_ref().and_then(|answer| answer.as_ref().ok()) };
    let link = |from: &str| links::with(links::HOME, &[("name", name), ("from", from)]);
    let rows = failure::part(visit, page, |(sizes, page)| {
        let rows =
            page.boundaries.iter().zip(sizes).map(|(boundary, size)| row(visit, boundary, size, &traffic));
        let next = &page.next_name;
        html! {
            (BOUNDARIES.of(rows, "No boundary that you may see matches."))
            (pager([
                ("First", (!from.is_empty()).then(|| link(""))),
                ("Next", (!next.is_empty()).then(|| link(next))),
            ]))
        }
    });
    let body = html! {
        section #health data-refresh { (health) }
        section #activity data-refresh { (activity::graphs(visit, activity)) }
        section {
            h2 { "Boundaries" }
            (form::search(visit))
            div #boundaries data-refresh { (rows) }
            @if visit.may_create_boundaries() {
                (form::folded("New boundary", "/console/boundaries", &html! {
                    (form::required("Name", "name", "", "Letters, digits and underscores, such as orders."))
                    (form::field("Description", "description", "", ""))
                    (form::submit(visit, "primary", "Create"))
                }))
            }
        }
    };
    let request = json!({"nameContains": name, "fromName": from, "count": ROWS});
    Ok(Page::new("Overview", body).same_as(Same::new("boundary list", "Boundaries/ListBoundaries", request)))
}

pub(crate) async fn create(visit: &Visit) -> Result<Answer, ApiError> {
    let (name, description) = (visit.params.trimmed("name"), visit.params.trimmed("description").to_owned());
    let definition =
        Some(v1::BoundaryDefinition { name: name.to_owned(), description, ..Default::default() });
    visit.call(v1::CreateBoundaryRequest { definition, wait_ms: None }).await?;
    Ok(Change::Created.shown_at(&links::boundary(name)))
}

/// Also gives the groups that it has looked at.
async fn health(visit: &Visit) -> (Html, Vec<v1::Group>) {
    // Parked events are in the replicated state, so the leader need not be asked.
    let groups =
        v1::ListGroupsRequest { count: WATCHED_MAX, consistency: visit::local(), ..Default::default() };
    let leases =
        v1::ListLeasesRequest { count: WATCHED_MAX, consistency: visit::local(), ..Default::default() };
    let all =
        v1::ListBoundariesRequest { count: WATCHED_MAX, consistency: visit::local(), ..Default::default() };
    let subscribers = v1::ListSubscriptionsRequest { count: WATCHED_MAX, ..Default::default() };
    let subscribers = visit.has_leader().then(|| visit.call(subscribers));
    let (subscribers, node, cluster, groups, leases, all) = tokio::join!(
        futures::future::OptionFuture::from(subscribers),
        visit.call(v1::GetNodeStateRequest { check_schedule: true }),
        visit.call(v1::GetClusterInfoRequest {}),
        visit.call(groups),
        visit.call(leases),
        visit.call(all),
    );
    let (behind, is_each_asked) =
        with_consumers(visit, groups.as_ref().map_or(&[], |page| &page.groups)).await;
    let mut found = Vec::new();
    found.extend(cluster.iter().flat_map(|cluster| problems::of_cluster(cluster, visit.node.wall_clock_ms)));
    found.extend(cluster.iter().filter_map(problems::of_scrub));
    found.extend(problems::of_backlogs(visit, &behind));
    found.extend(node.iter().filter_map(problems::of_schedule));
    found.extend(groups.iter().flat_map(|page| problems::of_groups(&page.groups)));
    found.extend(subscribers.iter().flatten().flat_map(|page| problems::of_subscribers(&page.subscriptions)));
    found.extend(leases.iter().flat_map(|page| problems::of_relays(&page.leases)));
    found.extend(
        all.iter().flat_map(|page| problems::of_retention(&page.boundaries, visit.node.wall_clock_ms)),
    );
    let unchecked = [
        unchecked(
            "The members",
            &cluster,
            |cluster| !health::lacks_permission(cluster),
            "that needs the permission OBSERVE",
        ),
        unchecked("Scheduled events", &node, |_| true, ""),
        unchecked("Some boundaries", &all, |page| page.next_name.is_empty(), "there are too many"),
        unchecked("Some groups", &groups, |page| page.next_name.is_empty(), "there are too many"),
        (!is_each_asked)
            .then(|| "The consumers of some groups with a backlog were not checked: see Groups.".to_owned()),
        subscribers.and_then(|page| {
            unchecked("Some subscribers", &page, |page| page.next_token.is_empty(), "there are too many")
        }),
        unchecked("Some relays", &leases, |page| page.next_token.is_empty(), "there are too many"),
    ];
    let is_well = found.is_empty() && visit.has_leader() && unchecked.iter().all(Option::is_none);
    let markup = html! {
        @if is_well {
            p.notice.good {
                strong { "Nothing is wrong right now." }
                " All nodes respond, keep up and have room. No group has parked events, or is far behind."
            }
        } @else if !found.is_empty() {
            h2 { "What is wrong right now" }
            (problems::list(found))
        }
        @for sentence in unchecked.into_iter().flatten() { p.muted { (sentence) } }
    };
    (markup, groups.unwrap_or_default().groups)
}

/// The groups with the oldest backlogs, as the leader knows them, and whether these are all that may be behind.
async fn with_consumers(visit: &Visit, groups: &[v1::Group]) -> (Vec<v1::Group>, bool) {
    let mut suspects = Vec::from_iter(groups.iter().filter(|group| problems::may_be_behind(visit, group)));
    suspects.sort_by_key(|group| Reverse(group.oldest_unsettled_ms));
    let ask = async |group: &v1::Group| {
        let name = group.definition.as_ref()?.name.clone();
        let request = v1::GetGroupRequest { boundary: group.boundary.clone(), name, consistency: None };
        Some(v1::Group { boundary: group.boundary.clone(), ..visit.call(request).await.ok()?.group? })
    };
    let asked = suspects.iter().take(if visit.has_leader() { ASKED_MAX } else { 0 });
    let mut calls = Vec::new();
    for group in asked {
        calls.push(ask(group));
    }
    let known = Vec::from_iter(join_all(calls).await.into_iter().flatten());
    let is_whole = known.len() == suspects.len();
    (known, is_whole)
}

/// Says why the list of problems may lack some.
fn unchecked<T>(
    what: &str,
    answer: &Result<T, ApiError>,
    is_whole: impl Fn(&T) -> bool,
    why: &str,
) -> Option<String> {
    let why = match answer {
        Ok(answer) => (!is_whole(answer)).then(|| why.to_owned())?,
        Err(error) => error.to_string(),
    };
    Some(format!("{what} were not checked: {why}."))
}

async fn statistics(visit: &Visit, boundary: &v1::Boundary) -> Option<v1::BoundaryStatistics> {
    let name = boundary.definition.as_ref()?.name.clone();
    let rights =
        [v1::Right::Read, v1::Right::Append, v1::Right::Subscribe, v1::Right::Consume, v1::Right::Manage];
    if !visit.is_open() && !rights.into_iter().any(|right| visit.is_granted(right, &name)) {
        return None;
    }
    visit.call(v1::GetBoundaryRequest { name, consistency: visit::local() }).await.ok()?.statistics
}

/// What flows into the boundaries and out of them, as far as the visitor may see it.
struct Traffic<'a> {
    groups: &'a [v1::Group],
    activity: Option<&'a v1::GetActivityResponse>,
}

impl Traffic<'_> {
    /// Nothing if no member has told its own.
    fn events_per_minute(&self, boundary: &str) -> Option<u64> {
        let activity = self.activity.filter(|activity| !activity.members.is_empty())?;
        Some(
            activity
                .boundaries
                .iter()
                .find(|one| one.boundary == boundary)
                .map_or(0, |one| one.events_per_minute),
        )
    }

    /// Nothing without a group.
    fn lag_ms(&self, boundary: &str) -> Option<u64> {
        self.groups
            .iter()
            .filter(|group| group.boundary == boundary)
            .map(|group| group.oldest_unsettled_ms)
            .max()
    }
}

fn row(
    visit: &Visit,
    boundary: &v1::Boundary,
    size: Option<v1::BoundaryStatistics>,
    traffic: &Traffic<'_>,
) -> [Html; 8] {
    let v1::BoundaryDefinition { name, description, .. } = boundary.definition.clone().unwrap_or_default();
    let is_active = boundary.state() == BoundaryState::Active;
    let link = if is_active { visit.link_to(&name) } else { links::tab(&name, "settings") };
    let quota = v1::QuotaUse {
        used_bytes: size.as_ref().map_or(0, quota::used_bytes),
        allowed_bytes: boundary.quota.unwrap_or_default().stored_bytes,
        ..Default::default()
    };
    let is_full = quota.used_bytes >= quota.allowed_bytes;
    cells![
        { a data-row href=(link) { (name) } },
        { (state(visit, boundary)) },
        { (quote::of(&description)) },
        { @if let Some(size) = size { (grouped(size.events)) } },
        {
            @if quota::is_filling(&quota) { span.badge.bad[is_full].warn[!is_full] { (quota::percent(&quota)) " % of quota" } " " }
            @if let Some(size) = size { (bytes(size.bytes)) }
        },
        { @if let Some(rate) = traffic.events_per_minute(&name) { (grouped(rate)) } },
        {
            @match traffic.lag_ms(&name) {
                None => {},
                Some(0) => "nothing",
                Some(lag_ms) => a href=(links::tab(&name, "groups")) { (duration_ms(lag_ms)) },
            }
        },
        { (time::of(boundary.created_at)) },
    ]
}

/// The state in a word. A failed boundary also gets its cause, and a button to try again.
pub(super) fn state(visit: &Visit, boundary: &v1::Boundary) -> Html {
    let name = boundary.definition.as_ref().map_or("", |definition| &definition.name);
    html! {
        @match boundary.state() {
            BoundaryState::Active => "active",
            BoundaryState::Provisioning | BoundaryState::Unspecified => span.badge { "being prepared" },
            BoundaryState::Importing => span.badge { "being imported" },
            BoundaryState::Inactive => span.badge { "being deleted" },
            BoundaryState::Failed => {
                span.badge.bad { "failed" } " " (boundary.failure)
                @if visit.may(v1::Right::Manage, name) {
                    form method="post" action=(links::tab(name, "settings/retry")) { (form::submit(visit, "small", "Try again")) }
                }
            }
        }
    }
}
