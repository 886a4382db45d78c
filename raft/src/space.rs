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
    /// A majority needs this disk, and it has less free than it must keep.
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

    /// Whether this member's disk has less free than it must keep.
    pub(crate) fn is_low(&self) -> bool {
        self.own().is_some_and(is_low)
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

    /// Admits a save of `bytes` as soon as the disks are known to have room for it.
    ///
    /// # Errors
    ///
    /// [`Refusal`].
    pub async fn admit(&self, bytes: u64, deadline: Instant) -> Result<Admission<'_>, Refusal> {
        while !self.take(bytes)? {
            if Instant::now() + MEASURE_EVERY >= deadline {
                return Err(Refusal::Expired);
            }
            tokio::time::sleep(MEASURE_EVERY).await;
        }
        Ok(Admission { space: self, bytes })
    }

    fn take(&self, bytes: u64) -> Result<bool, Refusal> {
        let mut budget = self.budget.lock();
        match budget.disk {
            Some(disk) if is_low(disk) => Err(Refusal::Full(disk)),
            Some(disk) if budget.admitted_bytes - budget.measured_bytes > room_for_saves(disk) => Ok(false),
            Some(_) | None => {
                budget.admitted_bytes += bytes;
                Ok(true)
            }
        }
    }
}

fn is_low(disk: DiskSpace) -> bool {
    disk.free_bytes < disk.min_free_bytes
}

/// Bytes of saves that may be unmeasured. They may take an eighth of the minimum: otherwise saves would become ever slower near
/// the limit, and never be refused.
fn room_for_saves(disk: DiskSpace) -> u64 {
    (disk.free_bytes.saturating_sub(disk.min_free_bytes) + disk.min_free_bytes / 8) / AMPLIFICATION
}

/// The disk that decides, of the voters that answer: the fullest one that has room if a majority has, and otherwise the emptiest
/// one that has none. A voter that does not say counts as one with room.
fn deciding_disk(answering: &[Option<DiskSpace>], voters: usize) -> Option<DiskSpace> {
    let (low, roomy): (Vec<DiskSpace>, Vec<DiskSpace>) =
        answering.iter().flatten().partition(|disk| is_low(**disk));
    if low.is_empty() || answering.len() - low.len() > voters / 2 {
        roomy.into_iter().min_by_key(|disk| room_for_saves(*disk))
    } else {
        low.into_iter().max_by_key(|disk| disk.free_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn free(free_bytes: u64) -> Option<DiskSpace> {
        Some(DiskSpace { free_bytes, min_free_bytes: 800 })
    }

    #[test]
    fn saves_need_a_majority_that_answers_and_has_room() {
        assert_eq!(deciding_disk(&[free(1), free(900), free(5_000)], 3), free(900));
        assert_eq!(deciding_disk(&[free(1), free(799), free(5_000)], 3), free(799));
        assert_eq!(deciding_disk(&[free(1), free(5_000)], 3), free(1), "the third one is down");
        assert_eq!(deciding_disk(&[free(1), None, None], 3), None, "older releases");
        assert_eq!(deciding_disk(&[free(1)], 1), free(1));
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
