//! Group commit: turns queued requests into entries, one after another, under one leadership.
//!
//! One task submits all stamped proposals, in stamp order: it alone assigns event ids and time. It drains whatever
//! is queued into one entry, without a timer, and keeps several entries in flight; while they are on their way
//! the queue grows, so batches get larger exactly when they need to.

pub(super) mod fair_queue;
pub(crate) mod feature_levels;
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
use tidemark_state_machine::{
    CheckedHistory,
    command::{AppendRequest, EventToAppend},
    read::HistoryCheck,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch},
    time::Instant,
};

use self::run::{SequencerTask, Shared};
use super::{
    clock::{ActiveLeadership, ClockOptions, monitor},
    history_check::{Attempt, AttemptResult},
    request::{SubmitError, WriteAnswer, WriteRequest},
};
use crate::telemetry::durations::seconds;

pub use self::unstamped_command::UnstampedCommand;

/// A save whose context was checked more than this number of events ago is checked again before it is proposed: apply
/// looks at everything since then. What is in flight comes on top, so the bound counts only what can be looked at
/// outside.
const TAIL_EVENTS_MAX: u32 = 4_096;

/// Bounds of the queue and of entries; see `limits` and `sequencer` in the configuration.
#[derive(Clone, Debug)]
pub struct Options {
    /// Requests that wait.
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
    /// Requests that the sequencer has taken and not yet proposed.
    queued: AtomicUsize,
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
            queued: AtomicUsize::default(),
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

/// Who waits for an answer.
enum Reply {
    Caller(oneshot::Sender<Result<WriteAnswer, SubmitError>>),
    /// The caller of a save whose context was checked on its way here.
    Checked(Attempt),
}

impl Reply {
    /// The caller may have gone away.
    fn send(self, answer: Result<WriteAnswer, SubmitError>) {
        match self {
            Self::Caller(caller) => drop(caller.send(answer)),
            Self::Checked(attempt) => attempt.tell(AttemptResult::Answered(answer)),
        }
    }

    fn is_closed(&self) -> bool {
        match self {
            Self::Caller(caller) => caller.is_closed(),
            Self::Checked(attempt) => attempt.is_given_up(),
        }
    }
}

/// A part of the byte budget.
struct QueueShare {
    bytes: usize,
    permit: OwnedSemaphorePermit,
}

/// Room for a save whose context is being checked. The next entry waits a moment for it.
pub(super) struct Reserved {
    room: QueueShare,
    /// See [`Sequencer::submit_at`].
    place: Option<Instant>,
    _checking: Checking,
}

/// Counts a check as long as it lasts.
struct Checking(Arc<AtomicUsize>);

impl Checking {
    fn begin(checks: &Arc<AtomicUsize>) -> Self {
        checks.fetch_add(1, Relaxed);
        Self(Arc::clone(checks))
    }
}

impl Drop for Checking {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

struct Submission<W> {
    work: W,
    bytes: usize,
    deadline: Instant,
    queued_at: Instant,
    /// It was checked again, and has its earlier place in the queue.
    keeps_place: bool,
    reply: Reply,
    /// Holds its part of the byte budget until the answer is there.
    _permit: OwnedSemaphorePermit,
}

impl<W> Submission<W> {
    fn new(work: W, room: QueueShare, place: Option<Instant>, deadline: Instant, reply: Reply) -> Self {
        let (queued_at, keeps_place) = (place.unwrap_or_else(Instant::now), place.is_some());
        Self { work, bytes: room.bytes, deadline, queued_at, keeps_place, reply, _permit: room.permit }
    }

    fn replace_work<V>(self, work: V) -> (W, Submission<V>) {
        let Self { bytes, deadline, queued_at, keeps_place, reply, _permit, .. } = self;
        (self.work, Submission { work, bytes, deadline, queued_at, keeps_place, reply, _permit })
    }
}

type QueuedSave = Submission<Arc<AppendRequest>>;

/// A cheap, cloneable handle to the sequencer.
#[derive(Clone)]
pub struct Sequencer {
    queue: mpsc::Sender<Submission<WriteRequest>>,
    /// For saves that keep their place, which must not wait behind a full queue. The byte budget bounds it.
    returning: mpsc::UnboundedSender<Submission<WriteRequest>>,
    bytes: Arc<Semaphore>,
    options: Arc<Options>,
    stats: Arc<SequencerStats>,
    /// Contexts that are being checked.
    checks: Arc<AtomicUsize>,
    leading: watch::Receiver<Option<ActiveLeadership>>,
}

fn append_size(request: &AppendRequest) -> usize {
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
        let (queue, inbox) = mpsc::channel(options.queue_requests);
        let (returning, returned) = mpsc::unbounded_channel();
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
        environment.executor.spawn(Box::pin(run.run(returned)));
        let bytes = Arc::new(Semaphore::new(options.queue_bytes));
        Self { queue, returning, bytes, options, stats, checks, leading: is_leading }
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
        let arriving = self.queue.max_capacity() - self.queue.capacity();
        let bytes = self.options.queue_bytes - self.bytes.available_permits();
        (self.stats.queued.load(Relaxed) + arriving, bytes)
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
        self.submit_at(work, None, deadline).await
    }

    /// As [`submit`](Self::submit). A save that was checked again gives the time of its arrival as its `place`, and goes ahead
    /// of the later saves of its boundary.
    pub(super) async fn submit_at(
        &self,
        work: WriteRequest,
        place: Option<Instant>,
        deadline: Instant,
    ) -> Result<WriteAnswer, SubmitError> {
        let room = self.reserve(size(&work), deadline).await?;
        let (reply, answer) = oneshot::channel();
        let slot = match place.is_none().then(|| self.queue.try_reserve()).transpose() {
            Ok(slot) => slot,
            Err(_) => Box::pin(tokio::time::timeout_at(deadline, self.queue.reserve()))
                .await
                .map_err(|_| self.full("queue_requests", self.options.queue_requests, 1))?
                .map(Some)
                .map_err(|_| SubmitError::Stopping)?,
        };
        self.send(slot, Submission::new(work, room, place, deadline, Reply::Caller(reply)));
        // The queue answers at the deadline; an entry in flight answers late or never.
        match tokio::time::timeout_at(deadline + QUEUE_ANSWERS_WITHIN, answer).await {
            Ok(answer) => answer.unwrap_or(Err(SubmitError::Unknown(UnknownCause::Stopping))),
            Err(_) => Err(SubmitError::Unknown(UnknownCause::Deadline)),
        }
    }

    /// Waits for the part of the byte budget that `request` takes.
    pub(super) async fn reserve_for(
        &self,
        request: &AppendRequest,
        place: Option<Instant>,
        deadline: Instant,
    ) -> Result<Reserved, SubmitError> {
        let room = self.reserve(append_size(request), deadline).await?;
        Ok(Reserved { room, place, _checking: Checking::begin(&self.checks) })
    }

    async fn reserve(&self, bytes: usize, deadline: Instant) -> Result<QueueShare, SubmitError> {
        // A request larger than the whole budget may still pass, alone.
        let budget = u32::try_from(bytes.min(self.options.queue_bytes)).unwrap_or(u32::MAX);
        // This overtakes nobody: who waits holds all permits that become free.
        if let Ok(permit) = Arc::clone(&self.bytes).try_acquire_many_owned(budget) {
            return Ok(QueueShare { bytes, permit });
        }
        let permit = Arc::clone(&self.bytes).acquire_many_owned(budget);
        match Box::pin(tokio::time::timeout_at(deadline, permit)).await {
            Ok(permit) => Ok(QueueShare { bytes, permit: permit.map_err(|_| SubmitError::Stopping)? }),
            Err(_) => Err(self.full("queue_bytes", self.options.queue_bytes, bytes)),
        }
    }

    /// Queues a save whose context holds. If the queue is full, its caller is told, and waits for room.
    pub(super) fn queue_checked(
        &self,
        request: &AppendRequest,
        checked: CheckedHistory,
        reserved: Reserved,
        attempt: Attempt,
    ) {
        let Ok(slot) = reserved.place.is_none().then(|| self.queue.try_reserve()).transpose() else {
            return attempt.tell(AttemptResult::Checked(HistoryCheck::Holds(checked)));
        };
        attempt.queued();
        let request = AppendRequest { checked: Some(checked), ..request.clone() };
        let (work, deadline) = (WriteRequest::Append(Arc::new(request)), attempt.deadline());
        self.send(
            slot,
            Submission::new(work, reserved.room, reserved.place, deadline, Reply::Checked(attempt)),
        );
    }

    /// A save that keeps its place needs no `slot`.
    fn send(
        &self,
        slot: Option<mpsc::Permit<'_, Submission<WriteRequest>>>,
        submission: Submission<WriteRequest>,
    ) {
        if let Some(slot) = slot {
            slot.send(submission);
        } else if let Err(unsent) = self.returning.send(submission) {
            unsent.0.reply.send(Err(SubmitError::Stopping));
        }
    }

    fn full(&self, limit: &'static str, maximum: usize, more: usize) -> SubmitError {
        SubmitError::QueueFull { limit, maximum: maximum as u64, actual: (maximum + more) as u64 }
    }
}

/// Queued requests that are past their deadlines are answered at least this often.
pub(super) const QUEUE_ANSWERS_WITHIN: Duration = Duration::from_millis(100);

/// Boundary hash and key hash.
pub(super) type IdempotencyKey = (u64, [u8; 16]);

/// The key that `request` may be repeated under.
pub(super) fn idempotency_key(request: &AppendRequest) -> Option<IdempotencyKey> {
    request.idempotency.map(|idempotency| (request.boundary.0, idempotency.key_hash))
}
