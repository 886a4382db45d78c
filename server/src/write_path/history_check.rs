//! The history check: whether the facts that a save depends on hold, before it takes a place in the log.
//!
//! A query may be unindexed and its history long, so this runs beside the write path: on a snapshot of what is
//! applied, on a bounded number of threads. Short searches share a lane of their own, so that a long one holds up
//! neither them nor a save without a context, which never comes here.
//!
//! **Invariant**: a conflict is answered only from a state that was read after a barrier that began after the request
//! came. What a deposed leader remembers proves nothing.

mod admission;
mod costly;
mod lanes;

use std::{sync::Arc, time::Duration};

use tidemark_proto::ApiError;
use tidemark_raft::{Handle, Leadership, Progress, environment::Environment};
use tidemark_state_machine::{
    AppendOutcome, AppendRejection,
    command::AppendRequest,
    context::CheckedHistory,
    read::{HistoryCheck, RememberedReads, fields_to_index},
    seeded,
};
use tokio::time::Instant;

use self::{
    admission::Admission,
    lanes::{Lanes, ScanLimit},
};
use super::{
    SaveTrace, api_error,
    request::{SubmitError, WriteAnswer, WriteRequest},
    sequencer::{AttemptResult, Sequencer, append_size},
};
use crate::convert::errors;

pub(crate) use costly::CostlyConditions;

/// How long a save that this leader cannot check without its indexes waits for another leader.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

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
    pub(super) remembered_reads: Arc<RememberedReads>,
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
        Self { raft, sequencer, admission, lanes, remembered_reads: Arc::default() }
    }

    /// Saves that wait to be admitted to their check.
    pub(super) fn waiting(&self) -> usize {
        self.admission.waiting()
    }

    pub(super) async fn save(
        &self,
        mut request: Arc<AppendRequest>,
        trace: Option<&SaveTrace<'_>>,
        deadline: Instant,
    ) -> Result<WriteAnswer, SubmitError> {
        // A repeat must not overtake this attempt, also if the caller goes away meanwhile.
        let mut turn = self.sequencer.turn_of(&request, deadline).await?;
        let (arrived_at, mut admitted, mut confirmed) = (Instant::now(), None, false);
        // Set once the save has been through the queue.
        let mut place = None;
        // The long lane or a remembered read has just shown that the context holds.
        let mut holds = false;
        let mut is_first_attempt = true;
        while Instant::now() < deadline {
            // Before the room in the queue: saves that held it while they wait here could lock the admitted ones out.
            if admitted.is_none() && !holds {
                admitted =
                    Some(self.admission.enter(request.boundary, request.events.len(), deadline).await?);
            }
            let (attempt, waiting) =
                self.sequencer.attempt(append_size(&request), place, &mut turn, deadline).await?;
            if std::mem::take(&mut is_first_attempt)
                && let Some(checked) = self.check_by_read(&request)
            {
                (holds, Arc::make_mut(&mut request).checked) = (true, Some(checked));
            }
            if std::mem::take(&mut holds) {
                self.sequencer.send(WriteRequest::Append(Arc::clone(&request)), attempt);
            } else {
                self.lanes.check(Arc::clone(&request), attempt);
            }
            let told;
            (told, turn) = waiting.answer(trace).await;
            let (found, (limit, maximum)) = match told {
                // Looking at the new part of the history makes the tail short again.
                AttemptResult::Answered(Err(SubmitError::TailTooLong)) => {
                    place = Some(arrived_at);
                    continue;
                }
                // What was observed has expired meanwhile: only the history tells what is the latest now.
                AttemptResult::Answered(Ok(WriteAnswer::Append(AppendOutcome::Rejected(
                    AppendRejection::ContextOutdated,
                )))) => {
                    (place, Arc::make_mut(&mut request).checked) = (Some(arrived_at), None);
                    continue;
                }
                AttemptResult::Answered(answer) => return answer,
                AttemptResult::Checked(HistoryCheck::OverBudget { .. }) => {
                    // A search of the whole history must not hold up the other saves of the boundary.
                    admitted = admitted.filter(|_| request.checked.is_some());
                    let (found, limit) =
                        Box::pin(self.lanes.check_long(Arc::clone(&request), deadline)).await?;
                    (found.ok_or(SubmitError::Stopping)?, limit)
                }
                AttemptResult::Checked(found) => (found, ScanLimit::default()),
            };
            let rejected = |rejection| WriteAnswer::Append(AppendOutcome::Rejected(rejection));
            let refusal = match found {
                HistoryCheck::Holds(checked) => {
                    (holds, Arc::make_mut(&mut request).checked) = (true, Some(checked));
                    continue;
                }
                HistoryCheck::Recorded(answer) => return Ok(WriteAnswer::Append(answer)),
                HistoryCheck::OverBudget { observation_index: index } => {
                    let fields = fields_that_help(&request, index);
                    let error = SubmitError::OverBudget { limit, maximum, index, fields };
                    return Box::pin(self.over_budget(request, index, error, deadline)).await;
                }
                HistoryCheck::Differs { observation_index, expected, actual } => {
                    rejected(AppendRejection::ContextConflict { observation_index, expected, actual })
                }
                HistoryCheck::BeyondHead { observation_index, head } => {
                    WriteAnswer::Refused(errors::beyond_head(errors::after_field(observation_index), head))
                }
                HistoryCheck::Rejected(rejection) => rejected(rejection),
            };
            if confirmed || seeded!(ConflictWithoutBarrier) {
                return Ok(refusal);
            }
            if let Err(error) = Box::pin(self.raft.read_barrier(deadline)).await {
                tracing::debug!(%error, "a conflict cannot be confirmed");
                return Err(SubmitError::NotLeader);
            }
            (confirmed, Arc::make_mut(&mut request).checked) = (true, None);
        }
        Err(SubmitError::Expired)
    }

    /// What the check of `request` would have found in the view of a recent read of the same queries.
    fn check_by_read(&self, request: &AppendRequest) -> Option<CheckedHistory> {
        let Progress { last_event_id, clock_ms, .. } = *self.raft.progress().borrow();
        self.remembered_reads.take_check(request, last_event_id, clock_ms)
    }

    async fn over_budget(
        &self,
        request: Arc<AppendRequest>,
        index: u32,
        error: SubmitError,
        deadline: Instant,
    ) -> Result<WriteAnswer, SubmitError> {
        let Some(name) = self.lanes.unfinished_index(request, index).await else { return Err(error) };
        let mut leadership = self.raft.leadership();
        let handed_over = leadership.wait_for(|now| !matches!(now, Leadership::Ready { .. }));
        let patience = HAND_OVER_TIMEOUT.min((deadline - Instant::now()) / 2);
        if self.raft.drain().lacks_indexes() && tokio::time::timeout(patience, handed_over).await.is_ok() {
            return Err(SubmitError::NotLeader);
        }
        let mut refusal = api_error(error);
        if let ApiError::ScanBudgetExceeded { unfinished_index, .. } = &mut refusal {
            *unfinished_index = Some(name);
        }
        Ok(WriteAnswer::Refused(refusal))
    }
}

/// The fields of which an index would make the check of the observation `index` fast.
pub(crate) fn fields_that_help(request: &AppendRequest, index: u32) -> Vec<String> {
    let observations = request.context.as_ref().map_or(&[][..], |context| context.observations());
    let observation = observations.get(index as usize);
    observation.map(|observation| fields_to_index(&observation.query)).unwrap_or_default()
}
