//! Snapshots that keep their database open, and scans over them.

use std::{cell::Cell, ops::ControlFlow, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use rocksdb::{DB, DBRawIteratorWithThreadMode, ReadOptions, SnapshotWithThreadMode};
use self_cell::self_cell;

use crate::{
    contract::{Direction, KeyRange, ListRange, Rows, Snapshot, Visit},
    error::Result,
    tables,
};

use super::{
    database::Shared,
    families::{self, Family},
    fault, overlap,
};

/// One in so many lookups of events fills the block cache. The others leave it alone, because the row cache keeps the event. But
/// RocksDB would then never keep the partitions of a file's index either.
const FILLING_LOOKUP: u32 = 7;

/// An ascending scan of more events is a replay, whose blocks would displace those that are read again.
const REPLAY_ROWS: usize = 64;

thread_local! {
    static EVENT_LOOKUPS: Cell<u32> = const { Cell::new(0) };
}

fn without_filling() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    options
}

struct View<'a> {
    /// The cursor of the last scan of a list, for the next one: making it costs more than a search. It ends before the snapshot.
    of_lists: Mutex<Option<DBRawIteratorWithThreadMode<'a, DB>>>,
    /// Made once for all reads of single rows.
    of_rows: ReadOptions,
    of_events: ReadOptions,
    snapshot: SnapshotWithThreadMode<'a, DB>,
}

impl<'a> View<'a> {
    /// It sees only the list that it was last moved to.
    fn list_cursor(&self, db: &'a DB) -> DBRawIteratorWithThreadMode<'a, DB> {
        self.of_lists.lock().take().unwrap_or_else(|| {
            let mut options = ReadOptions::default();
            options.set_prefix_same_as_start(true);
            options.set_snapshot(&self.snapshot);
            db.raw_iterator_cf_opt(Family::Others.handle(db), options)
        })
    }
}

self_cell!(
    struct Pinned {
        owner: Arc<Shared>,
        #[not_covariant]
        dependent: View,
    }
);

/// One view; the database closes after the last of them.
#[derive(Clone)]
pub(super) struct RocksDbSnapshot(Arc<Pinned>);

impl RocksDbSnapshot {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self(Arc::new(Pinned::new(shared, |shared| {
            let (snapshot, mut of_rows, mut of_events) =
                (shared.db().snapshot(), ReadOptions::default(), without_filling());
            of_rows.set_snapshot(&snapshot);
            of_events.set_snapshot(&snapshot);
            View { of_lists: Mutex::default(), of_rows, of_events, snapshot }
        })))
    }

    pub(super) fn sequence(&self) -> u64 {
        self.0.with_dependent(|_, view| view.snapshot.sequence_number())
    }

    fn shared(&self) -> &Shared {
        self.0.borrow_owner()
    }

    fn cursor(
        &self,
        family: Family,
        range: &KeyRange,
        direction: Direction,
        mut options: ReadOptions,
    ) -> Cursor<'_> {
        // Filters are for single rows: they say nothing about what comes after a place.
        options.set_total_order_seek(true);
        if let Some(lower) = &range.lower {
            options.set_iterate_lower_bound(lower.as_ref());
        }
        if let Some(upper) = &range.upper {
            options.set_iterate_upper_bound(upper.as_ref());
        }
        let mut raw = self.0.with_dependent(|shared, view| {
            view.snapshot.raw_iterator_cf_opt(family.handle(shared.db()), options)
        });
        match direction {
            Direction::Ascending => raw.seek_to_first(),
            Direction::Descending => raw.seek_to_last(),
        }
        Cursor { raw, direction, shared: self.shared() }
    }

    fn visit(
        &self,
        range: &KeyRange,
        direction: Direction,
        options: impl Fn() -> ReadOptions,
        visit: Visit<'_>,
    ) -> Result<()> {
        for (family, part) in families::parts(range, direction) {
            let (mut cursor, mut rows) = (self.cursor(family, &part, direction, options()), 0);
            while let Some((key, value)) = cursor.row() {
                if let ControlFlow::Break(()) = visit(key, value) {
                    return Ok(());
                }
                rows += 1;
                if (rows, family, direction) == (REPLAY_ROWS, Family::Events, Direction::Ascending) {
                    let rest = KeyRange { lower: Some(tables::just_after(key)), upper: part.upper.clone() };
                    cursor = self.cursor(family, &rest, direction, without_filling());
                } else {
                    cursor.advance();
                }
            }
            cursor.check()?;
        }
        Ok(())
    }
}

/// A position in a range of one family; RocksDB keeps to the bounds.
struct Cursor<'a> {
    raw: DBRawIteratorWithThreadMode<'a, DB>,
    direction: Direction,
    shared: &'a Shared,
}

impl Cursor<'_> {
    /// The current row; `None` at the end of the range or at an error.
    fn row(&self) -> Option<(&[u8], &[u8])> {
        self.raw.item()
    }

    fn advance(&mut self) {
        match self.direction {
            Direction::Ascending => self.raw.next(),
            Direction::Descending => self.raw.prev(),
        }
    }

    fn check(&self) -> Result<()> {
        self.raw.status().map_err(|error| fault("read", self.shared.dir(), error))
    }
}

impl Snapshot for RocksDbSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.with_dependent(|shared, view| {
            if Family::of(key) == Family::Others {
                return shared.get(key, &view.of_rows);
            }
            let fills = EVENT_LOOKUPS.replace((EVENT_LOOKUPS.get() + 1) % FILLING_LOOKUP) == 0;
            overlap::timed(|| shared.get(key, if fills { &view.of_rows } else { &view.of_events }))
        })
    }

    fn get_many(&self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        let lookup = |key: &Bytes| {
            let (snapshot, key) = (self.clone(), key.clone());
            move || snapshot.get(&key)
        };
        self.shared().lookup_threads.run(keys.iter().map(lookup).collect()).into_iter().collect()
    }

    fn waits_for_disk(&self) -> bool {
        overlap::waits_for_disk()
    }

    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        self.visit(range, direction, ReadOptions::default, visit)
    }

    fn scan_list(&self, list: &ListRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        if tables::list_of(&list.first).is_none_or(|first| tables::list_of(&list.last) != Some(first)) {
            return self.scan(&list.into(), direction, visit);
        }
        self.0.with_dependent(|shared, view| {
            let mut cursor = Cursor { raw: view.list_cursor(shared.db()), direction, shared };
            overlap::timed(|| match direction {
                Direction::Ascending => cursor.raw.seek(&list.first),
                Direction::Descending => cursor.raw.seek_for_prev(&list.last),
            });
            while let Some((key, value)) = cursor.row()
                && (&*list.first..=&*list.last).contains(&key)
                && visit(key, value).is_continue()
            {
                cursor.advance();
            }
            cursor.check()?;
            *view.of_lists.lock() = Some(cursor.raw);
            Ok(())
        })
    }

    fn copy(&self, range: &KeyRange, visit: Visit<'_>) -> Result<()> {
        self.visit(range, Direction::Ascending, without_filling, visit)
    }

    fn rows<'a>(&'a self, range: &KeyRange, direction: Direction) -> Result<Rows<'a>> {
        let parts = families::parts(range, direction);
        Ok(Box::new(OwnedRows { snapshot: self, direction, parts, cursor: None }))
    }
}

/// Copies row by row.
struct OwnedRows<'a, P> {
    snapshot: &'a RocksDbSnapshot,
    direction: Direction,
    /// The parts of the range after the cursor's part.
    parts: P,
    cursor: Option<Cursor<'a>>,
}

impl<P: Iterator<Item = (Family, KeyRange)>> Iterator for OwnedRows<'_, P> {
    type Item = Result<(Bytes, Bytes)>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let cursor = match &mut self.cursor {
                Some(cursor) => cursor,
                none => {
                    let (family, part) = self.parts.next()?;
                    none.insert(self.snapshot.cursor(family, &part, self.direction, ReadOptions::default()))
                }
            };
            if let Some((key, value)) = cursor.row() {
                let row = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
                cursor.advance();
                return Some(Ok(row));
            }
            let end = cursor.check();
            self.cursor = None;
            if let Err(error) = end {
                self.parts.by_ref().for_each(drop);
                return Some(Err(error));
            }
        }
    }
}
