//! The command of retention, and its conversion from and to what is logged.

use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, EventId, Position};

use super::{checked_id, checked_time};
use crate::{
    context::{position_from_record, position_to_record},
    fault::Malformed,
};

/// Removes the oldest events of a boundary, as far as its retention and its holds allow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trim {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// The boundary.
    pub boundary: BoundaryHash,
    /// The incarnation of the boundary that was looked at.
    pub incarnation: EventId,
    /// Nothing below feature level 14, where only settled events are removed.
    pub step: Option<TrimStep>,
}

/// The leader's bounds of one trim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrimStep {
    /// The earliest hold of subscribers and of the relay.
    pub up_to: Option<Position>,
    /// Later commands wait while these are removed.
    pub events_max: u32,
}

impl TrimStep {
    /// No step removes more.
    pub const EVENTS_MAX: u32 = 32_768;
}

impl Trim {
    /// The command as it is logged.
    pub fn to_record(&self) -> record::RemoveSettled {
        record::RemoveSettled {
            time_ms: self.time_ms,
            boundary_hash: self.boundary.0,
            incarnation: self.incarnation.get(),
            step: self.step.map(|step| record::TrimStep {
                up_to: step.up_to.map(position_to_record),
                events_max: step.events_max,
            }),
        }
    }

    /// Reads a logged command.
    pub fn from_record(trim: record::RemoveSettled) -> Result<Self, Malformed> {
        Ok(Self {
            time_ms: checked_time(trim.time_ms)?,
            boundary: BoundaryHash(trim.boundary_hash),
            incarnation: checked_id(trim.incarnation)?,
            step: trim.step.map(|step| TrimStep {
                up_to: step.up_to.map(position_from_record),
                events_max: step.events_max,
            }),
        })
    }
}
