//! Boundaries that come from another cluster with their rows.

use prost::Message;
use tidemark_state_machine::{
    ImportOutcome, ImportRejection,
    command::{ImportRows, Sweep},
    counters::counters,
};
use tidemark_storage::{EventKey, tables::Expiring};

use super::*;

impl Run {
    #[track_caller]
    fn begin_import(&mut self) -> BoundaryLife {
        let definition = BoundaryDefinition { time_bucket_ms: 1, ..definition("orders") };
        self.change(&CatalogEvent::ImportBegun(definition)).expect("it can be imported");
        life("orders", self.boundary("orders").incarnation)
    }

    fn import(&mut self, life: &BoundaryLife, rows: Vec<(Bytes, Bytes)>) -> ImportOutcome {
        let import = ImportRows {
            time_ms: self.time_ms,
            boundary: BoundaryHash::of(&life.name),
            incarnation: life.incarnation,
            last_event_id: id(500),
            rows,
        };
        match self.apply(&Command::ImportRows(import)) {
            Outcome::Import(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    }

    fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.replica.snapshot().get(key).expect("readable")
    }
}

fn id(number: u64) -> EventId {
    EventId::new(number).expect("in range")
}

/// An event of `boundary` that happens at this time.
fn row(boundary: &str, at_ms: i64, number: i64, expires_at_ms: Option<u64>) -> (Bytes, Bytes) {
    let position = Position { commit_position: at_ms, prepare_position: number };
    let stored = StoredEvent {
        boundary: boundary.to_owned(),
        event_type: "Ordered".to_owned(),
        data: Bytes::from_static(b"{}"),
        appended_at_ms: 10,
        happened_at_ms: at_ms as u64,
        expires_at_ms,
        write_commit_position: at_ms as u64,
        ..StoredEvent::default()
    };
    let key = EventKey::at(BoundaryHash::of(boundary), position);
    (tables::event_key(&key), stored.encode_to_vec().into())
}

#[test]
fn an_import_ends_when_the_clock_is_where_it_was_and_new_ids_come_after_it() {
    let mut run = Run::bootstrapped();
    let orders = run.begin_import();
    let rows = vec![row("orders", 400, 7, None), row("orders", 2_000, 600, None)];
    assert_eq!(run.import(&orders, rows.clone()), ImportOutcome::Done);
    assert_eq!(run.save(&orders), not_active(BoundaryState::Importing));
    let ends = |clock_ms| CatalogEvent::Imported {
        life: orders.clone(),
        clock_ms,
        removed_to: Position::NONE,
        last_event_id: 0,
    };
    assert_eq!(run.change(&ends(run.time_ms + 1)), Err(CatalogRejection::TooEarly));
    run.time_ms = 2_000;
    run.change(&ends(2_000)).expect("it is time");
    run.change(&CatalogEvent::Activated(orders.clone())).expect("it is provisioned");
    assert!(rows.iter().all(|(key, value)| run.get(key).as_ref() == Some(value)), "as they were");
    assert!(run.next_id() > id(600), "of the events, and of the other cluster");
    run.assert_takes_events(&orders);
    assert_eq!(run.import(&orders, rows), ImportOutcome::Outdated);
}

#[test]
fn a_repeated_row_does_no_harm_and_one_that_cannot_be_is_refused_with_all_others() {
    let mut run = Run::bootstrapped();
    let orders = run.begin_import();
    let first = row("orders", 400, 7, None);
    assert_eq!(run.import(&orders, vec![first.clone()]), ImportOutcome::Done);
    let before = run.rows();
    assert_eq!(run.import(&orders, vec![first.clone()]), ImportOutcome::Done);
    assert_eq!(run.rows(), before);
    let new = row("orders", 400, 8, None);
    let another = (first.0.clone(), row("orders", 400, 7, Some(u64::MAX)).1);
    let schedule =
        (tables::schedule_key(5_000, &tables::parse_event_key(&new.0).expect("a key")), Bytes::new());
    for (wrong, why) in [
        (another, ImportRejection::Conflict),
        (row("payments", 400, 9, None), ImportRejection::Malformed),
        (row("orders", 0, 0, None), ImportRejection::Malformed),
        ((new.0.clone(), Bytes::from_static(&[0xff])), ImportRejection::Malformed),
        ((tables::boundary_key(BoundaryHash::of("orders")), Bytes::new()), ImportRejection::Malformed),
        (schedule, ImportRejection::Malformed),
        ((Bytes::new(), Bytes::new()), ImportRejection::Malformed),
    ] {
        let outcome = run.import(&orders, vec![new.clone(), wrong]);
        assert_eq!(outcome, ImportOutcome::Rejected { row: 1, why });
        assert_eq!(run.rows(), before, "nothing was written");
    }
}

/// What the janitor has removed is not looked for again, so a replica that has just started would find what another one
/// passes over: neither may be there.
#[test]
fn no_schedule_or_expiry_row_is_put_before_the_clock() {
    let mut run = Run::bootstrapped();
    let orders = run.begin_import();
    let (over, later) = (row("orders", 400, 7, Some(900)), row("orders", 400, 8, Some(1_500)));
    let to_come = row("orders", 1_400, 9, None);
    let rows = vec![over.clone(), later.clone(), to_come.clone(), row("orders", 500, 10, None)];
    assert_eq!(run.import(&orders, rows), ImportOutcome::Done);
    assert_eq!(run.get(&over.0), None, "it would never be visible");
    let key = tables::parse_event_key(&later.0).expect("a key");
    assert!(run.get(&tables::expiry_key(1_500, &Expiring::Event(key))).is_some());
    let key = tables::parse_event_key(&to_come.0).expect("a key");
    assert!(run.get(&tables::schedule_key(1_400, &key)).is_some());

    run.time_ms = 1_600;
    let sweep = Command::Sweep(Sweep { time_ms: run.time_ms });
    assert_eq!(run.apply(&sweep), Outcome::Swept { more: false });
    assert_eq!(run.get(&later.0), None, "it is removed although the boundary is not readable yet");
    let ended = CatalogEvent::Imported {
        life: orders.clone(),
        clock_ms: 1_600,
        removed_to: Position::NONE,
        last_event_id: 0,
    };
    run.change(&ended).expect("it is time");
    run.change(&CatalogEvent::Activated(orders)).expect("it is provisioned");
    let counted = counters(&*run.replica.snapshot(), BoundaryHash::of("orders")).expect("readable");
    assert_eq!((counted.events, counted.scheduled), (2, 0));
}
