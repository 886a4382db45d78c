//! Records the deliveries and answers of one group, event by event, and checks them against the store's guarantees.

use std::{collections::BTreeMap, time::Duration};

use tidemark_client::{SettleError, Settled};
use tokio::time::Instant;

/// Problems that are kept; there are as many as events when something is quite wrong.
const PROBLEMS_MAX: usize = 20;

/// How the handlers of a group treat an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The first attempts fail, perhaps none.
    SucceedsAfter(u32),
    /// The consumer does not settle the first attempt.
    ForgottenOnce,
    /// All attempts fail.
    Poison,
}

/// What happened to an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// A consumer got this attempt.
    Delivered(u32),
    /// It sends an acknowledgement of this attempt.
    Acking(u32),
    /// And that is the answer.
    Acked(u32, Result<Settled, SettleError>),
    /// The answer to the nack of this attempt.
    Failed(u32, Result<Settled, SettleError>),
}

/// All of it, each since the group began.
#[derive(Clone, Debug, Default)]
struct Event(Vec<(Duration, Step)>);

impl Event {
    fn count(&self, is_counted: impl Fn(Step) -> bool) -> u64 {
        self.0.iter().filter(|(_, step)| is_counted(*step)).count() as u64
    }

    fn deliveries(&self) -> u64 {
        self.count(|step| matches!(step, Step::Delivered(_)))
    }

    /// Acknowledgements that were confirmed.
    fn acked(&self) -> u64 {
        self.count(|step| matches!(step, Step::Acked(_, Ok(_))))
    }

    /// An acknowledgement was sent and not refused.
    fn may_be_acked(&self) -> bool {
        let refused = self.count(|step| matches!(step, Step::Acked(_, Err(SettleError::Stale))));
        self.count(|step| matches!(step, Step::Acking(_))) > refused
    }

    /// Failures of an attempt, or of all, that were confirmed.
    fn failed(&self, attempt: Option<u32>) -> u64 {
        self.count(
            |step| matches!(step, Step::Failed(of, Ok(_)) if attempt.is_none_or(|wanted| wanted == of)),
        )
    }

    fn is_parked(&self) -> bool {
        self.count(|step| matches!(step, Step::Failed(_, Ok(Settled::Parked)))) > 0
    }
}

/// One group.
#[derive(Debug)]
pub(super) struct Ledger {
    began: Instant,
    max_attempts: u32,
    fates: Vec<Fate>,
    events: Vec<Event>,
    settled: u64,
    problems: Vec<String>,
    problem_count: u64,
}

/// What a group came to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Sums {
    pub(super) deliveries: u64,
    pub(super) acked: u64,
    /// Settled, though no confirmation arrived.
    pub(super) unconfirmed: u64,
    pub(super) parked: u64,
    /// Parked events that nothing but their handlers disturbed, so that every attempt is known.
    pub(super) undisturbed: u64,
}

impl Ledger {
    pub(super) fn new(max_attempts: u32, fates: Vec<Fate>) -> Self {
        let events = vec![Event::default(); fates.len()];
        let began = Instant::now();
        Self { began, max_attempts, fates, events, settled: 0, problems: Vec::new(), problem_count: 0 }
    }

    /// Events of which the end was confirmed.
    pub(super) fn settled(&self) -> u64 {
        self.settled
    }

    pub(super) fn fate(&self, event: usize) -> Fate {
        self.fates[event]
    }

    /// A consumer has got it.
    pub(super) fn delivered(&mut self, event: usize, attempt: u32) {
        let known = &self.events[event];
        let (is_settled, has_failed) =
            (known.acked() > 0 || known.is_parked(), known.failed(Some(attempt)) > 0);
        self.note(event, Step::Delivered(attempt));
        if is_settled {
            self.problem(event, "it came again after its settlement was confirmed");
        }
        if has_failed || attempt > self.max_attempts {
            self.problem(event, "it came again after that attempt had failed, or after the last one");
        }
    }

    /// A consumer acknowledges it.
    pub(super) fn acking(&mut self, event: usize, attempt: u32) {
        self.note(event, Step::Acking(attempt));
    }

    /// The answer to an acknowledgement.
    pub(super) fn acked(&mut self, event: usize, attempt: u32, result: Result<Settled, SettleError>) {
        self.note(event, Step::Acked(attempt, result));
        match result {
            Ok(Settled::Done) => {
                self.settled += 1;
                if self.events[event].acked() > 1 {
                    self.problem(event, "it was acknowledged twice");
                }
            }
            // It took too long, or the stream was lost: another delivery may decide.
            Err(SettleError::Stale | SettleError::OutcomeUnknown) => {}
            Ok(Settled::Parked) | Err(SettleError::UnknownTag | SettleError::GroupGone) => {
                self.problem(event, "that is no answer to an acknowledgement");
            }
        }
    }

    /// The answer to a nack.
    pub(super) fn failed(&mut self, event: usize, attempt: u32, result: Result<Settled, SettleError>) {
        self.note(event, Step::Failed(attempt, result));
        match result {
            Ok(settled) => {
                self.settled += u64::from(settled == Settled::Parked);
                // Answers to several attempts may arrive in any order, but each is one answer.
                if self.events[event].failed(Some(attempt)) > 1 {
                    self.problem(event, "an attempt failed twice");
                }
                if (attempt == self.max_attempts) != (settled == Settled::Parked) {
                    self.problem(event, "it is parked after its last attempt, and not before");
                }
            }
            Err(SettleError::Stale | SettleError::OutcomeUnknown) => {}
            Err(SettleError::UnknownTag | SettleError::GroupGone) => {
                self.problem(event, "that is no answer to a failure");
            }
        }
    }

    /// Judges the whole group. `parked` are the attempts that the store has counted for each parked event; since
    /// `calm_since`, if ever, no consumer was lost.
    pub(super) fn judge(
        &mut self,
        parked: &BTreeMap<usize, u32>,
        calm_since: Option<Instant>,
    ) -> (Sums, Vec<String>) {
        let mut sums = Sums::default();
        let calm_since = calm_since.map_or(Duration::MAX, |calm_since| calm_since - self.began);
        for event in 0..self.events.len() {
            let known = &self.events[event];
            let attempts = parked.get(&event).copied();
            sums.deliveries += known.deliveries();
            sums.acked += u64::from(known.acked() > 0);
            sums.parked += u64::from(attempts.is_some());
            if self.fates[event] != Fate::Poison {
                let (is_acked, may_be_acked) = (known.acked() > 0, known.may_be_acked());
                sums.unconfirmed += u64::from(!is_acked && may_be_acked);
                if !may_be_acked {
                    self.problem(event, "no consumer has acknowledged it, and it comes no more");
                }
                if attempts.is_some() {
                    self.problem(event, "it does not always fail, and is parked");
                }
                continue;
            }
            let is_undisturbed = known.0.first().is_some_and(|(first, _)| *first >= calm_since);
            sums.undisturbed += u64::from(is_undisturbed);
            let (deliveries, failures) = (known.deliveries(), known.failed(None));
            let all = u64::from(self.max_attempts);
            if attempts != Some(self.max_attempts) {
                self.problem(event, "it always fails, and is not parked with all attempts");
            }
            if is_undisturbed && (deliveries, failures) != (all, all) {
                self.problem(event, "it always fails, and was parked after more or fewer attempts than all");
            }
        }
        let mut problems = std::mem::take(&mut self.problems);
        if self.problem_count > problems.len() as u64 {
            problems.push(format!("and {} more", self.problem_count - problems.len() as u64));
        }
        (sums, problems)
    }

    fn note(&mut self, event: usize, step: Step) {
        self.events[event].0.push((self.began.elapsed(), step));
    }

    fn problem(&mut self, event: usize, what: &str) {
        self.problem_count += 1;
        if self.problems.len() < PROBLEMS_MAX {
            let (fate, steps) = (self.fates[event], &self.events[event].0);
            self.problems.push(format!("event {event} ({fate:?}): {what}: {steps:?}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(fate: Fate, parked: &[(usize, u32)], happens: impl FnOnce(&mut Ledger)) -> (Sums, Vec<String>) {
        let mut ledger = Ledger::new(2, vec![fate]);
        let calm_since = Some(ledger.began);
        happens(&mut ledger);
        ledger.judge(&parked.iter().copied().collect(), calm_since)
    }

    fn ack(ledger: &mut Ledger, attempt: u32, result: Result<Settled, SettleError>) {
        ledger.delivered(0, attempt);
        ledger.acking(0, attempt);
        ledger.acked(0, attempt, result);
    }

    fn fail(ledger: &mut Ledger, attempt: u32, settled: Settled) {
        ledger.delivered(0, attempt);
        ledger.failed(0, attempt, Ok(settled));
    }

    #[test]
    fn one_confirmed_acknowledgement_is_needed_or_one_that_may_have_counted() {
        let fine = Fate::SucceedsAfter(0);
        let (sums, problems) = judged(fine, &[], |ledger| ack(ledger, 1, Ok(Settled::Done)));
        assert_eq!((sums.acked, sums.unconfirmed, problems.len()), (1, 0, 0), "{problems:?}");
        let (sums, problems) = judged(fine, &[], |ledger| ack(ledger, 1, Err(SettleError::OutcomeUnknown)));
        assert_eq!((sums.acked, sums.unconfirmed, problems.len()), (0, 1, 0), "{problems:?}");
        assert_eq!(judged(fine, &[], |_| {}).1.len(), 1, "it is lost");
        assert_eq!(judged(fine, &[], |ledger| ack(ledger, 1, Err(SettleError::Stale))).1.len(), 1);
        let twice = judged(fine, &[], |ledger| {
            ack(ledger, 1, Ok(Settled::Done));
            ledger.delivered(0, 1);
        });
        assert_eq!(twice.1.len(), 1, "it came again: {:?}", twice.1);
    }

    #[test]
    fn an_event_that_always_fails_is_parked_after_exactly_the_last_attempt() {
        let whole = judged(Fate::Poison, &[(0, 2)], |ledger| {
            fail(ledger, 1, Settled::Done);
            fail(ledger, 2, Settled::Parked);
        });
        assert_eq!((whole.0.parked, whole.0.undisturbed, whole.1.len()), (1, 1, 0), "{:?}", whole.1);
        let early = judged(Fate::Poison, &[(0, 1)], |ledger| fail(ledger, 1, Settled::Parked));
        assert!(!early.1.is_empty());
        let uncounted = judged(Fate::Poison, &[(0, 2)], |ledger| {
            fail(ledger, 1, Settled::Done);
            fail(ledger, 1, Settled::Done);
            fail(ledger, 2, Settled::Parked);
        });
        assert!(!uncounted.1.is_empty(), "an attempt was not counted");
        assert!(!judged(Fate::Poison, &[], |ledger| fail(ledger, 1, Settled::Done)).1.is_empty());
    }
}
