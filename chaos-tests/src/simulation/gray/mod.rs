//! Faults that half work, one at a time, judged by the rules of [progress and truth](crate::invariants::liveness).

mod observer;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, ops::ControlFlow, time::Duration};

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::v1;
use tidemark_storage::KeyRange;
use tokio::time::{Instant, sleep};

pub(super) use self::observer::Observer;
use super::{
    cluster::{Cluster, HEALTHY_SYNC},
    network::Narrow,
    node::Crash,
    run::{self, Failure},
    trace::What,
};
use crate::invariants::{
    Violation,
    liveness::{Effect, Link, Tolerance, Transfer, truth::NOTICE},
};
use crate::workloads::Nodes;

const BOUNDARY: &str = "gray";

/// A large append, and what a member has to catch up on. Over the slow link, either takes longer than a standstill may.
const LARGE_BYTES: usize = 120_000;
const SLOW_BYTES_PER_SECOND: u64 = 8_000;

/// More than passes a black hole.
const TWO_PACKETS_BYTES: usize = 2_000;

/// Long enough for status to be judged during a fault.
const FAULT_LASTS: Duration = Duration::from_secs(NOTICE.as_secs() + 8);

/// A transfer that takes longer has failed.
const TRANSFER_MAX: Duration = Duration::from_secs(90);

/// The steady client's pause between two appends, and the time after which it gives one up and tries the next node.
const APPEND_PAUSE: Duration = Duration::from_millis(500);
const APPEND_TIMEOUT: Duration = Duration::from_secs(2);

/// One way of working by half.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gray {
    /// A large append reaches a leader whose links are slow.
    SlowLeader,
    /// A member that was down catches up over a slow link.
    SlowCatchUp,
    /// The leader's links drop large packets.
    LeaderInBlackHole,
    /// Those of a follower do.
    FollowerInBlackHole,
    /// The leader's links do while so many members are down that the others can elect no leader.
    QuorumInBlackHole,
    /// The leader's process stands still.
    FrozenLeader,
}

impl Gray {
    const ALL: [Self; 6] = [
        Self::SlowLeader,
        Self::SlowCatchUp,
        Self::LeaderInBlackHole,
        Self::FollowerInBlackHole,
        Self::QuorumInBlackHole,
        Self::FrozenLeader,
    ];

    pub(super) fn draw(random: &mut SmallRng) -> Self {
        Self::ALL[random.random_range(0..Self::ALL.len())]
    }
}

/// Lets a healthy cluster go through `gray` while a client appends, and repairs it.
pub(super) async fn episode(cluster: &Cluster, gray: Gray, seed: u64) -> Result<(), Failure> {
    run::create_boundary(cluster, BOUNDARY, 1).await?;
    run::converge(cluster).await?;
    let leader = cluster.leader().ok_or_else(|| Failure::NotConverged("there is no leader".to_owned()))?;
    cluster.trace.note(What::Fault(format!("{gray:?} under leader {leader}")));
    let observer = Observer::start(cluster);
    let mut episode = Episode { cluster, observer: &observer, leader, random: SmallRng::seed_from_u64(seed) };
    let mut acknowledged = BTreeSet::new();
    let playing = async {
        let began = cluster.trace.now();
        let effect = episode.play(gray).await;
        run::repair(cluster);
        observer.trouble(format!("{gray:?}"), began, effect);
        sleep(2 * APPEND_TIMEOUT).await;
        run::converge(cluster).await
    };
    tokio::select! {
        biased;
        played = playing => played?,
        never = append_steadily(cluster, &observer, &mut acknowledged) => match never {},
    }
    observer.judge()?;

    run::converge(cluster).await?;
    for node in cluster.nodes.keys() {
        let events = run::local_events(cluster, *node, BOUNDARY).await?;
        let stored = BTreeSet::from_iter(events.iter().map(|event| event.event_id.clone()));
        if stored.len() != events.len() || !stored.is_superset(&acknowledged) {
            let evidence = format!("after {gray:?}, node {node} has {events:?} for {acknowledged:?}");
            return Err(Failure::Violated(vec![Violation { invariant: "acknowledged_once", evidence }]));
        }
    }
    Ok(())
}

struct Episode<'a> {
    cluster: &'a Cluster,
    observer: &'a Observer,
    leader: u64,
    random: SmallRng,
}

impl Episode<'_> {
    /// Injects the fault, waits while it lasts, and returns what it allows for appends.
    async fn play(&mut self, gray: Gray) -> Effect {
        let leader = self.leader;
        let follower = leader % self.cluster.count() + 1;
        let slow = Link { bytes_per_second: Some(SLOW_BYTES_PER_SECOND), ..Link::default() };
        let needs = slow.time_for(LARGE_BYTES as u64, 1);
        match gray {
            Gray::SlowLeader => {
                self.narrow(leader, Narrow::Slow(SLOW_BYTES_PER_SECOND));
                let began = Instant::now();
                let is_done = self.append_noise(LARGE_BYTES, TRANSFER_MAX).await;
                let what = "a large append".to_owned();
                self.observer.transfer(Transfer { what, needs, took: began.elapsed(), is_done });
                Effect::Delays(needs)
            }
            Gray::SlowCatchUp => {
                self.catch_up(follower, slow).await;
                Effect::Delays(Duration::ZERO)
            }
            Gray::LeaderInBlackHole => {
                self.fall_into_black_hole(leader).await;
                // The leader gives a second connection its chance, and then abstains.
                Effect::Delays(Duration::from_secs(2))
            }
            Gray::FollowerInBlackHole => {
                self.fall_into_black_hole(follower).await;
                Effect::Delays(Duration::ZERO)
            }
            Gray::QuorumInBlackHole => {
                let others = self.cluster.nodes.values().filter(|node| node.id() != leader);
                others.take(self.cluster.nodes.len() / 2).for_each(|node| node.crash(Crash::Kill));
                self.fall_into_black_hole(leader).await;
                Effect::Stops
            }
            Gray::FrozenLeader => {
                let frozen = self.cluster.nodes[&leader].running();
                frozen.iter().for_each(|running| running.executor.pause());
                sleep(FAULT_LASTS).await;
                frozen.iter().for_each(|running| running.executor.resume());
                Effect::Delays(Duration::ZERO)
            }
        }
    }

    fn narrow(&self, node: u64, narrow: Narrow) {
        let others = self.cluster.nodes.keys().copied().filter(|other| *other != node);
        self.cluster.network.narrow(node, others, narrow);
    }

    async fn fall_into_black_hole(&mut self, node: u64) {
        self.narrow(node, Narrow::BlackHole);
        self.append_noise(TWO_PACKETS_BYTES, APPEND_TIMEOUT).await;
        sleep(FAULT_LASTS).await;
    }

    async fn catch_up(&mut self, follower: u64, link: Link) {
        self.cluster.nodes[&follower].crash(Crash::Kill);
        self.append_noise(LARGE_BYTES, TRANSFER_MAX).await;
        let applied = |node| {
            self.cluster.nodes[&node].running().map_or(0, |running| running.raft.progress().borrow().index())
        };
        let goal = self.cluster.nodes.keys().map(|node| applied(*node)).max().unwrap_or(0);
        // It may get a snapshot, with all that earlier workloads have left.
        let bytes = (LARGE_BYTES as u64).max(self.stored_bytes());
        self.narrow(follower, Narrow::Slow(link.bytes_per_second.unwrap_or(u64::MAX)));
        self.cluster.start(follower, HEALTHY_SYNC);

        let needs = link.time_for(bytes, 1);
        let began = Instant::now();
        while applied(follower) < goal && began.elapsed() <= Tolerance::STRICT.limit(needs) {
            sleep(APPEND_PAUSE).await;
        }
        let what = format!("the catch-up of node {follower}");
        self.observer.transfer(Transfer {
            what,
            needs,
            took: began.elapsed(),
            is_done: applied(follower) >= goal,
        });
    }

    /// The size of all rows of the leader.
    fn stored_bytes(&self) -> u64 {
        let mut bytes = 0;
        if let Some(running) = self.cluster.nodes[&self.leader].running() {
            let mut count = |key: &[u8], value: &[u8]| {
                bytes += (key.len() + value.len()) as u64;
                ControlFlow::Continue(())
            };
            let copied =
                running.raft.database().snapshot().and_then(|view| view.copy(&KeyRange::ALL, &mut count));
            copied.expect("the database of a simulation can be read");
        }
        bytes
    }

    /// Appends an event of `bytes` that do not compress at the leader, and returns whether that was acknowledged.
    async fn append_noise(&mut self, bytes: usize, timeout: Duration) -> bool {
        let noise =
            String::from_iter((0..bytes).map(|_| self.random.sample(rand::distr::Alphanumeric) as char));
        append(self.cluster, self.leader, "noise", format!(r#"{{"noise":"{noise}"}}"#), timeout).await
    }
}

async fn append(cluster: &Cluster, node: u64, event_id: &str, data: String, timeout: Duration) -> bool {
    let event = v1::EventToSave {
        event_id: event_id.to_owned(),
        event_type: "Stored".to_owned(),
        data: data.into(),
        ..Default::default()
    };
    let request =
        v1::SaveEventsRequest { boundary: BOUNDARY.to_owned(), events: vec![event], ..Default::default() };
    let deadline = Instant::now() + timeout;
    let saving =
        cluster.call(node, deadline, move |api| async move { api.save_events(request, deadline).await });
    matches!(saving.await, Ok(Ok(_)))
}

/// Appends small events, and moves to the next node after each failure, as a client does.
async fn append_steadily(
    cluster: &Cluster,
    observer: &Observer,
    acknowledged: &mut BTreeSet<String>,
) -> std::convert::Infallible {
    let mut node = 1;
    let mut number = 0;
    loop {
        number += 1;
        let event_id = format!("steady-{number}");
        if append(cluster, node, &event_id, "{}".to_owned(), APPEND_TIMEOUT).await {
            observer.acknowledged();
            acknowledged.insert(event_id);
        } else {
            node = node % cluster.count() + 1;
        }
        sleep(APPEND_PAUSE).await;
    }
}
