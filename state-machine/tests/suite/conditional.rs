//! Events that happen later only if facts hold then, in random histories: whatever is saved, expires, is removed or moved
//! between the look of a leader and its entry, an event happens exactly if its observations hold at that entry, against a
//! naive list of events.

use std::{collections::BTreeMap, num::NonZeroU64};

use proptest::{collection::vec, prelude::*, sample::Index};
use tidemark_state_machine::{
    AppendOutcome, ChangeScheduledOutcome, Command, ConditionalEvent, Event, Observation, Outcome,
    ResolutionOutcome, ScheduleRejection, WriteContext,
    command::{
        AppendBatch, AppendRequest, ChangeScheduled, Due, EventToAppend, FireOrDrop, Resolution,
        ResolveConditional, ScheduledEvent, Sweep, Tick,
    },
    conditional::{
        DroppedEvent, conditional_event,
        due::{EVENTS_MAX, due_events, longest_due_ms, look_from, request_of, verdict},
        read_pending,
    },
    counters::counters,
    query::{Criterion, Operator, Query, Tag},
    read::{self, PageRequest, Unlimited},
};
use tidemark_storage::{
    BoundaryHash, Bucket, Direction, EventId, EventKey, Position, Snapshot,
    tables::{self, ConditionalKey, Expiring},
};

use crate::{
    contexts::{self, NAME},
    fixture::{Replica, stored_json},
};

/// Longer than any history takes, and than the boundary remembers outcomes.
const MUCH_LATER_MS: u64 = 1 << 40;

#[derive(Clone, Debug)]
pub enum Step {
    /// What others do meanwhile.
    Other(contexts::Step),
    Schedule(Vec<Conditional>),
    /// A leader looks at a state that is this many entries old, and proposes what it found.
    Resolve {
        age: usize,
        elapsed_ms: u64,
    },
    /// An event is taken back, or moved.
    Change {
        event: Index,
        deliver_ms: Option<u64>,
    },
    Sweep,
}

#[derive(Clone, Debug)]
pub struct Conditional {
    kind: u8,
    field: u8,
    delay_ms: u64,
    ttl_ms: Option<u64>,
    fire_if: Vec<(Query, Observed)>,
}

/// An observation, chosen before the positions are known.
#[derive(Clone, Debug)]
enum Observed {
    Nothing,
    /// What is the latest match now.
    Latest,
    /// Any event there is, also one that is still to happen or does not match.
    Any(Index),
}

pub fn steps() -> impl Strategy<Value = Vec<Step>> {
    let observed = prop_oneof![
        3 => Just(Observed::Nothing),
        4 => Just(Observed::Latest),
        1 => any::<Index>().prop_map(Observed::Any),
    ];
    let ttl_ms = prop_oneof![3 => Just(None), 1 => (1u64..40).prop_map(Some)];
    let conditional = (0u8..3, 0u8..3, 0u64..60, ttl_ms, vec((contexts::query(), observed), 1..3)).prop_map(
        |(kind, field, delay_ms, ttl_ms, fire_if)| Conditional { kind, field, delay_ms, ttl_ms, fire_if },
    );
    let change = (any::<Index>(), prop_oneof![Just(None), (0u64..60).prop_map(Some)]);
    let step = prop_oneof![
        6 => contexts::step().prop_map(Step::Other),
        4 => vec(conditional, 1..4).prop_map(Step::Schedule),
        5 => (0usize..5, 0u64..20).prop_map(|(age, elapsed_ms)| Step::Resolve { age, elapsed_ms }),
        2 => change.prop_map(|(event, deliver_ms)| Step::Change { event, deliver_ms }),
        1 => Just(Step::Sweep),
    ];
    vec(step, 1..40)
}

/// An event as the reference knows it.
#[derive(Clone, Debug)]
struct Known {
    event: EventToAppend,
    fire_if: Vec<Observation>,
    due_ms: u64,
}

pub struct Run {
    inner: contexts::Run,
    pending: BTreeMap<EventId, Known>,
    /// The results of the others; nothing where the reference cannot say why an event was dropped.
    decided: BTreeMap<EventId, Option<ConditionalEvent>>,
    pub happened: usize,
    pub dropped: usize,
    pub undecided: usize,
}

impl Run {
    pub fn new(width_ms: u64) -> Self {
        Self {
            inner: contexts::Run::new(width_ms),
            pending: BTreeMap::new(),
            decided: BTreeMap::new(),
            happened: 0,
            dropped: 0,
            undecided: 0,
        }
    }

    pub fn step(&mut self, step: &Step) {
        match step {
            Step::Other(step) => self.inner.step(step),
            Step::Schedule(events) => self.schedule(events),
            Step::Resolve { age, elapsed_ms } => {
                self.inner.time_ms += elapsed_ms;
                let state = self.inner.states[self.inner.states.len().saturating_sub(1 + age)].clone();
                self.resolve(&*state);
            }
            Step::Change { event, deliver_ms } => self.change(event, *deliver_ms),
            Step::Sweep => {
                let time_ms = self.inner.time_ms;
                while self.inner.apply(&Command::Sweep(Sweep { time_ms })) == (Outcome::Swept { more: true })
                {
                }
                self.passed();
            }
        }
    }

    /// The clock of the reference follows the stamps.
    fn passed(&mut self) {
        self.inner.reference.clock_ms = self.inner.reference.clock_ms.max(self.inner.time_ms);
    }

    fn next_id(&self) -> EventId {
        let last = read::last_event_id(&*self.inner.warm.snapshot()).expect("readable");
        last.checked_add(1).expect("in range")
    }

    fn schedule(&mut self, events: &[Conditional]) {
        self.passed();
        let (first_event_id, time_ms) = (self.next_id(), self.inner.time_ms);
        let known: Vec<_> = events.iter().map(|event| self.known(event)).collect();
        let request = AppendRequest {
            boundary: BoundaryHash::of(NAME),
            incarnation: EventId::new(1).expect("in range"),
            events: known.iter().map(|known| known.event.clone()).collect(),
            idempotency: None,
            context: None,
            checked: None,
            tracking: None,
            fence: None,
        };
        let batch = AppendBatch { time_ms, first_event_id, requests: vec![request] };
        let Outcome::AppendBatch(outcomes) = self.inner.apply(&Command::AppendBatch(batch)) else {
            panic!("a batch was applied")
        };
        let [AppendOutcome::Written(written)] = outcomes[..] else { panic!("{outcomes:?}") };
        let handles = (0..).map(|offset| first_event_id.checked_add(offset).expect("in range"));
        assert_eq!(written.first.prepare_position, first_event_id.position_part());
        self.pending.extend(handles.zip(known));
    }

    fn known(&self, event: &Conditional) -> Known {
        let reference = &self.inner.reference;
        let observe = |(query, observed): &(Query, Observed)| {
            let position = match observed {
                Observed::Any(index) if !reference.events.is_empty() => {
                    index.get(&reference.events).position()
                }
                Observed::Nothing | Observed::Any(_) => Position::NONE,
                Observed::Latest => reference.latest(query),
            };
            Observation { query: query.clone(), position }
        };
        let fire_if: Vec<_> = event.fire_if.iter().map(observe).collect();
        let data = contexts::data(event.field, event.kind);
        Known {
            due_ms: reference.clock_ms + event.delay_ms.max(1),
            event: EventToAppend {
                stored: stored_json(&event.kind.to_string(), &data, 0),
                due: Due::After { delay_ms: event.delay_ms },
                ttl_ms: event.ttl_ms.and_then(NonZeroU64::new),
                fire_if: Some(WriteContext::new(fire_if.clone())),
            },
            fire_if,
        }
    }

    /// Does what a leader does that looks at `state`.
    fn resolve(&mut self, state: &dyn Snapshot) {
        let mut from = look_from(0);
        loop {
            let found = due_events(state, &from, u64::MAX, |_| false).expect("readable");
            assert!(found.long.is_empty());
            let request =
                |one: &Resolution| request_of(state, &one.event).expect("readable").expect("pending");
            let requests = Vec::from_iter(found.resolutions.iter().map(request));
            let together = read::check_together(state, &requests, &mut Unlimited).expect("readable");
            assert!(
                together
                    .iter()
                    .map(verdict)
                    .eq(found.resolutions.iter().map(|one| Some(one.verdict.clone())))
            );
            if !found.resolutions.is_empty() {
                self.propose(found.resolutions);
            }
            match found.next {
                Some(next) => from = next,
                None => return,
            }
        }
    }

    fn propose(&mut self, resolutions: Vec<Resolution>) {
        let resolve =
            ResolveConditional { time_ms: self.inner.time_ms, first_event_id: self.next_id(), resolutions };
        let outcome = self.inner.apply(&Command::ResolveConditional(resolve.clone()));
        let Outcome::ResolveConditional(outcomes) = outcome else { panic!("{outcome:?}") };
        self.passed();
        let mut next_id = resolve.first_event_id;
        assert_eq!(outcomes.len(), resolve.resolutions.len());
        for (resolution, outcome) in resolve.resolutions.iter().zip(outcomes) {
            self.compare(resolution, outcome, next_id);
            next_id = next_id.checked_add(u64::from(resolution.fires())).expect("in range");
        }
    }

    fn compare(&mut self, resolution: &Resolution, outcome: ResolutionOutcome, event_id: EventId) {
        let clock_ms = self.inner.reference.clock_ms;
        let handle = resolution.event.handle;
        let Some(known) = self.pending.get(&handle).filter(|known| known.due_ms <= clock_ms).cloned() else {
            assert_eq!(outcome, ResolutionOutcome::Ignored, "it is decided, or it is not time yet");
            return;
        };
        let latest = |observation: &Observation| self.inner.reference.latest(&observation.query);
        let refuted =
            known.fire_if.iter().position(|observation| latest(observation) != observation.position);
        match outcome {
            ResolutionOutcome::Happened(position) => {
                assert_eq!(refuted, None, "it happened although its facts do not hold: {known:?}");
                self.write(&known, position, event_id);
                self.decided.insert(handle, Some(ConditionalEvent::Happened(position)));
                self.pending.remove(&handle);
                self.happened += 1;
            }
            ResolutionOutcome::Dropped => {
                let dropped = self.dropped(resolution);
                let observation = &known.fire_if[dropped.observation_index as usize];
                assert_eq!(dropped.expected, observation.position);
                assert_ne!(
                    latest(observation),
                    observation.position,
                    "it was dropped although its facts hold"
                );
                if resolution.fires() {
                    assert_eq!(dropped.actual, latest(observation), "apply knows the latest match");
                }
                self.decided.insert(handle, None);
                self.pending.remove(&handle);
                self.dropped += 1;
            }
            // The next look decides, see `settle`. Where the facts held and hold there is nothing to look for.
            ResolutionOutcome::Undecided => {
                let is_plain = matches!(resolution.verdict, FireOrDrop::Fire(_)) && refuted.is_none();
                assert!(!is_plain, "it did not happen although its facts hold: {known:?}");
                self.undecided += 1;
            }
            ResolutionOutcome::Ignored => panic!("its time has come: {known:?}"),
        }
    }

    fn dropped(&self, resolution: &Resolution) -> DroppedEvent {
        match self.found(resolution.event.handle) {
            Some(ConditionalEvent::Dropped(dropped)) => dropped,
            other => panic!("{other:?}"),
        }
    }

    fn found(&self, handle: EventId) -> Option<ConditionalEvent> {
        let key = ConditionalKey { boundary: BoundaryHash::of(NAME), handle };
        conditional_event(&*self.inner.warm.snapshot(), &key).expect("readable")
    }

    fn write(&mut self, known: &Known, position: Position, event_id: EventId) {
        let reference = &mut self.inner.reference;
        let bucket = Bucket::new(reference.clock_ms / reference.width_ms).expect("in range");
        let key = EventKey { boundary: BoundaryHash::of(NAME), bucket, event_id };
        assert_eq!(position, key.position(), "it comes after everything that has happened");
        let mut event = Event::decode(key, known.event.stored.clone()).expect("encoded by a test");
        event.stored.expires_at_ms = known.event.ttl_ms.map(|ttl_ms| reference.clock_ms + ttl_ms.get());
        reference.events.push(event);
    }

    fn change(&mut self, event: &Index, deliver_ms: Option<u64>) {
        let handles: Vec<_> = self.pending.keys().chain(self.decided.keys()).copied().collect();
        if handles.is_empty() {
            return;
        }
        self.passed();
        let (time_ms, handle) = (self.inner.time_ms, *event.get(&handles));
        let clock_ms = self.inner.reference.clock_ms;
        let deliver_at_ms = deliver_ms.map(|deliver_ms| clock_ms + deliver_ms);
        let outcome = self.inner.apply(&Command::ChangeScheduled(ChangeScheduled {
            time_ms,
            boundary: BoundaryHash::of(NAME),
            incarnation: EventId::new(1).expect("in range"),
            event: ScheduledEvent::Conditional(handle),
            deliver_at_ms,
        }));
        let expected = match (self.pending.get_mut(&handle), deliver_at_ms) {
            (Some(known), Some(deliver_at_ms)) => {
                known.due_ms = deliver_at_ms.max(clock_ms + 1);
                ChangeScheduledOutcome::Postponed
            }
            (Some(_), None) => {
                self.pending.remove(&handle);
                self.decided.insert(handle, Some(ConditionalEvent::Cancelled));
                ChangeScheduledOutcome::Cancelled
            }
            (None, _) => match &self.decided[&handle] {
                Some(ConditionalEvent::Happened(_)) => {
                    ChangeScheduledOutcome::Rejected(ScheduleRejection::Happened)
                }
                _ => ChangeScheduledOutcome::Rejected(ScheduleRejection::NotFound),
            },
        };
        assert_eq!(outcome, Outcome::ChangeScheduled(expected));
    }

    /// Decides about everything that is left, and compares what is there with the reference.
    pub fn settle(&mut self) {
        let last_due_ms = self.pending.values().map(|known| known.due_ms).max().unwrap_or_default();
        self.inner.time_ms = self.inner.time_ms.max(last_due_ms);
        self.inner.apply(&Command::Tick(Tick { time_ms: self.inner.time_ms }));
        self.passed();
        let state = self.inner.warm.snapshot();
        self.resolve(&*state);
        assert!(self.pending.is_empty(), "a look at the newest state decides: {:?}", self.pending);
        for (handle, decided) in &self.decided {
            let found = self.found(*handle);
            match decided {
                Some(_) => assert_eq!(&found, decided),
                None => assert!(matches!(found, Some(ConditionalEvent::Dropped(_))), "{found:?}"),
            }
        }
        self.compare_events();
        self.forget();
    }

    fn compare_events(&self) {
        let snapshot = self.inner.warm.snapshot();
        let boundary = read::boundary_by_name(&*snapshot, NAME).expect("readable").expect("created");
        let everything = PageRequest {
            from: None,
            until: None,
            direction: Direction::Ascending,
            count_max: usize::MAX,
            bytes_max: usize::MAX,
        };
        let page = read::read_events(&*snapshot, &boundary, &everything, None, &mut Unlimited);
        let found = page.expect("readable").events;
        let found: Vec<_> = found.iter().map(|(key, _)| key.position()).collect();
        let mut expected: Vec<_> = self.inner.reference.visible().map(Event::position).collect();
        expected.sort();
        assert_eq!(found, expected, "what happened is there, and there once");
    }

    /// Outcomes go when their time is over, and nothing else is left of the events.
    fn forget(&mut self) {
        let rows = |replica: &Replica| {
            let is_of_conditional = |key: &[u8]| match key[0] {
                tables::CONDITIONAL_EVENTS => true,
                tables::EXPIRY => {
                    let (_, row) = tables::parse_expiry_key(key).expect("well formed");
                    matches!(row, Expiring::Wait(_) | Expiring::Outcome(_))
                }
                _ => false,
            };
            replica.rows().iter().filter(|(key, _)| is_of_conditional(key)).count()
        };
        assert_eq!(rows(&self.inner.warm), 2 * self.decided.len(), "an outcome, and when it is forgotten");
        let time_ms = self.inner.time_ms + MUCH_LATER_MS;
        self.inner.apply(&Command::Tick(Tick { time_ms }));
        assert!(self.decided.is_empty() || self.inner.warm.last.passed.left_rows);
        assert!(self.decided.keys().all(|handle| self.found(*handle).is_none()));
        while self.inner.apply(&Command::Sweep(Sweep { time_ms })) == (Outcome::Swept { more: true }) {}
        assert_eq!(rows(&self.inner.warm), 0);
        let stored = self.inner.warm.rows().iter().filter(|(key, _)| key[0] == tables::EVENTS).count();
        let counted = counters(&*self.inner.warm.snapshot(), BoundaryHash::of(NAME)).expect("readable");
        assert_eq!((counted.events, counted.scheduled), (stored as u64, 0));
    }
}

/// Runs a history to its end.
pub fn check(steps: &[Step], width_ms: u64) -> Run {
    let mut run = Run::new(width_ms);
    steps.iter().for_each(|step| run.step(step));
    run.settle();
    run
}

proptest! {
    #![proptest_config(crate::property_cases::cases(300))]

    #[test]
    fn an_event_happens_exactly_if_its_facts_hold_when_its_entry_is_applied(
        steps in steps(),
        width_ms in prop_oneof![Just(1u64), Just(10)],
        chunk in 1usize..4,
    ) {
        let run = check(&steps, width_ms).inner;
        // A replica that remembers nothing between chunks, and gets them in other sizes, ends in the same state.
        let mut cold = Replica::new();
        while cold.applied_index() < run.log.len() {
            cold.apply_chunk(&run.log, chunk);
            cold.forget();
        }
        prop_assert_eq!(cold.digest(), run.warm.digest());
    }
}

#[test]
fn random_histories_have_events_of_every_fate() {
    use proptest::{strategy::ValueTree, test_runner::TestRunner};
    let mut runner = TestRunner::deterministic();
    let (mut happened, mut dropped, mut undecided) = (0, 0, 0);
    for _ in 0..60 {
        let run = check(&steps().new_tree(&mut runner).expect("generated").current(), 1);
        happened += run.happened;
        dropped += run.dropped;
        undecided += run.undecided;
    }
    assert!(
        happened > 50 && dropped > 100 && undecided > 5,
        "{happened} happened, {dropped} dropped, {undecided} left for another look"
    );
}

#[test]
fn a_search_finds_a_bounded_number_of_events_and_leaves_long_searches_to_others() {
    let mut run = Run::new(1);
    let query = |value: &str| {
        let tag = Tag { key: "n".into(), operator: Operator::Eq, value: value.into() };
        Query { criteria: vec![Criterion { tags: vec![tag] }] }
    };
    // There is no index on the field, so nothing is found where there is nothing, and everything else is looked at.
    let event = |value: &str| Conditional {
        kind: 0,
        field: 1,
        delay_ms: 5,
        ttl_ms: None,
        fire_if: vec![(query(value), Observed::Nothing)],
    };
    run.schedule(&vec![event("2"); 300]);
    let tick = |run: &mut Run| {
        run.inner.time_ms += 5;
        run.inner.apply(&Command::Tick(Tick { time_ms: run.inner.time_ms }));
        assert!(run.inner.warm.last.passed.ended_waits);
        run.passed();
    };
    tick(&mut run);
    let (state, mut from, mut found) = (run.inner.warm.snapshot(), look_from(0), Vec::new());
    loop {
        let look = due_events(&*state, &from, 10, |_| false).expect("readable");
        assert!(look.resolutions.len() <= EVENTS_MAX);
        found.extend(look.resolutions);
        match look.next {
            Some(next) => from = next,
            None => break,
        }
    }
    assert_eq!(found.len(), 300);
    let since = |run: &Run| longest_due_ms(&*run.inner.warm.snapshot()).expect("readable");
    assert_eq!(since(&run), Some(run.inner.time_ms));
    run.resolve(&*state);
    assert_eq!(since(&run), None);
    run.schedule(&[event("3")]);
    tick(&mut run);
    let state = run.inner.warm.snapshot();
    let look = due_events(&*state, &look_from(0), 10, |_| false).expect("readable");
    let [long] = look.long[..] else { panic!("{look:?}") };
    assert!(look.resolutions.is_empty());
    let request = request_of(&*state, &long).expect("readable").expect("it is pending");
    let checked = read::check_history(&*state, &request, &mut Unlimited).expect("readable");
    assert!(matches!(verdict(&checked), Some(FireOrDrop::Fire(_))));
    assert!(due_events(&*state, &look_from(0), 10, |key| *key == long).expect("readable").long.is_empty());
    run.settle();
}

#[test]
fn pending_events_are_listed_in_the_order_in_which_they_come_due() {
    let mut run = Run::new(10);
    let event = |delay_ms| Conditional { kind: 0, field: 0, delay_ms, ttl_ms: None, fire_if: Vec::new() };
    let tag = Tag { key: "__eventType".into(), operator: Operator::Eq, value: "2".into() };
    let query = Query { criteria: vec![Criterion { tags: vec![tag] }] };
    let nothing = (query, Observed::Nothing);
    let events =
        [50, 20, 90, 20].map(|delay_ms| Conditional { fire_if: vec![nothing.clone()], ..event(delay_ms) });
    run.schedule(&events);
    let snapshot = run.inner.warm.snapshot();
    let boundary = read::boundary_by_name(&*snapshot, NAME).expect("readable").expect("created");
    let (mut from, mut handles) = (None, Vec::new());
    loop {
        let page = read_pending(&*snapshot, &boundary, from, (3, usize::MAX)).expect("readable");
        assert!(page.events.len() <= 3);
        handles.extend(page.events.iter().map(|(event, _)| event.key.handle.get()));
        from = page.next;
        if from.is_none() {
            break;
        }
    }
    assert_eq!(handles, [3, 5, 2, 4]);
    let bytes = read_pending(&*snapshot, &boundary, None, (100, 1)).expect("readable");
    assert_eq!((bytes.events.len(), bytes.next.is_some()), (1, true), "one event always fits");
}
