//! Whole histories: a fixed set of seeds, and seeded faults that each rule must find.

use tidemark_chaos_tests::{
    simulation::histories::{run, run_on_two_sites},
    whole_history::Meetings,
};

#[test]
fn the_rules_hold_where_each_pair_of_features_meets() {
    let mut meetings = Meetings::default();
    for seed in 0..100 {
        meetings.add(&run(seed).verdict.unwrap_or_else(|failure| {
            panic!("{failure}\nREPRODUCE: chaos histories --record --seeds {seed}..{}", seed + 1)
        }));
        if seed >= 20 && meetings.unmet().is_empty() {
            return;
        }
    }
    panic!("these never met: {:?}", meetings.unmet());
}

/// A restore is the only step that leaves the simulation.
#[test]
fn a_history_with_a_restore_and_a_snapshot_repeats() {
    let has_both = |record: String| record.contains("Restored") && record.contains("Touched(Snapshots)");
    let (seed, first) = (17..200)
        .map(|seed| (seed, run(seed)))
        .find(|(_, first)| has_both(first.record.to_string()))
        .unwrap();
    println!("found in seed {seed}");
    let again = run(seed);
    assert_eq!(first.record.to_string(), again.record.to_string());
    assert_eq!(first.trace, again.trace);
}

#[test]
fn the_rules_hold_on_two_sites_and_a_promotion_repeats() {
    // Together these seeds have each kind of move, a warning, three nodes, and a standby that falls back behind damage.
    // In the last one, the operator gives the configuration of a lost site that was itself promoted.
    let outcomes = [23, 6, 17, 820_187, 11_910_006].map(|seed| (seed, run_on_two_sites(seed)));
    for (seed, outcome) in &outcomes {
        if let Err(failure) = &outcome.verdict {
            panic!("{failure}\nREPRODUCE: chaos histories --two-sites --record --seeds {seed}..{}", seed + 1);
        }
    }
    let (seed, first) =
        outcomes.iter().find(|(_, first)| first.record.to_string().contains("Promoted")).unwrap();
    let again = run_on_two_sites(*seed);
    assert_eq!(first.record.to_string(), again.record.to_string());
    assert_eq!(first.trace, again.trace);
}

#[cfg(feature = "seeded-faults")]
mod seeded_faults {
    use tidemark_chaos_tests::simulation::{Failure, histories::Outcome};
    use tidemark_state_machine::seeded_faults::SeededFault;

    use super::{run, run_on_two_sites};

    #[track_caller]
    fn caught(first: u64, fault: SeededFault, rule: &str) {
        caught_by(run, first, fault, rule);
    }

    /// The search begins with `first`, the seed that found the fault last.
    #[track_caller]
    fn caught_by(run: fn(u64) -> Outcome, first: u64, fault: SeededFault, rule: &str) {
        let violates = |failure: &Failure| matches!(failure, Failure::Violated(all) if all.iter().any(|one| one.invariant == rule));
        fails_as(run, first, fault, violates);
    }

    #[track_caller]
    fn fails_as(
        run: fn(u64) -> Outcome,
        first: u64,
        fault: SeededFault,
        is_expected: impl Fn(&Failure) -> bool,
    ) {
        let finds = |seed: &u64| {
            let _planted = fault.plant();
            run(*seed).verdict.is_err_and(|failure| is_expected(&failure))
        };
        let seed = (first..200).chain(0..first).find(finds).expect("a seed fails as expected");
        println!("{fault:?} is found in seed {seed}; the search began with {first}");
        run(seed).verdict.expect("the seed is clean without the fault");
    }

    #[test]
    fn a_preview_without_scheduled_events_announces_too_few() {
        caught(68, SeededFault::PreviewSkipsScheduled, "losses_announced");
    }

    #[test]
    fn a_trim_past_a_hold_loses_events() {
        caught(1, SeededFault::TrimsPastHold, "losses_announced");
    }

    #[test]
    fn an_erasure_that_ignores_renames_leaves_addresses() {
        caught(6, SeededFault::ErasureIgnoresRenames, "values_confined");
    }

    #[test]
    fn copies_that_an_erasure_or_a_removal_leaves_in_an_index_are_found() {
        for (first, fault) in [(2, SeededFault::ErasureKeepsCopy), (14, SeededFault::CopyOutlivesEvent)] {
            fails_as(run, first, fault, |failure| {
                let text = failure.to_string();
                text.contains("values_confined") || text.contains("differs from")
            });
        }
    }

    #[test]
    fn a_scrub_that_keeps_a_segment_leaves_addresses() {
        caught(2, SeededFault::ScrubKeepsSegment, "values_confined");
    }

    #[test]
    fn a_cursor_that_outlives_its_database_leaves_index_entries() {
        let has_orphans = |failure: &Failure| failure.to_string().contains("no_orphans");
        fails_as(run, 67, SeededFault::CursorOutlivesDatabase, has_orphans);
    }

    #[test]
    fn a_job_that_outlives_its_transfer_stops_the_receiver() {
        let has_stopped = |failure: &Failure| failure.to_string().contains("stopped by itself");
        fails_as(run, 126, SeededFault::JobOutlivesTransfer, has_stopped);
    }

    #[test]
    fn a_grant_for_any_boundary_shows_addresses() {
        caught(1, SeededFault::RightsOfAnyBoundary, "values_confined");
    }

    #[test]
    fn conditions_that_ignore_renames_let_an_order_be_paid_twice() {
        caught(68, SeededFault::ConditionsIgnoreRenames, "rules_hold");
    }

    #[test]
    fn a_token_that_outlasts_an_erasure_lets_a_stale_decision_commit() {
        caught(2, SeededFault::BasisIgnoresErasure, "views_current");
    }

    #[test]
    fn a_token_of_another_boundary_lets_a_stale_decision_commit() {
        caught(8, SeededFault::BasisIgnoresIncarnation, "views_current");
    }

    #[test]
    fn a_token_that_outlasts_a_restore_lets_a_stale_decision_commit() {
        caught(13, SeededFault::BasisIgnoresCluster, "views_current");
    }

    #[test]
    fn a_guard_that_drops_the_basis_lets_a_stale_decision_commit() {
        caught(2, SeededFault::GuardDropsBasis, "views_current");
    }

    #[test]
    fn a_replaced_site_that_serves_in_doubt_acknowledges_writes() {
        caught_by(run_on_two_sites, 23, SeededFault::ServesInDoubt, "replaced_site_stops");
    }

    #[test]
    fn an_unchecked_promotion_leaves_no_site() {
        caught_by(run_on_two_sites, 3, SeededFault::PromotesUnchecked, "promoted_site_serves");
    }

    #[test]
    fn a_take_over_that_ignores_erasures_undoes_one() {
        caught_by(run_on_two_sites, 31, SeededFault::TakeOverIgnoresErasures, "erasures_last");
    }
}
