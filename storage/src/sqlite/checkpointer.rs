//! Copies SQLite's WAL into the database file and keeps the WAL short.
//!
//! SQLite begins the WAL anew only at a moment at which no reader uses it. Readers that overlap leave no such moment
//! (<https://sqlite.org/wal.html#avoiding_excessively_large_wal_files>), so commits wait for one when the WAL is long.

use std::{
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use rusqlite::Connection;

use super::{connection, errors::uninterrupted, fault, snapshot::Readers};
use crate::error::Result;

/// Size of the WAL above which a commit requests a checkpoint. The checkpoint's sync delays the next sync of the
/// log, and with it every save. On a busy disk the 99th percentile of saves is 30 ms with 2 MiB and 160 ms with
/// 32 MiB, at the same number of saves per second.
pub(super) const WAL_BYTES_WANTED: u64 = 2 << 20;

/// Size of the WAL above which commits wait until it is empty: bounds the disk use and the recovery time.
pub(super) const WAL_BYTES_MAX: u64 = 64 << 20;

/// At most this many pages may remain for the last step, during which commits wait.
const LEFT_PAGES_MAX: i64 = 64;

/// How long commits wait for readers at first. The time doubles after each unsuccessful wait, but stays shorter
/// than leases and requests last.
const READER_WAIT_MIN: Duration = Duration::from_secs(1);
const READER_WAIT_MAX: Duration = Duration::from_secs(5);

/// How long commits wait for readers when the urgency is low.
const READER_WAIT_BRIEF: Duration = Duration::from_millis(50);

const POLL: Duration = Duration::from_millis(5);

/// Makes all checkpoints of a database.
pub(super) struct Checkpointer {
    connection: Connection,
    file: PathBuf,
    patience: Duration,
    /// Readers that began earlier have outlasted a wait, and get no second one.
    gave_up_at: Option<Instant>,
}

/// How much it matters that the WAL becomes empty now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Urgency {
    Low,
    High,
}

/// How far a checkpoint came.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    /// Pages of the WAL that the file has.
    pages: i64,
    /// The file has all commits, durably, and no reader sees an older state.
    pub(super) is_complete: bool,
    /// The WAL has no pages.
    pub(super) is_empty: bool,
}

impl Checkpointer {
    pub(super) fn open(file: &Path) -> Result<Self> {
        let connection = connection::checkpointer(file)?;
        Ok(Self { connection, file: file.to_owned(), patience: READER_WAIT_MIN, gave_up_at: None })
    }

    /// Takes nearly all of the WAL into the file while commits go on.
    pub(super) fn catch_up(&self) -> Result<()> {
        // Each step has less to do than the one before, because less is added while it works, unless commits are faster.
        let (mut taken, mut step) = (self.step()?.pages, i64::MAX);
        loop {
            let now = self.step()?.pages;
            let added = now - taken;
            if added <= LEFT_PAGES_MAX || added > step / 2 {
                return Ok(());
            }
            (taken, step) = (now, added);
        }
    }

    /// Copies as much of the WAL into the file as readers allow, without waiting.
    pub(super) fn step(&self) -> Result<Progress> {
        self.run("PRAGMA wal_checkpoint(PASSIVE)")
    }

    /// Empties the WAL, unless readers take too long. The caller keeps commits out.
    pub(super) fn drain(&mut self, readers: &Readers, urgency: Urgency) -> Result<Progress> {
        let began = Instant::now();
        loop {
            let progress = self.run("PRAGMA wal_checkpoint(TRUNCATE)")?;
            if progress.is_empty {
                self.patience = (2 * began.elapsed()).clamp(READER_WAIT_MIN, READER_WAIT_MAX);
                return Ok(progress);
            }
            if !self.may_wait_for(readers) || urgency == Urgency::Low && began.elapsed() >= READER_WAIT_BRIEF
            {
                return Ok(progress);
            }
            if began.elapsed() >= self.patience {
                self.patience = (2 * self.patience).min(READER_WAIT_MAX);
                self.gave_up_at = Some(Instant::now());
                return Ok(progress);
            }
            thread::sleep(POLL);
        }
    }

    /// Whether all readers may end soon.
    pub(super) fn may_wait_for(&self, readers: &Readers) -> bool {
        readers.all(|view| {
            !view.is_copy && Some(view.began) > self.gave_up_at && view.began.elapsed() < READER_WAIT_MAX
        })
    }

    fn run(&self, statement: &str) -> Result<Progress> {
        let progress = uninterrupted(|| {
            self.connection.query_one(statement, [], |row| {
                // Both are -1 while another process makes a checkpoint.
                let (length, pages): (i64, i64) = (row.get(1)?, row.get(2)?);
                Ok(Progress { pages, is_complete: length >= 0 && pages == length, is_empty: length == 0 })
            })
        });
        #[cfg(feature = "seeded-faults")]
        if crate::seeded_faults::FAILED_SYNC_IGNORED.load(std::sync::atomic::Ordering::Relaxed) {
            return Ok(progress.unwrap_or_default());
        }
        progress.map_err(|error| fault("make a checkpoint of", &self.file, error))
    }
}
