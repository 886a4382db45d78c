//! A batch of saves in both forms, so that the leader applies it without decoding what it has just encoded.

use std::sync::Arc;

use bytes::Bytes;
use tidemark_storage::EventId;

use super::{AppendBatch, AppendRequest, Command, append};
use crate::{cross_check, fault::Fault, seeded};

/// An encoded [`AppendBatch`], and the requests that it was encoded from.
#[derive(Debug)]
pub struct ProposedBatch {
    pub(crate) time_ms: u64,
    pub(crate) first_event_id: EventId,
    pub(crate) requests: Vec<Arc<AppendRequest>>,
    group_id: u32,
    encoded: Bytes,
}

impl ProposedBatch {
    /// Encodes a batch for the log of group `group_id`.
    pub fn new(
        time_ms: u64,
        first_event_id: EventId,
        mut requests: Vec<Arc<AppendRequest>>,
        group_id: u32,
    ) -> Self {
        let encoded = AppendBatch::encode_from(time_ms, first_event_id, &requests, group_id);
        if seeded!(ProposalDiffers) {
            requests.reverse();
        }
        Self { time_ms, first_event_id, requests, group_id, encoded }
    }

    /// The command for the log.
    pub fn encoded(&self) -> &Bytes {
        &self.encoded
    }

    /// The command as other replicas see it.
    pub(crate) fn decode(&self) -> Result<Command, Fault> {
        Command::decode(self.encoded.clone(), self.group_id)
    }

    /// Checks the batch as decoding does. A difference between its forms would split the replicas, so debug builds compare them.
    pub(crate) fn check(&self) -> Result<(), Fault> {
        let Self { time_ms, first_event_id, .. } = *self;
        if cfg!(debug_assertions) || cross_check::is_enabled() {
            let is_same = matches!(self.decode()?, Command::AppendBatch(logged)
                if (logged.time_ms, logged.first_event_id) == (time_ms, first_event_id)
                    && logged.requests.iter().eq(self.requests.iter().map(Arc::as_ref)));
            assert!(is_same, "the leader applies other appends than it logged");
        }
        Ok(append::check_batch(time_ms, first_event_id, &self.requests)?)
    }
}
