//! Injects the faults that the seed chooses.

use std::time::Duration;

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tokio::time::Instant;

use super::{
    cluster::Cluster,
    executor::JobDelays,
    network::{Narrow, Quality},
    node::Crash,
    trace::What,
};
use crate::workloads::Nodes;

/// Simulated time of one sync, from a fast disk to one that is about to fail.
const SYNC_LATENCIES_MS: [u64; 6] = [0, 1, 1, 5, 20, 150];

/// The searches for seeded faults rely on the schedules of the seeds below this one.
const PINNED_SEEDS: u64 = 200;

/// Breaks things and repairs some of them.
pub struct Nemesis {
    cluster: Cluster,
    random: SmallRng,
    /// Only in some runs, because little else happens while disks stand still.
    slows_disks: bool,
    delays_jobs: bool,
}

impl Nemesis {
    /// A nemesis of `cluster`.
    pub fn new(seed: u64, cluster: Cluster) -> Self {
        Self {
            cluster,
            random: SmallRng::seed_from_u64(seed),
            slows_disks: seed.is_multiple_of(4),
            delays_jobs: false,
        }
    }

    /// The same nemesis for the run with this seed, which may also delay blocking jobs.
    #[must_use]
    pub fn for_run(self, seed: u64) -> Self {
        self.delaying_jobs(seed >= PINNED_SEEDS && seed.is_multiple_of(2))
    }

    /// The same nemesis, with or without delays of blocking jobs among its faults.
    #[must_use]
    pub fn delaying_jobs(self, delays_jobs: bool) -> Self {
        Self { delays_jobs, ..self }
    }

    /// Works until `until`, and leaves things as they are then.
    pub async fn run(mut self, until: Instant) {
        while Instant::now() < until {
            let pause = self.random.random_range(Duration::from_millis(100)..Duration::from_millis(1_500));
            tokio::time::sleep(pause).await;
            match self.random.random_range(0..100) {
                0..20 => self.crash_leader(),
                20..28 => self.crash_any(),
                28..30 => self.crash_all(),
                30..45 => self.partition(),
                45..70 => self.heal(),
                70..77 => self.weather(),
                77..80 => self.narrow(),
                80..85 => self.jump_clock(),
                85..95 if self.slows_disks => self.slow_disk(),
                90..100 => self.reject(),
                _ => {}
            }
            self.start_some();
            if self.delays_jobs && self.random.random_bool(0.3) {
                self.delay_jobs();
            }
        }
    }

    fn note(&self, what: String) {
        self.cluster.trace.note(What::Fault(what));
    }

    fn crash(&mut self, node: u64) {
        let crash = if self.random.random_bool(0.6) { Crash::PowerLoss } else { Crash::Kill };
        self.note(format!("{crash:?} of node {node}"));
        self.cluster.nodes[&node].crash(crash);
    }

    fn crash_leader(&mut self) {
        match self.cluster.leader() {
            Some(leader) => self.crash(leader),
            None => self.crash_any(),
        }
    }

    fn crash_any(&mut self) {
        let node = self.any_node();
        self.crash(node);
    }

    fn crash_all(&mut self) {
        (1..=self.cluster.count()).for_each(|node| self.crash(node));
    }

    fn start_some(&mut self) {
        let down = self.cluster.nodes.values().filter(|node| node.is_down()).map(|node| node.id());
        for node in down.collect::<Vec<u64>>() {
            if self.random.random_bool(0.45) {
                let latency = SYNC_LATENCIES_MS[self.random.random_range(0..SYNC_LATENCIES_MS.len())];
                self.note(format!("start of node {node}, {latency} ms for a sync"));
                self.cluster.start(node, Duration::from_millis(latency));
            }
        }
    }

    fn partition(&mut self) {
        let node = match self.cluster.leader() {
            Some(leader) if self.random.random_bool(0.6) => leader,
            Some(_) | None => self.any_node(),
        };
        let all = 1..=self.cluster.count();
        let others = all.clone().filter(|other| *other != node);
        let ways: Vec<(u64, u64)> = match self.random.random_range(0..5) {
            0 => others.map(|other| (node, other)).collect(),
            1 => others.map(|other| (other, node)).collect(),
            2 => others.take(1).flat_map(|other| [(node, other), (other, node)]).collect(),
            // No node can win an election, so the same leader continues afterwards.
            3 => all.clone().flat_map(|one| all.clone().map(move |other| (one, other))).collect(),
            _ => others.flat_map(|other| [(node, other), (other, node)]).collect(),
        };
        self.note(format!("cut {ways:?}"));
        self.cluster.network.cut(ways);
    }

    fn reject(&mut self) {
        let Some(leader) = self.cluster.leader() else { return };
        let others =
            (1..=self.cluster.count()).filter(|other| *other != leader && self.random.random_bool(0.8));
        let others = Vec::from_iter(others);
        self.note(format!("a firewall rejects connections between {leader} and {others:?}"));
        self.cluster.network.reject(leader, others);
    }

    fn heal(&mut self) {
        self.note("heal".to_owned());
        self.cluster.network.heal();
    }

    fn weather(&mut self) {
        let quality = match self.random.random_range(0..3) {
            0 => Quality::GOOD,
            1 => Quality { slow: 0.05, slow_max: Duration::from_millis(400), loss: 0.01, ..Quality::GOOD },
            _ => Quality {
                delay_max: Duration::from_millis(60),
                slow: 0.2,
                slow_max: Duration::from_secs(1),
                loss: 0.05,
                ..Quality::GOOD
            },
        };
        self.note(format!("{quality:?}"));
        self.cluster.network.set_quality(quality);
    }

    fn narrow(&mut self) {
        let node =
            self.cluster.leader().filter(|_| self.random.random_bool(0.6)).unwrap_or_else(|| self.any_node());
        let narrow = if self.random.random_bool(0.5) { Narrow::Slow(20_000) } else { Narrow::BlackHole };
        self.note(format!("the ways of node {node} are {narrow:?}"));
        self.cluster.network.narrow(node, (1..=self.cluster.count()).filter(|other| *other != node), narrow);
    }

    fn slow_disk(&mut self) {
        let node =
            self.cluster.leader().filter(|_| self.random.random_bool(0.7)).unwrap_or_else(|| self.any_node());
        let lasts = self.random.random_range(Duration::from_secs(2)..Duration::from_secs(8));
        let delay = if self.random.random_bool(0.5) { lasts } else { Duration::from_millis(700) };
        self.note(format!("syncs of node {node} take {delay:?} longer for {lasts:?}"));
        self.cluster.nodes[&node].running().inspect(|running| running.executor.slow_disk(delay, lasts));
    }

    fn delay_jobs(&mut self) {
        let node = self.any_node();
        let blocking = Duration::from_millis([2, 20, 100][self.random.random_range(0..3)]);
        let lasts = self.random.random_range(Duration::from_secs(1)..Duration::from_secs(4));
        let delays = JobDelays { blocking, background: 10 * blocking, until: Instant::now() + lasts };
        self.note(format!("jobs of node {node} wait up to {blocking:?} for {lasts:?}"));
        self.cluster.nodes[&node].running().inspect(|running| running.executor.delay_jobs(Some(delays)));
    }

    fn jump_clock(&mut self) {
        let (node, by_ms) = (self.any_node(), self.random.random_range(-60_000..=60_000));
        self.note(format!("the clock of node {node} jumps by {by_ms} ms"));
        self.cluster.nodes[&node].clock().jump(by_ms);
    }

    fn any_node(&mut self) -> u64 {
        self.random.random_range(1..=self.cluster.count())
    }
}
