//! Checks where a group or a stored position is to be rewound to.

use prost_types::Timestamp;
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{Boundary, Fault, command::TIME_MS_MAX, read};
use tidemark_storage::{Position, Snapshot};

use super::read::place;

#[derive(Clone, Copy)]
pub(crate) enum RewindTarget {
    After(Position),
    Since { time_ms: u64 },
}

impl RewindTarget {
    pub(crate) fn new(after: Option<v1::Position>, since: Option<Timestamp>) -> Result<Self, ApiError> {
        match (after, since) {
            (Some(after), None) => place("after_position", Some(&after)).map(Self::After),
            (None, Some(time)) => {
                let time_ms = tidemark_proto::text::times::to_ms(&time);
                Ok(Self::Since { time_ms: u64::try_from(time_ms).unwrap_or(0).min(TIME_MS_MAX) })
            }
            _ => Err(ApiError::invalid("after_position", "set exactly one of after_position and since")),
        }
    }

    /// The position after which events are delivered again.
    pub(crate) fn position(self, snapshot: &dyn Snapshot, boundary: &Boundary) -> Result<Position, Fault> {
        match self {
            Self::After(position) => Ok(position),
            Self::Since { time_ms } => read::first_since(snapshot, boundary, time_ms),
        }
    }
}
