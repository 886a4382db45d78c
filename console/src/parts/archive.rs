//! What the archive can restore, and what each member keeps for it.

use maud::{Html, html};
use tidemark_proto::{
    text::{
        archive,
        figures::{bytes, duration_ms},
    },
    v1::{GetClusterInfoResponse, MemberInfo},
};

use super::table::{Table, cells};

const MEMBERS: Table<3> = Table([("Node", "type"), ("Held log", ""), ("Last error", "text")]);

/// Nothing if the cluster has never started an archive.
pub(crate) fn section(cluster: &GetClusterInfoResponse, now_ms: u64) -> Html {
    let Some(status) = &cluster.archive else { return html! {} };
    html! {
        section #archive {
            h2 { "Archive" }
            dl.facts {
                dt { "State" } dd { (archive::summary(status)) }
                dt { "Restorable" } dd {
                    // Not in the visitor's zone, because these times are copied into `restore --until`.
                    @for window in &status.windows { div { (archive::window(window)) } }
                    @if status.windows.is_empty() { "nothing yet" }
                }
                dt { "Gaps" } dd { @if status.gaps == 0 { "none" } @else { span.badge.warn { (status.gaps) } } }
                dt { "Newest base" } dd {
                    @if status.base_at_ms == 0 { "none yet" } @else { (duration_ms(now_ms.saturating_sub(status.base_at_ms))) " old" }
                }
                dt { "Policy" } dd { (archive::policy(status.keep_ms, status.base_every_ms)) }
                @if status.scrubbing { dt { "Scrub" } dd { "has yet to delete the older objects" } }
            }
            (MEMBERS.of(cluster.members.iter().filter(|member| member.reachable).map(row), "No member responds."))
        }
    }
}

fn row(member: &MemberInfo) -> [Html; 3] {
    cells![
        { "node " (member.node_id) },
        { (bytes(member.archive_held_bytes)) },
        {
            @if !member.archive_configured { "has no " code { "archive.url" } }
            @else if member.archive_problem.is_empty() { span.muted { "none" } }
            @else { (member.archive_problem) }
        },
    ]
}
