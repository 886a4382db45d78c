//! Backups of real nodes: each holds one moment, is verified in full, and restores into a new cluster.

mod database;

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::StreamExt;
use tidemark_client::{Client, EventToSave, NOTHING, SaveRequest, tag};
use tidemark_node::{
    config::Config,
    node::{RestoreError, restore},
};
use tidemark_proto::v1::{self, read_consistency::Level};
use tidemark_raft::backup::{self, ReadError, Reader};

use crate::support::{Cluster, PATIENCE, boundary, create, everything, wait_until};

/// Longer than any test takes, and than a fixture is kept.
const MUCH_LATER: Duration = Duration::from_secs(3_000_000_000);

const START: v1::Position = v1::Position { commit_position: 0, prepare_position: 0 };

async fn take(client: &Client, level: Option<Level>) -> Vec<u8> {
    let consistency = level.map(|level| v1::ReadConsistency { level: Some(level) });
    let mut messages = client
        .take_backup(v1::TakeBackupRequest { consistency, ..Default::default() })
        .await
        .expect("it is sent");
    let mut file = Vec::new();
    while let Some(message) = messages.next().await {
        file.extend_from_slice(&message.expect("the stream is whole").data);
    }
    file
}

/// Restores a backup where the node will be started.
fn restore_for(config: &Config, file: &[u8]) {
    let backup = Reader::open(file).expect("it is a backup");
    restore(backup, config, |_| {}).expect("it is restored");
}

fn order(number: usize) -> EventToSave {
    EventToSave::new("Ordered", format!(r#"{{"number":{number}}}"#)).event_id(number.to_string())
}

fn is_seven() -> v1::Query {
    tag("number").eq(7).into()
}

async fn events(client: &Client, name: &str) -> Vec<v1::Event> {
    client.read_all(everything(name)).map(|event| event.expect("readable")).collect().await
}

/// What clients know of the boundary, with positions, ids and times.
#[derive(Debug, PartialEq)]
struct Known {
    events: Vec<v1::Event>,
    scheduled: Vec<v1::Event>,
    context: Vec<v1::Observation>,
    index: Option<v1::IndexDefinition>,
    /// Its epoch and how many of its events are parked.
    group: (u64, u64),
    parked: Vec<v1::ParkedEvent>,
    source: Option<v1::Tracking>,
}

impl Known {
    async fn to(client: &Client) -> Self {
        let events = events(client, "orders").await;
        let write_id = events.last().expect("there are events").write_id.clone();
        let boundary = || "orders".to_owned();
        let scheduled = v1::ListScheduledRequest { boundary: boundary(), count: 100, ..Default::default() };
        let context = v1::GetWriteContextRequest {
            boundary: boundary(),
            write_id,
            consistency: None,
            ..Default::default()
        };
        let parked = v1::ListParkedRequest {
            boundary: boundary(),
            group: "billing".to_owned(),
            count: 9,
            ..Default::default()
        };
        let source =
            v1::GetTrackingRequest { boundary: boundary(), source: "shop".to_owned(), consistency: None };
        let group = client.get_group("orders", "billing").await.expect("the group is there");
        Self {
            events,
            scheduled: client.list_scheduled(scheduled).await.expect("listed").events,
            context: client.get_write_context(context).await.expect("the save is known").observations,
            index: client.get_index("orders", "by_number").await.expect("the index is there").definition,
            group: (group.epoch, group.parked),
            parked: client.list_parked(parked).await.expect("listed").events,
            source: client.get_tracking(source).await.expect("read").tracking,
        }
    }
}

fn billing(credit: u32) -> v1::ConsumeOpen {
    v1::ConsumeOpen {
        boundary: "orders".to_owned(),
        group: "billing".to_owned(),
        credit,
        create: Some(v1::GroupDefinition::default()),
        after_position: Some(START),
        ..Default::default()
    }
}

/// A boundary with one of everything that a backup has to bring back.
async fn fill(client: &Client) {
    create(client, boundary("orders")).await;
    let field = v1::IndexField { json_key: "number".to_owned(), ..Default::default() };
    let index =
        v1::IndexDefinition { name: "by_number".to_owned(), fields: vec![field], ..Default::default() };
    client.create_index("orders", index).await.expect("the index is created");
    for number in 0..8 {
        let save = SaveRequest::new("orders").event(order(number)).idempotency_key(format!("key {number}"));
        client.save(save).await.expect("saved");
    }
    let later = SaveRequest::new("orders").event(order(100).delay(MUCH_LATER));
    client.save(later).await.expect("saved");
    let mut consumer = client.consume(billing(3));
    for number in 0..3 {
        let order = consumer.next().await.expect("it is delivered");
        match number {
            1 => order.park("no address").await.expect("it is parked"),
            _ => order.ack().await.expect("it is settled"),
        };
    }
    let last =
        SaveRequest::new("orders").event(order(8)).observe(tag("number").eq(8), NOTHING).tracking("shop", 17);
    client.save(last).await.expect("saved");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_restored_nodes_go_on_where_the_backup_was_taken() {
    let source = Cluster::start(3, |_| {}).await;
    let follower = (source.leader().await + 1) % 3;
    let client = source.client(follower).await;
    fill(&client).await;
    let file = take(&client, None).await;
    let before = Known::to(&client).await;
    // The old cluster goes on, and gives out ids that the backup does not know.
    let lost = client.save(SaveRequest::new("orders").event(order(9))).await.expect("saved");

    let mut cluster = Cluster::start(3, |config| restore_for(config, &file)).await;
    cluster.leader().await;
    for index in 0..3 {
        let restored = cluster.client(index).await;
        wait_until("the index is there", async || restored.get_index("orders", "by_number").await.is_ok())
            .await;
        assert_eq!(Known::to(&restored).await, before, "node {}", index + 1);
    }

    let restored = cluster.client(0).await;
    let repeated = SaveRequest::new("orders").event(order(7)).idempotency_key("key 7");
    let repeated = restored.save(repeated).await.expect("the key is remembered");
    assert!(repeated.already_applied);
    let conflict = SaveRequest::new("orders").event(order(10)).observe(is_seven(), NOTHING);
    assert!(restored.save(conflict).await.expect_err("there is a seven").is_conflict());
    let new = restored.save(SaveRequest::new("orders").event(order(11))).await.expect("it takes new events");
    let [new, lost] = [new, lost].map(|save| save.log_position.expect("a save has a position"));
    assert!(new.prepare_position > lost.prepare_position + 1_000_000, "{new:?}, {lost:?}");
    assert!(new.commit_position >= lost.commit_position, "readers go on behind what they had");
    let next = restored.consume(billing(1)).next().await.expect("the group goes on");
    assert_eq!(next.event.event_id, "3");

    // Nothing of the beginning is needed again: neither by a restart nor by another leader.
    let leader = cluster.leader().await;
    cluster.stop_node(leader).await;
    let other = cluster.client((leader + 1) % 3).await;
    other.save(SaveRequest::new("orders").event(order(12))).await.expect("two of three go on");
    cluster.start_node(leader).await;
    let returned = events(&cluster.client(leader).await, "orders").await;
    assert_eq!(returned.last().map(|event| event.event_id.as_str()), Some("12"));
    let compared = other.compare_replicas(PATIENCE).await.expect("all replicas answer");
    assert!(compared.equal, "{compared:?}");
}

/// The fixture was written once, by the version that introduced the format, from a node that `fill` had filled. It is never
/// rewritten: a change of the format gets a new version and another fixture.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_of_format_version_1_begins_a_cluster() {
    let file = include_bytes!("../fixtures/backup-v1.tidemark");
    let cluster = Cluster::start(1, |config| restore_for(config, file)).await;
    let client = cluster.client(0).await;
    let known = Known::to(&client).await;
    let ids: Vec<_> = known.events.iter().map(|event| event.event_id.as_str()).collect();
    assert_eq!(ids, ["0", "1", "2", "3", "4", "5", "6", "7", "8"]);
    let last = v1::Position { commit_position: 1_797_532_708_712, prepare_position: 18 };
    assert_eq!(known.events[8].position, Some(last));
    assert_eq!(known.scheduled.len(), 1);
    assert_eq!(known.context.len(), 1);
    assert_eq!(known.index.map(|index| index.name).as_deref(), Some("by_number"));
    assert_eq!(known.parked.len(), 1);
    assert_eq!(known.source.map(|source| source.position), Some(17));
    let next = client.consume(billing(1)).next().await.expect("the group goes on");
    assert_eq!(next.event.event_id, "3");
}

/// Saves into two boundaries in turn until it is told to stop.
async fn save_in_turn(client: Client, saved: Arc<AtomicUsize>, stop: Arc<AtomicBool>) {
    while !stop.load(Ordering::Relaxed) {
        let number = saved.load(Ordering::Relaxed);
        let name = ["left", "right"][number % 2];
        client.save(SaveRequest::new(name).event(order(number))).await.expect("saved");
        saved.store(number + 1, Ordering::Relaxed);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_under_load_is_one_moment_and_has_all_that_was_acknowledged_before() {
    // So slow that many events are saved between the first row and the last one.
    let source = Cluster::start(1, |config| config.raft.snapshot_bytes_per_second = 256 * 1024).await;
    let client = source.client(0).await;
    for name in ["left", "right"] {
        create(&client, boundary(name)).await;
    }
    let noise: String =
        (0..200_000_u32).map(|number| blake3::hash(&number.to_le_bytes()).to_hex()[..2].to_owned()).collect();
    for name in ["left", "right"] {
        let event = EventToSave::new("Noise", format!(r#"{{"noise":"{noise}"}}"#)).event_id("noise");
        client.save(SaveRequest::new(name).event(event)).await.expect("saved");
    }
    let (saved, stop) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)));
    let load = tokio::spawn(save_in_turn(client.clone(), saved.clone(), stop.clone()));
    wait_until("the load has begun", async || saved.load(Ordering::Relaxed) > 10).await;
    let acknowledged = saved.load(Ordering::Relaxed);
    let file = take(&client, None).await;
    let at_the_end = saved.load(Ordering::Relaxed);
    stop.store(true, Ordering::Relaxed);
    load.await.expect("the load ends in order");

    let restored = Cluster::start(1, |config| restore_for(config, &file)).await;
    let restored = restored.client(0).await;
    let mut numbers = Vec::new();
    for name in ["left", "right"] {
        let ids = events(&restored, name).await.into_iter().map(|event| event.event_id);
        numbers.extend(ids.filter(|id| id != "noise").map(|id| id.parse::<usize>().expect("a number")));
    }
    numbers.sort_unstable();
    assert_eq!(numbers, (0..numbers.len()).collect::<Vec<_>>(), "one boundary is ahead of the other");
    assert!(numbers.len() >= acknowledged, "{} of {acknowledged}", numbers.len());
    assert!(numbers.len() < at_the_end, "nothing was saved meanwhile: {at_the_end}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_not_restored_takes_no_part() {
    let source = Cluster::start(1, |_| {}).await;
    let client = source.client(0).await;
    create(&client, boundary("orders")).await;
    client.save(SaveRequest::new("orders").event(order(0))).await.expect("saved");
    let nonce = async |client: &Client| {
        client.server_info().await.unwrap().cluster_identity.get(32..).unwrap().to_owned()
    };
    wait_until("the source has a nonce", async || !nonce(&client).await.is_empty()).await;
    let file = take(&client, None).await;
    let cluster = Cluster::launch(3, |config| {
        if config.node_id() != 3 {
            restore_for(config, &file);
        }
    })
    .await;
    let restored = cluster.client(0).await;
    wait_until("the restored ones have a leader", async || {
        restored.save(SaveRequest::new("orders").event(order(1))).await.is_ok()
    })
    .await;
    let ids = [0, 1, 2].map(|index| {
        let node = cluster.nodes[index].as_ref().expect("it runs");
        node.api().server_info().cluster_id
    });
    assert_eq!(ids[0], ids[1]);
    assert_ne!(ids[0], ids[2], "an empty member of the same cluster would vote without having the state");
    assert_ne!(ids[0], source.nodes[0].as_ref().expect("it runs").api().server_info().cluster_id);
    assert_ne!(nonce(&restored).await, nonce(&client).await);
    let info = restored.cluster_info().await.expect("the node answers");
    assert_eq!(info.members.iter().map(|member| member.reachable).collect::<Vec<_>>(), [true, true, false]);
}

fn is_empty(dir: &Path) -> bool {
    std::fs::read_dir(dir).map_or(true, |mut entries| entries.next().is_none())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_backup_leaves_nothing_behind_and_a_used_directory_is_refused() {
    let source = Cluster::start(1, |_| {}).await;
    let client = source.client(0).await;
    create(&client, boundary("orders")).await;
    let file = take(&client, Some(Level::Local(v1::Local {}))).await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let config = Config { data_dir: dir.path().join("node"), ..Config::default() };
    let mut damaged = file.clone();
    let end = damaged.len() - 1;
    damaged[end] ^= 1;
    let refused = restore(Reader::open(&damaged[..]).expect("its beginning is whole"), &config, |_| {});
    assert!(
        matches!(refused, Err(RestoreError::Backup(backup::RestoreError::Backup(ReadError::Damaged { .. })))),
        "{refused:?}"
    );
    assert!(is_empty(&config.data_dir));
    restore_for(&config, &file);
    let again = restore(Reader::open(&file[..]).expect("it is a backup"), &config, |_| {});
    assert!(matches!(again, Err(RestoreError::Backup(backup::RestoreError::NotEmpty(_)))), "{again:?}");
}

async fn tidemark(arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tidemark"));
    let output = command.args(arguments).output().await.expect("the command runs");
    let printed = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(printed).expect("text"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_lead_from_a_running_cluster_to_a_new_one() {
    let source = Cluster::start(1, |_| {}).await;
    let client = source.client(0).await;
    create(&client, boundary("orders")).await;
    for number in 0..5 {
        client.save(SaveRequest::new("orders").event(order(number))).await.expect("saved");
    }
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| dir.path().join(name).to_str().expect("text").to_owned();
    let (file, node) = (path("orders.backup"), path("node"));

    let url = source.address(0);
    let (code, printed) = tidemark(&["backup", "--to", &file, "--url", &url]).await;
    assert_eq!(code, Some(0), "{printed}");
    let (code, printed) = tidemark(&["verify", &file]).await;
    assert_eq!(code, Some(0), "{printed}");
    assert!(printed.contains("orders") && printed.contains("the backup is intact"), "{printed}");
    let restore = ["restore", &file, "--data-dir", &node, "--engine", "sqlite"];
    let (code, printed) = tidemark(&restore).await;
    assert_eq!(code, Some(0), "{printed}");
    let (code, printed) = tidemark(&restore).await;
    assert!(code == Some(1) && printed.contains("is not empty"), "{printed}");
    let (code, printed) = tidemark(&["doctor", &node]).await;
    assert!(code == Some(0) && printed.contains("nothing is wrong here"), "{printed}");

    let mut damaged = std::fs::read(&file).expect("readable");
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    std::fs::write(&file, damaged).expect("writable");
    let (code, printed) = tidemark(&["verify", &file, "--json"]).await;
    assert_eq!(code, Some(1), "{printed}");
    assert!(printed.contains(r#""intact":false"#) && printed.contains("wrong checksum"), "{printed}");

    let restored = Cluster::start(1, |config| config.data_dir = node.clone().into()).await;
    assert_eq!(events(&restored.client(0).await, "orders").await, events(&client, "orders").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_doctor_names_what_is_wrong_and_changes_nothing() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut source = Cluster::start(1, |config| config.data_dir = dir.path().join("node")).await;
    create(&source.client(0).await, boundary("orders")).await;
    let node = dir.path().join("node");
    let examine = async || tidemark(&["doctor", node.to_str().expect("text")]).await;
    let (code, printed) = examine().await;
    assert!(code == Some(1) && printed.contains("stop"), "a node runs there: {printed}");
    source.stop_node(0).await;
    let before = contents_of(&node);
    let (code, printed) = examine().await;
    assert!(code == Some(0) && printed.contains("nothing is wrong here"), "{printed}");
    assert!(contents_of(&node) == before, "something was changed");

    let segment = node.join("log/0000000000000001.log");
    let whole = std::fs::read(&segment).expect("readable");
    let mut damaged = whole.clone();
    // In the first record, after the header of the segment.
    damaged[300] ^= 1;
    std::fs::write(&segment, &damaged).expect("writable");
    let (code, printed) = examine().await;
    assert!(code == Some(1) && printed.contains("0000000000000001.log at offset 256"), "{printed}");
    assert!(printed.contains("database: sqlite"), "the rest is examined all the same: {printed}");

    std::fs::write(&segment, &whole).expect("writable");
    std::fs::remove_file(node.join("identity")).expect("removed");
    let (code, printed) = examine().await;
    assert!(code == Some(1) && printed.contains("has no `identity`"), "{printed}");
}

/// Every file below `dir` with its content.
fn contents_of(dir: &Path) -> Vec<(std::path::PathBuf, Vec<u8>)> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir).expect("readable") {
        let path = entry.expect("readable").path();
        if path.is_dir() {
            files.extend(contents_of(&path));
        } else {
            files.push((path.clone(), std::fs::read(&path).expect("readable")));
        }
    }
    files.sort();
    files
}
