//! An index that holds its events spares their lookups.

use tidemark_state_machine::{
    audit::{Lost, first_lost},
    command::{FEATURE_LEVEL_NAMES, RaiseFeatureLevel},
    index::definition::HELD_BYTES_MAX,
};
use tidemark_storage::{Batch, Durability};

use super::{
    slow_disk::{append_context, append_data, lookups},
    *,
};

fn holding(name: &str) -> IndexDefinition {
    IndexDefinition { holds_events: true, ..index(name, &["account"]) }
}

fn creation(run: &Run, definition: IndexDefinition) -> Command {
    Command::CreateIndex(CreateIndex {
        time_ms: run.time_ms,
        event_id: run.next_id(),
        boundary: BoundaryHash::of(NAME),
        incarnation: EventId::new(1).expect("in range"),
        definition,
    })
}

fn build(run: &mut Run, definition: IndexDefinition) {
    run.step(&Step::Create(definition));
    while run.replica.fill(7) {}
}

#[test]
fn a_context_needs_no_lookup_whether_its_events_came_before_or_after_the_index() {
    let mut run = Run::new();
    append_context(&mut run, 5, 5);
    build(&mut run, index("a_plain_one", &["account"]));
    assert_eq!(lookups(&run, false, 100), (5, vec![1; 5]));
    build(&mut run, holding("holding"));
    append_context(&mut run, 200, 5);
    assert_eq!(lookups(&run, false, 1_000), (205, vec![]));
    run.step(&Step::Install);
    while run.replica.fill(100) {}
    assert_eq!(lookups(&run, true, 1_000), (205, vec![]));
}

#[test]
fn an_event_whose_copies_would_be_too_large_is_looked_up() {
    let mut run = Run::new();
    run.apply(&Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL_NAMES }));
    build(&mut run, holding("holding"));
    let data = |account: &str, bytes| format!(r#"{{"account":{account},"note":"{}"}}"#, "x".repeat(bytes));
    append_data(&mut run, [data(r#""a""#, HELD_BYTES_MAX - 200)]);
    assert_eq!(lookups(&run, false, 100), (1, vec![]));
    append_data(&mut run, [data(r#""a""#, HELD_BYTES_MAX)]);
    assert_eq!(lookups(&run, false, 100), (2, vec![1]));
    let index_bytes = |run: &Run| -> usize {
        let rows = run.replica.rows().into_iter().filter(|(key, _)| key[0] == tables::INDEX_ENTRIES);
        rows.map(|(_, value)| value.len()).sum()
    };
    let before = index_bytes(&run);
    append_data(&mut run, [data(r#"["x","y"]"#, HELD_BYTES_MAX / 2)]);
    assert_eq!(index_bytes(&run), before);
    append_data(&mut run, [data(r#"["x","y"]"#, HELD_BYTES_MAX / 4)]);
    assert!(index_bytes(&run) > before + HELD_BYTES_MAX / 2);
}

#[test]
fn it_answers_a_request_for_a_plain_index_but_not_the_other_way_round() {
    let mut run = Run::new();
    build(&mut run, holding("holding"));
    build(&mut run, index("plain", &["account"]));
    let again = run.apply(&creation(&run, index("holding", &["account"])));
    let Outcome::CreateIndex(CreateIndexOutcome::AlreadyExists(found)) = again else { panic!("{again:?}") };
    assert!(found.definition.holds_events);
    let upgrade = creation(&run, holding("plain"));
    assert_eq!(
        run.apply(&upgrade),
        Outcome::CreateIndex(CreateIndexOutcome::Rejected(IndexRejection::IndexExists))
    );
}

#[test]
fn an_audit_finds_a_copy_that_differs_from_its_event() {
    let mut run = Run::new();
    build(&mut run, holding("holding"));
    append_context(&mut run, 1, 0);
    assert_eq!(first_lost(&*run.replica.snapshot()).unwrap(), None);
    let is_copy =
        |(key, value): &(Bytes, Bytes)| key[0] == tables::INDEX_ENTRIES && value.first() == Some(&0);
    let (key, value) = run.replica.rows().into_iter().find(is_copy).unwrap();
    let mut batch = Batch::new();
    batch.put(key, value.slice(..value.len() - 1));
    run.replica.db.commit(batch, Durability::Flushed).unwrap();
    assert!(matches!(first_lost(&*run.replica.snapshot()).unwrap(), Some(Lost::IndexCopy(..))));
}
