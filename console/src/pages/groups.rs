//! The consumer groups of one boundary or of all. Those with parked events come first on their page.

use std::cmp::Reverse;

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    text::figures::{duration_ms, grouped},
    v1,
};

use crate::{
    failure, links,
    parts::{
        form,
        layout::{Answer, Page},
        shell_command::Same,
        table::{Table, cells, pager},
    },
    visit::Visit,
};

/// More than other lists have, so that most clusters see all their parked groups on top.
const GROUPS_PER_PAGE: u32 = 200;

const GROUPS: Table<9> = Table([
    ("Group", "type"),
    ("Boundary", "text"),
    ("Behind", "figure"),
    ("Oldest", "figure"),
    ("Delivered/min", "figure"),
    ("In flight", "figure"),
    ("Retrying", "figure"),
    ("Parked", "figure"),
    ("Consumers", "figure"),
]);

pub(crate) async fn list(visit: &Visit) -> Result<Answer, ApiError> {
    let (boundary, name) = (visit.boundary(), visit.params.trimmed("name"));
    let (from_boundary, from_name) = (visit.params.text("in"), visit.params.text("from"));
    let request = v1::ListGroupsRequest {
        boundary: boundary.to_owned(),
        from_name: from_name.to_owned(),
        count: GROUPS_PER_PAGE,
        consistency: visit.consistency(),
        name_contains: name.to_owned(),
        from_boundary: from_boundary.to_owned(),
    };
    let rows = failure::part(visit, visit.call(request).await, |mut page| {
        page.groups.sort_by_key(|group| Reverse(group.parked));
        let link = |boundary, from| {
            links::with(visit.uri.path(), &[("name", name), ("in", boundary), ("from", from)])
        };
        let empty = if name.is_empty() {
            "There is no consumer group. “tidemark group create” makes one."
        } else {
            "No group matches."
        };
        html! {
            @if page.groups.iter().any(|group| group.parked > 0) {
                p.notice.warn {
                    "Parked events wait for a decision. Open their group to see why they failed, then deliver them again or purge them."
                }
            }
            (GROUPS.of(page.groups.iter().map(|group| row(visit, group)), empty))
            (pager([
                ("First", (!from_name.is_empty()).then(|| link("", ""))),
                ("Next", (!page.next_name.is_empty()).then(|| link(&page.next_boundary, &page.next_name))),
            ]))
        }
    });
    let body = html! { (form::search(visit)) div #groups data-refresh { (rows) } };
    let request = json!({"boundary": boundary, "nameContains": name, "count": GROUPS_PER_PAGE});
    let same = Same::new("group list", "Groups/ListGroups", request).flag("-b", boundary);
    Ok(Page::new("Consumer groups", body).same_as(same))
}

fn row(visit: &Visit, group: &v1::Group) -> [Html; 9] {
    let boundary = if group.boundary.is_empty() { visit.boundary() } else { &group.boundary };
    let name = group.definition.as_ref().map_or("", |definition| &definition.name);
    let [behind, oldest, rate, in_flight, retrying, parked, consumers] = figures(visit, group);
    let [name, boundary] =
        cells![{ a data-row href=(links::group(boundary, name)) { (name) } }, { (boundary) }];
    [name, boundary, behind, oldest, rate, in_flight, retrying, parked, consumers]
}

/// The figures of a group with their names.
pub(super) fn named_figures(visit: &Visit, group: &v1::Group) -> impl Iterator<Item = (&'static str, Html)> {
    GROUPS.0.into_iter().skip(2).map(|(name, _)| name).zip(figures(visit, group))
}

fn figures(visit: &Visit, group: &v1::Group) -> [Html; 7] {
    let of_leader =
        |figure| html! { @if visit.has_leader() { (grouped(figure)) } @else { span.muted { "unknown" } } };
    cells![
        { @if !group.backlog_is_exact && group.backlog > 0 { "≤ " } (grouped(group.backlog)) },
        { @if group.oldest_unsettled_ms > 0 { (duration_ms(group.oldest_unsettled_ms)) } @else { "–" } },
        { (of_leader(group.deliveries_per_minute)) },
        { (of_leader(group.in_flight)) },
        { (grouped(group.retrying)) },
        { @if group.parked > 0 { span.badge.warn { (grouped(group.parked)) } } @else { "0" } },
        { (of_leader(group.consumers.len() as u64)) },
    ]
}
