//! The faults that can hit a lease holder.

use std::time::Duration;

use rand::{RngExt, rngs::SmallRng};

use crate::simulation::{
    cluster::{Cluster, NODES},
    duty::LEASES,
    trace::What,
};

/// Jumps of wall clocks, in milliseconds either way.
const JUMPS_MS: std::ops::Range<i64> = 1_000..90_000;

/// A kind of trouble.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The holder is cut off from all others: both ways, or one way.
    CutOff,
    /// The wall clock of the holder jumps, before and after it is cut off.
    Clock,
    /// The holder is cut off, and the wall clock of the leader jumps, or that of the next leader.
    LeaderClock,
    /// The holder stands still while time goes on.
    Pause,
}

impl Trouble {
    /// All kinds.
    pub const ALL: [Self; 4] = [Self::CutOff, Self::Clock, Self::LeaderClock, Self::Pause];
}

/// Who gets into trouble.
pub(super) struct Victims {
    pub(super) cluster: Cluster,
    pub(super) holder: u64,
}

impl Victims {
    /// Begins the trouble; what belongs to the time in which the holder is alone goes on for less than a lease runs.
    pub(super) async fn trouble(&self, trouble: Trouble, random: &mut SmallRng) {
        match trouble {
            Trouble::CutOff => self.cut_off(random.random_range(0..3)),
            Trouble::Clock => {
                self.jump(self.holder, random);
                tokio::time::sleep(random.random_range(Duration::ZERO..LEASES.duration)).await;
                self.cut_off(0);
                tokio::time::sleep(random.random_range(Duration::ZERO..LEASES.duration / 2)).await;
                self.jump(self.holder, random);
            }
            Trouble::LeaderClock => {
                self.cut_off(0);
                tokio::time::sleep(random.random_range(Duration::ZERO..LEASES.duration / 2)).await;
                self.leader_clock(random).await;
            }
            Trouble::Pause => {
                self.note(format!("node {} stands still", self.holder));
                if let Some(running) = self.cluster.nodes[&self.holder].running() {
                    running.executor.pause();
                }
            }
        }
    }

    /// Ends what has not ended by itself. Clocks stay wrong.
    pub(super) fn relieve(&self) {
        self.note("heal".to_owned());
        self.cluster.network.heal();
        if let Some(running) = self.cluster.nodes[&self.holder].running() {
            running.executor.resume();
        }
    }

    fn note(&self, what: String) {
        self.cluster.trace.note(What::Fault(what));
    }

    fn cut_off(&self, way: u64) {
        let others = (1..=NODES).filter(|other| *other != self.holder);
        let ways: Vec<(u64, u64)> = match way {
            0 => others.flat_map(|other| [(self.holder, other), (other, self.holder)]).collect(),
            1 => others.map(|other| (self.holder, other)).collect(),
            _ => others.map(|other| (other, self.holder)).collect(),
        };
        self.note(format!("cut {ways:?}"));
        self.cluster.network.cut(ways);
    }

    fn jump(&self, node: u64, random: &mut SmallRng) {
        let far = random.random_range(JUMPS_MS);
        let by_ms = if random.random_bool(0.5) { far } else { -far };
        self.note(format!("the clock of node {node} jumps by {by_ms} ms"));
        self.cluster.nodes[&node].clock().jump(by_ms);
    }

    /// The wall clock counts when a leadership begins, so in half of the rounds one does.
    async fn leader_clock(&self, random: &mut SmallRng) {
        let Some(leader) = self.cluster.leader().filter(|leader| *leader != self.holder) else {
            // The holder led. The next leader begins with a clock that is wrong.
            (1..=NODES).filter(|node| *node != self.holder).for_each(|node| self.jump(node, random));
            return;
        };
        if random.random_bool(0.5) {
            self.jump(leader, random);
            return;
        }
        let next = (1..=NODES).find(|node| *node != leader && *node != self.holder);
        let next = next.expect("there are three nodes");
        self.jump(next, random);
        self.note(format!("node {leader} hands its leadership to node {next}"));
        if let Some(running) = self.cluster.nodes[&leader].running() {
            running.raft.transfer_leader(next).await;
        }
    }
}
