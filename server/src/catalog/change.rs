//! Writes a change of the catalog as a save whose context is the latest event about the boundary.

use std::sync::Arc;

use tidemark_proto::ApiError;
use tidemark_raft::environment::Environment;
use tidemark_state_machine::{
    AppendOutcome, Fence, Observation, WriteContext,
    catalog::{ADMIN_BOUNDARY, NAME_ATTRIBUTE, admin_hash},
    command::{AppendRequest, EventToAppend},
    query::{Criterion, Operator, Query, Tag},
};
use tidemark_storage::{EventId, Position};
use tokio::time::Instant;

use super::Catalog;
use crate::{
    convert::errors,
    write_path::{Router, WriteAnswer, WriteRequest},
};

pub(crate) fn new_event_id(environment: &Environment) -> String {
    uuid::Builder::from_random_bytes(environment.random_id()).into_uuid().to_string()
}

/// A save of `event` about the boundary `name`, whose latest event in the catalog is at `changed_at`.
pub(crate) fn catalog_request(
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

/// Submits a [`catalog_request`] about the boundary `name` and returns the position of its event. A rejection becomes the same
/// error on the leader and on a follower; [`ApiError::ContextConflict`] means that another change came first.
pub(crate) async fn write(
    router: &Router,
    request: AppendRequest,
    name: &str,
    deadline: Instant,
) -> Result<Position, ApiError> {
    match router.submit(WriteRequest::Append(Arc::new(request)), deadline).await? {
        WriteAnswer::Append(AppendOutcome::Written(written) | AppendOutcome::AlreadyApplied(written)) => {
            Ok(written.first)
        }
        WriteAnswer::Append(AppendOutcome::Rejected(rejection)) => {
            Err(errors::append_rejection(rejection, name))
        }
        WriteAnswer::Refused(error) => Err(errors::with_boundary(error, name)),
        _ => Err(ApiError::Internal { what: "match a response to a change of the catalog".to_owned() }),
    }
}

/// Saves an event that changes no boundary's definition, and so needs no condition. Returns its position.
pub(crate) async fn record(
    router: &Router,
    catalog: &Catalog,
    event: EventToAppend,
    fence: Option<Fence>,
    deadline: Instant,
) -> Result<Position, ApiError> {
    let admin = catalog.get(ADMIN_BOUNDARY).ok_or(ApiError::Recovering)?;
    let request = catalog_request(admin.incarnation, event, ADMIN_BOUNDARY, Position::NONE);
    write(router, AppendRequest { context: None, fence, ..request }, ADMIN_BOUNDARY, deadline).await
}
