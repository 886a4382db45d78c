//! Outcomes of the state machine and faults of consensus as errors and results of the API.

use tidemark_proto::{ApiError, with_causes};
use tidemark_raft::error::BarrierError;
use tidemark_state_machine::{
    AppendRejection, Boundary, BoundaryState, CatalogRejection, Fault, GroupRejection, IndexRejection,
    PositionRejection, consumer_group::GROUPS_MAX, index::definition::CREATED_MAX, outcome::DELAY_MS_MAX,
    retention::Gap,
};
use tidemark_storage::Position;

use super::position_to_message;

/// Why a save of `boundary` was not written.
pub(crate) fn append_rejection(rejection: AppendRejection, boundary: &str) -> ApiError {
    let boundary = boundary.to_owned();
    match rejection {
        AppendRejection::NoEvents => ApiError::invalid("events", "an append holds at least one event"),
        AppendRejection::BoundaryUnknown => ApiError::BoundaryUnknown { boundary },
        AppendRejection::BoundaryNotActive { state } => boundary_state(state, boundary),
        AppendRejection::LeaseLost => ApiError::LeaseLost,
        AppendRejection::Catalog(rejection) => catalog_rejection(rejection, boundary),
        // The node that asked knew an earlier boundary of this name, or earlier schemas.
        AppendRejection::BoundaryRecreated { .. } => ApiError::BoundaryNotInstalled { boundary },
        AppendRejection::IdempotencyKeyReused => ApiError::IdempotencyKeyReused,
        AppendRejection::ContextConflict { observation_index, expected, actual } => {
            ApiError::ContextConflict {
                observation_index,
                expected: position_to_message(expected),
                actual: position_to_message(actual),
            }
        }
        // The leader checks again instead of answering this.
        AppendRejection::ContextOutdated => ApiError::Internal { what: "check a condition again".to_owned() },
        AppendRejection::TrackingNotAdvanced { source, given, current } => {
            ApiError::TrackingNotAdvanced { tracked: source, given, current }
        }
        AppendRejection::ConditionsRefused { removed_to } => history_removed(
            removed_to,
            "a condition could hold only because events are missing; to check conditions against the remaining events, run tidemark boundary change with --partial-history",
        ),
        AppendRejection::FireIfRemoved { removed_to } => history_removed(
            removed_to,
            "a fire_if names a removed position; read again, and use a position of that read",
        ),
        AppendRejection::DueTooFarAhead { event_index } => ApiError::invalid(
            format!("events[{event_index}].delivery"),
            format!("it is more than {DELAY_MS_MAX} ms ahead"),
        ),
    }
}

fn history_removed(removed_to: Position, advice: &str) -> ApiError {
    ApiError::history_removed((removed_to != Position::NONE).then(|| position_to_message(removed_to)), advice)
}

/// A reader would skip events up to the cut.
pub(crate) fn gap(removed_to: Position) -> ApiError {
    history_removed(
        removed_to,
        "the position is earlier, so events would be skipped; 0/0 starts at the oldest remaining event",
    )
}

/// As [`gap`], for either kind of start.
pub(crate) fn gap_at(start: Gap, removed_to: Position) -> ApiError {
    match start {
        Gap::Position => gap(removed_to),
        Gap::Time => history_removed(
            removed_to,
            "the start time is earlier, so events would be skipped; give a later time, or none to start at the oldest remaining event",
        ),
    }
}

/// A limit would make a boundary refuse the conditions that its applications use.
pub(crate) fn has_conditions() -> ApiError {
    let why = "the boundary has conditions, and with a limit they see only the remaining events; accept that with --partial-history, or keep all events";
    ApiError::invalid("partial_history", why)
}

/// Why a stored position of `boundary` was not changed.
pub(crate) fn position_rejection(rejection: PositionRejection, boundary: &str) -> ApiError {
    match rejection {
        PositionRejection::BoundaryGone => ApiError::BoundaryDeleted { boundary: boundary.to_owned() },
        PositionRejection::LeaseLost => ApiError::LeaseLost,
        PositionRejection::Beyond { frontier } => ApiError::invalid(
            "position",
            format!("is after everything that has happened so far, up to {frontier}"),
        ),
        PositionRejection::NotStored => ApiError::NotFound { what: "checkpoint".to_owned() },
        PositionRejection::Removed { removed_to } => gap(removed_to),
    }
}

/// A rewind would move forward from `stored`.
pub(crate) fn not_backward(stored: Position) -> ApiError {
    ApiError::invalid(
        "after_position",
        format!(
            "a rewind only moves back, and the current position is {stored}: give that or an earlier position or time"
        ),
    )
}

fn catalog_rejection(rejection: CatalogRejection, boundary: String) -> ApiError {
    let invalid = |field: &str, why: String| ApiError::invalid(field, why);
    match rejection {
        CatalogRejection::BoundaryExists => ApiError::BoundaryExists { boundary },
        CatalogRejection::HashCollision { existing } => {
            ApiError::BoundaryHashCollision { boundary, other: existing }
        }
        CatalogRejection::InvalidName => {
            invalid("definition.name", "it does not match ^[A-Za-z_][A-Za-z0-9_]{0,62}$".to_owned())
        }
        CatalogRejection::TimeBucketKept { time_bucket_ms } => time_bucket_kept(time_bucket_ms),
        CatalogRejection::HasConditions => has_conditions(),
        CatalogRejection::Reserved => ApiError::PermissionDenied { what: "deleting the catalog".to_owned() },
        // Another request changed the catalog in between, as a conflict would say.
        CatalogRejection::Outdated | CatalogRejection::NotErased => ApiError::ContextConflict {
            observation_index: 0,
            expected: position_to_message(Position::NONE),
            actual: position_to_message(Position::NONE),
        },
        // This passes in a moment: the caller has already checked a clock.
        CatalogRejection::TooEarly => ApiError::BoundaryProvisioning { boundary },
        CatalogRejection::Malformed => ApiError::Internal { what: "write to the catalog".to_owned() },
    }
}

/// A name was used before, with buckets of another width.
pub(crate) fn time_bucket_kept(time_bucket_ms: u64) -> ApiError {
    ApiError::invalid(
        "definition.time_bucket_ms",
        format!("a deleted boundary of this name had {time_bucket_ms}, which a name keeps"),
    )
}

fn boundary_state(state: BoundaryState, boundary: String) -> ApiError {
    match state {
        BoundaryState::Provisioning | BoundaryState::Importing => ApiError::BoundaryProvisioning { boundary },
        BoundaryState::Active => ApiError::BoundaryNotInstalled { boundary },
        BoundaryState::Failed => {
            ApiError::BoundaryFailed { boundary, failure: "provisioning failed".to_owned() }
        }
        BoundaryState::Inactive => ApiError::BoundaryInactive { boundary },
        BoundaryState::Deleted => ApiError::BoundaryUnknown { boundary },
    }
}

/// Why `boundary` takes no requests; [`ApiError::BoundaryNotInstalled`] if it does.
pub fn unavailable(boundary: &Boundary) -> ApiError {
    let name = boundary.definition.name.clone();
    match boundary.state {
        BoundaryState::Failed => {
            ApiError::BoundaryFailed { boundary: name, failure: boundary.failure.clone() }
        }
        state => boundary_state(state, name),
    }
}

/// An error that was made without the boundary's name, with it.
pub fn with_boundary(error: ApiError, name: &str) -> ApiError {
    let boundary = name.to_owned();
    match error {
        ApiError::BoundaryUnknown { .. } => ApiError::BoundaryUnknown { boundary },
        ApiError::BoundaryProvisioning { .. } => ApiError::BoundaryProvisioning { boundary },
        ApiError::BoundaryFailed { failure, .. } => ApiError::BoundaryFailed { boundary, failure },
        ApiError::BoundaryNotInstalled { .. } => ApiError::BoundaryNotInstalled { boundary },
        ApiError::BoundaryInactive { .. } => ApiError::BoundaryInactive { boundary },
        ApiError::BoundaryExists { .. } => ApiError::BoundaryExists { boundary },
        ApiError::BoundaryHashCollision { other, .. } => ApiError::BoundaryHashCollision { boundary, other },
        error => error,
    }
}

/// The path of `after` in an observation of a save.
pub(crate) fn after_field(index: u32) -> String {
    format!("consistency[{index}].after")
}

/// The `after` in `field` is beyond the boundary's `head`.
pub(crate) fn beyond_head(field: String, head: Position) -> ApiError {
    let why = format!(
        "lies beyond the head of the boundary, {head}, so it would guard nothing: use a position from a read of this boundary"
    );
    ApiError::invalid(field, why)
}

/// An error about an observation of a context, with the observation's index in the request.
pub(crate) fn with_observation(mut error: ApiError, indexes: &[u32]) -> ApiError {
    let in_request = |index: u32| indexes.get(index as usize).copied().unwrap_or(index);
    match &mut error {
        ApiError::ContextConflict { observation_index: index, .. }
        | ApiError::ScanBudgetExceeded { index, .. } => {
            *index = in_request(*index);
        }
        ApiError::InvalidRequest { field, .. } => {
            let index = field
                .strip_prefix("consistency[")
                .and_then(|rest| rest.strip_suffix("].after")?.parse().ok());
            if let Some(index) = index {
                *field = after_field(in_request(index));
            }
        }
        _ => {}
    }
    error
}

/// Why index `name` of `boundary` was not created or dropped.
pub fn index_rejection(rejection: IndexRejection, boundary: &str, name: &str) -> ApiError {
    let (boundary, index) = (boundary.to_owned(), name.to_owned());
    match rejection {
        IndexRejection::Definition(error) => ApiError::invalid("definition", error.to_string()),
        IndexRejection::BoundaryUnknown => ApiError::BoundaryUnknown { boundary },
        // The node that asked knew an earlier boundary of this name.
        IndexRejection::BoundaryRecreated { .. } => ApiError::BoundaryNotInstalled { boundary },
        IndexRejection::BoundaryNotActive { state } => boundary_state(state, boundary),
        IndexRejection::IndexExists => ApiError::IndexExists { index },
        IndexRejection::TooManyIndexes => {
            ApiError::too_large("indexes of one boundary", CREATED_MAX as u64, CREATED_MAX as u64 + 1)
        }
        IndexRejection::IndexUnknown => ApiError::NotFound { what: format!("index {index}") },
    }
}

/// An error about an index that was made without its name, with it.
pub(crate) fn with_index(error: ApiError, name: &str) -> ApiError {
    match error {
        ApiError::IndexExists { .. } => ApiError::IndexExists { index: name.to_owned() },
        ApiError::NotFound { .. } => ApiError::NotFound { what: format!("index {name}") },
        error => error,
    }
}

/// Why the consumer group `name` of `boundary` was not created.
pub(crate) fn group_rejection(rejection: GroupRejection, boundary: &str, name: &str) -> ApiError {
    let boundary = boundary.to_owned();
    match rejection {
        GroupRejection::Definition(error) => ApiError::invalid("definition", error.to_string()),
        // The node that asked knew an earlier boundary of this name.
        GroupRejection::BoundaryGone => ApiError::BoundaryNotInstalled { boundary },
        GroupRejection::GroupExists => ApiError::GroupExists { group: name.to_owned() },
        // The removal ends soon, and the call that creates the group waits for it.
        GroupRejection::BeingDeleted => ApiError::DeadlineExceeded,
        GroupRejection::Removed { removed_to } => gap(removed_to),
        GroupRejection::Outdated => ApiError::NotFound { what: format!("consumer group {name}") },
        GroupRejection::AfterFloor { floor } => not_backward(floor),
        GroupRejection::TooManyRanges => ApiError::invalid(
            "name",
            "the group has too many unsettled events between settled ones to be rewound: delete it, and create it at the position",
        ),
        GroupRejection::TooManyGroups => {
            ApiError::too_large("groups of one boundary", GROUPS_MAX as u64, GROUPS_MAX as u64 + 1)
        }
        GroupRejection::Beyond { frontier } => {
            let (commit, prepare) = (frontier.commit_position, frontier.prepare_position);
            let why = format!("is after everything that has happened so far, up to {commit}/{prepare}");
            ApiError::invalid("after_position", why)
        }
    }
}

/// A failing read of the database; the log says why. If disk or data have failed the node stops, and clients do better to
/// ask another one.
pub fn fault(fault: &Fault) -> ApiError {
    tracing::error!(fault = with_causes(&fault.to_string(), fault), "cannot read the database");
    match fault {
        Fault::Storage(error) if error.is_fatal() => ApiError::Stopping,
        _ => ApiError::Internal { what: "read the database".to_owned() },
    }
}

/// Why a linearizable read could not begin.
pub fn barrier(error: BarrierError) -> ApiError {
    match error {
        BarrierError::NoLeader | BarrierError::NoQuorum | BarrierError::LeaderUnreachable(_) => {
            ApiError::NoQuorum
        }
        // The barrier counts log indexes and the error counts positions, so the error gets no figures.
        BarrierError::NotApplied { .. } => ApiError::Recovering,
        BarrierError::Stopped => ApiError::Stopping,
    }
}
