//! Each node is replaced by a new one while clients save, decide and read: nothing is lost, and no client waits long.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_local_cluster::{Cluster, Host};
use tokio::{task::JoinSet, time::Instant};

use super::{Args, Error, SILENCE_MAX, SMALL_LOG, STEADY, STORED, has_installed_snapshot, store};
use crate::{
    history::History,
    processes::{
        nodes::Processes,
        servers::{PATIENCE, client_of_all, say},
        verify::verify,
        writers::load::{Load, longest_silence},
    },
    workloads::{Nodes, decisions},
};

/// The boundary in which clients decide on what they have read.
const DECIDED: &str = "decided";

/// Writers of the load.
const WRITERS: u64 = 32;

/// Clients that decide and read, through any node.
const CLIENTS: u64 = 4;

/// How long these clients work before new ones replace them.
const SHIFT: Duration = Duration::from_secs(2);

/// The longest pause between two of their requests.
const PAUSE_MAX: Duration = Duration::from_millis(300);

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    // A new node gets its vote when it takes the place of another one.
    let arguments = [&SMALL_LOG[..], &["--learner"]].concat();
    let (mut cluster, _scratch) = args.servers.start(3, &arguments, &[STORED, STEADY, DECIDED]).await?;
    let client = client_of_all(&cluster).await?;
    store(&client, args.events).await?;
    // Clients know all of them from the beginning, running or not.
    let (mut old, new) = (
        vec![1, 2, 3],
        [cluster.add(Host::default())?, cluster.add(Host::default())?, cluster.add(Host::default())?],
    );
    let processes = Processes::new(&cluster);
    let load = Load::start(&client, STEADY, WRITERS, processes.start());
    let deciders = Deciders::start(&processes);
    let (mut problems, mut replaced) = (Vec::new(), Vec::new());
    for successor in new {
        // Replace leaders first: that is the harder case.
        let leader = cluster.wait_leader(PATIENCE).await?;
        let at = old.iter().position(|id| *id == leader).unwrap_or(0);
        let node = old.remove(at);
        let began = processes.now();
        replace(args, &mut cluster, node, successor).await?;
        let role = if node == leader { "leader" } else { "follower" };
        replaced.push((format!("{role} {node} by node {successor}"), began..processes.now()));
        if !has_installed_snapshot(&cluster, successor) {
            problems.push(format!("replace: node {successor} got no snapshot: the run proves little"));
        }
    }
    let mut decided = deciders.end().await;
    let _paused = load.pause().await;
    let mut steady = History { appends: load.appends(), ..History::default() };
    for (what, period) in replaced {
        let silence = longest_silence(&steady.appends, period.clone());
        say(&format!(
            "replace: {what} within {:.1} s; no save for {:.2} s at most",
            (period.end - period.start).as_secs_f64(),
            silence.unwrap_or_default().as_secs_f64()
        ));
        if args.time_limits.too_late(silence, SILENCE_MAX) {
            problems.push(format!("replace: {what}: no save for {silence:?}"));
        }
    }
    let refused = load.refused_for_good();
    problems.extend(refused.iter().map(|error| format!("replace: a save was refused for good: {error}")));
    let nodes = new.map(|id| (id, cluster.client_address(id)));
    for (boundary, history) in [(STEADY, &mut steady), (DECIDED, &mut decided)] {
        problems.extend(verify(&client, &nodes, boundary, history).await?);
        let acknowledged = history.appends.iter().filter(|append| append.is_acknowledged()).count();
        say(&format!(
            "replace: {acknowledged} saves acknowledged and {} reads in {boundary}",
            history.reads.len() + history.lookups.len()
        ));
    }
    let stored = client.get_boundary(STORED).await?.statistics.unwrap_or_default().events;
    if stored != args.events {
        problems.push(format!("replace: {stored} events of {} are left", args.events));
    }
    cluster.kill_all().await?;
    Ok(problems)
}

/// As operators do it.
async fn replace(args: &Args, cluster: &mut Cluster, node: u64, successor: u64) -> Result<(), Error> {
    cluster.start(successor)?;
    cluster.wait_ready(successor, PATIENCE).await?;
    // One that stays, and that knows all members already.
    let stays = cluster.running().into_iter().find(|id| ![node, successor].contains(id)).unwrap_or(node);
    let url = cluster.client_address(stays);
    let (node_id, successor_id) = (node.to_string(), successor.to_string());
    let command = ["cluster", "replace", &node_id, &successor_id, "--url", &url].map(str::to_owned);
    args.servers.command(&command).await?;
    cluster.stop(node, PATIENCE).await?;
    Ok(())
}

/// Clients that decide on what they read, one shift after the other.
struct Deciders {
    history: Arc<Mutex<History>>,
    is_over: Arc<AtomicBool>,
    clients: JoinSet<()>,
}

impl Deciders {
    fn start(processes: &Processes) -> Self {
        let (history, is_over) = (Arc::<Mutex<History>>::default(), Arc::<AtomicBool>::default());
        let mut clients = JoinSet::new();
        for first in 1..=CLIENTS {
            let (processes, history, is_over) =
                (processes.clone(), Arc::clone(&history), Arc::clone(&is_over));
            clients.spawn(async move {
                // Each new client has a new id, so that its event labels are unique.
                for id in (first..).step_by(CLIENTS as usize) {
                    if is_over.load(Ordering::Relaxed) {
                        return;
                    }
                    let (nodes, history) = (processes.clone(), Arc::clone(&history));
                    let client = decisions::Client::new(id, rand::random(), nodes, DECIDED, history);
                    client.run(Instant::now() + SHIFT, PAUSE_MAX).await;
                }
            });
        }
        Self { history, is_over, clients }
    }

    /// Waits until nothing is under way any more, and gives what they did and saw.
    async fn end(self) -> History {
        self.is_over.store(true, Ordering::Relaxed);
        self.clients.join_all().await;
        std::mem::take(&mut *self.history.lock())
    }
}
