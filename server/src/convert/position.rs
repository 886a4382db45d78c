//! Positions to and from their messages.

use tidemark_proto::v1;
use tidemark_storage::Position;

/// A position as clients see it.
pub fn position_to_message(position: Position) -> v1::Position {
    v1::Position { commit_position: position.commit_position, prepare_position: position.prepare_position }
}

/// A position from a client, not yet validated.
pub(crate) fn position_from_message(position: &v1::Position) -> Position {
    Position { commit_position: position.commit_position, prepare_position: position.prepare_position }
}
