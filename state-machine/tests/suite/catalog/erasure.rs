//! Erasing a deleted boundary removes all of its rows and none of its neighbours'.

use tidemark_state_machine::catalog::schemas::{SchemaChange, SchemaEvent};
use tidemark_state_machine::{
    AppendOutcome, ChangeScheduledOutcome, CheckedHistory, CreateGroupOutcome, CreateIndexOutcome,
    GroupDefinition, GroupSettled, IndexDefinition, IndexField, PositionOutcome, PositionReader,
    SettleOutcome, ValueType,
    command::{
        ChangeScheduled, CommitPositions, CreateGroup, CreateIndex, GroupSettlements, Idempotency,
        PositionCommit, ScheduledEvent, Settle, Settlement, Tick, Tracking, Verdict,
    },
    conditional::read_pending,
    consumer_group::{self, GroupLife},
    counters::{Counters, counters, total},
    read::{PageRequest, RowBudget},
};
use tidemark_storage::{
    Direction,
    tables::{Expiring, IdempotencyKey},
};

use super::*;
use crate::fixture::still_listed;

/// Rows that one step may remove.
const STEP_ROWS_MAX: usize = 512;

fn hash_of(life: &BoundaryLife) -> BoundaryHash {
    BoundaryHash::of(&life.name)
}

fn keyed(life: &BoundaryLife, key: &str, label: &str) -> AppendRequest {
    let key_hash = IdempotencyKey::of(hash_of(life), key.as_bytes()).key_hash;
    let request_digest = blake3::hash(label.as_bytes()).into();
    AppendRequest {
        idempotency: Some(Idempotency { key_hash, request_digest }),
        ..request(life, vec![event(label)])
    }
}

/// Depends on a fact that no save changes.
fn conditional(run: &Run, life: &BoundaryLife, number: u64) -> AppendRequest {
    let tag = Tag { key: "nothing".into(), operator: Operator::Eq, value: "x".into() };
    let query = Query { criteria: vec![Criterion { tags: vec![tag] }] };
    let checked =
        CheckedHistory { frontier: Position::START, observed_expires_at_ms: vec![None], clock_ms: 0 };
    assert!(number < 1_000 && run.time_ms > 0);
    AppendRequest {
        context: Some(WriteContext::new(vec![Observation { query, position: Position::NONE }])),
        checked: Some(checked),
        tracking: Some(Tracking { source: format!("source {number}"), position: 1, alias: None }),
        ..request(life, vec![event("conditional")])
    }
}

/// Some rows of every table of a boundary, more than one step removes.
fn fill(run: &mut Run, lives: &[&BoundaryLife]) {
    for life in lives {
        let create = CreateIndex {
            time_ms: run.time_ms,
            event_id: run.next_id(),
            boundary: hash_of(life),
            incarnation: life.incarnation,
            definition: IndexDefinition {
                name: "by_label".into(),
                fields: vec![IndexField { key: "label".into(), value_type: ValueType::Any }],
                condition: None,
                holds_events: true,
            },
        };
        match run.apply(&Command::CreateIndex(create)) {
            Outcome::CreateIndex(CreateIndexOutcome::Created(_)) => {}
            other => panic!("{other:?}"),
        }
    }
    let write = |run: &mut Run, requests: Vec<AppendRequest>| {
        let outcomes = run.append(requests);
        assert!(outcomes.iter().all(|outcome| matches!(outcome, AppendOutcome::Written(_))), "{outcomes:?}");
    };
    for round in 0..4 {
        run.time_ms += 1;
        let scheduled = EventToAppend {
            due: Due::After { delay_ms: 1_000_000 },
            ttl_ms: NonZeroU64::new(5),
            ..event("later")
        };
        let many = |life: &&BoundaryLife| {
            let mut events = vec![scheduled.clone(); 5];
            events.extend(vec![event("many"); 195]);
            request(life, events)
        };
        write(run, lives.iter().map(many).collect());
        // Neighbours share the lists of what expires.
        let keys = (0..40).map(|number| format!("key {}", round * 40 + number));
        write(run, keys.flat_map(|key| lives.iter().map(move |life| keyed(life, &key, "first"))).collect());
        let numbers = round * 5..round * 5 + 5;
        let requests = numbers.flat_map(|number| lives.iter().map(move |life| (life, number)));
        let requests = requests.map(|(life, number)| conditional(run, life, number)).collect();
        write(run, requests);
    }
    let subscribers = |life: &&BoundaryLife| {
        let (boundary, incarnation) = (hash_of(life), life.incarnation);
        let commit = move |number| PositionCommit {
            boundary,
            incarnation,
            reader: PositionReader::Subscriber(format!("subscriber {number}")),
            position: Position::START,
            fence: None,
            action: Default::default(),
            health: Default::default(),
        };
        (0..30).map(commit).collect::<Vec<_>>()
    };
    let commits = lives.iter().flat_map(subscribers).collect();
    match run.apply(&Command::CommitPositions(CommitPositions {
        time_ms: run.time_ms,
        archive: None,
        commits,
    })) {
        Outcome::CommitPositions(all) => {
            assert!(all.iter().all(|one| *one == PositionOutcome::Committed(Position::START)), "{all:?}");
        }
        other => panic!("{other:?}"),
    }
    lives.iter().for_each(|life| consume(run, life));
    lives.iter().for_each(|life| wait_for_facts(run, life));
    for life in lives {
        let change = SchemaChange::Declared(vec![("Placed".to_owned(), "{}".to_owned())]);
        let event = SchemaEvent { name: life.name.clone(), incarnation: life.incarnation.get(), change };
        run.write(vec![event.to_event(String::new(), Bytes::new())]).expect("declared");
    }
    while run.replica.fill(1_000) {}
}

/// Leaves an event that is still to happen only if facts hold, and what is known of one that never will.
fn wait_for_facts(run: &mut Run, life: &BoundaryLife) {
    let context = conditional(run, life, 0).context;
    let later = EventToAppend { due: Due::After { delay_ms: 1_000_000 }, fire_if: context, ..event("later") };
    let handle = run.next_id();
    run.append(vec![request(life, vec![later.clone(), later])]);
    let cancel = ChangeScheduled {
        time_ms: run.time_ms,
        boundary: hash_of(life),
        incarnation: life.incarnation,
        event: ScheduledEvent::Conditional(handle),
        deliver_at_ms: None,
    };
    let cancelled = Outcome::ChangeScheduled(ChangeScheduledOutcome::Cancelled);
    assert_eq!(run.apply(&Command::ChangeScheduled(cancel)), cancelled);
}

/// Leaves a row of each kind that a consumer group has.
fn consume(run: &mut Run, life: &BoundaryLife) {
    let create = CreateGroup {
        time_ms: run.time_ms,
        event_id: run.next_id(),
        boundary: hash_of(life),
        incarnation: life.incarnation,
        definition: GroupDefinition::new("billing"),
        start: Some(Position::START),
    };
    let group = match run.apply(&Command::CreateGroup(create)) {
        Outcome::CreateGroup(CreateGroupOutcome::Created(group)) => group.life,
        other => panic!("{other:?}"),
    };
    let snapshot = run.replica.snapshot();
    let boundary = read::boundary(&*snapshot, hash_of(life)).expect("readable").expect("it is there");
    let request = PageRequest {
        from: None,
        until: None,
        direction: Direction::Ascending,
        count_max: 3,
        bytes_max: usize::MAX,
    };
    let page =
        read::read_events(&*snapshot, &boundary, &request, None, &mut RowBudget(100)).expect("readable");
    let verdicts = [
        Verdict::Ack,
        Verdict::Nack { attempt: 1, retry_at_ms: 0, reason: String::new() },
        Verdict::Park { attempt: 1, reason: String::new() },
    ];
    let settlements = page.events.iter().zip(verdicts);
    let settlements =
        settlements.map(|((key, _), verdict)| Settlement { position: key.position(), verdict }).collect();
    assert_eq!(settle(run, group, settlements), [GroupSettled::Answered(vec![SettleOutcome::Done; 3])]);
}

fn settle(run: &mut Run, group: GroupLife, settlements: Vec<Settlement>) -> Vec<GroupSettled> {
    let groups = vec![GroupSettlements { group, settlements }];
    match run.apply(&Command::Settle(Settle { time_ms: run.time_ms, groups })) {
        Outcome::Settle(outcomes) => outcomes,
        other => panic!("{other:?}"),
    }
}

/// How many rows the boundary has in each of its tables.
fn counts(run: &Run, life: &BoundaryLife) -> Vec<usize> {
    let rows = run.replica.rows();
    let of = |tag| {
        let range = tables::boundary_range(tag, hash_of(life));
        rows.iter().filter(|(key, _)| range.contains(key)).count()
    };
    tables::TABLES_OF_BOUNDARY.map(of).to_vec()
}

/// All keys of the boundary that wait for their expiry.
fn listed(run: &Run, life: &BoundaryLife) -> Vec<IdempotencyKey> {
    let rows = run.replica.rows().into_iter().filter(|(key, _)| key[0] == tables::EXPIRY);
    let keys = rows.flat_map(|(key, value)| match tables::parse_expiry_key(&key).expect("well formed") {
        (_, Expiring::Idempotency { .. }) => still_listed(&run.replica, &key, &value),
        (_, Expiring::Event(_) | Expiring::Wait(_) | Expiring::Outcome(_)) => Vec::new(),
    });
    keys.filter(|key| key.boundary == hash_of(life)).collect()
}

/// How many rows say what time will do to events of the boundary.
fn waiting_for_time(run: &Run, life: &BoundaryLife) -> usize {
    let keys = run.replica.rows().into_iter().map(|(key, _)| key);
    let boundary = keys.filter_map(|key| match key[0] {
        tables::SCHEDULE => Some(tables::parse_schedule_key(&key).expect("well formed").1.boundary),
        tables::EXPIRY => match tables::parse_expiry_key(&key).expect("well formed") {
            (_, Expiring::Event(key)) => Some(key.boundary),
            (_, Expiring::Wait(key) | Expiring::Outcome(key)) => Some(key.boundary),
            (_, Expiring::Idempotency { .. }) => None,
        },
        _ => None,
    });
    boundary.filter(|boundary| *boundary == hash_of(life)).count()
}

/// The rows of the boundary, the entries of its indexes aside.
fn rows_of(run: &Run, life: &BoundaryLife) -> Vec<(Bytes, Bytes)> {
    let tags = [tables::BOUNDARIES].into_iter().chain(tables::TABLES_OF_BOUNDARY);
    let ranges: Vec<_> = tags.map(|tag| tables::boundary_range(tag, hash_of(life))).collect();
    let rows = run.replica.rows().into_iter();
    rows.filter(|(key, _)| ranges.iter().any(|range| range.contains(key))).collect()
}

fn stored_counters(run: &Run, life: &BoundaryLife) -> Counters {
    counters(&*run.replica.snapshot(), hash_of(life)).expect("readable")
}

/// What is stored, counted one by one.
fn counted(run: &Run, life: &BoundaryLife) -> Counters {
    let range = tables::boundary_range(tables::EVENTS, hash_of(life));
    let rows = run.replica.rows().into_iter().filter(|(key, _)| range.contains(key));
    let is_scheduled = |key: &[u8], value: Bytes| {
        let key = tables::parse_event_key(key).expect("well formed");
        Event::decode(key, value).expect("well formed").is_scheduled()
    };
    let snapshot = run.replica.snapshot();
    let boundary = read::boundary(&*snapshot, hash_of(life)).expect("readable").expect("it is there");
    let pending = read_pending(&*snapshot, &boundary, None, (1_000, usize::MAX)).expect("readable").events;
    let pending = Counters {
        events: pending.len() as u64,
        bytes: pending.iter().map(|(_, row_bytes)| *row_bytes as u64).sum(),
        scheduled: pending.len() as u64,
        ..Counters::default()
    };
    rows.fold(pending, |counters, (key, value)| Counters {
        events: counters.events + 1,
        bytes: counters.bytes + value.len() as u64,
        scheduled: counters.scheduled + u64::from(is_scheduled(&key, value)),
        ..Counters::default()
    })
}

/// `orders`, deactivated and full, its neighbours, and what erases it.
struct Full {
    run: Run,
    orders: BoundaryLife,
    neighbours: [BoundaryLife; 2],
    duty: Fence,
}

impl Full {
    fn new() -> Self {
        let mut run = Run::bootstrapped();
        let duty = run.duty();
        let orders = run.open(definition("orders"));
        let neighbours = [run.open(definition("payments")), run.open(definition("_audit"))];
        fill(&mut run, &[&orders, &neighbours[0], &neighbours[1]]);
        Self { run, orders, neighbours, duty }
    }

    fn deactivated() -> Self {
        let mut full = Self::new();
        full.run.change(&CatalogEvent::Deactivated(full.orders.clone())).expect("it fits");
        full
    }

    fn erase(&mut self) -> EraseOutcome {
        self.run.erase(&self.orders, &self.duty)
    }
}

#[test]
fn nothing_is_left_of_an_erased_boundary_and_neighbours_keep_everything() {
    let mut full = Full::deactivated();
    let before = counts(&full.run, &full.orders);
    // A pending event and its place in time, what is known of another one; a group, its progress, two settled events, one of
    // them parked, and a retry.
    assert_eq!(before, [1, 160, 980, 3, 6, 1, 1, 30, 20, 4]);
    let neighbours =
        full.neighbours.clone().map(|life| (rows_of(&full.run, &life), listed(&full.run, &life)));
    assert!(neighbours.iter().all(|(_, listed)| listed.len() == 160));
    assert_eq!(waiting_for_time(&full.run, &full.orders), 2 * 20 + 2);
    let (mut steps, mut left) = (0, before.iter().sum::<usize>());
    loop {
        let outcome = full.erase();
        let now = counts(&full.run, &full.orders).iter().sum::<usize>();
        assert!(left - now <= STEP_ROWS_MAX, "one step removed {}", left - now);
        assert_eq!(listed(&full.run, &full.orders).len(), counts(&full.run, &full.orders)[1]);
        (steps, left) = (steps + 1, now);
        match outcome {
            EraseOutcome::Erased { more: true } => {}
            EraseOutcome::Erased { more: false } => break,
            other => panic!("{other:?}"),
        }
    }
    assert!(steps > 3, "{steps} steps");
    assert_eq!(waiting_for_time(&full.run, &full.orders), 0);
    assert_eq!(counts(&full.run, &full.orders), [0; 10]);
    assert_eq!(listed(&full.run, &full.orders), []);
    for (life, before) in full.neighbours.iter().zip(neighbours) {
        assert_eq!((rows_of(&full.run, life), listed(&full.run, life)), before);
        assert_eq!(stored_counters(&full.run, life), counted(&full.run, life));
        assert_eq!(waiting_for_time(&full.run, life), 2 * 20 + 2);
    }
    let catalog = BoundaryHash::of(ADMIN_BOUNDARY);
    let left = full
        .neighbours
        .iter()
        .map(hash_of)
        .chain([catalog])
        .map(|boundary| counters(&*full.run.replica.snapshot(), boundary).expect("readable"));
    let together = left.fold(Counters::default(), |sum, one| Counters {
        events: sum.events + one.events,
        bytes: sum.bytes + one.bytes,
        scheduled: sum.scheduled + one.scheduled,
        ..Counters::default()
    });
    assert!(together.scheduled > 0);
    assert_eq!(total(&*full.run.replica.snapshot()).expect("readable"), together);
}

#[test]
fn entries_of_indexes_go_in_the_background() {
    let mut full = Full::new();
    // On the event type and on the field.
    let (all, own) = (full.run.replica.index_entries().len(), 2 * 980);
    full.run.delete(&full.orders, &full.duty);
    let catalog_events = |run: &Run| stored_counters(run, &run.admin()).events as usize;
    let catalog = catalog_events(&full.run);
    let with_catalog = all + 2 * 2;
    assert_eq!(full.run.replica.index_entries().len(), with_catalog, "those of the catalog's two new events");
    let mut most = full.run.replica.index_rows().len();
    while full.run.replica.fill(300) {
        let left = full.run.replica.index_rows().len();
        assert!(most - left <= 300, "a step removed {}", most - left);
        most = left;
    }
    let left = full.run.replica.index_entries();
    assert_eq!(left.len(), 2 * own + 2 * catalog);
    let row = tables::local_indexes_key(hash_of(&full.orders));
    assert_eq!(full.run.replica.snapshot().get(&row).expect("readable"), None);
    assert!(left.iter().all(|(key, _)| !key[2..].starts_with(&full.orders.incarnation.get().to_be_bytes())));
    // A second life begins with an index that is ready, whatever is left of the first.
    let mut full = Full::new();
    full.run.delete(&full.orders, &full.duty);
    let second = full.run.open(definition("orders"));
    full.run.assert_takes_events(&second);
    while full.run.replica.fill(300) {}
    assert_eq!(full.run.replica.index_entries().len(), 2 * own + 2 * catalog_events(&full.run) + 1);
}

/// Each step of an erasure woke the index backfill, which then went through all boundaries while apply waited.
#[test]
fn the_index_backfill_is_woken_once_when_the_boundary_is_gone() {
    let mut full = Full::deactivated();
    while full.erase() == (EraseOutcome::Erased { more: true }) {
        assert!(!full.run.replica.last.indexes_changed);
    }
    full.run.change(&CatalogEvent::Deleted(full.orders.clone())).expect("it fits");
    assert!(full.run.replica.last.indexes_changed);
}

#[test]
fn a_crash_at_any_step_loses_nothing() {
    let mut steady = Full::deactivated();
    let mut steps = 0;
    while steady.erase() == (EraseOutcome::Erased { more: true }) {
        steps += 1;
    }
    for crash_at in 0..=steps {
        let mut shaken = Full::deactivated();
        shaken.run.replica.db.flush().expect("the disk has room");
        for step in 0..=steps {
            assert_eq!(shaken.erase(), EraseOutcome::Erased { more: step < steps });
            if step == crash_at {
                // Some of the steps so far were not flushed.
                shaken.run.replica.crash(step / 2);
                shaken.run.catch_up(3);
            }
        }
        assert_eq!(shaken.run.replica.digest(), steady.run.replica.digest(), "crash at {crash_at}");
        assert_eq!(counts(&shaken.run, &shaken.orders), [0; 10]);
    }
}

/// The row of counters was there, and counted, only if the events before had been in another chunk.
#[test]
fn a_step_removes_the_same_whatever_is_in_its_chunk() {
    let mut run = Run::bootstrapped();
    let duty = run.duty();
    let orders = run.open(definition("orders"));
    let saved = run.append(vec![request(&orders, vec![event("a"); STEP_ROWS_MAX])]);
    assert!(matches!(saved[..], [AppendOutcome::Written(_)]), "{saved:?}");
    run.change(&CatalogEvent::Deactivated(orders.clone())).expect("it fits");
    assert_eq!(run.erase(&orders, &duty), EraseOutcome::Erased { more: true });
    assert_eq!(
        counts(&run, &orders).iter().sum::<usize>(),
        1,
        "one event is left, for the counters went first"
    );
    for chunk in 2..=run.log.len() {
        let mut other = Run { log: run.log.clone(), ..Run::new() };
        other.catch_up(chunk);
        assert_eq!(other.replica.digest(), run.replica.digest(), "chunks of {chunk}");
    }
}

#[test]
fn a_replica_that_got_a_snapshot_goes_on_with_the_erasure() {
    let mut full = Full::deactivated();
    let mut others = Vec::new();
    loop {
        others.push(full.run.replica.installed_elsewhere());
        // It builds indexes over what is there at that moment.
        others.push(full.run.replica.installed_elsewhere());
        others.last_mut().expect("just added").fill(200);
        if full.erase() == (EraseOutcome::Erased { more: false }) {
            break;
        }
    }
    full.run.change(&CatalogEvent::Deleted(full.orders.clone())).expect("it fits");
    let second = full.run.open(definition("orders"));
    full.run.assert_takes_events(&second);
    while full.run.replica.fill(1_000) {}
    for mut other in others {
        while other.applied_index() < full.run.log.len() {
            other.apply_chunk(&full.run.log, 2);
            other.fill(100);
        }
        while other.fill(1_000) {}
        assert_eq!(other.digest(), full.run.replica.digest());
        assert_eq!(other.living_index_entries(), full.run.replica.living_index_entries());
    }
}

#[test]
fn idempotency_keys_of_one_life_mean_nothing_in_the_next() {
    let mut run = Run::bootstrapped();
    let duty = run.duty();
    let first = run.open(definition("orders"));
    let began_ms = run.time_ms;
    let written = |outcomes: Vec<AppendOutcome>| match outcomes[..] {
        [AppendOutcome::Written(written)] => written,
        _ => panic!("{outcomes:?}"),
    };
    written(run.append(vec![keyed(&first, "k", "first")]));
    run.delete(&first, &duty);
    let second = run.open(definition("orders"));
    run.time_ms = began_ms + RETENTION_MS / 2;
    let again = written(run.append(vec![keyed(&second, "k", "second")]));
    // The first row would have expired now, and with it whatever its list names.
    run.time_ms = began_ms + RETENTION_MS;
    for _ in 0..3 {
        run.assert_takes_events(&second);
    }
    let repeated = run.append(vec![keyed(&second, "k", "second")]);
    assert_eq!(repeated, [AppendOutcome::AlreadyApplied(again)]);
    // Its own time ends it.
    run.time_ms = began_ms + RETENTION_MS / 2 + RETENTION_MS;
    written(run.append(vec![keyed(&second, "k", "third")]));
}

#[test]
fn lists_that_are_removed_in_part_are_erased_too() {
    let mut full = Full::new();
    full.run.time_ms += RETENTION_MS;
    let (orders, neighbour) = (full.orders.clone(), full.neighbours[0].clone());
    // Each save removes two rows that have expired, and so leaves a list in part.
    full.run.assert_takes_events(&neighbour);
    let removed = full.run.replica.snapshot().get(&tables::expiry_removed_key()).expect("readable");
    assert!(removed.is_some());
    full.run.delete(&orders, &full.duty);
    assert_eq!(listed(&full.run, &orders), []);
    for number in 0..300 {
        let key = format!("new {number}");
        let outcomes = full.run.append(vec![keyed(&neighbour, &key, "a")]);
        assert!(matches!(outcomes[..], [AppendOutcome::Written(_)]), "{outcomes:?}");
        assert_eq!(listed(&full.run, &neighbour).len(), counts(&full.run, &neighbour)[1]);
    }
    assert_eq!(listed(&full.run, &neighbour).len(), 300, "what had expired went");
}

#[test]
fn a_second_life_remembers_nothing_of_the_first() {
    let mut full = Full::new();
    assert_eq!(stored_counters(&full.run, &full.orders), counted(&full.run, &full.orders));
    assert_eq!(stored_counters(&full.run, &full.orders).events, 980 + 1);
    let group = consumer_group::group(&*full.run.replica.snapshot(), hash_of(&full.orders), "billing");
    let group = group.expect("readable").expect("it was created").life;
    full.run.delete(&full.orders, &full.duty);
    assert_eq!(settle(&mut full.run, group.clone(), vec![]), [GroupSettled::GroupGone]);
    assert_eq!(stored_counters(&full.run, &full.orders), Counters::default());
    let second = full.run.open(definition("orders"));
    assert_eq!(stored_counters(&full.run, &second), Counters::default());
    assert_eq!(settle(&mut full.run, group, vec![]), [GroupSettled::GroupGone]);
    let groups =
        consumer_group::groups(&*full.run.replica.snapshot(), hash_of(&second), "", 10).expect("readable");
    assert_eq!(groups.groups, []);
    let tracked = conditional(&full.run, &second, 0);
    let outcomes = full.run.append(vec![tracked]);
    assert!(matches!(outcomes[..], [AppendOutcome::Written(_)]), "tracking begins anew: {outcomes:?}");
    assert_eq!(stored_counters(&full.run, &second), counted(&full.run, &second));
    assert_eq!(stored_counters(&full.run, &second).events, 1);
    // What was scheduled in the first life never happens.
    full.run.time_ms += 2_000_000;
    full.run.apply(&Command::Tick(Tick { time_ms: full.run.time_ms }));
    assert_eq!(counted(&full.run, &second).events, 1);
}

#[test]
fn an_entry_may_fill_deactivate_and_erase() {
    let mut run = Run::bootstrapped();
    let duty = run.duty();
    let orders = run.open(definition("orders"));
    run.assert_takes_events(&orders);
    // Saves, end and erasure in one chunk: the counters of the chunk must not come back after it.
    let to_event = |event: CatalogEvent| vec![event.to_event("label".into(), Bytes::new())];
    let end = run.admin_request(to_event(CatalogEvent::Deactivated(orders.clone())));
    let first_event_id = run.next_id();
    let requests = vec![request(&orders, vec![event("a")]), end];
    let batch = AppendBatch { time_ms: run.time_ms, first_event_id, requests };
    let erase = EraseBoundary {
        time_ms: run.time_ms,
        boundary: hash_of(&orders),
        incarnation: orders.incarnation,
        fence: duty,
        rows: None,
    };
    run.log.push(Entry::command(&Command::AppendBatch(batch)));
    run.log.push(Entry::command(&Command::EraseBoundary(erase)));
    let outcomes = run.catch_up(2);
    assert_eq!(outcomes[1], Some(Outcome::EraseBoundary(EraseOutcome::Erased { more: false })));
    assert_eq!(counts(&run, &orders), [0; 10]);
}
