//! A killed leader once cost 1.7 s, its duties 14 s, and a read at a follower three round trips.

use std::time::Duration;

use tidemark_chaos_tests::simulation::lost_leader::failover::*;

#[test]
fn a_killed_leader_is_replaced_within_a_few_round_trips() {
    for (nodes, seed) in (0..8).flat_map(|seed| [(3, seed), (5, seed)]) {
        let pause = pause_after_kill(nodes, seed).unwrap();
        assert!(pause < Duration::from_millis(200), "{nodes} nodes, seed {seed}: {pause:?}");
    }
}

#[test]
fn a_minority_that_is_refused_causes_no_election() {
    assert_eq!([0, 1].map(|seed| elections_with_one_refused(seed).unwrap()), [0, 0]);
}

#[test]
fn only_fenced_duties_are_revoked() {
    for seed in 0..4 {
        let [fenced, other] =
            ["boundary-provisioning", "simulated"].map(|duty| lease_of_refusing_member(duty, seed).unwrap());
        assert!(
            fenced.as_millis() < 1_200 && other.as_millis() > 1_800,
            "seed {seed}: {fenced:?}, {other:?}"
        );
    }
}

#[test]
fn a_deposed_leader_confirms_no_read() {
    assert_eq!([3, 5].map(|nodes| deposed_leader_confirms(nodes, 0).unwrap()), [false; 2]);
}

#[test]
fn a_read_takes_one_round_trip_at_every_member() {
    let means = round_trips_per_read(0).unwrap();
    assert!(means.iter().all(|mean| (1.0..1.2).contains(mean)), "{means:?}");
}

#[test]
fn a_read_does_not_join_a_round_that_began_before_it() {
    assert_eq!(stale_barriers(0).unwrap(), 0);
}

#[cfg(feature = "seeded-faults")]
#[test]
fn each_broken_rule_is_found() {
    use tidemark_state_machine::seeded_faults::SeededFault::{self, *};

    let shows = |fault: SeededFault, is_wrong: fn(u64) -> bool| {
        let _planted = fault.plant();
        assert!((0..5).any(is_wrong), "{fault:?}");
    };
    shows(ElectsWithoutPreVote, |seed| elections_with_one_refused(seed).unwrap() > 0);
    shows(LeaseStaysCancelled, |seed| elections_with_one_refused(seed).unwrap() > 0);
    shows(AnyVoteConfirms, |seed| deposed_leader_confirms(3, seed).unwrap());
    shows(AskerIsQuorum, |seed| deposed_leader_confirms(5, seed).unwrap());
    shows(ReadJoinsRunningRound, |seed| stale_barriers(seed).unwrap() > 0);
}
