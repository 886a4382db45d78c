//! Group commit: turns queued requests into entries, one after another, under one leadership.
//!
//! One task submits all stamped proposals, in stamp order: it alone assigns event ids and time. It drains whatever
//! is queued into one entry, without a timer, and keeps several entries in flight; while they are on their way
//! the queue grows, so batches get larger exactly when they need to.

mod attempt;
pub(super) mod fair_queue;
pub(crate) mod feature_levels;
mod repeats;
mod run;
mod unstamped_command;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use tidemark_proto::UnknownCause;
use tidemark_raft::{Handle, environment::Environment};
use tidemark_state_machine::command::{AppendRequest, EventToAppend};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch},
    time::Instant,
};

use self::{
    attempt::{Room, Waiting},
    repeats::{AttemptsByKey, Turn},
    run::{SequencerTask, Shared},
};
use super::{
    SaveTrace,
    clock::{ActiveLeadership, ClockOptions, monitor},
    request::{SubmitError, WriteAnswer, WriteRequest},
};
use crate::telemetry::durations::seconds;

pub(super) use self::attempt::{Attempt, AttemptResult};
pub use self::unstamped_command::UnstampedCommand;

/// A save whose context was checked more than this number of events ago is checked again before it is proposed: apply
/// looks at everything since then. What is in flight comes on top, so the bound counts only what can be looked at
/// outside.
const TAIL_EVENTS_MAX: u32 = 4_096;

/// Bounds of the queue and of entries; see `limits` and `sequencer` in the configuration.
#[derive(Clone, Debug)]
pub struct Options {
    /// Requests that wait. As many again may be on their way to the queue, such as those in the history check.
    pub queue_requests: usize,
    /// Bytes of requests that wait or are in flight.
    pub queue_bytes: usize,
    /// Requests in one entry.
    pub entry_requests: usize,
    /// Events in one entry, unless one request has more.
    pub entry_events: usize,
    /// Bytes in one entry, unless one request has more.
    pub entry_bytes: usize,
    /// Bytes of an encoded entry, in any case.
    pub max_entry_bytes: u64,
    /// How long an entry waits for more requests; zero: not at all.
    pub batch_delay: Duration,
    /// Entries that are proposed and not yet applied.
    pub entries_in_flight: usize,
    /// When the outcome of an entry in flight is reported as unknown.
    pub flush_timeout: Duration,
    /// How far clocks are trusted.
    pub clock: ClockOptions,
}

/// Figures of the sequencer since the start, for metrics.
#[derive(Debug)]
pub struct SequencerStats {
    /// Saves and commands whose conditions were sent back to be checked again, because their tail had grown too long.
    pub(crate) repeated_checks: AtomicU64,
    /// Entries proposed.
    pub entries: AtomicU64,
    /// Requests in them.
    pub requests: AtomicU64,
    /// Events in them.
    pub events: AtomicU64,
    /// Saves in each entry that has some.
    pub entry_saves: Histogram,
    /// The longest wait among the saves of each entry, in seconds.
    pub queue_seconds: Histogram,
    /// From the proposal of an entry until it is applied here, in seconds.
    pub entry_seconds: Histogram,
    /// How late the clock was moved when only time changed something, in seconds.
    pub tick_lateness_seconds: Histogram,
}

impl Default for SequencerStats {
    fn default() -> Self {
        Self {
            repeated_checks: AtomicU64::default(),
            entries: AtomicU64::default(),
            requests: AtomicU64::default(),
            events: AtomicU64::default(),
            entry_saves: Histogram::new(exponential_buckets(1.0, 2.0, 11)),
            queue_seconds: seconds(),
            entry_seconds: seconds(),
            tick_lateness_seconds: seconds(),
        }
    }
}

/// Counts a history check as long as it lasts. The next entry waits a moment for it.
pub(super) struct Checking(Arc<AtomicUsize>);

impl Drop for Checking {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

struct Submission<W> {
    work: W,
    queued_at: Instant,
    attempt: Attempt,
}

impl<W> Submission<W> {
    fn answer(self, answer: Result<WriteAnswer, SubmitError>) {
        self.attempt.tell(AttemptResult::Answered(answer));
    }
}

type QueuedSave = Submission<Arc<AppendRequest>>;

/// A cheap, cloneable handle to the sequencer.
#[derive(Clone)]
pub struct Sequencer {
    /// Bounded by `slots` and `bytes`.
    queue: mpsc::UnboundedSender<Submission<WriteRequest>>,
    slots: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
    repeats: Arc<AttemptsByKey>,
    options: Arc<Options>,
    stats: Arc<SequencerStats>,
    /// Contexts that are being checked.
    checks: Arc<AtomicUsize>,
    leading: watch::Receiver<Option<ActiveLeadership>>,
}

impl Options {
    fn slots(&self) -> usize {
        self.queue_requests.saturating_mul(2).min(Semaphore::MAX_PERMITS)
    }
}

pub(super) fn append_size(request: &AppendRequest) -> usize {
    let context = request.context.as_ref().map_or(0, |context| context.encoded().len());
    let event = |event: &EventToAppend| {
        let fire_if = event.fire_if.as_ref().map_or(0, |fire_if| fire_if.encoded().len());
        event.stored.len() + fire_if + 32
    };
    request.events.iter().map(event).sum::<usize>() + context + 64
}

pub(super) fn size(work: &WriteRequest) -> usize {
    match work {
        WriteRequest::Append(request) => append_size(request),
        WriteRequest::Single(single) => single.size(),
    }
}

impl Sequencer {
    /// Starts the sequencer of the group of `raft`.
    pub fn start(raft: Handle, environment: &Environment, options: Options) -> Self {
        let (queue, inbox) = mpsc::unbounded_channel();
        let options = Arc::new(options);
        let stats = Arc::new(SequencerStats::default());
        let checks = Arc::<AtomicUsize>::default();
        let (leading, is_leading) = watch::channel(None);
        monitor::start(raft.clone(), environment, options.clock.clone(), leading.clone());
        let shared = Shared {
            options: Arc::clone(&options),
            stats: Arc::clone(&stats),
            checks: Arc::clone(&checks),
            leading,
        };
        let run = SequencerTask::new(raft, environment.clone(), shared, inbox);
        environment.executor.spawn(Box::pin(run.run()));
        let [slots, bytes] = [options.slots(), options.queue_bytes].map(Semaphore::new).map(Arc::new);
        Self { queue, slots, bytes, repeats: Arc::default(), options, stats, checks, leading: is_leading }
    }

    /// How many events fill the entries in flight, and at least the longest tail.
    pub(super) fn pipeline_events(&self) -> u32 {
        let in_flight = self.options.entry_events.saturating_mul(self.options.entries_in_flight);
        u32::try_from(in_flight).unwrap_or(u32::MAX).max(TAIL_EVENTS_MAX)
    }

    /// Counters since the start.
    pub fn stats(&self) -> &SequencerStats {
        &self.stats
    }

    /// Requests that wait for an entry, and the bytes of those that wait or are in flight.
    pub(crate) fn queue(&self) -> (usize, usize) {
        let requests = self.options.slots() - self.slots.available_permits();
        (requests, self.options.queue_bytes - self.bytes.available_permits())
    }

    /// The leadership under which this node stamps, if it does; changes are announced.
    pub(crate) fn leading(&self) -> watch::Receiver<Option<ActiveLeadership>> {
        self.leading.clone()
    }

    /// How far clocks are trusted.
    pub(crate) fn clock_options(&self) -> &ClockOptions {
        &self.options.clock
    }

    /// Submits `work` and waits for its answer. Only a leader takes requests.
    ///
    /// # Errors
    ///
    /// [`SubmitError`]; anything but `Unknown` means that nothing was written.
    pub async fn submit(&self, work: WriteRequest, deadline: Instant) -> Result<WriteAnswer, SubmitError> {
        self.submit_traced(work, None, deadline).await
    }

    pub(super) async fn submit_traced(
        &self,
        work: WriteRequest,
        trace: Option<&SaveTrace<'_>>,
        deadline: Instant,
    ) -> Result<WriteAnswer, SubmitError> {
        let mut turn = match &work {
            WriteRequest::Append(request) => self.turn_of(request, deadline).await?,
            WriteRequest::Single(_) => None,
        };
        let (attempt, waiting) = self.attempt(size(&work), None, &mut turn, deadline).await?;
        self.send(work, attempt);
        match waiting.answer(trace).await.0 {
            AttemptResult::Answered(answer) => answer,
            AttemptResult::Checked(_) => unreachable!("the history check never had this attempt"),
        }
    }

    /// Waits for the earlier attempts with the idempotency key of `request`. While one lasts, the outcome is unknown.
    pub(super) async fn turn_of(
        &self,
        request: &AppendRequest,
        deadline: Instant,
    ) -> Result<Option<Turn>, SubmitError> {
        let Some(idempotency) = request.idempotency else { return Ok(None) };
        let turn = self.repeats.enter((request.boundary.0, idempotency.key_hash), deadline).await;
        turn.map(Some).ok_or(SubmitError::Unknown(UnknownCause::Deadline))
    }

    /// Waits for room in the queue, and begins an attempt that takes `turn` along. A save that keeps its `place` needs no slot.
    pub(super) async fn attempt(
        &self,
        bytes: usize,
        place: Option<Instant>,
        turn: &mut Option<Turn>,
        deadline: Instant,
    ) -> Result<(Attempt, Waiting), SubmitError> {
        let Options { queue_bytes, queue_requests, .. } = *self.options;
        // A request larger than the whole budget may still pass, alone.
        let budget = acquire(&self.bytes, bytes.min(queue_bytes), deadline).await;
        let budget = budget.ok_or_else(|| full("queue_bytes", queue_bytes, bytes))?;
        let slot = acquire(&self.slots, usize::from(place.is_none()), deadline).await;
        let slot = slot.ok_or_else(|| full("queue_requests", queue_requests, 1))?;
        Ok(Attempt::new(Room { bytes, _budget: budget, slot: Some(slot) }, place, turn.take(), deadline))
    }

    pub(super) fn checking(&self) -> Checking {
        self.checks.fetch_add(1, Relaxed);
        Checking(Arc::clone(&self.checks))
    }

    /// Queues a request. The context of a save must have been checked.
    pub(super) fn send(&self, work: WriteRequest, attempt: Attempt) {
        let now = Instant::now();
        attempt.moments.lock().queued = Some(now);
        let queued_at = attempt.place.unwrap_or(now);
        if let Err(unsent) = self.queue.send(Submission { work, queued_at, attempt }) {
            unsent.0.answer(Err(SubmitError::Stopping));
        }
    }
}

/// Takes `count` permits in order of arrival, unless `deadline` comes first.
pub(super) async fn acquire(
    from: &Arc<Semaphore>,
    count: usize,
    deadline: Instant,
) -> Option<OwnedSemaphorePermit> {
    let count = u32::try_from(count).unwrap_or(u32::MAX);
    // This overtakes nobody: who waits holds all permits that become free.
    if let Ok(permit) = Arc::clone(from).try_acquire_many_owned(count) {
        return Some(permit);
    }
    Box::pin(tokio::time::timeout_at(deadline, Arc::clone(from).acquire_many_owned(count))).await.ok()?.ok()
}

fn full(limit: &'static str, maximum: usize, more: usize) -> SubmitError {
    SubmitError::QueueFull { limit, maximum: maximum as u64, actual: (maximum + more) as u64 }
}

/// Queued requests that are past their deadlines are answered at least this often.
const QUEUE_ANSWERS_WITHIN: Duration = Duration::from_millis(100);
