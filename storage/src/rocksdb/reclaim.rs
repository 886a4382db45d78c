//! Compacts a boundary's key range after its oldest rows, or all of them, were removed.
//!
//! RocksDB frees removed rows only when a compaction happens to pass them, which may be never where nothing is written.

use std::{
    collections::BTreeMap,
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rocksdb::{BottommostLevelCompaction, CompactOptions, Range, ReadOptions};

use super::{
    database::Shared,
    families::Family,
    fault,
    levels::{self, Span},
    pace::AMPLE_BYTES,
};
use crate::{error::Result, tables};

/// The tag of a table, and the boundary or the index.
type Prefix = [u8; 9];

/// A removal counts as finished after this time without a further delete.
const QUIET: Duration = Duration::from_secs(1);

/// Steady retention never finishes, so its removals are also taken this long after the first one.
const OVERDUE: Duration = Duration::from_secs(60);

/// Smaller gaps are left to ordinary compactions.
const WORTHWHILE_BYTES: u64 = 1 << 20;

/// On a disk with ample room, a compaction rewrites at most this many bytes per freed byte.
const REWRITTEN_MAX: u64 = 10;

/// Where rows were removed, with the times of the first and the last removal, and the sequence number of the last.
#[derive(Default)]
pub(super) struct Removals(Mutex<BTreeMap<Prefix, (Instant, Instant, u64)>>);

impl Removals {
    /// Notes removed keys, after their commit.
    pub(super) fn note<'a>(&self, keys: impl Iterator<Item = &'a [u8]>, sequence: u64) {
        let (mut removals, now, mut last) = (self.0.lock(), Instant::now(), None);
        for prefix in keys.filter_map(<[u8]>::first_chunk) {
            let prefix: &Prefix = prefix;
            if last.replace(prefix) != Some(prefix)
                && (prefix[0] == tables::INDEX_ENTRIES || tables::TABLES_OF_BOUNDARY.contains(&prefix[0]))
            {
                let first = removals.get(prefix).map_or(now, |(first, ..)| *first);
                removals.insert(*prefix, (first, now, sequence));
            }
        }
    }

    /// Takes those that are finished, and whose rows no view shows any more.
    fn take_finished(&self, family: Family, oldest_view: u64) -> Vec<Prefix> {
        let mut removals = self.0.lock();
        let finished = removals.extract_if(.., |prefix, (first, last, sequence)| {
            Family::of(prefix) == family
                && (last.elapsed() >= QUIET || first.elapsed() >= OVERDUE)
                && *sequence <= oldest_view
        });
        finished.map(|(prefix, _)| prefix).collect()
    }
}

/// Keys without a row, and the bytes that table files still have for them.
struct Gap {
    first: Prefix,
    last: Vec<u8>,
    bytes: u64,
}

impl Gap {
    fn span(&self) -> Span<'_> {
        (&self.first, &self.last)
    }
}

/// Notes where an earlier process may have left removed rows: at the ends of the files, if any has deletion markers.
pub(super) fn resume(shared: &Shared, family: Family) -> Result<()> {
    let files = shared.levels(family)?.files;
    if files.iter().any(|file| file.num_deletions > 0) {
        shared.removals.note(files.iter().map(levels::span).flat_map(|(first, last)| [first, last]), 0);
    }
    Ok(())
}

/// Frees what finished removals have left in `family`, if that writes no more than `room` bytes.
pub(super) fn run(shared: &Shared, family: Family, room: u64) -> Result<()> {
    let oldest_view = shared.property("rocksdb.oldest-snapshot-sequence").filter(|sequence| *sequence > 0);
    let mut gaps = Vec::new();
    for prefix in shared.removals.take_finished(family, oldest_view.unwrap_or(u64::MAX)) {
        gaps.extend(gap_at(shared, prefix)?);
    }
    // Gaps that share files are cheaper together. Others may fit one by one.
    if !gaps.is_empty() && !compact(shared, family, &gaps, room)? {
        for gap in &gaps {
            if !compact(shared, family, std::slice::from_ref(gap), room)? && room < AMPLE_BYTES {
                shared.removals.note([&gap.first[..]].into_iter(), 0);
            }
        }
    }
    Ok(())
}

/// The gap from `first` to the first row under that prefix, if it is worth a compaction.
fn gap_at(shared: &Shared, first: Prefix) -> Result<Option<Gap>> {
    let (db, family) = (shared.db(), Family::of(&first).handle(shared.db()));
    let up_to = |last: &[u8]| {
        let bytes = db.get_approximate_sizes_cf(family, &[Range::new(&first, last)]).into_iter().sum();
        (bytes >= WORTHWHILE_BYTES).then(|| Gap { first, last: last.to_vec(), bytes })
    };
    let Some(whole) = tables::prefix_range(&first).upper.and_then(|end| up_to(&end)) else { return Ok(None) };
    let mut options = ReadOptions::default();
    options.set_total_order_seek(true);
    options.fill_cache(false);
    options.set_iterate_upper_bound(whole.last.clone());
    let mut rows = db.raw_iterator_cf_opt(family, options);
    rows.seek(first);
    rows.status().map_err(|error| fault("read", shared.dir(), error))?;
    Ok(rows.key().map_or(Some(whole), up_to))
}

/// Compacts `gaps` if that fits and pays; whether it did.
fn compact(shared: &Shared, family: Family, gaps: &[Gap], room: u64) -> Result<bool> {
    let freed: u64 = gaps.iter().map(|gap| gap.bytes).sum();
    let allowed = if room < AMPLE_BYTES { room } else { room.min(freed.saturating_mul(REWRITTEN_MAX)) };
    let fits = || {
        shared
            .levels(family)
            .map(|levels| levels.read_for(gaps.iter().map(Gap::span)).saturating_sub(freed) <= allowed)
    };
    if !fits()? {
        return Ok(false);
    }
    shared.is_reclaiming.store(true, Ordering::SeqCst);
    // The file with the deletion markers may take others along.
    let fits = shared.flush().and_then(|()| fits())?;
    if fits {
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(room < AMPLE_BYTES);
        // A view may have kept rows alive while their markers reached the last level.
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        for gap in gaps {
            shared.db().compact_range_cf_opt(
                family.handle(shared.db()),
                Some(gap.first),
                Some(&gap.last),
                &options,
            );
        }
    }
    shared.is_reclaiming.store(false, Ordering::SeqCst);
    shared.check_background().map(|()| fits)
}
