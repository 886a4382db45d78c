//! `cluster.rejoin`: the same configuration founds a cluster, and joins it after the loss of a volume.

use std::time::Duration;

use tidemark_node::{config::Config, node::Node};
use tokio::time::timeout;

use crate::support::{Cluster, shell::Shell, wait_until};

async fn wipe(cluster: &mut Cluster, index: usize) {
    cluster.stop_node(index).await;
    std::fs::remove_dir_all(cluster.data_dir(index)).expect("it exists");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_with_an_empty_directory_joins_again() {
    let (mut cluster, shell) = (Cluster::start(3, |config| config.cluster.rejoin = true).await, Shell::new());
    let url = cluster.address(0);
    let run = async |line: &str| shell.ok(&format!("export TIDEMARK_URL={url}; {line}")).await;
    let voters =
        async || run("tidemark cluster status --json | jq -c '[.members[] | select(.voter).node_id]'").await;
    run("tidemark boundary create b; tidemark put b Before").await;
    assert_eq!(voters().await, "[1,2,3]\n");

    wipe(&mut cluster, 1).await;
    cluster.start_node(1).await;
    wait_until("the status says what to do", async || {
        run("tidemark cluster status || true").await.contains("node 4 runs at its address")
    })
    .await;
    let replaced = run("tidemark cluster replace 2 4").await;
    assert!(replaced.contains("node 4 has the same address, so keep the data directory"), "{replaced}");
    cluster.stop_node(1).await;
    cluster.start_node(1).await;

    let founders = cluster.config(0).cluster.clone();
    let further = |config: &mut Config| {
        config.cluster = founders.clone();
        config.cluster.node_id = Some(4);
    };
    cluster.join(url.parse().unwrap(), further).await;
    wait_until("the further node votes", async || voters().await == "[1,3,4,5]\n").await;
    run("tidemark put b After; tidemark cluster verify").await;
    assert_eq!(run("tidemark count b").await, "2\n");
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
