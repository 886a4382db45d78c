//! Replaces this member's database and log, so that no file keeps removed data (ADR 036).
//!
//! **Invariant**: the copy replaces the database only when it has the same rows and is on stable storage. The scrub
//! is recorded last, so after a crash at any step it begins again.

pub(crate) mod in_place;

use std::{sync::Arc, time::Duration};

use tidemark_proto::text::scrub::{FAILED, OVERTAKEN, WAITS_FOR_DISK};
use tidemark_state_machine::{
    Fault, counters,
    index::orphans::Orphans,
    scrub::{Scrubs, has_leftovers},
    seeded,
};
use tidemark_storage::{Batch, Durability, metadata, tables};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::{
    Handle,
    error::StartError,
    files,
    machine::{Replacement, Replica, Step},
};

/// A step copies this part of a snapshot's block. Other work waits for the processor no longer than that takes.
const STEPS_PER_BLOCK: usize = 4;

/// Beside other writes, a step is followed by a pause of this multiple of its duration, up to a maximum.
const REST_FACTOR: u32 = 7;
const REST_MAX: Duration = Duration::from_millis(20);

/// With a larger backlog, the copy no longer gives way to other work.
const LAGGING_BYTES: usize = 16 << 20;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

const COPIES: &str = "copies its database";

/// Why a scrub has to begin again. The texts continue "node 2 …".
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ScrubError {
    /// The database still has rows that are being removed.
    #[error("waits until deleted boundaries, dropped indexes and expired events are removed")]
    Leftovers,
    /// The disk has no room for a second database.
    #[error("{WAITS_FOR_DISK}: a second database needs {0} bytes beyond limits.min_free_bytes")]
    NoRoom(u64),
    /// The disk has no room for the next files.
    #[error("{WAITS_FOR_DISK}: rewriting its next files needs {0} free bytes")]
    NoRoomToRewrite(u64),
    /// A snapshot has arrived, or the disk is nearly full.
    #[error("was interrupted by a snapshot or by a lack of disk space, and begins again")]
    Interrupted,
    /// The copy lacks too many writes.
    #[error("{OVERTAKEN} with the appends, and begins again")]
    Overtaken,
    /// A database cannot be read or written.
    #[error("{FAILED}, and tries again: {0}")]
    Database(#[from] Fault),
    /// The log has ended.
    #[error("{FAILED}: {0}")]
    Log(#[from] Arc<crate::log::Error>),
    /// The directory of the databases cannot be written.
    #[error("{FAILED}: {0}")]
    Directory(#[from] StartError),
}

type Result<T> = std::result::Result<T, ScrubError>;

/// A scrub that has replaced the database, but not yet the log.
pub struct CopiedScrub {
    id: u64,
    segment: u64,
    is_overtaken: CancellationToken,
}

impl Handle {
    /// Checks that a scrub can begin now.
    ///
    /// # Errors
    ///
    /// [`ScrubError::Leftovers`], [`ScrubError::NoRoom`], or a fault of the database.
    pub async fn check_scrub(&self) -> Result<()> {
        let found = self.on_disk(|replica| {
            let db = replica.databases.current();
            Ok((has_leftovers(&*db.snapshot()?)?, in_place::rewritable(&*db)?.is_some()))
        });
        match found.await? {
            (true, _) => Err(ScrubError::Leftovers),
            (false, true) if self.space().is_low() => {
                Err(ScrubError::NoRoomToRewrite(self.space().own().map_or(0, |disk| disk.min_free_bytes)))
            }
            (false, true) => Ok(()),
            (false, false) => self.check_room_for_copy().await,
        }
    }

    async fn check_room_for_copy(&self) -> Result<()> {
        let bytes = self.on_disk(|replica| Ok(replica.databases.current().disk_bytes()?)).await?;
        if bytes > self.space().room_bytes() { Err(ScrubError::NoRoom(bytes)) } else { Ok(()) }
    }

    /// Does the requested scrub on this member. `report` is told of each step.
    ///
    /// # Errors
    ///
    /// [`ScrubError`]. Nothing is lost, and the scrub can be repeated.
    pub async fn scrub(&self, report: &(dyn Fn(&str) + Sync)) -> Result<()> {
        self.finish_scrub(self.begin_scrub(report).await?, report).await
    }

    /// The first half of [`scrub`](Self::scrub).
    ///
    /// # Errors
    ///
    /// [`ScrubError`].
    pub async fn begin_scrub(&self, report: &(dyn Fn(&str) + Sync)) -> Result<CopiedScrub> {
        let (turn, is_overtaken) = self.inner.receiver.lend_turn().ok_or(ScrubError::Interrupted)?;
        let must_stop = || is_overtaken.is_cancelled() || self.space().is_low();
        let replaced = async {
            self.on_disk(|replica| Ok(replica.databases.destroy_incoming()?)).await?;
            self.drop_orphans().await?;
            match self.rewrite_database(report, &must_stop).await? {
                Some(rewritten) => Ok(rewritten),
                None => self.replace_database(report, &must_stop).await,
            }
        };
        let replaced = replaced.await;
        if replaced.is_err() {
            self.on_disk(|replica| Ok(replica.databases.destroy_fresh()?)).await?;
        }
        drop(turn);
        replaced.map(|(id, segment)| CopiedScrub { id, segment, is_overtaken })
    }

    /// Fails if there are index entries that no index owns, and begins their removal. The caller has the turn, so no snapshot can
    /// bring further ones before the scrub has replaced the database.
    async fn drop_orphans(&self) -> Result<()> {
        let orphans =
            self.on_disk(|replica| Orphans::find(&*replica.databases.current().snapshot()?)).await?;
        if orphans.count() == 0 || seeded!(ScrubKeepsOrphans) {
            return Ok(());
        }
        tracing::info!(indexes = orphans.count(), "removing the entries of indexes that no longer exist");
        self.on_disk(move |replica| replica.drop_orphans(&orphans)).await?;
        Err(ScrubError::Leftovers)
    }

    /// The last entry that [`finish_scrub`](Self::finish_scrub) would purge.
    pub fn old_log_end(&self, copied: &CopiedScrub) -> Option<u64> {
        self.log().purge_before(copied.segment)
    }

    /// The second half of [`scrub`](Self::scrub).
    ///
    /// # Errors
    ///
    /// [`ScrubError`].
    pub async fn finish_scrub(&self, copied: CopiedScrub, report: &(dyn Fn(&str) + Sync)) -> Result<()> {
        let CopiedScrub { id, segment, is_overtaken } = copied;
        while let Some(upto) = self.log().purge_before(segment).filter(|_| !seeded!(ScrubKeepsSegment)) {
            let is_archived = self.inner.replica.archived_index().is_none_or(|archived| upto <= archived);
            report(if is_archived {
                "purges its old log"
            } else {
                "waits until the archive has its old log; `tidemark archive stop` ends the wait"
            });
            if is_archived
                && upto <= self.applied_index()
                && self.inner.replica.catch_ups.lagging(upto).is_none()
            {
                self.inner.consensus.purge_log(self.log(), upto).await;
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
        report(COPIES);
        let begun = self.on_disk(|replica| {
            let view = replica.databases.current().snapshot()?;
            let (id, events) = (Scrubs::read(&*view)?.wanted, counters::total(&*view)?.events);
            (!has_leftovers(&*view)?).then(|| Ok((Replacement::begin(replica)?, id, events))).transpose()
        });
        let (mut copy, id, events) = begun.await?.ok_or(ScrubError::Leftovers)?;
        let operation = self.operations().begin(COPIES, events);
        let segment = self.log().roll().await?;
        let (mut pace, mut last) = (self.copy_pace(), Step::default());
        let step_bytes = self.inner.snapshot.block_bytes / STEPS_PER_BLOCK;
        while !copy.has_all_rows() {
            let began = Instant::now();
            (copy, last) = self.step(copy, last, must_stop(), move |copy| copy.step(step_bytes)).await?;
            operation.add(last.copied_events);
            if (1..LAGGING_BYTES).contains(&last.backlog_bytes) {
                sleep(REST_MAX.min(began.elapsed() * REST_FACTOR)).await;
            }
            // The rows that only keep up with the saves do not count.
            pace.sent(last.copied_bytes.saturating_sub(last.backlog_bytes));
            pace.wait().await;
        }

        report("applies the newest entries to its copy");
        // Each flush leaves less for the next one, and apply waits for that of the switch.
        for _ in 0..3 {
            (copy, last) = self.step(copy, last, must_stop(), Replacement::flush).await?;
        }
        self.inner.replica.environment.blocking(move || copy.switch()).await.map(|()| (id, segment))
    }

    /// Works on the copy, in the background unless the `last` step found it lagging.
    async fn step(
        &self,
        mut copy: Replacement,
        last: Step,
        must_stop: bool,
        work: impl FnOnce(&mut Replacement) -> Result<Step> + Send + 'static,
    ) -> Result<(Replacement, Step)> {
        // Closing the copy blocks, too.
        let step = move || {
            if must_stop { Err(ScrubError::Interrupted) } else { work(&mut copy).map(|step| (copy, step)) }
        };
        let environment = &self.inner.replica.environment;
        if last.backlog_bytes < LAGGING_BYTES {
            environment.background(step).await
        } else {
            environment.blocking(step).await
        }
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
