//! Read-only connections, and the snapshots that each hold one in a read transaction.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::{ControlFlow, Deref},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::{BufMut, Bytes, BytesMut};
use parking_lot::{Condvar, Mutex, ReentrantMutex};
use rusqlite::Connection;

use crate::{
    contract::{Direction, KeyRange, Rows, Snapshot, Visit},
    error::Result,
};

use super::{Budget, connection, database::Shared};

/// Idle connections that are kept: each has a page cache of its own.
const IDLE_MAX: usize = 8;
/// If no view has opened for this time, one more opens beyond the budget: the waiting reader may itself hold the
/// others.
const STALL: Duration = Duration::from_millis(500);
/// A page of an iterator ends after this many rows or bytes, whichever comes first.
const PAGE_ROWS: usize = 256;
const PAGE_BYTES: usize = 1 << 20;

/// Read-only connections to one file.
pub(super) struct Readers {
    file: PathBuf,
    budget: Budget,
    idle: Mutex<Vec<Connection>>,
    views: Mutex<BTreeMap<u64, View>>,
    view_ended: Condvar,
}

/// An open snapshot.
pub(super) struct View {
    pub(super) began: Instant,
    /// It is read for a backup or for another member, which takes long.
    pub(super) is_copy: bool,
}

impl Readers {
    pub(super) fn new(file: &Path, budget: Budget) -> Self {
        Self {
            file: file.to_path_buf(),
            budget,
            view_ended: Condvar::new(),
            idle: Mutex::default(),
            views: Mutex::default(),
        }
    }

    /// Whether `condition` holds for all open snapshots.
    pub(super) fn all(&self, condition: impl Fn(&View) -> bool) -> bool {
        self.views.lock().values().all(condition)
    }

    /// Waits for room for one more view.
    fn register(&self) -> u64 {
        let mut views = self.views.lock();
        while views.len() >= self.budget.views_max
            && views.last_key_value().is_some_and(|(_, newest)| newest.began.elapsed() < STALL)
        {
            self.view_ended.wait_for(&mut views, STALL);
        }
        let number = views.last_key_value().map_or(0, |(last, _)| last + 1);
        views.insert(number, View { began: Instant::now(), is_copy: false });
        number
    }

    /// A connection outside any transaction, kept again when dropped.
    pub(super) fn lend(&self) -> Result<BorrowedReader<'_>> {
        Ok(BorrowedReader { readers: self, connection: Some(self.take()?) })
    }

    fn take(&self) -> Result<Connection> {
        let idle = self.idle.lock().pop();
        idle.map_or_else(|| connection::reader(&self.file, self.budget.cache_bytes), Ok)
    }

    fn give_back(&self, connection: Connection) {
        let mut idle = self.idle.lock();
        if idle.len() < IDLE_MAX {
            idle.push(connection);
        }
    }
}

pub(super) struct BorrowedReader<'a> {
    readers: &'a Readers,
    connection: Option<Connection>,
}

impl Deref for BorrowedReader<'_> {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        self.connection.as_ref().expect("the connection is there until the drop")
    }
}

impl Drop for BorrowedReader<'_> {
    fn drop(&mut self) {
        if let Some(connection) = self.connection.take() {
            self.readers.give_back(connection);
        }
    }
}

/// One read transaction.
///
/// The lock is reentrant because a visitor may read the same snapshot.
pub(super) struct SqliteSnapshot {
    connection: Option<ReentrantMutex<Connection>>,
    number: u64,
    shared: Arc<Shared>,
}

impl SqliteSnapshot {
    pub(super) fn new(shared: Arc<Shared>) -> Result<Self> {
        let mut snapshot = Self { connection: None, number: shared.readers().register(), shared };
        let reader = snapshot.shared.readers().take()?;
        connection::pin(&reader, snapshot.shared.file())?;
        snapshot.connection = Some(ReentrantMutex::new(reader));
        Ok(snapshot)
    }

    fn connection(&self) -> &ReentrantMutex<Connection> {
        self.connection.as_ref().expect("the connection is there until the drop")
    }
}

impl Drop for SqliteSnapshot {
    fn drop(&mut self) {
        if let Some(connection) = self.connection.take() {
            let connection = connection.into_inner();
            // A connection that cannot end its transaction is closed, which ends it too.
            if connection::unpin(&connection).is_ok() {
                self.shared.readers().give_back(connection);
            }
        }
        self.shared.readers().views.lock().remove(&self.number);
        self.shared.readers().view_ended.notify_one();
    }
}

impl Snapshot for SqliteSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        connection::get(&self.connection().lock(), self.shared.file(), key)
    }

    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        connection::scan(&self.connection().lock(), self.shared.file(), range, direction, visit)
    }

    fn copy(&self, range: &KeyRange, visit: Visit<'_>) -> Result<()> {
        self.shared.readers().views.lock().entry(self.number).and_modify(|view| view.is_copy = true);
        self.scan(range, Direction::Ascending, visit)
    }

    fn check_structure(&self) -> Result<()> {
        connection::check_integrity(&self.connection().lock(), self.shared.file())
    }

    fn rows<'a>(&'a self, range: &KeyRange, direction: Direction) -> Result<Rows<'a>> {
        pages(self, range, direction)
    }
}

/// The rows of a view, read page by page.
pub(super) fn pages<'a>(
    snapshot: &'a dyn Snapshot,
    range: &KeyRange,
    direction: Direction,
) -> Result<Rows<'a>> {
    let mut pages = Pages { snapshot, rest: Some(range.clone()), direction, page: VecDeque::new() };
    pages.turn()?;
    Ok(Box::new(pages))
}

/// Iterates page by page, so that it holds the connection only while it fills a page.
struct Pages<'a> {
    snapshot: &'a dyn Snapshot,
    /// The range after the page; `None` if no rows remain.
    rest: Option<KeyRange>,
    direction: Direction,
    page: VecDeque<(Bytes, Bytes)>,
}

impl Pages<'_> {
    fn turn(&mut self) -> Result<()> {
        let Some(mut rest) = self.rest.take() else { return Ok(()) };
        let (page, mut bytes) = (&mut self.page, 0);
        let mut full = ControlFlow::Continue(());
        self.snapshot.scan(&rest, self.direction, &mut |key, value| {
            page.push_back((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            bytes += key.len() + value.len();
            if page.len() >= PAGE_ROWS || bytes >= PAGE_BYTES {
                full = ControlFlow::Break(());
            }
            full
        })?;
        if let (ControlFlow::Break(()), Some((last, _))) = (full, page.back()) {
            match self.direction {
                Direction::Ascending => rest.lower = Some(successor(last)),
                Direction::Descending => rest.upper = Some(last.clone()),
            }
            self.rest = Some(rest);
        }
        Ok(())
    }
}

/// The smallest key above `key`.
fn successor(key: &[u8]) -> Bytes {
    let mut next = BytesMut::with_capacity(key.len() + 1);
    next.put_slice(key);
    next.put_u8(0);
    next.freeze()
}

impl Iterator for Pages<'_> {
    type Item = Result<(Bytes, Bytes)>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.page.is_empty()
            && let Err(error) = self.turn()
        {
            self.page.clear();
            return Some(Err(error));
        }
        self.page.pop_front().map(Ok)
    }
}
