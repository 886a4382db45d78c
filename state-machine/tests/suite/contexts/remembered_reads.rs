//! The same histories, with reads that stand in for the checks of their saves.

use proptest::prelude::*;
use tidemark_state_machine::{
    Observation, WriteContext,
    command::{AppendRequest, Due, EventToAppend},
    context::CheckedHistory,
    query::{Criterion, Operator, Query, Tag},
    read::{self, HistoryCheck, PreparedQuery, RememberedReads, Unlimited, check_history},
};
use tidemark_storage::{BoundaryHash, EventId, Position, Snapshot};

use super::{NAME, Run, Save, steps};
use crate::fixture::stored_json;

impl Run {
    /// Reads the queries of `save`, some of them in an older state, and gives the check that remembered reads allow. A query
    /// whose observation is made up is read only sometimes, so that it also meets the reads of other saves.
    pub(super) fn check_by_reads(&self, save: &Save, request: &AppendRequest) -> Option<CheckedHistory> {
        let remembered = self.remembered.as_ref()?;
        for (index, wish) in save.observations.iter().enumerate() {
            let age = save.age + index * (save.events.len() % 2);
            let state = &self.states[self.states.len().saturating_sub(1 + age)];
            if wish.honest || wish.named.is_some() {
                remember(remembered, &**state, &PreparedQuery::new(wish.query.clone()));
            }
        }
        remembered.take_check(request, 0, 0)
    }
}

fn remember(remembered: &RememberedReads, state: &dyn Snapshot, asked: &PreparedQuery) {
    let boundary = read::boundary_by_name(state, NAME).expect("readable").expect("created");
    let clock_ms = read::clock_ms(state).expect("readable");
    let found = read::latest_match(state, &boundary, asked, Position::NONE, clock_ms, &mut Unlimited)
        .expect("readable");
    remembered.remember(state, &boundary, asked, &found, clock_ms, 1).expect("readable");
}

proptest! {
    #![proptest_config(crate::property_cases::cases(300))]

    #[test]
    fn reads_in_place_of_checks_change_no_outcome(steps in steps(), width_ms in prop_oneof![Just(1u64), Just(1_000)]) {
        let mut run = Run::new(width_ms);
        run.remembered = Some(RememberedReads::default());
        steps.iter().for_each(|step| run.step(step));
    }
}

fn of_account(value: &str) -> Query {
    let tag = Tag { key: "account".into(), operator: Operator::Eq, value: value.into() };
    Query { criteria: vec![Criterion { tags: vec![tag] }] }
}

/// A save on the condition that nothing matches `query`.
fn save_if_new(query: &Query, incarnation: u64) -> AppendRequest {
    let event =
        EventToAppend { stored: stored_json("Opened", "{}", 0), due: Due::Now, ttl_ms: None, fire_if: None };
    AppendRequest {
        fence: None,
        boundary: BoundaryHash::of(NAME),
        incarnation: EventId::new(incarnation).expect("in range"),
        events: vec![event],
        idempotency: None,
        context: Some(WriteContext::new(vec![Observation {
            query: query.clone(),
            position: Position::NONE,
        }])),
        checked: None,
        tracking: None,
    }
}

#[test]
fn a_read_gives_the_check_of_its_view_once() {
    let (state, remembered, query) =
        (Run::new(1).warm.snapshot(), RememberedReads::default(), of_account("a"));
    remember(&remembered, &*state, &PreparedQuery::new(query.clone()));
    let request = save_if_new(&query, 1);
    let checked = check_history(&*state, &request, &mut Unlimited).unwrap();
    assert_eq!(remembered.take_check(&request, 0, 0).map(HistoryCheck::Holds), Some(checked));
    assert_eq!(remembered.take_check(&request, 0, 0), None);
}

/// An imported boundary has old ids, so apply would not see its events after the frontier of a read in its predecessor.
#[test]
fn a_read_says_nothing_about_another_incarnation() {
    let (state, remembered, query) =
        (Run::new(1).warm.snapshot(), RememberedReads::default(), of_account("a"));
    remember(&remembered, &*state, &PreparedQuery::new(query.clone()));
    assert_eq!(remembered.take_check(&save_if_new(&query, 2), 0, 0), None);
}

/// The slot of a query does not depend on its operators.
#[test]
fn a_read_says_nothing_about_another_query_with_its_slot() {
    let (state, remembered) = (Run::new(1).warm.snapshot(), RememberedReads::default());
    let mut query = of_account("a");
    remember(&remembered, &*state, &PreparedQuery::new(query.clone()));
    query.criteria[0].tags[0].operator = Operator::Ne;
    assert_eq!(remembered.take_check(&save_if_new(&query, 1), 0, 0), None);
}

/// Apply would have to look at all events since, also at scheduled ones, which come due without a new id.
#[test]
fn a_read_gets_too_old_by_events_and_by_time() {
    let (state, remembered) = (Run::new(1).warm.snapshot(), RememberedReads::default());
    let query = of_account("a");
    let (last_id, clock_ms) = (read::last_event_id(&*state).unwrap().get(), read::clock_ms(&*state).unwrap());
    for (newer_events, age_ms, is_used) in [(1_024, 1_000, true), (1_025, 0, false), (0, 1_001, false)] {
        remember(&remembered, &*state, &PreparedQuery::new(query.clone()));
        let checked =
            remembered.take_check(&save_if_new(&query, 1), last_id + newer_events, clock_ms + age_ms);
        assert_eq!(checked.is_some(), is_used, "{newer_events} events, {age_ms} ms");
    }
}

#[test]
fn reads_that_end_early_and_large_queries_are_not_remembered() {
    let (state, remembered) = (Run::new(1).warm.snapshot(), RememberedReads::default());
    let (small, large) = (of_account("a"), of_account(&"a".repeat(2_000)));
    remember(&remembered, &*state, &PreparedQuery::new(small.clone()).until(Some(Position::START)));
    remember(&remembered, &*state, &PreparedQuery::new(large.clone()));
    for query in [small, large] {
        assert_eq!(remembered.take_check(&save_if_new(&query, 1), 0, 0), None);
    }
}

#[cfg(feature = "seeded-faults")]
#[test]
fn each_seeded_fault_of_remembered_reads_is_found() {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use proptest::{strategy::ValueTree, test_runner::TestRunner};
    use tidemark_state_machine::seeded_faults::SeededFault::*;

    for fault in [ReadOfAnyPosition, ReadForgetsExpiry, ReadsOfSeveralViews] {
        let (_planted, mut runner) = (fault.plant(), TestRunner::deterministic());
        let is_written_against_the_facts = |_| {
            let steps = steps().new_tree(&mut runner).unwrap().current();
            let mut run = Run::new(1);
            run.remembered = Some(RememberedReads::default());
            let panic = catch_unwind(AssertUnwindSafe(|| steps.iter().for_each(|step| run.step(step)))).err();
            panic.is_some_and(|panic| {
                panic.downcast_ref::<String>().is_some_and(|text| text.starts_with("Written("))
            })
        };
        let found = (0..300).position(is_written_against_the_facts);
        println!("{fault:?} is found in history {found:?}");
        assert!(found.is_some(), "{fault:?} passed");
    }
    for (fault, test) in [
        (ReadOfAnyIncarnation, a_read_says_nothing_about_another_incarnation as fn()),
        (ReadOfAnyQuery, a_read_says_nothing_about_another_query_with_its_slot),
    ] {
        let _planted = fault.plant();
        assert!(catch_unwind(test).is_err(), "{fault:?} passed");
    }
}
