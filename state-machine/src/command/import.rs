//! The command that brings a boundary of another cluster in, and its conversion from and to what is logged.

use bytes::Bytes;
use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, EventId};

use super::{checked_id, checked_time};
use crate::fault::Malformed;

/// Largest event id that can be imported: half of all, so that a file that lies leaves the cluster enough.
pub const IMPORTED_ID_MAX: u64 = EventId::MAX.get() / 2;

/// Puts rows of another cluster into a boundary that is being imported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportRows {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// The boundary.
    pub boundary: BoundaryHash,
    /// Its life.
    pub incarnation: EventId,
    /// The last one of the other cluster, at most [`IMPORTED_ID_MAX`]: new events get larger ids.
    pub last_event_id: EventId,
    /// Physical keys and values.
    pub rows: Vec<(Bytes, Bytes)>,
}

impl ImportRows {
    /// The command as it is forwarded and logged.
    pub fn to_record(&self) -> record::ImportRows {
        let row =
            |(key, value): &(Bytes, Bytes)| record::ImportedRow { key: key.clone(), value: value.clone() };
        record::ImportRows {
            time_ms: self.time_ms,
            boundary_hash: self.boundary.0,
            incarnation: self.incarnation.get(),
            last_event_id: self.last_event_id.get(),
            rows: self.rows.iter().map(row).collect(),
        }
    }

    /// Reads a forwarded or logged command.
    pub fn from_record(import: record::ImportRows) -> Result<Self, Malformed> {
        if import.last_event_id > IMPORTED_ID_MAX {
            return Err(Malformed::EventIdTooLarge);
        }
        Ok(Self {
            time_ms: checked_time(import.time_ms)?,
            boundary: BoundaryHash(import.boundary_hash),
            incarnation: checked_id(import.incarnation)?,
            last_event_id: checked_id(import.last_event_id)?,
            rows: import.rows.into_iter().map(|row| (row.key, row.value)).collect(),
        })
    }
}
