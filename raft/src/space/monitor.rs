//! Measures the disk of a member, and acts when it gets full.

use std::{
    collections::VecDeque,
    path::PathBuf,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use tidemark_proto::peer::DiskSpace;
use tokio::time::Instant;

use super::{MEASURE_EVERY, Reserve, room_for_saves};
use crate::{Handle, environment::Environment, log::Stats};

/// Saves wait this long for a member to cut its log. Then they are refused.
const CUT_WITHIN: Duration = Duration::from_secs(3);

/// What a member keeps free, and where.
#[derive(Clone, Debug)]
pub struct Options {
    /// The data directory.
    pub data_dir: PathBuf,
    /// With less than this the member has no room for saves.
    pub min_free_bytes: u64,
    /// Held while the disk has room for it.
    pub reserve: Option<Reserve>,
    /// How often a leader hears of the other disks.
    pub heartbeat: Duration,
    /// A member that has not answered for this long is down.
    pub patience: Duration,
}

/// Measures the disk once, and then for as long as the node runs.
pub async fn monitor(raft: Handle, options: Options) {
    let environment = raft.inner.replica.environment.clone();
    environment.executor.spawn(Box::pin(flush_early(raft.clone())));
    let mut monitor = Monitor {
        raft,
        environment: environment.clone(),
        options,
        finished: VecDeque::new(),
        holds_reserve: None,
        cutting_since: None,
    };
    monitor.step().await;
    environment.executor.spawn(Box::pin(async move {
        loop {
            tokio::time::sleep(MEASURE_EVERY).await;
            monitor.step().await;
        }
    }));
}

struct Monitor {
    raft: Handle,
    environment: Environment,
    options: Options,
    /// Bytes of the saves that had their answer at each of the last steps.
    finished: VecDeque<(Instant, u64)>,
    /// Not known at the start.
    holds_reserve: Option<bool>,
    /// Since when the disk has no room and the log has segments to give up.
    cutting_since: Option<Instant>,
}

impl Monitor {
    async fn step(&mut self) {
        let (vfs, data_dir) = (Arc::clone(&self.environment.vfs), self.options.data_dir.clone());
        let (free, size) =
            self.environment.blocking(move || (vfs.free_bytes(&data_dir), vfs.disk_bytes(&data_dir))).await;
        *self.raft.space().disk_bytes.lock() = size;
        let log = self.raft.log().stats();
        let min_free_bytes = self.options.min_free_bytes;
        // After a failure the last figure is better than none.
        if let Ok(free_bytes) = free {
            let reclaimable_bytes = self.reclaimable_bytes(&log, free_bytes < min_free_bytes);
            let disk = DiskSpace { free_bytes, min_free_bytes, reclaimable_bytes };
            let before = self.raft.space().own.lock().replace(disk);
            self.announce(before, disk);
            self.tend_reserve(before, disk).await;
        }
        self.renew_budget();
    }

    fn reclaimable_bytes(&mut self, log: &Stats, is_low: bool) -> u64 {
        let is_cutting = is_low && log.segments > 1;
        self.cutting_since = is_cutting.then(|| self.cutting_since.unwrap_or_else(Instant::now));
        match self.cutting_since {
            Some(since) if since.elapsed() < CUT_WITHIN => {
                log.bytes_on_disk / log.segments * (log.segments - 1)
            }
            Some(_) | None => 0,
        }
    }

    fn announce(&self, before: Option<DiskSpace>, disk: DiskSpace) {
        let DiskSpace { free_bytes, min_free_bytes, .. } = disk;
        match (before.is_some_and(DiskSpace::is_low), disk.is_low()) {
            (false, true) => tracing::warn!(
                free_bytes,
                min_free_bytes,
                "the disk is nearly full: appends need a majority of nodes with room; free space or delete a boundary"
            ),
            (true, false) => {
                tracing::info!(free_bytes, "the disk has room again");
                self.raft.inner.replica.index_work.notify_one();
            }
            (false, false) | (true, true) => {}
        }
    }

    async fn tend_reserve(&mut self, before: Option<DiskSpace>, disk: DiskSpace) {
        let Some(reserve) = self.options.reserve.clone() else { return };
        // A program that is still filling the disk would take the reserve, too.
        let is_needed = disk.free_bytes < reserve.bytes / 4 && before == Some(disk);
        let has_room = disk.free_bytes.saturating_sub(disk.min_free_bytes) > 3 * reserve.bytes;
        if is_needed && self.holds_reserve != Some(false) {
            self.holds_reserve = Some(false);
            self.environment.blocking(move || reserve.release()).await;
        } else if has_room && self.holds_reserve != Some(true) {
            self.holds_reserve = Some(true);
            if let Err(error) = self.environment.blocking(move || reserve.hold()).await {
                tracing::warn!(%error, "cannot keep a reserve on the disk");
            }
        }
    }

    fn renew_budget(&mut self) {
        let space = self.raft.space();
        let mut disks = space.heard_within(self.options.patience);
        disks.insert(self.raft.identity().node_id, space.own());
        let mut voters = self.raft.status().members;
        voters.retain(|member| member.voter);
        let answering: Vec<_> =
            voters.iter().filter_map(|voter| disks.get(&voter.node_id).copied()).collect();

        self.finished.push_back((Instant::now(), space.finished_bytes.load(Relaxed)));
        let mut budget = space.budget.lock();
        budget.disk = DiskSpace::deciding(&answering, voters.len());
        // A follower hears of a commit with one heartbeat, measures, and answers the next one.
        let delay = 2 * self.options.heartbeat + MEASURE_EVERY;
        while let Some((_, bytes)) = self.finished.pop_front_if(|(at, _)| at.elapsed() >= delay) {
            budget.measured_bytes = bytes;
        }
    }
}

/// An engine holds what was applied in memory, where no measurement sees it. This keeps that amount below the room that is left.
async fn flush_early(raft: Handle) {
    let replica = &raft.inner.replica;
    let mut flushed_bytes = 0;
    loop {
        tokio::time::sleep(MEASURE_EVERY).await;
        let written_bytes = replica.log.stats().written_bytes;
        if raft.space().own().is_some_and(|disk| written_bytes - flushed_bytes > room_for_saves(disk) / 2) {
            flushed_bytes = written_bytes;
            crate::machine::flush(replica).await;
        }
    }
}
