//! Counts the consumers and deliveries of all groups, for metrics.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use tidemark_state_machine::{SettleOutcome, command::Verdict};

/// Counts over all groups.
#[derive(Debug, Default)]
pub(crate) struct GroupStats {
    consumers: AtomicU64,
    deliveries: AtomicU64,
    redeliveries: AtomicU64,
    settled: AtomicU64,
    parked: AtomicU64,
}

impl GroupStats {
    pub(super) fn joined(&self) {
        self.consumers.fetch_add(1, Relaxed);
    }

    pub(super) fn left(&self) {
        self.consumers.fetch_sub(1, Relaxed);
    }

    pub(super) fn delivered(&self, attempt: u32) {
        self.deliveries.fetch_add(1, Relaxed);
        self.redeliveries.fetch_add(u64::from(attempt > 1), Relaxed);
    }

    pub(super) fn settled(&self, verdict: &Verdict, outcome: SettleOutcome) {
        match (outcome, verdict) {
            (SettleOutcome::Done, Verdict::Ack) => self.settled.fetch_add(1, Relaxed),
            (SettleOutcome::ParkedAfterLast, _) | (SettleOutcome::Done, Verdict::Park { .. }) => {
                self.parked.fetch_add(1, Relaxed)
            }
            (SettleOutcome::Done, Verdict::Nack { .. })
            | (SettleOutcome::AlreadySettled | SettleOutcome::EventGone | SettleOutcome::Rejected(_), _) => 0,
        };
    }

    /// Consumers that this node serves as leader.
    pub(crate) fn consumers(&self) -> u64 {
        self.consumers.load(Relaxed)
    }

    /// Events handed to consumers.
    pub(crate) fn deliveries(&self) -> u64 {
        self.deliveries.load(Relaxed)
    }

    /// Those that were not the first of their event.
    pub(crate) fn redeliveries(&self) -> u64 {
        self.redeliveries.load(Relaxed)
    }

    /// Events that consumers are done with.
    pub(crate) fn settlements(&self) -> u64 {
        self.settled.load(Relaxed)
    }

    /// Events that were parked.
    pub(crate) fn parked(&self) -> u64 {
        self.parked.load(Relaxed)
    }
}
