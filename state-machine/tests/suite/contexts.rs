//! Random histories of conditional saves: whatever is batched together and however old the state is that a save was
//! checked on, outcomes are those of one save after another against a naive list of events.

mod remembered_reads;

use std::{num::NonZeroU64, sync::Arc};

use proptest::{collection::vec, prelude::*, sample::Index};
use tidemark_state_machine::{
    AppendOutcome, AppendRejection, Command, CreateGroupOutcome, Event, GroupDefinition, GroupLife,
    IndexDefinition, IndexField, Observation, ObservationKind, Outcome, RemoveSettledOutcome, ValueType,
    WriteContext, WriteId,
    boundary::{BoundaryDefinition, Retention},
    command::{
        AdvanceFloors, AppendBatch, AppendRequest, CreateGroup, CreateIndex, Due, EventToAppend,
        FEATURE_LEVEL_NAMES, FloorAdvance, RaiseFeatureLevel, Tick, Trim,
    },
    query::{Comparison, Criterion, Operator, Predicate, Query, Tag},
    read::{self, HistoryCheck, RememberedReads, Unlimited, check_history},
};
use tidemark_storage::{BoundaryHash, Bucket, EventId, EventKey, Position, Snapshot};

use crate::fixture::{Entry, Install, Replica, stored_json};

pub const NAME: &str = "orders";

/// One save of a history.
#[derive(Clone, Debug)]
pub struct Save {
    events: Vec<NewEvent>,
    observations: Vec<Wish>,
    /// The state that it is checked on is this many entries old.
    age: usize,
}

#[derive(Clone, Debug)]
struct NewEvent {
    kind: u8,
    field: u8,
    delay_ms: u64,
    ttl_ms: Option<u64>,
}

/// An observation, before it is known which positions there are.
#[derive(Clone, Debug)]
struct Wish {
    query: Query,
    /// Takes what the checked state says, so that the history check passes.
    honest: bool,
    /// Otherwise it names any event, or none.
    named: Option<Index>,
    /// Asks instead that nothing match after the head of a state that is this many entries older still.
    after: Option<usize>,
}

#[derive(Clone, Debug)]
pub enum Step {
    Entry {
        saves: Vec<Save>,
        elapsed_ms: u64,
    },
    Tick {
        elapsed_ms: u64,
    },
    /// Everything up to one of the events that have happened is settled, and removed.
    Remove {
        to: Index,
    },
    /// An index is created and built.
    CreateIndex {
        keys: Vec<&'static str>,
        value_type: ValueType,
    },
    /// The replica loses what it remembers.
    Restart,
}

fn tag() -> impl Strategy<Value = Tag> {
    let operator = prop_oneof![
        4 => Just(Operator::Eq),
        1 => Just(Operator::Ne),
        1 => Just(Operator::Gt),
        1 => Just(Operator::Lte),
    ];
    let kind = (0u8..3).prop_map(|kind| Tag {
        key: "__eventType".into(),
        operator: Operator::Eq,
        value: kind.to_string(),
    });
    let operator =
        (operator, any::<bool>(), prop::bool::weighted(0.1)).prop_map(|(operator, by_name, negated)| {
            Predicate { by_name, negated, ..operator.predicate() }.into()
        });
    let field = (prop_oneof![Just("n"), Just("t"), Just("l.v")], operator, 0u8..3)
        .prop_map(|(key, operator, value)| Tag { key: key.into(), operator, value: value.to_string() });
    prop_oneof![1 => kind, 2 => field]
}

pub fn query() -> impl Strategy<Value = Query> {
    let criterion = vec(tag(), 1..3).prop_map(|tags| Criterion { tags });
    let query = vec(criterion, 1..3).prop_map(|criteria| Query { criteria });
    query.prop_filter("two values of one key", |query| query.check().is_ok()).prop_map(Query::into_canonical)
}

fn save() -> impl Strategy<Value = Save> {
    let delay = prop_oneof![3 => Just(0), 1 => 1u64..40];
    let ttl = prop_oneof![3 => Just(None), 1 => (1u64..40).prop_map(Some)];
    let event = (0u8..3, 0u8..3, delay, ttl).prop_map(|(kind, field, delay_ms, ttl_ms)| NewEvent {
        kind,
        field,
        delay_ms,
        ttl_ms,
    });
    let one_tag = tag().prop_map(|tag| Query { criteria: vec![Criterion { tags: vec![tag] }] });
    let wish = (
        prop_oneof![2 => query(), 1 => one_tag],
        prop::bool::weighted(0.85),
        any::<Option<Index>>(),
        prop::option::weighted(0.3, 0usize..3),
    )
        .prop_map(|(query, honest, named, after)| Wish { query, honest, named, after });
    (vec(event, 1..3), vec(wish, 0..3), 0usize..6).prop_map(|(events, observations, age)| Save {
        events,
        observations,
        age,
    })
}

pub fn steps() -> impl Strategy<Value = Vec<Step>> {
    vec(step(), 1..25)
}

pub fn step() -> impl Strategy<Value = Step> {
    let elapsed = prop_oneof![Just(0), 0u64..30];
    let entry = (vec(save(), 1..5), elapsed.clone())
        .prop_map(|(saves, elapsed_ms)| Step::Entry { saves, elapsed_ms });
    let tick = elapsed.prop_map(|elapsed_ms| Step::Tick { elapsed_ms });
    let remove = any::<Index>().prop_map(|to| Step::Remove { to });
    let keys = prop::sample::select(vec![vec!["n"], vec!["t"], vec!["l.v"], vec!["t", "n"]]);
    let value_type = prop::sample::select(vec![ValueType::Any, ValueType::Text, ValueType::Numeric]);
    let index = (keys, value_type).prop_map(|(keys, value_type)| Step::CreateIndex { keys, value_type });
    prop_oneof![20 => entry, 4 => tick, 2 => remove, 4 => index, 1 => Just(Step::Restart)]
}

/// The sequential reference: all events, and the clock.
#[derive(Default)]
pub struct Reference {
    pub events: Vec<Event>,
    pub clock_ms: u64,
    pub width_ms: u64,
}

impl Reference {
    /// What a reader sees, in no order.
    pub fn visible(&self) -> impl Iterator<Item = &Event> {
        self.events.iter().filter(|event| {
            event.key.bucket.get() <= self.clock_ms / self.width_ms
                && event.stored.expires_at_ms.is_none_or(|at| at > self.clock_ms)
        })
    }

    /// The latest visible match, and whether it is the evaluator or nothing else that says so: each tag is compared
    /// by hand.
    pub fn latest(&self, query: &Query) -> Position {
        let matching = self.visible().filter(|event| {
            query.criteria.iter().any(|criterion| criterion.tags.iter().all(|tag| holds(event, tag)))
        });
        matching.map(Event::position).max().unwrap_or(Position::NONE)
    }
}

pub fn data(n: u8, t: u8) -> String {
    format!(r#"{{"n":{n},"t":"{t}","l":[{{"v":{n}}},{{"v":{t}}}]}}"#)
}

fn holds(event: &Event, tag: &Tag) -> bool {
    let data = std::str::from_utf8(&event.stored.data).expect("text");
    // {"n":1,"t":"2","l":[{"v":1},{"v":2}]}: one digit stands after each key.
    let (n, t) = (&data[5..6], &data[12..13]);
    let Predicate { comparison, by_name, negated } = tag.operator.predicate();
    let values = match tag.key.as_str() {
        "__eventType" => vec![event.stored.event_type.as_str()],
        "n" => vec![n],
        "t" => vec![t],
        _ if by_name => vec![n, t],
        _ => Vec::new(),
    };
    let wanted = tag.value.as_str();
    let compares = match comparison {
        Comparison::Eq => values.contains(&wanted),
        Comparison::Ne => !values.is_empty() && !values.contains(&wanted),
        Comparison::Gt => values.iter().any(|value| *value > wanted),
        Comparison::Lte => values.iter().any(|value| *value <= wanted),
        other => panic!("{other:?} is not generated"),
    };
    compares != negated
}

pub struct Run {
    pub warm: Replica,
    pub log: Vec<Entry>,
    /// The state before the first entry, and the one after each.
    pub states: Vec<Arc<dyn Snapshot>>,
    pub reference: Reference,
    pub time_ms: u64,
    /// Accepted saves, each with what it checked.
    accepted: Vec<(WriteId, Option<WriteContext>)>,
    conflicts: usize,
    /// What everything has to be settled by before it is removed.
    group: Option<GroupLife>,
    /// If there are any, they stand in for checks where they can.
    pub remembered: Option<RememberedReads>,
}

impl Run {
    pub fn new(width_ms: u64) -> Self {
        let definition = BoundaryDefinition {
            name: NAME.into(),
            time_bucket_ms: width_ms,
            retention: Retention::UntilSettled,
            ..BoundaryDefinition::default()
        };
        let event_id = EventId::new(1).expect("in range");
        let log = vec![Entry::Install(Install { time_ms: 100, event_id, definition })];
        let mut warm = Replica::new();
        warm.apply_chunk(&log, 1);
        Self {
            states: vec![warm.snapshot()],
            warm,
            log,
            reference: Reference { width_ms, clock_ms: 100, ..Reference::default() },
            time_ms: 100,
            accepted: Vec::new(),
            conflicts: 0,
            group: None,
            remembered: None,
        }
    }

    pub fn step(&mut self, step: &Step) {
        match step {
            Step::Entry { saves, elapsed_ms } => self.entry(saves, *elapsed_ms),
            Step::Remove { to } => self.remove(to),
            Step::CreateIndex { keys, value_type } => self.create_index(keys, *value_type),
            Step::Restart => self.warm.forget(),
            Step::Tick { elapsed_ms } => {
                self.time_ms += elapsed_ms;
                self.apply(&Command::Tick(Tick { time_ms: self.time_ms }));
                self.reference.clock_ms = self.reference.clock_ms.max(self.time_ms);
            }
        }
    }

    pub fn apply(&mut self, command: &Command) -> Outcome {
        let outcome = self.warm.apply(command);
        self.log.push(Entry::command(command));
        self.states.push(self.warm.snapshot());
        outcome
    }

    fn create_index(&mut self, keys: &[&str], value_type: ValueType) {
        let last = read::last_event_id(&*self.warm.snapshot()).expect("readable");
        let fields = keys.iter().map(|key| IndexField { key: (*key).to_owned(), value_type }).collect();
        self.apply(&Command::CreateIndex(CreateIndex {
            time_ms: self.reference.clock_ms,
            event_id: last.checked_add(1).expect("in range"),
            boundary: BoundaryHash::of(NAME),
            incarnation: EventId::new(1).expect("in range"),
            definition: IndexDefinition {
                name: format!("i{}", last.get()),
                fields,
                condition: None,
                holds_events: last.get().is_multiple_of(2),
            },
        }));
        // From this level on, indexes also serve tags by name.
        if self.log.len().is_multiple_of(2) {
            self.apply(&Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL_NAMES }));
        }
        while self.warm.fill(100) {}
    }

    fn remove(&mut self, to: &Index) {
        let now = self.reference.clock_ms / self.reference.width_ms;
        let happened = self.reference.events.iter().filter(|event| event.key.bucket.get() <= now);
        let happened: Vec<_> = happened.map(Event::position).collect();
        if happened.is_empty() {
            return;
        }
        let (time_ms, to) = (self.time_ms, *to.get(&happened));
        let (boundary, incarnation) = (BoundaryHash::of(NAME), EventId::new(1).expect("in range"));
        if self.group.is_none() {
            let last = read::last_event_id(&*self.warm.snapshot()).expect("readable");
            let outcome = self.apply(&Command::CreateGroup(CreateGroup {
                time_ms,
                event_id: last.checked_add(1).expect("in range"),
                boundary,
                incarnation,
                definition: GroupDefinition::new("billing"),
                start: Some(Position::START),
            }));
            let Outcome::CreateGroup(CreateGroupOutcome::Created(group)) = outcome else {
                panic!("{outcome:?}")
            };
            self.group = Some(group.life);
        }
        let group = self.group.clone().expect("just created");
        let advances = vec![FloorAdvance { group, after: None, to }];
        self.apply(&Command::AdvanceFloors(AdvanceFloors { time_ms, advances }));
        let outcome =
            self.apply(&Command::RemoveSettled(Trim { time_ms, boundary, incarnation, step: None }));
        assert_eq!(outcome, Outcome::RemoveSettled(RemoveSettledOutcome::Removed { more: false }));
        self.reference.events.retain(|event| event.position() > to);
    }

    fn entry(&mut self, saves: &[Save], elapsed_ms: u64) {
        let requests: Vec<_> = saves.iter().filter_map(|save| self.request(save)).collect();
        self.time_ms += elapsed_ms;
        let last = read::last_event_id(&*self.warm.snapshot()).expect("readable");
        let batch = AppendBatch {
            time_ms: self.time_ms,
            first_event_id: last.checked_add(1).expect("in range"),
            requests,
        };
        let command = Command::AppendBatch(batch.clone());
        let Outcome::AppendBatch(outcomes) = self.apply(&command) else { panic!("a batch was applied") };
        self.reference.clock_ms = self.reference.clock_ms.max(self.time_ms);
        let mut next = batch.first_event_id.get();
        for (request, outcome) in batch.requests.iter().zip(outcomes) {
            self.compare(request, &outcome, next);
            next += request.events.len() as u64;
        }
    }

    /// The save as a leader would propose it; nothing if its check of the history ends it.
    fn request(&self, save: &Save) -> Option<AppendRequest> {
        let state = &self.states[self.states.len().saturating_sub(1 + save.age)];
        let boundary = read::boundary_by_name(&**state, NAME).expect("readable").expect("created");
        let clock_ms = read::clock_ms(&**state).expect("readable");
        let observe = |wish: &Wish| {
            if let Some(older) = wish.after {
                let read_in = &self.states[self.states.len().saturating_sub(1 + save.age + older)];
                let position = read::head(&**read_in, &boundary).expect("readable");
                return (Observation { query: wish.query.clone(), position }, ObservationKind::After);
            }
            let asked = read::PreparedQuery::new(wish.query.clone());
            let latest =
                read::latest_match(&**state, &boundary, &asked, Position::NONE, clock_ms, &mut Unlimited);
            let latest = latest.expect("readable").position().expect("nothing bounds the search");
            let events = &self.reference.events;
            let named = wish.named.filter(|_| !events.is_empty()).map(|named| named.get(events).position());
            let position = if wish.honest { latest } else { named.unwrap_or(Position::NONE) };
            (Observation { query: wish.query.clone(), position }, ObservationKind::Latest)
        };
        let observations: Vec<_> = save.observations.iter().map(observe).collect();
        let events = save.events.iter().enumerate().map(|(index, event)| EventToAppend {
            stored: stored_json(&event.kind.to_string(), &data(event.field, event.kind), index),
            due: if event.delay_ms == 0 { Due::Now } else { Due::After { delay_ms: event.delay_ms } },
            ttl_ms: event.ttl_ms.and_then(NonZeroU64::new),
            fire_if: None,
        });
        let mut request = AppendRequest {
            fence: None,
            boundary: BoundaryHash::of(NAME),
            incarnation: EventId::new(1).expect("in range"),
            events: events.collect(),
            idempotency: None,
            context: (!observations.is_empty()).then(|| WriteContext::of_kinds(observations)),
            checked: None,
            tracking: None,
        };
        let found = check_history(&**state, &request, &mut Unlimited).expect("readable");
        let checked = match (self.check_by_reads(save, &request), found) {
            (Some(checked), _) | (None, HistoryCheck::Holds(checked)) => checked,
            (None, _) => return None,
        };
        // A leader whose tail has grown checks again, from where it was.
        request.checked = Some(checked);
        if save.age % 2 == 1 {
            let newest = self.states.last().expect("there is one");
            if let HistoryCheck::Holds(again) =
                check_history(&**newest, &request, &mut Unlimited).expect("readable")
            {
                request.checked = Some(again);
            }
        }
        Some(request)
    }

    fn compare(&mut self, request: &AppendRequest, outcome: &AppendOutcome, first_id: u64) {
        let observations = request.context.iter().flat_map(WriteContext::iter);
        let differing = (0u32..).zip(observations).find_map(|(index, (observation, kind))| {
            let actual = self.reference.latest(&observation.query);
            let differs = match kind {
                ObservationKind::Latest => actual != observation.position,
                ObservationKind::After => actual > observation.position,
            };
            differs.then_some((index, observation.position, actual))
        });
        match (outcome, differing) {
            (AppendOutcome::Written(written), None) => {
                let write_id = WriteId::new(EventKey::at(request.boundary, written.first));
                self.accepted.push((write_id, request.context.clone()));
                self.write(request, first_id, written.first);
            }
            (
                AppendOutcome::Rejected(AppendRejection::ContextConflict {
                    observation_index,
                    expected,
                    actual,
                }),
                Some(differing),
            ) => {
                self.conflicts += 1;
                assert_eq!((*observation_index, *expected, *actual), differing);
            }
            // The leader asks again, and the new check tells what is older.
            (AppendOutcome::Rejected(AppendRejection::ContextOutdated), Some((_, expected, actual))) => {
                assert!(actual < expected, "something that was observed has expired or was removed");
            }
            (outcome, differing) => panic!("{outcome:?}, but the reference says {differing:?}"),
        }
    }

    fn write(&mut self, request: &AppendRequest, first_id: u64, first: Position) {
        let (now, width) = (self.reference.clock_ms, self.reference.width_ms);
        for (offset, event) in (0..).zip(&request.events) {
            let (bucket, happened_ms) = match event.due {
                Due::After { delay_ms } => {
                    let bucket = (now + delay_ms).div_ceil(width);
                    (bucket, bucket * width)
                }
                Due::Now | Due::At { .. } => (now / width, now),
            };
            let key = EventKey {
                boundary: request.boundary,
                bucket: Bucket::new(bucket).expect("in range"),
                event_id: EventId::new(first_id + offset).expect("in range"),
            };
            let mut written = Event::decode(key, event.stored.clone()).expect("encoded by a test");
            written.stored.expires_at_ms = event.ttl_ms.map(|ttl| happened_ms + ttl.get());
            if offset == 0 {
                assert_eq!(written.position(), first);
            }
            self.reference.events.push(written);
        }
    }
}

/// What each save checked can be asked for as long as its boundary exists.
fn assert_contexts_are_kept(accepted: &[(WriteId, Option<WriteContext>)], state: &dyn Snapshot) {
    for (write_id, context) in accepted {
        assert_eq!(&read::write_context(state, write_id).expect("readable"), context, "{write_id}");
    }
}

proptest! {
    #![proptest_config(crate::property_cases::cases(300))]

    #[test]
    fn conditional_saves_have_the_outcomes_of_one_after_another(
        steps in steps(),
        width_ms in prop_oneof![Just(1u64), Just(10), Just(1_000)],
        chunk in 1usize..4,
    ) {
        let mut run = Run::new(width_ms);
        for step in &steps {
            run.step(step);
        }
        // A replica that remembers nothing between chunks, and gets them in other sizes, ends in the same state.
        let mut cold = Replica::new();
        while cold.applied_index() < run.log.len() {
            cold.apply_chunk(&run.log, chunk);
            cold.forget();
        }
        prop_assert_eq!(cold.digest(), run.warm.digest());
        assert_contexts_are_kept(&run.accepted, &*run.warm.snapshot());
    }
}

/// A match enters the tail of a save before a restart, before its index, or by coming due. The table of recent values has not
/// seen it with a new id.
#[test]
pub fn a_match_that_recent_values_lack_is_still_a_conflict() {
    let query = Query {
        criteria: vec![Criterion {
            tags: vec![Tag { key: "n".into(), operator: Operator::Eq, value: "1".into() }],
        }],
    };
    let entry = |delay_ms, observations, age, elapsed_ms| {
        let events = vec![NewEvent { kind: 0, field: 1, delay_ms, ttl_ms: None }];
        Step::Entry { saves: vec![Save { events, observations, age }], elapsed_ms }
    };
    let write = |delay_ms| entry(delay_ms, Vec::new(), 0, 0);
    let decide = |age, elapsed_ms| {
        entry(0, vec![Wish { query: query.clone(), honest: true, named: None, after: None }], age, elapsed_ms)
    };
    let index = || Step::CreateIndex { keys: vec!["n"], value_type: ValueType::Any };
    let tick = |elapsed_ms| Step::Tick { elapsed_ms };
    for steps in [
        vec![index(), write(0), Step::Restart, tick(0), decide(2, 0)],
        vec![write(0), index(), decide(2, 0)],
        vec![index(), write(10), decide(0, 10)],
        vec![index(), write(10), tick(10), tick(0), decide(2, 0)],
    ] {
        let mut run = Run::new(1);
        steps.iter().for_each(|step| run.step(step));
        assert_eq!(run.conflicts, 1, "{steps:?}");
    }
}

#[test]
fn large_contexts_of_one_entry_are_kept_as_well() {
    let saves = (0..100).map(|number: usize| {
        let value = format!("{number}{}", "x".repeat(900));
        let tags = vec![Tag { key: "t".into(), operator: Operator::Eq, value }];
        let query = Query { criteria: vec![Criterion { tags }] };
        let event = NewEvent { kind: 0, field: 0, delay_ms: (number % 2) as u64 * 50, ttl_ms: None };
        // Some saves in between have none.
        let observations = if number.is_multiple_of(7) {
            Vec::new()
        } else {
            vec![Wish { query, honest: true, named: None, after: None }]
        };
        Save { events: vec![event], observations, age: 0 }
    });
    let mut run = Run::new(10);
    run.entry(&saves.collect::<Vec<_>>(), 5);
    assert_eq!(run.accepted.len(), 100);
    assert_contexts_are_kept(&run.accepted, &*run.warm.snapshot());
}

#[test]
fn random_histories_have_conflicts_as_well_as_accepted_saves() {
    use proptest::{
        strategy::{Strategy, ValueTree},
        test_runner::TestRunner,
    };
    let mut runner = TestRunner::deterministic();
    let (mut accepted, mut conflicts) = (0, 0);
    for _ in 0..40 {
        let steps = steps().new_tree(&mut runner).expect("generated").current();
        let mut run = Run::new(1);
        for step in &steps {
            if let Step::Entry { saves, elapsed_ms } = step {
                run.entry(saves, *elapsed_ms);
            }
        }
        accepted += run.accepted.len();
        conflicts += run.conflicts;
    }
    assert!(accepted > 200 && conflicts > 50, "{accepted} accepted, {conflicts} conflicts");
}

/// Writes an event and removes it, so long ago that no later check sees a state before that.
#[cfg(feature = "seeded-faults")]
pub fn cut_history() -> Vec<Step> {
    use proptest::{strategy::ValueTree, test_runner::TestRunner};
    let events = vec![NewEvent { kind: 0, field: 0, delay_ms: 0, ttl_ms: None }];
    let write = Step::Entry { saves: vec![Save { events, observations: Vec::new(), age: 0 }], elapsed_ms: 0 };
    let to = any::<Index>().new_tree(&mut TestRunner::deterministic()).expect("generated").current();
    [vec![write, Step::Remove { to }], vec![Step::Tick { elapsed_ms: 0 }; 16]].concat()
}
