//! One open RocksDB database.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use rocksdb::{DB, FlushOptions, ReadOptions, ReadTier, WriteBatch, WriteOptions, checkpoint::Checkpoint};

use crate::{
    contract::{Batch, BulkLoad, Db, Direction, Durability, FailureListener, KeyRange, Snapshot, Write},
    directory::{self, DirectoryLock},
    error::{Error, Result, uninterrupted},
    failure::Failure,
    files::Files,
    space, tables,
    worker::Worker,
};

use super::{
    NAME,
    checkpoint::{self, TableFiles},
    compression,
    families::{self, Family, Tuning},
    fault,
    levels::Levels,
    load::Load,
    maintenance,
    manifest::TornManifest,
    migration,
    overlap::LookupThreads,
    pace::{AMPLE_BYTES, Pace, background_jobs, room_of_each},
    reclaim::Removals,
    snapshot::RocksDbSnapshot,
};

/// Bytes that are in memory only.
pub(super) const MEMTABLE_BYTES: &str = "rocksdb.cur-size-all-mem-tables";

/// Bytes of the live table files.
pub(super) const TABLE_FILE_BYTES: &str = "rocksdb.total-sst-files-size";

/// While compactions pause, nothing joins flushed files, and each one slows reads down. So they have at least this size.
const PAUSED_FLUSH_BYTES: u64 = 8 << 20;

/// Where `verify` puts its hard links, below the database's directory.
const VERIFY_DIR: &str = "verify";

/// An open database; snapshots keep it open too.
pub(super) struct RocksDb {
    /// None in memory mode, and for reading only.
    worker: Option<Worker>,
    shared: Arc<Shared>,
}

impl Drop for RocksDb {
    fn drop(&mut self) {
        // The worker ends only after its compaction, which may take minutes.
        if self.shared.is_reclaiming.load(Ordering::SeqCst) {
            self.shared.failure.forget_listeners();
            self.shared.db.cancel_all_background_work(false);
        }
    }
}

/// The parts of an open database. They close in this order.
pub(super) struct Shared {
    db: DB,
    dir: PathBuf,
    tuning: Tuning,
    pub(super) failure: Arc<Failure>,
    pub(super) removals: Removals,
    pub(super) lookup_threads: LookupThreads,
    pub(super) is_reclaiming: AtomicBool,
    /// Whether compactions pause, by family.
    pub(super) is_paused: [AtomicBool; 2],
    pub(super) is_compressing: AtomicBool,
    can_link: OnceLock<bool>,
    /// None in memory mode.
    lock: Option<DirectoryLock>,
}

impl Shared {
    pub(super) fn new(db: DB, dir: &Path, tuning: &Tuning, lock: Option<DirectoryLock>) -> Self {
        Self {
            db,
            dir: dir.to_path_buf(),
            tuning: tuning.clone(),
            failure: Arc::new(Failure::new(dir)),
            removals: Removals::default(),
            lookup_threads: LookupThreads::default(),
            is_reclaiming: AtomicBool::new(false),
            is_paused: Default::default(),
            is_compressing: AtomicBool::new(false),
            can_link: OnceLock::new(),
            lock,
        }
    }

    pub(super) fn db(&self) -> &DB {
        &self.db
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn is_on_disk(&self) -> bool {
        self.lock.is_some()
    }

    pub(super) fn tuning(&self) -> &Tuning {
        &self.tuning
    }

    pub(super) fn flush(&self) -> Result<()> {
        let mut options = FlushOptions::default();
        options.set_wait(true);
        let families = Family::ALL.map(|family| family.handle(&self.db));
        self.failure.guard(|| {
            let flushed = self.db.flush_cfs_opt(&families, &options);
            flushed.map_err(|error| fault("flush", &self.dir, error).needing(self.sum(MEMTABLE_BYTES)))?;
            self.check_background()
        })
    }

    /// Flushes, and writes a table file even if nothing has changed.
    pub(super) fn flush_new_file(&self) -> Result<()> {
        let (key, mut writes) = (tables::format_key(), WriteBatch::default());
        writes.put(&key, self.get(&key, &ReadOptions::default())?.unwrap_or_else(tables::format_row));
        self.failure.guard(|| self.write(writes).map_err(|error| fault("write", &self.dir, error)))?;
        self.flush()
    }

    pub(super) fn configure(&self, family: Family, options: &[(&str, &str)]) -> Result<()> {
        let set = self.db.set_options_cf(family.handle(&self.db), options);
        match set.map_err(|error| fault("configure", &self.dir, error)) {
            // The options hold without their file, which nothing reads.
            Err(Error::NoSpace { .. }) => Ok(()),
            set => set,
        }
    }

    /// Fails if a flush or a compaction has ever failed. RocksDB tells only the next writer, and not even that one of all errors.
    pub(super) fn check_background(&self) -> Result<()> {
        if self.property("rocksdb.background-errors").unwrap_or(0) == 0 {
            return Ok(());
        }
        self.write(WriteBatch::default()).map_err(|error| fault("write", &self.dir, error))?;
        // A lack of space is the one error after which RocksDB takes writes again, also if a sync reported it.
        Err(Error::no_space("write table files in", &self.dir, "a flush or a compaction failed"))
    }

    fn write(&self, writes: WriteBatch) -> Result<(), rocksdb::Error> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        self.db.write_opt(writes, &options)
    }

    pub(super) fn levels(&self, family: Family) -> Result<Levels> {
        let mut files = self.db.live_files().map_err(|error| fault("list", &self.dir, error))?;
        files.retain(|file| file.column_family_name == family.name());
        let base = self.db.property_int_value_cf(family.handle(&self.db), "rocksdb.base-level");
        Ok(Levels { files, base: base.ok().flatten().and_then(|base| base.try_into().ok()).unwrap_or(1) })
    }

    pub(super) fn get(&self, key: &[u8], options: &ReadOptions) -> Result<Option<Bytes>> {
        let value = self.db.get_pinned_cf_opt(Family::of(key).handle(&self.db), key, options);
        let value = value.map_err(|error| fault("read", &self.dir, error))?;
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }

    /// A property of the whole database.
    pub(super) fn property(&self, name: &str) -> Option<u64> {
        self.db.property_int_value(name).ok().flatten()
    }

    /// The sum of a property that each family has.
    pub(super) fn sum(&self, name: &str) -> u64 {
        let values = Family::ALL.map(|family| self.db.property_int_value_cf(family.handle(&self.db), name));
        values.into_iter().filter_map(|value| value.ok().flatten()).sum()
    }
}

impl RocksDb {
    pub(super) fn create(dir: &Path, tuning: &Tuning, lock: Option<DirectoryLock>) -> Result<Self> {
        let db = Self::start(dir, tuning, lock)?;
        let mut batch = Batch::new();
        batch.put(tables::format_key(), tables::format_row());
        db.commit(batch, Durability::Flushed)?;
        Ok(db)
    }

    pub(super) fn open(dir: &Path, tuning: &Tuning, lock: Option<DirectoryLock>) -> Result<Self> {
        let db = Self::start(dir, tuning, lock)?;
        let format = db.get(&tables::format_key())?;
        tables::check_format(dir, format.as_deref())?;
        if db.shared.is_on_disk() {
            remove_links(dir)?;
        }
        Ok(db)
    }

    /// Opens a database for reading only.
    pub(super) fn inspect(dir: &Path, tuning: &Tuning, lock: DirectoryLock) -> Result<Self> {
        let open = |dir: &Path| tuning.open_for_read_only(dir).map_err(|error| fault("open", dir, error));
        let db = match open(dir) {
            Ok(db) if !migration::has_begun(dir) => db,
            Err(error) if !families::are_missing(dir) && !matches!(TornManifest::find(dir), Ok(Some(_))) => {
                return Err(error);
            }
            // It has to be changed before it can be read.
            Ok(_) | Err(_) => {
                let links = link_files(dir)?;
                let changed = open_mended(&links, || migration::open(&links, tuning))?;
                drop(changed);
                open(&links)?
            }
        };
        let shared = Shared::new(db, dir, tuning, Some(lock));
        let format = shared.get(&tables::format_key(), &ReadOptions::default())?;
        tables::check_format(dir, format.as_deref())?;
        Ok(Self { worker: None, shared: Arc::new(shared) })
    }

    fn start(dir: &Path, tuning: &Tuning, lock: Option<DirectoryLock>) -> Result<Self> {
        if lock.is_none() {
            let shared = Shared::new(migration::open(dir, tuning)?, dir, tuning, None);
            return Ok(Self { worker: None, shared: Arc::new(shared) });
        }
        // Compactions begin while RocksDB opens, before the worker has seen whether they fit. Moving events needs them.
        let is_scarce = space::free_bytes(dir)
            .is_ok_and(|free| room_of_each(free, background_jobs()) < AMPLE_BYTES)
            && !migration::has_begun(dir)
            && !families::are_missing(dir);
        let (pace, opening) =
            if is_scarce { (Pace::Paused, &tuning.paused()) } else { (Pace::Normal, tuning) };
        let db = open_mended(dir, || migration::open(dir, opening))?;
        let shared = Arc::new(Shared::new(db, dir, tuning, lock));
        Ok(Self { worker: Some(maintenance::start(&shared, pace)?), shared })
    }

    pub(super) fn downgrade(&self) -> std::sync::Weak<Shared> {
        Arc::downgrade(&self.shared)
    }

    /// Reads hard links of all files with a cache of their own: blocks in the shared cache would hide damage on
    /// the disk. Opening reads every index block, scanning every data block.
    fn verify_files(&self) -> Result<()> {
        let dir = &self.shared.dir;
        remove_links(dir)?;
        let links = dir.join(VERIFY_DIR);
        let linked = Checkpoint::new(&self.shared.db).and_then(|copy| copy.create_checkpoint(&links));
        linked.map_err(|error| fault("link the files for a check of", dir, error))?;
        let checked = Tuning::without_cache().open_for_read_only(&links).and_then(|db| {
            Family::ALL.into_iter().try_for_each(|family| {
                let mut reads = ReadOptions::default();
                reads.set_verify_checksums(true);
                let mut rows = db.raw_iterator_cf_opt(family.handle(&db), reads);
                rows.seek_to_first();
                while rows.valid() {
                    rows.next();
                }
                rows.status()
            })
        });
        remove_links(dir)?;
        checked.map_err(|error| fault("check", dir, error))
    }
}

fn remove_links(dir: &Path) -> Result<()> {
    let links = dir.join(VERIFY_DIR);
    match uninterrupted(|| fs::remove_dir_all(&links)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(Error::io("remove", &links, error)),
        _ => Ok(()),
    }
}

/// Opens the database in `dir`. If that fails, repairs a manifest that a power cut tore and tries again.
fn open_mended(dir: &Path, open: impl Fn() -> Result<DB>) -> Result<DB> {
    loop {
        match open() {
            Ok(db) => return Ok(db),
            Err(error) => match TornManifest::find(dir) {
                Ok(Some(tear)) => tear.mend(dir)?,
                Ok(None) | Err(_) => return Err(error),
            },
        }
    }
}

/// A directory with the files of the database in `dir`, to be mended there. Opening the database removes it.
fn link_files(dir: &Path) -> Result<PathBuf> {
    remove_links(dir)?;
    let links = dir.join(VERIFY_DIR);
    let link = || {
        fs::create_dir(&links)?;
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                let file = entry.path();
                let link = links.join(entry.file_name());
                // Not every file system has hard links.
                fs::hard_link(&file, &link).or_else(|_refused| fs::copy(&file, &link).map(drop))?;
            }
        }
        Ok(())
    };
    link().map_err(|error| Error::io("link the files of", dir, error))?;
    Ok(links)
}

/// RocksDB counts every comparison of keys unless each thread turns that off. Nothing reads these counters.
fn disable_perf_counters() {
    rocksdb::perf::set_perf_stats(rocksdb::perf::PerfStatsLevel::Disable);
}

impl Db for RocksDb {
    fn engine(&self) -> &'static str {
        NAME
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        self.shared.get(key, &ReadOptions::default())
    }

    fn commit(&self, batch: Batch, durability: Durability) -> Result<()> {
        disable_perf_counters();
        let mut writes = WriteBatch::with_capacity_bytes(batch.bytes() + 16 * batch.len());
        let [events, others] = [Family::Events, Family::Others].map(|family| family.handle(&self.shared.db));
        for write in batch.writes() {
            let family = match Family::of(write.key()) {
                Family::Events => events,
                Family::Others => others,
            };
            match write {
                Write::Put { key, value } => writes.put_cf(family, key, value),
                Write::Delete { key } => writes.delete_cf(family, key),
            }
        }
        // A batch fails for want of space when the memtables before it could not be written out.
        let needed = || batch.bytes() as u64 + self.shared.sum(MEMTABLE_BYTES);
        self.shared.failure.guard(|| {
            self.shared
                .write(writes)
                .map_err(|error| fault("write", &self.shared.dir, error).needing(needed()))
        })?;
        let mut removed =
            batch.writes().iter().filter(|write| matches!(write, Write::Delete { .. })).peekable();
        if self.worker.is_some() && removed.peek().is_some() {
            self.shared
                .removals
                .note(removed.map(|write| &write.key()[..]), self.shared.db.latest_sequence_number());
        }
        match durability {
            Durability::Buffered => Ok(()),
            Durability::Flushed => self.shared.flush(),
        }
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        disable_perf_counters();
        Ok(Arc::new(RocksDbSnapshot::new(self.shared.clone())))
    }

    fn flush(&self) -> Result<()> {
        self.shared.flush()
    }

    fn durable_applied(&self) -> Result<Option<Bytes>> {
        let mut options = ReadOptions::default();
        // With the WAL off this skips the memtables, so it answers from SST files only.
        options.set_read_tier(ReadTier::Persisted);
        self.shared.get(&tables::raft_applied_key(), &options)
    }

    fn bulk_load(self: Arc<Self>) -> Result<Box<dyn BulkLoad>> {
        let now = self.snapshot()?;
        Ok(Box::new(Load::begin(Arc::clone(&self.shared), &*now)?))
    }

    fn verify(&self) -> Result<()> {
        match self.shared.lock {
            Some(_) => self.verify_files()?,
            // In memory there is no disk to check; reading everything checks the blocks' checksums.
            None => self.snapshot()?.scan(&KeyRange::ALL, Direction::Ascending, &mut |_, _| {
                std::ops::ControlFlow::Continue(())
            })?,
        }
        let format = self.get(&tables::format_key())?;
        tables::check_format(&self.shared.dir, format.as_deref())
    }

    fn disk_bytes(&self) -> Result<u64> {
        match self.shared.lock {
            Some(_) => directory::bytes(&self.shared.dir),
            None => Ok(self.shared.sum(TABLE_FILE_BYTES) + self.shared.sum(MEMTABLE_BYTES)),
        }
    }

    fn on_failure(&self, listener: FailureListener) {
        self.shared.failure.listen(listener);
    }

    fn is_flush_worthwhile(&self) -> bool {
        !self.shared.is_paused.iter().any(|is_paused| is_paused.load(Ordering::Relaxed))
            || self.shared.sum(MEMTABLE_BYTES) >= PAUSED_FLUSH_BYTES
    }

    fn files(&self) -> Option<Arc<dyn Files>> {
        let Shared { can_link, dir, .. } = &*self.shared;
        (self.worker.is_some() && *can_link.get_or_init(|| checkpoint::can_link(dir)))
            .then(|| Arc::new(TableFiles(Arc::clone(&self.shared))) as _)
    }

    fn expect_state(&self, feature_level: u32, bytes: u64) -> Result<()> {
        compression::begin_for(&self.shared, feature_level.into(), bytes)
    }

    fn statistics(&self) -> Vec<(String, u64)> {
        let of_families = [
            ("estimated_rows", "rocksdb.estimate-num-keys"),
            ("memtable_bytes", MEMTABLE_BYTES),
            ("table_file_bytes", TABLE_FILE_BYTES),
            ("compaction_pending_bytes", "rocksdb.estimate-pending-compaction-bytes"),
        ];
        let of_database = [
            ("compactions_running", "rocksdb.num-running-compactions"),
            ("flushes_running", "rocksdb.num-running-flushes"),
            ("snapshots", "rocksdb.num-snapshots"),
            ("background_errors", "rocksdb.background-errors"),
        ];
        let sums = of_families.map(|(name, property)| (name.to_owned(), self.shared.sum(property)));
        let values = of_database.into_iter();
        let values =
            values.filter_map(|(name, property)| Some((name.to_owned(), self.shared.property(property)?)));
        let caches = self
            .shared
            .tuning
            .caches
            .statistics(&self.shared.db)
            .map(|(name, bytes)| (name.to_owned(), bytes));
        sums.into_iter().chain(values).chain(caches).collect()
    }
}
