//! Slows a stream of blocks down, so that it leaves room for appends.

use std::time::Duration;

use tokio::time::Instant;

/// When the next block of a stream may leave.
#[derive(Clone, Copy, Debug)]
pub struct RateLimit {
    due: Instant,
    bytes_per_second: u64,
}

impl RateLimit {
    /// A stream that begins now.
    pub fn new(bytes_per_second: u64) -> Self {
        Self { due: Instant::now(), bytes_per_second }
    }

    /// Waits until the next block may leave.
    pub async fn wait(&self) {
        tokio::time::sleep_until(self.due).await;
    }

    /// Records that a block of this size was sent.
    pub fn sent(&mut self, bytes: usize) {
        self.due += transfer_time(bytes, self.bytes_per_second);
        // A receiver that was slow is not owed a burst.
        self.due = self.due.max(Instant::now());
    }
}

pub(crate) fn transfer_time(bytes: usize, bytes_per_second: u64) -> Duration {
    Duration::from_micros((bytes as u64).saturating_mul(1_000_000) / bytes_per_second.max(1))
}
