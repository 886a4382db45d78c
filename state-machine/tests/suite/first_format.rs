//! Entries and states from before there was a catalog. Each line of `first-format.txt` is an entry, as a build of that time
//! wrote it, and the beginning of the digest of the state that it left.

use std::collections::BTreeMap;

use bytes::Bytes;
use tidemark_state_machine::{
    AppendOutcome, Boundary, BoundaryState, Command, Event, Outcome,
    catalog::{BoundaryLife, CatalogEvent, admin_hash},
    command::{AppendBatch, AppendRequest, Bootstrap, Due, EventToAppend, Idempotency, Sweep},
    counters::counters,
    first_format::{is_first_format, recorded_save},
    read::{self, PageRequest, Unlimited},
};
use tidemark_storage::{
    BoundaryHash, Direction, EventId, Position,
    tables::{self, Expiring, IdempotencyKey},
};

use crate::fixture::{Entry, Replica, still_listed, stored};

fn written_then() -> Vec<(Entry, String)> {
    let lines = include_str!("../vectors/first-format.txt").lines();
    let parts = lines.map(|line| line.split_once(' ').expect("two parts"));
    parts.map(|(entry, digest)| (Entry::Command(bytes(entry)), digest.to_owned())).collect()
}

fn bytes(digits: &str) -> Bytes {
    hex::decode(digits).expect("hexadecimal").into()
}

/// A replica that has applied all of those entries, in chunks of the given size.
fn replayed(together: usize) -> Replica {
    let log: Vec<_> = written_then().into_iter().map(|(entry, _)| entry).collect();
    let mut replica = Replica::new();
    while replica.applied_index() < log.len() {
        replica.apply_chunk(&log, together);
    }
    replica
}

fn next_id(replica: &Replica) -> EventId {
    read::last_event_id(&*replica.snapshot()).expect("readable").checked_add(1).expect("in range")
}

fn clock_ms(replica: &Replica) -> u64 {
    read::clock_ms(&*replica.snapshot()).expect("readable")
}

fn adopt(replica: &mut Replica) {
    let bootstrap = Bootstrap { time_ms: clock_ms(replica) + 5, event_id: next_id(replica) };
    replica.apply(&Command::Bootstrap(bootstrap));
}

fn boundaries(replica: &Replica) -> Vec<Boundary> {
    let mut all = read::boundaries(&*replica.snapshot(), None, 100).expect("readable").boundaries;
    all.retain(|boundary| boundary.hash() != admin_hash());
    all
}

fn append(replica: &mut Replica, time_ms: u64, request: AppendRequest) -> AppendOutcome {
    let first_event_id = next_id(replica);
    let batch = AppendBatch { time_ms, first_event_id, requests: vec![request] };
    match replica.apply(&Command::AppendBatch(batch)) {
        Outcome::AppendBatch(mut outcomes) => outcomes.remove(0),
        other => panic!("{other:?}"),
    }
}

fn request(boundary: &Boundary, event: EventToAppend) -> AppendRequest {
    AppendRequest {
        boundary: boundary.hash(),
        incarnation: boundary.incarnation,
        events: vec![event],
        idempotency: None,
        context: None,
        checked: None,
        tracking: None,
        fence: None,
    }
}

/// What the duty of provisioning does.
fn activate(replica: &mut Replica) {
    let admin = read::boundary(&*replica.snapshot(), admin_hash()).expect("readable").expect("it is there");
    for boundary in boundaries(replica) {
        let life = BoundaryLife { name: boundary.definition.name.clone(), incarnation: boundary.incarnation };
        let event = CatalogEvent::Activated(life).to_event(String::new(), Bytes::new());
        let time_ms = clock_ms(replica);
        let outcome = append(replica, time_ms, request(&admin, event));
        assert!(matches!(outcome, AppendOutcome::Written(_)), "{outcome:?}");
    }
}

#[test]
fn entries_leave_the_states_that_they_left_then() {
    let mut replica = Replica::new();
    let (log, digests): (Vec<_>, Vec<_>) = written_then().into_iter().unzip();
    for (number, expected) in digests.iter().enumerate() {
        replica.apply_chunk(&log, 1);
        let digest = replica.digest().to_string();
        assert!(digest.starts_with(expected.as_str()), "entry {number}: {digest}, not {expected}");
        if number % 7 == 0 {
            replica.forget();
        }
        assert!(!replica.fill(100), "an index that is built now would lack what the log still adds");
    }
    assert!(is_first_format(&*replica.snapshot()).expect("readable"));
}

#[test]
fn replicas_adopt_the_same_state() {
    let mut replicas = [replayed(1), replayed(1_000)];
    replicas[1].forget();
    for replica in &mut replicas {
        adopt(replica);
        assert!(!is_first_format(&*replica.snapshot()).expect("readable"));
        assert!(replica.last.indexes_changed && replica.last.woken.is_none());
        while replica.fill(10) {}
    }
    assert_eq!(replicas[0].digest(), replicas[1].digest());
    assert_eq!(replicas[0].index_entries(), replicas[1].index_entries());
}

#[test]
fn nothing_is_lost_and_everything_is_derived() {
    let mut replica = replayed(10);
    let events = |replica: &Replica| -> Vec<_> {
        let of_boundary =
            |key: &Bytes| tables::parse_event_key(key).is_ok_and(|key| key.boundary != admin_hash());
        replica.rows().into_iter().filter(|(key, _)| of_boundary(key)).collect()
    };
    let (before, known) = (events(&replica), boundaries(&replica));
    assert!(before.len() > 200 && known.len() == 3, "{} events of {known:?}", before.len());
    adopt(&mut replica);
    assert_eq!(events(&replica), before);

    for (boundary, old) in boundaries(&replica).into_iter().zip(&known) {
        assert_eq!((&boundary.definition, boundary.incarnation), (&old.definition, old.incarnation));
        assert_eq!(boundary.state, BoundaryState::Provisioning);
        let (mut count, mut bytes, mut scheduled) = (0, 0, 0);
        for (key, value) in &before {
            let key = tables::parse_event_key(key).expect("an event");
            if key.boundary != boundary.hash() {
                continue;
            }
            count += 1;
            bytes += value.len() as u64;
            if boundary.due_ms(key.bucket) > clock_ms(&replica) {
                scheduled += 1;
                let row = tables::schedule_key(boundary.due_ms(key.bucket), &key);
                assert!(replica.snapshot().get(&row).expect("readable").is_some());
            }
            let event = Event::decode(key, value.clone()).expect("well formed");
            if let Some(expires_at_ms) = event.stored.expires_at_ms {
                let row = tables::expiry_key(expires_at_ms, &Expiring::Event(key));
                assert!(replica.snapshot().get(&row).expect("readable").is_some());
            }
        }
        let counted = counters(&*replica.snapshot(), boundary.hash()).expect("readable");
        assert_eq!((counted.events, counted.bytes, counted.scheduled), (count, bytes, scheduled));
    }

    // Each idempotency row is listed once, under its time.
    let mut listed = BTreeMap::new();
    for (key, value) in replica.rows().into_iter().filter(|(key, _)| key[0] == tables::EXPIRY) {
        if let (time_ms, Expiring::Idempotency { .. }) = tables::parse_expiry_key(&key).expect("today's form")
        {
            for key in still_listed(&replica, &key, &value) {
                assert_eq!(listed.insert(tables::idempotency_key(&key), time_ms), None);
            }
        }
    }
    let rows = replica.rows();
    let keys: Vec<_> =
        rows.iter().filter(|(key, _)| key[0] == tables::IDEMPOTENCY).map(|(key, _)| key).collect();
    assert!(!keys.is_empty());
    assert_eq!(keys, listed.keys().collect::<Vec<_>>());
}

#[test]
fn adopted_boundaries_go_on() {
    let mut replica = replayed(10);
    adopt(&mut replica);
    activate(&mut replica);
    while replica.fill(50) {}
    let orders =
        boundaries(&replica).into_iter().find(|found| found.definition.name == "orders").expect("there");
    assert_eq!(orders.state, BoundaryState::Active);

    // A key of that time is known, with the save that it stands for, until it expires; then it can be used again.
    let rows = replica.rows().into_iter().filter(|(key, _)| key[0] == tables::IDEMPOTENCY);
    let keys: Vec<IdempotencyKey> =
        rows.map(|(key, _)| tables::parse_idempotency_key(&key).expect("well formed")).collect();
    let kept = keys.iter().filter(|key| {
        let found = recorded_save(&*replica.snapshot(), key.boundary, key.key_hash).expect("readable");
        found.is_some()
    });
    assert!(kept.count() > 0);
    let later_ms = clock_ms(&replica) + 86_400_000;
    for key in keys.iter().filter(|key| key.boundary == orders.hash()) {
        let event = EventToAppend { stored: stored("Again", 0), due: Due::Now, ttl_ms: None, fire_if: None };
        let idempotency = Some(Idempotency { key_hash: key.key_hash, request_digest: [9; 32] });
        let outcome =
            append(&mut replica, later_ms, AppendRequest { idempotency, ..request(&orders, event) });
        assert!(matches!(outcome, AppendOutcome::Written(_)), "{outcome:?}");
        assert_eq!(recorded_save(&*replica.snapshot(), key.boundary, key.key_hash).expect("readable"), None);
    }
    while matches!(replica.apply(&Command::Sweep(Sweep { time_ms: later_ms })), Outcome::Swept { more: true })
    {
    }
    for boundary in boundaries(&replica) {
        let counted = counters(&*replica.snapshot(), boundary.hash()).expect("readable");
        assert_eq!(counted.scheduled, 0, "everything has happened");
        let all = read_all(&replica, &boundary);
        assert_eq!(all.len() as u64, counted.events, "what expired is gone");
    }
    assert!(BoundaryHash::of("orders") == orders.hash());
}

fn read_all(replica: &Replica, boundary: &Boundary) -> Vec<Position> {
    let request = PageRequest {
        from: None,
        until: None,
        direction: Direction::Ascending,
        count_max: 10_000,
        bytes_max: usize::MAX,
    };
    let page =
        read::read_events(&*replica.snapshot(), boundary, &request, None, &mut Unlimited).expect("readable");
    page.events.into_iter().map(|(key, _)| key.position()).collect()
}
