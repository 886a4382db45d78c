//! Ordered groups hold back the values that a consumer may still have, and no others.

use tidemark_chaos_tests::simulation::failovers::{Setback, values_at_once};

#[track_caller]
fn deliver_at_once(setbacks: &[Setback], values: &[&str]) {
    for (setback, seed) in setbacks.iter().zip([0, 9].into_iter().cycle()) {
        let delivered = values_at_once(seed, *setback)
            .unwrap_or_else(|failure| panic!("{setback:?}, seed {seed}: {failure}"));
        assert_eq!(delivered, values, "{setback:?}, seed {seed}");
    }
}

#[test]
fn after_a_failure_only_values_with_unsettled_events_wait() {
    deliver_at_once(
        &[
            Setback::Kill,
            Setback::KillAfterDelay,
            Setback::LowerTimeout,
            Setback::CutOff,
            Setback::Firewall,
            Setback::Deposal,
            Setback::KillAndHandover,
            Setback::AbandonedHandover,
        ],
        &["new"],
    );
}

#[test]
fn after_a_planned_change_only_values_in_progress_wait() {
    deliver_at_once(&[Setback::Handovers, Setback::SlowHandover, Setback::Drain], &["backlog", "new"]);
}

#[test]
fn after_the_loss_of_a_follower_only_values_in_progress_wait() {
    deliver_at_once(
        &[Setback::FollowerKill, Setback::FollowerCutOff, Setback::FollowerFreeze],
        &["backlog", "new"],
    );
}

#[test]
fn all_values_wait_for_an_event_that_is_no_longer_found() {
    deliver_at_once(&[Setback::Expiry, Setback::LateExpiry, Setback::Skip], &[]);
}
