//! The command that brings a boundary of another cluster in, and its conversion from and to what is logged.

use bytes::Bytes;
use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, EventId, tables};

use super::{
    FEATURE_LEVEL_AGREED, FEATURE_LEVEL_ERASURE, FEATURE_LEVEL_EVENT_ID_ZERO, FEATURE_LEVEL_NAMES,
    FEATURE_LEVEL_RETENTION, FEATURE_LEVEL_TRACES, checked_id, checked_time,
};
use crate::{consumer_group, fault::Malformed, stored_event, write_contexts};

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
    /// The feature level that a replica must support to apply it, and to read its rows rightly.
    pub fn feature_level(&self) -> u32 {
        let is_extended = |(key, value): &(Bytes, Bytes)| match key.first().copied() {
            Some(tables::EVENTS) => stored_event::repeats_an_attribute(value),
            Some(tables::WRITE_CONTEXTS) => write_contexts::decode_all(value)
                .is_some_and(|all| all.iter().any(|context| context.is_extended())),
            Some(tables::CONSUMER_GROUPS) => consumer_group::is_extended(key, value),
            _ => false,
        };
        let is_of_retention = |(key, value): &(Bytes, Bytes)| match key.first().copied() {
            Some(tables::WRITE_CONTEXTS) => write_contexts::has_counts(value),
            Some(tables::CONSUMER_GROUPS) => consumer_group::is_revised(key, value),
            _ => false,
        };
        let has_event = |is_meant: fn(&[u8]) -> bool| {
            self.rows.iter().any(|(key, value)| tables::is_event_key(key) && is_meant(value))
        };
        let has_id_zero = |(key, _): &(Bytes, Bytes)| {
            tables::is_event_key(key)
                && tables::parse_event_key(key).is_ok_and(|key| key.event_id == EventId::ZERO)
        };
        let has_failure = |(key, value): &(Bytes, Bytes)| {
            key.first() == Some(&tables::POSITIONS) && crate::positions::has_failure(key, value)
        };
        let schemas = self.rows.iter().filter(|(key, _)| key.first() == Some(&tables::SCHEMAS));
        let schemas = schemas.filter_map(|(_, value)| crate::catalog::schemas::imported(value));
        let schemas = Vec::from_iter(schemas.flat_map(|row| row.schemas));
        if schemas.iter().any(|schema| schema.binding) {
            super::FEATURE_LEVEL_BINDING_SCHEMAS
        } else if self.rows.iter().any(|(key, value)| consumer_group::has_loss(key, value)) {
            super::FEATURE_LEVEL_FAILOVER
        } else if schemas.iter().any(|schema| schema.withdrawn) {
            super::FEATURE_LEVEL_RENAMES
        } else if self.rows.iter().any(|(key, _)| key.first() == Some(&tables::SCHEMAS)) {
            super::FEATURE_LEVEL_SCHEMAS
        } else if self.rows.iter().any(has_failure) {
            super::FEATURE_LEVEL_APPLICATIONS
        } else if self.rows.iter().any(has_id_zero) {
            FEATURE_LEVEL_EVENT_ID_ZERO
        } else if has_event(stored_event::is_traced) {
            FEATURE_LEVEL_TRACES
        } else if has_event(stored_event::is_erased) {
            FEATURE_LEVEL_ERASURE
        } else if self.rows.iter().any(is_of_retention) {
            FEATURE_LEVEL_RETENTION
        } else if self.rows.iter().any(is_extended) {
            FEATURE_LEVEL_NAMES
        } else {
            FEATURE_LEVEL_AGREED
        }
    }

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
