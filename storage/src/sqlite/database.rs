//! One open SQLite database: the writer and what it knows to be durable.
//!
//! **Invariant**: flushes and checkpoints take turns, and each records its failure before the next begins. So no sync counts
//! after one has failed, and the WAL stays for the next opening.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use parking_lot::Mutex;
use rusqlite::{Connection, OpenFlags};

use crate::{
    bulk_load::LoadChecks,
    contract::{Batch, BulkLoad, Db, Direction, Durability, FailureListener, KeyRange, Snapshot, Write},
    directory::{self, DirectoryLock, PrivateDirectory},
    error::Result,
    failure::Failure,
    metadata, space, tables,
    worker::Worker,
};

use super::{
    Budget, FILE, NAME,
    checkpointer::{Checkpointer, Urgency, WAL_BYTES_MAX, WAL_BYTES_WANTED},
    connection,
    errors::uninterrupted,
    fault,
    free_pages::FreePages,
    large_values::{self, Layout, RowWriter},
    row,
    snapshot::{Readers, SqliteSnapshot},
    wal,
};

/// Bytes of one transaction of a bulk load: enough to spread its cost, little enough for the page cache.
const LOAD_BATCH_BYTES: usize = 4 << 20;

/// Opening checks the structure of a database up to this size, which takes some tens of milliseconds.
const CHECKED_BYTES_MAX: u64 = 32 << 20;

/// Time between two checks for space to give back.
const INTERVAL: Duration = Duration::from_millis(500);

/// Giving space back may make commits wait for readers. The thread then pauses for this multiple of that wait.
const REST_FACTOR: u32 = 10;

/// On a disk with less free space, free pages are worth a long wait for readers.
const SCARCE_BYTES: u64 = 8 << 30;

/// Large values move for this long at a time, and only while the disk has this much free space.
const MOVING_TIME: Duration = Duration::from_millis(200);
const MOVING_FREE_BYTES: u64 = 256 << 20;

/// An open database; snapshots keep it open too.
pub(super) struct SqliteDb {
    worker: Worker,
    shared: Arc<Shared>,
}

/// The parts of an open database. They close in this order.
pub(super) struct Shared {
    readers: Readers,
    /// Locked before the writer.
    checkpointer: Mutex<Checkpointer>,
    writer: Mutex<Writer>,
    free_pages: Mutex<FreePages>,
    failure: Arc<Failure>,
    /// Size of the WAL, 0 if all of it is in the file and no commit has followed.
    wal_bytes: Arc<AtomicU64>,
    /// Above this size the next commit tries to empty the WAL.
    drain_at_bytes: AtomicU64,
    /// `raft/applied` as the last flush made it durable.
    durable_applied: Mutex<Option<Bytes>>,
    dir: PathBuf,
    file: PathBuf,
    _lock: DirectoryLock,
    _private: Option<Arc<PrivateDirectory>>,
}

struct Writer {
    connection: Connection,
    /// Reused for each stored value.
    stored: Vec<u8>,
    layout: Layout,
}

impl Shared {
    pub(super) fn readers(&self) -> &Readers {
        &self.readers
    }

    pub(super) fn file(&self) -> &Path {
        &self.file
    }

    /// Runs `work` while no flush or checkpoint runs. Its failure is final.
    fn in_turn(&self, work: impl FnOnce(&mut Checkpointer) -> Result<()>) -> Result<()> {
        let mut checkpointer = self.checkpointer.lock();
        self.failure.guard(|| work(&mut checkpointer))
    }

    /// Takes the WAL into the file: nearly all of it while commits go on, then what they have added, so that it begins anew.
    fn checkpoint(&self, checkpointer: &Checkpointer) -> Result<()> {
        // Even a checkpoint that a reader blocks sorts the whole WAL.
        if self.wal_bytes.load(Relaxed) > WAL_BYTES_MAX && !checkpointer.may_wait_for(&self.readers) {
            return Ok(());
        }
        checkpointer.catch_up()?;
        let writer = self.writer.lock();
        if self.failure.guard(|| checkpointer.step())?.is_complete
            && self.wal_bytes.load(Relaxed) <= WAL_BYTES_MAX
        {
            self.wal_bytes.store(0, Relaxed);
            self.drain_at_bytes.store(WAL_BYTES_MAX, Relaxed);
        }
        self.has_free_pages(&writer).map(drop)
    }

    /// Tries to empty the WAL while commits wait; whether the file has all of them now.
    fn drain(&self, checkpointer: &mut Checkpointer, urgency: Urgency) -> Result<bool> {
        let _writer = self.writer.lock();
        let progress = self.failure.guard(|| checkpointer.drain(&self.readers, urgency))?;
        if progress.is_empty {
            self.wal_bytes.store(0, Relaxed);
        }
        // After an unsuccessful wait, commits run freely for a while.
        self.drain_at_bytes
            .store(WAL_BYTES_MAX.max(self.wal_bytes.load(Relaxed) + WAL_BYTES_MAX / 2), Relaxed);
        Ok(progress.is_complete)
    }

    fn has_free_pages(&self, writer: &Writer) -> Result<bool> {
        Ok(self.free_pages.lock().observe(connection::number(
            &writer.connection,
            &self.file,
            "freelist_count",
        )?))
    }

    /// Gives the space of a long WAL and of free pages back; how long commits had to wait.
    fn give_space_back(&self, checkpointer: &mut Checkpointer) -> Result<Duration> {
        let has_free_pages = self.has_free_pages(&self.writer.lock())?;
        let is_long = self.wal_bytes.load(Relaxed) > WAL_BYTES_MAX;
        if !(has_free_pages || is_long) || !checkpointer.may_wait_for(&self.readers) {
            return Ok(Duration::ZERO);
        }
        let began = Instant::now();
        let is_urgent = is_long || space::free_bytes(&self.dir).is_ok_and(|free| free < SCARCE_BYTES);
        let is_complete = self.drain(checkpointer, if is_urgent { Urgency::High } else { Urgency::Low })?;
        let waited = began.elapsed();
        if is_complete && has_free_pages {
            self.free_pages.lock().give_back()?;
        }
        Ok(waited)
    }

    /// Keeps large values apart from now on, if the committed feature level allows it.
    fn follow_feature_level(&self) -> Result<()> {
        let mut writer = self.writer.lock();
        let level = connection::get(&writer.connection, &self.file, &tables::feature_level_key())?;
        let level = level.and_then(|row| metadata::decode_u64("metadata", &row).ok());
        if writer.layout == Layout::Inline && level >= Some(metadata::FEATURE_LEVEL_LARGE_VALUES.into()) {
            self.migrate(&mut writer)?;
        }
        Ok(())
    }

    fn migrate(&self, writer: &mut Writer) -> Result<()> {
        writer.layout = self.failure.guard(|| {
            uninterrupted(|| writer.atomically(|writer| large_values::migrate(&writer.connection)))
                .map_err(|error| fault("move the large values of", &self.file, error))
        })?;
        Ok(())
    }

    fn move_large_values(&self) -> Result<()> {
        let began = Instant::now();
        while self.writer.lock().layout == Layout::Moving
            && began.elapsed() < MOVING_TIME
            && self.wal_bytes.load(Relaxed) <= WAL_BYTES_WANTED
            && !space::free_bytes(&self.dir).is_ok_and(|free| free < MOVING_FREE_BYTES)
        {
            let step = Instant::now();
            self.migrate(&mut self.writer.lock())?;
            std::thread::sleep(step.elapsed().min(MOVING_TIME));
        }
        Ok(())
    }

    fn start_worker(self: &Arc<Self>) -> Result<Worker> {
        let (shared, mut rests_until) = (Arc::clone(self), Instant::now());
        Worker::start("tidemark-sqlite", &self.dir, INTERVAL, Arc::clone(&self.failure), move || {
            shared.move_large_values()?;
            shared.in_turn(|checkpointer| {
                if shared.wal_bytes.load(Relaxed) > WAL_BYTES_WANTED {
                    shared.checkpoint(checkpointer)?;
                }
                if Instant::now() >= rests_until {
                    let waited = shared.give_space_back(checkpointer)?;
                    rests_until = Instant::now() + INTERVAL.max(REST_FACTOR * waited);
                }
                Ok(())
            })
        })
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        if self.failure.check().is_ok() {
            connection::checkpoint_on_close(&self.writer.get_mut().connection);
        }
    }
}

impl SqliteDb {
    pub(super) fn create(
        dir: &Path,
        budget: Budget,
        lock: DirectoryLock,
        private: Option<Arc<PrivateDirectory>>,
    ) -> Result<Self> {
        let file = dir.join(FILE);
        let wal_bytes = Arc::default();
        let writer = connection::writer(
            &file,
            OpenFlags::SQLITE_OPEN_CREATE,
            budget.cache_bytes,
            Arc::clone(&wal_bytes),
        )?;
        connection::create_schema(&writer, &file)?;
        let db = Self::new(dir, writer, wal_bytes, budget, lock, private)?;
        let mut batch = Batch::new();
        batch.put(tables::format_key(), tables::format_row());
        db.commit(batch, Durability::Flushed)?;
        directory::sync(dir)?;
        Ok(db)
    }

    pub(super) fn open(
        dir: &Path,
        budget: Budget,
        lock: DirectoryLock,
        private: Option<Arc<PrivateDirectory>>,
    ) -> Result<Self> {
        let file = dir.join(FILE);
        wal::rewrite(&file)?;
        let wal_bytes = Arc::default();
        let writer =
            connection::writer(&file, OpenFlags::empty(), budget.cache_bytes, Arc::clone(&wal_bytes))?;
        let format = connection::get(&writer, &file, &tables::format_key())?;
        tables::check_format(dir, format.as_deref())?;
        let number = |pragma| connection::number(&writer, &file, pragma);
        if number("page_count")? * number("page_size")? <= CHECKED_BYTES_MAX {
            connection::check_integrity(&writer, &file)?;
        }
        // The WAL may be new, and SQLite does not report whether its own sync of the directory fails.
        directory::sync(dir)?;
        let db = Self::new(dir, writer, wal_bytes, budget, lock, private)?;
        db.shared.follow_feature_level()?;
        db.flush()?;
        Ok(db)
    }

    fn new(
        dir: &Path,
        connection: Connection,
        wal_bytes: Arc<AtomicU64>,
        budget: Budget,
        lock: DirectoryLock,
        private: Option<Arc<PrivateDirectory>>,
    ) -> Result<Self> {
        let file = dir.join(FILE);
        let shared = Shared {
            readers: Readers::new(&file, budget),
            checkpointer: Mutex::new(Checkpointer::open(&file)?),
            free_pages: Mutex::new(FreePages::open(
                &file,
                connection::number(&connection, &file, "page_size")?,
            )?),
            writer: Mutex::new(Writer { connection, stored: Vec::new(), layout: Layout::Inline }),
            failure: Arc::new(Failure::new(dir)),
            wal_bytes,
            drain_at_bytes: AtomicU64::new(WAL_BYTES_MAX),
            durable_applied: Mutex::default(),
            dir: dir.to_path_buf(),
            file,
            _lock: lock,
            _private: private,
        };
        let shared = Arc::new(shared);
        Ok(Self { worker: shared.start_worker()?, shared })
    }

    fn commit_buffered(&self, batch: &Batch) -> Result<()> {
        let mut writer = self.shared.writer.lock();
        // The first commit to a WAL syncs its header, so this failure is final too.
        self.shared.failure.guard(|| {
            uninterrupted(|| writer.transaction(batch, &[]))
                .map_err(|error| fault("write", &self.shared.file, error).needing(batch.bytes() as u64))
        })
    }

    fn commit_flushed(&self, batch: &Batch) -> Result<()> {
        let file = &self.shared.file;
        let failed = |error| fault("flush", file, error).needing(batch.bytes() as u64);
        self.shared.in_turn(|_| {
            // Most of it without holding commits up; what comes meanwhile is little.
            wal::sync(file)?;
            let mut writer = self.shared.writer.lock();
            self.shared.failure.guard(|| {
                writer.set_synchronous("FULL").map_err(failed)?;
                uninterrupted(|| writer.transaction(batch, &[connection::COUNT_FLUSH])).map_err(failed)?;
                writer.set_synchronous("NORMAL").map_err(failed)?;
                *self.shared.durable_applied.lock() =
                    connection::get(&writer.connection, file, &tables::raft_applied_key())?;
                Ok(())
            })
        })
    }

    fn pragma(&self, pragma: &str) -> Option<u64> {
        let reader = self.shared.readers.lend().ok()?;
        connection::number(&reader, &self.shared.file, pragma).ok()
    }
}

impl Writer {
    fn set_synchronous(&self, level: &str) -> rusqlite::Result<()> {
        self.connection.pragma_update(None, "synchronous", level)
    }

    /// Applies `batch` and `statements` in one transaction, or nothing.
    fn transaction(&mut self, batch: &Batch, statements: &[&str]) -> rusqlite::Result<()> {
        self.atomically(|writer| writer.write(batch, statements))
    }

    fn atomically<T>(&mut self, work: impl FnOnce(&mut Self) -> rusqlite::Result<T>) -> rusqlite::Result<T> {
        self.connection.prepare_cached("BEGIN IMMEDIATE")?.execute([])?;
        let done = work(self).and_then(|result| {
            self.connection.prepare_cached("COMMIT")?.execute([])?;
            Ok(result)
        });
        if done.is_err() && !self.connection.is_autocommit() {
            // The first error is the one to report; SQLite rolls back at the latest when the file is opened.
            let _ = self.connection.execute_batch("ROLLBACK");
        }
        done
    }

    fn write(&mut self, batch: &Batch, statements: &[&str]) -> rusqlite::Result<()> {
        let mut rows = RowWriter::new(&self.connection, self.layout)?;
        for write in batch.writes() {
            match write {
                Write::Put { key, value } => {
                    row::encode(key, value, &mut self.stored);
                    rows.put(key, &self.stored)?;
                }
                Write::Delete { key } => rows.delete(key)?,
            }
        }
        for statement in statements {
            self.connection.prepare_cached(statement)?.execute([])?;
        }
        // One huge value must not hold its memory for good.
        self.stored.shrink_to(LOAD_BATCH_BYTES);
        Ok(())
    }
}

/// A bulk load: large transactions.
struct Load {
    db: Arc<SqliteDb>,
    checks: LoadChecks,
    batch: Batch,
}

impl BulkLoad for Load {
    fn put(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        self.checks.check(&key, &value)?;
        self.batch.put(key, value);
        if self.batch.bytes() >= LOAD_BATCH_BYTES {
            self.db.commit(std::mem::take(&mut self.batch), Durability::Buffered)?;
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<()> {
        self.db.commit(self.batch, Durability::Flushed)
    }
}

impl Db for SqliteDb {
    fn engine(&self) -> &'static str {
        NAME
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        // Between commits the writer is free, and its page cache is warm; a reader's is void after every commit. Apply
        // looks for an idempotency key per save.
        if let Some(writer) = self.shared.writer.try_lock() {
            return connection::get(&writer.connection, &self.shared.file, key);
        }
        SqliteSnapshot::new(Arc::clone(&self.shared))?.get(key)
    }

    fn commit(&self, batch: Batch, durability: Durability) -> Result<()> {
        let shared = &self.shared;
        if shared.wal_bytes.load(Relaxed) > shared.drain_at_bytes.load(Relaxed) {
            shared.in_turn(|checkpointer| shared.drain(checkpointer, Urgency::High).map(drop))?;
        }
        match durability {
            Durability::Flushed => self.commit_flushed(&batch)?,
            Durability::Buffered => self.commit_buffered(&batch)?,
        }
        let level_key = tables::feature_level_key();
        if batch.writes().iter().any(|write| *write.key() == level_key) {
            shared.follow_feature_level()?;
        }
        if shared.wal_bytes.load(Relaxed) > WAL_BYTES_WANTED {
            self.worker.wake();
        }
        Ok(())
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        Ok(Arc::new(SqliteSnapshot::new(self.shared.clone())?))
    }

    fn flush(&self) -> Result<()> {
        self.commit(Batch::new(), Durability::Flushed)
    }

    fn durable_applied(&self) -> Result<Option<Bytes>> {
        Ok(self.shared.durable_applied.lock().clone())
    }

    fn bulk_load(self: Arc<Self>) -> Result<Box<dyn BulkLoad>> {
        let checks = LoadChecks::begin(&self.shared.dir, &*self.snapshot()?)?;
        Ok(Box::new(Load { db: self, checks, batch: Batch::new() }))
    }

    fn verify(&self) -> Result<()> {
        // A connection of its own: pages that others have cached would hide damage on the disk.
        let file = &self.shared.file;
        let reader = connection::reader(file, 0)?;
        connection::pin(&reader, file)?;
        connection::check_integrity(&reader, file)?;
        connection::scan(&reader, file, &KeyRange::ALL, Direction::Ascending, &mut |_, _| {
            std::ops::ControlFlow::Continue(())
        })?;
        let format = connection::get(&reader, file, &tables::format_key())?;
        tables::check_format(&self.shared.dir, format.as_deref())
    }

    fn disk_bytes(&self) -> Result<u64> {
        directory::bytes(&self.shared.dir)
    }

    fn on_failure(&self, listener: FailureListener) {
        self.shared.failure.listen(listener);
    }

    fn is_held_back_by_views(&self) -> bool {
        self.shared.wal_bytes.load(Relaxed) > WAL_BYTES_MAX
    }

    fn statistics(&self) -> Vec<(String, u64)> {
        let wal_bytes = std::fs::metadata(wal::path(&self.shared.file)).ok().map(|metadata| metadata.len());
        [
            ("pages", self.pragma("page_count")),
            ("free_pages", self.pragma("freelist_count")),
            ("page_bytes", self.pragma("page_size")),
            ("wal_bytes", wal_bytes),
        ]
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect()
    }
}
