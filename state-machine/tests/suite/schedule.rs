//! What time alone changes, beyond what random histories reach: many events at one moment, and many boundaries.

use std::num::NonZeroU64;

use tidemark_state_machine::{
    Boundary, Command, Outcome,
    boundary::BoundaryDefinition,
    command::{AppendBatch, AppendRequest, Due, EventToAppend, Sweep, Tick},
    counters::counters,
    read,
    schedule::TimeEffects,
};
use tidemark_storage::{EventId, tables};

use crate::fixture::{Replica, stored};

fn id(number: u64) -> EventId {
    EventId::new(number).expect("in range")
}

fn install(replica: &mut Replica, event_id: u64, name: String) -> Boundary {
    let definition = BoundaryDefinition { name, ..BoundaryDefinition::default() };
    replica.install(1_000, id(event_id), definition)
}

/// Appends `count` events that happen at `due_ms`.
fn schedule(replica: &mut Replica, boundary: &Boundary, count: usize, due_ms: u64, ttl_ms: Option<u64>) {
    let event = EventToAppend {
        stored: stored("later", 0),
        due: Due::At { time_ms: due_ms },
        ttl_ms: ttl_ms.and_then(NonZeroU64::new),
        fire_if: None,
    };
    let last_id = read::last_event_id(&*replica.snapshot()).expect("readable");
    let request = AppendRequest {
        boundary: boundary.hash(),
        incarnation: boundary.incarnation,
        events: vec![event; count],
        idempotency: None,
        context: None,
        checked: None,
        tracking: None,
        fence: None,
    };
    let first_event_id = last_id.checked_add(1).expect("in range");
    let batch = AppendBatch { time_ms: 1_000, first_event_id, requests: vec![request] };
    replica.apply(&Command::AppendBatch(batch));
}

fn tick(replica: &mut Replica, time_ms: u64) -> TimeEffects {
    replica.apply(&Command::Tick(Tick { time_ms }));
    replica.last.passed
}

#[test]
fn a_chunk_says_how_many_events_came_due_up_to_a_bound() {
    let mut replica = Replica::new();
    let orders = install(&mut replica, 1, "orders".into());
    schedule(&mut replica, &orders, 3, 2_000, None);
    assert_eq!(tick(&mut replica, 1_999), TimeEffects::default());
    assert_eq!(tick(&mut replica, 2_000), TimeEffects { came_due: 3, left_rows: true, ended_waits: false });
    assert_eq!(tick(&mut replica, 2_001), TimeEffects::default());
    let mut replica = Replica::new();
    let orders = install(&mut replica, 1, "orders".into());
    schedule(&mut replica, &orders, TimeEffects::COUNTED_MAX + 5, 2_000, None);
    let passed = tick(&mut replica, 3_000);
    assert!(passed.is_flood());
    assert_eq!(passed.came_due, TimeEffects::COUNTED_MAX);
}

#[test]
fn an_event_of_many_boundaries_at_once_wakes_all_readers() {
    let mut replica = Replica::new();
    let few: Vec<_> =
        (0..200).map(|number| install(&mut replica, 1 + number, format!("b{number}"))).collect();
    few.iter().for_each(|boundary| schedule(&mut replica, boundary, 2, 2_000, None));
    tick(&mut replica, 2_000);
    let woken = replica.last.woken.take().expect("they are few enough to be named");
    assert_eq!(woken, few.iter().map(Boundary::hash).collect());
    let many: Vec<_> =
        (0..300).map(|number| install(&mut replica, 2_000 + number, format!("c{number}"))).collect();
    many.iter().for_each(|boundary| schedule(&mut replica, boundary, 1, 3_000, None));
    tick(&mut replica, 3_000);
    assert_eq!(replica.last.woken, None);
}

#[test]
fn a_sweep_removes_a_bounded_number_of_rows_until_nothing_is_left() {
    let mut replica = Replica::new();
    let orders = install(&mut replica, 1, "orders".into());
    schedule(&mut replica, &orders, 1_500, 2_000, Some(10));
    tick(&mut replica, 2_010);
    let rows = |replica: &Replica| {
        let is_of_time = |key: &[u8]| [tables::SCHEDULE, tables::EXPIRY].contains(&key[0]);
        replica.rows().iter().filter(|(key, _)| is_of_time(key)).count()
    };
    let (mut left, mut steps) = (rows(&replica), 0);
    assert_eq!(left, 3_000);
    loop {
        // What is remembered spares work and changes nothing.
        if steps % 2 == 0 {
            replica.forget();
        }
        let outcome = replica.apply(&Command::Sweep(Sweep { time_ms: 2_010 }));
        let now = rows(&replica);
        assert!(left - now <= 128, "one step removed {}", left - now);
        (left, steps) = (now, steps + 1);
        match outcome {
            Outcome::Swept { more: true } => {}
            Outcome::Swept { more: false } => break,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(left, 0);
    assert!(steps >= 24, "{steps} steps");
    let counted = counters(&*replica.snapshot(), orders.hash()).expect("readable");
    assert_eq!((counted.events, counted.bytes, counted.scheduled), (0, 0, 0));
    assert_eq!(replica.index_rows().len(), 0);
}
