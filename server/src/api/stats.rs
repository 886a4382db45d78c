//! Counts and times the requests of clients, for metrics.

use std::time::Duration;

use prometheus_client::metrics::{counter::Counter, family::Family, histogram::Histogram};
use tidemark_proto::{ApiError, Retry, v1};

use super::cluster::activity::LastHour;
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
    pub(super) last_hour: LastHour,
}

const SAVE_RESULTS: [&str; 6] = ["written", "repeated", "conflict", "rejected", "unavailable", "unknown"];

impl Default for ApiStats {
    fn default() -> Self {
        let stats = Self {
            saves: Family::default(),
            events: Counter::default(),
            save_seconds: seconds(),
            last_hour: LastHour::default(),
        };
        // Prometheus needs a zero before the first save to compute a rate.
        for result in SAVE_RESULTS {
            drop(stats.saves.get_or_create(&[("result", result)]));
        }
        stats
    }
}

impl ApiStats {
    pub(super) fn saved(
        &self,
        events: usize,
        answer: &Result<v1::WriteResult, ApiError>,
        took: Duration,
        now_ms: u64,
    ) {
        let result = save_result(answer);
        self.saves.get_or_create(&[("result", result)]).inc();
        if result == "written" {
            self.events.inc_by(events as u64);
        }
        self.save_seconds.observe(took.as_secs_f64());
        self.last_hour.count(result, took, now_ms);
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
