//! Scenarios in which disks stall or slow down.

use std::time::Duration;

use futures::future::join_all;
use tidemark_proto::v1::{ChangeMembersRequest, TransferLeadership, change_members_request::Change};
use tidemark_server::write_path::{UnstampedCommand, WriteRequest};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    cluster::{Cluster, NODES},
    lost_leader::{begin, save},
    network::Quality,
    node::{Crash, Running},
    run::{converge, in_simulated_time},
};

const LONG: Duration = Duration::from_secs(20);
const SLOW: Duration = Duration::from_millis(700);

pub(super) fn each_seed(scenario: impl AsyncFn(&Cluster, u64)) {
    for seed in 0..2 {
        let played = in_simulated_time(seed, async {
            let (cluster, leader) = begin(seed).await?;
            scenario(&cluster, leader).await;
            Ok(())
        });
        played.expect("the cluster works");
    }
}

pub(super) fn node(cluster: &Cluster, id: u64) -> Running {
    cluster.nodes[&id].running().expect("it runs")
}

/// Saves until one takes less than `quick`, moving on after each error as a client does.
pub(super) async fn time_until_saved(cluster: &Cluster, mut at: u64, quick: Duration) -> Duration {
    let began = Instant::now();
    while began.elapsed() < LONG {
        match save(cluster, at, "e").await {
            Ok((Ok(_), took)) if took < quick => break,
            Ok((Ok(_), _)) => {}
            Ok((Err(_), _)) | Err(_) => at = at % NODES + 1,
        }
        sleep(Duration::from_millis(50)).await;
    }
    began.elapsed()
}

#[test]
fn a_leader_with_a_stalled_or_slow_disk_hands_over_and_is_not_elected_until_it_recovers() {
    for delay in [LONG, SLOW] {
        each_seed(async |cluster, sick| {
            node(cluster, sick).executor.slow_disk(delay, LONG);
            let took = time_until_saved(cluster, sick, SLOW / 2).await;
            assert!(took < Duration::from_secs(5), "{delay:?}: {took:?}");
            let successor = cluster.leader().expect("one leads");
            let info = node(cluster, sick).api.cluster_info().await;
            assert!(
                info.members.iter().all(|member| member.disk_problem.is_empty() != (member.node_id == sick))
            );

            sleep(Duration::from_secs(3)).await;
            node(cluster, successor).raft.transfer_leader(sick).await;
            for _ in 0..50 {
                sleep(Duration::from_millis(100)).await;
                assert_ne!(cluster.leader(), Some(sick));
            }
            sleep(LONG / 2).await;
            assert!(save(cluster, sick, "after").await.expect("it responds").0.is_ok());
            converge(cluster).await.expect("it catches up");
            sleep(SLOW).await;
            assert_eq!(node(cluster, sick).raft.disk_problem(), None);
        });
    }
}

#[test]
fn a_transfer_avoids_an_unhealthy_disk_and_waits_for_one_that_has_just_recovered() {
    each_seed(async |cluster, leader| {
        let sick = leader % NODES + 1;
        let (term, recovery) = (node(cluster, leader).raft.status().term, Instant::now() + LONG);
        node(cluster, sick).executor.slow_disk(LONG, LONG);
        assert!(save(cluster, leader, "e").await.expect("it responds").0.is_ok());
        sleep(LONG / 4).await;
        let request =
            ChangeMembersRequest { change: Some(Change::Transfer(TransferLeadership { node_id: sick })) };
        let refused =
            node(cluster, leader).api.change_members(request, recovery).await.expect_err("it cannot lead");
        assert!(refused.to_string().contains("is unhealthy"), "{refused}");
        assert_eq!((cluster.leader(), node(cluster, leader).raft.status().term), (Some(leader), term));

        sleep_until(recovery).await;
        node(cluster, leader).raft.hand_over(sick, recovery + LONG).await.expect("it has recovered");
        sleep(SLOW).await;
        assert_eq!(cluster.leader(), Some(sick));
    });
}

#[test]
fn a_leader_stays_if_the_others_sync_too_slowly_to_take_over() {
    each_seed(async |cluster, leader| {
        let term = node(cluster, leader).raft.status().term;
        (1..=NODES).for_each(|id| node(cluster, id).executor.slow_disk(Duration::from_millis(250), 2 * LONG));
        assert!(save(cluster, leader, "before").await.expect("it responds").0.is_ok());
        node(cluster, leader).executor.slow_disk(5 * SLOW, 5 * SLOW);
        let took = time_until_saved(cluster, leader, 2 * SLOW).await;
        assert!(took < LONG / 2, "{took:?}");
        assert_eq!(node(cluster, leader).raft.status().term, term);
    });
}

#[test]
fn a_hung_leader_hands_over_although_the_latest_syncs_of_the_others_were_slow() {
    each_seed(async |cluster, leader| {
        (1..=NODES).for_each(|id| node(cluster, id).executor.slow_disk(Duration::from_millis(250), 3 * SLOW));
        node(cluster, leader).executor.slow_disk(LONG, LONG);
        let took = time_until_saved(cluster, leader, SLOW / 2).await;
        assert!(took < Duration::from_secs(8), "{took:?}");
    });
}

#[test]
fn equally_slow_disks_cause_no_election() {
    for delay_ms in [200, 700] {
        each_seed(async |cluster, leader| {
            let term = node(cluster, leader).raft.status().term;
            (1..=NODES).for_each(|id| {
                node(cluster, id).executor.slow_disk(Duration::from_millis(delay_ms), LONG / 2)
            });
            time_until_saved(cluster, leader, Duration::from_millis(100)).await;
            sleep(Duration::from_secs(5)).await;
            assert_eq!(node(cluster, leader).raft.status().term, term, "{delay_ms} ms");
        });
    }
}

#[test]
#[cfg(feature = "seeded-faults")]
#[should_panic(expected = "200 ms")]
fn a_leader_that_does_not_compare_its_disk_is_caught() {
    let _planted = tidemark_state_machine::seeded_faults::SeededFault::AnySlowDiskHandsOver.plant();
    equally_slow_disks_cause_no_election();
}

#[test]
fn a_steady_stream_of_commands_and_one_of_saves_do_not_starve_each_other() {
    const SYNC: Duration = Duration::from_millis(200);
    each_seed(async |cluster, leader| {
        (1..=NODES).for_each(|id| node(cluster, id).executor.slow_disk(SYNC, LONG));
        let until = Instant::now() + LONG / 2;
        let commands = (0..8).map(async |_| {
            while Instant::now() < until {
                let sweep = WriteRequest::Single(UnstampedCommand::Sweep);
                let swept = cluster.submit(leader, sweep, Instant::now() + 30 * SYNC).await;
                assert!(matches!(swept, Ok(Ok(_))), "{swept:?}");
            }
        });
        let saves = (0..16).map(async |_| {
            while Instant::now() < until {
                let (saved, took) = save(cluster, leader, "e").await.expect("it responds");
                assert!(saved.is_ok() && took < 6 * SYNC, "{saved:?} after {took:?}");
            }
        });
        tokio::join!(join_all(commands), join_all(saves));
    });
}

#[test]
fn a_slow_member_that_the_majority_needs_keeps_serving() {
    each_seed(async |cluster, slow| {
        node(cluster, slow).executor.slow_disk(SLOW / 2, 3 * LONG);
        time_until_saved(cluster, slow, SLOW / 4).await;
        let successor = cluster.leader().filter(|leader| *leader != slow).expect("it has handed over");
        // Only the slow member gets the last entry, so only it can be elected.
        cluster.network.cut((1..=NODES).filter(|id| *id != slow).map(|id| (successor, id)));
        time_until_saved(cluster, successor, LONG).await;
        cluster.nodes[&successor].crash(Crash::Kill);
        assert!(time_until_saved(cluster, slow, LONG).await < Duration::from_secs(15));
    });
}

#[test]
fn a_leader_is_elected_although_syncs_or_round_trips_outlast_the_heartbeat_interval() {
    let slow = Duration::from_millis(350);
    for (sync, round_trip) in [(slow, Duration::ZERO), (Duration::ZERO, slow)] {
        each_seed(async |cluster, leader| {
            let (delay_min, delay_max) = (round_trip / 2, round_trip / 2 + Quality::GOOD.delay_max);
            cluster.network.set_quality(Quality { delay_min, delay_max, ..Quality::GOOD });
            (1..=NODES).for_each(|id| node(cluster, id).executor.slow_disk(sync, 3 * LONG));
            cluster.nodes[&leader].crash(Crash::Kill);
            let took = time_until_saved(cluster, leader % NODES + 1, LONG).await;
            assert!(took < LONG / 2, "syncs of {sync:?}, round trips of {round_trip:?}: {took:?}");
        });
    }
}
