//! Tells a stalled or slow disk from those of the other members, without touching it (ADR 033).

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_proto::peer::AppendEntriesResponse;
use tokio::{sync::watch, time::Instant};

use crate::types::NodeId;

/// What is wrong with a member's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DiskProblem {
    /// A write of the log, or an apply, has not ended for this long.
    Stalled(Duration),
    /// Each of the latest syncs took at least this long.
    Slow(Duration),
}

impl fmt::Display for DiskProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stalled(time) => write!(f, "a write has been stalled for {} s", time.as_secs()),
            Self::Slow(time) => {
                write!(f, "syncs take {} ms, far longer than on a majority", time.as_millis())
            }
        }
    }
}

/// Times one kind of disk work, of which one piece runs at a time.
#[derive(Debug, Default)]
pub(crate) struct Stopwatch {
    began: Mutex<Option<Instant>>,
    laps: Mutex<[Duration; 3]>,
}

/// Ends when it is dropped.
pub(crate) struct Work<'s>(&'s Stopwatch);

impl Stopwatch {
    pub(crate) fn start(&self) -> Work<'_> {
        *self.began.lock() = Some(Instant::now());
        Work(self)
    }

    pub(crate) fn running(&self) -> Duration {
        self.began.lock().map_or(Duration::ZERO, |began| began.elapsed())
    }

    pub(crate) fn lap(&self) {
        let (took, mut laps) = (self.running(), self.laps.lock());
        *laps = [took, laps[0], laps[1]];
    }

    pub(crate) fn latest_lap(&self) -> Duration {
        self.laps.lock()[0]
    }

    /// The latest ones, ascending.
    pub(crate) fn laps(&self) -> [Duration; 3] {
        let mut laps = *self.laps.lock();
        laps.sort_unstable();
        laps
    }
}

impl Drop for Work<'_> {
    fn drop(&mut self) {
        *self.0.began.lock() = None;
    }
}

/// What a member knows about its own disk and those of the others.
#[derive(Debug, Default)]
pub(crate) struct DiskHealth {
    pub(crate) known: Mutex<Known>,
    /// The member sends its clients to others.
    pub(crate) is_withdrawn: watch::Sender<bool>,
}

impl DiskHealth {
    pub(crate) fn learn(&self, follower: NodeId, heartbeat: &AppendEntriesResponse) {
        let mut known = self.known.lock();
        known.latencies_ms.extend(heartbeat.disk_latency_ms.map(|ms| (follower, (Instant::now(), ms))));
        if heartbeat.has_unhealthy_disk {
            known.unhealthy.insert(follower);
        } else {
            known.unhealthy.remove(&follower);
        }
    }

    pub(crate) fn is_unhealthy(&self, follower: NodeId) -> bool {
        self.known.lock().unhealthy.contains(&follower)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Known {
    pub(crate) problem: Option<DiskProblem>,
    pub(crate) own_latency_ms: u64,
    /// As followers last told this leader, and when.
    pub(crate) latencies_ms: BTreeMap<NodeId, (Instant, u64)>,
    pub(crate) unhealthy: BTreeSet<NodeId>,
    /// What a majority stays within, for this leader's heartbeats.
    pub(crate) announced_ms: Option<u64>,
    /// The same as a leader last announced it, and when.
    pub(crate) majority_ms: Option<(Instant, u64)>,
    /// One bit for each of the latest checks: whether the log was being written.
    pub(crate) were_writing: u16,
}

impl Known {
    /// Whether the log was being written at three quarters of the latest checks.
    pub(crate) fn is_busy(&self) -> bool {
        self.were_writing.count_ones() >= u16::BITS * 3 / 4
    }
}
