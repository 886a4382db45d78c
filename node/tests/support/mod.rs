//! Real nodes in this process, on loopback, for tests.

#[allow(dead_code)] // Each test binary uses a part of it.
pub mod shell;
#[allow(dead_code)] // Not every test binary uses it.
pub mod tls_proxy;

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU16, AtomicU32, Ordering},
    time::Duration,
};

use tempfile::TempDir;
use tidemark_client::{Client, Options};
use tidemark_node::{
    config::{Address, Config, Engine},
    node::Node,
};
use tidemark_proto::v1;

/// Everything in these tests must be done by then; they end when it is, not after a fixed time.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// A cluster in this process.
pub struct Cluster {
    pub nodes: Vec<Option<Node>>,
    configs: Vec<Config>,
    _dir: TempDir,
}

/// A loopback address that no other test has, so that fixed ports can be used: a port that was merely free a moment
/// ago may be taken by a neighbour, or by an outgoing connection, before the node or its restart listens on it.
pub fn own_host() -> String {
    static CLUSTERS: AtomicU32 = AtomicU32::new(1);
    let (process, cluster) = (std::process::id(), CLUSTERS.fetch_add(1, Ordering::Relaxed));
    format!("127.{}.{}.{}", 1 + (process >> 8) % 250, process % 256, 1 + cluster % 250)
}

/// A host and a port of this test alone. The next 249 ports are its own too. macOS has only one loopback address, so there each test
/// gets other ports instead, below those of outgoing connections. `cargo test` runs one test program at a time.
fn own_address() -> Address {
    static CLUSTERS: AtomicU16 = AtomicU16::new(0);
    if cfg!(all(target_os = "linux", not(feature = "portable"))) {
        return Address::new(own_host(), 7_400);
    }
    let mut first_ports = (0..100).map(|_| 7_750 + 250 * (CLUSTERS.fetch_add(1, Ordering::Relaxed) % 100));
    let first_port = first_ports.find(|&first| (first..first + 250).all(has_no_listener));
    Address::new("127.0.0.1", first_port.expect("250 free ports in a row"))
}

/// Whether a port of 127.0.0.1 is free of servers, such as the developer's own.
fn has_no_listener(port: u16) -> bool {
    let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("an option of the socket");
    socket.bind(([127, 0, 0, 1], port).into()).is_ok()
}

impl Cluster {
    /// Starts `size` nodes whose configuration `adjust` may change, and waits until all of them serve. Before that, local
    /// reads, health checks and the console answer at once from an empty state.
    pub async fn start(size: u64, adjust: impl Fn(&mut Config)) -> Self {
        let cluster = Self::launch(size, adjust).await;
        for node in cluster.nodes.iter().flatten() {
            tokio::time::timeout(PATIENCE, node.recovered()).await.expect("the node recovers");
        }
        cluster
    }

    /// As [`start`](Self::start), without waiting.
    pub async fn launch(size: u64, adjust: impl Fn(&mut Config)) -> Self {
        let dir = TempDir::new().expect("a temporary directory");
        let Address { host, port, .. } = own_address();
        let address = |base: u16, id: u64| Address::new(&host, base + u16::try_from(id).expect("few nodes"));
        let founders = if size == 1 { 0 } else { size };
        let members: BTreeMap<u64, Address> =
            (1..=founders).map(|id| (id, address(port + 100, id))).collect();
        let mut configs = Vec::new();
        for id in 1..=size {
            let mut config = Config {
                data_dir: dir.path().join(format!("node-{id}")),
                engine: Engine::Sqlite,
                listen: address(port, id),
                ..Config::default()
            };
            // On a busy machine the time would end a search before the keys that a test counts on.
            config.limits.read_scan_ms = 60_000;
            // By the name of the test, so that a failure repeats.
            let turn = std::thread::current().name().map_or(0, str::len) as u64 + id;
            (config.server.raft_threads, config.server.runtime_threads) =
                tidemark_local_cluster::threads_in_turn(turn);
            config.cluster.node_id = Some(id);
            config.cluster.initial_members = members.clone();
            adjust(&mut config);
            configs.push(config);
        }
        // With `rejoin`, each start waits for the others.
        let started = futures::future::join_all(configs.iter().cloned().map(Node::start)).await;
        let nodes = started.into_iter().map(|node| Some(node.expect("the node starts"))).collect();
        Self { nodes, configs, _dir: dir }
    }

    /// Starts a node that joins through `member`, in a new data directory; its index. Its id is one more if no node has joined
    /// elsewhere.
    pub async fn join(&mut self, member: Address, adjust: impl Fn(&mut Config)) -> usize {
        let index = self.configs.len();
        let port = self.configs[0].listen.port + u16::try_from(index).expect("few nodes");
        let host = self.configs[0].listen.host.clone();
        let mut config = Config {
            data_dir: self._dir.path().join(format!("node-{}", index + 1)),
            engine: Engine::Sqlite,
            listen: Address::new(&host, port),
            peer_listen: Some(Address::new(&host, port + 100)),
            ..Config::default()
        };
        config.cluster.join = Some(member);
        adjust(&mut config);
        self.configs.push(config);
        self.nodes.push(None);
        self.start_node(index).await;
        index
    }

    /// The configuration of a node, to be changed while it is down.
    pub fn config(&mut self, index: usize) -> &mut Config {
        &mut self.configs[index]
    }

    /// Where a node keeps its data.
    pub fn data_dir(&self, index: usize) -> &std::path::Path {
        &self.configs[index].data_dir
    }

    /// Starts a node that is down.
    pub async fn start_node(&mut self, index: usize) {
        let node = Node::start(self.configs[index].clone()).await.expect("the node starts");
        self.nodes[index] = Some(node);
    }

    /// Stops a node in order.
    pub async fn stop_node(&mut self, index: usize) {
        self.nodes[index].take().expect("the node runs").shutdown().await;
    }

    /// Where clients reach a node.
    pub fn address(&self, index: usize) -> String {
        self.configs[index].listen.to_string()
    }

    /// A client of one certain node.
    pub async fn client(&self, index: usize) -> Client {
        let mut options = Options::new([self.address(index)]);
        options.discovery = tidemark_client::Discovery::GivenOnly;
        options.request_timeout = PATIENCE;
        Client::connect(options).await.expect("the node answers")
    }

    /// The value of a node's counter or gauge. `series` is its name with its labels, as the page of metrics spells them.
    pub async fn metric(&self, index: usize, series: &str) -> u64 {
        let node = self.nodes[index].as_ref().expect("the node runs");
        let page = node.metrics().text().await.expect("the node writes its metrics");
        let value = page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        let value = value.unwrap_or_else(|| panic!("the metrics lack {series}:\n{page}"));
        value.parse().expect("the value is a whole number")
    }

    /// The index of the leader, once there is one.
    pub async fn leader(&self) -> usize {
        let client = self.client(self.nodes.iter().position(Option::is_some).expect("a node runs")).await;
        let deadline = tokio::time::Instant::now() + PATIENCE;
        loop {
            let info = client.cluster_info().await.expect("the node answers");
            if info.leader_id > 0 && self.nodes[info.leader_id as usize - 1].is_some() {
                return info.leader_id as usize - 1;
            }
            assert!(tokio::time::Instant::now() < deadline, "no leader was elected");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Waits until `condition` holds.
pub async fn wait_until(what: &str, condition: impl AsyncFn() -> bool) {
    let deadline = tokio::time::Instant::now() + PATIENCE;
    while !condition().await {
        assert!(tokio::time::Instant::now() < deadline, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Entries and segments so small that the log is cut soon, and who was away needs a snapshot.
pub fn keep_little_log(config: &mut Config) {
    config.raft.segment_bytes = 256 * 1024;
    config.limits.max_entry_bytes = 64 * 1024;
    config.limits.max_save_bytes = 32 * 1024;
    config.limits.max_event_bytes = 16 * 1024;
    config.sequencer.entry_bytes = 32 * 1024;
    config.limits.peer_append_bytes = 64 * 1024;
    config.raft.snapshot_log_bytes = 1024 * 1024;
    config.raft.keep_log_bytes = 256 * 1024;
}

/// A boundary of this name without anything special.
pub fn boundary(name: &str) -> v1::BoundaryDefinition {
    v1::BoundaryDefinition { name: name.to_owned(), ..v1::BoundaryDefinition::default() }
}

/// Creates a boundary and waits until it takes requests.
pub async fn create(client: &Client, definition: v1::BoundaryDefinition) -> v1::Boundary {
    let name = definition.name.clone();
    let mut boundary = client.create_boundary(definition).await.expect("the boundary is created");
    let deadline = tokio::time::Instant::now() + PATIENCE;
    while boundary.state() != v1::BoundaryState::Active {
        assert!(tokio::time::Instant::now() < deadline, "not in time: {boundary:?}");
        tokio::time::sleep(Duration::from_millis(5)).await;
        let found = client.get_boundary(name.as_str()).await.expect("it is there");
        boundary = found.boundary.expect("a boundary is described");
    }
    boundary
}

/// A read of everything, linearizable.
pub fn everything(name: &str) -> v1::GetEventsRequest {
    v1::GetEventsRequest { boundary: name.to_owned(), count: 1_000, ..v1::GetEventsRequest::default() }
}
