//! The client connections of one member.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    text::figures::{duration_ms, grouped},
    v1,
};

use super::{ROWS, leases::lag};
use crate::{
    failure, links,
    parts::{
        layout::{Answer, Page},
        quote,
        shell_command::Same,
        table::{Table, cells, pager},
    },
    visit::Visit,
};

/// Of one connection.
const READERS_MAX: usize = 5;

const CONNECTIONS: Table<6> = Table([
    ("Client", "type"),
    ("User", "text"),
    ("Program", "text"),
    ("Reads as", "text"),
    ("Calls", "figure"),
    ("Open for", "figure"),
]);

/// The page for one member.
pub(super) fn link(node_id: u64) -> String {
    links::with(links::CONNECTIONS, &[("node", &node_id.to_string())])
}

pub(crate) async fn list(visit: &Visit) -> Result<Answer, ApiError> {
    let node_id = Some(visit.params.number("node")?).filter(|id| *id > 0).unwrap_or(visit.node.node_id);
    let from_id = visit.params.number("from")?;
    let answer = visit.call(v1::ListConnectionsRequest { node_id, from_id, count: ROWS }).await;
    let rows = failure::part(visit, answer, |page| {
        let next = (page.next_id > 0).then(|| format!("{}&from={}", link(node_id), page.next_id));
        html! {
            (CONNECTIONS.of(page.connections.iter().map(row), "No client is connected."))
            (pager([("Oldest", (from_id > 0).then(|| link(node_id))), ("Newer", next)]))
        }
    });
    let body = html! {
        p.muted { "The oldest come first. " a href=(links::CLUSTER) { "Choose another node" } }
        div #connections data-refresh { (rows) }
    };
    let same = Same::new("connections", "Cluster/ListConnections", json!({"nodeId": node_id, "count": ROWS}))
        .flag("--node", &node_id.to_string());
    Ok(Page::new(format!("Connections of node {node_id}"), body).same_as(same))
}

fn row(connection: &v1::ClientConnection) -> [Html; 6] {
    let others = connection.readers.len().saturating_sub(READERS_MAX);
    cells![
        { (connection.address) @if connection.encrypted { " " span.badge { "TLS" } } },
        { (connection.user) },
        { (quote::of(&connection.user_agent)) },
        {
            @for one in connection.readers.iter().take(READERS_MAX) { p { (reader(one)) } }
            @if others > 0 { p.muted { "and " (grouped(others as u64)) " more" } }
        },
        { (grouped(connection.calls)) },
        { (duration_ms(connection.age_ms)) },
    ]
}

fn reader(one: &v1::ConnectedReader) -> Html {
    html! {
        @if one.subscription_id > 0 { "subscriber " (one.name) } @else if one.group.is_empty() { "consumer " (one.name) } @else { "group " (one.group) }
        " of " (one.boundary)
        @if one.lag_events > 0 { span.muted { ", lags by " (lag(one.lag_events, one.lag_ms, one.lag_is_exact)) } }
    }
}
