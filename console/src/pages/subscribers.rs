//! The subscribers, among them projections: where each is connected, and how far it lags.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{ApiError, text::figures::grouped, v1};

use super::{
    ROWS,
    leases::{lag, pages, token},
};
use crate::{
    failure,
    parts::{
        layout::{Answer, Page},
        problems,
        shell_command::Same,
        table::{Table, cells},
    },
    visit::Visit,
};

const SUBSCRIBERS: Table<5> = Table([
    ("Name", "type"),
    ("Boundary", "text"),
    ("Node", "figure"),
    ("Sent", "figure"),
    ("Lags by", "figure"),
]);

pub(crate) async fn list(visit: &Visit) -> Result<Answer, ApiError> {
    let request = v1::ListSubscriptionsRequest {
        boundary: String::new(),
        from_token: token(visit, "from").into(),
        count: ROWS,
    };
    let rows = if visit.has_leader() {
        failure::part(visit, visit.call(request).await, |page| table(visit, &page))
    } else {
        html! { p.empty { "This list needs a leader." } }
    };
    let body = html! {
        p.muted { "A subscriber, such as a projection, follows the events of a boundary in their order. One with a name has a stored position." }
        div #subscribers data-refresh { (rows) }
    };
    let same = Same::new("subscription list", "Subscriptions/ListSubscriptions", json!({"count": ROWS}));
    Ok(Page::new("Subscribers", body).same_as(same))
}

fn table(visit: &Visit, page: &v1::ListSubscriptionsResponse) -> Html {
    html! {
        (problems::list(problems::of_subscribers(&page.subscriptions)))
        (SUBSCRIBERS.of(page.subscriptions.iter().map(|one| row(visit, one)), "Nobody is subscribed."))
        @for node in &page.unanswered { p.muted { "Those of node " (node.node_id) " are missing: " (node.problem) } }
        (pages(visit, "from", &page.next_token))
    }
}

fn row(visit: &Visit, one: &v1::Subscription) -> [Html; 5] {
    cells![
        {
            @if one.subscriber_name.is_empty() { "without a name" } (one.subscriber_name)
            @if one.failure.is_some() { " " span.badge.warn { "failed" } }
        },
        { a data-row href=(visit.link_to(&one.boundary)) { (one.boundary) } },
        { @if one.node_id > 0 { (one.node_id) } @else { "not connected" } },
        { (grouped(one.events_sent)) },
        { (lag(one.lag_events, one.lag_ms, one.lag_is_exact)) },
    ]
}
