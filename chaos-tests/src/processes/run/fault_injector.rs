//! Injects faults while clients work, one or two at a time.

mod full_disks;
mod refusals;
mod repair;
mod slow_disks;

use std::time::Duration;

use rand::{RngExt, SeedableRng, rngs::SmallRng, seq::IndexedRandom};
use tidemark_client::{Client, v1};
use tidemark_local_cluster::Cluster;
use tidemark_proto::v1::change_members_request::Change;
use tokio::time::{Instant, sleep, timeout};

use self::repair::{Holds, Open};
use super::{
    hosts::Hosts,
    members::{self, Replacement},
    nemesis::{Fault, Nemesis},
    trial::{Plan, Trial},
    watch::Watch,
};
use crate::{
    invariants::liveness::{Part, Transfer},
    processes::{
        Error,
        machine::{disks::Disks, other_clock::OtherClock},
        nodes::Processes,
        process::{Signal, signal},
        recovery::has_caught_up,
        writers::load::Load,
    },
    workloads::Nodes,
};

/// How long a node may take to answer after everything is repaired.
const PATIENCE: Duration = Duration::from_secs(60);

/// A cluster in which nothing is broken takes saves again after this long, or is broken further all the same.
const WELL_WITHIN: Duration = Duration::from_secs(10);

/// A cluster says how it is within this time, or is not well.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// A change that other faults block is postponed after this time.
const CHANGES_WITHIN: Duration = Duration::from_secs(5);

/// Longer than saves may stand still, so that only a new leader passes.
const UNHEALTHY_FOR: Duration = Duration::from_secs(9);

/// The largest error of a node's clock.
const CLOCK_MS_MAX: i64 = 600_000;

/// How long the clients of a round work.
const ROUND: Duration = Duration::from_secs(20);

/// With long faults a round lasts this much longer, and they begin only within this time, or as its first fault.
const LONG_FAULTS_BEGIN_WITHIN: Duration = Duration::from_secs(10);

/// Injects the faults that a seed chooses.
pub(super) struct FaultInjector {
    nemeses: Vec<Nemesis>,
    pub(super) plan: Plan,
    random: SmallRng,
    hosts: Option<Hosts>,
    disks: Option<Disks>,
    clock: Option<OtherClock>,
    client: Client,
    open: Vec<Open>,
    faults: Vec<Fault>,
    /// What the rule of progress is to judge.
    pub(super) transfers: Vec<Transfer>,
    /// What a fault must not have caused.
    pub(super) problems: Vec<String>,
}

impl FaultInjector {
    pub(super) fn new(
        nemeses: Vec<Nemesis>,
        plan: Plan,
        seed: u64,
        hosts: Option<Hosts>,
        disks: Option<Disks>,
        clock: Option<OtherClock>,
        client: Client,
    ) -> Self {
        let random = SmallRng::seed_from_u64(seed);
        Self {
            nemeses,
            plan,
            random,
            hosts,
            disks,
            clock,
            client,
            open: Vec::new(),
            faults: Vec::new(),
            transfers: Vec::new(),
            problems: Vec::new(),
        }
    }

    /// How long the clients of a round work.
    pub(super) fn round_length(&self) -> Duration {
        let has_long_faults = self.nemeses.iter().any(|nemesis| nemesis.long_fault().is_some());
        if has_long_faults { ROUND + LONG_FAULTS_BEGIN_WITHIN } else { ROUND }
    }

    /// The parts of nodes that it may break.
    pub(super) fn unsound_parts(&self) -> Vec<Part> {
        self.nemeses.iter().filter_map(|nemesis| nemesis.breaks()).collect()
    }

    /// Works until `until`, then repairs everything and waits until all nodes have caught up. Gives what was broken meanwhile.
    ///
    /// Where nothing is broken, the next fault waits until a save of `load` goes through: how long saves stand still is then due
    /// to one fault, and not to one after another.
    pub(super) async fn run(
        &mut self,
        cluster: &mut Cluster,
        processes: &Processes,
        load: &Load,
        watch: &Watch,
        until: Instant,
    ) -> Result<Vec<Fault>, Error> {
        // With several kinds they overlap.
        let most = self.nemeses.len().clamp(1, 2);
        while Instant::now() < until {
            let pause = self.random.random_range(Duration::from_millis(300)..Duration::from_secs(3));
            sleep(pause.min(until.saturating_duration_since(Instant::now()))).await;
            // To set a clock right takes another restart.
            if self.open.iter().all(|open| open.holds.clock.is_some()) {
                load.acknowledged(WELL_WITHIN).await;
            }
            if self.open.len() < most && (self.open.is_empty() || self.random.random_bool(0.5)) {
                let nemesis = *self.nemeses.choose(&mut self.random).expect("the command line asks for one");
                match nemesis.long_fault() {
                    None => self.strike(nemesis, cluster, processes).await?,
                    Some(long_fault) if self.faults.is_empty() || Instant::now() + ROUND < until => {
                        self.make_whole(cluster, processes, load, watch).await?;
                        let fault =
                            self.trial(cluster, processes, load, watch).run(nemesis, long_fault).await?;
                        self.faults.push(fault);
                    }
                    // It would outlast the clients.
                    Some(_) => {}
                }
            } else {
                self.repair(cluster, processes).await?;
            }
            watch.follow(cluster);
        }
        self.make_whole(cluster, processes, load, watch).await?;
        Ok(std::mem::take(&mut self.faults))
    }

    /// Repairs everything, and waits until appends commit and all nodes have caught up.
    async fn make_whole(
        &mut self,
        cluster: &mut Cluster,
        processes: &Processes,
        load: &Load,
        watch: &Watch,
    ) -> Result<(), Error> {
        while !self.open.is_empty() {
            self.repair(cluster, processes).await?;
        }
        watch.follow(cluster);
        for id in cluster.ids() {
            cluster.wait_ready(id, PATIENCE).await?;
        }
        cluster.wait_leader(PATIENCE).await?;
        self.trial(cluster, processes, load, watch).recover().await;
        Ok(())
    }

    fn trial<'a>(
        &'a mut self,
        cluster: &'a mut Cluster,
        processes: &'a Processes,
        load: &'a Load,
        watch: &'a Watch,
    ) -> Trial<'a> {
        let Self { plan, hosts, client, random, transfers, problems, .. } = self;
        Trial {
            plan: *plan,
            cluster,
            hosts: hosts.as_mut(),
            client,
            processes,
            load,
            watch,
            random,
            transfers,
            problems,
        }
    }

    fn any_node(&mut self, cluster: &Cluster) -> u64 {
        *cluster.ids().choose(&mut self.random).expect("a cluster has nodes")
    }

    /// The leader half of the time.
    async fn victim(&mut self, cluster: &Cluster) -> u64 {
        let leader = cluster.wait_leader(Duration::from_secs(1)).await.ok();
        let any = self.any_node(cluster);
        leader.filter(|_| self.random.random_bool(0.5)).unwrap_or(any)
    }

    /// Whether every node could take another one's place at once. One that waits for a snapshot cannot, and a fault of another one
    /// then stops the cluster until it has that.
    async fn is_whole(&self) -> bool {
        let info = timeout(ANSWERS_WITHIN, self.client.cluster_info()).await;
        info.is_ok_and(|info| info.is_ok_and(|info| info.members.iter().all(has_caught_up)))
    }

    /// Injects a short fault.
    async fn strike(
        &mut self,
        nemesis: Nemesis,
        cluster: &mut Cluster,
        processes: &Processes,
    ) -> Result<(), Error> {
        let victim = self.victim(cluster).await;
        let others_than =
            |victim: u64| -> Vec<u64> { cluster.ids().into_iter().filter(|id| *id != victim).collect() };
        let others = others_than(victim);
        let is_alone = self.open.is_empty() && self.is_whole().await;
        let began = processes.now();
        let mut holds = Holds::default();
        let what = match nemesis {
            Nemesis::None => return Ok(()),
            Nemesis::Kill => {
                holds.down = vec![victim];
                cluster.kill(victim).await?;
                self.expect_refusal(cluster, victim).await;
                format!("node {victim} killed")
            }
            Nemesis::KillAll => {
                holds.down = cluster.ids();
                cluster.kill_all().await?;
                "all nodes killed".to_owned()
            }
            Nemesis::Pause => {
                holds.paused = Some(victim);
                if let Some(pid) = cluster.pid(victim) {
                    signal(pid, Signal::Stop)?;
                }
                format!("node {victim} paused")
            }
            Nemesis::Storm => {
                let restarts = self.random.random_range(5..15);
                for _ in 0..restarts {
                    let node = self.any_node(cluster);
                    cluster.kill(node).await?;
                    self.start(cluster, node).await?;
                    sleep(self.random.random_range(Duration::ZERO..Duration::from_millis(250))).await;
                }
                format!("{restarts} restarts")
            }
            Nemesis::Halves => {
                let (some, rest) = others.split_at(cluster.ids().len() / 2 - 1);
                let some: Vec<u64> = some.iter().copied().chain([victim]).collect();
                holds.cuts = some.iter().flat_map(|one| both_ways(*one, rest)).collect();
                format!("nodes {some:?} cut off")
            }
            Nemesis::OneWay => {
                let hears = self.random.random_bool(0.5);
                let way = |other: &u64| if hears { (victim, *other) } else { (*other, victim) };
                holds.cuts = others.iter().map(way).collect();
                if hears {
                    format!("nobody hears node {victim}")
                } else {
                    format!("node {victim} hears nobody")
                }
            }
            Nemesis::Bridge => {
                holds.cuts = both_ways(victim, &others[..1]);
                format!("nodes {victim} and {} cut off from each other", others[0])
            }
            Nemesis::Flapping => {
                let (times, cuts) = (self.random.random_range(3..10), both_ways(victim, &others));
                for _ in 0..times {
                    self.cut(&cuts)?;
                    sleep(self.random.random_range(Duration::ZERO..Duration::from_millis(300))).await;
                    self.mend(&cuts)?;
                    sleep(self.random.random_range(Duration::ZERO..Duration::from_millis(300))).await;
                }
                format!("node {victim} cut off {times} times")
            }
            Nemesis::LeaderAlone => {
                let leader = cluster.wait_leader(Duration::from_secs(1)).await.unwrap_or(victim);
                holds.cuts = both_ways(leader, &others_than(leader));
                format!("leader {leader} cut off")
            }
            Nemesis::RejectAll => {
                let leader = cluster.wait_leader(Duration::from_secs(1)).await.unwrap_or(victim);
                for follower in others_than(leader) {
                    self.hosts().reject(follower, leader)?;
                    holds.rejected.push((follower, leader));
                }
                format!("leader {leader} rejects its followers")
            }
            Nemesis::RejectOne => {
                let leader = cluster.wait_leader(Duration::from_secs(1)).await.unwrap_or(victim);
                let follower =
                    *others_than(leader).choose(&mut self.random).expect("a cluster has followers");
                self.reject_one(follower, leader, is_alone).await?;
                format!("leader {leader} rejects node {follower}")
            }
            Nemesis::Clock => {
                let ahead_ms = self.random.random_range(-CLOCK_MS_MAX..=CLOCK_MS_MAX);
                holds.clock = Some((victim, ahead_ms));
                self.set_clock(cluster, victim, Some(ahead_ms)).await?;
                format!("the clock of node {victim} is off by {ahead_ms} ms")
            }
            Nemesis::DiskFull => {
                // Those that joined later have none of their own.
                let with_disks = self.disks().among(&cluster.ids());
                let any = with_disks.choose(&mut self.random).copied();
                let Some(victim) = Some(victim).filter(|id| with_disks.contains(id)).or(any) else {
                    return Ok(());
                };
                holds.full = Some(victim);
                self.disks().of(victim).disk().fill();
                format!("the disk of node {victim} full")
            }
            Nemesis::AllDisksFull => {
                holds.nearly_full = self.fill_all_disks(cluster, is_alone).await?;
                "all disks nearly full".to_owned()
            }
            Nemesis::DiskStall | Nemesis::DiskSlow => {
                let leader = cluster.wait_leader(Duration::from_secs(1)).await.unwrap_or(victim);
                if self.disks().among(&[leader]).is_empty() {
                    return Ok(());
                }
                if nemesis == Nemesis::DiskStall {
                    self.disks().of(leader).stall(UNHEALTHY_FOR).await;
                    format!("the disk of leader {leader} stalled")
                } else {
                    self.disks().of(leader).slow_down(Duration::from_millis(700), UNHEALTHY_FOR).await;
                    format!("the disk of leader {leader} slow")
                }
            }
            Nemesis::AllDisksSlow => {
                self.slow_down_all_disks(cluster, is_alone).await?;
                "all disks slow".to_owned()
            }
            Nemesis::Power => {
                holds.down = cluster.ids();
                self.disks().cut_power(cluster).await?;
                "power cut".to_owned()
            }
            Nemesis::Membership => {
                self.change_members(victim, &mut holds.replacement, cluster, processes).await?
            }
            long => unreachable!("{long} is run as a trial"),
        };
        self.cut(&holds.cuts)?;
        self.open.iter_mut().for_each(|open| open.is_alone = false);
        let open = Open { nemesis, what, began, is_alone, holds };
        if open.holds == Holds::default() {
            self.faults.push(open.ended(processes.now()));
        } else {
            self.open.push(open);
        }
        Ok(())
    }

    /// Transfers leadership, or starts to replace `victim` with a new node; the repair finishes the replacement.
    async fn change_members(
        &mut self,
        victim: u64,
        rest: &mut Option<Replacement>,
        cluster: &mut Cluster,
        processes: &Processes,
    ) -> Result<String, Error> {
        let give_up = Instant::now() + CHANGES_WITHIN;
        let is_changing = self.open.iter().any(|open| open.holds.replacement.is_some());
        if is_changing || self.random.random_bool(0.3) {
            let transfer = Change::Transfer(v1::TransferLeadership { node_id: 0 });
            let is_done = members::change(&self.client, transfer, give_up).await;
            return Ok(if is_done { "leadership handed over" } else { "leadership stays" }.to_owned());
        }
        let order =
            if self.random.random_bool(0.5) { Replacement::join_first } else { Replacement::leave_first };
        let rest = rest.insert(order(victim));
        let step = rest.step(&self.client, cluster, processes, self.hosts.as_mut(), give_up).await?;
        Ok(step.unwrap_or_else(|| format!("node {victim} is to be removed")))
    }

    fn hosts(&self) -> &Hosts {
        self.hosts.as_ref().expect("they are made when a nemesis needs them")
    }

    fn disks(&mut self) -> &mut Disks {
        self.disks.as_mut().expect("they are mounted when a nemesis needs them")
    }

    fn cut(&self, cuts: &[(u64, u64)]) -> Result<(), Error> {
        cuts.iter().try_for_each(|(from, to)| self.hosts().cut(*from, *to)).map_err(Error::from)
    }

    fn mend(&self, cuts: &[(u64, u64)]) -> Result<(), Error> {
        cuts.iter().try_for_each(|(from, to)| self.hosts().mend(*from, *to)).map_err(Error::from)
    }
}

/// Between one node and others.
fn both_ways(one: u64, others: &[u64]) -> Vec<(u64, u64)> {
    others.iter().flat_map(|other| [(one, *other), (*other, one)]).collect()
}
