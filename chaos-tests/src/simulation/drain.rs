//! Scenarios in which the leader is lost while members are drained or stop.

use std::time::Duration;

use tokio::time::sleep;

use super::{
    cluster::NODES,
    lost_leader::save,
    node::Crash,
    slow_disks::{each_seed, node, time_until_saved},
    trace::What,
};

const SETTLED: Duration = Duration::from_secs(10);

#[test]
fn a_drained_member_lets_the_others_win() {
    each_seed(async |cluster, drained| {
        node(cluster, drained).raft.drain().set(true);
        let term = node(cluster, drained).raft.status().term;
        for _ in 0..4 {
            sleep(SETTLED / 2).await;
            let leader = cluster.leader().filter(|leader| *leader != drained).expect("another member leads");
            // The drained member does not get ahead of the third one.
            cluster.network.cut([(leader, drained)]);
            sleep(Duration::from_millis(10)).await;
            cluster.nodes[&leader].crash(Crash::Kill);
            assert!(time_until_saved(cluster, drained, SETTLED).await < SETTLED);
            cluster.network.heal();
            cluster.start_all();
        }
        let has_won =
            |what: &What| matches!(what, What::Elected(won) if won.node == drained && won.term > term);
        assert!(!cluster.trace.steps().iter().any(|step| has_won(&step.what)));
    });
}

#[test]
fn a_drained_member_with_the_only_complete_log_is_elected_and_hands_over() {
    each_seed(async |cluster, leader| {
        let (drained, third) = (leader % NODES + 1, (leader + 1) % NODES + 1);
        node(cluster, drained).raft.drain().set(true);
        cluster.network.cut([(leader, third)]);
        time_until_saved(cluster, leader, SETTLED).await;
        cluster.nodes[&leader].crash(Crash::Kill);
        assert!(time_until_saved(cluster, third, SETTLED).await < SETTLED);
        sleep(SETTLED).await;
        assert_eq!(cluster.leader(), Some(third));
    });
}

#[test]
fn members_that_all_stop_make_their_last_writes_through_the_one_that_is_elected() {
    each_seed(async |cluster, leader| {
        let followers = [leader % NODES + 1, (leader + 1) % NODES + 1];
        for follower in followers {
            node(cluster, follower).raft.drain().set_stopping();
        }
        sleep(SETTLED / 2).await;
        cluster.nodes[&leader].crash(Crash::Kill);
        sleep(SETTLED).await;
        for follower in followers {
            let (saved, _) = save(cluster, follower, "last").await.expect("the member answers");
            assert!(saved.is_ok(), "at member {follower}: {saved:?}");
        }
    });
}
