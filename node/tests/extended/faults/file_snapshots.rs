//! A member with RocksDB gets the leader's files, and keeps them through kills.

use std::path::PathBuf;

use tempfile::TempDir;
use tidemark_client::{Client, Discovery};
use tidemark_local_cluster::Cluster;
use tidemark_proto::text::{health, operations};

use super::{
    PATIENCE, client, create, damage, end_of, equal_disks::bulky, order, processes_with, text_of, until,
};

const SETTINGS: [(&str, &str); 6] = [
    ("raft-snapshot-log-bytes", "4 MiB"),
    ("raft-keep-log-bytes", "1 KiB"),
    ("raft-snapshot-bytes-per-second", "3 MiB"),
    ("storage-memtable-bytes", "1 MiB"),
    ("storage-table-file-bytes", "256 KiB"),
    ("storage-flush-interval-ms", "200"),
];

/// One node whose log no longer has its first entries.
async fn start(directory: &TempDir) -> (Cluster, Client) {
    let mut cluster = processes_with(directory.path(), "rocksdb", 1, &SETTINGS);
    cluster.start_all(PATIENCE).await.expect("the node starts");
    let first = client(cluster.client_addresses(), Discovery::GivenOnly, PATIENCE).await;
    create(&first).await;
    first.save(order(0)).await.expect("an append");
    for number in 0..60 {
        first.save(bulky("orders", number)).await.expect("an append");
    }
    until("the log is cut", async || {
        first.cluster_info().await.expect("the status").members[0].first_log_index > 1
    })
    .await;
    (cluster, first)
}

fn log_of(cluster: &Cluster, id: u64) -> String {
    std::fs::read_to_string(cluster.log_path(id)).unwrap_or_default()
}

fn kept_tables(cluster: &Cluster, id: u64) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(cluster.data_dir(id).join("kv/incoming")).into_iter().flatten().flatten();
    let is_large = |entry: &std::fs::DirEntry| entry.metadata().is_ok_and(|file| file.len() > 100_000);
    entries.filter(is_large).map(|entry| entry.path()).filter(|path| !path.ends_with("partial")).collect()
}

async fn votes(first: &Client, id: u64) {
    until("the new node votes", async || {
        first
            .cluster_info()
            .await
            .expect("the status")
            .members
            .iter()
            .any(|member| member.node_id == id && member.voter)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_receiver_resumes_and_checks_what_it_has_kept() {
    let directory = TempDir::new().unwrap();
    let (mut cluster, first) = start(&directory).await;
    let new = cluster.add(Default::default()).unwrap();
    cluster.set_variables(new, [("TIDEMARK_LIMITS_MIN_FREE_BYTES".to_owned(), "1000000 GiB".to_owned())]);
    cluster.start(new).unwrap();
    until("status names the lack of room", async || {
        let problems = health::problems(&first.cluster_info().await.unwrap(), 0);
        problems.iter().any(|problem| problem.what.contains("node 2 has no room for a snapshot"))
    })
    .await;
    cluster.kill(new).await.unwrap();

    cluster.set_variables(new, []);
    cluster.start(new).unwrap();
    until("status shows the progress", async || {
        let shown = operations::of_cluster(&first.cluster_info().await.unwrap());
        shown.iter().any(|line| line.starts_with("node 2 receives a snapshot ("))
            && kept_tables(&cluster, new).len() >= 3
    })
    .await;
    cluster.kill(new).await.unwrap();
    let rotten = &kept_tables(&cluster, new)[0];
    let mut content = std::fs::read(rotten).unwrap();
    content[50_000] ^= 1;
    std::fs::write(rotten, content).unwrap();
    first.save(order(1)).await.unwrap();
    cluster.start(new).unwrap();
    votes(&first, new).await;

    let log = log_of(&cluster, new);
    assert!(log.contains("arrived damaged"), "{log}");
    let received = log.lines().find(|line| line.contains("received a snapshot")).unwrap();
    let figure = |name: &str| {
        received.split(' ').find_map(|field| field.strip_prefix(name)).unwrap().parse::<u64>().unwrap()
    };
    assert!(figure("sent_bytes=") + 200_000 < figure("bytes="), "{received}");
    assert!(first.compare_replicas(PATIENCE).await.unwrap().equal);
    until("no checkpoint remains", async || {
        let is_left = |id, dir: &str| {
            std::fs::read_dir(cluster.data_dir(id).join(dir)).is_ok_and(|dir| dir.count() > 0)
        };
        !is_left(1, "kv/outgoing") && !is_left(new, "kv/incoming")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_in_the_files_of_the_sender_stops_the_sender_and_reaches_nobody() {
    let directory = TempDir::new().unwrap();
    let (mut cluster, _) = start(&directory).await;
    cluster.stop(1, PATIENCE).await.unwrap();
    damage(&cluster.data_dir(1).join("kv"), &text_of(0));
    cluster.start(1).unwrap();
    let new = cluster.add(Default::default()).unwrap();
    cluster.start(new).unwrap();
    assert_eq!(end_of(&mut cluster, 1).await.0, Some(4));
    assert!(!log_of(&cluster, new).contains("installed a snapshot"));
    assert!(cluster.ended(new).unwrap().is_none());
}
