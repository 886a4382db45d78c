//! Replaces this member's database and log, so that no file keeps removed data (ADR 036).
//!
//! **Invariant**: the copy replaces the database only when it has applied the same entries and is on stable storage. The scrub
//! is recorded last, so after a crash at any step it begins again.

use std::{sync::Arc, time::Duration};

use tidemark_state_machine::{
    Fault,
    scrub::{Scrubs, has_leftovers},
    seeded,
};
use tidemark_storage::{Batch, Durability, metadata, tables};
use tokio::time::sleep;

use crate::{
    Handle,
    error::StartError,
    files,
    machine::{Replacement, Replica},
};

/// Bytes of rows or entries in one step. Other work waits for the processor no longer than that takes.
const STEP_BYTES: usize = 64 << 10;

/// Apply is held up once the copy lacks no more entries than this.
const LAST_ENTRIES: u64 = 16;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Why a scrub has to begin again. The texts continue "node 2 …".
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ScrubError {
    /// The database still has rows that are being removed.
    #[error("waits until deleted boundaries, dropped indexes and expired events are removed")]
    Leftovers,
    /// The disk has no room for a second database.
    #[error("waits for disk space: a second database needs {0} bytes beyond limits.min_free_bytes")]
    NoRoom(u64),
    /// A snapshot has arrived, or the log was cut for lack of room.
    #[error("was interrupted by a snapshot or by a lack of disk space, and begins again")]
    Interrupted,
    /// A database cannot be read or written.
    #[error("failed, and tries again: {0}")]
    Database(#[from] Fault),
    /// The log has ended.
    #[error("failed: {0}")]
    Log(#[from] Arc<crate::log::Error>),
    /// The directory of the databases cannot be written.
    #[error("failed: {0}")]
    Directory(#[from] StartError),
}

type Result<T> = std::result::Result<T, ScrubError>;

impl Handle {
    /// Checks that a scrub can begin now.
    ///
    /// # Errors
    ///
    /// [`ScrubError::Leftovers`], [`ScrubError::NoRoom`], or a fault of the database.
    pub async fn check_scrub(&self) -> Result<()> {
        let found = self.on_disk(|replica| {
            let db = replica.databases.current();
            Ok((has_leftovers(&*db.snapshot()?)?, db.disk_bytes()?))
        });
        match found.await? {
            (true, _) => Err(ScrubError::Leftovers),
            (false, bytes) if bytes > self.space().room_bytes() => Err(ScrubError::NoRoom(bytes)),
            (false, _) => Ok(()),
        }
    }

    /// Does the requested scrub on this member. `report` is told of each step.
    ///
    /// # Errors
    ///
    /// [`ScrubError`]. Nothing is lost, and the scrub can be repeated.
    pub async fn scrub(&self, report: &(dyn Fn(&str) + Sync)) -> Result<()> {
        let (turn, is_overtaken) = self.inner.receiver.lend_turn().ok_or(ScrubError::Interrupted)?;
        let replaced =
            self.replace_database(report, &|| is_overtaken.is_cancelled() || self.space().is_low()).await;
        if replaced.is_err() {
            self.on_disk(|replica| Ok(replica.databases.destroy_fresh()?)).await?;
        }
        drop(turn);
        let (id, segment) = replaced?;

        report("purges its old log");
        while let Some(upto) = self.log().purge_before(segment).filter(|_| !seeded!(ScrubKeepsSegment)) {
            if upto <= self.applied_index() && self.inner.replica.catch_ups.lagging(upto).is_none() {
                self.inner.consensus.purge_log(upto).await;
            }
            sleep(POLL_INTERVAL).await;
        }
        self.log().flush().await?;

        report("removes its old database once its readers, such as backups, have ended");
        while !self.on_disk(|replica| Ok(replica.databases.destroy_replaced()?)).await? {
            sleep(POLL_INTERVAL).await;
        }
        self.on_disk(|replica| Ok(files::sync_directory(&*replica.environment.vfs, replica.databases.dir())))
            .await??;
        let mut batch = Batch::new();
        batch.put(tables::scrubbed_key(), metadata::encode_u64(id));
        // A snapshot that arrived meanwhile may be ahead of the log, which the row denies at the next start.
        let is_stored = self.on_disk(move |replica| {
            replica.between_chunks(|db| {
                Ok(!is_overtaken.is_cancelled() && db.commit(batch, Durability::Buffered).map(|()| true)?)
            })
        });
        is_stored.await?.then_some(()).ok_or(ScrubError::Interrupted)?;
        self.on_disk(|replica| replica.flush().map(drop)).await
    }

    /// Returns the id of the scrub, and a segment of the log that has no entry from before the copy.
    async fn replace_database(
        &self,
        report: &(dyn Fn(&str) + Sync),
        must_stop: &(dyn Fn() -> bool + Sync),
    ) -> Result<(u64, u64)> {
        report("copies its database");
        let begun = self.on_disk(|replica| {
            let (copy, view) = Replacement::begin(replica)?;
            Ok((!has_leftovers(&*view)?).then_some((copy, Scrubs::read(&*view)?.wanted)))
        });
        let (mut copy, id) = begun.await?.ok_or(ScrubError::Leftovers)?;
        let segment = self.log().roll().await?;
        let (mut pace, mut bytes) = (self.copy_pace(), usize::MAX);
        while bytes > 0 {
            pace.wait().await;
            (copy, bytes) = self.step(copy, must_stop, |copy| copy.copy_rows(STEP_BYTES)).await?;
            pace.sent(bytes);
        }

        report("applies the newest entries to its copy");
        copy = self.catch_up(copy, LAST_ENTRIES, must_stop).await?;
        // This leaves little for the flush that holds apply up.
        (copy, ()) = self.step(copy, must_stop, Replacement::flush).await?;
        copy = self.catch_up(copy, LAST_ENTRIES, must_stop).await?;
        let _held = self.inner.replica.apply_turn.lock().await;
        copy = self.catch_up(copy, 0, must_stop).await?;
        let is_switched = self.on_disk(move |_| copy.flush().map(|()| copy.switch())).await??;
        is_switched.then_some((id, segment)).ok_or(ScrubError::Interrupted)
    }

    /// Replays the log until the copy lacks at most `entries_max`, or the gap stops shrinking.
    async fn catch_up(
        &self,
        mut copy: Replacement,
        entries_max: u64,
        must_stop: &(dyn Fn() -> bool + Sync),
    ) -> Result<Replacement> {
        let mut gap_before = u64::MAX;
        loop {
            let applied = self.applied_index();
            let gap = applied - copy.index;
            if gap <= entries_max || gap >= std::mem::replace(&mut gap_before, gap) {
                return Ok(copy);
            }
            while copy.index < applied {
                let entries =
                    self.log().reader().read_limited(copy.index + 1, applied + 1, STEP_BYTES as u64).await?;
                if entries.first().is_none_or(|first| first.log_id.index != copy.index + 1) || must_stop() {
                    self.inner.replica.environment.blocking(move || drop(copy)).await;
                    return Err(ScrubError::Interrupted);
                }
                // Not in the background: it has to outpace apply.
                copy = self.on_disk(move |_| copy.replay(entries).map(|()| copy)).await?;
            }
        }
    }

    /// Works on the copy in the background.
    async fn step<T: Send + 'static>(
        &self,
        mut copy: Replacement,
        must_stop: &(dyn Fn() -> bool + Sync),
        work: fn(&mut Replacement) -> std::result::Result<T, Fault>,
    ) -> Result<(Replacement, T)> {
        let must_stop = must_stop();
        let step = move || {
            if must_stop {
                Err(ScrubError::Interrupted)
            } else {
                Ok(work(&mut copy).map(|done| (copy, done))?)
            }
        };
        self.inner.replica.environment.background(step).await
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        job: impl FnOnce(Arc<Replica>) -> std::result::Result<T, Fault> + Send + 'static,
    ) -> Result<T> {
        let replica = Arc::clone(&self.inner.replica);
        Ok(self.inner.replica.environment.blocking(move || job(replica)).await?)
    }

    fn applied_index(&self) -> u64 {
        self.inner.replica.progress.borrow().index()
    }
}
