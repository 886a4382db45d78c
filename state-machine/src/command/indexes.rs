//! The commands of indexes, and their conversion from and to what is logged.

use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, EventId};

use super::{checked_id, checked_time};
use crate::{fault::Malformed, index::IndexDefinition};

/// Creates an index of a boundary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateIndex {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// Consumed whether or not the index is created; its id.
    pub event_id: EventId,
    /// The boundary.
    pub boundary: BoundaryHash,
    /// The incarnation of the boundary that the request was checked against.
    pub incarnation: EventId,
    /// What to create.
    pub definition: IndexDefinition,
}

/// Drops an index of a boundary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropIndex {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// The boundary.
    pub boundary: BoundaryHash,
    /// The incarnation of the boundary that the request was checked against.
    pub incarnation: EventId,
    /// The name of the index.
    pub name: String,
}

impl CreateIndex {
    /// The command as it is forwarded and logged.
    pub fn to_record(&self) -> record::CreateIndex {
        record::CreateIndex {
            time_ms: self.time_ms,
            event_id: self.event_id.get(),
            boundary_hash: self.boundary.0,
            incarnation: self.incarnation.get(),
            definition: Some(self.definition.to_record()),
        }
    }

    /// Reads a forwarded or logged command.
    pub fn from_record(create: record::CreateIndex) -> Result<Self, Malformed> {
        Ok(Self {
            time_ms: checked_time(create.time_ms)?,
            event_id: checked_id(create.event_id)?,
            boundary: BoundaryHash(create.boundary_hash),
            incarnation: checked_id(create.incarnation)?,
            definition: IndexDefinition::from_record(create.definition.ok_or(Malformed::IndexDefinition)?)?,
        })
    }
}

impl DropIndex {
    /// The command as it is forwarded and logged.
    pub fn to_record(&self) -> record::DropIndex {
        record::DropIndex {
            time_ms: self.time_ms,
            boundary_hash: self.boundary.0,
            incarnation: self.incarnation.get(),
            name: self.name.clone(),
        }
    }

    /// Reads a forwarded or logged command.
    pub fn from_record(drop: record::DropIndex) -> Result<Self, Malformed> {
        Ok(Self {
            time_ms: checked_time(drop.time_ms)?,
            boundary: BoundaryHash(drop.boundary_hash),
            incarnation: checked_id(drop.incarnation)?,
            name: drop.name,
        })
    }
}
