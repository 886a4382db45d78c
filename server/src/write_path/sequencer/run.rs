//! The sequencer's task: queues requests, assigns event ids and time under one leadership, and proposes ticks.

mod baseline;
mod completion;
mod entries;
mod quorum;

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use tidemark_raft::{
    Handle, Leadership, Progress, environment::Environment, error::ProposeError, types::LogId,
};
use tidemark_state_machine::{
    Command, Outcome,
    command::{FEATURE_LEVEL_BASELINE, Tick},
    schedule::{self, TimeEffects},
    seeded,
};
use tidemark_storage::EventId;
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};

use self::{
    entries::{Entry, has_long_tail},
    quorum::Quorum,
};
use super::{
    Options, QUEUE_ANSWERS_WITHIN, QueuedSave, SequencerStats, Submission, UnstampedCommand,
    fair_queue::FairQueue,
};
use crate::write_path::{
    clock::{ActiveLeadership, LeaderClock, monitor},
    request::{SubmitError, WriteRequest},
    save_trace::Moments,
};

/// Longest sleep of an idle sequencer.
const IDLE: Duration = Duration::from_secs(3600);

/// Between two ticks, at least: what comes due in between happens together, late by half of it on average.
const TICK_PAUSE: Duration = Duration::from_millis(3);

/// An entry that consensus refused, for it could not know whether it still leads, is proposed again after this
/// long.
const REFUSED_PAUSE: Duration = Duration::from_millis(10);

/// How often a new leader looks whether it has heard enough clocks.
const CLOCKS_LOOK: Duration = Duration::from_millis(10);

/// A leadership that does not stamp yet, because the clocks of others are to be heard first, or the state is below the baseline.
#[derive(Clone, Copy)]
struct PendingLeadership {
    term: u64,
    /// After this time it starts with the clocks that it has heard.
    until: Instant,
    /// The feature level at which the previous leader wrote.
    inherited_level: u32,
}

/// What a leadership stamps with.
pub(super) struct Stamp {
    term: u64,
    next_id: EventId,
    clock: LeaderClock,
}

impl Stamp {
    /// Later than all before it, unless another proposer moved the clock.
    pub(super) fn time_ms(&mut self) -> u64 {
        self.clock.stamp()
    }

    /// Reserves `count` ids and returns the first.
    pub(super) fn take_ids(&mut self, count: u64) -> EventId {
        let first = self.next_id;
        self.next_id = first.checked_add(count).unwrap_or(EventId::MAX);
        first
    }
}

enum EntryInFlight {
    Appends(Vec<QueuedSave>),
    Command(Box<Submission<UnstampedCommand>>),
    Tick,
}

impl EntryInFlight {
    fn saves(&self) -> usize {
        match self {
            Self::Appends(submissions) => submissions.len(),
            Self::Command(_) | Self::Tick => 0,
        }
    }

    fn note(&self, reached: impl Fn(&mut Moments)) {
        if let Self::Appends(submissions) = self {
            submissions.iter().for_each(|submission| reached(&mut submission.attempt.moments.lock()));
        }
    }
}

struct CompletedEntry {
    term: u64,
    in_entry: EntryInFlight,
    result: Result<(LogId, Outcome), ProposeError>,
}

/// What the task has in common with the handles.
pub(super) struct Shared {
    pub(super) options: Arc<Options>,
    pub(super) stats: Arc<SequencerStats>,
    /// Contexts that are being checked.
    pub(super) checks: Arc<AtomicUsize>,
    /// Where leaderships are announced.
    pub(super) leading: watch::Sender<Option<ActiveLeadership>>,
}

pub(super) struct SequencerTask {
    raft: Handle,
    environment: Environment,
    options: Arc<Options>,
    stats: Arc<SequencerStats>,
    checks: Arc<AtomicUsize>,
    leadership: watch::Receiver<Leadership>,
    inbox: mpsc::UnboundedReceiver<Submission<WriteRequest>>,
    appends: FairQueue<QueuedSave>,
    commands: FairQueue<Submission<UnstampedCommand>>,
    in_flight: FuturesUnordered<BoxFuture<'static, CompletedEntry>>,
    /// In all of those entries together.
    saves_in_flight: usize,
    /// The latest entry from the queues was a command.
    follows_command: bool,
    /// Present while this node leads and may stamp.
    stamp: Option<Stamp>,
    /// Present while it leads and waits for clocks.
    beginning: Option<PendingLeadership>,
    leading: watch::Sender<Option<ActiveLeadership>>,
    pause_until: Option<Instant>,
    /// When the oldest queued append came, for `batch_delay`.
    oldest: Option<Instant>,
    /// How far this replica is.
    progress: watch::Receiver<Progress>,
    /// There is no tick before.
    next_tick: Instant,
    /// A tick is in flight that makes more events due than a tail check should scan, so nothing may be proposed beside
    /// it.
    flooding: bool,
    /// Nothing of this leadership is applied yet. Until then, the time that leases run by stands still.
    is_fresh: bool,
    quorum: Quorum,
}

impl SequencerTask {
    pub(super) fn new(
        raft: Handle,
        environment: Environment,
        shared: Shared,
        inbox: mpsc::UnboundedReceiver<Submission<WriteRequest>>,
    ) -> Self {
        let Shared { options, stats, checks, leading } = shared;
        Self {
            leadership: raft.leadership(),
            progress: raft.progress(),
            next_tick: Instant::now(),
            flooding: false,
            is_fresh: false,
            quorum: Quorum::new(raft.clone()),
            raft,
            environment,
            options,
            stats,
            checks,
            inbox,
            appends: FairQueue::new(),
            commands: FairQueue::new(),
            in_flight: FuturesUnordered::new(),
            saves_in_flight: 0,
            follows_command: false,
            stamp: None,
            beginning: None,
            leading,
            pause_until: None,
            oldest: None,
        }
    }

    pub(super) async fn run(mut self) {
        self.follow_leadership();
        let mut received = Vec::new();
        loop {
            self.begin();
            if self.quorum.is_missing() {
                self.turn_away(&SubmitError::NoQuorum);
            }
            self.propose_what_fits().await;
            self.quorum.look(!self.in_flight.is_empty() || self.queued() > 0);
            let wake = self.next_wake();
            tokio::select! {
                Some(completed) = self.in_flight.next() => self.complete_in_flight(completed),
                count = self.inbox.recv_many(&mut received, usize::MAX) => {
                    if count == 0 {
                        return;
                    }
                    received.drain(..).for_each(|submission| self.enqueue(submission));
                }
                changed = self.leadership.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    self.follow_leadership();
                }
                () = self.quorum.answered() => {}
                () = tokio::time::sleep_until(wake) => {}
            }
            // Every entry that completed meanwhile makes room for larger batches.
            while let Some(Some(completed)) = futures::FutureExt::now_or_never(self.in_flight.next()) {
                self.complete_in_flight(completed);
            }
            self.drop_expired();
        }
    }

    fn queued(&self) -> usize {
        self.appends.len() + self.commands.len()
    }

    fn next_wake(&self) -> Instant {
        // With nothing queued there is nothing to expire: sleep until something happens.
        let idle = if self.queued() == 0 { IDLE } else { QUEUE_ANSWERS_WITHIN / 2 };
        let idle = Instant::now() + idle;
        let delayed = self.oldest.filter(|_| !self.options.batch_delay.is_zero());
        let wakes = [
            self.pause_until,
            self.beginning.map(|_| Instant::now() + CLOCKS_LOOK),
            delayed.map(|oldest| oldest + self.options.batch_delay),
            self.waits_for_checks_until(),
            self.next_moment(),
            self.quorum.next_look(),
        ];
        wakes.into_iter().flatten().fold(idle, Instant::min)
    }

    /// When the clock has to move although nothing else moves it.
    fn next_moment(&self) -> Option<Instant> {
        let stamp = self.stamp.as_ref().filter(|_| !self.quorum.is_missing())?;
        let moment_ms = self.progress.borrow().next.any_ms?;
        // The first stamp of a leadership is due at once: what leases have left runs from then on.
        let is_due = self.is_fresh && !seeded!(LeaseTimeSleeps);
        // An entry on its way takes the clock there.
        let is_coming = !self.in_flight.is_empty() && (is_due || stamp.clock.last_stamp() >= moment_ms);
        let left = if is_due { Duration::ZERO } else { stamp.clock.until(moment_ms) };
        let moment = (Instant::now() + left).max(self.next_tick);
        (!is_coming).then_some(self.pause_until.map_or(moment, |until| until.max(moment)))
    }

    /// Moves the clock, and does nothing else.
    async fn tick(&mut self) {
        let Some(mut stamp) = self.stamp.take() else { return };
        if let Some(moment_ms) = self.progress.borrow().next.any_ms {
            let late = Duration::from_millis(stamp.clock.now_ms().saturating_sub(moment_ms));
            self.stats.tick_lateness_seconds.observe(late.as_secs_f64());
        }
        let command = Command::Tick(Tick { time_ms: stamp.clock.stamp() });
        self.next_tick = Instant::now() + TICK_PAUSE;
        self.propose(&stamp, Entry::of(&command, self.raft.group_id()), EntryInFlight::Tick).await;
        self.stamp = Some(stamp);
    }

    /// Whether the next stamp makes more events due than a tail check should look at. They get a tick of their own, and
    /// contexts are checked again after it.
    async fn makes_flood(&mut self) -> bool {
        let Some(stamp) = &self.stamp else { return false };
        let progress = *self.progress.borrow();
        let has_come = |due_ms| stamp.clock.until(due_ms).is_zero();
        if !progress.next.due_ms.is_some_and(has_come) {
            return false;
        }
        let (db, until_ms) = (self.raft.database(), stamp.clock.now_ms());
        let counting = move || schedule::due_between(&*db, progress.clock_ms, until_ms);
        // What cannot be read stops the node where it is applied.
        self.environment.blocking(counting).await.is_ok_and(|count| count >= TimeEffects::COUNTED_MAX)
    }

    fn follow_leadership(&mut self) {
        let leadership = *self.leadership.borrow_and_update();
        match leadership {
            Leadership::Ready { term } => {
                let stamps = self.stamp.as_ref().is_some_and(|stamp| stamp.term == term);
                if !stamps && self.beginning.is_none_or(|beginning| beginning.term != term) {
                    self.retire();
                    let until = Instant::now() + self.options.clock.patience;
                    let inherited_level = self.progress.borrow().feature_level;
                    self.beginning = Some(PendingLeadership { term, until, inherited_level });
                    if inherited_level < FEATURE_LEVEL_BASELINE {
                        self.environment.executor.spawn(Box::pin(baseline::raise(self.raft.clone(), term)));
                    }
                }
            }
            Leadership::Preparing => self.retire(),
            Leadership::Following { .. } | Leadership::Unknown => {
                self.retire();
                self.turn_away(&SubmitError::NotLeader);
            }
        }
    }

    /// Stamps nothing any more.
    fn retire(&mut self) {
        (self.stamp, self.beginning) = (None, None);
        self.quorum.forget();
        self.leading.send_if_modified(|leading| leading.take().is_some());
    }

    /// Begins to stamp as soon as the clocks of a majority say whether this node's own one is right, or that takes too long.
    /// It never begins below the baseline.
    fn begin(&mut self) {
        let Some(PendingLeadership { term, until, inherited_level }) = self.beginning else { return };
        if self.progress.borrow().feature_level < FEATURE_LEVEL_BASELINE {
            return;
        }
        let (clocks, options) = (self.raft.clocks(), &self.options.clock);
        if !clocks.agree(options.offset_max_ms()) && Instant::now() < until {
            return;
        }
        // The blank entry of this term is applied: nothing of earlier leaders can come after it.
        let progress = *self.progress.borrow();
        let last_id = EventId::new(progress.last_event_id).unwrap_or(EventId::MAX);
        let mut next_id = last_id.checked_add(1).unwrap_or(EventId::MAX);
        if seeded!(IdsBehind) {
            next_id = EventId::new(last_id.get().saturating_sub(2).max(1)).unwrap_or(EventId::MAX);
        }
        let clock =
            LeaderClock::start(Arc::clone(&self.environment.clock), progress.clock_ms, &clocks, options);
        let may_remove = monitor::is_plausible(clock.last_stamp(), progress.clock_ms, &clocks)
            || clocks.is_alone() && options.is_trusted_alone;
        if !may_remove {
            let last_entry_ms = progress.clock_ms;
            let advice = if clocks.is_alone() { "; if the clock is right, restart the node" } else { "" };
            tracing::warn!(
                now_ms = clock.last_stamp(),
                last_entry_ms,
                "the last entry is long ago: what has expired is hidden but not removed until \
                 others confirm the time{advice}"
            );
        }
        tracing::info!(term, next_event_id = next_id.get(), "leading");
        self.leading.send_replace(Some(ActiveLeadership {
            term,
            clock: clock.clone(),
            began_with: Progress { feature_level: inherited_level, ..progress },
            may_remove,
        }));
        self.stamp = Some(Stamp { term, next_id, clock });
        (self.beginning, self.pause_until) = (None, None);
        self.is_fresh = true;
    }

    fn turn_away(&mut self, why: &SubmitError) {
        while let Some(submission) = self.appends.pop() {
            submission.answer(Err(why.clone()));
        }
        while let Some(submission) = self.commands.pop() {
            submission.answer(Err(why.clone()));
        }
        self.oldest = None;
    }

    fn enqueue(&mut self, submission: Submission<WriteRequest>) {
        let leads = !matches!(*self.leadership.borrow(), Leadership::Following { .. } | Leadership::Unknown);
        if !leads {
            submission.answer(Err(SubmitError::NotLeader));
            return;
        }
        let Submission { work, queued_at, attempt } = submission;
        match work {
            WriteRequest::Append(work) => self.enqueue_append(Submission { work, queued_at, attempt }),
            WriteRequest::Single(work) => self.commands.push_back(0, Submission { work, queued_at, attempt }),
        }
    }

    fn enqueue_append(&mut self, submission: QueuedSave) {
        let (lane, place) = (submission.work.boundary.0, submission.attempt.place);
        // A save that keeps its place is judged here, and not again when its turn comes. Only saves that were admitted with
        // it are ahead of it in its boundary, and the events of other boundaries do not lengthen its tail.
        let checked = place.and(submission.work.checked.as_ref());
        if checked.is_some_and(|checked| has_long_tail(checked, &self.progress.borrow())) {
            return self.check_again(submission);
        }
        self.oldest.get_or_insert_with(Instant::now);
        let stays_ahead = |other: &QueuedSave| other.attempt.place.is_some() && other.attempt.place <= place;
        match place {
            Some(_) => self.appends.insert(lane, submission, stays_ahead),
            None => self.appends.push_back(lane, submission),
        }
    }

    fn check_again<W>(&self, submission: Submission<W>) {
        self.stats.repeated_checks.fetch_add(1, Relaxed);
        submission.answer(Err(SubmitError::TailTooLong));
    }

    fn drop_expired(&mut self) {
        let now = Instant::now();
        // The oldest request is first in its lane; deadlines differ little, so looking at fronts suffices to answer all
        // of them within a turn of the queue.
        while self.appends.peek().is_some_and(|front| front.attempt.is_given_up(now)) {
            let submission = self.appends.pop().expect("it was just looked at");
            submission.answer(Err(SubmitError::Expired));
        }
        while self.commands.peek().is_some_and(|front| front.attempt.is_given_up(now)) {
            let submission = self.commands.pop().expect("it was just looked at");
            submission.answer(Err(SubmitError::Expired));
        }
        if self.appends.is_empty() {
            self.oldest = None;
        }
    }
}

#[cfg(test)]
mod tests;
