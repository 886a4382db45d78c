//! Reads from a state's metadata rows which point of the log the state is at.

use prost::Message;
use tidemark_proto::record;
use tidemark_state_machine::{Fault, read};
use tidemark_storage::{Read, tables};

use super::Header;

/// A state between two entries of the log, as its own rows name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Point {
    pub(crate) applied: Option<record::LogId>,
    pub(crate) last_event_id: u64,
    pub(crate) clock_ms: u64,
}

impl Point {
    pub(crate) fn read(source: &(impl Read + ?Sized)) -> Result<Self, Fault> {
        let applied = read::applied(source)?.map(record::LogId::decode).transpose();
        Ok(Self {
            applied: applied.map_err(|source| Fault::Undecodable { source })?,
            last_event_id: read::last_event_id(source)?.get(),
            clock_ms: read::clock_ms(source)?,
        })
    }

    pub(super) fn named_by(header: &Header) -> Self {
        Self { applied: header.applied, last_event_id: header.last_event_id, clock_ms: header.clock_ms }
    }

    /// Whether the row is one of those that [`Point::read`] reads.
    pub(super) fn is_told_by(key: &[u8]) -> bool {
        let own = || [tables::raft_applied_key(), tables::last_id_key(), tables::clock_key()];
        key.first() == Some(&tables::METADATA) && own().iter().any(|own| own == key)
    }
}
