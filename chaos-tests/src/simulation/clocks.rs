//! Wall clocks that are minutes off, while every node leads in turn.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng, seq::SliceRandom};
use tidemark_proto::v1;
use tokio::time::Instant;

use super::{
    cluster::{Cluster, NODES},
    node::{Crash, Running},
    run::{
        BOUNDARY, Failure, Run, converge, create_boundary, final_states, in_simulated_time, profile,
        take_from_trace,
    },
    trace::{Trace, What},
};
use crate::{
    history::{ClockSeen, History},
    invariants,
    workloads::decisions::Client,
};

/// How far a wrong clock is off.
const WRONG_MS: i64 = 600_000;

/// How far a right one may be.
const RIGHT_MS: i64 = 100;

/// How long each node leads at most before the next one does.
const LEADS_MAX: Duration = Duration::from_secs(5);

/// How often each node is made the leader.
const ROUNDS: u64 = 2;

/// How many nodes have wrong clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wrong {
    /// One, from the beginning or later.
    One,
    /// Two, which need not agree with each other.
    Two,
}

/// Runs the scenario with one seed. Besides the run, what the cluster says about itself at the end.
///
/// # Errors
///
/// [`Failure`].
pub fn wrong_clocks(seed: u64, wrong: Wrong) -> Result<(Run, v1::GetClusterInfoResponse), Failure> {
    in_simulated_time(seed, simulate(seed, wrong))
}

async fn simulate(seed: u64, wrong: Wrong) -> Result<(Run, v1::GetClusterInfoResponse), Failure> {
    let mut random = SmallRng::seed_from_u64(seed);
    let trace = Trace::begin();
    let cluster = Cluster::new(NODES, random.random(), &profile(&mut random), &trace);
    let mut nodes: Vec<u64> = (1..=NODES).collect();
    nodes.shuffle(&mut random);
    for node in cluster.nodes.values() {
        node.clock().set(random.random_range(-RIGHT_MS..=RIGHT_MS));
    }
    let victims = nodes.iter().take(match wrong {
        Wrong::One => 1,
        Wrong::Two => 2,
    });
    let victims: Vec<(u64, i64)> =
        victims.map(|node| (*node, if random.random_bool(0.5) { WRONG_MS } else { -WRONG_MS })).collect();
    let is_early = random.random_bool(0.5);
    if is_early {
        spoil(&cluster, &victims);
    }
    cluster.start_all();
    create_boundary(&cluster, BOUNDARY, 1).await?;
    let history = Arc::new(Mutex::new(History::default()));
    if wrong == Wrong::One {
        for (node, running) in cluster.running() {
            tokio::spawn(watch_clock(node, running, cluster.clone(), Arc::clone(&history)));
        }
    }

    let until = Instant::now() + LEADS_MAX * u32::try_from(NODES * ROUNDS).unwrap_or(u32::MAX);
    let clients: Vec<_> = (1..=3)
        .map(|id| {
            let client = Client::new(id, random.random(), cluster.clone(), BOUNDARY, Arc::clone(&history));
            tokio::spawn(client.run(until, Duration::from_millis(600)))
        })
        .collect();
    for round in 0..NODES * ROUNDS {
        tokio::time::sleep(random.random_range(LEADS_MAX / 2..LEADS_MAX)).await;
        if round == 1 && !is_early {
            spoil(&cluster, &victims);
        }
        lead(&cluster, nodes[(round % NODES) as usize]).await;
    }
    for client in clients {
        client.await.map_err(|error| Failure::Panicked(error.to_string()))?;
    }
    converge(&cluster).await?;
    let deadline = Instant::now() + Duration::from_secs(5);
    let info = cluster.call(1, deadline, |api| async move { api.cluster_info().await }).await;
    let info = info.map_err(|_| Failure::NotConverged("node 1 does not answer".to_owned()))?;

    let finals = final_states(&cluster).await?;
    let steps = trace.steps();
    let mut history = std::mem::take(&mut *history.lock());
    history.finals = finals;
    take_from_trace(&mut history, &steps);
    let violations = invariants::violations(&history);
    if violations.is_empty() {
        Ok((Run { steps, history }, info))
    } else {
        Err(Failure::Violated(violations))
    }
}

/// How long all nodes are down.
const DOWN: Duration = Duration::from_secs(60);

/// The result of replacing a leader that stamped with a wrong clock because no majority of clocks could correct it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replaced {
    /// By how many milliseconds the replicated clock was ahead of the time while it led.
    pub before_ms: i64,
    /// The same under the next leader.
    pub after_ms: i64,
}

/// All nodes are down for a while. Two come back, and the one whose clock lags by ten minutes leads. When the third is
/// back, another node must lead.
///
/// # Errors
///
/// [`Failure`].
pub fn wrong_leader(seed: u64) -> Result<Replaced, Failure> {
    in_simulated_time(seed, replace_leader(seed))
}

async fn replace_leader(seed: u64) -> Result<Replaced, Failure> {
    let mut random = SmallRng::seed_from_u64(seed);
    let trace = Trace::begin();
    let cluster = Cluster::new(NODES, random.random(), &profile(&mut random), &trace);
    cluster.nodes.values().for_each(|node| node.clock().set(random.random_range(-RIGHT_MS..=RIGHT_MS)));
    cluster.start_all();
    create_boundary(&cluster, BOUNDARY, 1).await?;
    converge(&cluster).await?;
    let mut nodes: Vec<u64> = (1..=NODES).collect();
    nodes.shuffle(&mut random);
    let (wrong, missing) = (nodes[0], nodes[1]);
    cluster.nodes.values().for_each(|node| node.crash(Crash::Kill));
    spoil(&cluster, &[(wrong, -WRONG_MS)]);
    tokio::time::sleep(DOWN).await;
    nodes.iter().filter(|node| **node != missing).for_each(|node| cluster.start(*node, Duration::ZERO));
    until("the node with the wrong clock leads", async || {
        lead(&cluster, wrong).await;
        cluster.leader() == Some(wrong)
    })
    .await?;
    // Leases are renewed every second, so that the clock moves.
    tokio::time::sleep(LEADS_MAX).await;
    let before_ms = ahead_ms(&cluster, wrong);
    cluster.start(missing, Duration::ZERO);
    until("another node leads", async || cluster.leader().is_some_and(|leader| leader != wrong)).await?;
    tokio::time::sleep(LEADS_MAX).await;
    Ok(Replaced { before_ms, after_ms: ahead_ms(&cluster, wrong) })
}

async fn until(what: &str, is_so: impl AsyncFn() -> bool) -> Result<(), Failure> {
    let give_up = Instant::now() + DOWN;
    while !is_so().await {
        if Instant::now() >= give_up {
            return Err(Failure::NotConverged(format!("not in time: {what}")));
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

/// By how much the replicated clock is ahead of the time, on a node that is up.
fn ahead_ms(cluster: &Cluster, node: u64) -> i64 {
    let clock_ms =
        cluster.nodes[&node].running().map_or(0, |running| running.raft.progress().borrow().clock_ms);
    clock_ms as i64 - cluster.nodes[&node].clock().true_ms()
}

fn spoil(cluster: &Cluster, victims: &[(u64, i64)]) {
    for (node, by_ms) in victims {
        cluster.trace.note(What::Fault(format!("the clock of node {node} jumps by {by_ms} ms")));
        cluster.nodes[node].clock().jump(*by_ms);
    }
}

/// Hands leadership to `next`, unless it has it.
async fn lead(cluster: &Cluster, next: u64) {
    let Some(leader) = cluster.leader().filter(|leader| *leader != next) else { return };
    cluster.trace.note(What::Fault(format!("node {leader} hands its leadership to node {next}")));
    if let Some(running) = cluster.nodes[&leader].running() {
        running.raft.transfer_leader(next).await;
    }
}

/// Notes how right the replicated clock is each time that it moves on this node.
async fn watch_clock(node: u64, running: Running, cluster: Cluster, history: Arc<Mutex<History>>) {
    let mut progress = running.raft.progress();
    let mut known_ms = progress.borrow_and_update().clock_ms;
    while progress.changed().await.is_ok() {
        let clock_ms = progress.borrow_and_update().clock_ms;
        if clock_ms != known_ms {
            known_ms = clock_ms;
            let ahead_ms = clock_ms as i64 - cluster.nodes[&node].clock().true_ms();
            history.lock().clocks.push(ClockSeen { node, ahead_ms });
        }
    }
}
