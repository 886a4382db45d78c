//! Relays, subscribers and duties: who holds which lease, and how far each lags.

use maud::{Markup, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    text::figures::{counted, duration_ms, grouped},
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
const SUBSCRIBERS: Table<5> = Table([
    ("Name", "type"),
    ("Boundary", "text"),
    ("Node", "figure"),
    ("Sent", "figure"),
    ("Lags by", "figure"),
]);

pub(crate) async fn list(visit: &Visit) -> Result<Answer, ApiError> {
    let token = |name| percent_encoding::percent_decode_str(visit.params.text(name)).collect();
    let leases =
        v1::ListLeasesRequest { from_token: token("leases"), count: ROWS, consistency: visit.consistency() };
    let subscriptions = v1::ListSubscriptionsRequest {
        boundary: String::new(),
        from_token: token("subscribers"),
        count: ROWS,
    };
    let (leases, subscriptions) = tokio::join!(visit.call(leases), async {
        let asked = visit.has_leader().then(|| visit.call(subscriptions));
        futures::future::OptionFuture::from(asked).await
    });
    let body = html! {
        section #leases data-refresh {
            p.muted { "A lease lets one node at a time run a relay, serve a named subscriber or do a duty of the cluster." }
            (failure::part(visit, leases, |page| html! {
                (problems::list(problems::of_relays(&page.leases)))
                (LEASES.of(page.leases.iter().map(lease), "No node holds a lease."))
                (pages(visit, "leases", &page.next_token))
            }))
        }
        section #subscribers data-refresh {
            h2 { "Subscribers" }
            @match subscriptions {
                None => p.empty { "This list needs a leader." },
                Some(page) => (failure::part(visit, page, |page| html! {
                    (problems::list(problems::of_subscribers(&page.subscriptions)))
                    (SUBSCRIBERS.of(page.subscriptions.iter().map(subscriber), "Nobody is subscribed."))
                    @for node in &page.unanswered {
                        p.muted { "Those of node " (node.node_id) " are missing: " (node.problem) }
                    }
                    (pages(visit, "subscribers", &page.next_token))
                })),
            }
        }
    };
    Ok(Page::new("Relays and leases", body).same_as(Same::new(
        "lease list",
        "Leases/ListLeases",
        json!({"count": ROWS}),
    )))
}

fn pages(visit: &Visit, name: &str, next: &[u8]) -> Markup {
    // A token is bytes, and a parameter is text.
    let next = percent_encoding::percent_encode(next, percent_encoding::NON_ALPHANUMERIC).to_string();
    pager([
        ("First", (!visit.params.text(name).is_empty()).then(|| links::LEASES.to_owned())),
        ("Next", (!next.is_empty()).then(|| links::with(links::LEASES, &[(name, &next)]))),
    ])
}

fn lease(lease: &v1::Lease) -> [Markup; 6] {
    let kind = match lease.kind() {
        LeaseKind::Relay => "relay",
        LeaseKind::Subscriber => "subscriber",
        LeaseKind::Duty | LeaseKind::Unspecified => "duty",
    };
    cells![
        { (kind) " " (lease.name) },
        {
            @if lease.boundary.is_empty() { "the cluster" } @else {
                a data-row href=(links::boundary(&lease.boundary)) { (lease.boundary) }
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

fn subscriber(one: &v1::Subscription) -> [Markup; 5] {
    cells![
        { @if one.subscriber_name.is_empty() { "without a name" } (one.subscriber_name) @if one.failure.is_some() { " " span.badge.warn { "failed" } } },
        { a data-row href=(links::boundary(&one.boundary)) { (one.boundary) } },
        { @if one.node_id > 0 { (one.node_id) } @else { "not connected" } },
        { (grouped(one.events_sent)) },
        { (lag(one.lag_events, one.lag_ms, one.lag_is_exact)) },
    ]
}

fn lag(events: u64, lag_ms: u64, is_exact: bool) -> String {
    if events == 0 {
        "nothing".to_owned()
    } else {
        format!("{} · {}{}", duration_ms(lag_ms), if is_exact { "" } else { "≤ " }, counted(events, "event"))
    }
}
