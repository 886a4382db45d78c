//! The cluster of the examples' tests.

use std::{
    collections::BTreeMap,
    path::Path,
    process::Command,
    sync::atomic::{AtomicU16, Ordering},
    time::Duration,
};

use tidemark_client::{Client, Options};
use tidemark_node::{
    config::{Address, Config, Engine},
    node::Node,
};

/// Starts three nodes in this process, on a loopback address that follows from its id.
pub async fn start(dir: &Path) -> (Vec<Node>, Client) {
    // The tests of one process run side by side, so each cluster has ports of its own.
    static CLUSTERS: AtomicU16 = AtomicU16::new(0);
    let offset = 10 * CLUSTERS.fetch_add(1, Ordering::Relaxed);
    let process = std::process::id();
    let host = format!("127.{}.{}.251", 1 + (process >> 8) % 250, process % 256);
    let address =
        |base: u16, id: u64| Address::new(&host, base + offset + u16::try_from(id).expect("few nodes"));
    let members: BTreeMap<u64, Address> = (1..=3).map(|id| (id, address(7_500, id))).collect();
    let mut nodes = Vec::new();
    for id in 1..=3 {
        let mut config = Config {
            data_dir: dir.join(format!("node-{id}")),
            engine: Engine::Sqlite,
            listen: address(7_400, id),
            ..Config::default()
        };
        config.cluster.node_id = Some(id);
        config.cluster.initial_members = members.clone();
        nodes.push(Node::start(config).await.expect("the node starts"));
    }
    let addresses: Vec<String> = (1..=3).map(|id| address(7_400, id).to_string()).collect();
    let options = Options { request_timeout: Duration::from_secs(60), ..Options::new(addresses) };
    let client = Client::connect(options).await.expect("a node answers");
    (nodes, client)
}

/// Runs a program in the root of the workspace against `node`, and returns its output. It must end with 0.
pub fn run(program: &str, node: &Node, flags: &[&str]) -> String {
    let mut command = Command::new(program);
    command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."));
    command.arg(format!("--url={}", node.client_address())).args(flags);
    let ended = tokio::task::block_in_place(|| command.output()).expect("it starts");
    assert!(ended.status.success(), "{ended:?}");
    String::from_utf8_lossy(&ended.stdout).into()
}
