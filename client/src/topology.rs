//! Tracks the members of the cluster and chooses the node for the next call.
//!
//! The preferred node is the leader as far as known. It changes at once when it fails or names another leader; a
//! background task asks all nodes for the members, more often while something is wrong. Nodes forward, so a wrong
//! guess costs time and never correctness.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use futures::future::join_all;
use parking_lot::Mutex;
use tidemark_proto::v1::cluster_client::ClusterClient;
use tidemark_proto::v1::{GetClusterInfoRequest, GetClusterInfoResponse};
use tidemark_proto::{ApiError, ClusterIdentity, LeaderHint, SILENT_LEADER_KEY, UnknownCause};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use tonic::Code;

use crate::channel::Connector;
use crate::error::Error;
use crate::node::{Node, attempt, within};
use crate::options::{Discovery, Options};
use crate::pin::Pin;
use crate::retry::Failure;

/// For one answer about the cluster.
const INFO_TIMEOUT: Duration = Duration::from_secs(1);
/// For the answer of a node that waits for an election.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Between two rounds of questions while no leader is known.
const REFRESH_PAUSE: Duration = Duration::from_millis(200);
/// More members than this are not learned: a cluster has at most a handful.
const NODES_MAX: usize = 64;

pub(crate) struct Topology {
    connector: Arc<Connector>,
    /// The client was given the identity of its cluster.
    is_strict: bool,
    view: ArcSwap<View>,
    /// Held while the view is replaced.
    changing: Mutex<()>,
    refresh_wanted: Arc<Notify>,
    leader: Mutex<Option<Leader>>,
}

/// The latest leader that the nodes have named.
#[derive(Clone)]
struct Leader {
    node: Arc<Node>,
    id: u64,
    term: u64,
}

/// Never without nodes.
#[derive(Clone)]
struct View {
    /// The given addresses. They stay, in case members are unreachable at the addresses that they advertise.
    seeds: Vec<Arc<Node>>,
    nodes: Vec<Arc<Node>>,
    preferred: Arc<Node>,
}

impl View {
    fn of_seeds(connector: &Arc<Connector>, identity: Option<ClusterIdentity>) -> Result<Self, Error> {
        let pin = Arc::new(Pin::new(identity));
        let node = |address: &String| Node::new(address, connector, &pin).map(Arc::new);
        let seeds: Vec<_> = connector.options.addresses.iter().map(node).collect::<Result<_, _>>()?;
        Ok(Self { preferred: seeds.first().ok_or(Error::NoAddress)?.clone(), nodes: seeds.clone(), seeds })
    }
}

/// What one round of questions found.
#[derive(Debug)]
pub(crate) enum Refreshed {
    /// No node answered.
    Unreachable(ApiError),
    /// All given addresses lead to another cluster than the one that the client was given.
    OtherCluster(ApiError),
    /// A node answered, but the client knows no leader to try.
    NoLeader,
    /// The leader is preferred now.
    Leader,
}

impl Topology {
    pub(crate) fn new(options: Options, identity: Option<ClusterIdentity>) -> Result<Arc<Self>, Error> {
        let connector = Connector::new(options)?;
        let view = ArcSwap::from_pointee(View::of_seeds(&connector, identity)?);
        let is_strict = identity.is_some();
        Ok(Arc::new_cyclic(|topology| {
            connector.topology.get_or_init(|| topology.clone());
            let changing = Mutex::new(());
            Self {
                connector,
                is_strict,
                view,
                changing,
                refresh_wanted: Arc::default(),
                leader: Mutex::new(None),
            }
        }))
    }

    /// Asks another node whether the leader at `address` has a successor. Nothing if it does not lead, or is the only node.
    pub(crate) fn is_replaced(&self, address: &str) -> Option<impl Future<Output = bool> + use<>> {
        let leader = self.leader.lock().clone().filter(|leader| leader.node.address() == address)?;
        let view = self.view.load();
        let others = view.nodes.iter().filter(|node| node.address() != address);
        let mut witness = ClusterClient::new(others.min_by_key(|node| node.is_avoided())?.channel());
        Some(async move {
            let asked = attempt(Instant::now() + SUCCESSOR_TIMEOUT, |timeout| {
                let mut request = within(timeout, GetClusterInfoRequest {});
                request.metadata_mut().insert(SILENT_LEADER_KEY, leader.id.into());
                witness.get_cluster_info(request)
            });
            asked.await.is_ok_and(|info| info.term > leader.term && ![0, leader.id].contains(&info.leader_id))
        })
    }

    pub(crate) fn preferred(&self) -> Arc<Node> {
        self.view.load().preferred.clone()
    }

    /// Draws the conclusions from a failed attempt.
    pub(crate) fn learn_from(&self, node: &Arc<Node>, failure: &Failure) {
        self.learn_of_credentials(failure.error());
        match failure {
            _ if matches!(failure.error(), ApiError::OtherCluster { .. }) => {
                self.node_failed(node);
                self.refresh_wanted.notify_one();
            }
            Failure::NotSent(error) if error.is_about_caller() => {}
            // The node is busy, not gone.
            Failure::Lost(error) if error.code() == Code::ResourceExhausted => {}
            Failure::NotSent(_) | Failure::Lost(_) => self.node_failed(node),
            Failure::Refused(error) if error.is_out_of_connections() => self.node_failed(node),
            Failure::Refused(error) => match error {
                ApiError::NotLeader { leader } => match leader {
                    Some(hint) if !hint.address.is_empty() => self.follow(node, hint),
                    Some(_) | None => self.turn_from(node),
                },
                ApiError::Stopping | ApiError::Recovering => self.node_failed(node),
                ApiError::NoQuorum | ApiError::NotCaughtUp { .. } | ApiError::BoundaryNotInstalled { .. } => {
                    self.turn_from(node);
                }
                ApiError::OutcomeUnknown { cause } => match cause {
                    // The node answers and forwards requests. Stay with it: the next node may be the lost leader.
                    UnknownCause::LeadershipLost | UnknownCause::Deadline => self.look_for_leader(),
                    UnknownCause::Stopping => self.node_failed(node),
                },
                // The other errors say nothing about the node.
                _ => {}
            },
        }
    }

    fn learn_of_credentials(&self, error: &ApiError) {
        if let ApiError::Unauthenticated { .. } = error {
            self.connector.refused();
        }
    }

    fn discovers(&self) -> bool {
        self.connector.options.discovery == Discovery::Members
    }

    fn look_for_leader(&self) {
        if self.discovers() {
            self.refresh_wanted.notify_one();
        }
    }

    fn node_failed(&self, node: &Arc<Node>) {
        node.failed();
        self.turn_from(node);
    }

    /// Prefers the next node that is not known to be bad, if this one is still the preferred one.
    fn turn_from(&self, node: &Arc<Node>) {
        self.look_for_leader();
        if !Arc::ptr_eq(&self.view.load().preferred, node) {
            return;
        }
        let _changing = self.changing.lock();
        let view = self.view.load_full();
        if !Arc::ptr_eq(&view.preferred, node) {
            return;
        }
        let position = view.nodes.iter().position(|other| Arc::ptr_eq(other, node)).unwrap_or(0);
        let others = || view.nodes.iter().cycle().skip(position + 1).take(view.nodes.len() - 1);
        let next = others().find(|other| !other.is_avoided()).or_else(|| others().next());
        if let Some(next) = next {
            tracing::debug!(from = node.address(), to = next.address(), "turning to another node");
            self.view.store(Arc::new(View { preferred: next.clone(), ..View::clone(&view) }));
        }
    }

    /// Prefers the node that another one named as its leader.
    fn follow(&self, node: &Arc<Node>, hint: &LeaderHint) {
        self.look_for_leader();
        if node.address() == hint.address {
            return self.turn_from(node);
        }
        if self.view.load().preferred.address() == hint.address {
            return;
        }
        let changing = self.changing.lock();
        let view = self.view.load_full();
        let known = view.nodes.iter().find(|other| other.address() == hint.address).cloned();
        let named = known.or_else(|| self.add(&view, &hint.address));
        match named {
            Some(named) if !named.is_avoided() => {
                let mut nodes = view.nodes.clone();
                if !nodes.iter().any(|other| Arc::ptr_eq(other, &named)) {
                    nodes.push(named.clone());
                }
                tracing::debug!(from = node.address(), to = named.address(), "following a leader hint");
                self.view.store(Arc::new(View { seeds: view.seeds.clone(), nodes, preferred: named }));
            }
            Some(_) | None => {
                drop(changing);
                self.turn_from(node);
            }
        }
    }

    fn add(&self, view: &View, address: &str) -> Option<Arc<Node>> {
        if !self.discovers() || view.nodes.len() >= NODES_MAX {
            return None;
        }
        // A hint that is no address is like none.
        Node::new(address, &self.connector, view.preferred.pin()).ok().map(Arc::new)
    }

    /// Asks all nodes about the cluster, at the same time.
    pub(crate) async fn refresh(&self) -> Refreshed {
        let view = self.view.load_full();
        let answers = join_all(view.nodes.iter().map(|node| ask(node))).await;
        let (mut infos, mut refused, mut is_unknown, mut lost) = (Vec::new(), false, false, Vec::new());
        for (node, answer) in view.nodes.iter().zip(answers) {
            match answer {
                Ok(info) => {
                    node.succeeded();
                    node.is_stranger.store(false, Ordering::Relaxed);
                    infos.push((node.clone(), info));
                }
                Err(Failure::Refused(error)) if !matches!(error, ApiError::OtherCluster { .. }) => {
                    self.learn_of_credentials(&error);
                    (refused, is_unknown) = (true, is_unknown || error.is_about_caller());
                }
                Err(Failure::NotSent(error) | Failure::Lost(error) | Failure::Refused(error)) => {
                    node.failed();
                    lost.push((node, error));
                }
            }
        }
        if infos.is_empty() && !refused {
            return self.without_own_cluster(&view, &lost);
        }
        for (node, error) in lost.iter().filter(|(_, error)| matches!(error, ApiError::OtherCluster { .. })) {
            if !infos.is_empty() && !node.is_stranger.swap(true, Ordering::Relaxed) {
                tracing::warn!(address = node.address(), %error, "not using a node");
            }
        }
        // With the given ones only, and for a caller that is refused, there is nothing to find out or to ask again soon.
        if !self.discovers() || (is_unknown && infos.is_empty()) || self.adopt(&infos) {
            Refreshed::Leader
        } else {
            Refreshed::NoLeader
        }
    }

    /// No node of the pinned cluster has answered. Moves to another one if that has replaced it (ADR 029).
    fn without_own_cluster(&self, view: &View, lost: &[(&Arc<Node>, ApiError)]) -> Refreshed {
        let seeds = lost.iter().filter(|(node, _)| view.seeds.iter().any(|seed| Arc::ptr_eq(seed, node)));
        let found = Vec::from_iter(seeds.filter_map(|(node, error)| match error {
            ApiError::OtherCluster { found } => Some((node, *found)),
            _ => None,
        }));
        let unreachable = Refreshed::Unreachable(no_node_answered(lost));
        // Members that have not applied the nonce yet report less.
        let Some(&(_, other)) = found.iter().max_by_key(|(_, identity)| identity.has_nonce()) else {
            return unreachable;
        };
        let are_all_found = found.len() == view.seeds.len();
        if self.is_strict {
            return if are_all_found {
                Refreshed::OtherCluster(ApiError::OtherCluster { found: other })
            } else {
                unreachable
            };
        }
        let is_neighbour =
            !are_all_found && found.iter().any(|(node, _)| node.is_stranger.load(Ordering::Relaxed));
        if is_neighbour || !found.iter().all(|(_, identity)| identity.matches(other)) {
            return unreachable;
        }
        let _changing = self.changing.lock();
        // Another round may have discovered members meanwhile, or moved the client.
        let was_asked = |known| view.nodes.iter().any(|node| Arc::ptr_eq(node, known));
        let present = self.view.load_full();
        if present.nodes.iter().all(was_asked)
            && let Ok(moved) = View::of_seeds(&self.connector, Some(other))
        {
            let from = view.preferred.pin().identity().map(tracing::field::display);
            tracing::warn!(from, to = %other, "the cluster at the configured addresses was restored or created anew; using it");
            self.view.store(Arc::new(moved));
        }
        Refreshed::NoLeader
    }

    /// When nothing is wrong it is enough that the preferred node says it leads: with many clients, asking every
    /// node each time would cost the cluster something.
    async fn confirm(&self) -> bool {
        let node = self.preferred();
        match ask(&node).await {
            // Only a given address can add the nonce to the pin.
            Ok(info) if node.pin().identity() != Some(identity_of(&info)) => false,
            Ok(info) if info.leader_id == info.node_id => self.adopt(&[(node, info)]),
            Ok(_) | Err(_) => false,
        }
    }

    /// Takes over what the answers say; tells whether the leader is preferred now.
    fn adopt(&self, infos: &[(Arc<Node>, GetClusterInfoResponse)]) -> bool {
        // The answer with the highest term names the latest leader, which knows the members best: a removed node may
        // not know those that joined later.
        let newest = infos
            .iter()
            .map(|(_, info)| info)
            .max_by_key(|info| (info.term, info.leader_id, info.node_id == info.leader_id));
        let Some(newest) = newest else { return false };
        let _changing = self.changing.lock();
        let view = self.view.load_full();
        if infos.iter().any(|(node, _)| !Arc::ptr_eq(node.pin(), view.preferred.pin())) {
            return false;
        }
        // Where a node has answered it can be reached, whatever address it goes by among the members.
        let mut members: BTreeMap<u64, Arc<Node>> = BTreeMap::new();
        for (node, info) in infos {
            members.entry(info.node_id).or_insert_with(|| node.clone());
        }
        for member in newest.members.iter().filter(|member| !member.client_address.is_empty()) {
            if members.contains_key(&member.node_id) || members.len() >= NODES_MAX {
                continue;
            }
            let known = view.nodes.iter().find(|node| node.address() == member.client_address).cloned();
            if let Some(node) = known.or_else(|| self.add(&view, &member.client_address)) {
                members.insert(member.node_id, node);
            }
        }
        // 0 stands for none.
        let leader = (newest.leader_id != 0).then(|| members.get(&newest.leader_id)).flatten();
        if let Some(node) = leader.cloned() {
            *self.leader.lock() = Some(Leader { node, id: newest.leader_id, term: newest.term });
        }
        let leader = leader.filter(|leader| !leader.is_avoided()).cloned();
        let mut nodes: Vec<_> = members.into_values().collect();
        for node in &view.seeds {
            if !nodes.iter().any(|other| Arc::ptr_eq(other, node)) {
                nodes.push(node.clone());
            }
        }
        let found = leader.is_some();
        let kept = nodes.iter().find(|node| Arc::ptr_eq(node, &view.preferred)).cloned();
        if let Some(preferred) = leader.or(kept).or_else(|| nodes.first().cloned()) {
            self.view.store(Arc::new(View { seeds: view.seeds.clone(), nodes, preferred }));
        }
        found
    }

    /// Keeps the topology fresh until it is dropped. Without discovery it only looks whether the cluster was replaced.
    pub(crate) async fn keep_fresh(topology: Weak<Self>) {
        let Some((wanted, interval, discovers)) = topology.upgrade().map(|topology| {
            (
                topology.refresh_wanted.clone(),
                topology.connector.options.refresh_interval,
                topology.discovers(),
            )
        }) else {
            return;
        };
        let mut pause = Duration::ZERO;
        loop {
            let quiet = tokio::select! {
                () = wanted.notified() => false,
                () = sleep(pause), if discovers => pause == interval,
            };
            let began = Instant::now();
            let Some(topology) = topology.upgrade() else { return };
            if quiet && topology.confirm().await {
                continue;
            }
            pause = match topology.refresh().await {
                Refreshed::Leader => interval,
                Refreshed::NoLeader | Refreshed::Unreachable(_) | Refreshed::OtherCluster(_) => REFRESH_PAUSE,
            };
            drop(topology);
            // However many calls fail, the nodes are asked at most this often.
            sleep(REFRESH_PAUSE.saturating_sub(began.elapsed())).await;
        }
    }
}

/// Lists each node with its error.
fn no_node_answered(lost: &[(&Arc<Node>, ApiError)]) -> ApiError {
    let reasons =
        lost.iter().map(|(node, error)| (node.address(), error)).map(|(address, error)| match error {
            ApiError::Transport { message, .. } => format!("{address}: {message}"),
            typed => format!("{address}: {typed}"),
        });
    ApiError::Transport { code: Code::Unavailable, message: reasons.collect::<Vec<_>>().join("; ") }
}

async fn ask(node: &Node) -> Result<GetClusterInfoResponse, Failure> {
    let mut client = ClusterClient::new(node.channel());
    let info = attempt(Instant::now() + INFO_TIMEOUT, |timeout| async move {
        client.get_cluster_info(within(timeout, GetClusterInfoRequest {})).await
    });
    let info = info.await?;
    node.channel().check(identity_of(&info)).map_err(Failure::Refused)?;
    Ok(info)
}

fn identity_of(info: &GetClusterInfoResponse) -> ClusterIdentity {
    ClusterIdentity::reported(&info.cluster_identity, &info.cluster_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_round_moves_the_client_only_if_it_has_asked_all_members() {
        let topology = Topology::new(Options::new(["127.0.0.1:1"]), None).unwrap();
        let other: ClusterIdentity = "b".repeat(32).parse().unwrap();
        let pin_after_round_over = |view: &View| {
            topology.without_own_cluster(view, &[(&view.seeds[0], ApiError::OtherCluster { found: other })]);
            topology.preferred().pin().identity()
        };
        let early = topology.view.load_full();
        let member = tidemark_proto::v1::MemberInfo {
            node_id: 2,
            client_address: "127.0.0.1:2".into(),
            ..Default::default()
        };
        let info = GetClusterInfoResponse { node_id: 1, members: vec![member], ..Default::default() };
        topology.adopt(&[(early.preferred.clone(), info)]);
        assert_eq!(pin_after_round_over(&early), None);
        assert_eq!(pin_after_round_over(&topology.view.load_full()), Some(other));
    }
}
