//! The loop of a worker: receives events, runs handlers and settles the results.
//!
//! The loop owns all state. Each handler runs in its own task, and the loop settles its result while others run.

use std::collections::{HashMap, VecDeque};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tidemark_proto::v1;
use tidemark_proto::v1::settle_request::Verdict;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until, timeout_at};
use tracing::Instrument;

use crate::consumer::Consumer;
use crate::delivery::{Delivery, SettleError, Settled};
use crate::error::Error;
use crate::spans::{mark_failed, process_span};
use crate::worker::{NotDone, Summary, Work};

/// With more verdicts in flight than this, the worker takes no new events, so that it does not swamp a slow cluster.
const SETTLING_MAX: usize = 4096;

/// The worker remembers at most this many handled events whose acknowledgement is not confirmed.
const REMEMBERED_MAX: usize = 1024;

/// Caps the pause between timeout checks, so that a huge acknowledgement timeout cannot overflow the clock.
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(3600);

/// How long to wait for the confirmation of events that are returned at shutdown.
const GIVE_BACK_TIMEOUT: Duration = Duration::from_secs(5);

/// An event, whichever delivery brought it: the life of its group, and its position.
type Key = ((u64, u64), v1::Position);

struct EventInProgress {
    /// The latest one.
    delivery: Delivery,
    /// When its acknowledgement timeout started.
    since: Instant,
    handler: AbortHandle,
}

/// What is being settled, and how that ended.
struct Outcome {
    key: Key,
    about: VerdictKind,
    result: Result<Settled, SettleError>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum VerdictKind {
    Success,
    Failure,
    Parking,
    GivingBack,
    MoreTime,
}

/// What happens to events that arrive.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Intake {
    Handles,
    GivesBack,
    /// None arrive any more.
    Over,
}

/// The state of a running worker.
pub(crate) struct WorkerLoop<F> {
    consumer: Consumer,
    handler: Arc<F>,
    concurrency: usize,
    /// Events that may still be begun.
    left: u64,
    intake: Intake,
    handlers: JoinSet<(Key, Result<(), NotDone>)>,
    /// One for each handler.
    in_progress: HashMap<Key, EventInProgress>,
    /// When to check for deliveries that need an extension.
    next_check: Instant,
    settling: FuturesUnordered<BoxFuture<'static, Outcome>>,
    /// Handled with success, and not known to be acknowledged; the oldest first.
    done: VecDeque<Key>,
    summary: Summary,
}

impl<F, H> WorkerLoop<F>
where
    F: Fn(Work) -> H + Send + Sync + 'static,
    H: Future<Output = Result<(), NotDone>> + Send + 'static,
{
    pub(crate) fn new(consumer: Consumer, handler: F, concurrency: usize, limit: u64) -> Self {
        Self {
            consumer,
            handler: Arc::new(handler),
            concurrency,
            left: limit,
            intake: Intake::Handles,
            handlers: JoinSet::new(),
            in_progress: HashMap::new(),
            next_check: Instant::now(),
            settling: FuturesUnordered::new(),
            done: VecDeque::new(),
            summary: Summary::default(),
        }
    }

    /// Handles events until it is told to stop, reaches its limit, or the consumer fails permanently.
    pub(crate) async fn work(&mut self, mut stop: BoxFuture<'static, ()>) -> Result<(), Error> {
        while self.intake == Intake::Handles && (self.left > 0 || !self.in_progress.is_empty()) {
            self.ask_for_more();
            tokio::select! {
                biased;
                () = &mut stop => break,
                stepped = self.step() => stepped?,
            }
        }
        Ok(())
    }

    /// Finishes the events in progress, and returns to the group those that miss the deadline.
    pub(crate) async fn finish(mut self, until: Instant) -> Summary {
        self.stop_taking();
        let finishing = async {
            while !self.in_progress.is_empty() || !self.settling.is_empty() {
                // Without a consumer nothing more can be settled, and handlers are finished all the same.
                let _ = self.step().await;
            }
        };
        if timeout_at(until, finishing).await.is_err() {
            self.abandon().await;
        }
        if self.consumer.is_ordered() {
            // The end of the stream would not give back the events that are still on their way here.
            let _ = timeout_at(Instant::now() + GIVE_BACK_TIMEOUT, self.consumer.stop()).await;
        }
        self.summary
    }

    /// Cancels the handlers, and gives their events back. In an ordered group it keeps those whose handlers do not end: they time out.
    async fn abandon(&mut self) {
        while let Some(finished) = self.handlers.try_join_next() {
            self.settle(finished);
        }
        self.handlers.abort_all();
        if self.consumer.is_ordered() {
            let ending = async { while self.handlers.join_next().await.is_some() {} };
            let _ = timeout_at(Instant::now() + GIVE_BACK_TIMEOUT, ending).await;
        }
        for (key, EventInProgress { delivery, handler, .. }) in std::mem::take(&mut self.in_progress) {
            if handler.is_finished() || !delivery.is_ordered() {
                self.give_back(key, delivery);
            }
        }
        let confirming = async {
            while let Some(outcome) = self.settling.next().await {
                self.count(outcome);
            }
        };
        if timeout_at(Instant::now() + GIVE_BACK_TIMEOUT, confirming).await.is_err() {
            // With the stream everything ends that still waits for an answer.
            self.consumer.close();
            while let Some(outcome) = self.settling.next().await {
                self.count(outcome);
            }
        }
    }

    fn stop_taking(&mut self) {
        if self.intake == Intake::Handles {
            self.intake = Intake::GivesBack;
        }
    }

    /// As much credit as there are idle handlers, so that no event waits here while another consumer is idle.
    fn ask_for_more(&self) {
        if self.settling.len() >= SETTLING_MAX {
            return;
        }
        let idle = self.concurrency.saturating_sub(self.in_progress.len());
        let wanted =
            u32::try_from(self.left).unwrap_or(u32::MAX).min(u32::try_from(idle).unwrap_or(u32::MAX));
        let credit = self.consumer.credit();
        if wanted > credit {
            self.consumer.add_credit(wanted - credit);
        }
    }

    /// Does whatever is next. Dropping the future loses nothing.
    async fn step(&mut self) -> Result<(), Error> {
        tokio::select! {
            biased;
            () = sleep_until(self.next_check), if !self.in_progress.is_empty() => self.extend(),
            Some(finished) = self.handlers.join_next() => self.settle(finished),
            Some(outcome) = self.settling.next() => self.count(outcome),
            taken = self.consumer.next(), if self.intake != Intake::Over => match taken {
                Ok(delivery) => self.take(delivery),
                Err(Error::Unavailable { last }) if self.consumer.was_started() => {
                    tracing::warn!(last = last.as_ref().map(tracing::field::display), "no node serves this worker; it goes on trying");
                }
                Err(error) => {
                    self.intake = Intake::Over;
                    return Err(error);
                }
            },
        }
        Ok(())
    }

    fn take(&mut self, delivery: Delivery) {
        let key = (delivery.group_life(), delivery.event.position.unwrap_or_default());
        let since = Instant::now();
        if self.done.contains(&key) {
            // Its acknowledgement was lost with a stream, or came too late.
            self.send(key, VerdictKind::Success, delivery, Verdict::Ack(v1::Ack {}));
        } else if let Some(in_progress) = self.in_progress.get_mut(&key) {
            // The handler of an earlier delivery still runs; its result settles this one.
            in_progress.delivery = delivery;
            in_progress.since = since;
        } else if delivery.is_carried_over {
            // It was lost with the stream, or its failure was. It comes again, with its data.
            let again = Verdict::Nack(v1::Nack { keeps_attempt: true, ..Default::default() });
            self.send(key, VerdictKind::MoreTime, delivery, again);
        } else if self.intake == Intake::GivesBack {
            self.give_back(key, delivery);
        } else {
            if self.in_progress.is_empty() {
                self.next_check = since + check_interval(&delivery);
            }
            self.left -= 1;
            let span = process_span([&delivery.event]);
            let work = Work { event: delivery.event.clone(), attempt: delivery.attempt };
            let handler = self.handler.clone();
            let handler = self.handlers.spawn(async move {
                // Within the task, because the handler may panic before it returns a future.
                let handling = async move { handler(work).await }.instrument(span.clone());
                let handled = AssertUnwindSafe(handling).catch_unwind().await;
                if !matches!(handled, Ok(Ok(()))) {
                    mark_failed(&span);
                }
                (key, handled.unwrap_or_else(|panic| Err(panicked(panic.as_ref()))))
            });
            self.in_progress.insert(key, EventInProgress { delivery, since, handler });
        }
    }

    fn settle(&mut self, finished: Result<(Key, Result<(), NotDone>), tokio::task::JoinError>) {
        // `finish` returns the events of the tasks that it aborts.
        let Ok((key, handled)) = finished else { return };
        let Some(EventInProgress { delivery, .. }) = self.in_progress.remove(&key) else { return };
        match handled {
            Ok(()) => {
                self.done.push_back(key);
                if self.done.len() > REMEMBERED_MAX {
                    self.done.pop_front();
                }
                self.send(key, VerdictKind::Success, delivery, Verdict::Ack(v1::Ack {}));
            }
            Err(NotDone(Verdict::Release(_))) => {
                self.stop_taking();
                self.give_back(key, delivery);
            }
            // The handler has not tried the event, so it does not count against the limit.
            Err(NotDone(verdict @ Verdict::Nack(v1::Nack { keeps_attempt: true, backs_off: false, .. }))) => {
                self.left += 1;
                self.send(key, VerdictKind::GivingBack, delivery, verdict)
            }
            Err(NotDone(verdict @ Verdict::Park(_))) => {
                self.send(key, VerdictKind::Parking, delivery, verdict)
            }
            Err(NotDone(verdict)) => self.send(key, VerdictKind::Failure, delivery, verdict),
        }
    }

    fn give_back(&mut self, key: Key, delivery: Delivery) {
        let verdict = delivery.release_verdict();
        self.send(key, VerdictKind::GivingBack, delivery, verdict);
    }

    fn send(&self, key: Key, about: VerdictKind, delivery: Delivery, verdict: Verdict) {
        let settled = async move { Outcome { key, about, result: delivery.settle(verdict).await } };
        self.settling.push(settled.boxed());
    }

    /// Extends deliveries well before their acknowledgement timeout.
    fn extend(&mut self) {
        let now = Instant::now();
        let mut next_look = None;
        let mut late = Vec::new();
        for (key, in_progress) in &mut self.in_progress {
            let pause = check_interval(&in_progress.delivery);
            next_look = Some(now + pause);
            if now >= in_progress.since + pause {
                in_progress.since = now;
                late.push((*key, in_progress.delivery.clone()));
            }
        }
        for (key, delivery) in late {
            self.send(key, VerdictKind::MoreTime, delivery, Verdict::Extend(v1::Extend {}));
        }
        self.next_check = next_look.unwrap_or(now);
    }

    fn count(&mut self, Outcome { key, about, result }: Outcome) {
        match (about, result) {
            (VerdictKind::Success, Ok(settled)) => {
                // Close to the front: acknowledgements are confirmed about in order.
                if let Some(found) = self.done.iter().position(|done| *done == key) {
                    self.done.remove(found);
                }
                match settled {
                    Settled::Done => self.summary.acked += 1,
                    Settled::Parked => self.summary.parked += 1,
                }
            }
            (VerdictKind::Parking, Ok(_)) | (VerdictKind::Failure, Ok(Settled::Parked)) => {
                self.summary.parked += 1
            }
            (VerdictKind::Failure, Ok(Settled::Done)) => self.summary.failed += 1,
            (VerdictKind::GivingBack, _) => self.summary.given_back += 1,
            (VerdictKind::Success | VerdictKind::Parking | VerdictKind::Failure, Err(error)) => {
                tracing::debug!(position = ?key.1, %error, "a verdict was not confirmed");
                self.summary.unconfirmed += 1;
            }
            (VerdictKind::MoreTime, Ok(_)) => {}
            (VerdictKind::MoreTime, Err(error)) => {
                tracing::debug!(position = ?key.1, %error, "no more time for an event");
            }
        }
    }
}

/// An event is extended by the second check after it arrived, when at most half of its timeout has passed.
fn check_interval(delivery: &Delivery) -> Duration {
    (delivery.ack_timeout() / 4).min(CHECK_INTERVAL_MAX)
}

fn panicked(panic: &(dyn std::any::Any + Send)) -> NotDone {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    NotDone::retry(format!("the handler panicked: {}", text.unwrap_or("no message")))
}
