//! A change of the catalog as a save: based on the latest event about the boundary, like anyone's decision.

use tidemark_state_machine::{
    Observation, WriteContext,
    catalog::{NAME_ATTRIBUTE, admin_hash},
    command::{AppendRequest, EventToAppend},
    query::{Criterion, Operator, Query, Tag},
};
use tidemark_storage::{EventId, Position};

/// A save of `event` about the boundary `name`, whose latest event in the catalog is at `changed_at`.
pub fn catalog_request(
    admin_incarnation: EventId,
    event: EventToAppend,
    name: &str,
    changed_at: Position,
) -> AppendRequest {
    let tag = Tag { key: NAME_ATTRIBUTE.to_owned(), operator: Operator::Eq, value: name.to_owned() };
    let query = Query { criteria: vec![Criterion { tags: vec![tag] }] };
    AppendRequest {
        boundary: admin_hash(),
        incarnation: admin_incarnation,
        events: vec![event],
        idempotency: None,
        context: Some(WriteContext::new(vec![Observation { query, position: changed_at }])),
        checked: None,
        tracking: None,
        fence: None,
    }
}
