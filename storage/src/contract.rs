//! The ordered key-value contract: one flat, ordered byte keyspace per replica.
//!
//! Every engine promises the same, and the contract suite (`suite`) proves it. The traits are object safe, so that
//! a snapshot install can swap one database for another in an `Arc<dyn Db>`.

use std::{fmt, ops::ControlFlow, path::Path, sync::Arc};

use bytes::Bytes;

use crate::{Decoded, error::Error, files::Files, tables};

/// What a commit promises when it returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Visible to every later read; survives a crash only after the next [`Db::flush`]. What survives
    /// without one is a prefix of the commits.
    Buffered,
    /// As `Buffered`, and on stable storage.
    Flushed,
}

/// The order in which a scan visits keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Smallest key first.
    Ascending,
    /// Largest key first.
    Descending,
}

/// A key range: lower bound inclusive, upper bound exclusive, `None` for an unbounded end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRange {
    /// Smallest key in the range.
    pub lower: Option<Bytes>,
    /// First key after the range.
    pub upper: Option<Bytes>,
}

impl KeyRange {
    /// The whole keyspace.
    pub const ALL: Self = Self { lower: None, upper: None };

    /// The range `[lower, upper)`.
    pub fn new(lower: impl Into<Bytes>, upper: impl Into<Bytes>) -> Self {
        Self { lower: Some(lower.into()), upper: Some(upper.into()) }
    }

    /// Whether no key can lie in the range.
    pub fn is_empty(&self) -> bool {
        match (&self.lower, &self.upper) {
            (Some(lower), Some(upper)) => lower >= upper,
            (None, Some(upper)) => upper.is_empty(),
            (_, None) => false,
        }
    }

    /// Whether `key` lies in the range.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.lower.as_ref().is_none_or(|lower| key >= lower.as_ref())
            && self.upper.as_ref().is_none_or(|upper| key < upper.as_ref())
    }
}

/// Rows of one list of an index, from `first` to `last`, both included. Their keys differ only in the position at their end, and
/// no other row may lie between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListRange {
    /// Smallest key in the range.
    pub first: Bytes,
    /// Largest key in the range.
    pub last: Bytes,
}

impl From<&ListRange> for KeyRange {
    fn from(list: &ListRange) -> Self {
        Self::new(list.first.clone(), tables::just_after(&list.last))
    }
}

/// One write of a [`Batch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// Stores `value` under `key`.
    Put {
        /// The key.
        key: Bytes,
        /// Its new value.
        value: Bytes,
    },
    /// Removes `key`; removing an absent key is no error.
    Delete {
        /// The key.
        key: Bytes,
    },
}

impl Write {
    /// The key that the write is about.
    pub fn key(&self) -> &Bytes {
        match self {
            Self::Put { key, .. } | Self::Delete { key } => key,
        }
    }
}

/// Puts and deletes that are applied atomically and in order: a later write to a key wins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    writes: Vec<Write>,
    bytes: usize,
}

impl Batch {
    /// An empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty batch with room for `writes`.
    pub fn with_capacity(writes: usize) -> Self {
        Self { writes: Vec::with_capacity(writes), bytes: 0 }
    }

    /// Adds a put.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        let (key, value) = (key.into(), value.into());
        self.bytes += key.len() + value.len();
        self.writes.push(Write::Put { key, value });
    }

    /// Adds a delete.
    pub fn delete(&mut self, key: impl Into<Bytes>) {
        let key = key.into();
        self.bytes += key.len();
        self.writes.push(Write::Delete { key });
    }

    /// The writes in order.
    pub fn writes(&self) -> &[Write] {
        &self.writes
    }

    /// The number of writes.
    pub fn len(&self) -> usize {
        self.writes.len()
    }

    /// Whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// Bytes of all keys and values.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Called for each row of a scan; the slices are valid only inside the call.
pub type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>;

/// One immutable view of a database, for any number of reads from any thread.
///
/// Reads block writes only while SQLite empties a long WAL, for seconds at most.
/// A snapshot pins old data (SQLite's WAL, RocksDB's files), so it lives at most
/// 60 seconds; long ascending reads reopen at their cursor. It also keeps its database open: until the last one
/// is dropped, the directory can be neither opened again nor destroyed.
pub trait Snapshot: Send + Sync {
    /// The value under `key`; absence is `None`, not an error.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error>;

    /// The values under `keys`, in their order. An engine may read them at once, which costs more processor time than
    /// [`get`](Self::get). That pays while it [waits for the disk](Self::waits_for_disk).
    fn get_many(&self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, Error> {
        keys.iter().map(|key| self.get(key)).collect()
    }

    /// Whether the latest reads of the calling thread have waited for a slow disk. Always false if the engine cannot read
    /// several rows at once.
    fn waits_for_disk(&self) -> bool {
        false
    }

    /// Visits the rows of `range` in `direction` until the visitor breaks.
    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<(), Error>;

    /// Like [`scan`](Self::scan), but an engine may skip the files that do not have the list.
    fn scan_list(&self, list: &ListRange, direction: Direction, visit: Visit<'_>) -> Result<(), Error> {
        self.scan(&list.into(), direction, visit)
    }

    /// Like an ascending [`scan`](Self::scan), but leaves the caches as they are. For large copies whose rows are
    /// not read again soon.
    fn copy(&self, range: &KeyRange, visit: Visit<'_>) -> Result<(), Error> {
        self.scan(range, Direction::Ascending, visit)
    }

    /// Iterates over the rows of `range` in `direction`; several iterators may be advanced in turn.
    fn rows<'a>(&'a self, range: &KeyRange, direction: Direction) -> Result<Rows<'a>, Error>;

    /// What readers have decoded from the definitions in this view, if that is kept.
    fn decoded(&self) -> Option<&Decoded> {
        None
    }

    /// Checks those structures of the engine that reading every row does not check. It may read the whole database.
    fn check_structure(&self) -> Result<(), Error> {
        Ok(())
    }
}

/// Owned rows of a scan. An `Err` item ends the iteration.
pub type Rows<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes), Error>> + 'a>;

/// Is called when a database fails, on the thread that finds the failure. It must not use the database.
pub type FailureListener = Box<dyn FnOnce(&Error) + Send>;

/// One open database.
///
/// It has one writer and any number of readers.
pub trait Db: Send + Sync + 'static {
    /// The name of the engine: `rocksdb`, `sqlite` or `model`.
    fn engine(&self) -> &'static str;

    /// The newest committed value under `key`.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error>;

    /// Applies `batch` atomically.
    fn commit(&self, batch: Batch, durability: Durability) -> Result<(), Error>;

    /// One immutable view of everything committed before the call.
    fn snapshot(&self) -> Result<Arc<dyn Snapshot>, Error>;

    /// Afterwards everything committed before the call is on stable storage.
    fn flush(&self) -> Result<(), Error>;

    /// A lower bound of the value that a reopen after a power cut now would find under
    /// [`crate::tables::raft_applied_key`]; `None` if it might find nothing.
    fn durable_applied(&self) -> Result<Option<Bytes>, Error>;

    /// Begins to fill a database that is still empty, its format row aside, with less work than commits would take.
    fn bulk_load(self: Arc<Self>) -> Result<Box<dyn BulkLoad>, Error>;

    /// Reads everything and checks every checksum and structure that the engine keeps.
    fn verify(&self) -> Result<(), Error>;

    /// Bytes that the database occupies on disk (in memory for a database that lives there).
    fn disk_bytes(&self) -> Result<u64, Error>;

    /// Named figures for people and metrics, for example cache use or compactions.
    fn statistics(&self) -> Vec<(String, u64)>;

    /// Calls `listener` when a write or a sync fails, also in the background, or at once if one has failed. Every later commit and
    /// flush fails with the same error. An engine without background work need not call it.
    fn on_failure(&self, _listener: FailureListener) {}

    /// Whether open views make the database grow beyond its bound until all of them have ended. A long view should wait then.
    fn is_held_back_by_views(&self) -> bool {
        false
    }

    /// Whether an optional flush now does more good than harm.
    fn is_flush_worthwhile(&self) -> bool {
        true
    }

    /// The files of the database, if the engine and the file system can share them. May block on disk.
    fn files(&self) -> Option<Arc<dyn Files>> {
        None
    }

    /// Announces the state with which an empty database is about to be filled. A large one is then compressed from its first file on.
    fn expect_state(&self, _feature_level: u32, _bytes: u64) -> Result<(), Error> {
        Ok(())
    }
}

/// Fills an empty database with sorted rows. The database is used for nothing else meanwhile, and is useless unless
/// [`finish`](Self::finish) returns without an error: create another one then.
pub trait BulkLoad: Send {
    /// Adds the next row; keys ascend strictly. A format row may be among them and must be supported.
    fn put(&mut self, key: Bytes, value: Bytes) -> Result<(), Error>;

    /// Afterwards all rows can be read and are on stable storage.
    fn finish(self: Box<Self>) -> Result<(), Error>;
}

/// Opens databases of one engine with one set of options.
pub trait Engine: Send + Sync + fmt::Debug + 'static {
    /// As [`Db::engine`].
    fn name(&self) -> &'static str;

    /// Creates a database in `dir`, which must be absent or empty. Durable when it returns.
    ///
    /// It holds nothing but the row [`crate::tables::format_key`].
    fn create(&self, dir: &Path) -> Result<Arc<dyn Db>, Error>;

    /// Opens the database in `dir`, recovering from a crash if there was one.
    fn open(&self, dir: &Path) -> Result<Arc<dyn Db>, Error>;

    /// A view of the closed database in `dir`. It changes no file, so it also leaves the remains of a crash in
    /// place.
    fn inspect(&self, dir: &Path) -> Result<Arc<dyn Snapshot>, Error> {
        self.open(dir)?.snapshot()
    }

    /// Whether there is something in `dir`, so that `open` is the right call and `create` would be refused.
    fn exists(&self, dir: &Path) -> Result<bool, Error>;

    /// Removes the closed database in `dir` and `dir` itself, whatever state a crash left them in; no error if
    /// there is nothing.
    fn destroy(&self, dir: &Path) -> Result<(), Error>;
}
