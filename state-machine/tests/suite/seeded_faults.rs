//! The properties of conditional saves find every rule of apply and of the history check that is broken on purpose:
//! here, events have delays and lifetimes, too.

use std::panic::{AssertUnwindSafe, catch_unwind};

use proptest::{
    strategy::{Strategy, ValueTree},
    test_runner::TestRunner,
};
use tidemark_state_machine::{
    AppendOutcome, Command, Outcome,
    boundary::BoundaryDefinition,
    command::{AppendBatch, AppendRequest, Due, EventToAppend},
    seeded_faults::SeededFault,
};
use tidemark_storage::{BoundaryHash, EventId};

use crate::{
    conditional,
    contexts::{Run, steps},
    fixture::{Replica, stored},
    groups, history, leases, positions, properties,
};

/// A fault that takes more histories would pass unseen in the ordinary run of the property.
const HISTORIES_MAX: usize = 200;

/// What the first history with such evidence says whose outcomes are not those of one save after another.
fn difference(evidence: &str) -> Option<String> {
    difference_after(&[], evidence)
}

fn difference_after(first: &[crate::contexts::Step], evidence: &str) -> Option<String> {
    let mut runner = TestRunner::deterministic();
    (0..HISTORIES_MAX).find_map(|count| {
        let steps = steps().new_tree(&mut runner).expect("generated").current();
        let history = || {
            let mut run = Run::new([1, 10, 1_000][count % 3]);
            first.iter().chain(&steps).for_each(|step| run.step(step));
        };
        let panic = catch_unwind(AssertUnwindSafe(history)).err()?;
        let found = panic
            .downcast_ref::<String>()
            .cloned()
            .unwrap_or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string).unwrap_or_default());
        Some(found).filter(|found| found.contains(evidence))
    })
}

/// The property in `contexts` is what finds the fault of this name, and says `evidence`.
#[track_caller]
fn caught(name: &str, evidence: &str) {
    let _planted = SeededFault::named(name).expect("there is a fault of this name").plant();
    assert!(difference(evidence).is_some(), "{name} passed {HISTORIES_MAX} histories");
}

/// What the reference says to a save that was accepted on facts that did not hold.
const WRITTEN_AGAINST_THE_FACTS: &str = "Written(WrittenEvents";

#[test]
fn without_a_fault_no_history_differs() {
    assert_eq!(difference(""), None);
}

#[test]
fn a_missing_tail_check_is_found() {
    caught("no-tail-check", WRITTEN_AGAINST_THE_FACTS);
}

#[test]
fn a_tail_check_that_ignores_what_the_entry_makes_due_is_found() {
    caught("tail-ignores-due", WRITTEN_AGAINST_THE_FACTS);
}

#[test]
fn a_frontier_that_is_one_event_ahead_is_found() {
    caught("frontier-late", WRITTEN_AGAINST_THE_FACTS);
}

#[test]
fn an_expiry_that_is_not_carried_is_found() {
    caught("expiry-not-carried", WRITTEN_AGAINST_THE_FACTS);
}

#[test]
fn requests_that_do_not_see_each_other_are_found() {
    caught("batch-blind", WRITTEN_AGAINST_THE_FACTS);
}

#[test]
fn a_window_without_its_newest_event_is_found() {
    caught("window-forgets-newest", WRITTEN_AGAINST_THE_FACTS);
}

#[test]
fn a_forward_seek_that_skips_a_list_or_the_observed_event_is_found() {
    for name in ["first-list-only", "observed-unverified"] {
        caught(name, "a shortcut differs from the search");
    }
}

#[test]
fn recent_values_that_answer_for_events_they_have_not_seen_are_found() {
    for name in ["recent-values-ignore-start", "recent-values-ignore-new-index", "recent-values-ignore-due"] {
        let _planted = SeededFault::named(name).expect("there is a fault of this name").plant();
        let panic = catch_unwind(crate::contexts::a_match_that_recent_values_lack_is_still_a_conflict)
            .expect_err(name);
        assert!(
            panic.downcast_ref::<String>().is_some_and(|found| found.contains("missed a match")),
            "{name}"
        );
    }
}

#[test]
fn a_list_that_is_wrongly_taken_for_exact_is_found() {
    caught("any-list-is-exact", "an exact list names an event that does not match");
}

#[test]
fn a_boundary_whose_history_was_cut_takes_no_shortcut() {
    let _planted = [
        SeededFault::FirstListOnly,
        SeededFault::ObservedUnverified,
        SeededFault::AnyListIsExact,
        SeededFault::RecentValuesIgnoreStart,
        SeededFault::RecentValuesIgnoreNewIndex,
        SeededFault::RecentValuesIgnoreDue,
    ]
    .map(SeededFault::plant);
    assert_eq!(difference_after(&crate::contexts::cut_history(), ""), None);
}

#[test]
fn a_clock_that_moves_after_the_requests_is_found() {
    caught("clock-after-requests", "");
}

/// Whether the model of leases finds the fault of this name.
#[track_caller]
fn caught_by_leases(name: &str) {
    let _planted = SeededFault::named(name).expect("there is a fault of this name").plant();
    let mut runner = TestRunner::deterministic();
    let differs = (0..HISTORIES_MAX).any(|_| {
        let steps = leases::steps().new_tree(&mut runner).expect("generated").current();
        let history = || {
            let mut run = leases::Run::new();
            steps.iter().for_each(|step| run.step(step));
        };
        catch_unwind(AssertUnwindSafe(history)).is_err()
    });
    assert!(differs, "{name} passed {HISTORIES_MAX} histories");
}

#[test]
fn a_lease_that_is_granted_twice_is_found() {
    caught_by_leases("lease-granted-twice");
}

#[test]
fn a_renewal_under_another_epoch_is_found() {
    caught_by_leases("any-epoch-renews");
}

#[test]
fn a_save_whose_fence_is_not_checked_is_found() {
    caught_by_leases("no-fence");
}

#[test]
fn a_failover_that_shortens_leases_is_found() {
    caught_by_leases("lease-time-jumps");
}

#[test]
fn a_position_that_goes_back_is_found() {
    let _planted = SeededFault::PositionsGoBack.plant();
    let mut runner = TestRunner::deterministic();
    let differs = (0..HISTORIES_MAX).any(|_| {
        let steps = positions::steps().new_tree(&mut runner).expect("generated").current();
        catch_unwind(AssertUnwindSafe(|| positions::check(&steps))).is_err()
    });
    assert!(differs, "positions-go-back passed {HISTORIES_MAX} histories");
}

/// Whether the model of consumer groups finds the fault of this name.
#[track_caller]
fn caught_by_groups(name: &str) {
    let _planted = SeededFault::named(name).expect("there is a fault of this name").plant();
    let mut runner = TestRunner::deterministic();
    let differs = (0..HISTORIES_MAX).any(|_| {
        let steps = groups::steps().new_tree(&mut runner).expect("generated").current();
        catch_unwind(AssertUnwindSafe(|| groups::check(&steps))).is_err()
    });
    assert!(differs, "{name} passed {HISTORIES_MAX} histories");
}

#[test]
fn an_acknowledgement_that_is_not_kept_is_found() {
    caught_by_groups("settled-forgotten");
}

#[test]
fn an_attempt_that_is_not_counted_is_found() {
    caught_by_groups("attempts-not-counted");
}

#[test]
fn a_settlement_of_another_attempt_is_found() {
    caught_by_groups("any-attempt-counts");
}

#[test]
fn a_floor_that_passes_what_waits_is_found() {
    caught_by_groups("floor-passes-unsettled");
}

#[test]
fn an_event_that_goes_although_a_group_has_it_parked_is_found() {
    caught_by_groups("removes-parked");
}

#[test]
fn a_removal_that_the_tail_check_does_not_see_is_found() {
    caught("removal-unseen", WRITTEN_AGAINST_THE_FACTS);
}

/// Whether the model of conditional events finds the fault of this name, and says `evidence`.
#[track_caller]
fn caught_by_conditional(name: &str, evidence: &str) {
    let _planted = SeededFault::named(name).expect("there is a fault of this name").plant();
    let mut runner = TestRunner::deterministic();
    let differs = (0..HISTORIES_MAX).any(|count| {
        let steps = conditional::steps().new_tree(&mut runner).expect("generated").current();
        let history = || conditional::check(&steps, [1, 10][count % 2]);
        let Err(panic) = catch_unwind(AssertUnwindSafe(history)) else { return false };
        panic.downcast_ref::<String>().is_some_and(|found| found.contains(evidence))
    });
    assert!(differs, "{name} passed {HISTORIES_MAX} histories");
}

#[test]
fn a_conditional_event_that_happens_without_a_look_at_the_tail_is_found() {
    caught_by_conditional("no-tail-check", "it happened although its facts do not hold");
}

#[test]
fn a_conditional_event_that_happens_before_its_time_is_found() {
    caught_by_conditional("fires-early", "it is decided, or it is not time yet");
}

#[test]
fn a_conditional_event_that_happens_twice_is_found() {
    caught_by_conditional("fires-again", "it is decided, or it is not time yet");
}

#[test]
fn a_conditional_event_that_is_dropped_on_the_word_of_a_leader_is_found() {
    caught_by_conditional("drops-unverified", "it was dropped although its facts hold");
}

/// Whether the naive reference of histories finds the fault of this name.
#[track_caller]
fn caught_by_reference(name: &str) {
    let _planted = SeededFault::named(name).expect("there is a fault of this name").plant();
    let mut runner = TestRunner::deterministic();
    let differs = (0..HISTORIES_MAX).any(|_| {
        let steps = history::steps().new_tree(&mut runner).expect("generated").current();
        catch_unwind(AssertUnwindSafe(|| properties::compare(&steps))).is_err()
    });
    assert!(differs, "{name} passed {HISTORIES_MAX} histories");
}

#[test]
fn what_is_shown_before_its_time_is_found() {
    caught_by_reference("shows-ahead");
}

#[test]
fn an_event_shown_after_its_expiry_is_found() {
    caught_by_reference("shows-expired");
}

#[test]
fn a_cancellation_of_what_has_happened_is_found() {
    caught_by_reference("cancels-happened");
}

#[test]
fn a_cancellation_that_is_not_done_is_found() {
    caught_by_reference("cancels-nothing");
}

#[test]
fn an_event_that_is_moved_and_stays_is_found() {
    caught_by_reference("moves-copy");
}

#[test]
fn what_is_removed_before_it_expires_is_found() {
    caught_by_reference("sweeps-ahead");
}

#[test]
fn a_catalog_that_takes_any_change_is_found() {
    let _planted = SeededFault::CatalogUnchecked.plant();
    let found = catch_unwind(AssertUnwindSafe(crate::catalog::check_every_change)).is_err();
    assert!(found, "catalog-unchecked passed");
}

/// The outcome of an entry that begins with an id that is taken.
fn entry_with_taken_ids() -> Outcome {
    let id = |id| EventId::new(id).expect("in range");
    let definition = BoundaryDefinition { name: "orders".into(), ..BoundaryDefinition::default() };
    let mut replica = Replica::new();
    replica.install(100, id(1), definition);
    let request = AppendRequest {
        boundary: BoundaryHash::of("orders"),
        incarnation: id(1),
        events: vec![EventToAppend { stored: stored("a", 0), due: Due::Now, ttl_ms: None, fire_if: None }],
        idempotency: None,
        context: None,
        checked: None,
        tracking: None,
        fence: None,
    };
    let batch = AppendBatch { time_ms: 100, first_event_id: id(2), requests: vec![request] };
    replica.apply(&Command::AppendBatch(batch.clone()));
    replica.apply(&Command::AppendBatch(batch))
}

#[test]
fn unchecked_ids_are_given_twice() {
    assert!(matches!(entry_with_taken_ids(), Outcome::StaleBatch { .. }));
    let _planted = SeededFault::IdsUnchecked.plant();
    let Outcome::AppendBatch(outcomes) = entry_with_taken_ids() else { panic!("the batch was applied") };
    assert!(matches!(outcomes[..], [AppendOutcome::Written(_)]), "an event was overwritten: {outcomes:?}");
}

#[test]
#[should_panic(expected = "another incarnation was changed")]
fn a_group_that_is_known_by_its_epoch_alone_is_found() {
    let _planted = SeededFault::GroupsByEpochAlone.plant();
    groups::late::check_incarnations();
}

#[test]
#[should_panic(expected = "a parked event counts as done")]
fn a_late_acknowledgement_that_is_confirmed_is_found() {
    let _planted = SeededFault::LateAckConfirmed.plant();
    groups::late::check_late_acknowledgement();
}
