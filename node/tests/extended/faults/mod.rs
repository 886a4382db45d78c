//! Disks that fill and data that is damaged, on real processes: one node stops and says where, the others go on, and no
//! client is ever served what was not written. `docs/operations/operations.md` has the table of what happens.

#![expect(clippy::print_stdout, reason = "what was measured")]

mod connections;
mod equal_disks;
#[cfg(feature = "full")]
mod file_snapshots;
mod host_names;
mod removed;
mod scrub;
mod surroundings;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use futures::StreamExt;
use tempfile::TempDir;
use tidemark_client::{Client, Discovery, EventToSave, Options, SaveRequest};
use tidemark_local_cluster::{Cluster, ClusterOptions};
use tidemark_proto::v1::{self, read_consistency::Level};
use tokio::time::Instant;

use crate::skip;

/// Everything must be done by then; the tests end when it is.
const PATIENCE: Duration = Duration::from_secs(60);

/// A request to a single node, which may have stopped, waits no longer.
const BRIEFLY: Duration = Duration::from_secs(3);

/// The engines on disk that are compiled in.
fn engines() -> impl Iterator<Item = &'static str> {
    let compiled_in = [("sqlite", cfg!(feature = "sqlite")), ("rocksdb", cfg!(feature = "rocksdb"))];
    compiled_in.into_iter().filter(|(_, is_there)| *is_there).map(|(engine, _)| engine)
}

/// For what does not depend on the engine.
fn any_engine() -> &'static str {
    engines().next().expect("an engine is compiled in")
}

/// Waits until `condition` holds.
async fn until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !condition().await {
        assert!(Instant::now() < deadline, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Processes whose segments are so small that many fit on a small disk.
fn processes(directory: &Path, engine: &str) -> Cluster {
    processes_with(directory, engine, 3, &[])
}

fn processes_with(directory: &Path, engine: &str, nodes: u64, more: &[(&str, &str)]) -> Cluster {
    let settings = [
        ("engine", engine),
        ("limits-max-event-bytes", "128 KiB"),
        ("limits-max-save-bytes", "256 KiB"),
        ("sequencer-entry-bytes", "256 KiB"),
        ("limits-max-entry-bytes", "1 MiB"),
        ("raft-segment-bytes", "4 MiB"),
    ];
    let settings: BTreeMap<_, _> = settings.iter().chain(more).copied().collect();
    let arguments = settings.iter().map(|(key, value)| format!("--{key}={value}")).collect();
    let program = PathBuf::from(env!("CARGO_BIN_EXE_tidemark"));
    let options = ClusterOptions { program, directory: directory.to_owned(), nodes, arguments };
    Cluster::new(options).expect("ports are free")
}

async fn client(addresses: Vec<String>, discovery: Discovery, patience: Duration) -> Client {
    let options = Options { discovery, request_timeout: patience, ..Options::new(addresses) };
    Client::connect(options).await.expect("the cluster answers")
}

async fn create(client: &Client) {
    let definition = v1::BoundaryDefinition { name: "orders".to_owned(), ..Default::default() };
    client.create_boundary(definition).await.expect("the boundary is created");
}

/// A text that occurs nowhere else. It has no parts in common with others that an engine could store only once.
fn text_of(number: u64) -> String {
    const LETTERS: [u8; 64] = *b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let hash = blake3::hash(&number.to_le_bytes());
    hash.as_bytes().iter().map(|byte| char::from(LETTERS[usize::from(byte % 64)])).collect()
}

fn ordered(number: u64) -> EventToSave {
    EventToSave::new("Ordered", format!(r#"{{"number":{number},"text":"{}"}}"#, text_of(number)))
        .event_id(number.to_string())
}

fn order(number: u64) -> SaveRequest {
    SaveRequest::new("orders").event(ordered(number))
}

fn everything(level: Level) -> v1::GetEventsRequest {
    v1::GetEventsRequest {
        boundary: "orders".to_owned(),
        count: 1_000,
        consistency: Some(v1::ReadConsistency { level: Some(level) }),
        ..Default::default()
    }
}

async fn ids(client: &Client) -> Vec<String> {
    let events = client.read_all(everything(Level::Linearizable(v1::Linearizable {})));
    events.map(|event| event.expect("the others answer").event_id).collect().await
}

/// The exit code of a node that ends by itself, and everything that it has logged.
async fn end_of(cluster: &mut Cluster, id: u64) -> (Option<i32>, String) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(status) = cluster.ended(id).expect("it can be asked for") {
            return (status.code(), std::fs::read_to_string(cluster.log_path(id)).expect("it has a log"));
        }
        assert!(Instant::now() < deadline, "node {id} goes on");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let entries =
        std::fs::read_dir(directory).expect("readable").map(|entry| entry.expect("readable").path());
    entries.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

/// Flips one bit of `text` wherever it stands; a database may keep copies that it does not use. Gives the files.
fn damage(directory: &Path, text: &str) -> Vec<PathBuf> {
    let mut damaged = files_below(directory);
    damaged.retain(|file| {
        let mut content = std::fs::read(file).expect("readable");
        let places: Vec<usize> = content
            .windows(text.len())
            .enumerate()
            .filter_map(|(at, window)| (window == text.as_bytes()).then_some(at))
            .collect();
        places.iter().for_each(|at| content[at + 5] ^= 1);
        if !places.is_empty() {
            std::fs::write(file, content).expect("writable");
        }
        !places.is_empty()
    });
    assert!(!damaged.is_empty(), "{text} is below {}", directory.display());
    damaged
}

/// The operation that meets a damaged row.
#[derive(Clone, Copy, Debug)]
enum Way {
    /// A client reads it.
    Read,
    /// A copy of all rows is made, as for a member that gets a snapshot.
    Copy,
}

async fn a_damaged_row_is_met(engine: &str, way: Way) {
    const DAMAGED: u64 = 150;
    let directory = TempDir::new().expect("a temporary directory");
    let mut cluster = processes(directory.path(), engine);
    let leader = cluster.start_all(PATIENCE).await.expect("the nodes start");
    let all = client(cluster.client_addresses(), Discovery::Members, PATIENCE).await;
    create(&all).await;
    // In one save, so that they are flushed together: what stands beside the damaged one, and is lost with it, are others of
    // them, and nothing that the node needs itself.
    let orders = (0..300).map(ordered).fold(SaveRequest::new("orders"), SaveRequest::event);
    all.save(orders).await.expect("saved");
    let victim = leader % 3 + 1;
    let status = cluster.stop(victim, PATIENCE).await.expect("it can be stopped");
    assert!(status.is_some_and(|status| status.success()), "{status:?}");
    damage(&directory.path().join(format!("node-{victim}/kv")), &text_of(DAMAGED));
    cluster.start(victim).expect("it starts");
    cluster.wait_ready(victim, PATIENCE).await.expect("the damage is in no row that it needs itself");

    let only = client(vec![cluster.client_address(victim)], Discovery::GivenOnly, BRIEFLY).await;
    match way {
        Way::Read => {
            let read = only.get_events(everything(Level::Local(v1::Local {}))).await;
            assert!(read.is_err(), "{engine}: the damaged node answered: {read:?}");
        }
        Way::Copy => {
            let consistency = Some(v1::ReadConsistency { level: Some(Level::Local(v1::Local {})) });
            let copy = only.take_backup(v1::TakeBackupRequest { consistency, ..Default::default() }).await;
            let parts: Vec<_> = copy.expect("it begins").collect().await;
            assert!(parts.last().is_some_and(Result::is_err), "{engine}: the copy was finished");
        }
    }
    let (code, log) = end_of(&mut cluster, victim).await;
    assert_eq!(code, Some(4), "{engine}, {way:?}: {log}");
    let place = directory.path().join(format!("node-{victim}/kv"));
    let last = log.lines().last().unwrap_or_default();
    assert!(last.contains("the server stopped because of a fault"), "{engine}, {way:?}: {log}");
    assert!(last.contains(place.to_str().expect("text")), "the place is named: {last}");
    assert!(last.contains("replace this member"), "{last}");

    all.save(order(300)).await.expect("two of three go on");
    assert_eq!(ids(&all).await, (0..=300).map(|number| number.to_string()).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_bit_of_a_database_is_never_served_and_stops_its_node() {
    for engine in engines() {
        a_damaged_row_is_met(engine, Way::Read).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_bit_of_a_database_is_never_copied_and_stops_its_node() {
    for engine in engines() {
        a_damaged_row_is_met(engine, Way::Copy).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_bit_of_a_log_is_refused_with_its_place_and_the_others_go_on() {
    let directory = TempDir::new().expect("a temporary directory");
    let mut cluster = processes(directory.path(), any_engine());
    let leader = cluster.start_all(PATIENCE).await.expect("the nodes start");
    let all = client(cluster.client_addresses(), Discovery::Members, PATIENCE).await;
    create(&all).await;
    for number in 0..100 {
        all.save(order(number)).await.expect("saved");
    }
    // Also the one that leads: it has sent the entry to others before, and must not do so again.
    cluster.kill(leader).await.expect("it can be killed");
    all.save(order(100)).await.expect("two of three go on");
    let files = damage(&directory.path().join(format!("node-{leader}/log")), &text_of(50));
    cluster.start(leader).expect("it starts");
    let (code, log) = end_of(&mut cluster, leader).await;
    assert_eq!(code, Some(1), "{log}");
    let last = log.lines().last().unwrap_or_default();
    for part in [files[0].to_str().expect("text"), "the log is corrupt", "offset", "replace this member"] {
        assert!(last.contains(part), "{part:?} is not in: {last}");
    }
    all.save(order(101)).await.expect("two of three go on");
    assert_eq!(ids(&all).await.len(), 102);
}

/// Set where a test may mount file systems.
const OWN_MOUNTS: &str = "TEST_HAS_OWN_MOUNTS";

/// Runs the current test again where it may mount file systems without being root. `true`: this is there.
fn has_own_mounts() -> bool {
    has_own_namespaces(&["--mount"])
}

fn has_own_namespaces(namespaces: &[&str]) -> bool {
    if std::env::var_os(OWN_MOUNTS).is_some() {
        return true;
    }
    let apart = |program: &Path| {
        let mut command = Command::new("unshare");
        command.arg("--map-root-user").args(namespaces).arg("--").arg(program);
        command
    };
    if !apart(Path::new("true")).status().is_ok_and(|status| status.success()) {
        skip::skip("this machine does not let this user create namespaces");
        return false;
    }
    let thread = std::thread::current();
    let name = thread.name().expect("a test's thread has its name");
    let this = std::env::current_exe().expect("this program has a path");
    let mut again = apart(&this);
    let output =
        again.args([name, "--exact", "--nocapture"]).env(OWN_MOUNTS, "1").stderr(Stdio::inherit()).output();
    let printed = String::from_utf8(output.expect("it runs").stdout).expect("text");
    println!("{printed}");
    assert!(printed.contains("test result: ok. 1 passed"), "{name} failed");
    false
}

/// A disk of its own for each node.
fn mount_disks(directory: &Path, size: &str) {
    for id in 1..=3 {
        let path = directory.join(format!("node-{id}"));
        std::fs::create_dir(&path).expect("created");
        let mut mount = Command::new("mount");
        let status =
            mount.args(["-t", "tmpfs", "-o", &format!("size={size}"), "tidemark-test"]).arg(&path).status();
        assert!(status.expect("mount runs").success());
    }
}

/// Takes all space that is left.
fn fill(ballast: &Path) {
    let mut file = std::fs::File::create(ballast).expect("created");
    let mut bytes = vec![1; 1 << 20];
    while !bytes.is_empty() {
        if std::io::Write::write_all(&mut file, &bytes).is_err() {
            bytes.truncate(bytes.len() / 2);
        }
    }
}

/// Enough clients save concurrently that some always wait for the leader.
const SAVERS: usize = 64;

/// Clients that save one event after the other; it knows the longest time that one of them took.
struct Load {
    saved: Arc<AtomicU64>,
    /// The clients wait while so many are saved.
    limit: Arc<AtomicU64>,
    longest_ms: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    tasks: Vec<tokio::task::JoinHandle<()>>,
}

impl Load {
    fn start(client: &Client) -> Self {
        let (begun, saved, longest_ms) = (Arc::<AtomicU64>::default(), Arc::default(), Arc::default());
        let (stop, limit) = (Arc::<AtomicBool>::default(), Arc::new(AtomicU64::new(u64::MAX)));
        let saver = |_| {
            let (client, begun, saved) = (client.clone(), Arc::clone(&begun), Arc::clone(&saved));
            let (longest_ms, stop, limit) = (Arc::clone(&longest_ms), Arc::clone(&stop), Arc::clone(&limit));
            tokio::spawn(async move {
                let filling = "x".repeat(2_000);
                while !stop.load(SeqCst) {
                    if AtomicU64::load(&saved, SeqCst) >= limit.load(SeqCst) {
                        tokio::time::sleep(Duration::from_millis(10)).await;
                        continue;
                    }
                    let (number, began) = (AtomicU64::fetch_add(&begun, 1, SeqCst), Instant::now());
                    let more = EventToSave::new("Filling", format!(r#"{{"filling":"{filling}"}}"#));
                    client.save(order(number).event(more)).await.expect("the cluster goes on");
                    let took = u64::try_from(began.elapsed().as_millis()).expect("it fits");
                    AtomicU64::fetch_max(&longest_ms, took, SeqCst);
                    AtomicU64::fetch_add(&saved, 1, SeqCst);
                }
            })
        };
        let tasks = (0..SAVERS).map(saver).collect();
        Self { saved, limit, longest_ms, stop, tasks }
    }

    /// Lets about so many more saves through. Without a limit, the load would fill all disks while a slow machine restarts a node.
    fn allow(&self, saves: u64) {
        self.limit.store(self.saved.load(SeqCst).saturating_add(saves), SeqCst);
    }

    /// The longest time since the last call.
    fn longest(&self) -> Duration {
        Duration::from_millis(self.longest_ms.swap(0, SeqCst))
    }

    async fn end(self) -> u64 {
        self.stop.store(true, SeqCst);
        for task in self.tasks {
            task.await.expect("every save was taken");
        }
        self.saved.load(SeqCst)
    }
}

#[test]
fn a_full_disk_stops_one_node_which_catches_up_when_there_is_space() {
    if !has_own_mounts() {
        return;
    }
    let runtime = tokio::runtime::Runtime::new().expect("threads start");
    runtime.block_on(async {
        for engine in engines() {
            disks_fill(engine).await;
        }
    });
}

async fn disks_fill(engine: &str) {
    let directory = TempDir::new().expect("a temporary directory");
    mount_disks(directory.path(), "128m");
    let mut cluster = processes(directory.path(), engine);
    let leader = cluster.start_all(PATIENCE).await.expect("the nodes start");
    let all = client(cluster.client_addresses(), Discovery::Members, PATIENCE).await;
    create(&all).await;
    let load = Load::start(&all);
    for (part, victim) in [("a follower", leader % 3 + 1), ("the leader", leader)] {
        let ballast = directory.path().join(format!("node-{victim}/ballast"));
        load.longest();
        load.allow(u64::MAX);
        fill(&ballast);
        let (code, log) = end_of(&mut cluster, victim).await;
        assert_eq!(code, Some(4), "{engine}, {part}: {log}");
        let last = log.lines().last().unwrap_or_default();
        assert!(last.contains("no space left to") && last.contains("are free"), "{engine}, {part}: {last}");
        // Leadership has ended with consensus. A leader that still tried would take ten seconds to stop.
        assert!(!log.contains("handing leadership over"), "{engine}, {part}: {log}");
        // The pause ends with the first save after it.
        let before = load.saved.load(SeqCst);
        load.allow(1_000);
        while load.saved.load(SeqCst) < before + 10 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        // How long it may be is for `chaos recovery` to judge, on a machine that does nothing else.
        println!("{engine}: the disk of {part} was full; the longest save took {:?}", load.longest());

        // Without space it does not begin, and says so. It may have removed files before it stopped.
        fill(&ballast);
        cluster.start(victim).expect("it starts");
        let (code, log) = end_of(&mut cluster, victim).await;
        assert!(code == Some(1) && log.contains("is full: 4194304 bytes are needed"), "{code:?}: {log}");
        std::fs::remove_file(&ballast).expect("removed");
        cluster.start(victim).expect("it starts");
        cluster.wait_ready(victim, PATIENCE).await.expect("it goes on");
        load.allow(1_000);
        let compared = all.compare_replicas(PATIENCE).await.expect("all replicas answer");
        assert!(compared.equal, "{engine}, {part}: {compared:?}");
    }
    let saved = load.end().await;
    let found = ids(&all).await.into_iter().filter(|id| id.len() < 20).count();
    assert_eq!(found as u64, saved, "{engine}: every acknowledged save is there once");
    cluster.kill_all().await.expect("they can be killed");
}
