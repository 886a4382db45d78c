//! One save with all its attempts, through any node.
//!
//! Conclusions are drawn from errors exactly as their type says: what is retryable without a key was not written, and
//! only [`Retry::WithIdempotencyKey`] and silence leave an outcome open.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::{ApiError, Retry, v1};
use tokio::time::Instant;

use super::{NoAnswer, Nodes, saves::Save};
use crate::{
    history::{self, Append, History, Outcome},
    simulation::trace::What,
};

/// How long a client tries.
const PATIENCE: Duration = Duration::from_secs(12);

/// The deadline of one attempt …
pub(crate) const ATTEMPT: Duration = Duration::from_secs(3);

/// … and how much longer the client listens: a node may answer late.
const LISTENS: Duration = Duration::from_millis(500);

/// Sends the requests of a client. One client may run several callers concurrently.
pub(super) struct Caller<N> {
    client: u64,
    pub(super) nodes: N,
    pub(super) history: Arc<Mutex<History>>,
    pub(super) random: SmallRng,
}

impl<N: Nodes> Caller<N> {
    pub(super) fn new(client: u64, seed: u64, nodes: N, history: Arc<Mutex<History>>) -> Self {
        Self { client, nodes, history, random: SmallRng::seed_from_u64(seed) }
    }

    /// Saves and records the outcome.
    pub(super) async fn settle(&mut self, save: &Save) -> Outcome {
        let began = self.nodes.now();
        let outcome = self.attempts(save).await;
        let ended = self.nodes.now();
        let event_id = save.event_ids.last().cloned().unwrap_or_default();
        self.nodes.note(match &outcome {
            Outcome::Acknowledged { position } => What::Acknowledged { event_id, position: *position },
            Outcome::Rejected { why } => What::NotAcknowledged { event_id, why: why.clone() },
            Outcome::Conflict { observation, actual, .. } => {
                What::NotAcknowledged { event_id, why: format!("observation {observation} is at {actual}") }
            }
            Outcome::Unknown => What::NotAcknowledged { event_id, why: "unknown".to_owned() },
        });
        self.history.lock().appends.push(Append {
            client: self.client,
            idempotency_key: save.key().map(str::to_owned),
            event_ids: save.event_ids.clone(),
            context: save.context.clone(),
            race: save.race,
            began,
            ended,
            outcome: outcome.clone(),
        });
        outcome
    }

    async fn attempts(&mut self, save: &Save) -> Outcome {
        let give_up = Instant::now() + PATIENCE;
        let (mut may_be_written, mut why) = (false, "no node answered".to_owned());
        loop {
            let node = self.random.random_range(1..=self.nodes.count());
            let asked = self.nodes.now();
            let retry = match self.attempt(node, save).await {
                Ok(Ok(result)) => {
                    let position = result.log_position.expect("a written save has a position");
                    return Outcome::Acknowledged { position: history::position(position) };
                }
                // Also when an earlier attempt may be written: then its key would have been found first, and what
                // does not hold now will not hold when that attempt comes to be applied.
                Ok(Err(ApiError::ContextConflict { observation_index, expected, actual })) => {
                    return Outcome::Conflict {
                        observation: observation_index,
                        expected: history::position(expected),
                        actual: history::position(actual),
                        asked,
                    };
                }
                Ok(Err(error)) => {
                    assert!(!matches!(error, ApiError::Internal { .. }), "node {node} is at fault: {error}");
                    why = error.to_string();
                    error.retryable()
                }
                Err(NoAnswer::NotSent) => Retry::AtOnce,
                Err(NoAnswer::Lost) => Retry::WithIdempotencyKey,
            };
            match retry {
                Retry::Never if may_be_written => return Outcome::Unknown,
                Retry::Never => return Outcome::Rejected { why },
                Retry::WithIdempotencyKey if save.key().is_none() => return Outcome::Unknown,
                Retry::WithIdempotencyKey => may_be_written = true,
                Retry::AtOnce | Retry::AfterBackoff => {}
            }
            if Instant::now() >= give_up {
                return if may_be_written { Outcome::Unknown } else { Outcome::Rejected { why } };
            }
            let pause = Duration::from_millis(5)..Duration::from_millis(200);
            tokio::time::sleep(self.random.random_range(pause)).await;
        }
    }

    async fn attempt(
        &mut self,
        node: u64,
        save: &Save,
    ) -> Result<Result<v1::WriteResult, ApiError>, NoAnswer> {
        let request = save.request.clone();
        let deadline = Instant::now() + ATTEMPT;
        self.travel().await;
        let answer = self.nodes.ask_until(node, request, deadline, deadline + LISTENS).await?;
        self.travel().await;
        Ok(answer)
    }

    /// The time between a client and a node.
    pub(super) async fn travel(&mut self) {
        let way = self.random.random_range(Duration::from_micros(50)..Duration::from_millis(3));
        tokio::time::sleep(way).await;
    }
}
