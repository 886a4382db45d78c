//! Checks reads.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{WriteId, query::Query, read::PageRequest, write_id::InvalidWriteId};
use tidemark_storage::{BoundaryHash, Direction, Position};

use super::{
    field::{Field, boundary_name, size},
    query::{Queries, each_alternative},
};
use crate::{config::limits::Limits, convert::position_from_message, reads::ReadLevel};

/// A read that can be answered once its boundary is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidRead {
    /// The boundary's name.
    pub boundary: String,
    /// Where the page begins, inclusive; nothing: at the oldest event ascending, the newest descending.
    pub from: Option<Position>,
    /// Which way the page goes.
    pub direction: Direction,
    /// Events wanted, from 1 to `max_count`.
    pub count: u32,
    /// Which events; none: all of them.
    pub query: Option<Query>,
    /// How fresh the answer must be.
    pub level: ReadLevel,
}

impl ValidRead {
    pub(crate) fn page_request(&self, bytes_max: usize) -> PageRequest {
        PageRequest {
            from: self.from,
            until: None,
            direction: self.direction,
            count_max: self.count as usize,
            bytes_max,
        }
    }
}

/// Checks `request`.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`] for a count above `max_count`.
pub fn get_events(request: &v1::GetEventsRequest, limits: &Limits) -> Result<ValidRead, ApiError> {
    boundary_name(&request.boundary, limits)?;
    count(request.count, limits)?;
    let from = request.from_position.as_ref().map(from_position).transpose()?;
    let direction = direction(request.direction)?;
    let level = level(request.consistency.as_ref())?;
    let query = query(request.query.as_ref(), limits)?;
    Ok(ValidRead { boundary: request.boundary.clone(), from, direction, count: request.count, query, level })
}

/// A read of all events up to an end that is fixed when it begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidStream {
    /// The boundary's name.
    pub boundary: String,
    /// As in [`ValidRead`].
    pub from: Option<Position>,
    /// As in [`ValidRead`].
    pub direction: Direction,
    /// Events wanted; none: all.
    pub count: Option<u64>,
    /// As in [`ValidRead`].
    pub query: Option<Query>,
    /// As in [`ValidRead`].
    pub level: ReadLevel,
}

/// Checks `request`.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`].
pub fn read_events(request: &v1::ReadEventsRequest, limits: &Limits) -> Result<ValidStream, ApiError> {
    boundary_name(&request.boundary, limits)?;
    Ok(ValidStream {
        boundary: request.boundary.clone(),
        from: request.from_position.as_ref().map(from_position).transpose()?,
        direction: direction(request.direction)?,
        count: (request.count > 0).then_some(request.count),
        query: query(request.query.as_ref(), limits)?,
        level: level(request.consistency.as_ref())?,
    })
}

/// A count of events.
pub(crate) struct ValidCount {
    /// Inclusive; nothing: the oldest event.
    pub(crate) from: Option<Position>,
    /// Inclusive; nothing: the newest visible event.
    pub(crate) until: Option<Position>,
    pub(crate) query: Option<Query>,
    pub(crate) level: ReadLevel,
}

pub(crate) fn count_events(
    request: &v1::CountEventsRequest,
    limits: &Limits,
) -> Result<ValidCount, ApiError> {
    boundary_name(&request.boundary, limits)?;
    Ok(ValidCount {
        from: request.from_position.as_ref().map(from_position).transpose()?,
        until: until_position(request.until_position.as_ref())?,
        query: query(request.query.as_ref(), limits)?,
        level: level(request.consistency.as_ref())?,
    })
}

/// A read of the latest match of each of some criteria.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidLatest {
    /// The boundary's name.
    pub boundary: String,
    /// One query for each criterion, in the order of the request.
    pub queries: Vec<Query>,
    /// As in [`ValidRead`].
    pub level: ReadLevel,
}

/// Checks `request`.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`].
pub(crate) fn get_latest(
    request: &v1::GetLatestByCriteriaRequest,
    limits: &Limits,
) -> Result<ValidLatest, ApiError> {
    boundary_name(&request.boundary, limits)?;
    let queries = each_alternative(request, limits)?;
    let level = level(request.consistency.as_ref())?;
    Ok(ValidLatest { boundary: request.boundary.clone(), queries, level })
}

/// Checks `request`.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`].
pub fn explain_query(
    request: &v1::ExplainQueryRequest,
    limits: &Limits,
) -> Result<(Query, ReadLevel), ApiError> {
    Ok((
        checked_query(&request.boundary, request.query.as_ref(), limits)?,
        level(request.consistency.as_ref())?,
    ))
}

pub(crate) fn checked_query(
    boundary: &str,
    given: Option<&v1::Query>,
    limits: &Limits,
) -> Result<Query, ApiError> {
    boundary_name(boundary, limits)?;
    query(given, limits)?.ok_or_else(|| Field::Request("query").invalid("is missing"))
}

/// Checks `request` and gives the write id.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field.
pub fn get_write_context(
    request: &v1::GetWriteContextRequest,
    limits: &Limits,
) -> Result<(WriteId, ReadLevel), ApiError> {
    boundary_name(&request.boundary, limits)?;
    let write_id: WriteId = request
        .write_id
        .parse()
        .map_err(|error: InvalidWriteId| Field::Request("write_id").invalid(error.to_string()))?;
    if write_id.boundary() != BoundaryHash::of(&request.boundary) {
        return Err(Field::Request("write_id").invalid("belongs to another boundary"));
    }
    Ok((write_id, level(request.consistency.as_ref())?))
}

/// Checks `request`.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field.
pub fn get_tracking(request: &v1::GetTrackingRequest, limits: &Limits) -> Result<ReadLevel, ApiError> {
    boundary_name(&request.boundary, limits)?;
    Field::Request("source").required(&request.source)?;
    Field::Request("source").label(&request.source, limits)?;
    level(request.consistency.as_ref())
}

pub(crate) fn get_write_result(
    request: &v1::GetWriteResultRequest,
    limits: &Limits,
) -> Result<ReadLevel, ApiError> {
    boundary_name(&request.boundary, limits)?;
    Field::Request("idempotency_key").required(&request.idempotency_key)?;
    Field::Request("idempotency_key").label(&request.idempotency_key, limits)?;
    level(request.consistency.as_ref())
}

/// Checks `request`, and gives the position of the event and that at which the page begins.
pub(crate) fn get_dependents(
    request: &v1::GetDependentsRequest,
    limits: &Limits,
) -> Result<((Position, Option<Position>), ReadLevel), ApiError> {
    boundary_name(&request.boundary, limits)?;
    count(request.count, limits)?;
    let observed = place("position", request.position.as_ref())?;
    let from = request.from_position.as_ref().map(from_position).transpose()?;
    Ok(((observed, from), level(request.consistency.as_ref())?))
}

pub(super) fn query(query: Option<&v1::Query>, limits: &Limits) -> Result<Option<Query>, ApiError> {
    query.map(|query| Queries::new(limits).check("query", query)).transpose()
}

/// Checks how many events a page may have.
pub(super) fn count(count: u32, limits: &Limits) -> Result<(), ApiError> {
    if count == 0 {
        return Err(Field::Request("count").invalid("must be at least 1"));
    }
    size("max_count", count.into(), limits.max_count.into())
}

/// The place that a request has to name.
pub(super) fn place(field: &'static str, position: Option<&v1::Position>) -> Result<Position, ApiError> {
    let position = position.map(position_from_message).filter(|position| is_place(*position));
    position.ok_or_else(|| Field::Request(field).invalid("is required, with both parts at least 0"))
}

pub(super) fn from_position(position: &v1::Position) -> Result<Position, ApiError> {
    optional_place("from_position", position)
}

pub(crate) fn until_position(position: Option<&v1::Position>) -> Result<Option<Position>, ApiError> {
    position.map(|until| optional_place("until_position", until)).transpose()
}

fn optional_place(field: &'static str, position: &v1::Position) -> Result<Position, ApiError> {
    let position = position_from_message(position);
    if !is_place(position) {
        return Err(Field::Request(field).invalid("both parts must be at least 0"));
    }
    Ok(position)
}

fn direction(direction: i32) -> Result<Direction, ApiError> {
    match v1::Direction::try_from(direction) {
        Ok(v1::Direction::Unspecified | v1::Direction::Ascending) => Ok(Direction::Ascending),
        Ok(v1::Direction::Descending) => Ok(Direction::Descending),
        Err(_) => Err(Field::Request("direction").invalid(format!("{direction} is not a known direction"))),
    }
}

pub(crate) fn level(consistency: Option<&v1::ReadConsistency>) -> Result<ReadLevel, ApiError> {
    match consistency.and_then(|consistency| consistency.level.as_ref()) {
        // `StateReader::relaxed` and `StateReader::optimistic` skip the barrier where they can.
        None
        | Some(
            v1::read_consistency::Level::Linearizable(_)
            | v1::read_consistency::Level::AsFreshAs(_)
            | v1::read_consistency::Level::Optimistic(_),
        ) => Ok(ReadLevel::Linearizable),
        Some(v1::read_consistency::Level::Local(_)) => Ok(ReadLevel::Local),
        Some(v1::read_consistency::Level::AtLeast(position)) => {
            let position = position_from_message(position);
            // A client that has seen no match holds (-1,-1) and may hand it on.
            if position != Position::NONE && !is_place(position) {
                let field = Field::Request("consistency.at_least");
                return Err(field.invalid("must be (-1,-1), or both parts at least 0"));
            }
            Ok(ReadLevel::AtLeast(position))
        }
    }
}

pub(super) fn is_place(position: Position) -> bool {
    position.commit_position >= 0 && position.prepare_position >= 0
}
