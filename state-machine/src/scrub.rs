//! Which scrub is requested, and which one is finished (ADR 036). The id of a scrub is the event id of its `ScrubRequested`.

use bytes::Bytes;
use serde_json::{Value, json};
use tidemark_proto::record::StoredEvent;
use tidemark_storage::{Position, Read, metadata, tables};

use crate::{
    boundary::BoundaryState,
    catalog::{self, ADMIN_BOUNDARY},
    command::EventToAppend,
    fault::Fault,
    index::backfill,
    read,
    scan::first_key,
    schedule::expired_until,
    state::State,
};

const REQUESTED: &str = "ScrubRequested";
const FINISHED: &str = "ScrubFinished";

/// An event of the catalog about scrubs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScrubEvent {
    /// What was removed before this event is to leave the files of all members.
    Requested,
    /// All members have finished the scrub with this id.
    Finished(u64),
    /// As `Requested`, and every member copies all its rows.
    RequestedFull,
}

impl ScrubEvent {
    /// The event as it is saved. `event_id` is its label; `metadata` is JSON, or nothing.
    pub fn to_event(self, event_id: String, metadata: Bytes) -> EventToAppend {
        let (event_type, data) = match self {
            Self::Requested => (REQUESTED, json!({})),
            Self::RequestedFull => (REQUESTED, json!({"full": true})),
            Self::Finished(id) => (FINISHED, json!({"scrub_id": id})),
        };
        catalog::to_save(ADMIN_BOUNDARY, event_type, data.to_string().into(), event_id, metadata)
    }

    pub(crate) fn parse(stored: &StoredEvent) -> Option<Self> {
        let data = || serde_json::from_slice::<Value>(&stored.data).unwrap_or_default();
        match stored.event_type.as_str() {
            REQUESTED if data()["full"] == true => Some(Self::RequestedFull),
            REQUESTED => Some(Self::Requested),
            FINISHED => data()["scrub_id"].as_u64().map(Self::Finished),
            _ => None,
        }
    }

    pub(crate) fn fits(self, source: &(impl Read + ?Sized)) -> Result<bool, Fault> {
        let Self::Finished(id) = self else { return Ok(true) };
        Scrubs::read(source).map(|scrubs| scrubs.finished < id && id <= scrubs.wanted)
    }

    pub(crate) fn take_effect(self, state: &mut State<'_>, position: Position) {
        match self {
            Self::Requested => {
                state.overlay.put(tables::scrub_wanted_key(), tables::encode_position(position).to_vec());
                state.overlay.delete(tables::scrub_needed_key());
            }
            Self::RequestedFull => {
                Self::Requested.take_effect(state, position);
                state.overlay.put(tables::scrub_full_key(), metadata::encode_u64(position.parts().1.get()));
            }
            Self::Finished(id) => state.overlay.put(tables::scrub_finished_key(), metadata::encode_u64(id)),
        }
    }
}

/// An erasure has finished, so the files need a scrub.
pub(crate) fn note_need(state: &mut State<'_>) -> Result<(), Fault> {
    if state.overlay.get(&tables::scrub_needed_key())?.is_none() {
        state.overlay.put(tables::scrub_needed_key(), metadata::encode_u64(state.cache.clock.0));
    }
    Ok(())
}

/// Whether the next scrub of this replica must copy all rows.
pub fn needs_copy(source: &(impl Read + ?Sized)) -> Result<bool, Fault> {
    let full =
        source.get(&tables::scrub_full_key())?.map_or(Ok(0), |row| metadata::decode_u64("metadata", &row))?;
    Ok(full > Scrubs::read(source)?.done_here())
}

/// The ids of the latest scrubs; 0: there was none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scrubs {
    /// Requested.
    pub wanted: u64,
    /// When that was, milliseconds since 1970.
    pub wanted_at_ms: u64,
    /// Finished by all members.
    pub finished: u64,
    /// Finished by this replica. A snapshot resets it.
    pub scrubbed: u64,
    /// When the first erasure since the latest request finished, milliseconds since 1970.
    pub needed_since_ms: Option<u64>,
}

impl Scrubs {
    /// Those of a state.
    pub fn read(source: &(impl Read + ?Sized)) -> Result<Self, Fault> {
        let id = |key: Bytes| source.get(&key)?.map_or(Ok(0), |row| metadata::decode_u64("metadata", &row));
        let wanted = source
            .get(&tables::scrub_wanted_key())?
            .map_or(Ok(Position::START), |row| tables::decode_position(&row))?;
        // The catalog has buckets of a millisecond.
        let (bucket, wanted) = wanted.parts();
        Ok(Self {
            wanted: wanted.get(),
            wanted_at_ms: bucket.get(),
            finished: id(tables::scrub_finished_key())?,
            scrubbed: id(tables::scrubbed_key())?,
            needed_since_ms: Some(id(tables::scrub_needed_key())?).filter(|ms| *ms > 0),
        })
    }

    /// Whether this replica has a scrub to do.
    pub fn is_due_here(&self) -> bool {
        self.wanted > self.done_here()
    }

    /// The latest scrub that the files of this replica have had.
    pub fn done_here(&self) -> u64 {
        self.finished.max(self.scrubbed)
    }
}

/// Whether rows remain of boundaries that were deleted before the latest request, of events that had expired by then, or of
/// dropped indexes. A copy would keep them.
pub fn has_leftovers(source: &(impl Read + ?Sized)) -> Result<bool, Fault> {
    let scrubs = Scrubs::read(source)?;
    for boundary in read::boundaries(source, None, usize::MAX)?.boundaries {
        let is_being_deleted =
            boundary.state == BoundaryState::Inactive && boundary.changed_at.parts().1.get() < scrubs.wanted;
        if is_being_deleted || backfill::has_dropped(source, &boundary)? {
            return Ok(true);
        }
    }
    Ok(first_key(source, &expired_until(scrubs.wanted_at_ms))?.is_some())
}
