//! Building and removing the entries of an index, step by step.

use super::*;

#[test]
fn dropped_indexes_leave_no_entries_and_progress_is_told() {
    let mut run = thousand_orders();
    run.step(&Step::Create(index("by_order", &["order"])));
    let progress = |run: &Run| built(&*run.replica.snapshot(), &run.boundary()).expect("readable").1;
    assert_eq!(
        progress(&run),
        [BackfillProgress::Ready, BackfillProgress::Building { events_scanned: 0, percent: 0 }]
    );
    run.step(&Step::Fill { rows: 500 });
    let [BackfillProgress::Ready, BackfillProgress::Building { events_scanned: 500, percent }] =
        progress(&run)[..]
    else {
        panic!("{:?}", progress(&run))
    };
    assert!((45..=55).contains(&percent), "{percent}");
    while run.replica.fill(500) {}
    assert_eq!(progress(&run), [BackfillProgress::Ready, BackfillProgress::Ready]);
    assert_eq!(run.replica.index_entries().len(), 2_000);
    run.step(&Step::Drop { name: "by_order".into() });
    assert_eq!(progress(&run), [BackfillProgress::Ready]);
    assert!(run.replica.fill(300), "entries are removed step by step");
    assert_eq!(run.replica.index_entries().len(), 1_700);
    while run.replica.fill(300) {}
    assert_eq!(run.replica.index_entries().len(), 1_000);
}

#[test]
fn a_replica_that_got_a_snapshot_answers_before_its_indexes_are_built() {
    let mut run = thousand_orders();
    run.step(&Step::Create(index("by_order", &["order"])));
    while run.replica.fill(600) {}
    run.step(&Step::Install);
    let asked = query(&[tag("order", Operator::Eq, "o7")]);
    assert_way(&run, &asked, AccessPath::Scan, &[]);
    assert!(run.replica.index_rows().is_empty());
    run.ask(&asked, 3, 4);
    while run.replica.fill(600) {}
    assert_way(&run, &asked, AccessPath::Seek, &["by_order"]);
    assert_eq!(run.replica.index_entries().len(), 2_000);
    run.ask(&asked, 3, 4);
}

#[test]
fn a_build_ends_although_saves_are_faster_than_it() {
    let mut run = thousand_orders();
    let late = |due| EventToAppend {
        stored: stored_json("Late", r#"{"order":"late"}"#, 0),
        due,
        ttl_ms: None,
        fire_if: None,
    };
    // It lies behind the newer events, and needs its entry all the same.
    run.append(vec![late(Due::After { delay_ms: 500 })]);
    run.step(&Step::Create(index("by_order", &["order"])));
    let mut saved = 1_001;
    while run.replica.fill(100) {
        assert!(saved < 5_000, "the build follows the saves");
        run.time_ms += 1;
        run.append((0..200).map(|_| late(Due::Now)).collect());
        saved += 200;
    }
    assert_eq!(run.replica.index_entries().len(), 2 * saved);
}

#[test]
fn a_filler_that_only_removes_builds_nothing() {
    let mut run = thousand_orders();
    run.step(&Step::Create(index("by_order", &["order"])));
    run.step(&Step::Fill { rows: 500 });
    let mut backfill = tidemark_state_machine::index::backfill::IndexBackfill::default();
    backfill.set_removes_only(true);
    let mut has_step = |run: &Run| backfill.step(&*run.replica.snapshot(), 100).expect("readable").is_some();
    assert_eq!([has_step(&run), has_step(&run)], [false; 2]);
    run.step(&Step::Drop { name: "by_order".into() });
    assert!(has_step(&run));
}
