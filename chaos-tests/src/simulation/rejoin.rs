//! Scenarios in which nodes with `cluster.rejoin` start, crash and lose their volumes in any order.
//!
//! The simulated transport compares no stores, so only the decision of the empty node protects the data here.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
    time::Duration,
};

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::{
    peer::{JoinRequest, ProbeResponse},
    v1::{self, ChangeMembersRequest, change_members_request::Change},
};
use tidemark_raft::{
    Identity, MemberStatus, cluster_id,
    founding::{self, Newcomer},
    types::Payload,
};
use tidemark_server::api::Api;
use tidemark_state_machine::command::FEATURE_LEVEL_MAX;
use tokio::time::{Instant, sleep};

use self::Step::{
    Add, Cut, Decide, Drain, Heal, Probe, Promote, Remove, Replace, Start, Stop, Transfer, Wipe,
};
use super::{
    cluster::{Cluster, NODES},
    environment::SimulatedRandom,
    lost_leader::save,
    network::Way,
    node::{Crash, DATA_DIR, Node},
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
    /// What an operator may do meanwhile: reserves an id for the node's address.
    Add,
    /// Promotes, removes or replaces an earlier member of the node.
    Promote,
    Remove,
    Replace,
    Transfer,
    /// Drains the node for a moment.
    Drain,
}

/// A running node that has no identity.
struct Empty {
    own: ProbeResponse,
    heard: BTreeMap<u64, Option<ProbeResponse>>,
}

struct World {
    cluster: Cluster,
    random: SimulatedRandom,
    /// What the configuration of empty nodes describes.
    origin: [u8; 16],
    empty: BTreeMap<u64, Empty>,
    /// Nodes whose earlier member may have been left as a learner by an interrupted removal, so that they join as one.
    half_removed: BTreeSet<u64>,
    /// For each node, the members that have existed at the same time as its own identity.
    witnessed: BTreeMap<u64, BTreeSet<(u64, [u8; 16])>>,
}

fn others(node: u64) -> impl Iterator<Item = u64> {
    (1..=NODES).filter(move |other| *other != node)
}

fn address(node: u64) -> String {
    format!("peer-{node}")
}

fn origin(token: &str) -> [u8; 16] {
    cluster_id(token, &Vec::from_iter((1..=NODES).map(|node| (node, address(node)))))
}

impl World {
    /// The members, as the node with the longest applied log knows them.
    fn members(&self) -> Vec<MemberStatus> {
        let latest =
            self.cluster.running().into_iter().max_by_key(|(_, node)| node.raft.progress().borrow().index());
        latest.map_or_else(Vec::new, |(_, node)| node.raft.status().members)
    }

    fn voters(&self) -> BTreeSet<u64> {
        self.members().iter().filter(|member| member.voter).map(|member| member.node_id).collect()
    }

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
            Drain => {
                machine.running().inspect(|running| running.raft.drain().set(true));
                sleep(TIMEOUT).await;
                machine.running().inspect(|running| running.raft.drain().set(false));
            }
            Add | Promote | Remove | Replace | Transfer => self.operate(step, node).await,
        }
        sleep(PAUSE).await;
        self.check_ids();
        self.check_votes().await;
    }

    /// The change may be refused or interrupted.
    async fn operate(&mut self, step: Step, node: u64) {
        let own = self.identity(node).map(|identity| identity.node_id);
        let is_earlier = |member: &MemberStatus| {
            // An empty node may have been admitted without knowing it, or may still found the cluster.
            let is_older = own.map_or(member.voter && member.store_id.is_some(), |own| member.node_id < own);
            member.peer_address == address(node) && is_older
        };
        let earlier = self.members().into_iter().rfind(is_earlier).map(|member| member.node_id);
        let change = match (step, earlier, own) {
            (Add, _, _) => Change::Add(v1::AddMember { peer_address: address(node), ..Default::default() }),
            (Promote, Some(node_id), _) => Change::Promote(v1::PromoteMember { node_id }),
            (Remove, Some(node_id), _) => Change::Remove(v1::RemoveMember { node_id }),
            (Replace, Some(node_id), Some(successor_id)) => {
                Change::Replace(v1::ReplaceMember { node_id, successor_id })
            }
            (Transfer, _, Some(node_id)) => Change::Transfer(v1::TransferLeadership { node_id }),
            _ => return,
        };
        let is_done = self.change(node % NODES + 1, change).await;
        if !is_done && matches!(step, Remove) {
            self.half_removed.insert(node);
        }
    }

    async fn change(&self, through: u64, change: Change) -> bool {
        let (request, deadline) = (ChangeMembersRequest { change: Some(change) }, Instant::now() + TIMEOUT);
        let change = move |api: Arc<Api>| async move { api.change_members(request, deadline).await };
        matches!(self.cluster.call(through, deadline, change).await, Ok(Ok(_)))
    }

    /// **Invariant**: no set of voters in any log has more voters than there are machines.
    async fn check_votes(&self) {
        for (_, running) in self.cluster.running() {
            let read = running.raft.log().reader().read_limited(0, u64::MAX, u64::MAX).await;
            for entry in read.unwrap_or_default() {
                let Payload::Membership(membership) = entry.payload else { continue };
                for voters in membership.get_joint_config() {
                    let addresses = BTreeSet::from_iter(
                        voters.iter().map(|id| &membership.get_node(id).unwrap().address),
                    );
                    assert!(
                        addresses.len() == voters.len() && voters.len() as u64 <= NODES,
                        "one machine has two votes: {membership:?}"
                    );
                }
            }
        }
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
                let own = Newcomer::open(&vfs, &self.random, dir).unwrap().of_origin(self.origin).response();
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
        let newcomer = Newcomer::open(&vfs, &self.random, dir).unwrap().of_origin(self.origin);
        match newcomer.next_step(true, &heard).unwrap() {
            founding::Step::Wait(_) => return,
            founding::Step::Found => self.cluster.start(node, SYNC),
            founding::Step::Join(members) => {
                let Some(identity) = self.join(node, members[0], newcomer.ticket(), 0).await else { return };
                identity.write(&vfs, dir).unwrap();
                self.start(node);
            }
        }
        self.empty.remove(&node);
    }

    async fn join(&self, node: u64, through: u64, store_id: [u8; 16], moved_id: u64) -> Option<Identity> {
        let request = JoinRequest {
            store_id: store_id.to_vec().into(),
            peer_address: address(node),
            moved_id,
            feature_level: FEATURE_LEVEL_MAX,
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

    /// Takes random steps, in which one node may lose its volume, also several times.
    async fn stumble(&mut self, random: &mut SmallRng, has_operator: bool) {
        let mut steps = vec![
            Start, Start, Start, Probe, Probe, Decide, Decide, Decide, Stop, Cut, Heal, Heal, Wipe, Wipe,
        ];
        steps.extend([Add, Promote, Remove, Replace, Transfer, Drain].into_iter().filter(|_| has_operator));
        let unlucky = random.random_range(1..=NODES);
        for _ in 0..50 {
            let step = steps[random.random_range(0..steps.len())];
            let is_unlucky = matches!(step, Wipe) || random.random_bool(0.3);
            self.take(step, if is_unlucky { unlucky } else { random.random_range(1..=NODES) }).await;
        }
    }

    /// Starts all nodes, and waits until they are the voters. Only an interrupted removal needs an operator for that.
    async fn repair(&mut self) -> Result<(), Failure> {
        self.take_all(&[Heal, Start], &[1, 2, 3]).await;
        for _ in 0..100 {
            let nodes = self.cluster.nodes.keys().map(|node| Some(self.identity(*node)?.node_id));
            if nodes.collect::<Option<BTreeSet<u64>>>() == Some(self.voters()) {
                self.half_removed.clear();
                return converge(&self.cluster).await;
            }
            for Identity { node_id, .. } in self.half_removed.iter().filter_map(|node| self.identity(*node)) {
                self.change(1, Change::Promote(v1::PromoteMember { node_id })).await;
            }
            self.take_all(&[Decide], &[1, 2, 3]).await;
        }
        Err(Failure::NotConverged(format!("{:?}", self.members())))
    }

    /// Saves through `node`, and returns the id of the event that was acknowledged.
    async fn save(&self, node: u64, name: &str) -> Result<String, Failure> {
        for attempt in 0..50 {
            let id = format!("{name}-{attempt}");
            if save(&self.cluster, node, id.clone()).await?.0.is_ok() {
                return Ok(id);
            }
            sleep(PAUSE).await;
        }
        Err(Failure::NotConverged(format!("no save succeeds among {:?}", self.members())))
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
            origin: origin("simulation"),
            empty: BTreeMap::new(),
            half_removed: BTreeSet::new(),
            witnessed: BTreeMap::new(),
        };
        scenario(&mut world, &mut random).await
    })
}

async fn lose_one_volume_at_a_time(world: &mut World, random: &mut SmallRng) -> Result<(), Failure> {
    let mut acknowledged = Vec::new();
    for round in 0..3 {
        let has_operator = random.random_bool(0.6);
        world.stumble(random, has_operator).await;
        world.repair().await?;
        create_boundary(&world.cluster, BOUNDARY, 1).await?;
        let failing = random.random_range(1..=NODES);
        world.take(Stop, failing).await;
        acknowledged.push(world.save(failing % NODES + 1, &round.to_string()).await?);
        world.repair().await?;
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

async fn lose_one_volume_again_and_again(world: &mut World, _: &mut SmallRng) -> Result<(), Failure> {
    world.repair().await?;
    create_boundary(&world.cluster, BOUNDARY, 1).await?;
    for round in 0..3 {
        world.take(Wipe, 3).await;
        world.save(1, &round.to_string()).await?;
        world.repair().await?;
    }
    assert_eq!((world.voters(), world.members().len()), ([1, 2, 6].into(), 6));
    Ok(())
}

async fn mount_the_old_volume_again(world: &mut World, _: &mut SmallRng) -> Result<(), Failure> {
    world.repair().await?;
    let old = world.cluster.nodes[&3].clone();
    world.take(Wipe, 3).await;
    world.repair().await?;
    world.take(Stop, 3).await;
    world.cluster.nodes.insert(3, old);
    world.repair().await?;
    assert_eq!(world.voters(), [1, 2, 3].into());
    Ok(())
}

async fn lose_a_volume_and_move(world: &mut World, random: &mut SmallRng) -> Result<(), Failure> {
    world.repair().await?;
    let old = world.cluster.nodes.remove(&3).unwrap();
    old.crash(Crash::PowerLoss);
    let Cluster { network, trace, .. } = world.cluster.clone();
    let new = Node::new(4, random.random(), profile(random), old.clock().clone(), network, trace);
    sleep(3 * TIMEOUT).await;
    let (vfs, dir) = (new.disk().vfs(), Path::new(DATA_DIR));
    let ticket = Newcomer::open(&vfs, &world.random, dir).unwrap().ticket();
    world.join(4, 1, ticket, 3).await.unwrap().write(&vfs, dir).unwrap();
    new.start(&BTreeMap::new(), SYNC);
    world.cluster.nodes.insert(4, new);
    sleep(5 * TIMEOUT).await;
    assert_eq!(world.voters(), [1, 2, 4].into());
    Ok(())
}

async fn start_a_node_of_another_cluster(world: &mut World, _: &mut SmallRng) -> Result<(), Failure> {
    world.repair().await?;
    world.origin = origin("staging");
    world.take_all(&[Wipe, Start], &[3]).await;
    world.take_all(&[Decide; 20], &[3]).await;
    assert!(world.identity(3).is_none() && world.members().len() == 3, "a stranger has joined");
    Ok(())
}

#[test]
fn a_lost_volume_costs_one_voter_until_its_node_has_caught_up() {
    play(0, lose_one_volume_again_and_again).unwrap();
    play(0, mount_the_old_volume_again).unwrap();
    play(0, lose_a_volume_and_move).unwrap();
}

#[test]
fn a_node_of_another_cluster_stays_out() {
    play(0, start_a_node_of_another_cluster).unwrap();
}

#[test]
#[cfg(feature = "seeded-faults")]
fn a_fourth_voter_and_a_stranger_are_caught() {
    use tidemark_state_machine::seeded_faults::SeededFault;

    let is_caught = |played, words| matches!(played, Err(Failure::Panicked(what)) if what.contains(words));
    let planted = SeededFault::RejoinAddsVoter.plant();
    assert!((0..8).any(|seed| is_caught(play(seed, lose_one_volume_at_a_time), "two votes")));
    drop(planted);
    let _planted = SeededFault::RejoinsAnyCluster.plant();
    assert!(is_caught(play(0, start_a_node_of_another_cluster), "a stranger"));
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
