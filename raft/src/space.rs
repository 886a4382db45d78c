//! Keeps saves from filling the disks: members store the same, so equal disks fill at the same moment.
//!
//! Each member measures its disk and tells the leader with each heartbeat. The leader refuses saves unless a majority has room.
//! What it hears is a moment old, so it counts the saves that it has admitted since, and lets further ones wait when these could
//! use up the room.

mod monitor;
mod reserve;

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_proto::peer::DiskSpace;
use tokio::time::Instant;

pub use self::{
    monitor::{Options, monitor},
    reserve::Reserve,
};
use crate::types::NodeId;

/// How often a member measures its disk.
const MEASURE_EVERY: Duration = Duration::from_millis(100);

/// Bytes on disk that one byte of a save is expected to take: in the log, the engine's journal, its tables, and indexes.
const AMPLIFICATION: u64 = 4;

/// What a member knows of its own disk and, while it leads, of the others. Without a [`monitor()`] it admits everything.
#[derive(Debug, Default)]
pub struct Space {
    own: Mutex<Option<DiskSpace>>,
    disk_bytes: Mutex<Option<u64>>,
    /// What the others said last, and when.
    heard: Mutex<BTreeMap<NodeId, (Instant, Option<DiskSpace>)>>,
    budget: Mutex<Budget>,
    /// Bytes of all admitted saves that have their answer.
    finished_bytes: AtomicU64,
}

#[derive(Debug, Default)]
struct Budget {
    /// The disk that decides.
    disk: Option<DiskSpace>,
    /// Bytes of all admitted saves.
    admitted_bytes: u64,
    /// The part of them that `disk` shows already.
    measured_bytes: u64,
}

/// Why a save was not admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The cluster cannot spare this disk, and it has less free than it must keep.
    Full(DiskSpace),
    /// The deadline passed while earlier saves were being measured.
    Expired,
}

/// An admitted save, until it has its answer.
#[derive(Debug)]
pub struct Admission<'a> {
    space: &'a Space,
    bytes: u64,
}

impl Drop for Admission<'_> {
    fn drop(&mut self) {
        self.space.finished_bytes.fetch_add(self.bytes, Relaxed);
    }
}

impl Space {
    /// This member's disk; nothing if it is not measured.
    pub fn own(&self) -> Option<DiskSpace> {
        *self.own.lock()
    }

    /// The size of this member's disk; nothing if it is not measured.
    pub fn disk_bytes(&self) -> Option<u64> {
        *self.disk_bytes.lock()
    }

    /// Whether this member's disk has less free than it must keep.
    pub(crate) fn is_low(&self) -> bool {
        self.own().is_some_and(DiskSpace::is_low)
    }

    /// What this member's disk has free beyond its minimum.
    pub(crate) fn room_bytes(&self) -> u64 {
        self.own().map_or(u64::MAX, |disk| disk.free_bytes.saturating_sub(disk.min_free_bytes))
    }

    pub(crate) fn learn(&self, node_id: NodeId, disk: Option<DiskSpace>) {
        self.heard.lock().insert(node_id, (Instant::now(), disk));
    }

    /// What the members said that have answered a heartbeat of this one within `patience`.
    pub(crate) fn heard_within(&self, patience: Duration) -> BTreeMap<NodeId, Option<DiskSpace>> {
        let heard = self.heard.lock();
        let recent = heard.iter().filter(|(_, (at, _))| at.elapsed() < patience);
        recent.map(|(node_id, (_, disk))| (*node_id, *disk)).collect()
    }

    /// The time since `node_id` answered a heartbeat of this member.
    pub(crate) fn since_heard(&self, node_id: NodeId) -> Option<Duration> {
        self.heard.lock().get(&node_id).map(|(at, _)| at.elapsed())
    }

    /// Admits a save of `bytes` as soon as the disks are known to have room for it.
    ///
    /// # Errors
    ///
    /// [`Refusal`].
    pub async fn admit(&self, bytes: u64, deadline: Instant) -> Result<Admission<'_>, Refusal> {
        while !self.take(bytes)? {
            if Instant::now() + MEASURE_EVERY >= deadline {
                let low = self.budget.lock().disk.filter(|disk| disk.is_low());
                return Err(low.map_or(Refusal::Expired, Refusal::Full));
            }
            tokio::time::sleep(MEASURE_EVERY).await;
        }
        Ok(Admission { space: self, bytes })
    }

    fn take(&self, bytes: u64) -> Result<bool, Refusal> {
        let mut budget = self.budget.lock();
        match budget.disk {
            Some(disk) if may_get_room(disk) => Ok(false),
            Some(disk) if disk.is_low() => Err(Refusal::Full(disk)),
            Some(disk) if budget.admitted_bytes - budget.measured_bytes > room_for_saves(disk) => Ok(false),
            Some(_) | None => {
                budget.admitted_bytes += bytes;
                Ok(true)
            }
        }
    }
}

/// Whether the cut of the log that is under way can bring the disk above its minimum. The member estimates the bytes from the
/// average segment, which is at least half of a full one.
fn may_get_room(disk: DiskSpace) -> bool {
    disk.is_low() && disk.min_free_bytes - disk.free_bytes <= disk.reclaimable_bytes.saturating_mul(2)
}

/// Bytes of saves that may be unmeasured.
fn room_for_saves(disk: DiskSpace) -> u64 {
    disk.usable_bytes() / AMPLIFICATION
}

/// Whether a leader takes saves, given the disks of those of the `voters` that answer.
pub fn has_room(answering: &[Option<DiskSpace>], voters: usize) -> bool {
    !DiskSpace::deciding(answering, voters).is_some_and(DiskSpace::is_low)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn free(free_bytes: u64) -> Option<DiskSpace> {
        Some(DiskSpace { free_bytes, min_free_bytes: 800, reclaimable_bytes: 0 })
    }

    #[test]
    fn saves_need_a_majority_that_answers_and_has_room() {
        assert_eq!(DiskSpace::deciding(&[free(1), free(900), free(5_000)], 3), free(900));
        assert_eq!(DiskSpace::deciding(&[free(1), free(799), free(5_000)], 3), free(799));
        assert_eq!(DiskSpace::deciding(&[free(1), free(5_000)], 3), free(1), "the third one is down");
        assert_eq!(DiskSpace::deciding(&[free(1), None, None], 3), None, "members that have not reported");
        assert_eq!(DiskSpace::deciding(&[free(1)], 1), free(1));
    }

    /// Two members once cut their logs a moment before the third one, and saves went on until that one ended.
    #[test]
    fn the_first_of_equal_disks_to_reach_its_limit_is_not_given_up() {
        assert!(!has_room(&[free(799), free(900), free(900)], 3));
        assert!(has_room(&[free(799), free(3_000), free(3_000)], 3));
        let uncut = free(799).map(|disk| DiskSpace { reclaimable_bytes: 2_200, ..disk });
        assert!(!has_room(&[uncut, free(3_000), free(3_000)], 3));
    }

    /// Leases and deletions kept the logs on full disks growing, so a cut was always under way. Saves timed out, and their
    /// clients never heard that the disks were full.
    #[tokio::test(start_paused = true)]
    async fn saves_wait_only_for_a_cut_that_can_make_room_and_hear_the_cause() {
        for (reclaimable_bytes, waits) in [(10, false), (700, true)] {
            let (space, began) = (Space::default(), Instant::now());
            let disk = free(100).map(|disk| DiskSpace { reclaimable_bytes, ..disk });
            space.budget.lock().disk = disk;
            assert_eq!(space.admit(1, began + Duration::from_secs(1)).await.err(), disk.map(Refusal::Full));
            assert_eq!(!began.elapsed().is_zero(), waits);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn saves_wait_while_unmeasured_ones_could_use_up_the_room() {
        let space = Space::default();
        let admit = async |bytes| space.admit(bytes, Instant::now() + Duration::from_secs(1)).await.map(drop);
        space.budget.lock().disk = free(1_100);
        assert_eq!(
            [admit(60).await, admit(60).await, admit(1).await],
            [Ok(()), Ok(()), Err(Refusal::Expired)]
        );
        space.budget.lock().measured_bytes = space.finished_bytes.load(Relaxed);
        assert_eq!(admit(1).await, Ok(()));
        space.budget.lock().disk = free(799);
        assert_eq!(admit(1).await.err(), free(799).map(Refusal::Full));
    }
}
