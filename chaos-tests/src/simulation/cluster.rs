//! Three simulated nodes and everything that can be done to them from outside.

use std::{collections::BTreeMap, time::Duration};

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::ApiError;
use tidemark_raft::{environment::Executor, log_id_to_record, types::Payload};
use tidemark_server::{
    api::Api,
    write_path::{WriteAnswer, WriteRequest},
};
use tidemark_state_machine::Command;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use super::{
    environment::SimulatedClock,
    network::Network,
    node::{Node, Profile, Running},
    trace::Trace,
};
use crate::{
    history::{LogView, LoggedEntry},
    workloads::NoAnswer,
};

pub(super) const HEALTHY_SYNC: Duration = Duration::from_millis(1);

/// Nodes of a simulated cluster, unless something else is asked for.
pub const NODES: u64 = 3;

/// Bytes of a log that are compared at once.
const LOG_BYTES: u64 = u64::MAX;

/// The cluster.
#[derive(Clone)]
pub struct Cluster {
    /// The nodes by id.
    pub nodes: BTreeMap<u64, Node>,
    /// What connects them.
    pub network: Network,
    /// What happened.
    pub trace: Trace,
    /// The founders. Empty: the nodes know their cluster from their directories.
    pub(super) members: BTreeMap<u64, String>,
}

impl Cluster {
    /// A cluster of `nodes` nodes that were never started, with clocks that differ.
    pub fn new(nodes: u64, seed: u64, profile: &Profile, trace: &Trace) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let network = Network::new(random.random(), trace.clone());
        let members = founders(nodes);
        let mut node = |id: u64| {
            let clock =
                SimulatedClock::new(random.random_range(-2_000..=2_000), random.random_range(-200..=200));
            (id, Node::new(id, random.random(), profile.clone(), clock, network.clone(), trace.clone()))
        };
        let nodes = members.keys().map(|id| node(*id)).collect();
        Self { nodes, network, trace: trace.clone(), members }
    }

    /// Starts a node; nothing happens unless it is down.
    pub fn start(&self, id: u64, sync_latency: Duration) {
        self.nodes[&id].start(&self.members, sync_latency);
    }

    /// Starts all nodes that are down, on fast disks.
    pub fn start_all(&self) {
        for id in self.nodes.keys() {
            self.start(*id, HEALTHY_SYNC);
        }
    }

    /// Takes all nodes down, and replaces their disks. At their next start they found a cluster.
    pub(super) fn wipe(&mut self) {
        self.nodes.values_mut().for_each(|node| *node = node.wiped());
        self.members = founders(self.nodes.len() as u64);
    }

    /// Makes every slow disk fast again.
    pub(super) fn repair_disks(&self) {
        self.nodes.values().for_each(|node| node.set_sync_latency(HEALTHY_SYNC));
    }

    /// Every node that is up.
    pub fn running(&self) -> Vec<(u64, Running)> {
        self.nodes.iter().filter_map(|(id, node)| Some((*id, node.running()?))).collect()
    }

    /// The leader as a node that is up knows it.
    pub fn leader(&self) -> Option<u64> {
        let leads = |(_, running): &(u64, Running)| {
            let status = running.raft.status();
            status.leader.map(|leader| (status.term, leader))
        };
        self.running().iter().filter_map(leads).max().map(|(_, leader)| leader)
    }

    /// Makes a request to a node, on the node's own tasks: a crash takes the request with it.
    ///
    /// # Errors
    ///
    /// [`NoAnswer`] if the node is down, crashes or takes longer than `deadline`.
    pub async fn call<T, F>(
        &self,
        node: u64,
        deadline: Instant,
        request: impl FnOnce(std::sync::Arc<Api>) -> F + Send + 'static,
    ) -> Result<T, NoAnswer>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        self.run(node, deadline, |running| request(running.api)).await
    }

    /// Submits work to the leader by way of a node.
    ///
    /// # Errors
    ///
    /// As of [`call`](Self::call).
    pub async fn submit(
        &self,
        node: u64,
        work: WriteRequest,
        deadline: Instant,
    ) -> Result<Result<WriteAnswer, ApiError>, NoAnswer> {
        let submit = move |running: Running| async move { running.router.submit(work, deadline).await };
        self.run(node, deadline, submit).await
    }

    async fn run<T, F>(
        &self,
        node: u64,
        deadline: Instant,
        request: impl FnOnce(Running) -> F + Send + 'static,
    ) -> Result<T, NoAnswer>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let running = self.nodes[&node].running().ok_or(NoAnswer::NotSent)?;
        let (sender, answer) = oneshot::channel();
        running.executor.clone().spawn(Box::pin(async move {
            // The client may have given up.
            let _ = sender.send(request(running).await);
        }));
        timeout_at(deadline, answer).await.ok().and_then(Result::ok).ok_or(NoAnswer::Lost)
    }

    /// The logs of all nodes that are up, at this moment.
    pub async fn logs(&self) -> Vec<LogView> {
        let mut logs = Vec::new();
        for (node, running) in self.running() {
            // A log that ended in a crash meanwhile cannot be read, and need not be.
            let Ok(entries) = running.raft.log().reader().read_limited(0, u64::MAX, LOG_BYTES).await else {
                continue;
            };
            let logged = |entry: &tidemark_raft::types::Entry| {
                let log_id = log_id_to_record(&entry.log_id);
                let (index, term) = (log_id.index, log_id.term);
                let payload = payload_hash(&entry.payload);
                let keys = keys(&entry.payload, running.raft.group_id());
                LoggedEntry { index, term, payload, keys }
            };
            logs.push(LogView { node, entries: entries.iter().map(logged).collect() });
        }
        logs
    }
}

fn founders(nodes: u64) -> BTreeMap<u64, String> {
    (1..=nodes).map(|id| (id, format!("peer-{id}"))).collect()
}

/// Hashes of the idempotency keys in a batch.
fn keys(payload: &Payload, group: u32) -> Vec<[u8; 16]> {
    let Payload::Normal(command) = payload else { return Vec::new() };
    match Command::decode(command.0.clone(), group).expect("a leader encoded it") {
        Command::AppendBatch(batch) => {
            let keys = batch.requests.iter().filter_map(|request| request.idempotency);
            keys.map(|idempotency| idempotency.key_hash).collect()
        }
        Command::Tick(_)
        | Command::CreateBoundary(_)
        | Command::Bootstrap(_)
        | Command::EraseBoundary(_)
        | Command::Digest(_)
        | Command::CreateIndex(_)
        | Command::DropIndex(_)
        | Command::AcquireLease(_)
        | Command::RenewLeases(_)
        | Command::ReleaseLease(_)
        | Command::CommitPositions(_)
        | Command::ChangeScheduled(_)
        | Command::Sweep(_)
        | Command::CreateGroup(_)
        | Command::DeleteGroup(_)
        | Command::Settle(_)
        | Command::ChangeGroups(_)
        | Command::AdvanceFloors(_)
        | Command::ReplayParked(_)
        | Command::PurgeParked(_)
        | Command::RemoveSettled(_)
        | Command::ResolveConditional(_)
        | Command::GiveNodeIds(_)
        | Command::RaiseFeatureLevel(_)
        | Command::SetClusterNonce(_)
        | Command::ImportRows(_) => Vec::new(),
    }
}

fn payload_hash(payload: &Payload) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    match payload {
        Payload::Blank => hasher.update(b"blank"),
        Payload::Normal(command) => hasher.update(b"command").update(&command.0),
        Payload::Membership(membership) => hasher.update(format!("{membership:?}").as_bytes()),
    };
    *hasher.finalize().as_bytes()
}
