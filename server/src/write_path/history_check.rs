//! The history check: whether the facts that a save depends on hold, before it takes a place in the log.
//!
//! A query may be unindexed and its history long, so this runs beside the write path: on a snapshot of what is
//! applied, on a bounded number of threads. Short searches share a lane of their own, so that a long one holds up
//! neither them nor a save without a context, which never comes here.
//!
//! **Invariant**: a conflict is answered only from a state that was read after a barrier that began after the request
//! came. What a deposed leader remembers proves nothing.

mod admission;
mod attempt;
mod costly;
mod lanes;
mod repeats;

use std::{
    ops::ControlFlow::{Break, Continue},
    sync::Arc,
};

use tidemark_raft::{Handle, environment::Environment};
use tidemark_state_machine::{
    AppendOutcome, AppendRejection,
    command::AppendRequest,
    read::{HistoryCheck, fields_to_index},
    seeded,
};
use tokio::time::Instant;

use self::{
    admission::Admission,
    lanes::{Lanes, ScanLimit},
    repeats::AttemptsByKey,
};
use super::{
    request::{SubmitError, WriteAnswer, WriteRequest},
    sequencer::{Sequencer, idempotency_key},
};
use crate::convert::errors;

pub(super) use attempt::{Attempt, AttemptResult};
pub(crate) use costly::CostlyConditions;

/// Bounds of the check; see `limits` and `sequencer` in the configuration.
#[derive(Clone, Debug)]
pub struct Options {
    /// Threads for short searches, and as many for long ones.
    pub threads: usize,
    /// Keys that one check may look at.
    pub scan_keys: u64,
    /// Milliseconds that one check may take.
    pub scan_ms: u64,
}

/// Checks the context of a save, then hands the save to the sequencer.
pub(super) struct HistoryChecker {
    raft: Handle,
    sequencer: Sequencer,
    admission: Admission,
    pub(super) lanes: Arc<Lanes>,
    repeats: Arc<AttemptsByKey>,
}

impl HistoryChecker {
    pub(super) fn start(
        raft: Handle,
        environment: &Environment,
        sequencer: Sequencer,
        options: Options,
    ) -> Self {
        let lanes = Lanes::start(&raft, environment, &sequencer, options);
        let admission = Admission::new(sequencer.pipeline_events());
        Self { raft, sequencer, admission, lanes, repeats: Arc::default() }
    }

    /// Saves that wait to be admitted to their check.
    pub(super) fn waiting(&self) -> usize {
        self.admission.waiting()
    }

    pub(super) async fn save(
        &self,
        mut request: Arc<AppendRequest>,
        deadline: Instant,
    ) -> Result<WriteAnswer, SubmitError> {
        // A repeat must not overtake this attempt, also if the caller goes away meanwhile.
        let mut turn = match idempotency_key(&request) {
            Some(key) => Some(self.repeats.enter(key, deadline).await.ok_or(SubmitError::Expired)?),
            None => None,
        };
        let (arrived_at, mut admitted, mut confirmed) = (Instant::now(), None, false);
        // Set once the save has been through the queue.
        let mut place = None;
        loop {
            if Instant::now() >= deadline {
                return Err(SubmitError::Expired);
            }
            // Before the byte budget: saves that held it while they wait here could lock the admitted ones out.
            if admitted.is_none() {
                admitted =
                    Some(self.admission.enter(request.boundary, request.events.len(), deadline).await?);
            }
            let reserved = self.sequencer.reserve_for(&request, place, deadline).await?;
            let (attempt, waiting) = Attempt::new(deadline, turn.take());
            self.lanes.check(Arc::clone(&request), reserved, attempt);
            let (mut told, returned) = waiting.answer().await;
            turn = returned;
            let mut scan_limit = ScanLimit::default();
            if matches!(told, AttemptResult::Checked(HistoryCheck::OverBudget { .. })) {
                // A search of the whole history must not hold up the other saves of the boundary.
                admitted = admitted.filter(|_| request.checked.is_some());
                let (found, limit) = Box::pin(self.lanes.check_long(Arc::clone(&request), deadline)).await?;
                (told, scan_limit) = (AttemptResult::Checked(found.ok_or(SubmitError::Stopping)?), limit);
            }
            let rejected = |rejection| Break(WriteAnswer::Append(AppendOutcome::Rejected(rejection)));
            let submitted = match told {
                AttemptResult::Answered(answer) => Continue(answer),
                AttemptResult::Checked(HistoryCheck::Holds(checked)) => {
                    Arc::make_mut(&mut request).checked = Some(checked);
                    let work = WriteRequest::Append(Arc::clone(&request));
                    Continue(Box::pin(self.sequencer.submit_at(work, place, deadline)).await)
                }
                AttemptResult::Checked(HistoryCheck::Recorded(answer)) => {
                    return Ok(WriteAnswer::Append(answer));
                }
                AttemptResult::Checked(HistoryCheck::Differs { observation_index, expected, actual }) => {
                    rejected(AppendRejection::ContextConflict { observation_index, expected, actual })
                }
                AttemptResult::Checked(HistoryCheck::BeyondHead { observation_index, head }) => Break(
                    WriteAnswer::Refused(errors::beyond_head(errors::after_field(observation_index), head)),
                ),
                AttemptResult::Checked(HistoryCheck::Rejected(rejection)) => rejected(rejection),
                AttemptResult::Checked(HistoryCheck::OverBudget { observation_index: index }) => {
                    let ((limit, maximum), fields) = (scan_limit, fields_that_help(&request, index));
                    return Err(SubmitError::OverBudget { limit, maximum, index, fields });
                }
            };
            match submitted {
                // Looking at the new part of the history makes the tail short again.
                Continue(Err(SubmitError::TailTooLong)) => place = Some(arrived_at),
                // What was observed has expired meanwhile: only the history tells what is the latest now.
                Continue(Ok(WriteAnswer::Append(AppendOutcome::Rejected(
                    AppendRejection::ContextOutdated,
                )))) => {
                    place = Some(arrived_at);
                    Arc::make_mut(&mut request).checked = None;
                }
                Continue(answer) => return answer,
                Break(refusal) if confirmed || seeded!(ConflictWithoutBarrier) => return Ok(refusal),
                Break(_) => {
                    if let Err(error) = Box::pin(self.raft.read_barrier(deadline)).await {
                        tracing::debug!(%error, "a conflict cannot be confirmed");
                        return Err(SubmitError::NotLeader);
                    }
                    confirmed = true;
                    Arc::make_mut(&mut request).checked = None;
                }
            }
        }
    }
}

/// The fields of which an index would make the check of the observation `index` fast.
pub(crate) fn fields_that_help(request: &AppendRequest, index: u32) -> Vec<String> {
    let observations = request.context.as_ref().map_or(&[][..], |context| context.observations());
    let observation = observations.get(index as usize);
    observation.map(|observation| fields_to_index(&observation.query)).unwrap_or_default()
}
