//! The invariants find every rule of the write path that is broken on purpose, and say which promise it broke.
//!
//! Faults that need a context about delayed or expiring events, or their removal, are covered by the `seeded_faults`
//! tests of `state-machine`.

use tidemark_chaos_tests::simulation::{
    self, Failure, Run,
    clocks::{Wrong, wrong_clocks},
    failovers::{Setback, values_at_once},
    leases::{Trouble, holder_in_trouble},
};
use tidemark_state_machine::seeded_faults::SeededFault;

/// A fault that takes more seeds would pass unseen in every short run.
const SEEDS_MAX: u64 = 200;

/// Finds a seed in which `faults` violate one of `invariants`; a violation of others alone does not count. The search begins
/// with `first`, a seed that was found before: another one takes longer, and is as good.
#[track_caller]
fn caught(first: u64, faults: &[&str], invariants: &[&str]) {
    caught_by(simulation::run, first, faults, invariants);
}

/// The same with another simulation, for what takes luck in ordinary ones.
#[track_caller]
fn caught_by<T>(simulation: fn(u64) -> Result<T, Failure>, first: u64, faults: &[&str], invariants: &[&str]) {
    let named = |name: &&str| SeededFault::named(name).expect("there is a fault of this name").plant();
    let _planted: Vec<_> = faults.iter().map(named).collect();
    for seed in (first..SEEDS_MAX).chain(0..first) {
        match simulation(seed) {
            Err(Failure::Violated(violations))
                if violations.iter().any(|violation| invariants.contains(&violation.invariant)) =>
            {
                println!("found in seed {seed}; the search began with {first}");
                return;
            }
            Ok(_) | Err(Failure::Violated(_) | Failure::NotConverged(_) | Failure::Panicked(_)) => {}
        }
    }
    panic!("{faults:?} violated none of {invariants:?} in {SEEDS_MAX} seeds");
}

fn cut_off_holder(seed: u64) -> Result<Run, Failure> {
    holder_in_trouble(seed, Trouble::CutOff)
}

#[test]
fn a_missing_tail_check_lets_contexts_change() {
    caught(0, &["no-tail-check"], &["contexts_held"]);
}

#[test]
fn a_missing_tail_check_lets_two_racers_win() {
    caught(0, &["no-tail-check"], &["one_winner"]);
}

#[test]
fn a_missing_tail_check_makes_money() {
    caught(3, &["no-tail-check"], &["balances_continue"]);
}

#[test]
fn a_missing_tail_check_gives_one_name_to_two() {
    caught(3, &["no-tail-check"], &["one_registration"]);
}

#[test]
fn a_basis_that_ignores_expiry_lets_a_stale_decision_commit() {
    caught(2, &["basis-ignores-expiry"], &["views_current"]);
}

#[test]
fn a_basis_that_ignores_the_cut_lets_a_stale_decision_commit() {
    caught(2, &["basis-ignores-cut"], &["views_current"]);
}

#[test]
fn a_frontier_that_is_one_event_ahead_hides_that_event() {
    caught(74, &["frontier-late"], &["contexts_held"]);
}

#[test]
fn a_remembered_read_of_another_position_lets_contexts_change() {
    caught(14, &["read-of-any-position"], &["contexts_held"]);
}

#[test]
fn a_key_that_is_looked_up_last_makes_a_save_conflict_with_itself() {
    caught(1, &["key-after-observations"], &["rejected_absent"]);
}

#[test]
fn a_conflict_without_a_barrier_comes_from_a_state_that_is_too_old() {
    caught(12, &["conflict-without-barrier"], &["conflicts_true"]);
}

#[test]
fn a_revoked_duty_that_nothing_fences_has_two_holders() {
    caught(17, &["revokes-every-lease"], &["one_holder"]);
}

#[test]
fn repeats_that_do_not_wait_share_an_entry_with_their_first_attempt() {
    caught(3, &["repeats-overlap"], &["one_attempt_per_entry"]);
}

#[test]
fn requests_of_one_batch_that_do_not_see_each_other_both_win() {
    caught(0, &["batch-blind"], &["one_winner"]);
}

#[test]
fn a_window_without_its_newest_event_misses_what_changed_last() {
    caught(0, &["window-forgets-newest"], &["contexts_held"]);
}

#[test]
fn a_leader_that_applies_other_saves_than_it_logged_is_found() {
    let _planted = SeededFault::ProposalDiffers.plant();
    let failure = simulation::run(0).map(drop).expect_err("the forms of a batch are compared");
    assert!(failure.to_string().contains("other appends than it logged"), "{failure}");
}

#[test]
fn definitions_that_stay_in_memory_after_a_change_are_found() {
    let _planted = SeededFault::StaleDefinitions.plant();
    let failure = simulation::run(0).map(drop).expect_err("the rows are compared");
    assert!(failure.to_string().contains("a row in memory differs"), "{failure}");
}

#[test]
fn shortcuts_of_reads_that_differ_from_the_general_path_are_found() {
    for (fault, first, words) in [
        (SeededFault::StalePlanners, 0, "a decoded definition differs"),
        (SeededFault::CursorTakesAnyRow, 5, "the cursor differs from a lookup"),
        (SeededFault::AwaitsUnindexedValue, 1, "slept through a match"),
    ] {
        let _planted = fault.plant();
        let finds =
            |seed: &u64| simulation::run(*seed).is_err_and(|failure| failure.to_string().contains(words));
        println!("{fault:?} is found in seed {}", (first..SEEDS_MAX).find(finds).expect(words));
    }
}

#[test]
fn a_holder_that_believes_forever_acts_beside_the_next_one() {
    caught_by(cut_off_holder, 0, &["holder-believes-forever"], &["one_holder"]);
}

#[test]
fn a_holder_that_believes_by_its_wall_clock_acts_beside_the_next_one() {
    let simulation = |seed| holder_in_trouble(seed, Trouble::Clock);
    caught_by(simulation, 3, &["believes-wall-time"], &["one_holder"]);
}

#[test]
fn a_leader_that_stamps_wall_time_ends_leases_early() {
    let simulation = |seed| holder_in_trouble(seed, Trouble::LeaderClock);
    caught_by(simulation, 4, &["stamps-wall-time"], &["leases_run_their_time"]);
}

#[test]
fn lease_time_that_jumps_with_the_next_leader_ends_leases_early() {
    let simulation = |seed| holder_in_trouble(seed, Trouble::LeaderClock);
    caught_by(simulation, 0, &["lease-time-jumps"], &["leases_run_their_time"]);
}

/// A new leader once stamped nothing until the lease should have ended, and lease time stood still until then: in an idle
/// cluster the duty of a node that had died with its leadership was taken over after twice the time that leases run.
#[test]
fn a_new_leader_that_does_not_move_the_clock_lengthens_leases() {
    // It is measured directly, because some other entry usually moves the clock before a lease has grown beyond its bounds.
    let is_late =
        |seed| simulation::lost_leader::failover::clock_pause_after_handover(seed).unwrap().as_millis() > 50;
    assert!(!(0..8).any(is_late));
    let _planted = SeededFault::LeaseTimeSleeps.plant();
    assert!((0..8).any(is_late));
}

#[test]
fn a_leader_that_trusts_its_own_clock_moves_the_replicated_one() {
    let simulation = |seed| wrong_clocks(seed, Wrong::One).map(|(run, _)| run);
    caught_by(simulation, 0, &["trusts-own-clock"], &["clock_stays_right"]);
}

#[test]
fn what_a_paused_holder_still_sends_is_taken_without_a_fence() {
    let simulation = |seed| holder_in_trouble(seed, Trouble::Pause);
    caught_by(simulation, 4, &["no-fence"], &["fenced_effects"]);
}

#[test]
fn a_lease_that_is_granted_twice_has_two_holders() {
    caught(0, &["lease-granted-twice"], &["one_holder"]);
}

#[test]
fn a_lease_that_is_granted_twice_contradicts_its_holder() {
    caught(3, &["lease-granted-twice"], &["lease_linearizable"]);
}

#[test]
fn a_renewal_under_an_epoch_that_is_over_is_found() {
    caught(27, &["any-epoch-renews"], &["lease_linearizable"]);
}

#[test]
fn what_an_old_holder_still_sends_is_taken_without_a_fence() {
    caught(8, &["no-fence"], &["fenced_effects"]);
}

#[test]
fn data_that_is_not_removed_is_seen_in_the_next_life() {
    caught(1, &["erases-nothing"], &["lives_apart"]);
}

#[test]
fn a_cursor_that_is_one_event_ahead_leaves_that_event_out() {
    caught(0, &["cursor-ahead"], &["subscriptions_complete"]);
}

#[test]
fn a_read_without_a_barrier_misses_acknowledged_saves() {
    caught(5, &["stale-read"], &["linearizable_reads"]);
}

#[test]
fn a_subscription_without_a_barrier_calls_itself_caught_up_too_early() {
    caught(0, &["subscribes-without-barrier"], &["caught_up_is_fresh"]);
}

#[test]
fn a_subscription_whose_lease_is_over_is_served_beside_the_next_one() {
    caught_by(cut_off_holder, 0, &["serves-without-lease"], &["one_subscriber"]);
}

#[test]
fn an_event_that_is_shown_before_its_time_is_found() {
    caught(0, &["shows-ahead"], &["scheduled_happen_once"]);
}

#[test]
fn an_event_that_stays_where_it_was_moved_from_happens_twice() {
    caught(3, &["moves-copy"], &["scheduled_happen_once"]);
}

#[test]
fn a_cancellation_that_does_nothing_lets_the_event_happen() {
    caught(0, &["cancels-nothing"], &["cancelled_never_happen"]);
}

#[test]
fn an_expired_event_that_is_shown_is_found() {
    caught(0, &["shows-expired"], &["expired_unseen"]);
}

#[test]
fn an_acknowledgement_that_is_not_kept_is_found_by_the_next_leader() {
    caught(4, &["settled-forgotten"], &["settled_for_good"]);
}

#[test]
fn an_attempt_that_is_not_counted_is_made_again() {
    caught(0, &["attempts-not-counted"], &["attempts_counted"]);
}

#[test]
fn a_failure_that_is_said_twice_counts_twice_if_any_attempt_does() {
    caught(12, &["any-attempt-counts"], &["attempts_counted"]);
}

#[test]
fn events_of_one_value_that_are_with_several_consumers_come_out_of_order() {
    caught(0, &["keys-overlap"], &["keys_in_order"]);
}

#[test]
fn each_broken_rule_of_a_change_of_leader_gives_a_value_to_two_consumers() {
    let broken = &["one_consumer_per_key"];
    caught_by(|seed| values_at_once(seed, Setback::Kill), 0, &["no-doubts"], broken);
    caught_by(|seed| values_at_once(seed, Setback::FollowerKill), 0, &["cut-off-counts-as-left"], broken);
    caught_by(|seed| values_at_once(seed, Setback::Expiry), 0, &["losses-unnoticed"], broken);
    caught_by(|seed| values_at_once(seed, Setback::SlowHandover), 0, &["delivers-after-handover"], broken);
    caught_by(|seed| values_at_once(seed, Setback::AbandonedHandover), 0, &["handover-kept"], broken);
    caught_by(|seed| values_at_once(seed, Setback::Firewall), 27, &["extends-unconfirmed"], broken);
    caught_by(|seed| values_at_once(seed, Setback::Deposal), 0, &["delivers-later-terms"], broken);
}

#[test]
fn a_position_that_goes_back_is_not_kept() {
    caught(1, &["positions-go-back"], &["positions_are_kept"]);
}

#[test]
fn unchecked_ids_are_given_twice_after_a_wrong_start() {
    caught(2, &["ids-behind", "ids-unchecked"], &["positions_increase", "acknowledged_once"]);
}

#[test]
fn the_check_of_ids_in_apply_makes_a_wrong_start_harmless() {
    let _planted = SeededFault::IdsBehind.plant();
    for seed in 0..4 {
        if let Err(failure) = simulation::run(seed) {
            panic!("seed {seed}: {failure}");
        }
    }
}

#[test]
fn a_fault_is_gone_with_its_guard() {
    drop(SeededFault::NoTailCheck.plant());
    assert!(simulation::run(0).is_ok());
}

#[test]
fn a_trim_that_ignores_a_subscriber_passes_its_hold() {
    caught(1, &["trims-past-hold"], &["cut_within_bounds"]);
}

#[test]
fn a_reader_that_is_not_told_of_the_cut_misses_events() {
    caught(2, &["gap-untold"], &["no_silent_gap"]);
}

#[test]
fn an_after_that_ignores_the_cut_books_a_seat_twice() {
    caught(2, &["after-ignores-cut"], &["after_covers_removed"]);
}

#[test]
fn an_erasure_with_one_plan_misses_events() {
    caught(1, &["one-plan-only"], &["erased_is_gone"]);
}

#[test]
fn a_check_from_before_an_erasure_lets_a_save_through() {
    caught(1, &["erasure-unseen"], &["conditions_see_erasure"]);
}

#[test]
fn a_scrub_that_keeps_a_segment_leaves_old_entries() {
    caught(1, &["scrub-keeps-segment"], &["scrub_leaves_no_log"]);
}

#[test]
fn a_scrub_that_skips_its_replay_loses_entries() {
    caught(22, &["scrub-skips-replay"], &["replicas_equal"]);
}

#[test]
fn an_apply_that_validates_rejects_what_a_node_has_accepted() {
    caught(4, &["apply-validates"], &["apply_never_validates"]);
}

#[test]
fn a_node_with_earlier_schemas_lets_an_old_release_append() {
    caught(4, &["any-schemas-count"], &["current_schemas_judge"]);
}

#[test]
fn a_refusal_without_the_key_denies_a_stored_append() {
    caught(4, &["schemas-before-key"], &["repeats_outlast_schemas"]);
}

fn archive(seed: u64) -> Result<Run, Failure> {
    simulation::archive_alone(3, seed)
}

#[test]
fn a_writer_that_ships_unapplied_entries_is_found() {
    caught_by(archive, 0, &["ships-unapplied"], &["only_applied_shipped"]);
}

#[test]
fn a_writer_without_conditional_puts_replaces_a_rivals_record() {
    caught_by(archive, 25, &["overwrites-record"], &["records_never_replaced"]);
}

#[test]
fn a_writer_that_ignores_a_collision_breaks_the_chain() {
    caught_by(archive, 15, &["collision-is-success"], &["records_form_a_chain"]);
}

#[test]
fn a_writer_that_deletes_too_much_loses_restore_points() {
    caught_by(archive, 1, &["deletes-unretired"], &["only_retired_deleted"]);
}

#[test]
fn a_member_that_purges_unshipped_entries_is_found() {
    caught_by(archive, 16, &["purges-unshipped"], &["unshipped_are_held"]);
}

#[test]
fn a_restore_that_skips_a_record_has_another_digest() {
    caught_by(archive, 0, &["skips-record"], &["restores_exact_or_fail"]);
}

#[test]
fn a_flush_that_trusts_the_writer_vouches_for_a_missing_object() {
    caught_by(archive, 6, &["flush-trusts-writer"], &["restorable_restores"]);
}

#[test]
fn a_repair_that_reuses_parts_inherits_their_damage() {
    caught_by(archive, 10, &["repair-reuses-parts"], &["restorable_restores"]);
}
