//! The column families of a database: events have one of their own.
//!
//! Events arrive in key order and are rarely removed. So flushed files that hold only events do not overlap, and
//! compactions just move them down a level. Files with rows of all tables overlap, and each compaction would
//! rewrite the events in them. Rows may depend on rows of the other family, because both families are flushed
//! atomically.

use std::path::Path;

use bytes::Bytes;
use rocksdb::{
    BlockBasedOptions, ColumnFamily, ColumnFamilyDescriptor, DB, DBCompressionType, Error, Options,
    SliceTransform,
};

use super::{caches::Caches, pace};
use crate::{
    contract::{Direction, KeyRange},
    engines::{EngineOptions, FileOptions},
    tables,
};

/// Whether the database in `dir` is from an older build that had no column family for events.
pub(super) fn are_missing(dir: &Path) -> bool {
    let present = DB::list_cf(&Options::default(), dir);
    present.is_ok_and(|names| !names.iter().any(|name| name == Family::Events.name()))
}

/// The column family of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    /// The events of all boundaries.
    Events,
    /// The rows of all other tables.
    Others,
}

/// The first tag after all event keys.
const EVENTS_END: u8 = tables::EVENTS + 1;

impl Family {
    pub(super) const ALL: [Self; 2] = [Self::Events, Self::Others];

    /// The family of the row `key`.
    pub(super) fn of(key: &[u8]) -> Self {
        if tables::is_event_key(key) { Self::Events } else { Self::Others }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Events => "events",
            Self::Others => rocksdb::DEFAULT_COLUMN_FAMILY_NAME,
        }
    }

    pub(super) fn handle(self, db: &DB) -> &ColumnFamily {
        db.cf_handle(self.name()).expect("databases are opened with all of their families")
    }
}

/// The parts of `range` in the order in which `direction` meets them, each within one family.
pub(super) fn parts(
    range: &KeyRange,
    direction: Direction,
) -> impl Iterator<Item = (Family, KeyRange)> + use<> {
    let begin = || Some(Bytes::from_static(&[tables::EVENTS]));
    let end = || Some(Bytes::from_static(&[EVENTS_END]));
    let mut parts = [
        (Family::Others, clip(range, None, begin())),
        (Family::Events, clip(range, begin(), end())),
        (Family::Others, clip(range, end(), None)),
    ];
    if direction == Direction::Descending {
        parts.reverse();
    }
    parts.into_iter().filter(|(_, part)| !part.is_empty())
}

/// What `range` and the range from `lower` to `upper` have in common.
fn clip(range: &KeyRange, lower: Option<Bytes>, upper: Option<Bytes>) -> KeyRange {
    // No lower bound is less than any; an upper one is more.
    let upper = match (&range.upper, upper) {
        (Some(one), Some(other)) => Some(one.min(&other).clone()),
        (one, other) => one.clone().or(other),
    };
    KeyRange { lower: range.lower.clone().max(lower), upper }
}

/// Level 0 first.
const COMPRESSION_BY_LEVEL: [DBCompressionType; 7] = [
    DBCompressionType::None,
    DBCompressionType::None,
    DBCompressionType::Lz4,
    DBCompressionType::Lz4,
    DBCompressionType::Lz4,
    DBCompressionType::Lz4,
    DBCompressionType::Lz4,
];

/// The same on all levels, because RocksDB moves a file only to a level with the same compression. Without
/// compression there are more bytes to write, which costs 15 % of the events per second.
const COMPRESSION_OF_EVENTS: [DBCompressionType; 7] = [DBCompressionType::Lz4; 7];

/// Compactions begin a new file wherever the first two bytes of the key change, which are the tag and the first one of the boundary's
/// hash. Events of a boundary that is written to seldom would otherwise share a file with the newest ones of another, and whatever
/// comes between them would overlap with it. So there may be 256 files more than necessary for each level, and no more.
const PARTITIONS: &str = "sst_partitioner_factory={id=SstPartitionerFixedPrefixFactory;length=2}";

/// Delay in seconds before RocksDB rewrites a file on the last level: practically infinite. Otherwise it rewrites
/// each moved file as soon as a reader closes an older view, to drop rows that no view shows. Files of events have
/// almost no such rows.
const NEVER_WRITTEN_AGAIN: &str = "bottommost_file_compaction_delay=4294967295";

/// One wrong answer in a hundred.
const FILTER_BITS_PER_KEY: f64 = 10.0;

/// Each file names the prefixes that its filter has, and RocksDB does not ask the filter of a file with another name for prefixes.
/// So this name must change whenever they do, or searches would miss rows.
const FILTERED_PREFIXES: &str = "absent-keys-and-index-lists";

/// Part of the memtable that its filter takes: at least 20 bits for each row of 300 bytes.
const MEMTABLE_FILTER_RATIO: f64 = 0.01;

/// Number of flushed files that are compacted together. Files with rows of many tables all overlap, so each such
/// compaction rewrites the whole level below: eight files instead of four save a tenth of the processor time per
/// save. Small files of events are merged again after each flush until they are moved, so waiting helps there too.
/// The price is that reads search more files.
pub(super) const FLUSHED_FILES: i32 = 8;

/// The size of the level into which flushed files go, in files. It is RocksDB's default.
pub(super) const BASE_LEVEL_FILES: u64 = 4;

/// Numbers of flushed files of events at which writes slow down, and stop. On a small machine these files wait for the only compaction
/// thread while it merges the other family, and are then moved without being read. RocksDB's 20 and 36 are meant for
/// files that overlap.
const WAITING_EVENT_FILES_SLOW: i32 = 64;
const WAITING_EVENT_FILES_STOP: i32 = 96;

/// A file is compacted soon if this many of `MARKERS_AMONG` neighbouring rows are deletion markers, because every
/// scan there has to skip them all.
const MARKERS_MAX: usize = 4_096;
const MARKERS_AMONG: usize = 8_192;

/// The same for a whole file. Removing idempotency keys as fast as others are added makes fewer.
const MARKERS_RATIO: f64 = 0.5;

/// Files go to the disk in pieces of this size while they are written. A whole file at once would delay the next
/// sync of the log, and with it every save.
const BYTES_PER_SYNC: u64 = 512 << 10;

/// Sizes of RocksDB's own text log: it is for people, and must not fill the disk.
const TEXT_LOG_BYTES_MAX: usize = 4 << 20;
const TEXT_LOGS_MAX: usize = 4;

/// How databases and their families are tuned.
#[derive(Clone)]
pub(super) struct Tuning {
    database: Options,
    events: Options,
    others: Options,
    pub(super) caches: Caches,
    pub(super) files: FileOptions,
}

impl Tuning {
    pub(super) fn new(chosen: &EngineOptions) -> Self {
        let caches = Caches::new(chosen.block_cache_bytes);
        Self {
            database: database_options(&caches),
            events: events_options(chosen, &caches),
            others: others_options(chosen, &caches),
            caches,
            files: FileOptions::default(),
        }
    }

    /// For a check of a database's files: nothing comes from a cache.
    pub(super) fn without_cache() -> Self {
        let mut table = BlockBasedOptions::default();
        table.disable_cache();
        let mut options = Options::default();
        options.set_block_based_table_factory(&table);
        Self {
            database: Options::default(),
            events: options.clone(),
            others: options,
            caches: Caches::new(0),
            files: FileOptions::default(),
        }
    }

    /// For a database that does not exist yet.
    pub(super) fn creating(&self) -> Self {
        let mut tuning = self.clone();
        tuning.database.create_if_missing(true);
        tuning.database.create_missing_column_families(true);
        tuning.database.set_error_if_exists(true);
        tuning
    }

    /// For a database from before there were all families.
    pub(super) fn adding_families(&self) -> Self {
        let mut tuning = self.clone();
        tuning.database.create_missing_column_families(true);
        tuning
    }

    /// For a disk on which the first compaction might not fit.
    pub(super) fn paused(&self) -> Self {
        let mut tuning = self.clone();
        tuning.events.set_disable_auto_compactions(true);
        tuning.others.set_disable_auto_compactions(true);
        tuning
    }

    pub(super) fn set_files(&mut self, files: FileOptions) {
        self.files = files;
        for options in [&mut self.events, &mut self.others] {
            options.set_target_file_size_base(files.file_bytes);
            options.set_max_bytes_for_level_base(BASE_LEVEL_FILES * files.file_bytes);
        }
        if let Ok(open_files_max) = i32::try_from(files.open_files_max) {
            self.database.set_max_open_files(open_files_max);
            // Each shard rounds its share up.
            self.database.set_table_cache_num_shard_bits(2);
        }
    }

    /// Keeps databases and files in `env`.
    pub(super) fn set_env(&mut self, env: &rocksdb::Env) {
        for options in [&mut self.database, &mut self.events, &mut self.others] {
            options.set_env(env);
        }
    }

    pub(super) fn of(&self, family: Family) -> &Options {
        match family {
            Family::Events => &self.events,
            Family::Others => &self.others,
        }
    }

    pub(super) fn open(&self, dir: &Path) -> Result<DB, Error> {
        DB::open_cf_descriptors(&self.database, dir, self.descriptors())
    }

    pub(super) fn open_for_read_only(&self, dir: &Path) -> Result<DB, Error> {
        DB::open_cf_descriptors_read_only(&self.database, dir, self.descriptors(), false)
    }

    pub(super) fn destroy(&self, dir: &Path) -> Result<(), Error> {
        DB::destroy(&self.database, dir)
    }

    fn descriptors(&self) -> [ColumnFamilyDescriptor; 2] {
        Family::ALL.map(|family| ColumnFamilyDescriptor::new(family.name(), self.of(family).clone()))
    }
}

fn database_options(caches: &Caches) -> Options {
    let mut options = Options::default();
    // There is no write-ahead log, so families that are flushed one by one would be of different times after a crash.
    options.set_atomic_flush(true);
    options.set_max_background_jobs(pace::background_jobs().into());
    options.set_row_cache(&caches.rows);
    // Files go through the page cache: direct writes cost 7 to 10 % of the saves per second.
    options.set_bytes_per_sync(BYTES_PER_SYNC);
    options.set_max_log_file_size(TEXT_LOG_BYTES_MAX);
    options.set_keep_log_file_num(TEXT_LOGS_MAX);
    options
}

/// What both families have in common.
fn tune_family(options: &mut Options, chosen: &EngineOptions, table: &BlockBasedOptions) {
    options.set_block_based_table_factory(table);
    // The memtable gets no insert hints: a search that starts at the last row of the same table and boundary
    // gains nothing, and costs up to 10 % more processor time for saves with a context.
    options.set_write_buffer_size(chosen.memtable_bytes);
    options.set_level_zero_file_num_compaction_trigger(FLUSHED_FILES);
    options.add_compact_on_deletion_collector_factory(MARKERS_AMONG, MARKERS_MAX, MARKERS_RATIO);
}

/// Reads ask only for events that exist, so events need no Bloom filters.
fn events_options(chosen: &EngineOptions, caches: &Caches) -> Options {
    // Blocks keep the default of 4 KiB, because a read of one event decompresses its whole block. Blocks of
    // 16 KiB, or a faster and weaker compression, save only 2 % of the processor time of a save of 64 events.
    let table = caches.table_options(Family::Events);
    let options = Options::default().get_options_from_string(format!("{PARTITIONS};{NEVER_WRITTEN_AGAIN}"));
    let mut options = options.expect("this release of RocksDB can do that");
    tune_family(&mut options, chosen, &table);
    options.set_compression_per_level(&COMPRESSION_OF_EVENTS);
    options.set_level_zero_slowdown_writes_trigger(WAITING_EVENT_FILES_SLOW);
    options.set_level_zero_stop_writes_trigger(WAITING_EVENT_FILES_STOP);
    options
}

fn others_options(chosen: &EngineOptions, caches: &Caches) -> Options {
    let mut table = caches.table_options(Family::Others);
    // Many saves look for an idempotency key, which is hardly ever there: filters answer without a search, in the files and in
    // the memtable.
    table.set_bloom_filter(FILTER_BITS_PER_KEY, false);
    let mut options = Options::default();
    tune_family(&mut options, chosen, &table);
    // Adding a row to the memtable's filter costs about as much as inserting it, so the filter holds only those
    // keys, and the lists of indexes: a list is in few files, and that of a new value in none.
    options.set_prefix_extractor(SliceTransform::create(
        FILTERED_PREFIXES,
        |key| tables::list_of(key).unwrap_or(key),
        Some(|key| tables::is_usually_absent(key) || tables::list_of(key).is_some()),
    ));
    options.set_memtable_prefix_bloom_ratio(MEMTABLE_FILTER_RATIO);
    // What was just flushed is soon rewritten by a compaction: compressing it first costs more than it saves.
    options.set_compression_per_level(&COMPRESSION_BY_LEVEL);
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(lower: Option<&'static str>, upper: Option<&'static str>) -> KeyRange {
        KeyRange { lower: lower.map(Bytes::from), upper: upper.map(Bytes::from) }
    }

    #[test]
    fn a_range_is_split_where_families_meet() {
        let split = |lower, upper| parts(&range(lower, upper), Direction::Ascending).collect::<Vec<_>>();
        let others = |lower, upper| (Family::Others, range(lower, upper));
        let events = |lower, upper| (Family::Events, range(lower, upper));
        let all = [others(None, Some("e")), events(Some("e"), Some("f")), others(Some("f"), None)];
        assert_eq!(split(None, None), all);
        assert_eq!(split(Some("e"), Some("f")), [events(Some("e"), Some("f"))]);
        assert_eq!(split(Some("e1"), Some("e2")), [events(Some("e1"), Some("e2"))]);
        assert_eq!(split(Some("d"), Some("e")), [others(Some("d"), Some("e"))]);
        assert_eq!(split(Some("f"), Some("g")), [others(Some("f"), Some("g"))]);
        assert_eq!(
            split(Some("d"), Some("e5")),
            [others(Some("d"), Some("e")), events(Some("e"), Some("e5"))]
        );
        assert_eq!(split(Some("e5"), None), [events(Some("e5"), Some("f")), others(Some("f"), None)]);
        assert_eq!(split(Some("e5"), Some("e1")), []);
        let mut backwards: Vec<_> = parts(&KeyRange::ALL, Direction::Descending).collect();
        backwards.reverse();
        assert_eq!(backwards, all);
    }
}
