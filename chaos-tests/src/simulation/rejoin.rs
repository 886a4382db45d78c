//! Scenarios in which nodes with `cluster.rejoin` start, crash and lose their volumes in any order.
//!
//! The simulated transport compares no stores, so only the decision of the empty node protects the data here.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    time::Duration,
};

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::{
    peer::{JoinRequest, ProbeResponse},
    v1::{ChangeMembersRequest, ReplaceMember, change_members_request::Change},
};
use tidemark_raft::{
    Identity,
    founding::{self, Newcomer},
};
use tidemark_state_machine::command::FEATURE_LEVEL;
use tokio::time::{Instant, sleep};

use self::Step::{Cut, Decide, Heal, Probe, Start, Stop, Wipe};
use super::{
    cluster::{Cluster, NODES},
    environment::SimulatedRandom,
    lost_leader::save,
    network::Way,
    node::{Crash, DATA_DIR},
    run::{BOUNDARY, Failure, converge, create_boundary, in_simulated_time, local_events, profile},
    trace::Trace,
};

const SYNC: Duration = Duration::from_millis(1);
const PAUSE: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
enum Step {
    Start,
    /// Asks the next founder, so that anything can happen within a round of probes.
    Probe,
    Decide,
    Stop,
    Wipe,
    Cut,
    Heal,
}

/// A running node that has no identity.
struct Empty {
    own: ProbeResponse,
    heard: BTreeMap<u64, Option<ProbeResponse>>,
}

struct World {
    cluster: Cluster,
    random: SimulatedRandom,
    empty: BTreeMap<u64, Empty>,
    /// For each node, the members that have existed at the same time as its own identity.
    witnessed: BTreeMap<u64, BTreeSet<(u64, [u8; 16])>>,
}

fn others(node: u64) -> impl Iterator<Item = u64> {
    (1..=NODES).filter(move |other| *other != node)
}

impl World {
    fn identity(&self, node: u64) -> Option<Identity> {
        Identity::read(&self.cluster.nodes[&node].disk().vfs(), Path::new(DATA_DIR)).unwrap()
    }

    async fn take(&mut self, step: Step, node: u64) {
        let machine = self.cluster.nodes[&node].clone();
        match step {
            Start => self.start(node),
            Probe => self.probe(node).await,
            Decide => self.decide(node).await,
            Stop if self.empty.remove(&node).is_some() => {
                machine.disk().cut_power();
                machine.disk().restart();
            }
            Stop => machine.crash(Crash::PowerLoss),
            Wipe => {
                self.empty.remove(&node);
                self.witnessed.remove(&node);
                self.cluster.nodes.insert(node, machine.wiped());
            }
            Cut => self.cluster.network.cut(others(node).flat_map(|other| [(node, other), (other, node)])),
            Heal => self.cluster.network.heal(),
        }
        sleep(PAUSE).await;
        self.check_ids();
    }

    fn check_ids(&mut self) {
        let members = BTreeMap::from_iter((1..=NODES).filter_map(|node| Some((node, self.identity(node)?))));
        for node in members.keys() {
            let witnessed = self.witnessed.entry(*node).or_default();
            witnessed.extend(members.values().map(|member| (member.node_id, member.store_id)));
            assert!(
                witnessed.iter().is_sorted_by(|one, next| one.0 < next.0),
                "one id has had two stores: {witnessed:?}"
            );
        }
    }

    fn start(&mut self, node: u64) {
        let (machine, dir) = (&self.cluster.nodes[&node], Path::new(DATA_DIR));
        let vfs = machine.disk().vfs();
        match self.identity(node) {
            Some(identity) if identity.has_joined(&vfs, dir).unwrap() => {
                machine.start(&BTreeMap::new(), SYNC)
            }
            Some(_) => self.cluster.start(node, SYNC),
            None => {
                let own = Newcomer::open(&vfs, &self.random, dir).unwrap().response();
                self.empty.entry(node).or_insert(Empty { own, heard: BTreeMap::new() });
            }
        }
    }

    async fn reaches(&self, from: u64, to: u64) -> bool {
        let (network, way) = (&self.cluster.network, Way { from, to, kind: "admission" });
        network.arrival(way, network.send(way)).await.is_ok()
    }

    async fn probe(&mut self, node: u64) {
        let next = |empty: &Empty| others(node).find(|other| !empty.heard.contains_key(other));
        let Some(other) = self.empty.get(&node).and_then(next) else { return };
        let (arrives, machine) = (self.reaches(node, other).await, &self.cluster.nodes[&other]);
        let of_member = machine
            .running()
            .map(|_| founding::response_of_member(&machine.disk().vfs(), Path::new(DATA_DIR)).unwrap());
        let response = self.empty.get(&other).map(|empty| empty.own.clone()).or(of_member);
        self.empty.get_mut(&node).unwrap().heard.insert(other, response.filter(|_| arrives));
    }

    async fn decide(&mut self, node: u64) {
        for _ in others(node) {
            self.probe(node).await;
        }
        let Some(heard) = self.empty.get_mut(&node).map(|empty| std::mem::take(&mut empty.heard)) else {
            return;
        };
        let (vfs, dir) = (self.cluster.nodes[&node].disk().vfs(), Path::new(DATA_DIR));
        let newcomer = Newcomer::open(&vfs, &self.random, dir).unwrap();
        match newcomer.next_step(true, &heard).unwrap() {
            founding::Step::Wait(_) => return,
            founding::Step::Found => self.cluster.start(node, SYNC),
            founding::Step::Join(members) => {
                let Some(identity) = self.join(node, members[0], newcomer.ticket()).await else { return };
                identity.write(&vfs, dir).unwrap();
                self.start(node);
            }
        }
        self.empty.remove(&node);
    }

    async fn join(&self, node: u64, through: u64, store_id: [u8; 16]) -> Option<Identity> {
        let request = JoinRequest {
            store_id: store_id.to_vec().into(),
            peer_address: format!("peer-{node}"),
            feature_level: FEATURE_LEVEL,
            ..Default::default()
        };
        let deadline = Instant::now() + TIMEOUT;
        let joined =
            self.cluster.call(through, deadline, move |api| async move { api.join(request, deadline).await });
        let joined = joined.await.ok()?.ok()?;
        let identity = Identity {
            cluster_id: joined.cluster_id[..].try_into().unwrap(),
            node_id: joined.node_id,
            store_id,
        };
        self.reaches(through, node).await.then_some(identity)
    }

    async fn take_all(&mut self, steps: &[Step], nodes: &[u64]) {
        for step in steps {
            for node in nodes {
                self.take(*step, *node).await;
            }
        }
    }

    /// Takes random steps, in which one node may lose its volume.
    async fn stumble(&mut self, random: &mut SmallRng) {
        let mut steps =
            vec![Start, Start, Start, Probe, Probe, Decide, Decide, Decide, Stop, Cut, Heal, Wipe, Wipe];
        for _ in 0..40 {
            let step = steps[random.random_range(0..steps.len())];
            steps.retain(|later| !matches!((step, later), (Wipe, Wipe)));
            self.take(step, random.random_range(1..=NODES)).await;
        }
    }

    /// Starts all nodes, and replaces the members that have lost their volumes, as an operator does.
    async fn repair(&mut self) -> Result<(), Failure> {
        self.take_all(&[Heal, Start], &[1, 2, 3]).await;
        while !self.empty.is_empty() {
            self.take_all(&[Decide], &[1, 2, 3]).await;
        }
        converge(&self.cluster).await?;
        for member in self.cluster.running()[0].1.raft.status().members {
            let node = (1..=NODES).find(|node| member.peer_address == format!("peer-{node}")).unwrap();
            let replace =
                ReplaceMember { node_id: member.node_id, successor_id: self.identity(node).unwrap().node_id };
            if replace.node_id != replace.successor_id {
                let (request, deadline) = (
                    ChangeMembersRequest { change: Some(Change::Replace(replace)) },
                    Instant::now() + 10 * TIMEOUT,
                );
                let replaced = self.cluster.call(node, deadline, move |api| async move {
                    api.change_members(request, deadline).await
                });
                replaced.await.unwrap().unwrap();
            }
        }
        converge(&self.cluster).await
    }
}

fn play(
    seed: u64,
    scenario: impl AsyncFnOnce(&mut World, &mut SmallRng) -> Result<(), Failure>,
) -> Result<(), Failure> {
    in_simulated_time(seed, async {
        let mut random = SmallRng::seed_from_u64(seed);
        let cluster = Cluster::new(NODES, random.random(), &profile(&mut random), &Trace::begin());
        let mut world = World {
            cluster,
            random: SimulatedRandom::new(random.random()),
            empty: BTreeMap::new(),
            witnessed: BTreeMap::new(),
        };
        scenario(&mut world, &mut random).await
    })
}

async fn lose_one_volume_at_a_time(world: &mut World, random: &mut SmallRng) -> Result<(), Failure> {
    let mut acknowledged = Vec::new();
    for round in 0..3 {
        world.stumble(random).await;
        world.repair().await?;
        create_boundary(&world.cluster, BOUNDARY, 1).await?;
        let mut attempt = 0;
        while save(&world.cluster, 1, format!("{round}-{attempt}")).await?.0.is_err() {
            attempt += 1;
            sleep(PAUSE).await;
        }
        acknowledged.push(format!("{round}-{attempt}"));
    }
    converge(&world.cluster).await?;
    for node in 1..=NODES {
        let stored = local_events(&world.cluster, node, BOUNDARY).await?;
        assert!(
            acknowledged.iter().all(|id| stored.iter().any(|event| event.event_id == *id)),
            "node {node} lacks a save"
        );
    }
    Ok(())
}

async fn lose_two_volumes_while_the_third_node_is_cut_off(
    world: &mut World,
    _: &mut SmallRng,
) -> Result<(), Failure> {
    world.repair().await?;
    world.take(Cut, 3).await;
    world.take_all(&[Wipe, Start, Decide, Decide, Heal, Decide], &[1, 2]).await;
    assert_eq!(world.empty.len(), 2);
    Ok(())
}

#[test]
fn lost_volumes_lose_no_save_and_reuse_no_id() {
    let seeds = std::env::var("REJOIN_SEEDS").map_or(8, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        play(seed, lose_one_volume_at_a_time).unwrap_or_else(|failure| panic!("seed {seed}: {failure:?}"));
    }
}

#[test]
fn an_empty_majority_founds_no_second_cluster() {
    play(0, lose_two_volumes_while_the_third_node_is_cut_off).unwrap();
}

#[test]
#[cfg(feature = "seeded-faults")]
fn each_weaker_rule_gives_one_id_two_stores() {
    use tidemark_state_machine::seeded_faults::SeededFault;

    let is_caught = |played| matches!(played, Err(Failure::Panicked(what)) if what.contains("two stores"));
    let planted = SeededFault::MajorityFounds.plant();
    assert!(is_caught(play(0, lose_two_volumes_while_the_third_node_is_cut_off)));
    drop(planted);
    let _planted = SeededFault::AnyDirectoryFounds.plant();
    assert!((0..8).any(|seed| is_caught(play(seed, lose_one_volume_at_a_time))));
}
