//! Limits, holds, conditions at the cut, and the removal of contexts.

#![expect(clippy::unwrap_used, reason = "the fixtures of tests fail as their tests do")]

mod erasures;
mod histories;
mod previews;

use std::num::NonZeroU64;

use bytes::Bytes;
use tidemark_state_machine::{
    AppendOutcome, AppendRejection, Boundary, Command, ConditionalEvent, Observation, ObservationKind,
    Outcome, PositionReader, WriteContext,
    boundary::{BoundaryDefinition, Retention},
    command::*,
    conditional::{self, due},
    query::{Criterion, Operator, Query, Tag},
    read::{self, HistoryCheck, Unlimited},
    retention::{self, REMOVED, RetentionPolicy},
};
use tidemark_storage::{BoundaryHash, EventId, Position, tables};

use crate::fixture::{Entry, Install, Replica, stored_json};

const DAY_MS: u64 = 86_400_000;

fn id(number: u64) -> EventId {
    EventId::new(number).unwrap()
}

fn orders() -> BoundaryHash {
    BoundaryHash::of("orders")
}

fn at_most(events: u64) -> RetentionPolicy {
    RetentionPolicy { max_events: Some(events), partial_history: true, ..Default::default() }
}

fn event(event_type: &str) -> EventToAppend {
    EventToAppend { stored: stored_json(event_type, "{}", 0), due: Due::Now, ttl_ms: None, fire_if: None }
}

fn later(delay_ms: u64, fire_if: Option<WriteContext>) -> EventToAppend {
    EventToAppend { due: Due::After { delay_ms }, fire_if, ..event("Later") }
}

fn condition(event_type: &str, kind: ObservationKind, position: Position) -> Option<WriteContext> {
    let tag = Tag { key: "__eventType".into(), operator: Operator::Eq, value: event_type.into() };
    let query = Query { criteria: vec![Criterion { tags: vec![tag] }] };
    Some(WriteContext::of_kinds(vec![(Observation { query, position }, kind)]))
}

fn none(event_type: &str) -> Option<WriteContext> {
    condition(event_type, ObservationKind::Latest, Position::NONE)
}

fn request(events: Vec<EventToAppend>, context: Option<WriteContext>) -> AppendRequest {
    AppendRequest {
        boundary: orders(),
        incarnation: id(1),
        events,
        idempotency: None,
        context,
        checked: None,
        tracking: None,
        fence: None,
    }
}

/// One replica with `orders`, and the log that it applied.
struct Run {
    replica: Replica,
    log: Vec<Entry>,
    time_ms: u64,
}

impl Run {
    fn new(policy: RetentionPolicy) -> Self {
        let mut run = Self::before_upgrade(policy, Retention::Everything);
        run.upgrade();
        run
    }

    fn before_upgrade(policy: RetentionPolicy, retention: Retention) -> Self {
        let definition =
            BoundaryDefinition { name: "orders".into(), policy, retention, ..Default::default() };
        let log = vec![Entry::Install(Install { time_ms: 1_000, event_id: id(1), definition })];
        let mut replica = Replica::new();
        replica.apply_chunk(&log, 1);
        Self { replica, log, time_ms: 1_000 }
    }

    fn upgrade(&mut self) {
        self.apply(&Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL_RETENTION }));
    }

    fn apply(&mut self, command: &Command) -> Outcome {
        self.log.push(Entry::command(command));
        self.replica.apply_chunk(&self.log, 1).pop().flatten().unwrap()
    }

    fn boundary(&self) -> Boundary {
        read::boundary(&*self.replica.snapshot(), orders()).unwrap().unwrap()
    }

    fn next_id(&self) -> EventId {
        id(read::last_event_id(&*self.replica.snapshot()).unwrap().get() + 1)
    }

    fn rows(&self, table: u8) -> Vec<(Bytes, Bytes)> {
        self.replica.rows().into_iter().filter(|(key, _)| key[0] == table).collect()
    }

    /// The leader's check.
    fn check(&self, request: AppendRequest) -> Result<AppendRequest, AppendRejection> {
        match read::check_history(&*self.replica.snapshot(), &request, &mut Unlimited).unwrap() {
            HistoryCheck::Holds(checked) => {
                Ok(AppendRequest { checked: request.context.as_ref().map(|_| checked), ..request })
            }
            HistoryCheck::Differs { observation_index, expected, actual } => {
                Err(AppendRejection::ContextConflict { observation_index, expected, actual })
            }
            HistoryCheck::Rejected(rejection) => Err(rejection),
            other => panic!("{other:?}"),
        }
    }

    fn append(&mut self, request: AppendRequest) -> Result<Position, AppendRejection> {
        let batch =
            AppendBatch { time_ms: self.time_ms, first_event_id: self.next_id(), requests: vec![request] };
        let Outcome::AppendBatch(mut outcomes) = self.apply(&Command::AppendBatch(batch)) else { panic!() };
        match outcomes.remove(0) {
            AppendOutcome::Written(written) | AppendOutcome::AlreadyApplied(written) => Ok(written.first),
            AppendOutcome::Rejected(rejection) => Err(rejection),
        }
    }

    fn save(
        &mut self,
        event: EventToAppend,
        context: Option<WriteContext>,
    ) -> Result<Position, AppendRejection> {
        self.append(self.check(request(vec![event], context))?)
    }

    fn fill<const N: usize>(&mut self) -> [Position; N] {
        [(); N].map(|()| self.save(event("Filler"), None).unwrap())
    }

    fn plan(&self) -> Option<TrimStep> {
        retention::next_step(&*self.replica.snapshot(), &self.boundary(), false, self.time_ms).unwrap()
    }

    fn step(&mut self, step: Option<TrimStep>) {
        self.apply(&Command::RemoveSettled(Trim {
            time_ms: self.time_ms,
            boundary: orders(),
            incarnation: id(1),
            step,
        }));
    }

    /// Trims as a leader does, and returns the cut.
    fn trim(&mut self) -> Position {
        for _ in 0..100 {
            let Some(step) = self.plan() else { return self.boundary().removed_to };
            self.step(Some(step));
        }
        panic!("the leader proposes trims for ever");
    }

    /// Lets time pass, with all that a leader then does except trims.
    fn wait(&mut self, ms: u64) {
        self.time_ms += ms;
        let time_ms = self.time_ms;
        while self.apply(&Command::Sweep(Sweep { time_ms })) == (Outcome::Swept { more: true }) {}
        let resolutions = due::due_events(&*self.replica.snapshot(), &Bytes::new(), u64::MAX, |_| false)
            .unwrap()
            .resolutions;
        self.apply(&Command::ResolveConditional(ResolveConditional {
            time_ms,
            first_event_id: self.next_id(),
            resolutions,
        }));
    }

    fn subscriber(&mut self, action: PositionAction, position: Position) {
        let reader = PositionReader::Subscriber("ledger".into());
        let commit = PositionCommit {
            boundary: orders(),
            incarnation: id(1),
            reader,
            position,
            fence: None,
            action,
            health: Default::default(),
        };
        self.apply(&Command::CommitPositions(CommitPositions {
            time_ms: self.time_ms,
            archive: None,
            commits: vec![commit],
        }));
    }

    /// Why the conditional event of the save at `saved` was dropped.
    fn dropped_by(&self, saved: Position) -> Position {
        let key = tables::ConditionalKey { boundary: orders(), handle: saved.parts().1 };
        match conditional::conditional_event(&*self.replica.snapshot(), &key).unwrap() {
            Some(ConditionalEvent::Dropped(dropped)) => dropped.actual,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_subscriber_holds_events_also_against_a_trim_that_was_planned_before_its_rewind() {
    let mut run = Run::new(at_most(1));
    let events = run.fill::<6>();
    run.subscriber(PositionAction::Advance, events[3]);
    let planned = run.plan();
    run.subscriber(PositionAction::Rewind, events[1]);
    run.step(planned);
    assert_eq!((run.trim(), run.boundary().trim.held_since_ms), (events[1], Some(1_000)));
    run.subscriber(PositionAction::Delete, Position::START);
    // One that is already before the cut holds nothing.
    run.subscriber(PositionAction::Advance, events[0]);
    assert_eq!((run.trim(), run.boundary().trim.held_since_ms), (events[4], None));
}

#[test]
fn a_deadline_holds_the_event_that_answers_it_also_if_it_was_saved_before_the_upgrade() {
    let mut run = Run::before_upgrade(at_most(1), Retention::Everything);
    let [before] = run.fill();
    // More than one step of the upgrade reads.
    for _ in 0..300 {
        run.save(later(DAY_MS, None), None).unwrap();
    }
    let deadline = run.save(later(100, none("Paid")), None).unwrap();
    let paid = run.save(event("Paid"), None).unwrap();
    run.fill::<1>();
    run.upgrade();
    assert_eq!(run.trim(), before);
    run.wait(100);
    assert_eq!((run.dropped_by(deadline), run.trim()), (paid, paid));
    let refused = run.save(later(100, condition("Paid", ObservationKind::After, before)), None);
    assert_eq!(refused, Err(AppendRejection::FireIfRemoved { removed_to: paid }));
}

#[test]
fn a_deadline_whose_answer_an_earlier_release_may_have_removed_is_dropped() {
    let mut run = Run::before_upgrade(RetentionPolicy::default(), Retention::UntilSettled);
    let deadline = run.save(later(100, none("Paid")), None).unwrap();
    run.save(event("Paid"), none("Paid")).unwrap();
    let definition = tidemark_state_machine::GroupDefinition::new("done");
    run.apply(&Command::CreateGroup(CreateGroup {
        time_ms: 1_000,
        event_id: run.next_id(),
        boundary: orders(),
        incarnation: id(1),
        definition,
        start: None,
    }));
    run.step(None);
    assert_eq!((run.rows(tables::EVENTS).len(), run.rows(tables::WRITE_CONTEXTS).len()), (0, 1));
    run.upgrade();
    run.trim();
    run.wait(100);
    assert_eq!((run.dropped_by(deadline), run.rows(tables::WRITE_CONTEXTS)), (REMOVED, vec![]));
}

#[test]
fn a_limit_refuses_conditions_from_the_first_day_but_not_the_repeat_of_a_save() {
    let mut run =
        Run::before_upgrade(RetentionPolicy { partial_history: false, ..at_most(9) }, Retention::Everything);
    let idempotency = Some(Idempotency { key_hash: Default::default(), request_digest: Default::default() });
    let first = run.check(AppendRequest { idempotency, ..request(vec![event("A")], none("A")) }).unwrap();
    let second = run.check(request(vec![event("B")], none("B"))).unwrap();
    let saved = run.append(first.clone()).unwrap();
    run.upgrade();
    let refused = Err(AppendRejection::ConditionsRefused { removed_to: Position::NONE });
    assert_eq!(run.append(first), Ok(saved));
    assert_eq!(run.append(second), refused);
    assert_eq!(run.save(event("A"), none("A")), refused);
    assert_eq!(run.save(later(1, none("B")), None), refused);
    run.wait(DAY_MS);
    assert_eq!(run.rows(tables::IDEMPOTENCY), [], "a sweep removes expired keys");
}

#[test]
fn a_jump_of_the_clock_pauses_an_age_limit_until_it_is_resumed() {
    let mut run = Run::new(RetentionPolicy { max_age_ms: Some(10 * DAY_MS), ..Default::default() });
    let [old] = run.fill();
    for _ in 0..9 {
        run.wait(DAY_MS);
        assert_eq!(run.trim(), Position::NONE);
    }
    run.fill::<1>();
    run.wait(DAY_MS);
    assert_eq!(run.trim(), old);
    let running = run.boundary();
    run.wait(365 * DAY_MS);
    assert_eq!((run.trim(), run.boundary().trim.paused_by_clock), (old, true));
    for before in [running.clone(), run.boundary()] {
        for resumes in [false, true] {
            let changed = before.clone().changed(running.definition.clone(), resumes, old, run.time_ms);
            assert_eq!(
                (changed.definition.policy.paused, changed.trim.paused_by_clock),
                (!resumes, !resumes)
            );
        }
    }
}

#[test]
fn contexts_of_one_large_entry_go_with_their_events() {
    let mut run = Run::new(RetentionPolicy::default());
    let expiring = |index| EventToAppend {
        stored: stored_json("A", "{}", index),
        ttl_ms: NonZeroU64::new(5),
        ..event("A")
    };
    let requests = Vec::from_iter(
        (0..5).map(|_| run.check(request((0..700).map(expiring).collect(), none("B"))).unwrap()),
    );
    run.apply(&Command::AppendBatch(AppendBatch { time_ms: 1_000, first_event_id: run.next_id(), requests }));
    assert_eq!(run.rows(tables::WRITE_CONTEXTS).len(), 3);
    run.wait(5);
    assert_eq!(run.rows(tables::WRITE_CONTEXTS), []);
}
