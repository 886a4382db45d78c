//! Keeps the entries that the archive lacks in this member's log.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use tidemark_state_machine::{
    Fault,
    catalog::archive::{self, ArchiveRow, ArchiveState},
    seeded,
};
use tidemark_storage::Db;
use tokio::sync::watch;

use crate::{Handle, machine::Replica, scrub::in_place::room_to_leave, space::Space};

pub(crate) struct Hold {
    row: watch::Sender<ArchiveRow>,
    bytes_max: AtomicU64,
}

impl Hold {
    pub(crate) fn new(db: &dyn Db) -> Result<Self, Fault> {
        // Nothing may be given up before the node has set its limit.
        Ok(Self { row: watch::Sender::new(archive::read(db)?), bytes_max: u64::MAX.into() })
    }

    pub(crate) fn refresh(&self, db: &dyn Db) -> Result<(), Fault> {
        archive::read(db).map(|row| drop(self.row.send_replace(row)))
    }
}

impl Replica {
    /// The entries after this one are held.
    pub(crate) fn archived_index(&self) -> Option<u64> {
        let row = self.archive.row.borrow();
        let is_held = row.state() == ArchiveState::Started && !seeded!(PurgesUnshipped);
        is_held.then(|| row.report.as_ref().map_or(0, |report| report.index))
    }

    /// How much of a purge `upto` this entry the archive allows.
    pub(crate) async fn purgeable(&self, upto: u64, space: &Space) -> Option<u64> {
        let Some(archived) = self.archived_index().filter(|archived| *archived < upto) else {
            return Some(upto);
        };
        let (db, held_bytes) = (self.databases.current(), self.log.bytes_after(archived));
        let scrub_bytes = self.environment.blocking(move || room_to_leave(&*db)).await.unwrap_or(0);
        let why = if held_bytes > self.archive.bytes_max.load(Relaxed) {
            "they exceed archive.max_log_bytes"
        } else if space.is_low() || scrub_bytes > space.room_bytes() {
            "the disk has no room for a scrub"
        } else {
            return Some(archived).filter(|archived| *archived > self.log.purged_index().unwrap_or(0));
        };
        tracing::warn!(held_bytes, "giving up entries that the archive lacks, because {why}");
        Some(upto)
    }
}

impl Handle {
    /// The policy and the progress of the archive; changes are announced.
    pub fn archive(&self) -> watch::Receiver<ArchiveRow> {
        self.inner.replica.archive.row.subscribe()
    }

    /// Sets `archive.max_log_bytes`.
    pub fn limit_held_bytes(&self, bytes_max: u64) {
        self.inner.replica.archive.bytes_max.store(bytes_max, Relaxed);
    }

    /// The part of the log that is kept for the archive.
    pub fn held_bytes(&self) -> u64 {
        self.inner.replica.archived_index().map_or(0, |index| self.log().bytes_after(index))
    }

    /// Whether no entry after `index` was purged.
    pub fn has_log_after(&self, index: u64) -> bool {
        self.log().purged_index() <= Some(index)
    }
}
