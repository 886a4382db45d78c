//! How long reads take, for metrics and for the log.

use std::time::Duration;

use prometheus_client::metrics::family::Family;
use tokio::time::Instant;

use super::ReadLevel;
use crate::telemetry::{
    durations::{Seconds, seconds},
    slow_requests::SlowRequests,
};

const READ_LEVELS: [&str; 3] = ["linearizable", "at_least", "local"];

/// Durations since the node started.
pub(crate) struct ReadStats {
    /// By consistency.
    pub(crate) read_seconds: Seconds,
}

impl Default for ReadStats {
    fn default() -> Self {
        let stats = Self { read_seconds: Family::new_with_constructor(seconds) };
        // Prometheus needs a zero before the first read to compute a rate.
        for level in READ_LEVELS {
            drop(stats.read_seconds.get_or_create(&[("consistency", level)]));
        }
        stats
    }
}

impl ReadStats {
    pub(super) fn read(&self, level: ReadLevel, took: Duration) {
        let level = match level {
            ReadLevel::Linearizable => "linearizable",
            ReadLevel::AtLeast(_) => "at_least",
            ReadLevel::Local => "local",
        };
        self.read_seconds.get_or_create(&[("consistency", level)]).observe(took.as_secs_f64());
    }
}

/// Logs a slow read when it is dropped, however it has ended.
pub(super) struct TimedRead<'r> {
    pub(super) slow: &'r SlowRequests,
    pub(super) boundary: &'r str,
    pub(super) began: Instant,
    /// When this node was as fresh as the read demands.
    pub(super) searched: Option<Instant>,
    pub(super) result: &'static str,
}

impl Drop for TimedRead<'_> {
    fn drop(&mut self) {
        let now = Instant::now();
        if self.slow.is_slow(now - self.began) {
            let stages = [("barrier", Some(self.began)), ("search", self.searched)];
            self.slow.log(Some(self.boundary), self.result, &stages, now);
        }
    }
}
