//! The members of the cluster, and its archive.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    text::{
        figures::{bytes, duration_ms, grouped},
        health, operations, scrub,
    },
    v1::{self, MemberInfo, Role, change_members_request},
};

use super::connections;
use crate::{
    links,
    parts::{
        activity, archive, form,
        layout::{Answer, Page},
        notice::Change,
        problems,
        shell_command::{Same, to_copy},
        table::{Table, cells},
    },
    visit::Visit,
};

const MEMBERS: Table<11> = Table([
    ("Node", "type"),
    ("Role", "text"),
    ("Lags by", "figure"),
    ("Sync p99", "figure"),
    ("Memory", "figure"),
    ("CPU", "figure"),
    ("Log", "figure"),
    ("Database", "figure"),
    ("Disk free", "figure"),
    ("Clock", "figure"),
    ("Action", "act"),
]);

/// These are rare, and need a shell anyway.
const OTHER_CHANGES: [(&str, &str); 3] = [
    ("Add a node", "tidemark server --join MEMBER:PORT --peer-listen HOST:PORT"),
    ("Replace a node with one that has joined", "tidemark cluster replace OLD_ID NEW_ID"),
    ("Remove a node", "tidemark cluster remove ID"),
];

pub(crate) async fn show(visit: &Visit) -> Result<Answer, ApiError> {
    let (cluster, activity) =
        tokio::join!(visit.call(v1::GetClusterInfoRequest {}), activity::of_cluster(visit));
    let cluster = cluster?;
    let usages = activity.and_then(Result::ok).unwrap_or_default().members;
    let usage_of = |member: &MemberInfo| usages.iter().find(|usage| usage.node_id == member.node_id);
    let responding = Vec::from_iter(cluster.members.iter().filter(|member| member.reachable));
    let body = html! {
        div #members data-refresh {
            p { (summary(visit, &cluster)) }
            @if let Some(progress) = scrub::progress(&cluster).filter(|_| !health::lacks_permission(&cluster)) { p.notice { "The " (progress) "." } }
            @for running in operations::of_cluster(&cluster) { p.notice { (running) } }
            (problems::list(problems::of_cluster(&cluster, visit.node.wall_clock_ms)))
            (MEMBERS.of(cluster.members.iter().map(|member| row(visit, &cluster, member, usage_of(member))), "This node knows no members yet."))
            @if visit.may(v1::Right::Operate, "") && !responding.is_empty() {
                div.actions { @for member in responding { a.button href=(connections::link(member.node_id)) { "Connections of node " (member.node_id) } } }
            }
            (archive::section(&cluster, visit.node.wall_clock_ms))
        }
        section.same {
            h2 { "Other changes of members" }
            @for (what, command) in OTHER_CHANGES { p.muted { (what) } (to_copy(command)) }
        }
    };
    Ok(Page::new("Cluster", body).same_as(Same::new("cluster status", "Cluster/GetClusterInfo", json!({}))))
}

pub(crate) async fn transfer(visit: &Visit) -> Result<Answer, ApiError> {
    change(
        visit,
        change_members_request::Change::Transfer(v1::TransferLeadership {
            node_id: visit.params.number("node")?,
        }),
    )
    .await?;
    Ok(Change::Transferred.shown_at(links::CLUSTER))
}

pub(crate) async fn promote(visit: &Visit) -> Result<Answer, ApiError> {
    change(
        visit,
        change_members_request::Change::Promote(v1::PromoteMember { node_id: visit.params.number("node")? }),
    )
    .await?;
    Ok(Change::Promoted.shown_at(links::CLUSTER))
}

async fn change(visit: &Visit, change: change_members_request::Change) -> Result<(), ApiError> {
    visit.call(v1::ChangeMembersRequest { change: Some(change) }).await.map(drop)
}

fn summary(visit: &Visit, cluster: &v1::GetClusterInfoResponse) -> String {
    let leader = match cluster.leader_id {
        id if id > 0 && visit.has_leader() => format!("node {id} leads in term {}", cluster.term),
        _ => "no leader".to_owned(),
    };
    if health::lacks_permission(cluster) {
        return format!("{leader} · figures need the permission OBSERVE");
    }
    let mut versions: Vec<_> =
        cluster.members.iter().filter(|member| member.reachable).map(|member| &*member.version).collect();
    let answering = versions.len();
    versions.sort_unstable();
    versions.dedup();
    let (all, level) = (cluster.members.len(), cluster.feature_level);
    format!(
        "{answering} of {all} respond · {leader} · feature level {level} · version {}",
        versions.join(" and ")
    )
}

fn row(
    visit: &Visit,
    cluster: &v1::GetClusterInfoResponse,
    member: &MemberInfo,
    usage: Option<&v1::MemberUsage>,
) -> [Html; 11] {
    let known = |figure: String| if member.reachable { figure } else { String::new() };
    let role = match member.role() {
        Role::Leader if !visit.has_leader() => "leader without a quorum",
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Learner => "learner",
        Role::Unspecified => "",
    };
    let node = form::hidden("node", &member.node_id.to_string());
    cells![
        { "node " (member.node_id) " " span.position { (member.client_address) } },
        { (role) @if !member.reachable && !health::lacks_permission(cluster) { (absence(member)) } },
        { (known(format!("{} entries", grouped(member.lag_entries)))) },
        { (known(format!("{:.1} ms", member.fsync_p99_us as f64 / 1e3))) },
        { @if let Some(usage) = usage.filter(|usage| usage.memory_bytes > 0) { (bytes(usage.memory_bytes)) } },
        { @if let Some(usage) = usage { (processor(usage)) } },
        { (known(bytes(member.log_bytes))) },
        { (known(bytes(member.database_bytes))) },
        { (disk(member)) },
        { @if let Some(offset_ms) = member.clock_offset_ms { (format!("{offset_ms:+} ms")) } },
        {
            @let is_changeable = member.reachable && visit.may(v1::Right::Operate, "");
            @if is_changeable && !member.voter {
                (form::folded("Promote", "/console/cluster/promote", &html! {
                    (node) (form::submit(visit, "primary", "Let it vote"))
                }))
            } @else if is_changeable && member.role() != Role::Leader {
                (form::folded("Hand over", "/console/cluster/transfer", &html! {
                    (node) (form::submit(visit, "primary", "Let it lead"))
                }))
            }
        },
    ]
}

/// A leader counts the silence only from its own election, so the member may have been down for longer.
fn absence(member: &MemberInfo) -> Html {
    let silent_ms = member
        .replication
        .as_ref()
        .map(|progress| progress.silent_ms)
        .filter(|silent_ms| *silent_ms >= 1_000);
    html! {
        span.badge.bad { "does not respond" }
        @if let Some(silent_ms) = silent_ms { p.muted { "for at least " (duration_ms(silent_ms)) } }
    }
}

fn processor(usage: &v1::MemberUsage) -> Html {
    let title = format!("Of one core, in the last {}", duration_ms(usage.elapsed_ms));
    html! { @if let Some(percent) = (100 * usage.processor_ms).checked_div(usage.elapsed_ms) { span title=(title) { (percent) " %" } } }
}

fn disk(member: &MemberInfo) -> Html {
    let Some(free) = member.free_bytes else { return html! {} };
    let share = health::free_percent(member).map(|percent| format!(" · {percent} %")).unwrap_or_default();
    html! {
        @if free < member.min_free_bytes { span.badge.bad { "full" } " " } @else if health::is_filling(member) { span.badge.warn { "low" } " " }
        (bytes(free)) (share)
    }
}
