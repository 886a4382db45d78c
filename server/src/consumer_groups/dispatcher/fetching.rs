//! Fetches open events and delivers them, only within a second of a read barrier.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    Fault,
    command::{Settlement, Verdict},
    consumer_group::definition::Ordering,
};
use tidemark_storage::Position;
use tokio::time::Instant;

use super::{Dispatcher, PAUSE, WATCHDOG, settling::Queued};
use crate::{
    consumer_groups::{
        deliveries::{ConsumerId, Key},
        doubts::is_of_term,
        fetch::{self, Body, CANDIDATES_MAX, FetchResult, fetch},
        turns::Turns,
    },
    convert::errors,
};

/// How long events may be sent after a read barrier has begun.
pub(in crate::consumer_groups) const SENDS_FOR: Duration = Duration::from_secs(1);

/// How long a barrier may take, each time.
pub(in crate::consumer_groups) const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// The replicated clock follows that of the leader: an event that should have expired is checked again after this
/// pause.
const CHECK_PAUSE_MS: u64 = 250;

/// The search stops at this number of open events among doubtful ones, and below feature level 10, where the tracker cannot skip any.
const OPEN_MAX: usize = 20_000;

pub(super) struct Fetched {
    /// Events may be sent until then.
    sends_until: Option<Instant>,
    /// It searched after this position for skipped events, not after the cursor.
    refill_after: Option<Position>,
    /// It searched after the cursor; whether an idle floor is to follow.
    moves_floor: Option<bool>,
    /// Nothing: the barrier failed, or another node leads.
    found: Option<Result<Option<FetchResult>, Fault>>,
}

impl Dispatcher {
    pub(super) fn read_retries_soon(&mut self) {
        self.read_retries_at.get_or_insert_with(|| Instant::now() + PAUSE);
    }

    pub(super) fn start_fetch(&mut self) {
        let now = Instant::now();
        if self.fetch.is_some() || now < self.fetch_not_before {
            return;
        }
        let is_late = now >= self.watchdog_at;
        let wanted = self.wanted();
        let with_retries = self.read_retries_at.is_some_and(|at| at <= now);
        let counts = self.must_count && self.settle.is_none() && self.queue.is_empty();
        let seeks_doubtful = self.seeks_doubtful();
        let has_room = if seeks_doubtful {
            self.tracker.open() < OPEN_MAX
        } else {
            self.tracker.fresh() < CANDIDATES_MAX
        };
        let may_search =
            self.is_complete && has_room && (!self.consumers.is_empty() || self.catches_up || is_late);
        let refill_after = may_search.then(|| self.tracker.refill_after()).flatten();
        let searches = may_search && (self.must_search || is_late || refill_after.is_some());
        self.catches_up &= searches || !self.is_complete;
        if wanted.is_empty() && !searches && !with_retries && !counts && !is_late {
            return;
        }
        let moves_floor =
            (searches && refill_after.is_none()).then_some(is_late || self.catches_up || self.is_behind);
        if moves_floor.is_some() {
            self.must_search = false;
            self.listener.take();
        }
        if with_retries {
            self.read_retries_at = None;
        }
        if is_late {
            // The groups of a boundary share the moment, and so a barrier and an entry.
            let time_ms = self.shared.environment.clock.monotonic().as_millis()
                + u128::from(self.group.life.boundary.0);
            self.watchdog_at =
                now + WATCHDOG - Duration::from_millis((time_ms % WATCHDOG.as_millis()) as u64);
        }
        self.tracker.begin_fetch();
        let request = fetch::FetchRequest {
            life: self.group.life.clone(),
            incarnation: self.incarnation,
            asked: self.asked.clone(),
            ordered_by: self.order.clone(),
            after: searches.then(|| refill_after.unwrap_or(self.tracker.cursor())),
            wanted,
            with_retries,
            with_losses: seeks_doubtful,
        };
        let sends_until = self.sends_until.filter(|until| now + SENDS_FOR / 2 < *until);
        let (raft, environment, term) =
            (self.shared.raft.clone(), self.shared.environment.clone(), self.term);
        self.fetch = Some(Box::pin(async move {
            let sends_until = match sends_until {
                Some(until) => until,
                // Barriers of groups that begin at the same time are one. What it confirms may be as old as its beginning.
                None => match raft.read_barrier(now + BARRIER_TIMEOUT).await {
                    Ok(()) => now + SENDS_FOR,
                    Err(error) => {
                        tracing::debug!(%error, "cannot confirm the leadership to consumers");
                        return Fetched { sends_until: None, refill_after, moves_floor, found: None };
                    }
                },
            };
            let (db, clock) = (raft.database(), Arc::clone(&environment.clock));
            let found = environment.blocking(move || {
                let snapshot = db.snapshot()?;
                is_of_term(&*snapshot, term)?.then(|| fetch(&*snapshot, &request, &clock)).transpose()
            });
            Fetched {
                sends_until: Some(sends_until),
                refill_after,
                moves_floor,
                found: found.await.transpose(),
            }
        }));
    }

    /// Events to read: to learn their place in the order, to deliver them, or to see whether they have expired.
    fn wanted(&self) -> Vec<Position> {
        let now_ms = self.clock.now_ms();
        let mut wanted: Vec<_> = self.unordered.keys().take(CANDIDATES_MAX).copied().collect();
        if self.is_open() {
            let takers = self.consumers.values().filter(|consumer| consumer.can_take());
            let credit = takers.map(|consumer| consumer.credit as usize).fold(0, usize::saturating_add);
            let turns = self.turns(now_ms);
            let offered = self.tracker.offered(|suspect| turns.may_be_examined(suspect));
            let taken = offered.filter(|position| turns.taker(*position).is_some());
            wanted.extend(taken.take(credit.min(CANDIDATES_MAX)));
        }
        let due = self.tracker.checks().take_while(|(at_ms, _)| *at_ms <= now_ms);
        wanted.extend(due.take(CANDIDATES_MAX).map(|(_, position)| position));
        wanted
    }

    fn turns(&self, now_ms: u64) -> Turns<'_> {
        Turns { consumers: &self.consumers, tracker: &self.tracker, last_served: self.last_served, now_ms }
    }

    pub(super) fn fetched(&mut self, fetched: Fetched) -> Result<(), ApiError> {
        self.sends_until = fetched.sends_until;
        let mut found = match fetched.found {
            Some(Ok(Some(found))) => found,
            Some(Ok(None)) => return Err(self.gone()),
            Some(Err(fault)) => return Err(errors::fault(&fault)),
            None => {
                self.must_search = true;
                self.read_retries_soon();
                self.fetch_not_before = Instant::now() + PAUSE;
                return Ok(());
            }
        };
        if found.may_have_lost {
            self.note_loss();
        }
        if let Some(moves_floor) = fetched.moves_floor {
            self.is_behind = found.more;
            self.is_floor_due |= moves_floor;
            self.may_advance |= moves_floor;
            if let Some(awaited) = found.awaited.take() {
                self.listener.narrow(awaited);
            }
        }
        if let Some(retries) = &found.retries {
            let is_by_key = self.group.definition.ordering != Ordering::Unordered;
            for retry in retries {
                if !is_by_key {
                    self.tracker.waits(retry, None);
                } else if !self.tracker.knows(retry.position) {
                    self.unordered.insert(retry.position, *retry);
                }
            }
        }
        self.take_open(&found, fetched.refill_after);
        self.take_bodies(&found.bodies);
        self.is_complete |= self.read_retries_at.is_none() && self.unordered.is_empty();
        // A client has replayed events that were parked, or a failure is in the state and not yet known here.
        if found.progress.retries as usize > self.tracker.rows() + self.unordered.len() {
            self.read_retries_soon();
        }
        self.must_count = self.settle.is_some() || !self.queue.is_empty();
        self.tracker.wake(self.clock.now_ms());
        self.deliver(found.bodies);
        Ok(())
    }

    fn take_open(&mut self, found: &FetchResult, refill_after: Option<Position>) {
        let key = |position: &Position| -> Option<Key> { found.bodies.get(position)?.as_ref()?.key };
        if let Some(after) = refill_after {
            let events = found.open.iter().filter_map(|position| Some((*position, key(position)?)));
            self.tracker.refill(after, found.cursor, events);
            self.may_advance = true;
            return;
        }
        for position in &found.open {
            self.tracker.found(*position, key(position));
            self.hold_back(*position, true);
        }
        if !found.open.is_empty() || !found.passed.is_empty() || found.cursor > self.tracker.cursor() {
            self.tracker.fetched_to(found.cursor, found.passed.iter().copied());
            self.may_advance = true;
        }
        self.must_search |= found.more;
    }

    fn take_bodies(&mut self, bodies: &BTreeMap<Position, Option<Body>>) {
        let soon_ms = self.clock.now_ms() + CHECK_PAUSE_MS;
        for (position, body) in bodies {
            if let Some(retry) = self.unordered.remove(position) {
                self.tracker.waits(&retry, body.as_ref().and_then(|body| body.key));
                self.hold_back(*position, body.is_some());
            }
            let expires_at_ms = body.as_ref().map_or(Some(soon_ms), |body| body.expires_at_ms);
            self.tracker.check_at(*position, expires_at_ms.map(|at_ms| at_ms.max(soon_ms)));
            self.may_advance |= body.is_none();
            if body.is_none() && !self.doubts_all() && self.tracker.gone(*position) {
                let settlement = Settlement { position: *position, verdict: Verdict::Ack };
                self.queue.push_back(Queued { settlement, decides: true, asked_by: None });
            }
        }
    }

    /// Hands events to the consumers that want some, one after another.
    pub(super) fn deliver(&mut self, bodies: BTreeMap<Position, Option<Body>>) {
        if !self.is_open() || self.sends_until.is_none_or(|until| Instant::now() >= until) {
            return;
        }
        let now_ms = self.clock.now_ms();
        let mut batches = BTreeMap::<ConsumerId, Vec<v1::Delivery>>::new();
        for (position, body) in bodies {
            let Some(Body { event, .. }) = body.filter(|_| self.tracker.can_deliver(position)) else {
                continue;
            };
            let Some(id) = self.turns(now_ms).taker(position) else { continue };
            let Some(consumer) = self.consumers.get_mut(&id) else { break };
            self.last_served = id;
            consumer.credit -= 1;
            let attempt = self.tracker.deliver(position, id, now_ms);
            self.shared.stats.delivered(attempt);
            self.delivered += 1;
            self.recent_deliveries.add(1, now_ms);
            self.redelivered += u64::from(attempt > 1);
            let delivery_tag = consumer.tags.tag(position);
            self.start_span(position, &event, attempt);
            let delivery = v1::Delivery { event: Some(event), delivery_tag, attempt, is_carried_over: false };
            batches.entry(id).or_default().push(delivery);
        }
        for (id, deliveries) in batches {
            if let Some(consumer) = self.consumers.get(&id) {
                // There was room. A consumer that is gone says so next, and its events are taken back.
                let _ = consumer.deliveries.try_send(deliveries);
            }
        }
    }
}
