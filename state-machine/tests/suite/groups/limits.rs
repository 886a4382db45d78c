//! What a group refuses, and how much one command does at most.

use super::*;
use tidemark_state_machine::{
    GroupRejection,
    command::{ChangeGroups, GroupChange, TIME_MS_MAX},
    consumer_group::{
        GROUPS_MAX, PARKED_MAX, REASON_BYTES_MAX, SETTLED_MAX,
        definition::{GroupDefinitionError, Ordering, QUERY_BYTES_MAX},
    },
    query::{Criterion, Operator, Query, Tag},
};

/// Rows that one command may remove or join.
const STEP_ROWS_MAX: usize = 512;

const LAST: Position = Position { commit_position: i64::MAX, prepare_position: i64::MAX };

fn rows(run: &Run) -> usize {
    run.replica.rows().iter().filter(|(key, _)| key[0] == tables::CONSUMER_GROUPS).count()
}

#[test]
fn a_group_is_created_once_and_another_definition_is_refused() {
    let mut run = Run::new();
    let billing = run.created(definition("billing"));
    match run.create(definition("billing"), None) {
        CreateGroupOutcome::AlreadyExists(group) => assert_eq!(group.life, billing),
        other => panic!("{other:?}"),
    }
    let other = GroupDefinition { max_attempts: 1, ..definition("billing") };
    assert_eq!(run.create(other, None), CreateGroupOutcome::Rejected(GroupRejection::GroupExists));
    let nameless = CreateGroupOutcome::Rejected(GroupRejection::Definition(GroupDefinitionError::Name));
    assert_eq!(run.create(definition(""), None), nameless);
    let value = "x".repeat(QUERY_BYTES_MAX);
    let tag = Tag { key: "a".into(), operator: Operator::Eq, value };
    let query = Some(Query { criteria: vec![Criterion { tags: vec![tag] }] });
    let long = CreateGroupOutcome::Rejected(GroupRejection::Definition(GroupDefinitionError::Query));
    assert_eq!(run.create(GroupDefinition { query, ..definition("long") }, None), long);
}

#[test]
fn a_group_begins_at_the_frontier_or_at_a_place_before_it() {
    let mut run = Run::new();
    let events = run.append(2, None);
    let floor = |run: &Run, outcome: CreateGroupOutcome| match outcome {
        CreateGroupOutcome::Created(group) => {
            consumer_group::progress(&*run.snapshot(), &group.life).expect("readable").expect("alive").floor
        }
        other => panic!("{other:?}"),
    };
    let outcome = run.create(definition("new"), None);
    assert_eq!(floor(&run, outcome), run.frontier());
    let outcome = run.create(definition("old"), Some(events[0]));
    assert_eq!(floor(&run, outcome), events[0]);
    let frontier = place(run.frontier().commit_position, run.last_id() as i64 + 1);
    let beyond = place(frontier.commit_position, frontier.prepare_position + 1);
    let outcome = run.create(definition("ahead"), Some(beyond));
    assert_eq!(outcome, CreateGroupOutcome::Rejected(GroupRejection::Beyond { frontier }));
}

#[test]
fn nothing_is_settled_beyond_the_frontier() {
    let mut run = Run::new();
    let group = run.created(definition("billing"));
    let frontier = run.frontier();
    let beyond = place(frontier.commit_position, frontier.prepare_position + 1);
    let outcomes = run.settle(&group, vec![ack(beyond), ack(frontier)]);
    let refused = SettleOutcome::Rejected(SettleRejection::Beyond { frontier });
    assert_eq!(outcomes, [refused, SettleOutcome::EventGone]);
    assert_eq!(run.advance(&group, None, beyond), FloorOutcome::Beyond { frontier });
    assert_eq!(run.append(1, None), [beyond]);
    assert_eq!(run.settle(&group, vec![ack(beyond)]), [SettleOutcome::Done]);
}

#[test]
fn a_boundary_has_a_limited_number_of_groups_and_they_are_listed_in_pages() {
    let mut run = Run::new();
    for number in 0..GROUPS_MAX {
        run.created(definition(&format!("group {number:03}")));
    }
    let refused = CreateGroupOutcome::Rejected(GroupRejection::TooManyGroups);
    assert_eq!(run.create(definition("one more"), None), refused);
    let (mut names, mut from) = (Vec::new(), Some(String::new()));
    while let Some(at) = from {
        let page = consumer_group::groups(&*run.snapshot(), orders(), &at, 100).expect("readable");
        names.extend(page.groups.into_iter().map(|group| group.definition.name));
        from = page.next;
    }
    assert_eq!(names.len(), GROUPS_MAX);
    assert!(names.is_sorted());
}

#[test]
fn one_event_that_waits_does_not_let_settled_rows_pile_up() {
    let mut run = Run::new();
    let group = run.created(definition("billing"));
    let first = run.append(1, None)[0];
    assert_eq!(run.settle(&group, vec![nack(first, 1, TIME_MS_MAX)]), [SettleOutcome::Done]);
    for _ in 0..5 {
        // Every other event matches.
        let events = run.append(200, None);
        run.settle(&group, events.iter().step_by(2).copied().map(ack).collect());
        assert_eq!(run.advance(&group, None, events[199]), FloorOutcome::Unsettled { position: first });
        let floor = Position::START;
        assert_eq!(
            run.advance(&group, Some(first), events[199]),
            FloorOutcome::Advanced { floor, more: false }
        );
        let progress = consumer_group::progress(&*run.snapshot(), &group).expect("readable").expect("alive");
        assert_eq!((progress.floor, progress.settled, progress.retries), (floor, 1, 1));
    }
    let end = run.frontier();
    assert_eq!(run.settle(&group, vec![ack(first)]), [SettleOutcome::Done]);
    assert_eq!(run.advance(&group, None, first), FloorOutcome::Advanced { floor: end, more: false });
    assert_eq!(rows(&run), 2);
}

#[test]
fn floors_and_deletions_go_in_bounded_steps() {
    let mut run = Run::new();
    let group = run.created(definition("billing"));
    let events = run.append(3_000, None);
    let every_other = || events.iter().step_by(2).copied();
    run.settle(&group, every_other().map(ack).collect());
    let (mut steps, mut left) = (0, rows(&run));
    loop {
        let outcome = run.advance(&group, None, events[1_999]);
        let now = rows(&run);
        assert!(left - now <= STEP_ROWS_MAX, "one step joined {}", left - now);
        (steps, left) = (steps + 1, now);
        match outcome {
            FloorOutcome::Advanced { more: true, floor } => assert!(floor < events[1_999]),
            // The event at 2,000 begins right after, and it is settled.
            FloorOutcome::Advanced { more: false, floor } => break assert_eq!(floor, events[2_000]),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(steps, 2);
    assert_eq!(left, 2 + 499);
    // Ranges above the floor are joined in steps, too, and each step gets on.
    run.settle(
        &group,
        events[2_001..].iter().filter(|event| event.prepare_position % 2 == 1).copied().map(ack).collect(),
    );
    let events = run.append(1_300, None);
    run.settle(&group, events.iter().step_by(2).copied().map(ack).collect());
    let steps = (1..10).find(|_| {
        let outcome = run.advance(&group, Some(events[0]), events[1_299]);
        matches!(outcome, FloorOutcome::Advanced { more: false, .. })
    });
    assert_eq!(steps, Some(2));
    // Its name is free when the last row is gone, and until then nothing takes effect on it.
    run.settle(&group, vec![]);
    let events = run.append(1_300, None);
    run.settle(&group, events.iter().step_by(2).copied().map(ack).collect());
    let mut left = rows(&run);
    assert_eq!(run.delete(&group), DeleteGroupOutcome::Deleted { more: true });
    let gone = GroupSettlements { group: group.clone(), settlements: vec![ack(events[1])] };
    assert_eq!(run.settle_groups(vec![gone]), [GroupSettled::GroupGone]);
    assert_eq!(run.advance(&group, None, events[1]), FloorOutcome::GroupGone);
    assert_eq!(run.replay(&group, Position::START, LAST), ParkedOutcome::GroupGone);
    assert_eq!(run.purge(&group, Position::START, LAST), ParkedOutcome::GroupGone);
    let refused = CreateGroupOutcome::Rejected(GroupRejection::BeingDeleted);
    assert_eq!(run.create(definition("billing"), None), refused);
    loop {
        let now = rows(&run);
        assert!(left - now <= STEP_ROWS_MAX + 2, "one step removed {}", left - now);
        left = now;
        match run.delete(&group) {
            DeleteGroupOutcome::Deleted { more: true } => {}
            DeleteGroupOutcome::Deleted { more: false } => break,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(rows(&run), 0);
    assert_eq!(run.delete(&group), DeleteGroupOutcome::GroupGone);
}

#[test]
fn a_group_that_keeps_as_much_as_it_may_refuses_more_and_loses_nothing() {
    let mut run = Run::new();
    let group = run.created(GroupDefinition { max_attempts: 1, ..definition("billing") });
    let full = [SettleOutcome::Rejected(SettleRejection::Full)];
    let events = run.append(2 * SETTLED_MAX as usize + 4, None);
    let mut every_other = events.iter().step_by(2).copied();
    let parked: Vec<_> = every_other.by_ref().take(PARKED_MAX as usize).collect();
    let outcomes = run.settle(&group, parked.iter().map(|position| nack(*position, 1, 0)).collect());
    assert!(outcomes.iter().all(|outcome| *outcome == SettleOutcome::ParkedAfterLast));
    let next = every_other.next().expect("there are more");
    assert_eq!(run.settle(&group, vec![park(next, 1)]), full);
    assert_eq!(run.settle(&group, vec![nack(next, 1, 0)]), full);
    assert_eq!(run.settle(&group, vec![ack(next)]), [SettleOutcome::Done]);
    let rest = (SETTLED_MAX - PARKED_MAX - 1) as usize;
    let outcomes = run.settle(&group, every_other.by_ref().take(rest).map(ack).collect());
    assert!(outcomes.iter().all(|outcome| *outcome == SettleOutcome::Done));
    let next = every_other.next().expect("there are more");
    assert_eq!(run.settle(&group, vec![ack(next)]), full);
    let before = place(next.commit_position, next.prepare_position - 1);
    assert_eq!(run.advance(&group, Some(before), next), FloorOutcome::Full);
    assert!(matches!(run.advance(&group, None, events[10]), FloorOutcome::Advanced { more: false, .. }));
    assert_eq!(run.settle(&group, vec![ack(next)]), [SettleOutcome::Done]);
    // A purge goes in steps, too.
    let mut purged = 0;
    let mut first = Some(Position::START);
    while let Some(at) = first {
        let ParkedOutcome::Done { count, next } = run.purge(&group, at, LAST) else { panic!("it is alive") };
        assert!(count as usize <= STEP_ROWS_MAX);
        (purged, first) = (purged + count, next);
    }
    assert_eq!(purged, PARKED_MAX);
}

#[test]
fn a_long_reason_is_cut_between_characters() {
    let mut run = Run::new();
    let group = run.created(definition("billing"));
    let event = run.append(1, None)[0];
    let reason = format!("a{}", "ä".repeat(REASON_BYTES_MAX));
    run.settle(&group, vec![Settlement { position: event, verdict: Verdict::Park { attempt: 1, reason } }]);
    let page = consumer_group::parked(&*run.snapshot(), &group, Position::START, 1).expect("readable");
    let expected = format!("a{}", "ä".repeat((REASON_BYTES_MAX - 1) / 2));
    assert_eq!((page.parked[0].reason.as_str(), page.parked[0].parked_at_ms), (&expected[..], run.time_ms));
}

#[test]
fn an_ordered_group_settles_between_any_number_of_waiting_events_from_level_10_on() {
    let mut run = Run::new();
    let group = run
        .created(GroupDefinition { ordering: Ordering::ByKey("customer".into()), ..definition("billing") });
    let events = run.append(2 * SETTLED_MAX as usize + 1, None);
    let outcomes = run.settle(&group, events.iter().step_by(2).copied().map(ack).collect());
    assert_eq!(outcomes.last(), Some(&SettleOutcome::Rejected(SettleRejection::Full)));
    let groups = vec![GroupSettlements { group, settlements: vec![ack(events[events.len() - 1])] }];
    let change = GroupChange::Settle(Settle { time_ms: run.time_ms, groups });
    let outcome = run.apply(&Command::ChangeGroups(ChangeGroups { change, incarnations: vec![id(1)] }));
    assert_eq!(outcome, Outcome::Settle(vec![GroupSettled::Answered(vec![SettleOutcome::Done])]));
}
