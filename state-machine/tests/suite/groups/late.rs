//! Commands that come late: after their boundary was imported again, or after their event was parked.

use tidemark_state_machine::{
    command::{ChangeGroups, GroupChange},
    consumer_group::Unfinished,
};

use super::*;

/// An import keeps the names and epochs of groups, and commands named nothing else.
pub fn check_incarnations() {
    let mut run = Run::new();
    let group = run.created(definition("billing"));
    let events = run.append(3, None);
    run.settle(&group, vec![park(events[1], 1), park(events[2], 1)]);
    let time_ms = run.time_ms;
    let only = |event| ParkedRange { time_ms, group: group.clone(), first: event, last: event };
    let groups = vec![GroupSettlements { group: group.clone(), settlements: vec![ack(events[0])] }];
    let advances = vec![FloorAdvance { group: group.clone(), after: None, to: events[0] }];
    for change in [
        GroupChange::Settle(Settle { time_ms, groups }),
        GroupChange::Advance(AdvanceFloors { time_ms, advances }),
        GroupChange::Replay(only(events[1])),
        GroupChange::Purge(only(events[2])),
        GroupChange::Delete(DeleteGroup { time_ms, group: group.clone() }),
    ] {
        let within =
            |incarnations| Command::ChangeGroups(ChangeGroups { change: change.clone(), incarnations });
        let rows = |run: &Run| -> Vec<_> {
            run.replica.rows().into_iter().filter(|(key, _)| key[0] == tables::CONSUMER_GROUPS).collect()
        };
        let before = rows(&run);
        run.apply(&within(vec![id(7)]));
        assert_eq!(rows(&run), before, "another incarnation was changed by {change:?}");
        run.apply(&within(vec![id(1)]));
        assert_ne!(rows(&run), before, "{change:?} did nothing");
        assert!(Command::decode(within(Vec::new()).encode(0), 0).is_err());
    }
}

/// An acknowledgement of a parked event was confirmed as done, and the event stayed parked.
pub fn check_late_acknowledgement() {
    let mut run = Run::new();
    let group = run.created(definition("billing"));
    let event = run.append(1, None)[0];
    let state = |run: &Run| consumer_group::unfinished(&*run.snapshot(), &group, event).expect("readable");
    run.settle(&group, vec![park(event, 1), ack(event)]);
    assert_eq!(state(&run), Some(Unfinished::Parked), "a parked event counts as done");
    run.replay(&group, event, event);
    assert_eq!(state(&run), Some(Unfinished::Retrying));
    run.settle(&group, vec![ack(event)]);
    assert_eq!(state(&run), None);
}

#[test]
fn a_change_takes_effect_in_its_own_incarnation_only() {
    check_incarnations();
}

#[test]
fn a_parked_event_is_not_done_after_a_late_acknowledgement() {
    check_late_acknowledgement();
}
