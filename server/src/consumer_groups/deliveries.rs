//! The delivery tracker: decides which events of one group the leader may deliver, retry or park. It lives in memory,
//! and callers pass in events, time and consumers, so it is deterministic.
//!
//! **Invariant**: every event up to the cursor that is not open is settled, does not match, or was skipped. So the floor may
//! follow the cursor up to the first event that is open or skipped.

mod advances;
mod deferred;
mod doubted;
mod late_verdicts;
mod losses;
mod open;
mod skipped;

use std::collections::{BTreeMap, BTreeSet};

use tidemark_state_machine::{
    GroupDefinition, SettleOutcome, SettleRejection, command::Verdict, consumer_group::Retry, seeded,
};
use tidemark_storage::Position;

pub(super) use self::losses::Loss;
use self::{
    open::{Open, State},
    skipped::Skipped,
};

/// Tells consumers of one group apart.
pub(super) type ConsumerId = u64;

/// Tells running workers apart, across their streams.
pub(super) type WorkerId = [u8; 16];

/// Deliveries, as the attempt of each event.
pub(super) type Attempts = BTreeMap<Position, u32>;

/// Stands for a value of the field that orders a group.
pub(super) type Key = [u8; 16];

/// The number of settled events after an open one at which they are joined into a range, so that their rows do not pile
/// up.
const JOINED_AT: usize = 256;

/// The pause before a failed event is retried if the group had no room to record the failure.
const FULL_PAUSE_MS: u64 = 1_000;

/// The most events, new or retried, that are offered to consumers at once.
const OFFERED_MAX: usize = 256;

/// The most suspects among them. Each needs a consumer of its own.
const SUSPECTS_OFFERED_MAX: usize = 4;

/// The open events with one value of the field that orders the group.
#[derive(Debug, Default)]
struct KeyQueue {
    events: BTreeSet<Position>,
    busy: usize,
    /// The one that can be delivered now.
    offered: Option<Position>,
}

/// What is to be done about a verdict on a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ruling {
    /// It is to be proposed, and its outcome decides the event's next state.
    Propose,
    /// It is to be proposed after another one that is on its way.
    Ask,
    /// It is done, and the log need not know.
    Done,
    /// The event was settled or parked before; the state knows which.
    Closed,
    /// Another consumer has the event by now, or it is in another attempt.
    Stale,
}

/// Part of a boundary in which nothing is left to deliver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Advance {
    /// The open event after which the part begins; none: the floor moves.
    pub(super) after: Option<Position>,
    /// Up to where.
    pub(super) to: Position,
}

/// The deliveries of one group.
pub(super) struct DeliveryTracker {
    definition: GroupDefinition,
    floor: Position,
    cursor: Position,
    open: BTreeMap<Position, Open>,
    /// To be delivered for the first time.
    fresh: BTreeSet<Position>,
    /// To be delivered again.
    again: BTreeSet<Position>,
    /// To be delivered again, each by itself.
    suspects: BTreeSet<Position>,
    /// Suspects that are with consumers.
    on_trial: BTreeSet<(ConsumerId, Position)>,
    waiting: BTreeSet<(u64, Position)>,
    held: BTreeSet<(u64, Position)>,
    consumers: BTreeMap<ConsumerId, BTreeSet<Position>>,
    /// Consumers that have lost their streams, and may still be working.
    absent: BTreeSet<ConsumerId>,
    /// The deliveries that each consumer has lost without a verdict. Their handlers may still run, and any of them may hang or crash it.
    unanswered: BTreeMap<ConsumerId, Attempts>,
    lines: BTreeMap<Key, KeyQueue>,
    skipped: Skipped,
    /// Events that may expire, unless they are busy.
    checks: BTreeSet<(u64, Position)>,
    /// Open events that were not delivered yet.
    new: usize,
    rows: usize,
    /// Doubted events that have failed before.
    doubted_retries: usize,
    /// The floor is to move even if the last event id stays the same.
    is_floor_wanted: bool,
    /// What was settled above the floor and not joined yet.
    settled: BTreeSet<Position>,
    /// What has stopped being open since [`Self::begin_fetch`].
    closed: BTreeSet<Position>,
}

impl DeliveryTracker {
    /// A tracker that knows nothing beyond `floor`.
    pub(super) fn new(definition: GroupDefinition, floor: Position) -> Self {
        Self {
            definition,
            floor,
            cursor: floor,
            open: BTreeMap::new(),
            fresh: BTreeSet::new(),
            again: BTreeSet::new(),
            suspects: BTreeSet::new(),
            on_trial: BTreeSet::new(),
            waiting: BTreeSet::new(),
            held: BTreeSet::new(),
            consumers: BTreeMap::new(),
            absent: BTreeSet::new(),
            unanswered: BTreeMap::new(),
            lines: BTreeMap::new(),
            skipped: Skipped::default(),
            checks: BTreeSet::new(),
            new: 0,
            rows: 0,
            doubted_retries: 0,
            is_floor_wanted: false,
            settled: BTreeSet::new(),
            closed: BTreeSet::new(),
        }
    }

    /// Everything up to here is known.
    pub(super) fn cursor(&self) -> Position {
        self.cursor
    }

    /// Events that are known and not settled.
    pub(super) fn open(&self) -> usize {
        self.open.len()
    }

    /// Whether the event at `position` is open here, or has stopped being so since [`Self::begin_fetch`].
    pub(super) fn knows(&self, position: Position) -> bool {
        self.open.contains_key(&position) || self.closed.contains(&position)
    }

    /// Whether a consumer has the event at `position`, or its verdict is on its way into the log.
    pub(super) fn is_busy(&self, position: Position) -> bool {
        self.open.get(&position).is_some_and(Open::is_busy)
    }

    /// Events that can be delivered for the first time.
    pub(super) fn fresh(&self) -> usize {
        self.fresh.len()
    }

    /// Events that the state records as waiting for another delivery.
    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    /// Events that a consumer has.
    pub(super) fn held_by(&self, consumer: ConsumerId) -> usize {
        self.consumers.get(&consumer).map_or(0, BTreeSet::len)
    }

    /// Events that consumers have.
    pub(super) fn held(&self) -> usize {
        self.consumers.values().map(BTreeSet::len).sum()
    }

    /// A view of the state is taken now: what is closed from here on may be open in it.
    pub(super) fn begin_fetch(&mut self) {
        self.closed.clear();
    }

    /// Takes over a row of the state that says that an event waits. `key` as of [`Self::found`].
    pub(super) fn waits(&mut self, retry: &Retry, key: Option<Key>) {
        if self.knows(retry.position) {
            return;
        }
        let state = State::Waiting { until_ms: retry.not_before_ms };
        // The row does not say when the event expires.
        let check_at_ms = Some(0);
        self.insert(
            retry.position,
            Open { attempts: retry.attempts, has_row: true, state, check_at_ms, ..Open::new(key) },
        );
    }

    /// Takes over an event after the cursor that is not settled, with what its value orders it by.
    pub(super) fn found(&mut self, position: Position, key: Option<Key>) {
        if position > self.cursor && !self.knows(position) && !key.is_some_and(|key| self.skip(position, key))
        {
            self.insert(position, Open::new(key));
        }
    }

    /// Everything up to `cursor` was looked at; `passed` ends settled ranges on the way.
    pub(super) fn fetched_to(&mut self, cursor: Position, passed: impl IntoIterator<Item = Position>) {
        self.cursor = self.cursor.max(cursor);
        passed.into_iter().for_each(|settled| self.note_settled(settled));
    }

    /// Notes when to look whether the event at `position` has expired; none: it never does.
    pub(super) fn check_at(&mut self, position: Position, at_ms: Option<u64>) {
        if self.open.get(&position).is_some_and(|open| open.check_at_ms != at_ms) {
            self.change(position, |open| open.check_at_ms = at_ms);
        }
    }

    /// Events that may expire, each with the time to look at it, the earliest first.
    pub(super) fn checks(&self) -> impl Iterator<Item = (u64, Position)> {
        self.checks.iter().copied()
    }

    /// There is no such event any more. One that waits by the state is to be settled there; its attempt is returned.
    pub(super) fn gone(&mut self, position: Position) -> bool {
        match self.open.get(&position) {
            Some(open) if open.is_busy() => false,
            Some(open) if open.has_row => {
                self.change(position, |open| open.state = State::Settling { by: NOBODY });
                true
            }
            Some(_) => {
                self.close(position);
                false
            }
            None => false,
        }
    }

    /// Makes events deliverable whose retry time has come.
    pub(super) fn wake(&mut self, now_ms: u64) {
        while let Some((until_ms, position)) = self.waiting.first().copied()
            && until_ms <= now_ms
        {
            self.change(position, |open| open.state = State::Ready);
        }
    }

    /// The consumer whose delivery of the event at `position` last timed out.
    pub(super) fn missed_by(&self, position: Position) -> Option<ConsumerId> {
        self.open.get(&position)?.missed_by
    }

    /// Whether the event at `position` has not failed yet, and is not parked if it does.
    pub(super) fn can_spare_attempt(&self, position: Position) -> bool {
        self.definition.max_attempts > 1 && self.open.get(&position).is_some_and(|open| open.attempts == 0)
    }

    /// When the next timer is due.
    pub(super) fn next_ms(&self) -> Option<u64> {
        let first = |times: &BTreeSet<(u64, Position)>| times.first().map(|(at_ms, _)| *at_ms);
        [first(&self.waiting), first(&self.held)].into_iter().flatten().min()
    }

    /// The next events that can be delivered now, those first that were delivered before. `may_be_examined` chooses among the suspects.
    pub(super) fn offered(
        &self,
        may_be_examined: impl Fn(Position) -> bool,
    ) -> impl Iterator<Item = Position> {
        let fresh = self.fresh.iter().take(if self.has_room() { OFFERED_MAX } else { 0 });
        self.offered_suspects(may_be_examined)
            .chain(self.again.iter().take(OFFERED_MAX).chain(fresh).copied())
    }

    /// Whether the event at `position` can be delivered now.
    pub(super) fn can_deliver(&self, position: Position) -> bool {
        let was_delivered = self.again.contains(&position) || self.suspects.contains(&position);
        was_delivered || self.fresh.contains(&position) && self.has_room()
    }

    /// Gives an event that can be delivered to `consumer`; which attempt it is, from 1.
    pub(super) fn deliver(&mut self, position: Position, consumer: ConsumerId, now_ms: u64) -> u32 {
        assert!(self.can_deliver(position), "an event is with one consumer at a time");
        let until_ms = now_ms.saturating_add(self.definition.ack_timeout_ms);
        let had_company = self.add_company(consumer) || self.may_hang_on_another(consumer, position);
        let state = State::Held { by: consumer, until_ms };
        self.change(position, |open| {
            *open = Open {
                state,
                had_company,
                is_extended: false,
                is_carried_over: false,
                is_tag_unsent: false,
                awaited_from: None,
                ..*open
            }
        });
        self.open[&position].attempts + 1
    }

    /// Gives `consumer` more time for an event that it has.
    pub(super) fn extend(
        &mut self,
        position: Position,
        attempt: u32,
        consumer: ConsumerId,
        now_ms: u64,
    ) -> Ruling {
        let until_ms = now_ms.saturating_add(self.definition.ack_timeout_ms);
        let ruling = self.change_held(position, attempt, consumer, State::Held { by: consumer, until_ms });
        if ruling == Ruling::Done {
            self.note_extension(position);
        }
        ruling
    }

    /// Takes an event back that `consumer` has not tried, and counts no attempt.
    pub(super) fn release(&mut self, position: Position, attempt: u32, consumer: ConsumerId) -> Ruling {
        self.change_held(position, attempt, consumer, State::Ready)
    }

    fn change_held(
        &mut self,
        position: Position,
        attempt: u32,
        consumer: ConsumerId,
        state: State,
    ) -> Ruling {
        match self.open.get(&position) {
            Some(Open { state: State::Held { by, .. }, attempts, .. })
                if *by == consumer && attempts + 1 == attempt =>
            {
                self.change(position, |open| open.state = state);
                Ruling::Done
            }
            Some(_) => Ruling::Stale,
            None => Ruling::Closed,
        }
    }

    /// Decides what to do with the verdict of `consumer` on the event at `position`.
    pub(super) fn settle(
        &mut self,
        position: Position,
        attempt: u32,
        consumer: ConsumerId,
        verdict: &Verdict,
    ) -> Ruling {
        let Some(open) = self.open.get(&position).copied() else { return Ruling::Closed };
        let is_present = open.attempts + 1 == attempt;
        let has_failed = open.has_row && open.attempts == attempt;
        let is_excused = open.is_suspect && is_present;
        let ruling = match open.state {
            State::Held { by, .. } if by == consumer && is_present => Ruling::Propose,
            State::Settling { by } if by == consumer && is_present => Ruling::Ask,
            // It came too late, and no other consumer has the event yet.
            State::Ready | State::Waiting { .. }
                if *verdict == Verdict::Ack && (has_failed || is_excused) =>
            {
                Ruling::Propose
            }
            State::Held { .. } | State::Settling { .. } | State::Ready | State::Waiting { .. } => {
                Ruling::Stale
            }
        };
        if ruling == Ruling::Propose {
            let state = State::Settling { by: consumer };
            self.change(position, |open| *open = Open { state, is_suspect: false, ..*open });
        }
        ruling
    }

    /// Takes over what the log says of an event whose settlement was proposed.
    pub(super) fn settled(
        &mut self,
        position: Position,
        verdict: &Verdict,
        outcome: SettleOutcome,
        now_ms: u64,
    ) {
        match (outcome, verdict) {
            (SettleOutcome::Done, Verdict::Nack { attempt, retry_at_ms, .. }) => {
                self.change(position, |open| {
                    open.attempts = *attempt;
                    open.has_row = true;
                    open.state = State::Waiting { until_ms: *retry_at_ms };
                });
            }
            (SettleOutcome::Done, Verdict::Ack | Verdict::Park { .. })
            | (
                SettleOutcome::ParkedAfterLast | SettleOutcome::AlreadySettled | SettleOutcome::EventGone,
                _,
            ) => {
                self.close(position);
            }
            (SettleOutcome::Rejected(SettleRejection::Stale { attempts }), _) => {
                self.change(position, |open| {
                    open.has_row |= attempts > 0;
                    open.attempts = attempts;
                    open.state = State::Ready;
                });
            }
            (SettleOutcome::Rejected(SettleRejection::Full | SettleRejection::Beyond { .. }), _) => {
                let until_ms = now_ms.saturating_add(FULL_PAUSE_MS);
                self.change(position, |open| open.state = State::Waiting { until_ms });
            }
        }
    }

    /// As [`Self::settled`], of one that was only asked about. If the log took it, the event is what it says; if not, the
    /// event is what the other one made of it.
    pub(super) fn asked(
        &mut self,
        position: Position,
        verdict: &Verdict,
        outcome: SettleOutcome,
        now_ms: u64,
    ) {
        if !matches!(outcome, SettleOutcome::Rejected(_)) {
            self.settled(position, verdict, outcome, now_ms);
        }
    }

    fn insert(&mut self, position: Position, open: Open) {
        self.open.insert(position, open);
        self.link(position, &open);
    }

    fn change(&mut self, position: Position, edit: impl FnOnce(&mut Open)) {
        let Some(mut open) = self.open.get(&position).copied() else { return };
        self.unlink(position, &open);
        edit(&mut open);
        self.insert(position, open);
    }

    fn close(&mut self, position: Position) {
        if let Some(open) = self.open.remove(&position) {
            self.unlink(position, &open);
            self.closed.insert(position);
            self.note_settled(position);
            if let Some(key) = open.key.filter(|key| !self.lines.contains_key(key)) {
                self.skipped.drain(key);
            }
        }
    }

    fn link(&mut self, position: Position, open: &Open) {
        self.new += usize::from(open.is_new());
        self.rows += usize::from(open.has_row);
        self.doubted_retries += usize::from(open.is_doubted && !open.is_new());
        if let Some(at_ms) = open.check_at_ms.filter(|_| !open.is_busy()) {
            self.checks.insert((at_ms, position));
        }
        match open.state {
            State::Ready | State::Settling { .. } => {}
            State::Waiting { until_ms } => {
                self.waiting.insert((until_ms, position));
            }
            State::Held { by, until_ms } => {
                self.held.insert((until_ms, position));
                self.consumers.entry(by).or_default().insert(position);
                self.on_trial.extend(open.is_suspect.then_some((by, position)));
            }
        }
        match open.key {
            Some(key) => {
                let line = self.lines.entry(key).or_default();
                line.events.insert(position);
                line.busy += usize::from(open.is_busy());
                self.offer_first(key);
            }
            None if open.state == State::Ready && !open.is_doubted => self.offer(position, open),
            None => {}
        }
    }

    fn unlink(&mut self, position: Position, open: &Open) {
        self.new -= usize::from(open.is_new());
        self.rows -= usize::from(open.has_row);
        self.doubted_retries -= usize::from(open.is_doubted && !open.is_new());
        if let Some(at_ms) = open.check_at_ms {
            self.checks.remove(&(at_ms, position));
        }
        match open.state {
            State::Ready | State::Settling { .. } => {}
            State::Waiting { until_ms } => {
                self.waiting.remove(&(until_ms, position));
            }
            State::Held { by, until_ms } => {
                self.held.remove(&(until_ms, position));
                self.on_trial.remove(&(by, position));
                if let Some(events) = self.consumers.get_mut(&by) {
                    events.remove(&position);
                    if events.is_empty() {
                        self.consumers.remove(&by);
                    }
                }
            }
        }
        self.withdraw(position);
        let Some(key) = open.key else { return };
        if let Some(line) = self.lines.get_mut(&key) {
            line.events.remove(&position);
            line.busy -= usize::from(open.is_busy());
        }
        self.offer_first(key);
    }

    /// Of one value only the first event can be delivered, and only while none is with a consumer.
    fn offer_first(&mut self, key: Key) {
        let Some(line) = self.lines.get_mut(&key) else { return };
        let offered = line.offered.take();
        let mut events = line.events.iter().copied();
        let first = if seeded!(KeysOverlap) {
            events.find(|event| self.open.get(event).is_some_and(|open| open.state == State::Ready))
        } else {
            events.next().filter(|_| line.busy == 0)
        };
        let first = first.and_then(|first| self.open.get(&first).map(|open| (first, *open)));
        let first = first.filter(|(_, open)| open.state == State::Ready);
        line.offered = first.map(|(position, _)| position);
        if line.events.is_empty() {
            self.lines.remove(&key);
        }
        if let Some(offered) = offered {
            self.withdraw(offered);
        }
        if let Some((position, open)) = first {
            self.offer(position, &open);
        }
    }

    fn offer(&mut self, position: Position, open: &Open) {
        let offered = if open.is_suspect {
            &mut self.suspects
        } else if open.has_failed() {
            &mut self.again
        } else {
            &mut self.fresh
        };
        offered.insert(position);
    }

    fn withdraw(&mut self, position: Position) {
        self.suspects.remove(&position);
        self.again.remove(&position);
        self.fresh.remove(&position);
    }
}

/// Settles what no consumer has. Consumers are counted from 1.
const NOBODY: ConsumerId = 0;

/// The next place after `position`.
pub(crate) fn just_after(position: Position) -> Position {
    Position { prepare_position: position.prepare_position.saturating_add(1), ..position }
}

#[cfg(test)]
mod tests;
