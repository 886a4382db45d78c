//! Which events a boundary gives up when its groups are done with them.

use tidemark_state_machine::{
    PositionReader,
    command::{ChangeGroups, CommitPositions, GroupChange, PositionCommit, UpdateGroup},
    counters::counters,
    read,
};

use super::*;

/// Events that one step removes at most.
const STEP_EVENTS_MAX: u64 = 512;

fn count(run: &Run) -> u64 {
    counters(&*run.snapshot(), orders()).expect("readable").events
}

fn is_removable(run: &Run) -> bool {
    let snapshot = run.snapshot();
    let boundary = read::boundary(&*snapshot, orders()).expect("readable").expect("it is there");
    consumer_group::removable(&*snapshot, &boundary).expect("readable").is_some()
}

#[test]
fn nothing_goes_without_a_group_and_the_slowest_holds_back_the_others() {
    let mut run = Run::new();
    let events = run.append(10, None);
    assert!(!is_removable(&run));
    assert_eq!(run.remove_settled(), RemoveSettledOutcome::Removed { more: false });
    assert_eq!(count(&run), 10);
    let (fast, slow) = (run.created(definition("fast")), run.created(definition("slow")));
    run.advance(&fast, None, events[9]);
    run.advance(&slow, None, events[3]);
    assert!(is_removable(&run));
    run.remove_settled();
    assert_eq!(count(&run), 6);
    assert!(!is_removable(&run));
    run.delete(&slow);
    run.remove_settled();
    assert_eq!(count(&run), 0);
    run.delete(&fast);
    run.append(1, None);
    run.remove_settled();
    assert_eq!(count(&run), 1, "there is no group any more");
}

#[test]
fn what_the_relay_has_not_published_stays() {
    let mut run = Run::new();
    let group = run.created(definition("billing"));
    let events = run.append(10, None);
    run.advance(&group, None, events[9]);
    let commit = PositionCommit {
        boundary: orders(),
        incarnation: id(1),
        reader: PositionReader::Relay,
        position: events[4],
        fence: None,
        action: Default::default(),
        health: Default::default(),
    };
    run.apply(&Command::CommitPositions(CommitPositions {
        time_ms: run.time_ms,
        archive: None,
        commits: vec![commit],
    }));
    run.remove_settled();
    assert_eq!(count(&run), 5);
}

#[test]
fn settled_events_go_in_bounded_steps_with_their_rows() {
    let mut run = Run::new();
    let group = run.created(definition("billing"));
    let events = run.append(1_200, Some(100_000));
    run.advance(&group, None, events[1_099]);
    let mut left = count(&run);
    while run.remove_settled() == (RemoveSettledOutcome::Removed { more: true }) {
        assert_eq!(left - count(&run), STEP_EVENTS_MAX);
        left = count(&run);
    }
    assert_eq!(count(&run), 100);
    let rows = run.replica.rows();
    let of = |tag| rows.iter().filter(|(key, _)| key[0] == tag).count();
    assert_eq!([of(tables::EVENTS), of(tables::EXPIRY), run.replica.living_index_entries().len()], [100; 3]);
    let boundary = read::boundary(&*run.snapshot(), orders()).expect("readable").expect("it is there");
    assert_eq!(boundary.removed_to, events[1_099]);
}

#[test]
fn a_boundary_that_keeps_everything_loses_nothing_and_neither_does_another_life() {
    for (retention, incarnation, expected) in [
        (Retention::Everything, 1, RemoveSettledOutcome::Removed { more: false }),
        (Retention::UntilSettled, 7, RemoveSettledOutcome::BoundaryGone),
    ] {
        let mut run = Run::keeping(retention);
        let group = run.created(definition("billing"));
        let events = run.append(10, None);
        run.advance(&group, None, events[9]);
        let (time_ms, incarnation) = (run.time_ms, id(incarnation));
        let remove = Trim { time_ms, boundary: orders(), incarnation, step: None };
        assert_eq!(run.apply(&Command::RemoveSettled(remove)), Outcome::RemoveSettled(expected));
        assert_eq!(count(&run), 10);
    }
}

#[test]
fn a_rewind_forgets_what_is_after_its_position_and_fences_late_commands() {
    let mut run = Run::new();
    let events = run.append(6, None);
    let old = run.created(definition("work"));
    let park =
        |position| Settlement { position, verdict: Verdict::Park { attempt: 1, reason: String::new() } };
    let retry = Settlement {
        position: events[4],
        verdict: Verdict::Nack { attempt: 1, retry_at_ms: 0, reason: String::new() },
    };
    run.settle(&old, vec![park(events[1]), park(events[2]), retry, park(events[5])]);
    run.advance(&old, None, events[3]);
    let update = UpdateGroup {
        time_ms: run.time_ms,
        group: old.clone(),
        definition: definition("work"),
        rewind_to: Some(events[1]),
        changes_query: false,
        skip_to: None,
    };
    run.apply(&Command::ChangeGroups(ChangeGroups {
        change: GroupChange::Update(Box::new(update)),
        incarnations: vec![id(1)],
    }));
    assert_eq!(run.advance(&old, None, events[3]), FloorOutcome::GroupGone);
    let new = GroupLife { revision: 1, ..old };
    let progress = consumer_group::progress(&*run.snapshot(), &new).unwrap().unwrap();
    assert_eq!((progress.floor, progress.settled, progress.retries, progress.parked), (events[1], 0, 0, 1));
    assert_eq!(run.settle(&new, events[2..].iter().copied().map(park).collect()), [SettleOutcome::Done; 4]);
}

#[test]
fn a_skip_forgets_the_retries_up_to_its_position_and_keeps_parked_events() {
    let mut run = Run::new();
    let events = run.append(6, None);
    let life = run.created(definition("work"));
    run.settle(&life, vec![nack(events[0], 1, 0), park(events[1], 1), ack(events[3]), nack(events[4], 1, 0)]);
    let group = consumer_group::group(&*run.snapshot(), orders(), "work").unwrap().unwrap();
    let boundary = read::boundary(&*run.snapshot(), orders()).unwrap().unwrap();
    let backlog = consumer_group::Backlog::of(&*run.snapshot(), group.clone()).unwrap().unwrap();
    let skipped =
        backlog.count_skipped(&*run.snapshot(), &boundary, events[3], &mut read::RowBudget(100)).unwrap();
    assert_eq!((skipped.events, skipped.is_exact), (2, true));

    let update = UpdateGroup { time_ms: run.time_ms, skip_to: Some(events[3]), ..UpdateGroup::of(&group) };
    let change = GroupChange::Update(Box::new(update));
    run.apply(&Command::ChangeGroups(ChangeGroups { change, incarnations: vec![id(1)] }));
    let progress = consumer_group::progress(&*run.snapshot(), &life).unwrap().unwrap();
    assert_eq!((progress.floor, progress.settled, progress.retries, progress.parked), (events[3], 0, 1, 1));
    assert_eq!(consumer_group::retries(&*run.snapshot(), &life).unwrap()[0].position, events[4]);
}
