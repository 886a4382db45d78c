//! How far this replica has indexed the history of a boundary: a row of its own, neither in snapshots nor in digests.
//!
//! An index that the row does not list has no entries for the history yet, as is true of all indexes after a
//! snapshot install. A listed index without a definition was dropped, and its entries are being removed.
//!
//! Releases before feature level 11 index root keys only, and a node may return to one until the members have agreed on that
//! level. So only a pass that begins after the agreement makes an index serve names.

use std::num::NonZeroU64;

use prost::Message;
use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, EventKey, Read, tables};

use super::values::Multiplicity;
use crate::fault::Fault;

/// The indexes of one boundary that are mentioned.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    indexes: Vec<(Vec<u8>, IndexProgress)>,
}

/// What this replica knows of one index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexProgress {
    /// Where the pass over the history is; none: it has ended.
    pub(crate) cursor: Option<Cursor>,
    /// The pass is a second one: the history has its entries for keys.
    is_rebuilding: bool,
    /// The pass began when no release could run here any more that indexes root keys only.
    by_name: bool,
    pub(crate) multiplicity: Multiplicity,
}

/// Where the building of an index is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cursor {
    /// The last event that was looked at; none yet.
    pub(crate) last: Option<EventKey>,
    /// Events that were looked at.
    pub(crate) events: u64,
    /// The last event id at the first step. Apply has indexed the events with larger ids.
    pub(crate) until: Option<NonZeroU64>,
}

impl Default for IndexProgress {
    fn default() -> Self {
        Self {
            cursor: Some(Cursor::default()),
            is_rebuilding: false,
            by_name: false,
            multiplicity: Multiplicity::default(),
        }
    }
}

impl IndexProgress {
    /// Whether the whole history has its entries for tags with a key.
    pub(crate) fn serves_keys(&self) -> bool {
        self.cursor.is_none() || self.is_rebuilding
    }

    /// Whether it also has those for tags by name.
    pub(crate) fn serves_names(&self) -> bool {
        self.cursor.is_none() && self.by_name
    }

    /// Begins the pass that makes the index serve names, unless it has begun.
    pub(crate) fn begin_names(&mut self) {
        if !self.by_name {
            *self = Self {
                cursor: Some(Cursor::default()),
                is_rebuilding: self.serves_keys(),
                by_name: true,
                ..*self
            };
        }
    }

    /// Notes where the pass is; without a cursor it has ended.
    pub(crate) fn advance(&mut self, cursor: Option<Cursor>) {
        self.cursor = cursor;
        self.is_rebuilding &= cursor.is_some();
    }
}

impl Progress {
    pub(crate) fn load(source: &(impl Read + ?Sized), boundary: BoundaryHash) -> Result<Self, Fault> {
        let physical = tables::local_indexes_key(boundary);
        let Some(row) = source.get(&physical)? else { return Ok(Self::default()) };
        let corrupt = |source| Fault::CorruptRow { table: "local indexes", key: physical.to_vec(), source };
        let row = record::LocalIndexesRow::decode(row).map_err(|source| corrupt(Some(source)))?;
        let cursor = |cursor: record::BuildCursor| {
            let last = match &*cursor.last_event_key {
                [] => None,
                key => Some(EventKey::decode(key).map_err(|_| corrupt(None))?),
            };
            Ok::<_, Fault>(Cursor {
                last,
                events: cursor.events_scanned,
                until: NonZeroU64::new(cursor.until_event_id),
            })
        };
        let index = |row: record::LocalIndexRow| {
            let record::LocalIndexRow { by_name, has_several, has_many, has_repeated_attribute, .. } = row;
            let progress = IndexProgress {
                is_rebuilding: row.rebuilding.is_some(),
                cursor: row.building.or(row.rebuilding).map(cursor).transpose()?,
                by_name,
                multiplicity: Multiplicity { has_several, has_many, has_repeated_attribute },
            };
            Ok((row.prefix.to_vec(), progress))
        };
        Ok(Self { indexes: row.indexes.into_iter().map(index).collect::<Result<_, Fault>>()? })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let index = |(prefix, progress): &(Vec<u8>, IndexProgress)| {
            let cursor = progress.cursor.map(|cursor| record::BuildCursor {
                last_event_key: cursor.last.map(|key| key.encode().to_vec()).unwrap_or_default().into(),
                events_scanned: cursor.events,
                until_event_id: cursor.until.map_or(0, NonZeroU64::get),
            });
            let (building, rebuilding) = if progress.is_rebuilding { (None, cursor) } else { (cursor, None) };
            let Multiplicity { has_several, has_many, has_repeated_attribute } = progress.multiplicity;
            let (prefix, by_name) = (prefix.clone().into(), progress.by_name);
            record::LocalIndexRow {
                prefix,
                building,
                by_name,
                rebuilding,
                has_several,
                has_many,
                has_repeated_attribute,
            }
        };
        record::LocalIndexesRow { indexes: self.indexes.iter().map(index).collect() }.encode_to_vec()
    }

    /// That of the index with this prefix.
    pub(crate) fn of(&self, prefix: &[u8]) -> IndexProgress {
        self.indexes
            .iter()
            .find(|(known, _)| known == prefix)
            .map(|(_, progress)| *progress)
            .unwrap_or_default()
    }

    /// As [`Self::of`], and mentions the index.
    pub(crate) fn of_mut(&mut self, prefix: &[u8]) -> &mut IndexProgress {
        let at = self.indexes.iter().position(|(known, _)| known == prefix).unwrap_or_else(|| {
            self.indexes.push((prefix.to_vec(), IndexProgress::default()));
            self.indexes.len() - 1
        });
        &mut self.indexes[at].1
    }

    /// Mentions the index; without a cursor it is ready.
    pub(crate) fn set(&mut self, prefix: &[u8], cursor: Option<Cursor>) {
        self.of_mut(prefix).advance(cursor);
    }

    /// Notes what an event has in an index; gives whether that is news.
    pub(crate) fn note(&mut self, prefix: &[u8], multiplicity: Multiplicity) -> bool {
        let known = &mut self.of_mut(prefix).multiplicity;
        let before = std::mem::replace(known, known.or(multiplicity));
        before != *known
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
        assert!(!progress.of(b"a").serves_keys());
        assert_eq!(progress.of(b"a").cursor, Some(Cursor::default()));
    }

    #[test]
    fn the_row_round_trips() {
        let boundary = BoundaryHash(5);
        let last = EventKey { boundary, bucket: Bucket::ZERO, event_id: EventId::MAX };
        let mut progress = Progress::default();
        progress.set(b"ready", None);
        progress.set(b"begun", Some(Cursor::default()));
        progress.set(b"building", Some(Cursor { last: Some(last), events: 7, until: NonZeroU64::new(9) }));
        progress.set(b"gone", None);
        progress.forget(b"gone");
        for prefix in [b"again", b"names"] {
            progress.set(prefix, None);
            progress.of_mut(prefix).begin_names();
        }
        progress.set(b"names", None);
        let several = Multiplicity { has_several: true, has_many: false, has_repeated_attribute: true };
        assert!(progress.note(b"names", several) && !progress.note(b"names", several));
        let mut state = Overlay::empty();
        state.put(tables::local_indexes_key(boundary), progress.encode());
        let read = Progress::load(&state, boundary).expect("readable");
        assert_eq!(read, progress);
        let serves = |prefix: &[u8]| (read.of(prefix).serves_keys(), read.of(prefix).serves_names());
        assert_eq!([serves(b"begun"), serves(b"ready")], [(false, false), (true, false)]);
        assert_eq!([serves(b"again"), serves(b"names")], [(true, false), (true, true)]);
        assert_eq!(read.of(b"building").cursor.expect("not ready").events, 7);
        state.put(tables::local_indexes_key(boundary), &b"\xff"[..]);
        assert!(Progress::load(&state, boundary).is_err());
    }
}
