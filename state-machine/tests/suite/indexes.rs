//! Indexes never change an answer: random events, queries and definitions, while indexes are built, dropped,
//! crashed and built anew after a snapshot, against a scan by hand.

mod building;
mod held;
mod lost;
mod slow_disk;

use std::num::NonZeroU64;

use bytes::Bytes;
use proptest::{collection::vec, prelude::*, sample::select};
use prost::Message;
use tidemark_proto::record::StoredEvent;
use tidemark_state_machine::{
    AppendOutcome, Boundary, ChangeScheduledOutcome, Command, CreateIndexOutcome, DropIndexOutcome, Event,
    IndexDefinition, IndexField, IndexRejection, Outcome, ValueType,
    boundary::BoundaryDefinition,
    command::{
        AppendBatch, AppendRequest, ChangeScheduled, CreateIndex, DropIndex, Due, EventToAppend,
        ScheduledEvent, Sweep, Tick,
    },
    index::backfill::{BackfillProgress, built},
    query::{Criterion, Matcher, Operator, Query, Tag},
    read::{self, AccessPath, PageRequest, PreparedQuery, RowBudget, Unlimited, explain},
};
use tidemark_storage::{BoundaryHash, Direction, EventId, Position, Snapshot, tables};

use crate::{
    fixture::{Entry, Install, Replica, stored_json},
    query_reference::{ModelEvent, events, queries},
};

const NAME: &str = "orders";

#[derive(Clone, Debug)]
pub enum Step {
    Save {
        events: Vec<(ModelEvent, u64, Option<u64>)>,
        elapsed_ms: u64,
    },
    Create(IndexDefinition),
    Drop {
        name: String,
    },
    Fill {
        rows: usize,
    },
    Tick {
        elapsed_ms: u64,
    },
    /// Removes what has expired.
    Sweep,
    /// Moves an event that has not happened, or cancels it.
    Change {
        which: usize,
        after_ms: Option<u64>,
    },
    /// Commits that were not flushed are lost, and applied again.
    Crash {
        surviving: usize,
    },
    /// The replica goes on with a snapshot: rows of its own are gone.
    Install,
}

fn definition() -> impl Strategy<Value = IndexDefinition> {
    let keys = ["a", "b", "a.b", "é", "n", "m", "__eventType", "__preparePosition", "__dateCreated"];
    let value_type = prop_oneof![
        3 => Just(ValueType::Any),
        1 => select(vec![ValueType::Text, ValueType::Numeric, ValueType::Boolean, ValueType::Timestamptz]),
    ];
    let fields = (prop::sample::subsequence(keys.to_vec(), 1..4).prop_shuffle(), vec(value_type, 4));
    let condition = prop_oneof![3 => Just(None), 1 => queries().prop_map(Some)];
    ("i[0-3]", fields, condition, any::<bool>()).prop_map(|(name, (keys, types), condition, holds_events)| {
        IndexDefinition {
            name,
            holds_events,
            fields: keys
                .into_iter()
                .zip(types)
                .map(|(key, value_type)| IndexField { key: key.to_owned(), value_type })
                .collect(),
            condition: condition.filter(|query| query.check().is_ok()).map(Query::into_canonical),
        }
    })
}

fn step() -> impl Strategy<Value = Step> {
    let delay = prop_oneof![4 => Just(0), 1 => 1u64..50];
    let ttl = prop_oneof![4 => Just(None), 1 => (1u64..50).prop_map(Some)];
    let event = (events(), delay, ttl);
    prop_oneof![
        6 => (vec(event, 1..6), 0u64..20).prop_map(|(events, elapsed_ms)| Step::Save { events, elapsed_ms }),
        3 => definition().prop_map(Step::Create),
        1 => "i[0-3]".prop_map(|name| Step::Drop { name }),
        4 => (1usize..6).prop_map(|rows| Step::Fill { rows }),
        1 => (0u64..60).prop_map(|elapsed_ms| Step::Tick { elapsed_ms }),
        2 => Just(Step::Sweep),
        2 => (0usize..4, prop::option::of(0u64..30)).prop_map(|(which, after_ms)| Step::Change { which, after_ms }),
        1 => (0usize..4).prop_map(|surviving| Step::Crash { surviving }),
        1 => Just(Step::Install),
    ]
}

pub struct Run {
    pub replica: Replica,
    log: Vec<Entry>,
    pub time_ms: u64,
}

impl Run {
    pub fn new() -> Self {
        let install = Install {
            time_ms: 100,
            event_id: EventId::new(1).expect("in range"),
            definition: BoundaryDefinition { name: NAME.into(), ..BoundaryDefinition::default() },
        };
        let mut run = Self { replica: Replica::new(), log: vec![Entry::Install(install)], time_ms: 100 };
        run.replica.apply_chunk(&run.log, 1);
        run
    }

    pub fn apply(&mut self, command: &Command) -> Outcome {
        self.log.push(Entry::command(command));
        let mut outcomes = self.replica.apply_chunk(&self.log, 1);
        outcomes.pop().flatten().expect("a command has an outcome")
    }

    pub fn next_id(&self) -> EventId {
        let last = read::last_event_id(&*self.replica.snapshot()).expect("readable");
        last.checked_add(1).expect("in range")
    }

    pub fn step(&mut self, step: &Step) {
        match step {
            Step::Save { events, elapsed_ms } => {
                self.time_ms += elapsed_ms;
                let events = events.iter().enumerate();
                let events = events.map(|(index, (event, delay_ms, ttl_ms))| EventToAppend {
                    stored: stored(event, index),
                    due: if *delay_ms == 0 { Due::Now } else { Due::After { delay_ms: *delay_ms } },
                    ttl_ms: ttl_ms.and_then(NonZeroU64::new),
                    fire_if: None,
                });
                self.append(events.collect());
            }
            Step::Create(definition) => {
                let (time_ms, event_id) = (self.time_ms, self.next_id());
                self.apply(&Command::CreateIndex(CreateIndex {
                    time_ms,
                    event_id,
                    boundary: BoundaryHash::of(NAME),
                    incarnation: EventId::new(1).expect("in range"),
                    definition: definition.clone(),
                }));
            }
            Step::Drop { name } => {
                let drop = DropIndex {
                    time_ms: self.time_ms,
                    boundary: BoundaryHash::of(NAME),
                    incarnation: EventId::new(1).expect("in range"),
                    name: name.clone(),
                };
                self.apply(&Command::DropIndex(drop));
            }
            Step::Fill { rows } => {
                self.replica.fill(*rows);
            }
            Step::Tick { elapsed_ms } => {
                self.time_ms += elapsed_ms;
                self.apply(&Command::Tick(Tick { time_ms: self.time_ms }));
            }
            Step::Sweep => {
                self.apply(&Command::Sweep(Sweep { time_ms: self.time_ms }));
            }
            Step::Change { which, after_ms } => self.change(*which, *after_ms),
            Step::Crash { surviving } => {
                self.replica.crash(*surviving);
                while self.replica.applied_index() < self.log.len() {
                    self.replica.apply_chunk(&self.log, 3);
                }
            }
            Step::Install => self.replica = self.replica.installed_elsewhere(),
        }
    }

    fn change(&mut self, which: usize, after_ms: Option<u64>) {
        let events =
            self.replica.rows().into_iter().filter_map(|(key, _)| tables::parse_event_key(&key).ok());
        let mut waiting = events.filter(|key| key.bucket.get() > self.time_ms);
        let Some(key) = waiting.nth(which) else { return };
        let outcome = self.apply(&Command::ChangeScheduled(ChangeScheduled {
            time_ms: self.time_ms,
            boundary: BoundaryHash::of(NAME),
            incarnation: EventId::new(1).expect("in range"),
            event: ScheduledEvent::At(key.position()),
            deliver_at_ms: after_ms.map(|after_ms| self.time_ms + after_ms),
        }));
        let is_changed =
            |outcome: &ChangeScheduledOutcome| !matches!(outcome, ChangeScheduledOutcome::Rejected(_));
        assert!(matches!(&outcome, Outcome::ChangeScheduled(changed) if is_changed(changed)), "{outcome:?}");
    }

    pub fn append(&mut self, events: Vec<EventToAppend>) {
        let request = AppendRequest {
            fence: None,
            boundary: BoundaryHash::of(NAME),
            incarnation: EventId::new(1).expect("in range"),
            events,
            idempotency: None,
            context: None,
            checked: None,
            tracking: None,
        };
        let batch =
            AppendBatch { time_ms: self.time_ms, first_event_id: self.next_id(), requests: vec![request] };
        let Outcome::AppendBatch(outcomes) = self.apply(&Command::AppendBatch(batch)) else {
            panic!("a batch was applied")
        };
        assert!(matches!(outcomes[..], [AppendOutcome::Written(_)]), "{outcomes:?}");
    }

    pub fn boundary(&self) -> Boundary {
        read::boundary_by_name(&*self.replica.snapshot(), NAME).expect("readable").expect("created")
    }

    /// Asks a query in every way and compares with all rows, one after another.
    pub fn ask(&self, query: &Query, after: usize, count_max: usize) {
        let (snapshot, boundary) = (self.replica.snapshot(), self.boundary());
        let clock_ms = read::clock_ms(&*snapshot).expect("readable");
        let expected = matches_by_hand(&self.replica, query, clock_ms);
        let asked = PreparedQuery::new(query.clone());
        let ways = || explain(&*snapshot, &boundary, query);
        let after = *expected.get(after).unwrap_or(&Position::NONE);
        for after in [Position::NONE, after] {
            let latest = read::latest_match(&*snapshot, &boundary, &asked, after, clock_ms, &mut Unlimited);
            let latest = latest.expect("readable").position().expect("nothing bounds the search");
            let expected = expected.last().copied().filter(|last| *last > after);
            assert_eq!(latest, expected.unwrap_or(Position::NONE), "{query:?} by {:?}", ways());
        }
        let counted = read::count_events(&*snapshot, &boundary, (None, None), Some(&asked), &mut Unlimited);
        assert_eq!(counted.expect("readable"), (expected.len() as u64, None), "{query:?} by {:?}", ways());
        for direction in [Direction::Ascending, Direction::Descending] {
            let mut expected = expected.clone();
            if direction == Direction::Descending {
                expected.reverse();
            }
            for rows in [u64::MAX, 3] {
                let found = pages(&*snapshot, &boundary, &asked, direction, count_max, rows);
                assert_eq!(found, expected, "{query:?} {direction:?} by {:?}", ways());
                slow_disk::assert_same_pages(&*snapshot, &boundary, &asked, (direction, count_max, rows));
            }
        }
    }
}

fn stored(event: &ModelEvent, index: usize) -> Bytes {
    let stored = StoredEvent {
        write_index: index as u32,
        happened_at_ms: 0,
        write_commit_position: 0,
        // JSON is stored without its media type.
        content_type: match event.content_type {
            "application/json" => String::new(),
            other => other.to_owned(),
        },
        ..event.event().stored
    };
    stored.encode_to_vec().into()
}

fn matches_by_hand(replica: &Replica, query: &Query, clock_ms: u64) -> Vec<Position> {
    let matcher = Matcher::new(query);
    let rows = replica.rows().into_iter().filter(|(key, _)| key[0] == tables::EVENTS);
    let events = rows.map(|(key, value)| {
        let key = tables::parse_event_key(&key).expect("well formed");
        Event::decode(key, value).expect("well formed")
    });
    let visible = events.filter(|event| {
        event.key.bucket.get() <= clock_ms && event.stored.expires_at_ms.is_none_or(|at| at > clock_ms)
    });
    visible.filter(|event| matcher.matches(event)).map(|event| event.position()).collect()
}

fn pages(
    snapshot: &dyn Snapshot,
    boundary: &Boundary,
    asked: &PreparedQuery,
    direction: Direction,
    count_max: usize,
    rows: u64,
) -> Vec<Position> {
    let mut request = PageRequest { from: None, until: None, direction, count_max, bytes_max: usize::MAX };
    let mut found = Vec::new();
    loop {
        let page = read::read_events(snapshot, boundary, &request, Some(asked), &mut RowBudget(rows));
        let page = page.expect("readable");
        found.extend(page.events.iter().map(|(key, _)| key.position()));
        match page.next {
            Some(next) => {
                let is_progress = request.from.is_none_or(|from| match direction {
                    Direction::Ascending => next > from,
                    Direction::Descending => next < from,
                });
                assert!(is_progress, "pages advance");
                request.from = Some(next);
            }
            None => return found,
        }
    }
}

proptest! {
    #![proptest_config(crate::property_cases::cases(150))]

    #[test]
    fn an_index_never_changes_an_answer(
        steps in vec(step(), 1..25),
        asked in vec((queries().prop_filter("meaningful", |query| query.check().is_ok()), 0usize..8, 1usize..4), 1..8),
    ) {
        let mut run = Run::new();
        let asked: Vec<_> =
            asked.into_iter().map(|(query, after, count)| (query.into_canonical(), after, count)).collect();
        for (number, step) in steps.iter().enumerate() {
            run.step(step);
            let (query, after, count) = &asked[number % asked.len()];
            run.ask(query, *after, *count);
        }
        while run.replica.fill(7) {}
        for (query, after, count) in &asked {
            run.ask(query, *after, *count);
        }
        // Replicas that built their indexes at other moments hold the same.
        let mut other = Replica::new();
        while other.applied_index() < run.log.len() {
            other.apply_chunk(&run.log, 5);
        }
        prop_assert_eq!(other.digest(), run.replica.digest());
        while other.fill(1_000) {}
        prop_assert_eq!(other.digest(), run.replica.digest());
        prop_assert_eq!(tidemark_state_machine::audit::first_lost(&*run.replica.snapshot()).unwrap(), None);
        prop_assert_eq!(other.living_index_entries(), run.replica.living_index_entries());
    }
}

fn tag(key: &str, operator: Operator, value: &str) -> Tag {
    Tag { key: key.into(), operator, value: value.into() }
}

pub fn query(tags: &[Tag]) -> Query {
    Query { criteria: vec![Criterion { tags: tags.to_vec() }] }
}

pub fn index(name: &str, keys: &[&str]) -> IndexDefinition {
    let field = |key: &&str| IndexField { key: (*key).into(), value_type: ValueType::Any };
    IndexDefinition {
        name: name.into(),
        fields: keys.iter().map(field).collect(),
        condition: None,
        holds_events: false,
    }
}

#[track_caller]
pub fn assert_way(run: &Run, query: &Query, way: AccessPath, indexes: &[&str]) {
    let explained = explain(&*run.replica.snapshot(), &run.boundary(), query).expect("readable");
    let [explained] = explained.as_slice() else { panic!("one criterion") };
    assert_eq!(
        (explained.way, explained.indexes.iter().map(String::as_str).collect()),
        (way, indexes.to_vec())
    );
}

fn thousand_orders() -> Run {
    let mut run = Run::new();
    for group in 0..100 {
        let events = (0..10).map(|number| EventToAppend {
            stored: stored_json(
                if number == 0 { "Opened" } else { "Moved" },
                &format!(r#"{{"order":"o{group}","amount":{number},"open":{}}}"#, number % 2 == 0),
                number,
            ),
            due: Due::Now,
            ttl_ms: None,
            fire_if: None,
        });
        run.append(events.collect());
    }
    run
}

#[test]
fn queries_use_the_indexes_that_help_them_once_they_are_built() {
    let mut run = thousand_orders();
    let by_order = query(&[tag("order", Operator::Eq, "o7")]);
    assert_way(&run, &by_order, AccessPath::Scan, &[]);
    assert_way(
        &run,
        &query(&[tag("__eventType", Operator::Eq, "Opened")]),
        AccessPath::Seek,
        &["__eventType"],
    );
    run.step(&Step::Create(index("by_order", &["order"])));
    run.step(&Step::Create(index("by_order_amount", &["order", "amount"])));
    assert_way(&run, &by_order, AccessPath::Scan, &[]);
    run.step(&Step::Fill { rows: 600 });
    assert_way(&run, &by_order, AccessPath::Scan, &[]);
    while run.replica.fill(600) {}
    assert_way(&run, &by_order, AccessPath::Seek, &["by_order"]);
    let both = query(&[tag("amount", Operator::Eq, "5.0"), tag("order", Operator::Eq, "o7")]);
    assert_way(&run, &both, AccessPath::Seek, &["by_order_amount"]);
    let typed = query(&[tag("__eventType", Operator::Eq, "Moved"), tag("order", Operator::Eq, "o7")]);
    assert_way(&run, &typed, AccessPath::Intersect, &["__eventType", "by_order"]);
    let ranged = query(&[tag("amount", Operator::Gte, "5"), tag("order", Operator::Gte, "o7")]);
    assert_way(&run, &ranged, AccessPath::Range, &["by_order"]);
    assert_way(&run, &query(&[tag("amount", Operator::Gte, "5")]), AccessPath::Scan, &[]);
    assert_way(&run, &query(&[tag("order", Operator::Ne, "o7")]), AccessPath::Scan, &[]);
    for asked in [by_order, both, typed, ranged] {
        run.ask(&asked, 3, 4);
    }
}

#[test]
fn an_indexed_search_looks_at_few_keys() {
    let mut run = thousand_orders();
    run.step(&Step::Create(index("by_order", &["order"])));
    while run.replica.fill(600) {}
    let (snapshot, boundary) = (run.replica.snapshot(), run.boundary());
    let clock_ms = read::clock_ms(&*snapshot).expect("readable");
    let asked = PreparedQuery::new(query(&[tag("order", Operator::Eq, "o7")]));
    let mut budget = RowBudget(10);
    let latest = read::latest_match(&*snapshot, &boundary, &asked, Position::NONE, clock_ms, &mut budget);
    assert!(latest.expect("readable").position().is_some_and(|position| position > Position::NONE));
    // A rare type beside a frequent one: whatever lies between two of its events is passed.
    let rare = PreparedQuery::new(query(&[
        tag("__eventType", Operator::Eq, "Opened"),
        tag("order", Operator::Eq, "o7"),
        tag("amount", Operator::Eq, "0"),
    ]));
    let mut budget = RowBudget(20);
    let latest = read::latest_match(&*snapshot, &boundary, &rare, Position::NONE, clock_ms, &mut budget);
    assert!(latest.expect("readable").position().is_some_and(|position| position > Position::NONE));
}

#[test]
fn a_partial_index_serves_queries_that_imply_its_condition() {
    let mut run = thousand_orders();
    let open = tag("open", Operator::Eq, "true");
    let condition = Some(query(std::slice::from_ref(&open)));
    run.step(&Step::Create(IndexDefinition { condition, ..index("open_orders", &["order"]) }));
    while run.replica.fill(600) {}
    let order = tag("order", Operator::Eq, "o7");
    assert_way(&run, &query(std::slice::from_ref(&order)), AccessPath::Scan, &[]);
    let implied = query(&[open, order]).into_canonical();
    assert_way(&run, &implied, AccessPath::Seek, &["open_orders"]);
    run.ask(&implied, 1, 2);
}

#[test]
fn names_are_unique_and_a_repeat_is_no_error() {
    let mut run = Run::new();
    let create = |run: &mut Run, definition: IndexDefinition| {
        let command = CreateIndex {
            time_ms: run.time_ms,
            event_id: run.next_id(),
            boundary: BoundaryHash::of(NAME),
            incarnation: EventId::new(1).expect("in range"),
            definition,
        };
        match run.apply(&Command::CreateIndex(command)) {
            Outcome::CreateIndex(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    };
    let first = create(&mut run, index("a", &["x"]));
    let CreateIndexOutcome::Created(first) = first else { panic!("{first:?}") };
    assert_eq!(create(&mut run, index("a", &["x"])), CreateIndexOutcome::AlreadyExists(first));
    let other = create(&mut run, index("a", &["y"]));
    assert_eq!(other, CreateIndexOutcome::Rejected(IndexRejection::IndexExists));
    for number in 0..63 {
        let outcome = create(&mut run, index(&format!("b{number}"), &["x"]));
        assert!(matches!(outcome, CreateIndexOutcome::Created(_)), "{outcome:?}");
    }
    let full = create(&mut run, index("c", &["x"]));
    assert_eq!(full, CreateIndexOutcome::Rejected(IndexRejection::TooManyIndexes));
    let drop = |run: &mut Run, name: &str| {
        let command = DropIndex {
            time_ms: run.time_ms,
            boundary: BoundaryHash::of(NAME),
            incarnation: EventId::new(1).expect("in range"),
            name: name.into(),
        };
        match run.apply(&Command::DropIndex(command)) {
            Outcome::DropIndex(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(drop(&mut run, "a"), DropIndexOutcome::Dropped);
    assert_eq!(drop(&mut run, "a"), DropIndexOutcome::Rejected(IndexRejection::IndexUnknown));
}

/// Saves of one entry share rows, and searches read several rows at a time: none of their edges may hide an event.
#[test]
fn events_that_share_rows_are_found_from_everywhere() {
    let mut run = Run::new();
    let event = |number: u64, delay_ms: u64| EventToAppend {
        stored: stored_json(if number.is_multiple_of(3) { "Third" } else { "Other" }, "{}", number as usize),
        due: if delay_ms == 0 { Due::Now } else { Due::After { delay_ms } },
        ttl_ms: NonZeroU64::new(if number.is_multiple_of(7) { 90 } else { 0 }),
        fire_if: None,
    };
    for entry in 0..10 {
        run.time_ms += 5;
        run.append(
            (0..40 * entry + 1).map(|number| event(number, if number % 11 == 5 { 12 } else { 0 })).collect(),
        );
        run.step(&Step::Change { which: 2, after_ms: Some(7) });
    }
    let rows = run.replica.index_rows().len();
    assert!(rows < 400, "{rows} rows for {} events", run.replica.index_entries().len());
    let third = query(&[tag("__eventType", Operator::Eq, "Third")]);
    for elapsed_ms in [0, 60, 60] {
        run.step(&Step::Tick { elapsed_ms });
        while run.apply(&Command::Sweep(Sweep { time_ms: run.time_ms })) == (Outcome::Swept { more: true }) {}
        run.ask(&third, 100, 50);
    }
}
