//! Counts a member's elections, leader changes and snapshots for metrics.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counts since the member started.
#[derive(Debug, Default)]
pub struct RaftCounters {
    elections: AtomicU64,
    leader_changes: AtomicU64,
    snapshots_sent: AtomicU64,
    snapshots_received: AtomicU64,
}

impl RaftCounters {
    /// Terms in which this member stood for election.
    pub fn elections(&self) -> u64 {
        self.elections.load(Ordering::Relaxed)
    }

    /// Leaderships that this member has learned of, its own among them.
    pub fn leader_changes(&self) -> u64 {
        self.leader_changes.load(Ordering::Relaxed)
    }

    /// Snapshots that another member has taken whole from this one.
    pub fn snapshots_sent(&self) -> u64 {
        self.snapshots_sent.load(Ordering::Relaxed)
    }

    /// Snapshots that this member has installed.
    pub fn snapshots_received(&self) -> u64 {
        self.snapshots_received.load(Ordering::Relaxed)
    }

    pub(crate) fn stood_for_election(&self) {
        self.elections.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn leader_changed(&self) {
        self.leader_changes.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn sent_snapshot(&self) {
        self.snapshots_sent.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn received_snapshot(&self) {
        self.snapshots_received.fetch_add(1, Ordering::Relaxed);
    }
}
