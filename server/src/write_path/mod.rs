//! A request on its way into the log.
//!
//! On the leader: `router → WritePath → history_check → sequencer`. A request without a context skips the history check.
//! On another node: `router → forwarding`, which reaches the leader's [`WritePath`].

mod clock;
mod disk_space;
mod forwarding;
mod group_request;
mod history_check;
mod quotas;
mod request;
mod router;
mod save_trace;
mod sequencer;

pub use clock::ClockOptions;
pub(crate) use clock::{ActiveLeadership, LeaderClock};
pub use forwarding::accept;
pub use group_request::{GroupAnswer, GroupRequest};
pub use history_check::Options as HistoryCheckOptions;
pub(crate) use history_check::fields_that_help;
pub(crate) use quotas::{RateLimiter, rate_limiter};
pub use request::{SubmitError, WriteAnswer, WriteRequest};
pub use router::Router;
pub(crate) use router::api_error;
pub(crate) use save_trace::SaveTrace;
pub(crate) use sequencer::feature_levels;
pub use sequencer::{Options as SequencerOptions, Sequencer, SequencerStats, UnstampedCommand};

use std::sync::Arc;

use tidemark_raft::{Handle, Leadership, environment::Environment};
use tidemark_state_machine::{
    AppendOutcome, AppendRejection,
    catalog::archive::ArchiveState,
    command::AppendRequest,
    read::{HistoryCheck, RememberedReads},
};
use tokio::{sync::watch, time::Instant};

use self::{
    history_check::{CostlyConditions, HistoryChecker},
    quotas::Quotas,
    sequencer::size,
};
use crate::scan_budget::ScanBudget;
use crate::telemetry::RequestTelemetry;

/// From this size on, a repeat is recognised before it is replicated. Over a slow link, a client's repeats would otherwise arrive faster
/// than the members receive them.
const LARGE_APPEND_BYTES: usize = 256 * 1024;

/// A cheap, cloneable handle: the way into the sequencer for saves with and without a context.
#[derive(Clone)]
pub struct WritePath {
    inner: Arc<Inner>,
}

struct Inner {
    raft: Handle,
    sequencer: Sequencer,
    history: HistoryChecker,
    quotas: Quotas,
    telemetry: Arc<RequestTelemetry>,
    holds_decisions: watch::Sender<bool>,
}

impl WritePath {
    /// Starts the history check, which passes saves on to `sequencer`.
    pub fn start(
        raft: Handle,
        environment: &Environment,
        sequencer: Sequencer,
        options: HistoryCheckOptions,
    ) -> Self {
        Self::with_telemetry(raft, environment, sequencer, options, Arc::default())
    }

    pub(crate) fn with_telemetry(
        raft: Handle,
        environment: &Environment,
        sequencer: Sequencer,
        options: HistoryCheckOptions,
        telemetry: Arc<RequestTelemetry>,
    ) -> Self {
        let history = HistoryChecker::start(raft.clone(), environment, sequencer.clone(), options);
        let quotas = Quotas::new(environment.clone());
        let holds_decisions = watch::Sender::new(false);
        Self { inner: Arc::new(Inner { raft, sequencer, history, quotas, telemetry, holds_decisions }) }
    }

    /// While this is set, the node as a leader decides no conditional event and removes nothing. Another cluster may have replaced
    /// this one, and may know facts that this one lacks.
    pub fn hold_decisions(&self, holds: bool) {
        self.inner.holds_decisions.send_if_modified(|held| std::mem::replace(held, holds) != holds);
    }

    /// Waits until decisions are not [held](Self::hold_decisions), and the cluster is not known to be superseded.
    pub(crate) async fn may_decide(&self) {
        let mut holds = self.inner.holds_decisions.subscribe();
        let mut archive = self.inner.raft.archive();
        while *holds.borrow_and_update() || archive.borrow_and_update().state() == ArchiveState::Superseded {
            // Both senders live as long as `self`.
            tokio::select! {
                biased;
                _ = holds.changed() => {}
                _ = archive.changed() => {}
            }
        }
    }

    pub(crate) fn telemetry(&self) -> &Arc<RequestTelemetry> {
        &self.inner.telemetry
    }

    /// Counters of the sequencer since the start.
    pub(crate) fn sequencer_stats(&self) -> &SequencerStats {
        self.inner.sequencer.stats()
    }

    /// Runs `search` in turn with the long checks of conditions, and with the budget of one. `None`: the database cannot be read.
    pub(crate) async fn search_long<T: Send + 'static>(
        &self,
        search: impl FnOnce(
            &dyn tidemark_storage::Snapshot,
            &mut ScanBudget,
        ) -> Result<T, tidemark_state_machine::Fault>
        + Send
        + 'static,
    ) -> Option<T> {
        self.inner.history.lanes.search_long(search).await
    }

    /// Where reads leave what they have found for the checks of saves. Nothing unless this node leads: no other one checks saves.
    pub(crate) fn remembered_reads(&self) -> Option<Arc<RememberedReads>> {
        let leads = matches!(*self.inner.raft.leadership().borrow(), Leadership::Ready { .. });
        leads.then(|| Arc::clone(&self.inner.history.remembered_reads))
    }

    /// The conditions whose checks were costly on this node.
    pub(crate) fn costly_conditions(&self) -> &CostlyConditions {
        &self.inner.history.lanes.costly
    }

    pub(crate) fn quotas(&self) -> &Quotas {
        &self.inner.quotas
    }

    /// Requests that wait for an entry, and the bytes of those that wait or are in flight.
    pub(crate) fn queue(&self) -> (usize, usize) {
        let (requests, bytes) = self.inner.sequencer.queue();
        (requests + self.inner.history.waiting(), bytes)
    }

    /// The leadership under which this node stamps, if it does; changes are announced.
    pub(crate) fn leading(&self) -> watch::Receiver<Option<ActiveLeadership>> {
        self.inner.sequencer.leading()
    }

    /// How far clocks are trusted.
    pub(crate) fn clock_options(&self) -> &ClockOptions {
        self.inner.sequencer.clock_options()
    }

    /// Submits `work` and waits for its answer. Only a leader takes requests.
    ///
    /// # Errors
    ///
    /// [`SubmitError`]; anything but `Unknown` means that nothing was written.
    pub async fn submit(&self, work: WriteRequest, deadline: Instant) -> Result<WriteAnswer, SubmitError> {
        self.submit_traced(work, None, deadline).await
    }

    async fn submit_traced(
        &self,
        work: WriteRequest,
        trace: Option<&SaveTrace<'_>>,
        deadline: Instant,
    ) -> Result<WriteAnswer, SubmitError> {
        if let (WriteRequest::Append(request), Some(trace)) = (&work, trace) {
            trace.enter(request.context.is_some());
        }
        if self.inner.quotas.limit(&work)
            && let Err(over) = Box::pin(self.inner.quotas.admit(&self.inner.raft, &work)).await
        {
            return Box::pin(self.refuse(work, over, deadline)).await;
        }
        if let WriteRequest::Append(request) = &work
            && request.context.is_none()
            && request.idempotency.is_some()
            && size(&work) >= LARGE_APPEND_BYTES
            && let Some(answer) = Box::pin(self.answer_repeat(request, deadline)).await?
        {
            return Ok(answer);
        }
        let _admission = if disk_space::needs_room(&work) {
            match self.inner.raft.space().admit(size(&work) as u64, deadline).await {
                Ok(admission) => Some(admission),
                Err(refusal) => return Box::pin(self.refuse_for_space(work, refusal, deadline)).await,
            }
        } else {
            None
        };
        match work {
            WriteRequest::Append(request) if request.context.is_some() => {
                self.inner.history.save(request, trace, deadline).await
            }
            WriteRequest::Append(_) | WriteRequest::Single(_) => {
                self.inner.sequencer.submit_traced(work, trace, deadline).await
            }
        }
    }

    /// The answer to a request that was not admitted. The repeat of a written save gets the answer of that save.
    async fn refuse(
        &self,
        work: WriteRequest,
        why: SubmitError,
        deadline: Instant,
    ) -> Result<WriteAnswer, SubmitError> {
        // Only a leader hears of the other disks, and knows every save.
        if self.leading().borrow().is_none() {
            return Err(SubmitError::NotLeader);
        }
        if let WriteRequest::Append(request) = work
            && request.idempotency.is_some()
            && let Some(answer) = self.look_up_key(&request, deadline).await
        {
            return Ok(answer);
        }
        Err(why)
    }

    /// Waits for the earlier attempts with the key of `request`, and returns their answer if one was written. Apply would give the
    /// same, but only after the append had crossed the links to the members again.
    async fn answer_repeat(
        &self,
        request: &AppendRequest,
        deadline: Instant,
    ) -> Result<Option<WriteAnswer>, SubmitError> {
        let _turn = self.inner.sequencer.turn_of(request, deadline).await?;
        if self.leading().borrow().is_none() {
            return Err(SubmitError::NotLeader);
        }
        Ok(self.look_up_key(request, deadline).await)
    }

    /// The answer that the idempotency key of `request` decides by itself, if any.
    async fn look_up_key(&self, request: &AppendRequest, deadline: Instant) -> Option<WriteAnswer> {
        let key_alone = AppendRequest { context: None, ..request.clone() };
        match self.inner.history.lanes.look_up(Arc::new(key_alone), deadline).await {
            Some(HistoryCheck::Recorded(outcome)) => Some(WriteAnswer::Append(outcome)),
            // The key was not looked up. The node asks again with the current schemas.
            Some(HistoryCheck::Rejected(outdated @ AppendRejection::BoundaryRecreated { .. })) => {
                Some(WriteAnswer::Append(AppendOutcome::Rejected(outdated)))
            }
            _ => None,
        }
    }

    /// Checks the context of `request` against the history by itself, for it takes long. `None`: the database cannot be read.
    ///
    /// # Errors
    ///
    /// [`SubmitError::Expired`], [`SubmitError::Stopping`].
    pub async fn check_history(
        &self,
        request: AppendRequest,
        deadline: Instant,
    ) -> Result<Option<HistoryCheck>, SubmitError> {
        Ok(self.inner.history.lanes.check_long(Arc::new(request), deadline).await?.0)
    }
}
