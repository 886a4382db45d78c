//! How long reads take, for metrics.

use std::time::Duration;

use prometheus_client::metrics::family::Family;

use super::ReadLevel;
use crate::telemetry::durations::{Seconds, seconds};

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
