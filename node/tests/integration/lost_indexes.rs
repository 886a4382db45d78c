//! After a snapshot or a restore, a node was once ready and could lead without its indexes, and then refused conditions.

use tidemark_client::{Client, EventToSave, SaveRequest};
use tidemark_node::{
    config::{Address, Config, Engine},
    node::restore,
};
use tidemark_proto::v1;
use tidemark_raft::backup::Reader;

use crate::{
    http,
    support::{Cluster, keep_little_log, shell::Shell, wait_until},
};

const LAST_ENGINE: Engine = if cfg!(feature = "rocksdb") { Engine::RocksDb } else { Engine::Sqlite };
const DECIDE: &str = "tidemark put shop Registered name=new --expect 'none: name=new'";

fn scaled(config: &mut Config) {
    keep_little_log(config);
    config.limits.check_scan_keys = 100;
    config.limits.read_scan_keys = 100;
    config.peer_listen = Some(Address::new(&config.listen.host, config.listen.port + 100));
}

/// Restarts a node. While its disk counts as full, it builds no indexes.
async fn restart(cluster: &mut Cluster, node: usize, is_full: bool) {
    if cluster.nodes[node].is_some() {
        cluster.stop_node(node).await;
    }
    cluster.config(node).limits.min_free_bytes = is_full.then_some(1 << 60);
    cluster.start_node(node).await;
}

fn at(cluster: &Cluster, node: usize, line: &str) -> String {
    format!("export TIDEMARK_URL={}; {line}", cluster.address(node))
}

/// Appends 4,000 events, and indexes them afterwards.
async fn fill(cluster: &Cluster, shell: &Shell, padding: usize) -> Client {
    shell.ok(&at(cluster, 0, "tidemark boundary create shop")).await;
    let (client, padding) = (cluster.client(0).await, "x".repeat(padding));
    for batch in 0..80 {
        let event =
            |n| EventToSave::new("Registered", format!(r#"{{"name":"{batch}-{n}","note":"{padding}"}}"#));
        client
            .save((0..50).map(event).fold(SaveRequest::new("shop"), SaveRequest::event))
            .await
            .expect("saved");
    }
    shell.ok(&at(cluster, 0, "tidemark index create shop by_name --field name --wait")).await;
    client
}

async fn member(client: &Client, node: usize) -> v1::MemberInfo {
    client.cluster_info().await.expect("it responds").members.swap_remove(node)
}

async fn is_ready(cluster: &Cluster, node: usize) -> bool {
    http::send("GET", &format!("http://{}/healthz", cluster.address(node)), &[], "").await.status == 200
}

async fn has_its_index_once_ready(cluster: &Cluster, node: usize) {
    let client = cluster.client(node).await;
    wait_until("it is ready", async || is_ready(cluster, node).await).await;
    assert_eq!(client.get_index("shop", "by_name").await.expect("it exists").state(), v1::IndexState::Ready);
}

async fn waits_for_its_indexes(cluster: &Cluster, shell: &Shell, node: usize) {
    let (client, id) = (cluster.client(0).await, node + 1);
    wait_until("it has the events", async || {
        let member = member(&client, node).await;
        member.indexed_percent.is_some() && member.lag_entries == 0
    })
    .await;
    shell
        .prints(&at(cluster, 0, "tidemark cluster status"), &format!("node {id} builds its indexes ("))
        .await;
    shell.fails(&at(cluster, 0, &format!("tidemark cluster transfer {id}")), "builds its indexes").await;
    assert!(!is_ready(cluster, node).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_snapshot_a_voter_is_not_ready_and_does_not_lead_until_it_has_its_indexes() {
    let mut cluster = Cluster::start(3, |config| {
        scaled(config);
        // From a leader with RocksDB it would get files, which have the indexes.
        if config.cluster.node_id == Some(3) {
            config.engine = LAST_ENGINE;
        }
    })
    .await;
    cluster.stop_node(2).await;
    let shell = Shell::new();
    let client = fill(&cluster, &shell, 300).await;
    for node in 0..2 {
        wait_until("the log is cut", async || member(&client, node).await.first_log_index > 20).await;
    }
    restart(&mut cluster, 2, true).await;
    waits_for_its_indexes(&cluster, &shell, 2).await;
    let criteria = vec![tidemark_client::tag("name").eq("new").into()];
    let latest = v1::GetLatestByCriteriaRequest { boundary: "shop".into(), criteria, ..Default::default() };
    let error = cluster.client(2).await.get_latest_by_criteria(latest).await.unwrap_err().to_string();
    assert!(error.contains("read_scan_keys (100): the index by_name is still being built"), "{error}");

    restart(&mut cluster, 2, false).await;
    has_its_index_once_ready(&cluster, 2).await;
    shell.ok(&at(&cluster, 2, &format!("tidemark cluster transfer 3; {DECIDE}"))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_joins_through_the_log_gets_its_vote_after_its_indexes() {
    let (mut cluster, shell) = (Cluster::start(1, scaled).await, Shell::new());
    let client = fill(&cluster, &shell, 0).await;
    let full = |config: &mut Config| {
        scaled(config);
        config.limits.min_free_bytes = Some(1 << 60);
    };
    cluster.join(cluster.address(0).parse().unwrap(), full).await;
    waits_for_its_indexes(&cluster, &shell, 1).await;
    shell.fails(&at(&cluster, 0, "tidemark cluster promote 2 --wait 1"), "catch-up").await;

    restart(&mut cluster, 1, false).await;
    has_its_index_once_ready(&cluster, 1).await;
    wait_until("it votes", async || member(&client, 1).await.voter).await;
    shell.ok(&at(&cluster, 1, &format!("tidemark cluster transfer 2; {DECIDE}"))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_node_starts_with_its_indexes() {
    let (cluster, shell) = (Cluster::start(1, scaled).await, Shell::new());
    fill(&cluster, &shell, 0).await;
    shell.ok(&at(&cluster, 0, "tidemark backup --to file")).await;
    let file = std::fs::read(shell.dir.path().join("file")).unwrap();
    for engine in [Engine::Sqlite, LAST_ENGINE] {
        let restored = Cluster::launch(1, |config| {
            scaled(config);
            config.engine = engine;
            restore(Reader::open(&file[..]).unwrap(), config, |_| {}).unwrap();
        })
        .await;
        assert_eq!(restored.nodes[0].as_ref().unwrap().api().describe().await.indexed_percent, None);
        shell.ok(&at(&restored, 0, DECIDE)).await;
    }
}
