//! When an ordered group cannot tell a new leader the values of its unsettled events.

use tidemark_state_machine::{
    Boundary,
    command::{FEATURE_LEVEL_FAILOVER, RaiseFeatureLevel, Sweep, Tick},
    consumer_group::definition::Ordering,
    read, timeline,
};
use tidemark_storage::{Batch, Durability};

use super::*;

fn ordered(run: &mut Run, name: &str) -> GroupLife {
    run.created(GroupDefinition { ordering: Ordering::ByKey("customer".to_owned()), ..definition(name) })
}

fn has_lost(run: &Run, life: &GroupLife, erased_id: u64) -> bool {
    let view = run.snapshot();
    let boundary = Boundary {
        erased_id: id(erased_id),
        ..read::boundary(&*view, orders()).expect("readable").expect("stored")
    };
    let group = consumer_group::group(&*view, orders(), &life.name).expect("readable").expect("stored");
    let progress = consumer_group::progress(&*view, life).expect("readable").expect("stored");
    consumer_group::may_have_lost(&*view, &boundary, group, &progress).expect("readable")
}

#[test]
fn an_unsettled_event_is_lost_from_its_expiry_until_the_floor_passes_it() {
    for level in [FEATURE_LEVEL_FAILOVER - 1, FEATURE_LEVEL_FAILOVER] {
        let mut run = Run::new();
        run.apply(&Command::RaiseFeatureLevel(RaiseFeatureLevel { level }));
        let (slow, fast) = (ordered(&mut run, "slow"), ordered(&mut run, "fast"));
        run.append(1, None);
        let event = run.append(1, Some(100))[0];
        run.settle(&fast, vec![ack(event)]);
        let losses = |run: &Run| [&slow, &fast].map(|life| has_lost(run, life, 0));
        assert_eq!(losses(&run), [false, false]);
        run.time_ms += 1_000;
        run.apply(&Command::Tick(Tick { time_ms: run.time_ms }));
        assert_eq!(losses(&run), [true, false]);
        run.apply(&Command::Sweep(Sweep { time_ms: run.time_ms }));
        assert_eq!(
            losses(&run),
            [level == FEATURE_LEVEL_FAILOVER, false],
            "earlier levels write what they did"
        );
        run.advance(&slow, None, event);
        assert_eq!(losses(&run), [false, false]);
    }
}

#[test]
fn an_erasure_and_a_restore_count_until_the_floor_passes_them() {
    let mut run = Run::new();
    let life = ordered(&mut run, "work");
    let event = run.append(1, None)[0];
    run.advance(&life, None, event);
    let erased_id = run.last_id() + 1;
    assert!(!has_lost(&run, &life, 0) && has_lost(&run, &life, erased_id));
    let mut restore = Batch::new();
    timeline::branch(&*run.snapshot(), &[1; 16], &mut restore).unwrap();
    run.replica.db.commit(restore, Durability::Buffered).unwrap();
    run.replica.forget();
    assert!(has_lost(&run, &life, 0));
    let event = run.append(1, None)[0];
    run.advance(&life, None, event);
    assert!(!has_lost(&run, &life, erased_id));
}

#[test]
fn many_expired_events_are_no_loss_of_a_group_that_has_passed_them() {
    let mut run = Run::new();
    let (slow, fast) = (ordered(&mut run, "slow"), ordered(&mut run, "fast"));
    let many = Vec::from_iter((0..42).flat_map(|_| run.append(100, Some(1_000))));
    let last = run.append(1, Some(2_000))[0];
    run.append(1, None);
    run.advance(&slow, None, many[many.len() - 1]);
    run.advance(&fast, None, last);
    run.apply(&Command::Tick(Tick { time_ms: run.time_ms + 3_000 }));
    assert_eq!([&slow, &fast].map(|life| has_lost(&run, life, 0)), [true, false]);
}
