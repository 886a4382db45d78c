//! Refuses a read that has skipped removed events.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::seeded;
use tidemark_storage::{Direction, Position};

use crate::convert::{errors, position_from_message};

/// `from` is inclusive, so clients that continue after the start ask for the position that follows it.
pub(super) fn check(
    from: Option<Position>,
    direction: Direction,
    state: &v1::ReadState,
) -> Result<(), ApiError> {
    match (from, state.removed_to.as_ref().map(position_from_message), direction) {
        (Some(from), Some(cut), Direction::Ascending)
            if from <= cut && from.just_before() > Position::START && !seeded!(GapUntold) =>
        {
            Err(errors::gap(cut))
        }
        _ => Ok(()),
    }
}
