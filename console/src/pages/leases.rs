//! Relays, subscribers and duties: who holds which lease, and how far each lags.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    text::figures::{counted, duration_ms},
    v1::{self, LeaseKind, RelayState},
};

use super::ROWS;
use crate::{
    failure, links,
    parts::{
        layout::{Answer, Page},
        problems,
        shell_command::Same,
        table::{Table, cells, pager},
    },
    visit::Visit,
};

const LEASES: Table<6> = Table([
    ("Lease", "type"),
    ("Of", ""),
    ("State", "text"),
    ("Node", "figure"),
    ("Held for", "figure"),
    ("Lags by", "figure"),
]);

pub(crate) async fn list(visit: &Visit) -> Result<Answer, ApiError> {
    let request = v1::ListLeasesRequest {
        from_token: token(visit, "leases").into(),
        count: ROWS,
        consistency: visit.consistency(),
    };
    let leases = visit.call(request).await;
    let body = html! {
        section #leases data-refresh {
            p.muted {
                "A lease lets one node at a time run a relay, serve a named subscriber or do a duty of the cluster. "
                a href=(links::SUBSCRIBERS) { "Subscribers" } " have a page of their own."
            }
            (failure::part(visit, leases, |page| html! {
                (problems::list(problems::of_relays(&page.leases)))
                (LEASES.of(page.leases.iter().map(|one| lease(visit, one)), "No node holds a lease."))
                (pages(visit, "leases", &page.next_token))
            }))
        }
    };
    Ok(Page::new("Relays and leases", body).same_as(Same::new(
        "lease list",
        "Leases/ListLeases",
        json!({"count": ROWS}),
    )))
}

/// The token that [`pages`] has put into the parameter `name`.
pub(super) fn token(visit: &Visit, name: &str) -> Vec<u8> {
    percent_encoding::percent_decode_str(visit.params.text(name)).collect()
}

pub(super) fn pages(visit: &Visit, name: &str, next: &[u8]) -> Html {
    // A token is bytes, and a parameter is text.
    let next = percent_encoding::percent_encode(next, percent_encoding::NON_ALPHANUMERIC).to_string();
    pager([
        ("First", (!visit.params.text(name).is_empty()).then(|| visit.uri.path().to_owned())),
        ("Next", (!next.is_empty()).then(|| links::with(visit.uri.path(), &[(name, &next)]))),
    ])
}

fn lease(visit: &Visit, lease: &v1::Lease) -> [Html; 6] {
    let kind = match lease.kind() {
        LeaseKind::Relay => "relay",
        LeaseKind::Subscriber => "subscriber",
        LeaseKind::Duty | LeaseKind::Unspecified => "duty",
    };
    cells![
        { (kind) " " (lease.name) },
        {
            @if lease.boundary.is_empty() { "the cluster" } @else {
                a data-row href=(visit.link_to(&lease.boundary)) { (lease.boundary) }
            }
        },
        {
            @match lease.relay.as_ref().map(v1::RelayStatus::state) {
                None if lease.kind() == LeaseKind::Relay => span.badge.warn { "its node does not respond" },
                None | Some(RelayState::Unspecified) => "held",
                Some(RelayState::Running) => "running",
                Some(RelayState::Connecting) => span.badge { "connecting" },
                Some(RelayState::Retrying) => span.badge.warn { "retrying" },
                Some(RelayState::Stopped) => span.badge.bad { "stopped" },
            }
        },
        { (lease.node_id) },
        { (duration_ms(lease.held_ms)) },
        { @if let Some(relay) = &lease.relay { (lag(relay.lag_events, relay.lag_ms, relay.lag_is_exact)) } },
    ]
}

pub(super) fn lag(events: u64, lag_ms: u64, is_exact: bool) -> String {
    if events == 0 {
        "nothing".to_owned()
    } else {
        format!("{} · {}{}", duration_ms(lag_ms), if is_exact { "" } else { "≤ " }, counted(events, "event"))
    }
}
