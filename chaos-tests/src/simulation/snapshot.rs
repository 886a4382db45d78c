//! A follower catches up through a snapshot, because the others purged their logs past its last entry while it was
//! down.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_raft::Retention;
use tokio::time::Instant;

use super::{
    cluster::{Cluster, NODES},
    lost_leader::save,
    node::{Crash, Profile},
    run::{BOUNDARY, Failure, Run, converge, create_boundary, final_states, in_simulated_time},
    trace::Trace,
};
use crate::{
    history::History,
    invariants::{self, Violation},
    workloads::decisions::Client,
};

/// The log must be cut within this much simulated time of writing.
const CUT_WITHIN: Duration = Duration::from_secs(60);

/// A snapshot takes some seconds then, and the log is cut every second.
const SLOW_BYTES_PER_SECOND: u64 = 8 << 10;

/// The follower has to catch up within this much simulated time, in which saves go on.
const CATCHES_UP_WITHIN: Duration = Duration::from_secs(20);

/// Entries that a follower may lack because they are on their way.
const IN_FLIGHT: u64 = 8;

/// Runs the scenario with one seed, and says up to which index the follower had come and from which index the
/// others still had their logs.
///
/// # Errors
///
/// [`Failure`].
pub fn snapshot_catch_up(seed: u64) -> Result<(Run, u64, u64), Failure> {
    in_simulated_time(seed, simulate(seed))
}

/// Runs the scenario in which saves go on, and the log is cut, while a snapshot is sent that takes far longer than that. Says
/// how many snapshots the follower received until it had caught up.
///
/// # Errors
///
/// [`Failure`].
pub fn slow_snapshot(seed: u64) -> Result<u64, Failure> {
    in_simulated_time(seed, simulate_slow(seed))
}

async fn simulate(seed: u64) -> Result<(Run, u64, u64), Failure> {
    let mut random = SmallRng::seed_from_u64(seed);
    let trace = Trace::begin();
    let cluster = Cluster::new(NODES, random.random(), &profile(), &trace);
    let history = Arc::new(Mutex::new(History::default()));
    let LaggingFollower { follower, reached, first } =
        make_lagging_follower(&cluster, &history, &mut random).await?;
    // The disk is slow, so that the next crash comes after the install and before the log was purged up to the
    // snapshot.
    cluster.start(follower, Duration::from_millis(50));
    installed(&cluster, follower, first).await?;
    cluster.nodes[&follower].crash(Crash::PowerLoss);
    cluster.start(follower, Duration::from_millis(1));
    write(&cluster, &history, &mut random, Duration::from_secs(2)).await?;
    converge(&cluster).await?;
    let finals = final_states(&cluster).await?;
    let mut history = std::mem::take(&mut *history.lock());
    history.finals = finals;
    let violations: Vec<Violation> = invariants::violations(&history);
    if !violations.is_empty() {
        return Err(Failure::Violated(violations));
    }
    Ok((Run { steps: trace.steps(), history }, reached, first))
}

async fn simulate_slow(seed: u64) -> Result<u64, Failure> {
    let mut random = SmallRng::seed_from_u64(seed);
    let profile = Profile { snapshot_bytes_per_second: SLOW_BYTES_PER_SECOND, ..profile() };
    let cluster = Cluster::new(NODES, random.random(), &profile, &Trace::begin());
    let LaggingFollower { follower, .. } =
        make_lagging_follower(&cluster, &Arc::default(), &mut random).await?;
    cluster.start(follower, Duration::from_millis(1));
    let other = follower % NODES + 1;
    let saves = async {
        for number in 0_u64.. {
            if let Err(failure) = save(&cluster, other, format!("meanwhile-{number}")).await {
                return failure;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        unreachable!("the scenario ends before this loop does")
    };
    let snapshots = tokio::select! {
        snapshots = catches_up(&cluster, follower) => snapshots?,
        failure = saves => return Err(failure),
    };
    converge(&cluster).await?;
    let history = History { finals: final_states(&cluster).await?, ..History::default() };
    let equal = invariants::replicas_equal::check(&history);
    equal.map_err(|evidence| Failure::Violated(vec![Violation { invariant: "replicas_equal", evidence }]))?;
    Ok(snapshots)
}

/// A follower that is down, and misses what is in no log any more.
struct LaggingFollower {
    follower: u64,
    /// The last entry that it has.
    reached: u64,
    /// The first entry that the others still have.
    first: u64,
}

async fn make_lagging_follower(
    cluster: &Cluster,
    history: &Arc<Mutex<History>>,
    random: &mut SmallRng,
) -> Result<LaggingFollower, Failure> {
    cluster.start_all();
    create_boundary(cluster, BOUNDARY, 1).await?;
    write(cluster, history, random, Duration::from_secs(1)).await?;
    converge(cluster).await?;
    let leader = cluster.leader().ok_or_else(|| Failure::NotConverged("no leader".to_owned()))?;
    let follower = cluster.nodes.keys().copied().find(|id| *id != leader).expect("there are three nodes");
    let reached = last_index(cluster, follower);
    cluster.nodes[&follower].crash(Crash::PowerLoss);
    let give_up = Instant::now() + CUT_WITHIN;
    loop {
        write(cluster, history, random, Duration::from_secs(2)).await?;
        let first =
            cluster.running().iter().filter_map(|(_, node)| node.raft.log().stats().first_index).min();
        match first {
            Some(first) if first > reached + 1 => return Ok(LaggingFollower { follower, reached, first }),
            _ if Instant::now() >= give_up => {
                return Err(Failure::NotConverged("the log was not cut".to_owned()));
            }
            _ => {}
        }
    }
}

/// Waits until the follower has nearly everything, while there is always more; the number of snapshots that it took.
async fn catches_up(cluster: &Cluster, follower: u64) -> Result<u64, Failure> {
    let give_up = Instant::now() + CATCHES_UP_WITHIN;
    loop {
        let others = cluster.nodes.keys().filter(|id| **id != follower);
        let last = others.map(|id| last_index(cluster, *id)).max().unwrap_or(0);
        let running = cluster.nodes[&follower].running();
        let applied = running.as_ref().map_or(0, |node| node.raft.progress().borrow().index());
        match running {
            Some(running) if applied + IN_FLIGHT >= last => {
                return Ok(running.raft.activity().snapshots_received());
            }
            _ if Instant::now() >= give_up => {
                return Err(Failure::NotConverged(format!("the follower has {applied} of {last} entries")));
            }
            _ => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    }
}

/// Waits until the follower has applied something that the log of the others has no entries for any more.
async fn installed(cluster: &Cluster, follower: u64, first: u64) -> Result<(), Failure> {
    let give_up = Instant::now() + CUT_WITHIN;
    loop {
        let applied = cluster.nodes[&follower].running().map(|node| node.raft.progress().borrow().index());
        if applied.is_some_and(|applied| applied + 1 >= first) {
            return Ok(());
        }
        if Instant::now() >= give_up {
            return Err(Failure::NotConverged(format!("no snapshot was installed; applied: {applied:?}")));
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

fn last_index(cluster: &Cluster, node: u64) -> u64 {
    cluster.nodes[&node].running().map_or(0, |running| running.raft.status().last_log_index)
}

fn profile() -> Profile {
    Profile {
        segment_bytes: 8 << 10,
        log_cache_bytes: 4 << 10,
        retention: Retention {
            flush_interval_ms: 100,
            snapshot_log_bytes: 16 << 10,
            keep_log_bytes: 8 << 10,
        },
        // Small blocks, so that the snapshot is many messages.
        snapshot_block_bytes: 1 << 10,
        snapshot_bytes_per_second: 16 << 20,
        entries_in_flight: 4,
        decides_fire_if: false,
        has_duty: true,
    }
}

async fn write(
    cluster: &Cluster,
    history: &Arc<Mutex<History>>,
    random: &mut SmallRng,
    during: Duration,
) -> Result<(), Failure> {
    let until = Instant::now() + during;
    let clients: Vec<_> = (0..4)
        .map(|_| {
            // Ids of clients are drawn, so that event ids differ between rounds.
            let (id, seed) = (u64::from(random.random::<u32>()), random.random());
            let client = Client::new(id, seed, cluster.clone(), BOUNDARY, Arc::clone(history));
            tokio::spawn(client.run(until, Duration::from_millis(40)))
        })
        .collect();
    for client in clients {
        client.await.map_err(|error| Failure::Panicked(error.to_string()))?;
    }
    Ok(())
}
