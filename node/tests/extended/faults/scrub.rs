//! After a scrub no file of any member has what was erased or deleted, had expired or was before the cut.

use std::{
    collections::BTreeSet,
    fs::File,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use tempfile::TempDir;
use tidemark_client::Discovery;
use tidemark_local_cluster::{Cluster, ClusterOptions};

use super::{PATIENCE, client, create, engines, files_below, ids, order, text_of, until};

const PROGRAM: &str = env!("CARGO_BIN_EXE_tidemark");
/// Node 1 and node 2 are killed in turn. The second one scrubs in place if it has RocksDB.
const STEPS: [&str; 4] = [
    "copies its database",
    if cfg!(feature = "rocksdb") { "rewrites its files" } else { "applies the newest entries" },
    "purges its old log",
    "removes its old database",
];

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

/// A new random value. Only its end is searched for, because RocksDB leaves out what a key shares with the previous one.
fn marker(markers: &mut BTreeSet<String>) -> String {
    let text = text_of(u64::MAX - markers.len() as u64);
    markers.insert(text[4..].to_owned());
    format!("m{text}")
}

/// Saves an event with a new marker in its id, its indexed data, its metadata, an attribute and its condition.
async fn mark(cluster: &Cluster, place: &str, markers: &mut BTreeSet<String>) {
    let [id, data, metadata, attribute, condition] = [(); 5].map(|()| marker(markers));
    let flags = format!(
        "--id={id} --metadata=by={metadata} --attribute=of={attribute} --expect=none:email={condition}"
    );
    run(cluster, &format!("put {place} email={data} padding={} {flags}", "x".repeat(500))).await;
}

/// Marks events of one person that have happened, are scheduled and are pending. Returns the query for them, which is marked too.
async fn mark_person(cluster: &Cluster, markers: &mut BTreeSet<String>) -> String {
    let customer = marker(markers);
    let query = format!("customer={customer}");
    for flags in ["", " --in=1h"] {
        mark(cluster, &format!("erased Joined {query}{flags}"), markers).await;
    }
    // The first is rewritten, and the second dropped.
    let pending = ["paid=true".to_owned(), format!("email={}", marker(markers))].map(|condition| {
        let data = serde_json::json!({"customer": customer, "email": marker(markers)});
        serde_json::json!({"event_type": "Due", "data": data, "delay_ms": 3_600_000, "fire_if": [format!("none: {condition}")]}).to_string()
    });
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, pending.join("\n")).expect("written");
    run(cluster, &format!("append erased {}", file.path().display())).await;
    query
}

/// The LZ4 blocks of RocksDB's table files. Every offset is tried, so this depends on no index and finds dead rows too.
fn decompressed(directory: &Path) -> Vec<u8> {
    let mut all = Vec::new();
    for path in files_below(directory)
        .iter()
        .filter(|path| path.extension().is_some_and(|extension| extension == "sst"))
    {
        let file = std::fs::read(path).unwrap_or_default();
        for mut rest in (0..file.len()).map(|offset| &file[offset..]) {
            let Ok(length @ 16..65_536) = prost::decode_length_delimiter(&mut rest) else { continue };
            let mut block = vec![0xff; length];
            // What follows the block is an error for the decoder, which has filled the buffer by then.
            let _ = lz4_flex::block::decompress_into(rest, &mut block);
            if block.last() != Some(&0xff) {
                all.append(&mut block);
            }
        }
    }
    all
}

/// The markers in these files and directories, raw or in hexadecimal as RocksDB logs keys.
fn grep(paths: &[&Path], markers: &BTreeSet<String>) -> BTreeSet<String> {
    let mut grep = std::process::Command::new("grep");
    grep.env("LC_ALL", "C").arg("-rahoF");
    for marker in markers {
        let hexadecimal = marker.bytes().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>().concat();
        grep.args(["-e", marker, "-e", &hexadecimal]);
    }
    String::from_utf8_lossy(&grep.args(paths).output().expect("grep runs").stdout)
        .lines()
        .map(str::to_owned)
        .collect()
}

/// The markers in a directory, and those in its decompressed blocks.
fn found(directory: &Path, markers: &BTreeSet<String>) -> [BTreeSet<String>; 2] {
    let blocks = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&blocks, decompressed(directory)).expect("written");
    [grep(&[directory, blocks.path()], markers), grep(&[blocks.path()], markers)]
}

/// Restores the backup with each engine, as it is and after its cleaning.
async fn check_cleaning(cluster: &Cluster, directory: &Path, markers: &BTreeSet<String>) {
    let at = directory.display();
    run(cluster, &format!("erase --replay={at}/record --backup={at}/old --to={at}/clean")).await;
    for engine in engines() {
        for backup in ["old", "clean"] {
            let restored = directory.join(format!("{backup}-{engine}"));
            run(
                cluster,
                &format!("restore {at}/{backup} --engine={engine} --data-dir={}", restored.display()),
            )
            .await;
            run(cluster, &format!("doctor {}", restored.display())).await;
            let [found, _] = found(&restored, markers);
            assert!(
                if backup == "old" { found.is_superset(markers) } else { found.is_empty() },
                "{backup}, {engine}: {found:?}"
            );
        }
    }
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
    let (mut markers, mut personal, mut query) = Default::default();
    for (name, flags) in [("erased", ""), ("deleted", ""), ("trimmed", ""), ("expired", " --ttl=1s")] {
        run(&cluster, &format!("boundary create {name}")).await;
        run(&cluster, &format!("index create --boundary={name} by_email --field=email:text --wait")).await;
        if name == "erased" {
            query = mark_person(&cluster, &mut markers).await;
            personal = markers.clone();
        } else {
            mark(&cluster, &format!("{name} Joined{flags}"), &mut markers).await;
        }
    }
    let at = directory.path().display();
    run(&cluster, &format!("backup --to={at}/old")).await;
    run(&cluster, "cluster verify").await;
    // A stop flushes, so the databases have the markers too.
    let mut old_files: Vec<(File, PathBuf)> = Vec::new();
    for id in 1..=3 {
        cluster.stop(id, PATIENCE).await.unwrap();
        let [anywhere, compressed] = found(&cluster.data_dir(id), &markers);
        assert!(anywhere.is_superset(&markers), "node {id}");
        assert_eq!(!compressed.is_empty(), cfg!(feature = "rocksdb") && id == 2, "node {id}");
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

    run(&cluster, &format!("erase erased {query} --all-except=padding,paid --fields=@id --release=email --record={at}/record --yes")).await;
    all.delete_boundary("deleted").await.unwrap();
    run(&cluster, "put trimmed Kept").await;
    run(&cluster, "boundary change trimmed --keep-events=1 --partial-history --yes").await;
    for name in ["trimmed", "expired"] {
        until("the event is gone", async || !run(&cluster, &format!("read {name}")).await.contains("Joined"))
            .await;
    }

    let mut latest = 0;
    for (number, step) in (0..).zip(STEPS) {
        if step == "purges its old log" {
            until("the others keep their logs for the member that is down", async || {
                let info = all.cluster_info().await.unwrap();
                assert_eq!(info.scrub_finished, 0);
                info.members[..2].iter().all(|member| member.scrub_activity.contains("until node 3 has it"))
            })
            .await;
            assert!(run(&cluster, "erasure list").await.contains("node 3 does not respond"));
            cluster.start(3).unwrap();
        }
        let victim = number % 2 + 1;
        let log = cluster.log_path(victim);
        let reached = || std::fs::read_to_string(&log).unwrap().matches(step).count();
        let before = reached();
        latest = all.scrub().await.unwrap();
        until(step, async || reached() > before).await;
        cluster.kill(victim).await.unwrap();
        cluster.start(victim).unwrap();
        all.save(order(number)).await.unwrap();
    }
    until("the scrub is finished", async || {
        all.cluster_info().await.is_ok_and(|info| info.scrub_finished >= latest)
    })
    .await;
    assert!(!std::fs::read_to_string(cluster.log_path(3)).unwrap().contains("installed a snapshot"));

    for id in 1..=3 {
        assert_eq!(found(&cluster.data_dir(id), &markers)[0], BTreeSet::new(), "node {id}");
        assert_eq!(grep(&[&cluster.log_path(id)], &markers), BTreeSet::new(), "the output of node {id}");
    }
    for (file, path) in old_files {
        // A scrub in place keeps the clean table files.
        let may_stay = path.extension().is_some_and(|extension| extension == "sst");
        let is_gone = if may_stay { !path.exists() } else { file.metadata().unwrap().nlink() == 0 };
        assert!(is_gone, "{} remains", path.display());
    }
    let copies = || std::fs::read_to_string(cluster.log_path(2)).unwrap().matches(STEPS[0]).count();
    let before = copies();
    assert_eq!(before == 0, cfg!(feature = "rocksdb"));
    assert!(run(&cluster, "cluster scrub --full --wait").await.contains("is finished"));
    assert_eq!(copies(), before + 1);
    cluster.kill_all().await.unwrap();
    cluster.start_all(PATIENCE).await.unwrap();
    run(&cluster, "cluster verify").await;
    assert_eq!(ids(&all).await, ["0", "1", "2", "3"]);
    assert!(run(&cluster, "erasure list").await.contains("scrubbed"));
    check_cleaning(&cluster, directory.path(), &personal).await;
}
