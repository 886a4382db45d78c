//! Deliveries that end without a verdict. A crash or a hang hits all events of a consumer, so it parks none that had company (ADR 066).

use tidemark_state_machine::seeded;
use tidemark_storage::Position;

use super::{Attempts, ConsumerId, DeliveryTracker, NOBODY, SUSPECTS_OFFERED_MAX, State, WorkerId};

/// Why a delivery has ended without a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::consumer_groups) enum Loss {
    /// Its consumer is gone, unless this worker comes back.
    Crash(Option<WorkerId>),
    /// Its consumer is connected, and has said nothing in time.
    Timeout,
}

impl DeliveryTracker {
    /// The events that `consumer` has.
    pub(in crate::consumer_groups) fn events_of(&self, consumer: ConsumerId) -> Vec<Position> {
        self.consumers.get(&consumer).into_iter().flatten().copied().collect()
    }

    /// The events whose consumers have had them for too long.
    pub(in crate::consumer_groups) fn overdue(&self, now_ms: u64) -> Vec<(Position, ConsumerId)> {
        let due = self.held.iter().take_while(|(until_ms, _)| *until_ms <= now_ms);
        due.filter_map(|(_, position)| Some((*position, self.holder(*position)?))).collect()
    }

    fn holder(&self, position: Position) -> Option<ConsumerId> {
        match self.open.get(&position)?.state {
            State::Held { by, .. } => Some(by),
            State::Ready | State::Waiting { .. } | State::Settling { .. } => None,
        }
    }

    /// Takes an event back from its consumer, and returns the attempt that has failed. Nothing if that was its last one and another event
    /// may be to blame: it is then repeated alone.
    pub(in crate::consumer_groups) fn lose(&mut self, position: Position, loss: Loss) -> Option<u32> {
        let holder = self.holder(position);
        let open = self.open.get(&position)?;
        let attempt = open.attempts + 1;
        let blames_all = seeded!(CrashBlamesAll);
        let is_excused = open.had_company && self.is_at_last_attempt(position) && !blames_all;
        // A worker that lacks the tag can answer only over a later stream.
        let can_be_answered = loss != Loss::Timeout || !open.is_tag_unsent;
        if can_be_answered && !blames_all {
            self.note_unanswered(position);
        }
        self.change(position, |open| {
            open.is_suspect |= (is_excused || loss != Loss::Timeout) && !blames_all;
            match loss {
                Loss::Crash(worker_id) => {
                    // The worker's return clears an excused event only once, or one that breaks each stream would never go alone.
                    let stays_suspect = is_excused && open.was_cut_off;
                    open.lost_by = worker_id.filter(|_| !stays_suspect);
                    open.was_cut_off |= is_excused;
                }
                Loss::Timeout => open.missed_by = holder,
            }
            if is_excused {
                open.deferrals = open.deferrals.saturating_add(1);
                open.state = State::Ready;
            } else {
                open.state = State::Settling { by: NOBODY };
            }
        });
        (!is_excused).then_some(attempt)
    }

    /// Takes an event back from a consumer that was stopping, and counts no attempt. Its handler may run on all the same.
    pub(in crate::consumer_groups) fn take_back(&mut self, position: Position) {
        self.note_unanswered(position);
        self.change(position, |open| open.state = State::Ready);
    }

    /// Notes that the holder of the event at `position` is about to lose it, and will owe its verdict.
    fn note_unanswered(&mut self, position: Position) {
        let Some(holder) = self.holder(position) else { return };
        let attempt = self.open[&position].attempts + 1;
        self.unanswered.entry(holder).or_default().insert(position, attempt);
        self.change(position, |open| open.awaited_from = Some(holder));
    }

    /// Stops waiting for the verdicts of `consumer` on the deliveries that it has lost.
    pub(in crate::consumer_groups) fn forget_unanswered(&mut self, consumer: ConsumerId) {
        self.unanswered.remove(&consumer);
    }

    /// Notes that `consumer` has given its verdict on the event at `position`, so that handler has ended.
    pub(in crate::consumer_groups) fn note_answer(&mut self, consumer: ConsumerId, position: Position) {
        let Some(events) = self.unanswered.get_mut(&consumer) else { return };
        events.remove(&position);
        if events.is_empty() {
            self.forget_unanswered(consumer);
        }
    }

    /// The deliveries that `consumer` has lost, and with which it may still be busy. Nothing if there are none.
    pub(in crate::consumer_groups) fn unanswered_by(&self, consumer: ConsumerId) -> Option<&Attempts> {
        self.unanswered.get(&consumer)
    }

    /// Whether `consumer` may hang on an event other than the one at `position`.
    pub(super) fn may_hang_on_another(&self, consumer: ConsumerId, position: Position) -> bool {
        self.unanswered_by(consumer).is_some_and(|events| events.keys().any(|other| *other != position))
    }

    /// Lets the later stream `to` of a worker owe the verdicts that its earlier one owes, and returns their deliveries. An event that `to`
    /// holds is left out, because it gets a verdict anyway.
    pub(in crate::consumer_groups) fn pass_on_unanswered(
        &mut self,
        from: ConsumerId,
        to: ConsumerId,
    ) -> Attempts {
        let mut owed = self.unanswered.remove(&from).unwrap_or_default();
        owed.retain(|position, _| self.holder(*position) != Some(to));
        for position in owed.keys() {
            if let Some(open) = self.open.get_mut(position).filter(|open| open.awaited_from == Some(from)) {
                open.awaited_from = Some(to);
            }
        }
        if !owed.is_empty() {
            self.add_company(to);
            self.unanswered.entry(to).or_default().extend(&owed);
        }
        owed
    }

    /// A worker has come back, so the events that it had lost have not crashed it.
    pub(in crate::consumer_groups) fn acquit(&mut self, worker_id: WorkerId) {
        let lost = self.open.iter().filter(|(_, open)| open.lost_by == Some(worker_id));
        for position in Vec::from_iter(lost.map(|(position, _)| *position)) {
            self.change(position, |open| {
                open.is_suspect = false;
                open.lost_by = None;
            });
        }
    }

    /// Lets the later stream `to` of a worker hold the events of its earlier one, with new time. Returns them with their attempts.
    pub(in crate::consumer_groups) fn pass_on(
        &mut self,
        from: ConsumerId,
        to: ConsumerId,
        now_ms: u64,
    ) -> Attempts {
        let until_ms = now_ms.saturating_add(self.definition.ack_timeout_ms);
        let mut passed = Attempts::new();
        for position in self.events_of(from) {
            let has_company = self.add_company(to) || self.may_hang_on_another(to, position);
            self.change(position, |open| {
                open.state = State::Held { by: to, until_ms };
                open.had_company |= has_company;
                open.is_carried_over = true;
                open.is_tag_unsent = false;
                passed.insert(position, open.attempts + 1);
            });
        }
        passed
    }

    /// Notes that the new tag of the event at `position` could not be sent, so that nobody waits for an answer to it.
    pub(in crate::consumer_groups) fn note_unsent_tag(&mut self, position: Position) {
        self.change(position, |open| open.is_tag_unsent = true);
    }

    /// Notes that `consumer` gets another event, and returns whether it has one already.
    pub(in crate::consumer_groups) fn add_company(&mut self, consumer: ConsumerId) -> bool {
        let Some(events) = self.consumers.get(&consumer) else { return false };
        // Of several, each is marked already.
        if let Some(only) =
            events.first().filter(|_| events.len() == 1).and_then(|only| self.open.get_mut(only))
        {
            only.had_company = true;
        }
        true
    }

    /// Whether the event at `position` is to be delivered alone.
    pub(in crate::consumer_groups) fn is_suspect(&self, position: Position) -> bool {
        self.open.get(&position).is_some_and(|open| open.is_suspect)
    }

    /// The next of these events that can be delivered now, among those that `may_be_examined` accepts.
    pub(in crate::consumer_groups) fn offered_suspects(
        &self,
        may_be_examined: impl Fn(Position) -> bool,
    ) -> impl Iterator<Item = Position> {
        self.suspects
            .iter()
            .copied()
            .filter(move |suspect| may_be_examined(*suspect))
            .take(SUSPECTS_OFFERED_MAX)
    }

    /// Whether `consumer` has such an event, and so gets no other.
    pub(in crate::consumer_groups) fn tries_suspect(&self, consumer: ConsumerId) -> bool {
        self.on_trial.range((consumer, Position::START)..).next().is_some_and(|(by, _)| *by == consumer)
    }

    /// Whether `consumer` is as good as idle for the suspect at `position`. A handler may run for hours, and the group would stand still
    /// meanwhile. So only a last attempt, which can park the event, waits for handlers that have asked for more time.
    pub(in crate::consumer_groups) fn is_clear_for(&self, consumer: ConsumerId, position: Position) -> bool {
        let Some(held) = self.consumers.get(&consumer) else { return true };
        let is_extended = |event| self.open.get(event).is_some_and(|open| open.is_extended);
        !self.is_at_last_attempt(position) && !self.tries_suspect(consumer) && held.iter().all(is_extended)
    }

    /// For the same reason, a suspect that needs more time keeps its consumer to itself only in its last attempt.
    pub(super) fn note_extension(&mut self, position: Position) {
        let is_at_last_attempt = self.is_at_last_attempt(position);
        self.change(position, |open| {
            open.is_extended = true;
            open.is_suspect &= is_at_last_attempt;
        });
    }

    /// Whether the event at `position` is parked if its next or its present delivery fails.
    pub(in crate::consumer_groups) fn is_at_last_attempt(&self, position: Position) -> bool {
        self.open.get(&position).is_some_and(|open| open.attempts + 1 >= self.definition.max_attempts)
    }
}
