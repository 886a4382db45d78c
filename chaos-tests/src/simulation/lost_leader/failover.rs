//! Scenarios of refused connections and of the read barrier (ADR 058). Each returns what it has observed.

#![allow(clippy::missing_errors_doc, reason = "all fail if the simulation does")]

use std::time::Duration;

use futures::future::join_all;
use tidemark_proto::{peer::ReadIndexRequest, record::Vote};
use tidemark_raft::{Handle, Leadership};
use tidemark_state_machine::{LeaseName, lease};
use tokio::time::{Instant, sleep};

use crate::simulation::{
    cluster::Cluster,
    lost_leader::{begin, begin_with, save},
    network::Quality,
    node::Crash,
    run::{Failure, in_simulated_time},
};

const SECOND: Duration = Duration::from_secs(1);
const ROUND_TRIP: Duration = Duration::from_millis(40);

fn distant() -> Quality {
    Quality { delay_min: ROUND_TRIP / 2, delay_max: ROUND_TRIP / 2, ..Quality::GOOD }
}

fn raft(cluster: &Cluster, node: u64) -> Handle {
    cluster.nodes[&node].running().expect("the node is up").raft
}

fn others(cluster: &Cluster, node: u64) -> Vec<u64> {
    cluster.nodes.keys().copied().filter(|other| *other != node).collect()
}

async fn append(cluster: &Cluster, node: u64) -> Result<(), Failure> {
    while save(cluster, node, "asked").await?.0.is_err() {
        sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

/// How long appends pause when the leader of `nodes` members is killed.
pub fn pause_after_kill(nodes: u64, seed: u64) -> Result<Duration, Failure> {
    in_simulated_time(seed, async move {
        let (cluster, leader) = begin_with(nodes, seed).await?;
        let (followers, has_equal_logs) = (others(&cluster, leader), seed.is_multiple_of(2));
        cluster.network.cut((!has_equal_logs).then_some((leader, followers[0])));
        append(&cluster, leader).await?;
        cluster.nodes[&leader].crash(Crash::Kill);
        let killed = Instant::now();
        append(&cluster, followers[1]).await?;
        Ok(killed.elapsed())
    })
}

/// The elections of a minute in which the leader refuses one follower at a time.
pub fn elections_with_one_refused(seed: u64) -> Result<u64, Failure> {
    in_simulated_time(seed, async move {
        let (cluster, leader) = begin(seed).await?;
        let before = raft(&cluster, leader).status().term;
        for follower in others(&cluster, leader).repeat(3) {
            cluster.network.reject(leader, [follower]);
            sleep(5 * SECOND).await;
            append(&cluster, cluster.leader().unwrap_or(leader)).await?;
            sleep(2 * SECOND).await;
            cluster.network.heal();
            sleep(3 * SECOND).await;
        }
        Ok(raft(&cluster, leader).status().term - before)
    })
}

/// How long the lease of `duty` stays with a living member after it has begun to refuse connections.
pub fn lease_of_refusing_member(duty: &'static str, seed: u64) -> Result<Duration, Failure> {
    in_simulated_time(seed, async move {
        let (cluster, leader) = begin(seed).await?;
        let holder = |node| {
            let found = lease::lease(&*raft(&cluster, node).database(), &LeaseName::duty(duty));
            found.expect("the database is readable").0.map(|lease| lease.holder.node_id)
        };
        let first = holder(leader).expect("a member has the duty");
        let (rest, began) = (others(&cluster, first), Instant::now());
        cluster.network.reject(first, rest.clone());
        while holder(rest[0]).is_none_or(|now| now == first) {
            append(&cluster, rest[0]).await?;
            sleep(ROUND_TRIP).await;
        }
        Ok(began.elapsed())
    })
}

/// Whether a leader that was just deposed gives a read index. With five members, the one that asks still follows it.
pub fn deposed_leader_confirms(nodes: u64, seed: u64) -> Result<bool, Failure> {
    in_simulated_time(seed, async move {
        let (cluster, leader) = begin_with(nodes, seed).await?;
        let followers = others(&cluster, leader);
        let (loyal, majority) = followers.split_at(usize::from(nodes > 3));
        for node in loyal.iter().chain([&leader]) {
            cluster.network.reject(*node, majority.to_vec());
        }
        tokio::select! {
            biased;
            _ = save(&cluster, leader, "breaks the streams") => {}
            appended = append(&cluster, majority[0]) => appended?,
        }
        let status = raft(&cluster, followers[0]).status();
        let vote = Vote { term: status.term, node_id: status.leader.unwrap_or_default(), committed: true };
        let request = ReadIndexRequest { node_id: followers[0], vote: Some(vote) };
        Ok(raft(&cluster, leader).peer_service().read_index(request).await.is_ok())
    })
}

/// The mean round trips of 50 barriers per second, at the leader and at a follower.
pub fn round_trips_per_read(seed: u64) -> Result<[f64; 2], Failure> {
    in_simulated_time(seed, async move {
        let (cluster, leader) = begin(seed).await?;
        cluster.network.set_quality(distant());
        let mean = async |node| {
            let raft = &raft(&cluster, node);
            let reads = join_all((0..100).map(|number| async move {
                sleep(SECOND * number / 50).await;
                let began = Instant::now();
                raft.read_barrier(began + SECOND).await.expect("the cluster is healthy");
                began.elapsed()
            }));
            reads.await.into_iter().sum::<Duration>().div_duration_f64(100 * ROUND_TRIP)
        };
        Ok([mean(leader).await, mean(others(&cluster, leader)[0]).await])
    })
}

/// How many of 200 overlapping barriers leave a follower behind what the leader had applied when they began.
pub fn stale_barriers(seed: u64) -> Result<usize, Failure> {
    in_simulated_time(seed, async move {
        let (cluster, leader) = begin(seed).await?;
        cluster.network.set_quality(distant());
        let follower = others(&cluster, leader)[0];
        let applied = |node| raft(&cluster, node).progress().borrow().last_event_id;
        let is_stale = async |number: u32| {
            sleep(ROUND_TRIP * number / 8).await;
            let acknowledged = applied(leader);
            let deadline = Instant::now() + SECOND;
            raft(&cluster, follower).read_barrier(deadline).await.expect("the cluster is healthy");
            applied(follower) < acknowledged
        };
        let appends = async {
            for _ in 0..25 {
                append(&cluster, leader).await?;
            }
            Ok::<(), Failure>(())
        };
        let (appended, barriers) = tokio::join!(appends, join_all((0..200).map(is_stale)));
        appended?;
        Ok(barriers.into_iter().filter(|is_stale| *is_stale).count())
    })
}

/// How long the replicated clock stands still under a new leader, while a lease runs and no client writes. The lease is longer by
/// that time.
pub fn clock_pause_after_handover(seed: u64) -> Result<Duration, Failure> {
    in_simulated_time(seed, async move {
        let (cluster, _) = begin(seed).await?;
        cluster.nodes.values().for_each(|node| node.clock().set(0));
        sleep(5 * SECOND).await;
        let leader = cluster.leader().expect("a healthy cluster has a leader");
        let successor = raft(&cluster, others(&cluster, leader)[0]);
        raft(&cluster, leader).transfer_leader(successor.identity().node_id).await;
        let is_ready = |leadership: &Leadership| matches!(leadership, Leadership::Ready { .. });
        successor.leadership().wait_for(is_ready).await.expect("the node is up");

        let began = Instant::now();
        let mut progress = successor.progress();
        let stood_at_ms = progress.borrow().clock_ms;
        progress.wait_for(|now| now.clock_ms > stood_at_ms).await.expect("the node is up");
        Ok(began.elapsed())
    })
}
