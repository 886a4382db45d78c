//! Rewrites the table files that may have removed or overwritten rows (ADR 063).
//!
//! A compaction into the last level keeps one version of each row that all views see, and sets its sequence number to zero. So a file
//! is clean if all its numbers are zero, or newer than the start of the rewrite. A file with both is clean if it was written after
//! the last old row had reached the last level.
//!
//! **Invariant**: the rewrite holds a view of its start until then. Otherwise a compaction could drop a row of that time for a newer one,
//! and no file would show that an older version remains below.

use std::{collections::BTreeMap, sync::Arc};

use rocksdb::{BottommostLevelCompaction, CompactOptions, LiveFile};

use super::{
    database::Shared, families::Family, levels, maintenance, pace::AMPLE_BYTES, snapshot::RocksDbSnapshot,
};
use crate::{
    error::Result,
    files::{Rewrite, RewriteStep},
};

const LAST_LEVEL: i32 = 6;

/// A manual compaction reports no errors. After this many that have left a file in its place, the rewrite gives up.
const ATTEMPTS_MAX: u32 = 3;

pub(super) struct RocksDbRewrite {
    shared: Arc<Shared>,
    /// The sequence number at the start.
    start: u64,
    view: Option<RocksDbSnapshot>,
    /// The number of a file that was flushed after the older views had ended.
    flushed: Option<u64>,
    /// The number of the newest file when the upper levels were found clean.
    settled: Option<u64>,
    /// The number and the level of the latest file, and how often it was compacted.
    attempts: ((u64, i32), u32),
}

struct TableFile {
    family: Family,
    file: LiveFile,
    number: u64,
    /// The smallest and the largest one. Nothing if the file has just been replaced.
    sequences: Option<(u64, u64)>,
}

impl RocksDbRewrite {
    pub(super) fn begin(shared: Arc<Shared>) -> Self {
        let view = RocksDbSnapshot::new(Arc::clone(&shared));
        Self {
            shared,
            start: view.sequence(),
            view: Some(view),
            flushed: None,
            settled: None,
            attempts: Default::default(),
        }
    }

    fn has_older_view(&self) -> bool {
        self.shared.property("rocksdb.oldest-snapshot-sequence").is_none_or(|oldest| oldest < self.start)
    }

    /// Nothing if RocksDB describes its files in an unknown way.
    fn list(&self) -> Result<Option<Vec<TableFile>>> {
        let (db, mut all) = (self.shared.db(), Vec::new());
        for family in Family::ALL {
            let files = self.shared.levels(family)?.files;
            let text = db.property_value_cf(family.handle(db), "rocksdb.sstables").ok().flatten();
            let Some(known) = text.as_deref().and_then(parse_sequences) else { return Ok(None) };
            for file in files {
                let number = file.name.trim_start_matches('/').trim_end_matches(".sst").parse();
                let Ok(number) = number else { return Ok(None) };
                all.push(TableFile { family, file, number, sequences: known.get(&number).copied() });
            }
        }
        Ok(Some(all))
    }

    fn is_doubtful(&self, file: &TableFile) -> bool {
        #[cfg(test)]
        if file.file.level == LAST_LEVEL && tests::KEEPS_LAST_LEVEL.get() {
            return false;
        }
        file.sequences.is_none_or(|(smallest, largest)| largest > 0 && smallest <= self.start)
            && self.settled.is_none_or(|settled| file.number <= settled)
    }

    /// Takes the rows of an upper file to the last level, or writes a file of that level anew.
    fn compact(&mut self, TableFile { family, file, number, .. }: &TableFile) -> Result<Option<RewriteStep>> {
        let room = maintenance::room(&self.shared);
        let needed = if room >= AMPLE_BYTES { 0 } else { self.shared.levels(*family)?.largest_compaction() };
        let needed = needed.max(file.size as u64);
        if needed > room {
            return Ok(Some(RewriteStep::WaitsForRoom(needed)));
        }
        let place = (*number, file.level);
        self.attempts = (place, if self.attempts.0 == place { self.attempts.1 + 1 } else { 1 });
        if self.attempts.1 > ATTEMPTS_MAX {
            return Ok(Some(RewriteStep::Unclear));
        }
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(room < AMPLE_BYTES);
        if file.level == LAST_LEVEL {
            options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        }
        // The binding cannot name a file, and its whole range would take all files below it along.
        let (db, (first, _)) = (self.shared.db(), levels::span(file));
        db.compact_range_cf_opt(family.handle(db), Some(first), Some(first), &options);
        self.shared.failure.guard(|| self.shared.check_background()).map(|()| None)
    }
}

impl Rewrite for RocksDbRewrite {
    fn step(&mut self) -> Result<RewriteStep> {
        if self.flushed.is_none() {
            if self.has_older_view() {
                return Ok(RewriteStep::WaitsForViews);
            }
            self.shared.flush_new_file()?;
        }
        let running = self.shared.property("rocksdb.min-obsolete-sst-number-to-keep");
        let (Some(mut files), Some(running)) = (self.list()?, running) else {
            return Ok(RewriteStep::Unclear);
        };
        let newest = files.iter().map(|file| file.number).max().unwrap_or(0);
        // A compaction that began beside an older view keeps the old rows. Each job holds the next file number of its start.
        if running <= *self.flushed.get_or_insert(newest) {
            return Ok(RewriteStep::WaitsForEngine);
        }
        files.retain(|file| self.is_doubtful(file));
        let next = files.iter().min_by_key(|file| (file.file.level, file.number));
        if next.is_none_or(|next| next.file.level == LAST_LEVEL) && self.view.take().is_some() {
            self.settled = Some(newest);
        }
        let Some(next) = next else { return Ok(RewriteStep::Done) };
        let (bytes, all) =
            (next.file.size as u64, files.iter().map(|file| file.file.size as u64).sum::<u64>());
        Ok(self.compact(next)?.unwrap_or(RewriteStep::Rewrote { bytes, left_bytes: all - bytes }))
    }
}

/// Reads the lines of `rocksdb.sstables`, such as ` 17:4096[1 .. 124]['6B' seq:1, type:1 .. '6C' seq:9, type:1](0)`.
fn parse_sequences(text: &str) -> Option<BTreeMap<u64, (u64, u64)>> {
    let parse = |line: &str| {
        let (number, rest) = line.trim_start().split_once(':')?;
        let (smallest, largest) = rest.split_once('[')?.1.split_once(']')?.0.split_once(" .. ")?;
        Some((number.parse().ok()?, (smallest.parse().ok()?, largest.parse().ok()?)))
    };
    text.lines().filter(|line| !line.starts_with("--- level ")).map(parse).collect()
}

#[cfg(test)]
mod tests;
