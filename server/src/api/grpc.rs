//! The gRPC services: they read deadlines, have the caller admitted, call the API and map errors.
//!
//! **Invariant**: [`Services`] reaches the [`Api`] only through its gate, so an RPC that checks nothing does not compile.

mod bounded_body;
mod bounds;
mod multiplexed;
mod read_stream;
mod save_stream;
mod services;
mod skipped;
mod streams;

pub(crate) use bounds::RequestBounds;

use std::{sync::Arc, time::Duration};

use tidemark_proto::{ApiError, INCARNATION_KEY};
use tokio::time::Instant;
use tonic::{Request, metadata::MetadataMap};

use super::Api;
use crate::access::{Admitted, Gate, Guarded};

/// A caller with a deadline is answered this much earlier, or a fifth of its timeout: at the deadline itself its own
/// library gives up, and the typed error that gives the outcome of the request would never be read.
const ANSWER_BEFORE: Duration = Duration::from_millis(400);

/// The services, over one [`Api`].
#[derive(Clone)]
pub struct Services {
    gate: Arc<Gate<Api>>,
}

impl Services {
    /// Services over `api`.
    pub fn new(api: Arc<Api>) -> Self {
        Self { gate: Arc::new(api.gate()) }
    }

    async fn admit<T: Guarded>(&self, request: Request<T>) -> Result<Admitted<'_, Api, T>, ApiError> {
        let timeout = timeout(request.metadata());
        self.gate.admit(request, timeout).await
    }
}

/// When a call with this metadata must be answered.
pub(super) fn deadline(api: &Api, metadata: &MetadataMap) -> Instant {
    api.deadline(timeout(metadata))
}

fn timeout(metadata: &MetadataMap) -> Option<Duration> {
    grpc_timeout(metadata).map(answer_within)
}

fn answer_within(timeout: Duration) -> Duration {
    timeout - (timeout / 5).min(ANSWER_BEFORE)
}

/// The `grpc-timeout` header: at most eight digits and a unit.
fn grpc_timeout(metadata: &MetadataMap) -> Option<Duration> {
    let text = metadata.get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.len() > 8 {
        return None;
    }
    let value: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(value * 3_600)),
        "M" => Some(Duration::from_secs(value * 60)),
        "S" => Some(Duration::from_secs(value)),
        "m" => Some(Duration::from_millis(value)),
        "u" => Some(Duration::from_micros(value)),
        "n" => Some(Duration::from_nanos(value)),
        _ => None,
    }
}

/// The incarnation that a subscriber has read so far, if it says so.
fn meant_incarnation(metadata: &MetadataMap) -> Result<Option<u64>, ApiError> {
    let Some(value) = metadata.get(INCARNATION_KEY) else { return Ok(None) };
    let number = value.to_str().ok().and_then(|text| text.parse().ok());
    number.map(Some).ok_or_else(|| ApiError::invalid(INCARNATION_KEY, "must be a decimal number"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timeout(text: &str) -> Option<Duration> {
        let mut metadata = MetadataMap::new();
        metadata.insert("grpc-timeout", text.parse().expect("the test's header is ASCII"));
        grpc_timeout(&metadata)
    }

    #[test]
    fn a_grpc_timeout_is_read_in_every_unit() {
        assert_eq!(timeout("2H"), Some(Duration::from_secs(7_200)));
        assert_eq!(timeout("3M"), Some(Duration::from_secs(180)));
        assert_eq!(timeout("4S"), Some(Duration::from_secs(4)));
        assert_eq!(timeout("5m"), Some(Duration::from_millis(5)));
        assert_eq!(timeout("6u"), Some(Duration::from_micros(6)));
        assert_eq!(timeout("7n"), Some(Duration::from_nanos(7)));
    }

    #[test]
    fn a_malformed_grpc_timeout_counts_as_none() {
        for text in ["", "S", "12", "123456789S", "-1S", "1x"] {
            assert_eq!(timeout(text), None, "{text:?}");
        }
    }
}
