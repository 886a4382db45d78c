//! How far this replica has indexed the history of a boundary: a row of its own, neither in snapshots nor in digests.
//!
//! An index that the row does not list has no entries for the history yet, as is true of all indexes after a
//! snapshot install. A listed index without a definition was dropped, and its entries are being removed.

use prost::Message;
use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, EventKey, Read, tables};

use crate::fault::Fault;

/// The indexes of one boundary that are mentioned.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    indexes: Vec<(Vec<u8>, Option<Cursor>)>,
}

/// Where the building of an index is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cursor {
    /// The last event that was looked at; none yet.
    pub(crate) last: Option<EventKey>,
    /// Events that were looked at.
    pub(crate) events: u64,
}

impl Progress {
    pub(crate) fn load(source: &(impl Read + ?Sized), boundary: BoundaryHash) -> Result<Self, Fault> {
        let physical = tables::local_indexes_key(boundary);
        let Some(row) = source.get(&physical)? else { return Ok(Self::default()) };
        let corrupt = |source| Fault::CorruptRow { table: "local indexes", key: physical.to_vec(), source };
        let row = record::LocalIndexesRow::decode(row).map_err(|source| corrupt(Some(source)))?;
        let index = |row: record::LocalIndexRow| {
            let Some(building) = row.building else { return Ok((row.prefix.to_vec(), None)) };
            let last = match &*building.last_event_key {
                [] => None,
                key => Some(EventKey::decode(key).map_err(|_| corrupt(None))?),
            };
            Ok((row.prefix.to_vec(), Some(Cursor { last, events: building.events_scanned })))
        };
        Ok(Self { indexes: row.indexes.into_iter().map(index).collect::<Result<_, Fault>>()? })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let index = |(prefix, cursor): &(Vec<u8>, Option<Cursor>)| record::LocalIndexRow {
            prefix: prefix.clone().into(),
            building: cursor.map(|cursor| record::BuildCursor {
                last_event_key: cursor.last.map(|key| key.encode().to_vec()).unwrap_or_default().into(),
                events_scanned: cursor.events,
            }),
        };
        record::LocalIndexesRow { indexes: self.indexes.iter().map(index).collect() }.encode_to_vec()
    }

    /// Whether the index with this prefix has entries for the whole history.
    pub(crate) fn is_ready(&self, prefix: &[u8]) -> bool {
        self.indexes.iter().any(|(known, cursor)| known == prefix && cursor.is_none())
    }

    /// Where the building of the index is; none: it is ready.
    pub(crate) fn cursor(&self, prefix: &[u8]) -> Option<Cursor> {
        let known = self.indexes.iter().find(|(known, _)| known == prefix);
        known.map_or(Some(Cursor::default()), |(_, cursor)| *cursor)
    }

    /// Mentions the index; without a cursor it is ready.
    pub(crate) fn set(&mut self, prefix: Vec<u8>, cursor: Option<Cursor>) {
        match self.indexes.iter_mut().find(|(known, _)| *known == prefix) {
            Some((_, known)) => *known = cursor,
            None => self.indexes.push((prefix, cursor)),
        }
    }

    pub(crate) fn forget(&mut self, prefix: &[u8]) {
        self.indexes.retain(|(known, _)| known != prefix);
    }

    /// All prefixes that are mentioned.
    pub(crate) fn prefixes(&self) -> impl Iterator<Item = &[u8]> {
        self.indexes.iter().map(|(prefix, _)| prefix.as_slice())
    }
}

#[cfg(test)]
mod tests {
    use tidemark_storage::{Bucket, EventId, Overlay};

    use super::*;

    #[test]
    fn what_is_not_mentioned_begins_at_the_beginning() {
        let boundary = BoundaryHash(5);
        let progress = Progress::load(&Overlay::empty(), boundary).expect("readable");
        assert!(!progress.is_ready(b"a"));
        assert_eq!(progress.cursor(b"a"), Some(Cursor::default()));
    }

    #[test]
    fn the_row_round_trips() {
        let boundary = BoundaryHash(5);
        let last = EventKey { boundary, bucket: Bucket::ZERO, event_id: EventId::MAX };
        let mut progress = Progress::default();
        progress.set(b"ready".to_vec(), None);
        progress.set(b"begun".to_vec(), Some(Cursor::default()));
        progress.set(b"building".to_vec(), Some(Cursor { last: Some(last), events: 7 }));
        progress.set(b"gone".to_vec(), None);
        progress.forget(b"gone");
        let mut state = Overlay::empty();
        state.put(tables::local_indexes_key(boundary), progress.encode());
        let read = Progress::load(&state, boundary).expect("readable");
        assert_eq!(read, progress);
        assert!(read.is_ready(b"ready") && !read.is_ready(b"begun"));
        assert_eq!(read.cursor(b"building").expect("not ready").events, 7);
        state.put(tables::local_indexes_key(boundary), &b"\xff"[..]);
        assert!(Progress::load(&state, boundary).is_err());
    }
}
