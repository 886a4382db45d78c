//! The policy of the archive, and how far its writer has come (ADR 051).

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidemark_proto::record::{ArchiveProgress, StoredEvent};
pub use tidemark_proto::record::{ArchiveRow, archive_row::State as ArchiveState};
use tidemark_storage::{Position, Read, tables};

use super::ADMIN_BOUNDARY;
use crate::{command::EventToAppend, fault::Fault, lease::Fence, state::State};

const TYPE_PREFIX: &str = "Archive";

/// The type of [`ArchiveEvent::Promoted`].
pub const PROMOTED: &str = "ArchivePromoted";

/// An event of the catalog about the archive. The fields are those of [`ArchiveRow`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", content = "data")]
#[allow(missing_docs)]
pub enum ArchiveEvent {
    /// The cluster writes this timeline, with this policy.
    Started { timeline: u64, token: u64, keep_ms: u64, base_every_ms: u64 },
    /// It writes no more.
    Stopped {},
    /// Another cluster has ended the timeline with this token.
    Superseded { token: u64 },
    /// What was removed before this event is to leave the archive.
    ScrubRequested {},
    /// A promotion has begun this cluster, with the state of `restored_to_ms`. It is only for the audit.
    Promoted { timeline: u64, token: u64, promoted_at_ms: u64, restored_to_ms: u64 },
}

impl ArchiveEvent {
    /// The event as it is saved. `event_id` is its label; `metadata` is JSON, or nothing.
    pub fn to_event(self, event_id: String, metadata: Bytes) -> EventToAppend {
        let tagged = json!(self);
        let event_type = format!("{TYPE_PREFIX}{}", tagged["type"].as_str().unwrap_or_default());
        super::to_save(ADMIN_BOUNDARY, &event_type, tagged["data"].to_string().into(), event_id, metadata)
    }

    pub(crate) fn parse(stored: &StoredEvent) -> Option<Self> {
        let name = stored.event_type.strip_prefix(TYPE_PREFIX)?;
        let data: Value = serde_json::from_slice(&stored.data).ok()?;
        serde_json::from_value(json!({"type": name, "data": data})).ok()
    }

    pub(crate) fn take_effect(self, state: &mut State<'_>, position: Position) -> Result<(), Fault> {
        let mut row = read(&state.overlay)?;
        let is_started = row.state() == ArchiveState::Started;
        match self {
            Self::Started { timeline, token, keep_ms, base_every_ms } => {
                if row.token != token {
                    row = ArchiveRow { scrub_wanted: pending_scrub(&row), ..ArchiveRow::default() };
                }
                if row.state() != ArchiveState::Started {
                    row.started_at_ms = state.cache.clock.0;
                }
                row = ArchiveRow { timeline, token, keep_ms, base_every_ms, ..row };
                row.set_state(ArchiveState::Started);
            }
            Self::Stopped {} if row.timeline > 0 => row.set_state(ArchiveState::Stopped),
            Self::Superseded { token } if is_started && token == row.token => {
                row.set_state(ArchiveState::Superseded);
            }
            Self::ScrubRequested {} if is_started => row.scrub_wanted = position.parts().1.get(),
            _ => return Ok(()),
        }
        store(state, &row);
        Ok(())
    }
}

/// The row; the default if no archive was ever started.
pub fn read(source: &(impl Read + ?Sized)) -> Result<ArchiveRow, Fault> {
    let key = tables::archive_key();
    ArchiveRow::decode(source.get(&key)?.unwrap_or_default()).map_err(|source| Fault::CorruptRow {
        table: "metadata",
        key: key.to_vec(),
        source: Some(source),
    })
}

/// The id of the scrub that the archive has yet to finish; 0 if there is none.
pub fn pending_scrub(row: &ArchiveRow) -> u64 {
    let scrubbed = row.report.as_ref().map_or(0, |report| report.scrubbed);
    if row.scrub_wanted > scrubbed { row.scrub_wanted } else { 0 }
}

pub(crate) fn note_progress(
    state: &mut State<'_>,
    progress: &ArchiveProgress,
    now_ms: u64,
) -> Result<(), Fault> {
    let mut row = read(&state.overlay)?;
    if row.state() != ArchiveState::Started || row.token != progress.token {
        return Ok(());
    }
    row.wanted_index = row.wanted_index.max(progress.wanted_index);
    if let Some(Ok(fence)) = progress.fence.clone().map(Fence::from_record)
        && state.holds(&fence, now_ms)?
    {
        row.report.clone_from(&progress.report);
    }
    store(state, &row);
    Ok(())
}

fn store(state: &mut State<'_>, row: &ArchiveRow) {
    state.overlay.put(tables::archive_key(), row.encode_to_vec());
    state.archive_changed = true;
}
