//! Reads that several workloads make.

use tidemark_proto::v1::{self, read_consistency::Level};
use tidemark_state_machine::{access::SUBJECT_ATTRIBUTE, catalog::ADMIN_BOUNDARY};
use tidemark_storage::Position;
use tokio::time::{Duration, Instant};

use super::Nodes;
use crate::history::{self, CatalogEntry, SeenEvent};

/// Events of one page.
const PAGE_EVENTS: u32 = 10_000;

/// A page of all events.
pub(crate) fn read_request(
    boundary: &str,
    from_position: Option<v1::Position>,
    level: Level,
) -> v1::GetEventsRequest {
    v1::GetEventsRequest {
        boundary: boundary.to_owned(),
        from_position,
        count: PAGE_EVENTS,
        consistency: Some(v1::ReadConsistency { level: Some(level) }),
        ..v1::GetEventsRequest::default()
    }
}

/// All events from the oldest one on. A page may end early on a node that is busy; what was saved meanwhile is in the next one.
pub(super) async fn read(
    nodes: &impl Nodes,
    node: u64,
    boundary: &str,
    level: Level,
    deadline: Instant,
) -> Option<Vec<SeenEvent>> {
    all_pages(nodes, node, boundary, level, || deadline).await.ok().map(history::seen)
}

/// The newest match of a query and where it is, from a page that begins with it.
pub(super) async fn newest(
    nodes: &impl Nodes,
    node: u64,
    boundary: &str,
    query: v1::Query,
    level: Level,
    deadline: Instant,
) -> Option<(Position, Option<SeenEvent>)> {
    let request = v1::GetEventsRequest {
        query: Some(query),
        count: 1,
        direction: v1::Direction::Descending.into(),
        ..read_request(boundary, None, level)
    };
    let page = nodes.ask(node, request, deadline).await.ok()?.ok()?;
    // An empty page that is not the last one says nothing yet.
    let is_complete = !page.events.is_empty() || !page.has_more;
    let position = page.context_position.filter(|_| is_complete).map(history::position)?;
    Some((position, history::seen(page.events).pop()))
}

/// Where the latest match of a query is, from the latest matches of its criteria.
pub(super) async fn latest_by_criteria(
    nodes: &impl Nodes,
    node: u64,
    boundary: &str,
    query: v1::Query,
    level: Level,
    deadline: Instant,
) -> Option<Position> {
    let request = v1::GetLatestByCriteriaRequest {
        boundary: boundary.to_owned(),
        criteria: query.criteria,
        consistency: Some(v1::ReadConsistency { level: Some(level) }),
        ..Default::default()
    };
    nodes.ask(node, request, deadline).await.ok()?.ok()?.context_position.map(history::position)
}

/// The events of the catalog, as a node has them.
///
/// # Errors
///
/// What the node answers.
pub(crate) async fn catalog(nodes: &impl Nodes, node: u64) -> Result<Vec<CatalogEntry>, String> {
    let events = all_events(nodes, node, ADMIN_BOUNDARY).await?;
    let is_about_boundary = |event: &&v1::Event| {
        event.attributes.iter().all(|attribute| attribute.key != SUBJECT_ATTRIBUTE)
            && !["Scrub", "Erasure", "Schema", "Archive"]
                .iter()
                .any(|kind| event.event_type.starts_with(kind))
    };
    Ok(events.iter().filter(is_about_boundary).map(history::catalog_entry).collect())
}

/// All events that a node holds, whatever it has heard of others.
///
/// # Errors
///
/// What the node answers.
pub(crate) async fn all_events(
    nodes: &impl Nodes,
    node: u64,
    boundary: &str,
) -> Result<Vec<v1::Event>, String> {
    let deadline = || Instant::now() + Duration::from_secs(5);
    all_pages(nodes, node, boundary, Level::Local(v1::Local {}), deadline).await
}

/// All events, in as many pages as it takes. Each page has a `deadline`.
async fn all_pages(
    nodes: &impl Nodes,
    node: u64,
    boundary: &str,
    level: Level,
    deadline: impl Fn() -> Instant,
) -> Result<Vec<v1::Event>, String> {
    let (mut events, mut from) = (Vec::new(), None);
    loop {
        let page = nodes.ask(node, read_request(boundary, from, level), deadline()).await;
        let page = page.map_err(|_| format!("node {node} does not answer"))?;
        let page = page.map_err(|error| format!("read {boundary} from node {node}: {error}"))?;
        events.extend(page.events);
        match page.next_position.filter(|_| page.has_more) {
            Some(next) => from = Some(next),
            None => return Ok(events),
        }
    }
}
