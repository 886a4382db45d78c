//! Counts and times the requests of clients, for metrics.

use prometheus_client::metrics::{counter::Counter, family::Family, histogram::Histogram};
use tidemark_proto::{ApiError, Retry, v1};
use tidemark_raft::environment::Clock;
use tokio::time::Instant;

use super::cluster::activity::RecentSaves;
use crate::telemetry::durations::{Label, seconds};

/// Counts since the node started.
#[derive(Debug)]
pub(crate) struct ApiStats {
    /// Saves by result.
    pub(crate) saves: Family<Label, Counter>,
    /// Events of the saves that were written.
    pub(crate) events: Counter,
    /// From the request to the answer, whatever it is.
    pub(crate) save_seconds: Histogram,
    pub(super) recent_saves: RecentSaves,
}

const SAVE_RESULTS: [&str; 6] = ["written", "repeated", "conflict", "rejected", "unavailable", "unknown"];

impl Default for ApiStats {
    fn default() -> Self {
        let stats = Self {
            saves: Family::default(),
            events: Counter::default(),
            save_seconds: seconds(),
            recent_saves: RecentSaves::default(),
        };
        // Prometheus needs a zero before the first save to compute a rate.
        for result in SAVE_RESULTS {
            drop(stats.saves.get_or_create(&[("result", result)]));
        }
        stats
    }
}

impl ApiStats {
    /// Counts a save that has arrived at `began`, when it ends in whichever way.
    pub(super) fn begin_save<'a>(&'a self, began: Instant, clock: &'a dyn Clock) -> OpenSave<'a> {
        OpenSave { stats: self, clock, began, result: "unknown", written: None }
    }
}

/// A save without an answer yet. If its client gives up, it is dropped, and its outcome is unknown.
pub(super) struct OpenSave<'a> {
    stats: &'a ApiStats,
    clock: &'a dyn Clock,
    began: Instant,
    result: &'static str,
    /// The boundary, and the number of events.
    written: Option<(&'a str, u64)>,
}

impl<'a> OpenSave<'a> {
    pub(super) fn finish(
        mut self,
        boundary: &'a str,
        events: usize,
        answer: &Result<v1::WriteResult, ApiError>,
    ) {
        self.result = save_result(answer);
        if self.result == "written" {
            self.stats.events.inc_by(events as u64);
            self.written = Some((boundary, events as u64));
        }
    }
}

impl Drop for OpenSave<'_> {
    fn drop(&mut self) {
        let took = self.began.elapsed();
        self.stats.saves.get_or_create(&[("result", self.result)]).inc();
        self.stats.save_seconds.observe(took.as_secs_f64());
        self.stats.recent_saves.count(self.result, self.written, took, self.clock.wall_ms());
    }
}

/// One of [`SAVE_RESULTS`].
pub(super) fn save_result(answer: &Result<v1::WriteResult, ApiError>) -> &'static str {
    match answer {
        Ok(written) if written.already_applied => "repeated",
        Ok(_) => "written",
        Err(ApiError::ContextConflict { .. }) => "conflict",
        // The client can do nothing about it.
        Err(ApiError::Internal { .. }) => "unavailable",
        Err(error) => match error.retryable() {
            Retry::Never => "rejected",
            Retry::AtOnce | Retry::AfterBackoff => "unavailable",
            Retry::WithIdempotencyKey => "unknown",
        },
    }
}

#[cfg(test)]
mod tests {
    use tidemark_proto::UnknownCause;

    use super::*;

    #[test]
    fn a_save_counts_as_what_it_means_for_its_client() {
        let written = |already_applied| Ok(v1::WriteResult { already_applied, ..v1::WriteResult::default() });
        let position = v1::Position::default();
        let conflict =
            ApiError::ContextConflict { observation_index: 0, expected: position, actual: position };
        for (answer, result) in [
            (written(false), "written"),
            (written(true), "repeated"),
            (Err(conflict), "conflict"),
            (Err(ApiError::IdempotencyKeyReused), "rejected"),
            (Err(ApiError::NoQuorum), "unavailable"),
            (Err(ApiError::Internal { what: "read".to_owned() }), "unavailable"),
            (Err(ApiError::OutcomeUnknown { cause: UnknownCause::Deadline }), "unknown"),
        ] {
            assert_eq!(save_result(&answer), result, "{answer:?}");
            assert!(SAVE_RESULTS.contains(&result));
        }
    }
}
