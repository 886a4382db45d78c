//! Collects writes over a base into one batch; reads through the overlay see them.
//!
//! The state machine applies a chunk of entries to an overlay, so that an entry sees what the entries before it
//! wrote, and commits everything as one batch.

use std::{
    collections::BTreeMap,
    iter::Peekable,
    ops::{Bound, ControlFlow},
    sync::Arc,
};

use bytes::{Bytes, BytesMut};
use itertools::Itertools;

use crate::{
    contract::{Batch, Db, Direction, KeyRange, ListRange, Snapshot, Visit},
    error::Result,
};

/// Something that answers point and range reads: a database, a snapshot or an [`Overlay`].
pub trait Read: Send + Sync {
    /// The value under `key`; absence is `None`, not an error.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>>;

    /// Visits the rows of `range` in `direction` until the visitor breaks.
    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<()>;

    /// As [`Snapshot::scan_list`].
    fn scan_list(&self, list: &ListRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        self.scan(&list.into(), direction, visit)
    }

    /// As [`Snapshot::get_many`].
    fn get_many(&self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        keys.iter().map(|key| self.get(key)).collect()
    }

    /// As [`Snapshot::waits_for_disk`].
    fn waits_for_disk(&self) -> bool {
        false
    }

    /// As [`Snapshot::decoded`].
    fn decoded(&self) -> Option<&crate::Decoded> {
        None
    }
}

/// Reads the newest committed state; each scan opens one snapshot for itself.
impl Read for dyn Db + '_ {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        Db::get(self, key)
    }

    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        self.snapshot()?.scan(range, direction, visit)
    }
}

impl Read for dyn Snapshot + '_ {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        Snapshot::get(self, key)
    }

    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        Snapshot::scan(self, range, direction, visit)
    }

    fn scan_list(&self, list: &ListRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        Snapshot::scan_list(self, list, direction, visit)
    }

    fn get_many(&self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        Snapshot::get_many(self, keys)
    }

    fn waits_for_disk(&self) -> bool {
        Snapshot::waits_for_disk(self)
    }

    fn decoded(&self) -> Option<&crate::Decoded> {
        Snapshot::decoded(self)
    }
}

impl<R: Read + ?Sized> Read for Arc<R> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        R::get(self, key)
    }

    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        R::scan(self, range, direction, visit)
    }

    fn scan_list(&self, list: &ListRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        R::scan_list(self, list, direction, visit)
    }

    fn get_many(&self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        R::get_many(self, keys)
    }

    fn waits_for_disk(&self) -> bool {
        R::waits_for_disk(self)
    }

    fn decoded(&self) -> Option<&crate::Decoded> {
        R::decoded(self)
    }
}

impl<R: Read + ?Sized> Read for &R {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        R::get(self, key)
    }

    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        R::scan(self, range, direction, visit)
    }

    fn scan_list(&self, list: &ListRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        R::scan_list(self, list, direction, visit)
    }

    fn get_many(&self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        R::get_many(self, keys)
    }

    fn waits_for_disk(&self) -> bool {
        R::waits_for_disk(self)
    }

    fn decoded(&self) -> Option<&crate::Decoded> {
        R::decoded(self)
    }
}

/// Holds nothing.
struct Nothing;

impl Read for Nothing {
    fn get(&self, _key: &[u8]) -> Result<Option<Bytes>> {
        Ok(None)
    }

    fn scan(&self, _range: &KeyRange, _direction: Direction, _visit: Visit<'_>) -> Result<()> {
        Ok(())
    }
}

/// What an [`Overlay`] lies on.
#[derive(Clone, Copy)]
pub enum Base<'a> {
    /// The newest committed state. No other writer may commit while the overlay lives.
    Db(&'a dyn Db),
    /// One view.
    Snapshot(&'a dyn Snapshot),
    /// Anything else, for example another overlay.
    Read(&'a dyn Read),
}

impl Base<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        match self {
            Self::Db(db) => db.get(key),
            Self::Snapshot(snapshot) => snapshot.get(key),
            Self::Read(read) => read.get(key),
        }
    }

    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        match self {
            Self::Db(db) => db.snapshot()?.scan(range, direction, visit),
            Self::Snapshot(snapshot) => snapshot.scan(range, direction, visit),
            Self::Read(read) => read.scan(range, direction, visit),
        }
    }
}

impl<'a> From<&'a dyn Db> for Base<'a> {
    fn from(db: &'a dyn Db) -> Self {
        Self::Db(db)
    }
}

impl<'a> From<&'a Arc<dyn Db>> for Base<'a> {
    fn from(db: &'a Arc<dyn Db>) -> Self {
        Self::Db(db.as_ref())
    }
}

impl<'a> From<&'a dyn Snapshot> for Base<'a> {
    fn from(snapshot: &'a dyn Snapshot) -> Self {
        Self::Snapshot(snapshot)
    }
}

impl<'a> From<&'a Arc<dyn Snapshot>> for Base<'a> {
    fn from(snapshot: &'a Arc<dyn Snapshot>) -> Self {
        Self::Snapshot(snapshot.as_ref())
    }
}

impl<'a> From<&'a dyn Read> for Base<'a> {
    fn from(read: &'a dyn Read) -> Self {
        Self::Read(read)
    }
}

impl<'a> From<&'a Overlay<'_>> for Base<'a> {
    fn from(overlay: &'a Overlay<'_>) -> Self {
        Self::Read(overlay)
    }
}

/// The first buffer for keys and values is this large, each further one twice as large as the one before.
const FIRST_BUFFER_BYTES: usize = 256;

/// Buffers grow up to this size.
const BUFFER_BYTES_MAX: usize = 64 << 10;

/// Pending writes over a base.
pub struct Overlay<'a> {
    base: Base<'a>,
    /// Where [`make`](Self::make) makes the next key or value.
    buffer: BytesMut,
    buffer_bytes: usize,
    /// `None` hides the base's row.
    pending: BTreeMap<Bytes, Option<Bytes>>,
    /// Further pending writes in key order; none of them is in `pending`. A chunk consists mostly of new events,
    /// and inserting each into a tree would double the cost of writing it.
    ascending: Vec<(Bytes, Option<Bytes>)>,
}

impl Overlay<'static> {
    /// An overlay over nothing.
    pub fn empty() -> Self {
        Self::new(&Nothing as &dyn Read)
    }
}

impl<'a> Overlay<'a> {
    /// An overlay without writes over `base`.
    pub fn new(base: impl Into<Base<'a>>) -> Self {
        Self {
            base: base.into(),
            buffer: BytesMut::new(),
            buffer_bytes: FIRST_BUFFER_BYTES,
            pending: BTreeMap::new(),
            ascending: Vec::new(),
        }
    }

    /// Builds a key or a value of about `length` bytes in a shared buffer. One allocation for each would cost more
    /// than writing it.
    ///
    /// The result keeps the whole buffer alive. Copy it if it must outlive the overlay.
    pub fn make(&mut self, length: usize, write: impl FnOnce(&mut BytesMut)) -> Bytes {
        if self.buffer.capacity() < length {
            self.buffer = BytesMut::with_capacity(self.buffer_bytes.max(length));
            self.buffer_bytes = (2 * self.buffer_bytes).min(BUFFER_BYTES_MAX);
        }
        write(&mut self.buffer);
        self.buffer.split().freeze()
    }

    /// Stores `value` under `key`.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.write(key.into(), Some(value.into()));
    }

    /// Stores `value` under `key`, which this overlay must not have written before. It costs the least if the keys ascend from
    /// call to call.
    pub fn put_new(&mut self, key: Bytes, value: Bytes) {
        debug_assert!(self.find(&key).is_none(), "the key is new");
        if self.ascending.last().is_none_or(|(last, _)| *last < key) {
            self.ascending.push((key, Some(value)));
        } else {
            self.pending.insert(key, Some(value));
        }
    }

    /// Removes `key`; removing an absent key is no error.
    pub fn delete(&mut self, key: impl Into<Bytes>) {
        self.write(key.into(), None);
    }

    fn write(&mut self, key: Bytes, value: Option<Bytes>) {
        match self.find_ascending(&key) {
            Some(place) => self.ascending[place].1 = value,
            None => {
                self.pending.insert(key, value);
            }
        }
    }

    /// The value under `key`, this overlay's own writes included.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        match self.find(key) {
            Some(written) => Ok(written.clone()),
            None => self.base.get(key),
        }
    }

    fn find(&self, key: &[u8]) -> Option<&Option<Bytes>> {
        match self.find_ascending(key) {
            Some(place) => Some(&self.ascending[place].1),
            None => self.pending.get(key),
        }
    }

    /// The place of `key` in `ascending`.
    fn find_ascending(&self, key: &[u8]) -> Option<usize> {
        // Most keys are of other tables, and two comparisons tell.
        let (first, last) = (self.ascending.first()?, self.ascending.last()?);
        if *key < *first.0 || *key > *last.0 {
            return None;
        }
        self.ascending.binary_search_by(|(written, _)| written.as_ref().cmp(key)).ok()
    }

    /// Visits the rows of `range` in `direction`, this overlay's own writes included, until the visitor breaks.
    pub fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        if range.is_empty() {
            return Ok(());
        }
        let mut written = self.written(range, direction).peekable();
        let mut outcome = ControlFlow::Continue(());
        self.base.scan(range, direction, &mut |key, value| {
            outcome = merge_row(&mut written, direction, (key, value), visit);
            outcome
        })?;
        if outcome.is_continue() {
            let _ = written
                .filter_map(|(key, value)| Some((key, value.as_ref()?)))
                .try_for_each(|(key, value)| visit(key, value));
        }
        Ok(())
    }

    /// The number of keys that were written.
    pub fn len(&self) -> usize {
        self.pending.len() + self.ascending.len()
    }

    /// Whether nothing was written.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The writes in key order; `None` is a delete.
    pub fn writes(&self) -> impl Iterator<Item = (&Bytes, Option<&Bytes>)> {
        self.written(&KeyRange::ALL, Direction::Ascending).map(|(key, value)| (key, value.as_ref()))
    }

    /// The last write of each key, in key order.
    pub fn into_batch(self) -> Batch {
        let mut batch = Batch::with_capacity(self.len());
        for (key, value) in self.pending.into_iter().merge(self.ascending) {
            match value {
                Some(value) => batch.put(key, value),
                None => batch.delete(key),
            }
        }
        batch
    }

    /// The writes of `range` in `direction`.
    fn written(&self, range: &KeyRange, direction: Direction) -> impl Iterator<Item = Written<'_>> {
        let lower = range.lower.as_deref().map_or(Bound::Unbounded, Bound::Included);
        let upper = range.upper.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let place = |bound: &Bytes| self.ascending.partition_point(|(key, _)| key < bound);
        let begin = range.lower.as_ref().map_or(0, place);
        let end = range.upper.as_ref().map_or(self.ascending.len(), place);
        let ascending = self.ascending[begin..end].iter().map(|(key, value)| (key, value));
        let pending = Directed { rows: self.pending.range::<[u8], _>((lower, upper)), direction };
        pending.merge_by(Directed { rows: ascending, direction }, move |(one, _), (other, _)| match direction
        {
            Direction::Ascending => one < other,
            Direction::Descending => one > other,
        })
    }
}

impl Read for Overlay<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        Overlay::get(self, key)
    }

    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        Overlay::scan(self, range, direction, visit)
    }
}

/// A key and what was written under it.
type Written<'a> = (&'a Bytes, &'a Option<Bytes>);

/// Ascending rows in the direction of a scan.
struct Directed<I> {
    rows: I,
    direction: Direction,
}

impl<I: DoubleEndedIterator> Iterator for Directed<I> {
    type Item = I::Item;

    fn next(&mut self) -> Option<I::Item> {
        match self.direction {
            Direction::Ascending => self.rows.next(),
            Direction::Descending => self.rows.next_back(),
        }
    }
}

/// Visits the writes that come before a row of the base, then the row, unless a write replaced it.
fn merge_row<'a>(
    written: &mut Peekable<impl Iterator<Item = Written<'a>>>,
    direction: Direction,
    (key, value): (&[u8], &[u8]),
    visit: Visit<'_>,
) -> ControlFlow<()> {
    while let Some((written_key, written_value)) = written.next_if(|(written, _)| match direction {
        Direction::Ascending => written.as_ref() <= key,
        Direction::Descending => written.as_ref() >= key,
    }) {
        if let Some(written_value) = written_value {
            visit(written_key, written_value)?;
        }
        if written_key.as_ref() == key {
            return ControlFlow::Continue(());
        }
    }
    visit(key, value)
}

#[cfg(test)]
mod tests;
