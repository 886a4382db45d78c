//! Refuses a read that would skip removed events, or that continues a history which a restore has lost.

use tidemark_proto::ApiError;
use tidemark_state_machine::{Boundary, Fault, read::PreparedQuery, retention, timeline};
use tidemark_storage::{Direction, Position, Snapshot};

use crate::convert::{errors, position_to_message};

/// Runs `read` unless it would miss events. `from` is inclusive, so clients that continue after the start ask for the position
/// that follows it.
pub(super) fn guard<T>(
    snapshot: &dyn Snapshot,
    boundary: &Boundary,
    (from, direction): (Option<Position>, Direction),
    asked: Option<&PreparedQuery>,
    read: impl FnOnce() -> Result<T, Fault>,
) -> Result<Result<T, ApiError>, Fault> {
    if direction == Direction::Ascending {
        let from = from.unwrap_or(Position::START);
        if let Some(last) = timeline::lost_from(snapshot, boundary, from)? {
            return Ok(Err(ApiError::history_lost(position_to_message(last))));
        } else if let Some(gap) = retention::gap(snapshot, boundary, from.just_before(), asked)? {
            return Ok(Err(errors::gap_at(gap, boundary.removed_to)));
        }
    }
    read().map(Ok)
}
