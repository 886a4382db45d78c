//! Proposes the settlements of deliveries and the advances of a group's floor.

use std::time::Duration;

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    FloorOutcome, GroupSettled, SettleOutcome, SettleRejection,
    command::{FloorAdvance, GroupSettlements, Settlement, Verdict},
    consumer_group::definition::BACKOFF_MS_MAX,
};
use tidemark_storage::Position;
use tokio::{sync::oneshot, time::Instant};

use super::{ClaimedDeliveries, ConsumerVerdict, Dispatcher, Late, Shared};
use crate::consumer_groups::{
    deliveries::{Advance, ConsumerId, Ruling},
    idle_floors::propose,
    settler::SETTLEMENTS_MAX,
};

/// Between two advances of a floor: what is settled in between goes with the next one.
const ADVANCE_PAUSE: Duration = Duration::from_millis(250);

/// An idle group that has searched past this many event ids moves its floor early, because its backlog is counted from there.
const IDLE_LAG_MAX: u64 = 1_000;

/// A settlement on its way into the log.
pub(super) struct Queued {
    pub(super) settlement: Settlement,
    /// No other one for the event was on its way.
    pub(super) decides: bool,
    /// Whom to tell: the request, and the place in its answer.
    pub(super) asked_by: Option<(u64, usize)>,
}

/// A request whose settlements are on their way.
pub(super) struct Pending {
    pub(super) results: Vec<v1::SettleResult>,
    missing: usize,
    pub(super) reply: oneshot::Sender<Vec<v1::SettleResult>>,
}

pub(super) type Settled = (Vec<Queued>, Option<GroupSettled>);

pub(super) type Advanced = (Vec<Advance>, Option<Vec<FloorOutcome>>);

impl Dispatcher {
    /// Records a failed attempt that no consumer reported.
    pub(super) fn failed(&mut self, position: Position, attempt: u32, delay_ms: Option<u64>, reason: &str) {
        let verdict = Verdict::Nack {
            attempt,
            retry_at_ms: self.retry_at(attempt, delay_ms),
            reason: reason.to_owned(),
        };
        let settlement = Settlement { position, verdict };
        self.queue.push_back(Queued { settlement, decides: true, asked_by: None });
    }

    pub(super) fn retry_at(&self, attempt: u32, delay_ms: Option<u64>) -> u64 {
        let delay_ms = delay_ms.unwrap_or_else(|| self.group.definition.backoff_ms(attempt));
        self.clock.now_ms() + delay_ms.min(BACKOFF_MS_MAX)
    }

    /// When the event is due again after a consumer's nack.
    fn retry_after(&self, nack: &v1::Nack, position: Position, attempt: u32) -> u64 {
        let failures = attempt.saturating_add(self.tracker.deferrals(position));
        if !nack.backs_off {
            return self.retry_at(failures, nack.delay_ms);
        }
        let delay_ms = self.group.definition.backoff_ms(failures).max(nack.delay_ms.unwrap_or(0));
        let jitter_ms = self.shared.environment.random.next_u64() % (delay_ms / 4 + 1);
        self.retry_at(failures, Some(delay_ms.saturating_add(jitter_ms)))
    }

    /// Takes what a consumer says of some deliveries. A late verdict counts only while it is owed, so the answer is noted last.
    pub(super) fn take_claims(&mut self, consumer: ConsumerId, claims: ClaimedDeliveries) {
        // A request for more time shows that the handlers still run.
        let asks_for_time = matches!(claims.said, ConsumerVerdict::Extend);
        let answered = if asks_for_time { Vec::new() } else { claims.deliveries.clone() };
        let is_early = |&(position, attempt): &(Position, u32)| {
            self.tracker.is_recording_loss(position, attempt, consumer)
        };
        if self.is_worker(consumer) && answered.iter().any(is_early) {
            self.early_claims.push((consumer, claims));
            return;
        }
        self.claim(consumer, claims);
        self.note_answers(consumer, &answered);
    }

    /// Looks at each delivery for itself: one that is refused holds up no other.
    fn claim(&mut self, consumer: ConsumerId, claims: ClaimedDeliveries) {
        let request = self.next_request;
        self.next_request += 1;
        let (mut results, mut missing) = (Vec::with_capacity(claims.deliveries.len()), 0);
        for (index, (position, attempt)) in claims.deliveries.into_iter().enumerate() {
            let (ruling, verdict) = self
                .rule_late(consumer, position, attempt, &claims.said)
                .unwrap_or_else(|| self.rule(consumer, position, attempt, &claims.said));
            results.push(match ruling {
                Ruling::Done => v1::SettleResult::Done,
                Ruling::Stale => v1::SettleResult::Stale,
                Ruling::Propose | Ruling::Ask | Ruling::Closed => v1::SettleResult::UnknownOutcome,
            });
            if ruling == Ruling::Closed {
                missing += 1;
                let parks = matches!(claims.said, ConsumerVerdict::Park { .. });
                self.late.push_back(Late { position, parks, asked_by: (request, index) });
            } else if let (Ruling::Propose | Ruling::Ask, Some(verdict)) = (ruling, verdict) {
                missing += 1;
                let settlement = Settlement { position, verdict };
                let (decides, asked_by) = (ruling == Ruling::Propose, Some((request, index)));
                self.queue.push_back(Queued { settlement, decides, asked_by });
            }
        }
        if matches!(
            claims.said,
            ConsumerVerdict::Release | ConsumerVerdict::Nack(v1::Nack { keeps_attempt: true, .. })
        ) {
            self.end_released_spans();
        }
        if missing == 0 {
            // The consumer may have gone away, here and below.
            let _ = claims.reply.send(results);
        } else {
            self.pending.insert(request, Pending { results, missing, reply: claims.reply });
        }
    }

    /// Decides what becomes of one delivery, and returns the verdict for the log if there is one.
    fn rule(
        &mut self,
        consumer: ConsumerId,
        position: Position,
        attempt: u32,
        said: &ConsumerVerdict,
    ) -> (Ruling, Option<Verdict>) {
        let verdict = match said {
            ConsumerVerdict::Ack => Some(Verdict::Ack),
            ConsumerVerdict::Nack(nack) => (!nack.keeps_attempt).then(|| Verdict::Nack {
                attempt,
                retry_at_ms: self.retry_after(nack, position, attempt),
                reason: nack.reason.clone(),
            }),
            ConsumerVerdict::Park { reason } => Some(Verdict::Park { attempt, reason: reason.clone() }),
            ConsumerVerdict::Extend | ConsumerVerdict::Release => None,
        };
        let ruling = match (&verdict, said) {
            (Some(verdict), _) => self.tracker.settle(position, attempt, consumer, verdict),
            (None, ConsumerVerdict::Release) => self.tracker.release(position, attempt, consumer),
            (None, ConsumerVerdict::Nack(nack)) => {
                self.tracker.defer(position, attempt, consumer, self.retry_after(nack, position, attempt))
            }
            (None, _) => self.tracker.extend(position, attempt, consumer, self.clock.now_ms()),
        };
        (ruling, verdict)
    }

    /// As [`Self::rule`], for the result of a worker's handler whose delivery was lost. Nothing for any other verdict.
    fn rule_late(
        &mut self,
        consumer: ConsumerId,
        position: Position,
        attempt: u32,
        said: &ConsumerVerdict,
    ) -> Option<(Ruling, Option<Verdict>)> {
        if !self.tracker.awaits_late_verdict(position, attempt, consumer) || !self.is_worker(consumer) {
            return None;
        }
        match said {
            ConsumerVerdict::Ack => {
                self.tracker.close_late(position, consumer);
                Some((Ruling::Propose, Some(Verdict::Ack)))
            }
            ConsumerVerdict::Park { reason } => {
                let attempt = self.tracker.close_late(position, consumer);
                Some((Ruling::Propose, Some(Verdict::Park { attempt, reason: reason.clone() })))
            }
            // This is how a worker answers for an event that it has never received.
            ConsumerVerdict::Nack(v1::Nack {
                keeps_attempt: true, backs_off: false, delay_ms: None, ..
            }) => None,
            ConsumerVerdict::Nack(nack) => {
                Some((self.tracker.postpone(position, self.retry_after(nack, position, attempt)), None))
            }
            ConsumerVerdict::Extend | ConsumerVerdict::Release => None,
        }
    }

    pub(super) fn start_settling(&mut self) {
        if self.settle.is_some() || self.queue.is_empty() {
            return;
        }
        let mut batch: Vec<_> = self.queue.drain(..self.queue.len().min(SETTLEMENTS_MAX)).collect();
        // Neighbours are cheaper to settle one after another. What is said of one event stays in order.
        batch.sort_by_key(|queued| queued.settlement.position);
        let settlements = batch.iter().map(|queued| queued.settlement.clone()).collect();
        let group = GroupSettlements { group: self.group.life.clone(), settlements };
        let (settler, term, incarnation) = (self.shared.settler.clone(), self.term, self.incarnation);
        self.settle = Some(Box::pin(async move { (batch, settler.settle(term, incarnation, group).await) }));
    }

    pub(super) fn settled(
        &mut self,
        batch: Vec<Queued>,
        outcome: Option<GroupSettled>,
    ) -> Result<(), ApiError> {
        let outcomes = match outcome {
            Some(GroupSettled::Answered(outcomes)) => outcomes,
            Some(GroupSettled::GroupGone) => return Err(self.gone()),
            // What was settled is read from the state when the group is served again.
            None => return Err(ApiError::NotLeader { leader: None }),
        };
        let now_ms = self.clock.now_ms();
        for (queued, outcome) in batch.into_iter().zip(outcomes) {
            let Settlement { position, verdict } = &queued.settlement;
            self.shared.stats.settled(verdict, outcome);
            if queued.decides {
                self.end_span(*position, verdict);
                self.tracker.settled(*position, verdict, outcome, now_ms);
            } else {
                self.tracker.asked(*position, verdict, outcome, now_ms);
            }
            let Some((request, index)) = queued.asked_by else { continue };
            if outcome == SettleOutcome::AlreadySettled {
                let parks = matches!(verdict, Verdict::Park { .. });
                self.late.push_back(Late { position: *position, parks, asked_by: (request, index) });
            } else {
                self.answer(request, index, result_of(outcome));
            }
        }
        for (consumer, claims) in std::mem::take(&mut self.early_claims) {
            self.take_claims(consumer, claims);
        }
        self.may_advance = true;
        Ok(())
    }

    pub(super) fn answer(&mut self, request: u64, index: usize, result: v1::SettleResult) {
        let Some(pending) = self.pending.get_mut(&request) else { return };
        pending.results[index] = result;
        pending.missing -= 1;
        if pending.missing == 0
            && let Some(pending) = self.pending.remove(&request)
        {
            let _ = pending.reply.send(pending.results);
        }
    }

    pub(super) fn start_advancing(&mut self) {
        if self.advance.is_some() || !self.may_advance || Instant::now() < self.advance_not_before {
            return;
        }
        let advances = self.tracker.advances();
        let (idle_lag, is_due) = (self.tracker.idle_lag(), std::mem::take(&mut self.is_floor_due));
        if advances.is_empty()
            || self.doubts_all()
            || !is_due && idle_lag.is_some_and(|lag| lag < IDLE_LAG_MAX)
        {
            self.may_advance = false;
            return;
        }
        let of_group = |advance: &Advance| FloorAdvance {
            group: self.group.life.clone(),
            after: advance.after,
            to: advance.to,
        };
        let mut named = Vec::from_iter(advances.iter().map(|advance| (of_group(advance), self.incarnation)));
        let (Shared { write_path, idle_floors, .. }, term) = (self.shared.clone(), self.term);
        self.advance = Some(Box::pin(async move {
            let outcomes = match idle_lag {
                Some(_) => idle_floors.advance(term, named.remove(0)).await.map(|outcome| vec![outcome]),
                None => propose(&write_path, term, named).await,
            };
            (advances, outcomes)
        }));
    }

    pub(super) fn advanced(
        &mut self,
        advances: &[Advance],
        outcomes: Option<Vec<FloorOutcome>>,
    ) -> Result<(), ApiError> {
        self.advance_not_before = Instant::now() + ADVANCE_PAUSE;
        for (advance, outcome) in advances.iter().zip(outcomes.unwrap_or_default()) {
            match outcome {
                FloorOutcome::Advanced { floor, more: false } => self.tracker.advanced(*advance, floor),
                // Too many ranges for one step.
                FloorOutcome::Advanced { more: true, .. } => self.advance_not_before = Instant::now(),
                // A client has replayed an event that was parked there.
                FloorOutcome::Unsettled { .. } => self.read_retries_soon(),
                FloorOutcome::Beyond { .. } | FloorOutcome::Full => {}
                FloorOutcome::GroupGone => return Err(self.gone()),
            }
        }
        Ok(())
    }
}

fn result_of(outcome: SettleOutcome) -> v1::SettleResult {
    match outcome {
        SettleOutcome::Done | SettleOutcome::AlreadySettled | SettleOutcome::EventGone => {
            v1::SettleResult::Done
        }
        SettleOutcome::ParkedAfterLast => v1::SettleResult::Parked,
        SettleOutcome::Rejected(SettleRejection::Stale { .. }) => v1::SettleResult::Stale,
        // It was not done, and the event comes again.
        SettleOutcome::Rejected(SettleRejection::Full | SettleRejection::Beyond { .. }) => {
            v1::SettleResult::UnknownOutcome
        }
    }
}
