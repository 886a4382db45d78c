//! A simulated node: disks that outlive it, and the real raft, sequencer, router and API on top.

pub(super) mod engine;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{
        Arc, LazyLock, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_raft::{
    Handle, Identity, Leadership, Retention, Role, SimulatedRuntime, Timing,
    archive::Archive,
    cluster_id,
    environment::{Environment, Executor},
    vfs::SimulatedDisk,
};
use tidemark_server::{
    access::{self, AdminToken},
    api::{Api, Parts},
    catalog,
    config::{Config, limits::Limits},
    leader_tasks::{cluster_nonce, conditional_events, feature_level, janitor},
    lease_holder::LeaseHolder,
    node::{
        NodePeerHandler,
        archive::{attach, founders},
    },
    reads::{Readiness, wait_for_recovery},
    write_path::{ClockOptions, HistoryCheckOptions, Router, Sequencer, SequencerOptions, WritePath},
};
use tidemark_storage::model::{ModelDisk, ModelEngine};
use tokio::sync::watch;

use super::{
    archive::SimulatedStore,
    consumer,
    duty::{Duty, LEASES},
    environment::{SimulatedClock, SimulatedRandom},
    executor::SimulatedExecutor,
    network::{Network, Sender},
    trace::{Trace, What},
};
use crate::history::{AppliedEntry, Election};

/// The same on all simulated nodes. It reaches no log, so no run depends on it.
pub(super) static ADMIN_TOKEN: LazyLock<AdminToken> = LazyLock::new(AdminToken::generate);

pub(super) const DATA_DIR: &str = "/data";

/// A process whose disk is full needs this long to end.
const LAST_MOMENTS: Duration = Duration::from_millis(100);

/// As by default.
pub(crate) const CLOCKS: ClockOptions = ClockOptions {
    offset_max: Duration::from_millis(500),
    patience: Duration::from_millis(400),
    is_trusted_alone: false,
};

/// How one cluster's nodes are set up.
#[derive(Clone, Debug)]
pub struct Profile {
    /// Size of a log segment.
    pub segment_bytes: u32,
    /// Memory for entries.
    pub log_cache_bytes: u64,
    /// When the log is cut.
    pub retention: Retention,
    /// Rows of a snapshot that travel together.
    pub snapshot_block_bytes: usize,
    /// How fast snapshots are sent.
    pub snapshot_bytes_per_second: u64,
    /// Entries that are proposed and not yet applied.
    pub entries_in_flight: usize,
    /// Leaders decide events with a `fire_if`, which otherwise stay pending.
    pub decides_fire_if: bool,
    /// The nodes contend for the [`Duty`].
    pub has_duty: bool,
}

/// How a node goes down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// The power goes: of what was not synced, anything may survive.
    PowerLoss,
    /// The process is killed: what it wrote stays, what it held in memory is gone.
    Kill,
}

/// What is running.
#[derive(Clone)]
pub struct Running {
    /// The group.
    pub raft: Handle,
    /// What clients reach.
    pub api: Arc<Api>,
    /// The way to the leader.
    pub router: Arc<Router>,
    /// Its tasks.
    pub executor: SimulatedExecutor,
    /// Kept alive because subscriptions end when this sender is dropped.
    _readiness: Arc<watch::Sender<Readiness>>,
}

enum Life {
    Down,
    Starting(SimulatedExecutor),
    Up(Running),
}

struct Inner {
    id: u64,
    profile: Profile,
    disk: SimulatedDisk,
    model: ModelDisk,
    clock: SimulatedClock,
    network: Network,
    trace: Trace,
    random: Mutex<SmallRng>,
    life: Mutex<Life>,
    /// Its disk is full, so that it will stop by itself.
    is_full: AtomicBool,
    archive: Mutex<Option<SimulatedStore>>,
    site: OnceLock<(Config, Archive)>,
}

/// A node. Clones are the same one.
#[derive(Clone)]
pub struct Node {
    inner: Arc<Inner>,
}

impl Node {
    /// A node that was never started.
    pub fn new(
        id: u64,
        seed: u64,
        profile: Profile,
        clock: SimulatedClock,
        network: Network,
        trace: Trace,
    ) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let disk = SimulatedDisk::new(random.random());
        let inner = Inner {
            id,
            profile,
            disk,
            model: ModelDisk::new(),
            clock,
            network,
            trace,
            random: Mutex::new(random),
            life: Mutex::new(Life::Down),
            is_full: AtomicBool::new(false),
            archive: Mutex::default(),
            site: OnceLock::new(),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Takes the node down, and returns the same machine with new disks.
    pub(super) fn wiped(&self) -> Self {
        self.crash(Crash::PowerLoss);
        let Inner { id, random, profile, clock, network, trace, site, .. } = &*self.inner;
        let wiped = Self::new(
            *id,
            random.lock().random(),
            profile.clone(),
            clock.clone(),
            network.clone(),
            trace.clone(),
        );
        site.get().inspect(|(config, archive)| wiped.belong_to_site(config, archive));
        wiped
    }

    pub(super) fn engine(&self) -> ModelEngine {
        ModelEngine::new(self.inner.model.clone())
    }

    pub(super) fn disk(&self) -> &SimulatedDisk {
        &self.inner.disk
    }

    /// Takes effect at the next start.
    pub(super) fn use_archive(&self, store: SimulatedStore) {
        *self.inner.archive.lock() = Some(store);
    }

    /// From its next start on, the node asks the archive whether it may serve, and exits if it is superseded.
    pub(super) fn belong_to_site(&self, config: &Config, archive: &Archive) {
        self.inner.site.get_or_init(|| (config.clone(), archive.clone()));
    }

    /// Its id.
    pub fn id(&self) -> u64 {
        self.inner.id
    }

    /// Its clock.
    pub fn clock(&self) -> &SimulatedClock {
        &self.inner.clock
    }

    /// What is running, once the start is over.
    pub fn running(&self) -> Option<Running> {
        match &*self.inner.life.lock() {
            Life::Up(running) => Some(running.clone()),
            Life::Down | Life::Starting(_) => None,
        }
    }

    /// Whether it is neither up nor starting.
    pub fn is_down(&self) -> bool {
        matches!(*self.inner.life.lock(), Life::Down)
    }

    /// Starts the node on the founders `members`, which are none if it has joined. It comes up by itself; nothing happens unless it is down.
    pub fn start(&self, members: &BTreeMap<u64, String>, sync_latency: Duration) {
        if !self.is_down() {
            return;
        }
        let executor = SimulatedExecutor::new(self.inner.random.lock().random());
        *self.inner.life.lock() = Life::Starting(executor.clone());
        let (node, members, life) = (self.clone(), members.clone(), executor.clone());
        executor.set_sync_latency(sync_latency);
        executor.spawn(Box::pin(async move {
            // A panic ends the simulation: a node that cannot start again after a crash has lost something.
            let running = node.bring_up(members, life).await;
            *node.inner.life.lock() = Life::Up(running);
        }));
    }

    /// It also ends the delays of jobs.
    pub(super) fn set_sync_latency(&self, latency: Duration) {
        if let Life::Starting(executor) | Life::Up(Running { executor, .. }) = &*self.inner.life.lock() {
            executor.set_sync_latency(latency);
            executor.delay_jobs(None);
        }
    }

    /// No file grows any more. The process ends when the node finds out.
    pub fn fill_disk(&self) {
        self.inner.is_full.store(true, Ordering::Relaxed);
        self.inner.disk.set_capacity(0);
    }

    /// Takes the node down at once.
    pub fn crash(&self, crash: Crash) {
        let life = std::mem::replace(&mut *self.inner.life.lock(), Life::Down);
        let executor = match &life {
            Life::Down => return,
            Life::Starting(executor) => executor,
            Life::Up(running) => &running.executor,
        };
        self.inner.network.detach(self.inner.id);
        executor.crash();
        match crash {
            Crash::PowerLoss => {
                self.inner.disk.cut_power();
                self.inner.disk.restart();
            }
            Crash::Kill => self.inner.disk.restart_process(),
        }
        let mut random = self.inner.random.lock();
        self.inner.model.crash(|_, unflushed| random.random_range(0..=unflushed));
        if let Life::Up(running) = life {
            // Consensus has tasks of its own. Cut off from disk and network they do no more harm; this ends them.
            let seed = random.random();
            tokio::spawn(SimulatedRuntime::scope(seed, async move { running.raft.shutdown().await }));
        }
    }

    async fn bring_up(&self, members: BTreeMap<u64, String>, executor: SimulatedExecutor) -> Running {
        let environment = self.environment(&executor);
        let options = self.options(&environment, members, &executor);
        let raft = tidemark_raft::start::<SimulatedRuntime>(options, environment.clone())
            .await
            .expect("a node starts on what a crash has left");
        let (readiness, readiness_receiver) = watch::channel(Readiness::Recovering);
        let readiness = Arc::new(readiness);
        let limits = Limits::DEFAULT;
        let sequencer = Sequencer::start(raft.clone(), &environment, self.sequencer_options(&limits));
        let options = HistoryCheckOptions {
            threads: 1,
            scan_keys: limits.check_scan_keys,
            scan_ms: limits.check_scan_ms,
        };
        let write_path = WritePath::start(raft.clone(), &environment, sequencer, options);
        write_path.hold_decisions(self.inner.site.get().is_some());
        janitor::start(raft.clone(), &environment, write_path.clone());
        if self.inner.profile.decides_fire_if {
            conditional_events::start(raft.clone(), &environment, write_path.clone());
        }
        cluster_nonce::start(raft.clone(), &environment);
        feature_level::start(raft.clone(), &environment, write_path.clone());
        let router = Arc::new(Router::new(raft.clone(), environment.clone(), write_path));
        let leases =
            LeaseHolder::start(raft.clone(), Arc::clone(&router), environment.clone(), LEASES.clone());
        let catalog = catalog::start(&raft, &environment, router.write_path(), &router, &leases);
        let duty = Duty {
            node: self.inner.id,
            router: Arc::clone(&router),
            catalog: Arc::clone(&catalog),
            executor: executor.clone(),
            trace: self.inner.trace.clone(),
        };
        if self.inner.profile.has_duty {
            duty.start(&leases, self.inner.random.lock().random());
        }
        let parts = Parts {
            raft: raft.clone(),
            router: Arc::clone(&router),
            catalog: Arc::clone(&catalog),
            leases,
            relays: Arc::default(),
            background: Arc::new(executor.clone()),
            environment: environment.clone(),
            limits,
            readiness: readiness_receiver,
            request_timeout: Duration::from_secs(5),
            client_address: format!("client-{}", self.inner.id),
        };
        let mut access = access::Options::default();
        access.admin_token = Some(ADMIN_TOKEN.clone());
        let api = Arc::new(Api::new(parts, access));
        if let Some(store) = &*self.inner.archive.lock() {
            store.attach(&raft, &api);
        }
        let (node, trace) = (self.inner.id, self.inner.trace.clone());
        raft.set_peer_handler(Arc::new(NodePeerHandler::with_consume(
            &api,
            Box::new(move |api, requests| {
                let trace = trace.clone();
                Box::pin(async move { consumer::serve(&api, node, trace, requests).await })
            }),
        )));
        let guard = self.inner.site.get().map(|(config, archive)| {
            let (superseded, guard) = attach(Some(archive.clone()), config, &api, (*readiness).clone());
            let itself = self.clone();
            executor.spawn(Box::pin(async move {
                itself.inner.trace.note(What::Fault(superseded.await));
                itself.crash(Crash::Kill);
            }));
            guard
        });
        let (recovering, served) = (raft.clone(), Arc::clone(&readiness));
        executor.spawn(Box::pin(async move {
            wait_for_recovery(&recovering).await;
            catalog.refresh().await.expect("the database of a simulation can be read");
            match guard {
                Some(guard) => guard.await,
                None => _ = served.send_replace(Readiness::Serving),
            }
        }));
        self.watch(&raft, &executor);
        self.inner.network.attach(self.inner.id, &raft, executor.clone());
        Running { raft, api, router, executor, _readiness: readiness }
    }

    fn environment(&self, executor: &SimulatedExecutor) -> Environment {
        let sender = Sender { node: self.inner.id, executor: executor.clone() };
        Environment {
            clock: Arc::new(self.inner.clock.clone()),
            random: Arc::new(SimulatedRandom::new(self.inner.random.lock().random())),
            vfs: Arc::new(self.inner.disk.vfs()),
            transport: self.inner.network.transport(sender),
            executor: Arc::new(executor.clone()),
        }
    }

    fn options(
        &self,
        environment: &Environment,
        members: BTreeMap<u64, String>,
        executor: &SimulatedExecutor,
    ) -> tidemark_raft::Options {
        let founding: Vec<(u64, String)> = members.clone().into_iter().collect();
        let cluster = self
            .inner
            .site
            .get()
            .map_or_else(|| cluster_id("simulation", &founding), |(config, _)| founders(config));
        let data_dir = Path::new(DATA_DIR);
        let (vfs, random) = (&*environment.vfs, &*environment.random);
        let joined = members.is_empty().then(|| Identity::read(vfs, data_dir).transpose()).flatten();
        let identity = joined
            .unwrap_or_else(|| Identity::load_or_create(vfs, random, data_dir, Some(cluster), self.inner.id))
            .expect("the identity survives every crash");
        let profile = &self.inner.profile;
        let limits = Limits::DEFAULT;
        tidemark_raft::Options {
            data_dir: data_dir.to_owned(),
            identity,
            group_id: 0,
            initial_members: members,
            client_address: format!("client-{}", self.inner.id),
            engine: engine::of_node(self.inner.id, self.engine(), Arc::clone(&environment.vfs)),
            segment_bytes: profile.segment_bytes,
            log_cache_bytes: profile.log_cache_bytes,
            append_body_bytes: limits.peer_append_bytes,
            timing: Timing { heartbeat_ms: 100, election_min_ms: 400, election_max_ms: 2_000 },
            retention: profile.retention.clone(),
            snapshot: tidemark_raft::snapshot::Options {
                block_bytes: profile.snapshot_block_bytes,
                bytes_per_second: profile.snapshot_bytes_per_second,
            },
            feature_level: self
                .inner
                .site
                .get()
                .map_or(tidemark_state_machine::command::FEATURE_LEVEL, |(config, _)| config.feature_level()),
            log_driver: executor.log_driver(),
        }
    }

    fn sequencer_options(&self, limits: &Limits) -> SequencerOptions {
        let bytes = |limit: u64| usize::try_from(limit).expect("the default limits fit in memory");
        SequencerOptions {
            queue_requests: limits.queue_requests,
            queue_bytes: bytes(limits.queue_bytes),
            entry_requests: limits.entry_requests,
            entry_events: limits.entry_events,
            // Segments are small here. Only a single large append exceeds one.
            entry_bytes: bytes(u64::from(self.inner.profile.segment_bytes) / 4),
            max_entry_bytes: limits.max_entry_bytes,
            batch_delay: Duration::ZERO,
            entries_in_flight: self.inner.profile.entries_in_flight,
            flush_timeout: Duration::from_secs(30),
            clock: CLOCKS.clone(),
        }
    }

    /// Notes elections and applied entries in the trace, and ends the simulation if the node stops by itself.
    fn watch(&self, raft: &Handle, executor: &SimulatedExecutor) {
        let (node, trace) = (self.inner.id, self.inner.trace.clone());
        let (handle, mut leadership) = (raft.clone(), raft.leadership());
        executor.spawn(Box::pin(async move {
            let mut known = None;
            loop {
                let term = match *leadership.borrow_and_update() {
                    Leadership::Ready { term } => Some(term),
                    Leadership::Preparing | Leadership::Following { .. } | Leadership::Unknown => {
                        let status = handle.status();
                        (status.role == Role::Leader).then_some(status.term)
                    }
                };
                if let Some(term) = term.filter(|term| known != Some(*term)) {
                    trace.note(What::Elected(Election { term, node }));
                    known = Some(term);
                }
                if leadership.changed().await.is_err() {
                    return;
                }
            }
        }));
        let (trace, mut progress) = (self.inner.trace.clone(), raft.progress());
        executor.spawn(Box::pin(async move {
            while progress.changed().await.is_ok() {
                let applied = progress.borrow_and_update().log_id;
                let Some(log_id) = applied.as_ref().map(tidemark_raft::log_id_to_record) else { continue };
                let entry = AppliedEntry { node, index: log_id.index, term: log_id.term };
                trace.note(What::Applied(entry));
            }
        }));
        let (mut fault, itself) = (raft.fault(), self.clone());
        executor.spawn(Box::pin(async move {
            let fault = fault.wait_for(Option::is_some).await.ok().and_then(|fault| fault.clone());
            let Some(fault) = fault else { return };
            assert!(itself.inner.is_full.load(Ordering::Relaxed), "node {node} stopped by itself: {fault}");
            tokio::time::sleep(LAST_MOMENTS).await;
            itself.crash(Crash::Kill);
        }));
    }
}
