//! Disrupts a node that runs a duty and serves a named subscriber, for longer than a lease lasts. The node must stop
//! both before other nodes take them over.

mod command;
mod trouble;

use std::time::Duration;

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::v1::{self, read_consistency::Level};
use tidemark_state_machine::lease;
use tokio::time::Instant;

use self::trouble::Victims;
use super::{
    cluster::{Cluster, NODES},
    duty::{self, DUTIES, LEASES},
    node::Running,
    run::{
        BOUNDARY, Failure, Run, converge, create_boundary, final_states, in_simulated_time, local_events,
        profile, take_from_trace,
    },
    trace::{Step, Trace, What},
};
use crate::{
    history::{Held, History, LeaseChange},
    invariants,
    workloads::{Messages, Nodes},
};

pub use self::{
    command::{Args, main},
    trouble::Trouble,
};

/// Everything that has to happen does within this much simulated time.
const PATIENCE: Duration = Duration::from_secs(60);

/// Between two looks.
const LOOK: Duration = Duration::from_millis(50);

/// Runs the scenario with one seed.
///
/// # Errors
///
/// [`Failure`].
pub fn holder_in_trouble(seed: u64, trouble: Trouble) -> Result<Run, Failure> {
    in_simulated_time(seed, simulate(seed, trouble))
}

async fn simulate(seed: u64, trouble: Trouble) -> Result<Run, Failure> {
    let mut random = SmallRng::seed_from_u64(seed);
    let trace = Trace::begin();
    let cluster = Cluster::new(NODES, random.random(), &profile(&mut random), &trace);
    cluster.start_all();
    create_boundary(&cluster, BOUNDARY, 1).await?;
    create_boundary(&cluster, DUTIES, 1).await?;
    for (_, running) in cluster.running() {
        tokio::spawn(watch_pace(running.clone(), trace.clone()));
        tokio::spawn(watch_lease(running, trace.clone()));
    }
    let holder = until("a node has the duty", || last_holder(&trace)).await?.node;
    let served = serve(&cluster, [holder].into_iter()).await?;
    // At any moment between two renewals, the first one of which was seen.
    tokio::time::sleep(random.random_range(LEASES.renew_every..3 * LEASES.renew_every)).await;

    let victims = Victims { cluster: cluster.clone(), holder };
    victims.trouble(trouble, &mut random).await;
    let others = || (1..=NODES).filter(|node| *node != holder).collect::<Vec<u64>>().into_iter().cycle();
    // In an idle cluster nothing but leases moves the clock.
    let is_idle = random.random_bool(0.5);
    let early = if is_idle { None } else { Some(serve(&cluster, others()).await?) };
    until("another node has the duty", || last_holder(&trace).filter(|held| held.node != holder)).await?;
    let late = if is_idle { Some(serve(&cluster, others()).await?) } else { None };
    // A holder that failed to stop now overlaps with its successor.
    tokio::time::sleep(LEASES.duration).await;
    victims.relieve();
    tokio::time::sleep(LEASES.duration).await;
    converge(&cluster).await?;
    drop((served, early, late));

    let finals = final_states(&cluster).await?;
    let steps = trace.steps();
    let mut history =
        History { finals, duties: local_events(&cluster, 1, DUTIES).await?, ..History::default() };
    take_from_trace(&mut history, &steps);
    let violations = invariants::violations(&history);
    if violations.is_empty() { Ok(Run { steps, history }) } else { Err(Failure::Violated(violations)) }
}

fn last_holder(trace: &Trace) -> Option<Held> {
    let held = |what: &What| match what {
        What::Holds(held) => Some(*held),
        _ => None,
    };
    trace.steps().iter().rev().find_map(|step| held(&step.what))
}

/// For each takeover, how long the duty had no holder: from the last sign of the old holder to the first of the new
/// one.
pub fn takeovers(steps: &[Step]) -> Vec<Duration> {
    let signs = steps.iter().filter_map(|step| match step.what {
        What::Holds(held) => Some((step.at, held.node)),
        _ => None,
    });
    let signs: Vec<(Duration, u64)> = signs.collect();
    let taken_over = signs.windows(2).filter(|pair| pair[0].1 != pair[1].1);
    taken_over.map(|pair| pair[1].0.saturating_sub(pair[0].0)).collect()
}

/// Notes how fast the time runs that a node stamps.
async fn watch_pace(running: Running, trace: Trace) {
    let (node, mut known) = (running.raft.identity().node_id, 100);
    loop {
        let percent = running.api.stamp_speed_percent().unwrap_or(100);
        if percent != known {
            trace.note(What::Lease(LeaseChange::Paced { node, percent }));
            known = percent;
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Notes what the replica of a node learns of the lease of the duty.
async fn watch_lease(running: Running, trace: Trace) {
    let look = || {
        let found = lease::lease(&*running.raft.database(), &duty::lease());
        found.expect("the database of a simulation can be read")
    };
    let mut changes = running.raft.lease_changes();
    // The age of the initial state is unknown.
    let mut known = look().0;
    while changes.changed().await.is_ok() {
        let (found, now_ms) = look();
        match found {
            Some(lease) if known != Some(lease) => trace.note(What::Lease(LeaseChange::Runs {
                node: lease.holder.node_id,
                epoch: lease.epoch.get(),
                duration: Duration::from_millis(lease.duration_ms),
                expires_at_ms: lease.expires_at_ms,
            })),
            None if known.is_some_and(|known| now_ms < known.expires_at_ms) => {
                let epoch = known.map_or(0, |known| known.epoch.get());
                trace.note(What::Lease(LeaseChange::GivenBack { epoch }));
            }
            Some(_) | None => {}
        }
        known = found;
    }
}

async fn until<T>(what: &str, found: impl Fn() -> Option<T>) -> Result<T, Failure> {
    let give_up = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = found() {
            return Ok(found);
        }
        if Instant::now() >= give_up {
            return Err(Failure::NotConverged(format!("not in time: {what}")));
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Takes messages until it is dropped.
struct Served(tokio::task::JoinHandle<()>);

impl Drop for Served {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Subscribes under the name at the first of `nodes` that serves it.
async fn serve(cluster: &Cluster, nodes: impl Iterator<Item = u64>) -> Result<Served, Failure> {
    let give_up = Instant::now() + PATIENCE;
    let mut nodes: Vec<u64> = nodes.take(2).collect();
    while Instant::now() < give_up {
        nodes.rotate_left(1);
        if let Some(messages) = try_serve(cluster, nodes[0]).await {
            return Ok(Served(tokio::spawn(drain(messages))));
        }
        tokio::time::sleep(LOOK).await;
    }
    Err(Failure::NotConverged("no subscriber was served under the name".to_owned()))
}

async fn try_serve(cluster: &Cluster, node: u64) -> Option<Messages> {
    let request = v1::CatchUpSubscribeToEventsRequest {
        boundary: BOUNDARY.to_owned(),
        after_position: Some(v1::Position::default()),
        subscriber_name: "named".to_owned(),
        // A node that is cut off goes on with this one.
        consistency: Some(v1::ReadConsistency { level: Some(Level::Local(v1::Local {})) }),
        heartbeat_ms: 100,
        ..Default::default()
    };
    let mut messages = cluster.subscribe(node, request)?;
    matches!(messages.recv().await, Some(Ok(_))).then_some(messages)
}

async fn drain(mut messages: Messages) {
    while messages.recv().await.is_some() {}
}
