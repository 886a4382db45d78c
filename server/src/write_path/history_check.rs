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

use std::sync::Arc;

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
    attempt::AttemptResult,
    lanes::{Checked, Lanes},
    repeats::AttemptsByKey,
};
use super::{
    request::{SubmitError, WriteAnswer, WriteRequest},
    sequencer::{Sequencer, idempotency_key},
};
use crate::convert::errors;

pub(super) use attempt::Attempt;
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
    lanes: Lanes,
    repeats: Arc<AttemptsByKey>,
    options: Options,
}

impl HistoryChecker {
    pub(super) fn start(
        raft: Handle,
        environment: &Environment,
        sequencer: Sequencer,
        options: Options,
    ) -> Self {
        let lanes = Lanes::start(&raft, environment, &sequencer, &options);
        let admission = Admission::new(sequencer.pipeline_events());
        Self { raft, sequencer, admission, lanes, repeats: Arc::default(), options }
    }

    /// Saves that wait to be admitted to their check.
    pub(super) fn waiting(&self) -> usize {
        self.admission.waiting()
    }

    pub(super) fn costly(&self) -> &CostlyConditions {
        self.lanes.costly()
    }

    /// Checks a context in the lane for long searches. `None`: the database cannot be read.
    pub(super) async fn check_long(
        &self,
        request: AppendRequest,
        deadline: Instant,
    ) -> Result<Option<HistoryCheck>, SubmitError> {
        Ok(match self.lanes.check_long(request, deadline).await?.1 {
            Checked::Found(found) => Some(found),
            Checked::OutOfTime { observation_index } => Some(HistoryCheck::OverBudget { observation_index }),
            Checked::Failed => None,
        })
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
            self.lanes.check(AppendRequest::clone(&request), reserved, attempt);
            let (told, returned) = waiting.answer().await;
            turn = returned;
            let checked = match told {
                AttemptResult::Answered(answer) => match retry(&mut request, answer) {
                    Some(answer) => return answer,
                    None => {
                        place = Some(arrived_at);
                        continue;
                    }
                },
                AttemptResult::Checked(Checked::Found(HistoryCheck::OverBudget { .. })) => {
                    // A search of the whole history must not hold up the other saves of the boundary.
                    admitted = admitted.filter(|_| place.is_some());
                    let (returned, checked) =
                        Box::pin(self.lanes.check_long(Arc::unwrap_or_clone(request), deadline)).await?;
                    request = Arc::new(returned);
                    checked
                }
                AttemptResult::Checked(checked) => checked,
            };
            let rejected = |rejection| WriteAnswer::Append(AppendOutcome::Rejected(rejection));
            let refusal = match checked {
                Checked::Found(HistoryCheck::Holds(checked)) => {
                    Arc::make_mut(&mut request).checked = Some(checked);
                    let work = WriteRequest::Append(Arc::clone(&request));
                    let answer = Box::pin(self.sequencer.submit_at(work, place, deadline)).await;
                    match retry(&mut request, answer) {
                        Some(answer) => return answer,
                        None => {
                            place = Some(arrived_at);
                            continue;
                        }
                    }
                }
                Checked::Found(HistoryCheck::Recorded(answer)) => return Ok(WriteAnswer::Append(answer)),
                Checked::Found(HistoryCheck::Differs { observation_index, expected, actual }) => {
                    rejected(AppendRejection::ContextConflict { observation_index, expected, actual })
                }
                Checked::Found(HistoryCheck::BeyondHead { observation_index, head }) => {
                    WriteAnswer::Refused(errors::beyond_head(errors::after_field(observation_index), head))
                }
                Checked::Found(HistoryCheck::Rejected(rejection)) => rejected(rejection),
                Checked::Found(HistoryCheck::OverBudget { observation_index }) => {
                    let limit = ("check_scan_keys", self.options.scan_keys);
                    return Err(over_budget(&request, observation_index, limit));
                }
                Checked::OutOfTime { observation_index } => {
                    let limit = ("check_scan_ms", self.options.scan_ms);
                    return Err(over_budget(&request, observation_index, limit));
                }
                Checked::Failed => return Err(SubmitError::Stopping),
            };
            if confirmed || seeded!(ConflictWithoutBarrier) {
                return Ok(refusal);
            }
            if let Err(error) = Box::pin(self.raft.read_barrier(deadline)).await {
                tracing::debug!(%error, "a conflict cannot be confirmed");
                return Err(SubmitError::NotLeader);
            }
            confirmed = true;
            Arc::make_mut(&mut request).checked = None;
        }
    }
}

/// The answer, unless the context has to be checked again.
fn retry(
    request: &mut Arc<AppendRequest>,
    answer: Result<WriteAnswer, SubmitError>,
) -> Option<Result<WriteAnswer, SubmitError>> {
    match answer {
        // What was observed has expired meanwhile: only the history tells what is the latest now.
        Ok(WriteAnswer::Append(AppendOutcome::Rejected(AppendRejection::ContextOutdated))) => {
            Arc::make_mut(request).checked = None;
            None
        }
        // Looking at the new part of the history makes the tail short again.
        Err(SubmitError::TailTooLong) => None,
        answer => Some(answer),
    }
}

fn over_budget(request: &AppendRequest, index: u32, (limit, maximum): (&'static str, u64)) -> SubmitError {
    SubmitError::OverBudget { limit, maximum, index, fields: fields_that_help(request, index) }
}

/// The fields of which an index would make the check of the observation `index` fast.
pub(crate) fn fields_that_help(request: &AppendRequest, index: u32) -> Vec<String> {
    let observations = request.context.as_ref().map_or(&[][..], |context| context.observations());
    let observation = observations.get(index as usize);
    observation.map(|observation| fields_to_index(&observation.query)).unwrap_or_default()
}
