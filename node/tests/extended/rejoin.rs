//! `cluster.rejoin`: the same configuration founds a cluster, and joins it after the loss of a volume.

use std::time::Duration;

use tidemark_node::{
    config::{Address, Config},
    node::{self, Node},
};
use tokio::time::timeout;

use crate::support::{Cluster, own_host, shell::Shell, wait_until};

async fn wipe(cluster: &mut Cluster, index: usize) {
    cluster.stop_node(index).await;
    std::fs::remove_dir_all(cluster.data_dir(index)).expect("it exists");
}

/// Three founders with one event, and a shell that calls the first.
async fn founded() -> (Cluster, Shell) {
    let (cluster, shell) = (Cluster::start(3, |config| config.cluster.rejoin = true).await, Shell::new());
    run(&cluster, &shell, "tidemark boundary create b; tidemark put b Before").await;
    (cluster, shell)
}

async fn run(cluster: &Cluster, shell: &Shell, line: &str) -> String {
    shell.ok(&format!("export TIDEMARK_URL={}; {line}", cluster.address(0))).await
}

async fn voters_become(cluster: &Cluster, expected: &[u64]) {
    let api = cluster.nodes[0].as_ref().expect("it runs").api();
    wait_until(&format!("the voters are {expected:?}"), async || {
        let voters = api.cluster_info().await.members.into_iter().filter(|member| member.voter);
        voters.map(|voter| (voter.node_id, voter.reachable)).eq(expected.iter().map(|id| (*id, true)))
    })
    .await;
}

/// The node once became a fourth voter, and its second loss stopped the two healthy ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_with_an_empty_directory_takes_over_its_own_vote() {
    let (mut cluster, shell) = founded().await;
    for new_id in [4, 5] {
        wipe(&mut cluster, 1).await;
        cluster.start_node(1).await;
        voters_become(&cluster, &[1, 3, new_id]).await;
    }
    wait_until("the status says what to do", async || {
        run(&cluster, &shell, "tidemark cluster status || true").await.contains("cluster remove 4")
    })
    .await;
    let removed = run(&cluster, &shell, "tidemark cluster replace 4 5; tidemark cluster remove 2").await;
    assert!(removed.contains("node 5 has the same address, so keep the data directory"), "{removed}");
    cluster.stop_node(1).await;
    cluster.start_node(1).await;

    let founders = cluster.config(0).cluster.clone();
    let further = |config: &mut Config| {
        config.cluster = founders.clone();
        config.cluster.node_id = Some(4);
    };
    cluster.join(cluster.address(0).parse().unwrap(), further).await;
    voters_become(&cluster, &[1, 3, 5, 6]).await;
    run(&cluster, &shell, "tidemark put b After; tidemark cluster verify").await;
    assert_eq!(run(&cluster, &shell, "tidemark count b").await, "2\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_that_returns_empty_at_a_new_address_takes_over_its_own_vote() {
    let (mut cluster, _shell) = founded().await;
    wipe(&mut cluster, 2).await;
    cluster.config(2).cluster.moved_members.insert(3, Address::new(own_host(), 7_503));
    cluster.start_node(2).await;
    voters_become(&cluster, &[1, 2, 4]).await;
}

/// One wrong address once made a node of a staging cluster a voter in production.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_another_cluster_stays_out() {
    let (mut cluster, shell) = founded().await;
    wipe(&mut cluster, 2).await;
    cluster.config(2).cluster.id_token = "staging".to_owned();
    assert!(timeout(Duration::from_secs(3), Node::start(cluster.config(2).clone())).await.is_err());
    assert_eq!(run(&cluster, &shell, "tidemark cluster status --json | jq '.members | length'").await, "3\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_rejoined_after_a_restore_and_after_force_new() {
    let (mut cluster, shell) = founded().await;
    run(&cluster, &shell, "tidemark backup --to backup").await;
    let founders = cluster.config(0).cluster.clone();
    let members =
        Vec::from_iter(founders.initial_members.iter().map(|(id, address)| format!("{id}={address}")));
    for index in 0..3 {
        wipe(&mut cluster, index).await;
        let (dir, id, members) = (cluster.data_dir(index).display(), index + 1, members.join(","));
        let flags = format!("--engine sqlite --data-dir {dir} --node-id {id} --initial-members {members}");
        shell.ok(&format!("tidemark restore backup {flags}")).await;
    }
    for index in 0..3 {
        cluster.start_node(index).await;
    }
    voters_become(&cluster, &[1, 2, 3]).await;
    wipe(&mut cluster, 0).await;
    cluster.start_node(0).await;
    voters_become(&cluster, &[2, 3, 4]).await;

    // The survivor is the node that has rejoined, so it has to pass on where the cluster came from.
    cluster.nodes[0].as_ref().unwrap().recovered().await;
    wipe(&mut cluster, 1).await;
    wipe(&mut cluster, 2).await;
    cluster.stop_node(0).await;
    let survivor = cluster.config(0);
    node::force_new(survivor).await.unwrap();
    (survivor.cluster, survivor.peer_listen) =
        (Config::default().cluster, Some(founders.initial_members[&1].clone()));
    for index in 0..3 {
        cluster.start_node(index).await;
    }
    voters_become(&cluster, &[4, 5, 6]).await;
    assert_eq!(run(&cluster, &shell, "tidemark count b").await, "1\n");
}

/// The second attempt once found the log still locked by the first, but only at times.
#[cfg(feature = "rocksdb")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn force_new_finds_the_engine_of_the_directory() {
    let mut cluster = Cluster::start(1, |_| {}).await;
    crate::support::create(&cluster.client(0).await, crate::support::boundary("b")).await;
    cluster.stop_node(0).await;
    let config = Config { engine: tidemark_node::config::Engine::RocksDb, ..cluster.config(0).clone() };
    for _ in 0..30 {
        node::force_new(&config).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_empty_founders_wait_for_the_third() {
    let mut cluster = Cluster::start(3, |config| config.cluster.rejoin = true).await;
    cluster.stop_node(2).await;
    wipe(&mut cluster, 0).await;
    wipe(&mut cluster, 1).await;
    let starts = [0, 1].map(|index| Box::pin(Node::start(cluster.config(index).clone())));
    assert!(timeout(Duration::from_secs(3), futures::future::select_all(starts)).await.is_err());
    assert!(!cluster.data_dir(0).join("identity").exists());
}

#[tokio::test]
async fn a_node_that_could_not_rejoin_is_refused() {
    let (shell, further) =
        (Shell::new(), "tidemark server --print-config --rejoin --initial-members 1=$HOST:1 --node-id 2");
    shell.fails("tidemark server --print-config --rejoin", "cluster.initial_members").await;
    shell.fails(further, "peer_listen").await;
    shell.fails(&format!("{further} --peer-listen $HOST:0"), "name the host and the port").await;
    shell.ok(&format!("{further} --peer-listen $HOST:2")).await;
}
