//! The settled ranges of one group while a command changes them: read many at a time, joined where events lie side by side,
//! and written once.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tidemark_storage::{
    BoundaryHash, EventId, Overlay, Position,
    tables::{self, GroupPlace},
};

use super::{
    read::page,
    rows::{SettledRange, places_from},
};
use crate::fault::Fault;

/// Ranges that are read at a time.
const READ_AT_ONCE: usize = 256;

/// What is known of a range.
struct Known {
    after: Position,
    is_written: bool,
}

/// Ranges of one group, by their ends.
pub(super) struct Ranges {
    boundary: BoundaryHash,
    epoch: EventId,
    /// All ranges are known that end here or between; no end: up to the last one.
    window: Option<(Position, Option<Position>)>,
    known: BTreeMap<Position, Known>,
    /// Ends whose rows are to go, unless another range ends there by now.
    removed: BTreeSet<Position>,
}

impl Ranges {
    pub(super) fn new(boundary: BoundaryHash, epoch: EventId) -> Self {
        Self { boundary, epoch, window: None, known: BTreeMap::new(), removed: BTreeSet::new() }
    }

    /// The range that holds `position`.
    pub(super) fn with(
        &mut self,
        overlay: &mut Overlay<'_>,
        position: Position,
    ) -> Result<Option<SettledRange>, Fault> {
        Ok(self.first_from(overlay, position)?.filter(|range| range.after < position))
    }

    /// Adds the event at `position`, which no range holds; how many ranges there are more by that: 1, 0 or -1.
    pub(super) fn settle(&mut self, overlay: &mut Overlay<'_>, position: Position) -> Result<i32, Fault> {
        let mut joined = SettledRange::of(position);
        let mut more = 1;
        // Ids of one moment side by side: nothing can ever lie between them.
        if let Some(left) = self.first_from(overlay, position.just_before())?
            && left.to == position.just_before()
        {
            joined.after = left.after;
            self.remove(left);
            more -= 1;
        }
        if let Some(right) = self.first_from(overlay, position)?
            && right.after == position
        {
            joined.to = right.to;
            self.remove(right);
            more -= 1;
        }
        self.put(joined);
        Ok(more)
    }

    pub(super) fn put(&mut self, range: SettledRange) {
        self.known.insert(range.to, Known { after: range.after, is_written: false });
    }

    pub(super) fn remove(&mut self, range: SettledRange) {
        if self.known.remove(&range.to).is_none_or(|known| known.is_written) {
            self.removed.insert(range.to);
        }
    }

    /// Writes what has changed. Whatever is read from `overlay` afterwards shows it.
    pub(super) fn write(&mut self, overlay: &mut Overlay<'_>) {
        let key = |to| tables::group_place_key(self.boundary, GroupPlace::Settled, self.epoch, to);
        for to in std::mem::take(&mut self.removed) {
            overlay.delete(key(to));
        }
        for (to, known) in &mut self.known {
            if !known.is_written {
                overlay.put(key(*to), Bytes::copy_from_slice(&tables::encode_position(known.after)));
                known.is_written = true;
            }
        }
    }

    /// The first range that ends at `from` or after it.
    fn first_from(
        &mut self,
        overlay: &mut Overlay<'_>,
        from: Position,
    ) -> Result<Option<SettledRange>, Fault> {
        if let Some((first, last)) = self.window
            && first <= from
        {
            let found = self.known.range(from..).next();
            let found = found.filter(|(to, _)| last.is_none_or(|last| **to <= last));
            if found.is_some() || last.is_none() {
                return Ok(found.map(|(to, known)| SettledRange { after: known.after, to: *to }));
            }
        }
        self.write(overlay);
        let range = places_from(self.boundary, GroupPlace::Settled, self.epoch, from);
        let (ranges, next) = page(&*overlay, &range, SettledRange::decode, READ_AT_ONCE)?;
        let first = ranges.first().copied();
        self.window = Some((from, next.and_then(|_| ranges.last()).map(|last| last.to)));
        let known =
            ranges.into_iter().map(|range| (range.to, Known { after: range.after, is_written: true }));
        self.known = known.collect();
        Ok(first)
    }
}
