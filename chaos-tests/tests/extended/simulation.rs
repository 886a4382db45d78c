//! The fixed set of seeds that every build runs, and the proof that a seed repeats.

use std::{collections::BTreeSet, time::Duration};

use tidemark_chaos_tests::{
    history::Held,
    simulation::{
        self, What,
        clocks::{Wrong, wrong_clocks, wrong_leader},
        leases::{Trouble, holder_in_trouble, takeovers},
        lost_leader::{leader_alone, leader_full},
    },
};
use tidemark_proto::{ApiError, UnknownCause, v1::GetClusterInfoResponse};

#[test]
fn the_same_seed_gives_the_same_trace() {
    // One with consumer groups, and one with tokens.
    [8, 9].into_iter().for_each(repeats);
}

#[track_caller]
fn repeats(seed: u64) {
    let run = || simulation::run(seed).expect("it holds");
    let (one, two) = (run(), run());
    let differs = one.steps.iter().zip(&two.steps).find(|(one, two)| one != two);
    assert_eq!(differs, None);
    assert_eq!(one.steps.len(), two.steps.len());
    assert_eq!(one.hash(), two.hash());
    assert_eq!(one.history, two.history);
}

#[test]
fn another_seed_gives_another_trace() {
    assert_ne!(simulation::run(7).unwrap().hash(), simulation::run(8).unwrap().hash());
}

/// Runs seeds of the fixed set; a set in which little happens would prove little.
#[track_caller]
fn hold_for(seeds: impl IntoIterator<Item = u64>) {
    let (mut acknowledged, mut unknown, mut elections, mut reads) = (0, 0, 0, 0);
    let (mut conditional, mut conflicts, mut racers) = (0, 0, 0);
    let (mut transfers, mut registrations) = (0, 0);
    let (mut told, mut streams) = (0, 0);
    let (mut happened, mut cancelled) = (0, 0);
    let (mut delivered, mut redelivered, mut parked, mut revoked) = (0, 0, 0, 0);
    for seed in seeds {
        let run = simulation::run(seed).unwrap_or_else(|failure| {
            panic!("seed {seed}: {failure}\nREPRODUCE: chaos sim --seeds {seed}..{}", seed + 1)
        });
        let summary = run.summary();
        acknowledged += summary.acknowledged;
        unknown += summary.unknown;
        elections += summary.elections;
        reads += summary.reads;
        conditional += summary.conditional;
        conflicts += summary.conflicts;
        racers += summary.racers;
        transfers += summary.transfers;
        registrations += summary.registrations;
        told += summary.told;
        streams += summary.streams;
        happened += summary.happened;
        cancelled += summary.cancelled;
        delivered += summary.delivered;
        redelivered += summary.redelivered;
        parked += summary.parked;
        revoked += run.history.token_uses.iter().filter(|used| used.is_refused).count();
    }
    assert!(acknowledged > 300, "{acknowledged} appends were acknowledged");
    assert!(unknown > 5, "{unknown} appends had an unknown outcome");
    assert!(elections > 20, "there were {elections} elections");
    assert!(reads > 100, "{reads} reads were answered");
    assert!(conditional > 100, "{conditional} saves with a context were acknowledged");
    assert!(conflicts > 100, "{conflicts} contexts did not hold");
    assert!(transfers > 20, "{transfers} transfers were made");
    assert!(registrations > 5, "{registrations} names were registered");
    assert!(told > 1_000, "subscribers were told of {told} events");
    assert!(streams > 100, "subscribers had {streams} streams");
    assert!(happened > 10, "{happened} events happened later than they were saved");
    assert!(cancelled > 0, "{cancelled} events were cancelled");
    assert!(delivered > 20, "consumer groups got {delivered} events");
    assert!(redelivered > 0, "{redelivered} of them had failed before");
    assert!(parked > 0, "{parked} events were parked");
    assert!(revoked > 3, "{revoked} saves were refused after a revocation");
    assert!(racers > 100, "{racers} saves took part in races");
}

// The fixed set, in parts that run side by side.

#[test]
fn the_invariants_hold_for_seeds_0_to_5() {
    hold_for(0..6);
}

#[test]
fn the_invariants_hold_for_seeds_6_to_11_and_26() {
    hold_for((6..12).chain([26]));
}

#[test]
fn the_invariants_hold_for_seeds_12_to_17() {
    hold_for(12..18);
}

#[test]
fn the_invariants_hold_for_seeds_18_to_23() {
    hold_for(18..24);
}

/// Another node takes over whatever the holder gets into, and what the holder still sends is refused.
#[track_caller]
fn stops_in(trouble: Trouble) {
    for seed in 0..5 {
        let run = holder_in_trouble(seed, trouble)
            .unwrap_or_else(|failure| panic!("{trouble:?}, seed {seed}: {failure}"));
        let epochs = |held: &[Held]| held.iter().map(|held| held.epoch).collect::<BTreeSet<_>>().len();
        assert!(!takeovers(&run.steps).is_empty(), "the duty was taken over");
        assert!(epochs(&run.history.served) > 1, "the name was taken over");
    }
}

#[test]
fn a_holder_that_is_cut_off_stops_before_others_take_over() {
    stops_in(Trouble::CutOff);
}

#[test]
fn a_holder_whose_clock_jumps_stops_before_others_take_over() {
    stops_in(Trouble::Clock);
}

#[test]
fn a_jump_of_the_leaders_clock_changes_no_lease() {
    stops_in(Trouble::LeaderClock);
}

#[test]
fn a_holder_that_is_paused_does_nothing_any_more_when_it_goes_on() {
    stops_in(Trouble::Pause);
}

#[test]
fn one_wrong_clock_changes_neither_order_nor_time() {
    for seed in 0..10 {
        let (run, info) =
            wrong_clocks(seed, Wrong::One).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
        let summary = run.summary();
        assert!(summary.elections >= 4, "{} leaderships in seed {seed}", summary.elections);
        assert!(summary.acknowledged > 20, "{} appends in seed {seed}", summary.acknowledged);
        assert!(run.history.clocks.len() > 100, "the clock hardly moved in seed {seed}");
        assert_eq!(far_off(&info).len(), 1, "{info:?}");
    }
}

#[test]
fn two_wrong_clocks_of_three_are_told_and_stop_nothing() {
    for seed in 0..10 {
        let (run, info) =
            wrong_clocks(seed, Wrong::Two).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
        let summary = run.summary();
        assert!(summary.acknowledged > 20, "{} appends in seed {seed}", summary.acknowledged);
        assert!(!far_off(&info).is_empty(), "{info:?}");
    }
}

#[test]
fn a_leader_with_a_wrong_clock_hands_over_as_soon_as_others_can_tell() {
    for seed in 0..5 {
        let replaced = wrong_leader(seed).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
        assert!(replaced.before_ms < -30_000, "it went on where the log ended: {replaced:?}");
        assert!(
            (-2_000..=500).contains(&replaced.after_ms),
            "the next one begins with the time: {replaced:?}"
        );
    }
}

/// A leader that was cut off kept its clients waiting until the network was repaired, and the other nodes kept waiting
/// for its answers to the saves that they had forwarded, even after it was replaced.
#[test]
fn a_leader_without_followers_sends_its_clients_away() {
    for seed in 0..5 {
        let alone = leader_alone(seed).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
        // It may be in the log of the next leader, or not.
        let cause = UnknownCause::LeadershipLost;
        assert_eq!(alone.first.0, Err(ApiError::OutcomeUnknown { cause }), "seed {seed}");
        assert!(alone.first.1 < Duration::from_secs(2), "seed {seed}: {alone:?}");
        assert_eq!(alone.second.0, Err(ApiError::NoQuorum), "seed {seed}");
        assert!(alone.second.1 < Duration::from_millis(100), "seed {seed}: {alone:?}");
        assert!(alone.last.0.is_ok(), "seed {seed}: {alone:?}");
        assert!(alone.last.1 < Duration::from_secs(2), "seed {seed}: {alone:?}");
        for (answer, took) in &alone.sent_on {
            assert_eq!(*answer, Err(ApiError::OutcomeUnknown { cause }), "seed {seed}");
            assert!(*took < Duration::from_secs(2), "seed {seed}: {alone:?}");
        }
    }
}

/// A leader whose disk was full kept its clients waiting and took ten seconds to stop.
#[test]
fn a_leader_whose_disk_is_full_makes_way_for_another() {
    for seed in 0..5 {
        let took = leader_full(seed).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
        assert!(took < Duration::from_secs(5), "seed {seed}: {took:?}");
    }
}

/// Followers refused consumers during the election, and their clients backed off for longer than it took.
#[test]
fn a_consumer_waits_at_a_follower_for_the_next_leader() {
    for seed in 0..3 {
        let responses = simulation::lost_leader::consumers_after_kill(seed).unwrap();
        assert!(matches!(responses[..], [Some(Ok(_)), Some(Ok(_))]), "seed {seed}: {responses:?}");
    }
}

/// Members that the cluster says have wrong clocks.
fn far_off(info: &GetClusterInfoResponse) -> Vec<u64> {
    let is_off = |ahead_ms: i64| ahead_ms.unsigned_abs() > info.max_clock_offset_ms;
    let off = info.members.iter().filter(|member| member.clock_offset_ms.is_some_and(is_off));
    off.map(|member| member.node_id).collect()
}

/// A node that joined or returned under load could receive snapshots forever: by the time it had installed one, the
/// leader had purged the entries after it.
#[test]
fn a_snapshot_that_takes_long_is_sent_once_although_saves_go_on() {
    assert_eq!(simulation::slow_snapshot(0).unwrap(), 1);
}

#[test]
fn a_follower_that_needs_purged_entries_catches_up_through_a_snapshot() {
    for seed in 0..3 {
        let (run, reached, first) = simulation::snapshot_catch_up(seed).unwrap();
        assert!(first > reached + 1, "the log still had what the follower missed");
        let blocks =
            run.steps.iter().filter(|step| matches!(step.what, What::Delivered { kind: "snapshot", .. }));
        assert!(blocks.count() > 3, "a snapshot of several messages was sent");
        assert!(run.summary().acknowledged > 100);
    }
}

#[test]
fn a_scrub_right_after_a_restart_purges_the_log() {
    simulation::run(2_000_293).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn restores_from_the_archive_equal_the_replicas_under_all_workloads() {
    let run = simulation::run_with_archive(3, 1).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(!run.history.archive.restores.is_empty());
}

#[test]
fn an_archive_survives_faults_and_take_overs_and_its_seeds_repeat() {
    let run =
        |seed| simulation::archive_alone(3, seed).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
    let runs = [0, 1, 2].map(run);
    let archives = || runs.iter().map(|run| &run.history.archive);
    assert!(archives().flat_map(|archive| &archive.restores).count() > 15);
    assert!(archives().flat_map(|archive| &archive.records).any(|record| record.timeline > 2));
    let again = run(1);
    assert_eq!(again.hash(), runs[1].hash());
    assert_eq!(again.history, runs[1].history);
}
