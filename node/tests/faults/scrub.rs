//! After a scrub no file of any member has what was deleted, had expired or was before the cut.

use std::{collections::BTreeSet, fs::File, os::unix::fs::MetadataExt, path::PathBuf};

use tempfile::TempDir;
use tidemark_client::Discovery;
use tidemark_node::cli::processes::{Cluster, ClusterOptions};

use crate::{PATIENCE, client, create, engines, files_below, ids, order, text_of, until};

const PROGRAM: &str = env!("CARGO_BIN_EXE_tidemark");
const STEPS: [&str; 4] =
    ["copies its database", "applies the newest entries", "purges its old log", "removes its old database"];

async fn run(cluster: &Cluster, arguments: &str) -> String {
    let mut command = tokio::process::Command::new(PROGRAM);
    command
        .args(arguments.split(' '))
        .env("TIDEMARK_URL", cluster.client_addresses().join(","))
        .kill_on_drop(true);
    let output = tokio::time::timeout(PATIENCE, command.output()).await.expect(arguments).expect("it runs");
    assert!(output.status.success(), "{arguments}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

/// Saves an event with a new marker in its id, its indexed data, its metadata, an attribute and its condition.
async fn mark(cluster: &Cluster, place: &str, markers: &mut BTreeSet<String>) {
    let new = [0, 1, 2, 3, 4].map(|n| format!("m{}", text_of(u64::MAX - (markers.len() + n) as u64)));
    let [id, data, metadata, attribute, condition] = &new;
    let flags = format!(
        "--id={id} --metadata=by={metadata} --attribute=of={attribute} --expect=none:email={condition}"
    );
    run(cluster, &format!("put {place} Joined email={data} {flags}")).await;
    markers.extend(new);
}

/// The markers in the files of a node, raw or in hexadecimal as RocksDB logs keys. They are random, so compression leaves them whole.
fn found(cluster: &Cluster, id: u64, markers: &BTreeSet<String>) -> BTreeSet<String> {
    let mut grep = std::process::Command::new("grep");
    grep.env("LC_ALL", "C").arg("-rahoF");
    for marker in markers {
        let hexadecimal = marker.bytes().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>().concat();
        grep.args(["-e", marker, "-e", &hexadecimal]);
    }
    let output = grep.arg(cluster.data_dir(id)).output().expect("grep runs");
    String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect()
}

fn mixed_engines(directory: &TempDir) -> Cluster {
    let options = ClusterOptions {
        program: PROGRAM.into(),
        directory: directory.path().to_owned(),
        nodes: 3,
        arguments: Vec::new(),
    };
    let mut cluster = Cluster::new(options).expect("ports are free");
    for (id, engine) in (1..=3).zip(Vec::from_iter(engines()).into_iter().cycle()) {
        cluster.set_variables(id, [("TIDEMARK_ENGINE".to_owned(), engine.to_owned())]);
    }
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_data_leaves_all_files_although_one_member_is_down_and_others_are_killed() {
    let directory = TempDir::new().unwrap();
    let mut cluster = mixed_engines(&directory);
    cluster.start_all(PATIENCE).await.unwrap();
    let all = client(cluster.client_addresses(), Discovery::Members, PATIENCE).await;
    create(&all).await;
    let mut markers = BTreeSet::new();
    for (name, flags) in [("deleted", ""), ("trimmed", ""), ("expired", " --ttl=1s")] {
        run(&cluster, &format!("boundary create {name}")).await;
        run(&cluster, &format!("index create --boundary={name} by_email --field=email:text --wait")).await;
        mark(&cluster, &format!("{name}{flags}"), &mut markers).await;
    }
    run(&cluster, "cluster verify").await;
    // A stop flushes, so the databases have the markers too.
    let mut old_files: Vec<(File, PathBuf)> = Vec::new();
    for id in 1..=3 {
        cluster.stop(id, PATIENCE).await.unwrap();
        assert!(found(&cluster, id, &markers).is_superset(&markers), "node {id}");
        old_files.extend(
            files_below(&cluster.data_dir(id).join("kv"))
                .into_iter()
                .map(|path| (File::open(&path).unwrap(), path)),
        );
        if id != 3 {
            cluster.start(id).unwrap();
            cluster.wait_ready(id, PATIENCE).await.unwrap();
        }
    }

    all.delete_boundary("deleted").await.unwrap();
    run(&cluster, "put trimmed Kept").await;
    run(&cluster, "boundary change trimmed --keep-events=1 --partial-history --yes").await;
    for name in ["trimmed", "expired"] {
        until("the event is gone", async || !run(&cluster, &format!("read {name}")).await.contains("Joined"))
            .await;
    }

    for (number, step) in (0..).zip(STEPS) {
        let victim = number % 2 + 1;
        let log = cluster.log_path(victim);
        let reached = || std::fs::read_to_string(&log).unwrap().matches(step).count();
        let before = reached();
        all.scrub().await.unwrap();
        until(step, async || reached() > before).await;
        cluster.kill(victim).await.unwrap();
        cluster.start(victim).unwrap();
        all.save(order(number)).await.unwrap();
    }
    until("the scrub waits only for the member that is down", async || {
        let info = all.cluster_info().await.unwrap();
        assert_eq!(info.scrub_finished, 0);
        tidemark_proto::text::scrub::progress(&info)
            .is_some_and(|text| text.ends_with("in progress; node 3 does not respond"))
    })
    .await;
    cluster.start(3).unwrap();
    until("the scrub is finished", async || {
        all.cluster_info().await.is_ok_and(|info| info.scrub_finished > 0)
    })
    .await;

    for id in 1..=3 {
        assert_eq!(found(&cluster, id, &markers), BTreeSet::new(), "node {id}");
    }
    for (file, path) in old_files {
        assert_eq!(file.metadata().unwrap().nlink(), 0, "{} remains", path.display());
    }
    assert!(run(&cluster, "cluster scrub --wait").await.contains("is finished"));
    cluster.kill_all().await.unwrap();
    cluster.start_all(PATIENCE).await.unwrap();
    run(&cluster, "cluster verify").await;
    assert_eq!(ids(&all).await, ["0", "1", "2", "3"]);
}
