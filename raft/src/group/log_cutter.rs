//! Decides when the log is cut (purged), and up to which entry.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use openraft::{AsyncRuntime, async_runtime::watch::WatchReceiver};

use super::{Options, Raft, Retention};
use crate::{
    log::LogHandle,
    machine::{Replica, flush},
    space::Space,
    types::{LogId, NodeId},
};

/// The log may be cut at most this often.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

/// The same on a disk that the log could fill.
const URGENT_INTERVAL: Duration = Duration::from_millis(200);

/// Between the steps of a long purge, which thus removes 320 MiB a second or more.
const STEP_PAUSE: Duration = Duration::from_millis(100);

/// Cuts the log when it has grown long enough, or the disk is nearly full.
pub(super) struct LogCutter<RT: AsyncRuntime> {
    replica: Arc<Replica>,
    raft: Raft<RT>,
    retention: Retention,
    data_dir: PathBuf,
    space: Arc<Space>,
    /// A member that has not answered for this long is down.
    patience: Duration,
    /// The member that is catching up and for which the log is kept.
    waits_for: Option<NodeId>,
}

impl<RT: AsyncRuntime> LogCutter<RT> {
    pub(super) fn new(
        options: &Options,
        replica: &Arc<Replica>,
        space: &Arc<Space>,
        raft: &Raft<RT>,
    ) -> Self {
        Self {
            replica: Arc::clone(replica),
            raft: raft.clone(),
            retention: options.retention.clone(),
            data_dir: options.data_dir.clone(),
            space: Arc::clone(space),
            patience: Duration::from_millis(options.timing.election_max_ms),
            waits_for: None,
        }
    }

    pub(super) async fn run(mut self) {
        let mut recent = 0;
        loop {
            let is_urgent = self.space.room_bytes() < self.retention.snapshot_log_bytes;
            tokio::time::sleep(if is_urgent { URGENT_INTERVAL } else { MAINTENANCE_INTERVAL }).await;
            let matched = self.raft.metrics().borrow_watched().replication.clone().unwrap_or_default();
            self.replica.catch_ups.follow(recent, &matched);
            let applied = self.replica.progress.borrow().log_id;
            recent = applied.map_or(0, |log_id| log_id.index);
            let Some(upto) = self.candidate(&matched).await else { continue };
            let Some(applied) = applied else { continue };
            let Some(upto) = self.replica.purgeable(upto, &self.space).await else { continue };
            if self.waits(upto).await {
                continue;
            }
            tracing::info!(upto, applied = applied.index, "cutting the log");
            purge(&self.raft, &self.replica.log, upto).await;
        }
    }

    /// The last entry to purge now, if any; `matched` says how far the logs of the followers reach.
    async fn candidate(&self, matched: &BTreeMap<NodeId, Option<LogId>>) -> Option<u64> {
        let log = &self.replica.log;
        let stats = log.stats();
        let is_long = stats.bytes_on_disk > self.retention.snapshot_log_bytes;
        let usual = if is_long { log.purge_candidate(self.keep_bytes().await) } else { None };
        // The log keeps no more than the disk has room, and at least its newest segment.
        let keep_bytes = self.space.room_bytes().max(1);
        let is_too_long =
            log.purge_candidate(keep_bytes).is_some() || stats.segments > 1 && self.space.is_low();
        if !is_too_long {
            return usual;
        }
        flush(&self.replica).await;
        // A follower that only lags must not need a snapshot: it has no room for a second database.
        let answering = self.space.heard_within(self.patience);
        let reached =
            answering.keys().filter_map(|node_id| *matched.get(node_id)?).map(|log_id| log_id.index);
        let wanted = log.purge_candidate(keep_bytes)?;
        usual.max(reached.chain([wanted]).min()).filter(|upto| Some(*upto) > stats.purged_index)
    }

    async fn keep_bytes(&self) -> u64 {
        if self.retention.keep_log_bytes > 0 {
            return self.retention.keep_log_bytes;
        }
        let db = self.replica.databases.current();
        default_keep_bytes(
            self.replica.environment.blocking(move || db.disk_bytes()).await.unwrap_or(u64::MAX),
        )
    }

    /// Whether the log has to stay as it is, for a member that would need another snapshot otherwise.
    async fn waits(&mut self, upto: u64) -> bool {
        let lagging = self.replica.catch_ups.lagging(upto);
        let waited_for = std::mem::replace(&mut self.waits_for, lagging);
        let Some(member) = lagging else { return false };
        if !self.has_room().await {
            tracing::warn!(
                member,
                "cutting the log, because the disk has no room for more of it; a member that is catching up will need another \
                 snapshot"
            );
            self.replica.catch_ups.give_up();
            return false;
        }
        if waited_for != lagging {
            tracing::info!(member, "keeping the log for a member that is catching up");
        }
        true
    }

    /// Whether the log could grow to twice its size. A leader must not fill its disk for one member.
    async fn has_room(&self) -> bool {
        let (vfs, data_dir) = (Arc::clone(&self.replica.environment.vfs), self.data_dir.clone());
        let free = self.replica.environment.blocking(move || vfs.free_bytes(&data_dir)).await;
        !self.space.is_low() && free.is_ok_and(|free| free >= self.replica.log.stats().bytes_on_disk)
    }
}

/// The cost of a snapshot grows with the database. The upper bound is for the start, which checks the whole log.
fn default_keep_bytes(database_bytes: u64) -> u64 {
    (database_bytes / 10).clamp(128 << 20, 4 << 30)
}

/// openraft purges only after a snapshot; building one here means flushing. An error means that consensus has ended.
pub(super) async fn purge<RT: AsyncRuntime>(raft: &Raft<RT>, log: &LogHandle, upto: u64) {
    if raft.trigger().snapshot().await.is_ok() && wait_for_snapshot(raft, upto).await.is_some() {
        for step in log.purge_steps(upto) {
            let _ = raft.trigger().purge_log(step).await;
            tokio::time::sleep(STEP_PAUSE).await;
        }
        let _ = raft.trigger().purge_log(upto).await;
    }
}

/// A snapshot is a flush, which a slow disk may delay.
const SNAPSHOT_BUILD_TIMEOUT: Duration = Duration::from_secs(60);

async fn wait_for_snapshot<RT: AsyncRuntime>(raft: &Raft<RT>, upto: u64) -> Option<()> {
    let wait = raft.wait(Some(SNAPSHOT_BUILD_TIMEOUT));
    let built = wait.metrics(
        |metrics| metrics.snapshot.is_some_and(|snapshot| snapshot.index >= upto),
        "a snapshot that covers the entries to purge",
    );
    built.await.ok().map(|_| ())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_log_grows_with_the_database_within_bounds() {
        assert_eq!([0, 10 << 30, 1 << 40].map(super::default_keep_bytes), [128 << 20, 1 << 30, 4 << 30]);
    }
}
