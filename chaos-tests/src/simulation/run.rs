//! One run: a safety phase in which the seed breaks things, a liveness phase in which everything must converge,
//! and the verdict.

mod summary;

use std::{fmt, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::{ApiError, v1};
use tidemark_raft::Retention;
use tokio::{
    runtime::{Builder, RngSeed},
    time::Instant,
};

pub use self::summary::Summary;
use super::{
    archive::{self, Archiving},
    cluster::{Cluster, NODES},
    contender::Contender,
    duty::DUTIES,
    gray::{self, Gray, Observer},
    leftovers,
    nemesis::Nemesis,
    network::Quality,
    node::{ADMIN_TOKEN, Profile},
    panics, scrub,
    trace::{Step, Trace, What},
};
use crate::{
    history::{self, FinalState, History, LeaseChange, LeaseStep, SeenEvent},
    invariants::{self, Violation},
    workloads::{
        self, churn::Churn, decisions::Client, erasure::ErasureClient, groups::Groups, ledger::LedgerClient,
        optimistic::OptimisticClient, registration::RegistrationClient, retention::RetentionClient,
        revocations::Revocations, schedules::Scheduler, schemas::SchemaClient, subscriber::Subscriber,
    },
};

/// The boundary of all workloads.
pub(super) const BOUNDARY: &str = "simulated";

/// Few seeds have ledger clients, which need two reads per save, so their pauses are short.
const TRANSFER_PAUSE_MAX: Duration = Duration::from_millis(60);

/// The boundary whose events happen later, or expire.
const SCHEDULES: &str = "schedules";

/// The boundary whose groups are consumed.
const JOBS: &str = "jobs";

/// The boundary that keeps few events.
const LIMITED: &str = "limited";

/// The boundary in which users save while they have a token.
const GUARDED: &str = "guarded";

/// Widths of a bucket of time. In wide ones the ids of events alone tell positions apart.
const BUCKETS_MS: [u64; 4] = [1, 10, 1_000, 60_000];

/// Seeds divisible by this have consumer groups. The seeds before them move money, register names, and contend for a
/// lease without a duty. The other two of every four enforce access, and grant and revoke rights.
const GROUPS_EVERY: u64 = 4;

/// Seeds divisible by this have no indexes.
const UNINDEXED_EVERY: u64 = 3;

/// One of this many runs has erasures and scrubs.
const SCRUBS_EVERY: u64 = 3;

/// One of this many runs has schemas.
const SCHEMAS_EVERY: u64 = 5;

/// One of this many runs ends with a fault that half works.
const GRAY_EVERY: u64 = 3;

/// How long things break, in simulated time.
pub(super) const SAFETY_PHASE: Duration = Duration::from_secs(25);

/// Everything must have converged within this time after the last repair, in simulated time.
const CONVERGES_WITHIN: Duration = Duration::from_secs(30);

/// How often the logs are compared, in simulated time.
const LOG_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often panics of tasks are looked for, in simulated time.
const PANIC_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A whole run takes less simulated time; a run that does not is stuck.
const RUN_MAX: Duration = Duration::from_secs(900);

/// A finished run without a violation.
#[derive(Clone, Debug)]
pub struct Run {
    /// Everything that happened.
    pub steps: Vec<Step>,
    /// What the clients did and saw.
    pub history: History,
}

/// Why a run has no good verdict.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// An invariant did not hold.
    #[error("{}", Listed(.0))]
    Violated(Vec<Violation>),
    /// The cluster did not get well again.
    #[error("no convergence: {0}")]
    NotConverged(String),
    /// An assertion failed or a node stopped by itself.
    #[error("a task panicked: {0}")]
    Panicked(String),
}

struct Listed<'a>(&'a [Violation]);

impl fmt::Display for Listed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let texts: Vec<String> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&texts.join("; "))
    }
}

/// Runs one seed on a cluster of three nodes.
///
/// # Errors
///
/// [`Failure`].
pub fn run(seed: u64) -> Result<Run, Failure> {
    run_on(NODES, seed)
}

/// Runs one seed on a cluster of `nodes` nodes.
///
/// # Errors
///
/// [`Failure`].
pub fn run_on(nodes: u64, seed: u64) -> Result<Run, Failure> {
    in_simulated_time(seed, simulate(nodes, seed, archive::is_in(seed)))
}

/// As [`run_on`], with an archive whatever the seed is.
///
/// # Errors
///
/// [`Failure`].
pub fn run_with_archive(nodes: u64, seed: u64) -> Result<Run, Failure> {
    in_simulated_time(seed, simulate(nodes, seed, true))
}

/// Runs a simulation on a runtime whose every decision follows from `seed`.
pub(super) fn in_simulated_time<T>(
    seed: u64,
    simulation: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let runtime = Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
        .build()
        .expect("a runtime without input and output needs nothing from the system");
    panics::watch();
    tidemark_state_machine::cross_check::enable();
    let whole = async {
        tokio::select! {
            // In this order: after a panic nothing else counts.
            biased;
            what = first_panic() => Err(Failure::Panicked(what)),
            result = tokio::time::timeout(RUN_MAX, simulation) => match result {
                Ok(result) => result,
                Err(_) => Err(Failure::NotConverged("the run did not end".to_owned())),
            }
        }
    };
    let result = std::panic::catch_unwind(AssertUnwindSafe(|| runtime.block_on(whole)));
    drop(runtime);
    match (panics::take(), result) {
        (Some(what), _) => Err(Failure::Panicked(what)),
        (None, Ok(result)) => result,
        (None, Err(_)) => Err(Failure::Panicked("the simulation itself".to_owned())),
    }
}

/// Most tasks are never joined, and a panic in one of them must not pass unseen.
async fn first_panic() -> String {
    loop {
        tokio::time::sleep(PANIC_CHECK_INTERVAL).await;
        if let Some(what) = panics::first() {
            return what;
        }
    }
}

/// The network and its nodes refer to each other, so a run that left them attached would keep all its memory.
pub(super) struct DetachOnDrop(pub(super) Cluster);

impl Drop for DetachOnDrop {
    fn drop(&mut self) {
        self.0.nodes.keys().for_each(|id| self.0.network.detach(*id));
    }
}

async fn simulate(nodes: u64, seed: u64, archives: bool) -> Result<Run, Failure> {
    let mut random = SmallRng::seed_from_u64(seed);
    let trace = Trace::begin();
    let cluster = Cluster::new(nodes, random.random(), &profile(&mut random), &trace);
    let _detach = DetachOnDrop(cluster.clone());
    let mut archive = archives.then(|| Archiving::new(random.random(), &cluster));
    cluster.start_all();
    create_boundary(&cluster, BOUNDARY, BUCKETS_MS[random.random_range(0..BUCKETS_MS.len())]).await?;
    create_boundary(&cluster, DUTIES, 1).await?;
    create_boundary(&cluster, SCHEDULES, 1).await?;
    // Every settlement takes its way through the log, so that these runs take twice as long as others.
    let consumes = seed.is_multiple_of(GROUPS_EVERY);
    if consumes {
        create_boundary(&cluster, JOBS, 1).await?;
    }

    let revokes = matches!(seed % GROUPS_EVERY, 1 | 2);
    if revokes {
        create_boundary(&cluster, GUARDED, 1).await?;
    }

    if let Some(archive) = &mut archive {
        archive.start(SAFETY_PHASE, seed % SCRUBS_EVERY == 1).await?;
    }
    if !seed.is_multiple_of(UNINDEXED_EVERY) {
        let holds_events = seed % 11 < 5;
        tokio::spawn(create_indexes(cluster.clone(), Duration::from_secs(seed % 5), holds_events));
    }

    let history = Arc::new(Mutex::new(History::default()));
    let observer = Observer::start(&cluster);
    let until = Instant::now() + SAFETY_PHASE;
    let pause_max = Duration::from_millis([60, 200, 600][random.random_range(0..3)]);
    let clients: Vec<_> = (1..=random.random_range(2..=6))
        .map(|id| {
            let client = Client::new(id, random.random(), cluster.clone(), BOUNDARY, Arc::clone(&history));
            tokio::spawn(client.run(until, pause_max))
        })
        .collect();
    let churn: Vec<_> = (1..=random.random_range(0..=2))
        .map(|number| {
            let name = format!("churn_{number}");
            tokio::spawn(Churn::new(name, random.random(), cluster.clone(), Arc::clone(&history)).run(until))
        })
        .collect();
    // Two contend for one name.
    let names = [None, None, Some("named"), Some("named")].map(|name| name.map(str::to_owned));
    let subscribers: Vec<_> = names
        .into_iter()
        .map(|name| {
            let (cluster, history) = (cluster.clone(), Arc::clone(&history));
            tokio::spawn(Subscriber::new(name, random.random(), cluster, BOUNDARY, history).run(until))
        })
        .collect();
    let scheduler = Scheduler::new(random.random(), cluster.clone(), SCHEDULES, Arc::clone(&history));
    let scheduler = tokio::spawn(scheduler.run(until));
    let nemesis = tokio::spawn(Nemesis::new(random.random(), cluster.clone()).for_run(seed).run(until));
    let groups = consumes.then(|| {
        let groups = Groups::new(random.random(), cluster.clone(), JOBS, Arc::clone(&history));
        tokio::spawn(groups.run(until))
    });
    let mut books = Vec::new();
    for id in (1..=3).filter(|_| (seed + 1).is_multiple_of(GROUPS_EVERY)) {
        let shared = || (cluster.clone(), Arc::clone(&history));
        let (cluster, history) = shared();
        let ledger_client = LedgerClient::new(100 + id, random.random(), cluster, BOUNDARY, history);
        books.push(tokio::spawn(ledger_client.run(until, pause_max.min(TRANSFER_PAUSE_MAX))));
        let (cluster, history) = shared();
        let registration_client =
            RegistrationClient::new(200 + id, random.random(), cluster, BOUNDARY, history);
        books.push(tokio::spawn(registration_client.run(until)));
        let (cluster, history) = shared();
        let contender = Contender::new(300 + id, random.random(), cluster, history);
        books.push(tokio::spawn(contender.run(until)));
    }
    if revokes {
        let revocations = Revocations::new(random.random(), cluster.clone(), GUARDED, ADMIN_TOKEN.text());
        books.push(tokio::spawn(revocations.run(Arc::clone(&history), until)));
    }
    let scrubs = (seed % SCRUBS_EVERY == 1).then(|| {
        tokio::spawn(scrub::request(cluster.clone(), Duration::from_millis(random.random_range(1..6_000))))
    });
    if !consumes {
        let client = RetentionClient::new(random.random(), cluster.clone(), LIMITED.to_owned());
        books.push(tokio::spawn(client.run(Arc::clone(&history), until)));
    }
    if seed % SCHEMAS_EVERY == SCHEMAS_EVERY - 1 {
        let (nodes, history) = (cluster.clone(), Arc::clone(&history));
        books.push(tokio::spawn(SchemaClient { nodes, boundary: "typed".to_owned(), history, until }.run()));
    }
    if scrubs.is_some() {
        let client = ErasureClient::new(random.random(), cluster.clone(), "people".to_owned(), until);
        books.push(tokio::spawn(client.run(Arc::clone(&history))));
    } else if !consumes {
        books.push(tokio::spawn(OptimisticClient::run(seed, cluster.clone(), Arc::clone(&history), until)));
    }
    while Instant::now() < until {
        tokio::time::sleep(LOG_CHECK_INTERVAL).await;
        compare_logs(&cluster, &history).await?;
        if let Some(archive) = &mut archive {
            archive.inspect().await?;
        }
    }
    nemesis.await.map_err(|error| Failure::Panicked(error.to_string()))?;

    repair(&cluster);
    observer.all_is_repaired();
    let clients = clients.into_iter().chain(churn).chain(subscribers).chain(books);
    for client in clients.chain([scheduler]).chain(groups) {
        client.await.map_err(|error| Failure::Panicked(error.to_string()))?;
    }
    converge(&cluster).await?;
    let liveness = observer.judge_by_commits();
    if let Some(archive) = archive {
        history.lock().archive = archive.finish().await?;
    }
    if let Some(scrubs) = scrubs {
        let before_request = scrubs.await.map_err(|error| Failure::Panicked(error.to_string()))?;
        let scrubbed = scrub::finished(&cluster, before_request).await?;
        history.lock().scrubbed = scrubbed;
        converge(&cluster).await?;
        history.lock().stored_addresses = leftovers::stored_addresses(&cluster);
    }
    compare_logs(&cluster, &history).await?;
    let finals = final_states(&cluster).await?;
    let steps = trace.steps();
    let mut history = std::mem::take(&mut *history.lock());
    history.finals = finals;
    history.left_before_cut = leftovers::before_cut(&cluster, LIMITED, &history.retained.concat());
    history.duties = local_events(&cluster, 1, DUTIES).await?;
    history.catalog = workloads::catalog(&cluster, 1).await.map_err(Failure::NotConverged)?;
    take_from_trace(&mut history, &steps);
    let violations = invariants::violations(&history);
    if !violations.is_empty() {
        return Err(Failure::Violated(violations));
    }
    liveness?;
    if seed % GRAY_EVERY == 2 {
        gray::episode(&cluster, Gray::draw(&mut random), random.random()).await?;
    }
    Ok(Run { steps, history })
}

pub(super) fn profile(random: &mut SmallRng) -> Profile {
    let segment_bytes = [8 << 10, 32 << 10, 1 << 20][random.random_range(0..3)];
    Profile {
        segment_bytes,
        log_cache_bytes: [0, 16 << 10, 1 << 20][random.random_range(0..3)],
        retention: Retention {
            flush_interval_ms: [50, 500, 5_000][random.random_range(0..3)],
            snapshot_log_bytes: u64::from(segment_bytes) * [2, 8][random.random_range(0..2)],
            keep_log_bytes: u64::from(segment_bytes),
        },
        snapshot_block_bytes: 4 << 10,
        snapshot_bytes_per_second: 16 << 20,
        entries_in_flight: [1, 4, 16][random.random_range(0..3)],
        decides_fire_if: false,
        has_duty: true,
    }
}

/// Creates the boundary through any node, as soon as there is a leader.
pub(super) async fn create_boundary(
    cluster: &Cluster,
    name: &str,
    time_bucket_ms: u64,
) -> Result<(), Failure> {
    let give_up = Instant::now() + CONVERGES_WITHIN;
    loop {
        let definition =
            v1::BoundaryDefinition { name: name.to_owned(), time_bucket_ms, ..Default::default() };
        let request = v1::CreateBoundaryRequest { definition: Some(definition), ..Default::default() };
        let deadline = Instant::now() + Duration::from_secs(2);
        let created = cluster
            .call(1, deadline, move |api| async move { api.create_boundary(request, deadline).await })
            .await;
        if let Ok(Ok(v1::CreateBoundaryResponse { boundary: Some(boundary) })) = &created
            && boundary.state() == v1::BoundaryState::Active
        {
            return Ok(());
        }
        if Instant::now() >= give_up {
            return Err(Failure::NotConverged(format!("no boundary was created: {created:?}")));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Creates the indexes of the workloads while those run. A fault may prevent some, which changes no outcome.
async fn create_indexes(cluster: Cluster, after: Duration, holds_events: bool) {
    tokio::time::sleep(after).await;
    for definition in crate::workloads::indexes(holds_events) {
        let request = v1::CreateIndexRequest { boundary: BOUNDARY.to_owned(), definition: Some(definition) };
        let deadline = Instant::now() + Duration::from_secs(3);
        _ = cluster
            .call(1, deadline, move |api| async move { api.create_index(request, deadline).await })
            .await;
    }
}

async fn compare_logs(cluster: &Cluster, history: &Mutex<History>) -> Result<(), Failure> {
    let moment = History { logs: vec![cluster.logs().await], ..History::default() };
    let of_logs: [(&str, invariants::Check); 2] = [
        ("log_matching", invariants::log_matching::check),
        ("one_attempt_per_entry", invariants::one_attempt_per_entry::check),
    ];
    for (invariant, check) in of_logs {
        check(&moment).map_err(|evidence| Failure::Violated(vec![Violation { invariant, evidence }]))?;
    }
    // The last one stays for the final verdict; all of them would be most of the memory of a run.
    history.lock().logs = moment.logs;
    Ok(())
}

pub(super) fn repair(cluster: &Cluster) {
    cluster.trace.note(What::Fault("everything is repaired".to_owned()));
    cluster.network.heal();
    cluster.network.set_quality(Quality::GOOD);
    cluster.repair_disks();
    cluster.start_all();
}

/// Waits until all nodes are up and have applied everything that any of them holds.
pub(super) async fn converge(cluster: &Cluster) -> Result<(), Failure> {
    let give_up = Instant::now() + CONVERGES_WITHIN;
    loop {
        let running = cluster.running();
        let last = running.iter().map(|(_, running)| running.raft.status().last_log_index).max();
        let applied = |running: &super::node::Running| running.raft.progress().borrow().index();
        let all_up = running.len() == cluster.nodes.len() && cluster.leader().is_some();
        if all_up && running.iter().all(|(_, running)| Some(applied(running)) == last) {
            return Ok(());
        }
        if Instant::now() >= give_up {
            let states: Vec<_> =
                running.iter().map(|(_, running)| (running.raft.status(), applied(running))).collect();
            return Err(Failure::NotConverged(format!("{states:?}")));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Digests and events of all nodes.
pub(super) async fn final_states(cluster: &Cluster) -> Result<Vec<FinalState>, Failure> {
    let deadline = Instant::now() + CONVERGES_WITHIN;
    let request = v1::CompareReplicasRequest { timeout_ms: 10_000 };
    let compared = loop {
        match cluster.call(1, deadline, move |api| async move { api.compare_replicas(request).await }).await {
            Ok(Ok(compared)) => break compared,
            // Stalled syncs and wrong clocks outlast the repair, so a node may still withdraw or hand over.
            Ok(Err(ApiError::NotLeader { .. } | ApiError::NoQuorum)) if Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            other => return Err(Failure::NotConverged(format!("replicas cannot be compared: {other:?}"))),
        }
    };
    let mut finals = Vec::new();
    for replica in compared.replicas {
        if !replica.problem.is_empty() {
            return Err(Failure::NotConverged(format!("node {}: {}", replica.node_id, replica.problem)));
        }
        let events = local_events(cluster, replica.node_id, BOUNDARY).await?;
        let digest = replica.digest.to_vec();
        cluster.trace.note(What::Digest { node: replica.node_id, digest: digest.clone() });
        finals.push(FinalState { node: replica.node_id, events, digest });
    }
    if finals.len() != cluster.nodes.len() {
        return Err(Failure::NotConverged(format!("{} replicas were compared", finals.len())));
    }
    Ok(finals)
}

pub(super) async fn local_events(
    cluster: &Cluster,
    node: u64,
    boundary: &str,
) -> Result<Vec<SeenEvent>, Failure> {
    let events = workloads::all_events(cluster, node, boundary).await.map_err(Failure::NotConverged)?;
    Ok(history::seen(events))
}

pub(super) fn take_from_trace(history: &mut History, steps: &[Step]) {
    for step in steps {
        match &step.what {
            What::Elected(election) => {
                history.elections.push(*election);
                history.lease.push(LeaseStep { at: step.at, change: LeaseChange::Led });
            }
            What::Lease(change) => history.lease.push(LeaseStep { at: step.at, change: *change }),
            What::Applied(applied) => history.applied.push(*applied),
            What::Holds(held) => history.held.push(*held),
            What::Serves(held) => history.served.push(*held),
            What::Delivered { .. }
            | What::Lost { .. }
            | What::Acknowledged { .. }
            | What::NotAcknowledged { .. }
            | What::Read { .. }
            | What::Refused(_)
            | What::Sent { .. }
            | What::Fault(_)
            | What::Digest { .. } => {}
        }
    }
}
