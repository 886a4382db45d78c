//! Starts one Raft group on this node.

mod adapter;
mod disk_monitor;
mod duties;
mod failover;
mod index_builder;
mod log_cutter;
mod members;
mod observe;
mod read_index;
pub(crate) mod reverted;
mod stall_monitor;

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::{
    FutureExt,
    future::{BoxFuture, join},
};
use openraft::{AsyncRuntime, SnapshotPolicy, errors::RaftError};
use tidemark_state_machine::{Fault, scrub::Scrubs};
use tidemark_storage::contract::Engine;

use self::{
    adapter::OpenraftConsensus,
    disk_monitor::DiskMonitor,
    duties::run_duties,
    failover::Failover,
    members::Members,
    observe::{count_elections, watch_fault, watch_leadership, watch_members, watch_vote},
    read_index::{LeaderReadIndex, RemoteReadIndex, SharedReadIndex},
    stall_monitor::StallMonitor,
};
use crate::{
    barrier::ReadIndex,
    counters::RaftCounters,
    database::Databases,
    environment::{Environment, SupervisedRuntime},
    error::StartError,
    handle::{Handle, Inner},
    identity::Identity,
    log::{LogIdentity, SegmentLog},
    machine::{Machine, Replica},
    network::{
        Network,
        client::Shared,
        replication::millis,
        service::{Contacts, PeerHandler, Service},
    },
    snapshot,
    stores::Stores,
    types::{Member, NodeId, Types},
};

/// Timing of consensus. The defaults suit a local network.
#[derive(Clone, Debug)]
pub struct Timing {
    /// The leader's heartbeats, milliseconds apart.
    pub heartbeat_ms: u64,
    /// How long a leader may be silent before a member stands for election, in milliseconds. The leader stretches it for distant
    /// members and irregular heartbeats.
    pub election_min_ms: u64,
    /// If that elects no leader, members try again at random times within this one, in milliseconds; at least four heartbeats.
    /// The leader's lease is half of it.
    pub election_max_ms: u64,
}

impl Timing {
    /// The time that a member gets at least to sync a vote, or its log before it takes over, however frequent heartbeats are.
    fn sync_allowance(&self) -> Duration {
        Duration::from_millis((self.election_max_ms / 10).min(200))
    }
}

/// How much log is kept, and how much state may be replayed after a crash.
#[derive(Clone, Debug)]
pub struct Retention {
    /// The database is flushed this often if something was applied, in milliseconds.
    pub flush_interval_ms: u64,
    /// The log is cut when it holds more than this many bytes …
    pub snapshot_log_bytes: u64,
    /// … and keeps this many, so that a member that was down briefly needs no snapshot. 0: a tenth of the database, from 128 MiB to 4 GiB.
    pub keep_log_bytes: u64,
}

/// What a group is started with.
#[derive(Clone)]
pub struct Options {
    /// Holds `log/` and `kv/`, beside the identity.
    pub data_dir: PathBuf,
    /// Whose data directory it is; from [`Identity::load_or_create`].
    pub identity: Identity,
    /// The group.
    pub group_id: u32,
    /// Members that found the cluster, with the addresses of their peer listeners; empty for a member that joins.
    pub initial_members: BTreeMap<NodeId, String>,
    /// Where clients reach this node, told to other members.
    pub client_address: String,
    /// Opens databases.
    pub engine: Arc<dyn Engine>,
    /// Size of a log segment.
    pub segment_bytes: u32,
    /// Memory for entries that followers may still need.
    pub log_cache_bytes: u64,
    /// Largest body of an append, unless one entry is larger.
    pub append_body_bytes: u64,
    /// Timing of consensus.
    pub timing: Timing,
    /// How much log is kept.
    pub retention: Retention,
    /// How snapshots are sent.
    pub snapshot: snapshot::Options,
    /// The newest feature level of commands that this member applies.
    pub feature_level: u32,
    /// How the log writer is driven.
    pub log_driver: crate::log::Driver,
}

type Raft<RT> = openraft::Raft<Types<RT>, Machine<RT>>;

/// A snapshot is given up after this much time in which no part of it was sent. After the last part the receiver
/// has to make all of it durable.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Starts the group and its duties. The member takes part when this returns, but serves nothing before
/// [`Handle::wait_for_recovery`].
///
/// # Errors
///
/// [`StartError`] when the data directory is foreign, damaged or unreadable, or the options are invalid.
pub async fn start<RT: AsyncRuntime>(
    options: Options,
    environment: Environment,
) -> Result<Handle, StartError> {
    let identity = options.identity;
    reverted::check(&*environment.vfs, &options.data_dir, &identity)?;
    let log = open_log(&options, &environment).await?;
    let databases = open_databases(&options, &environment).await?;
    let replica = Replica::open(environment.clone(), Arc::clone(&databases), log.handle(), options.group_id)
        .map_err(|source| StartError::State { dir: databases.dir().to_owned(), source })?;
    let replica = Arc::new(replica);
    check_log_reaches_state(&options, &replica)?;
    check_feature_level(&options, &replica)?;
    crate::examination::check_at_start(&replica, options.group_id).await?;

    let checking = Arc::clone(&replica);
    let checked = environment.blocking(move || checking.check_lost_indexes()).await;
    checked.map_err(|source| StartError::State { dir: databases.dir().to_owned(), source })?;

    let contacts = Arc::new(Contacts::new(
        options.client_address.clone(),
        options.feature_level,
        Arc::clone(&environment.clock),
        Arc::clone(&replica.drain),
        environment.transport.traffic(),
        options.timing.clone(),
    ));
    let activity = Arc::<RaftCounters>::default();
    let config = configuration(&options)?;
    let network = Network::<RT>::new(Shared {
        node_id: identity.node_id,
        cluster_id: identity.cluster_id,
        group_id: options.group_id,
        environment: environment.clone(),
        contacts: Arc::clone(&contacts),
        activity: Arc::clone(&activity),
        snapshot: options.snapshot.clone(),
        control_timeout: Duration::from_millis(config.election_timeout_max),
        log: replica.log.clone(),
        catch_ups: Arc::clone(&replica.catch_ups),
    });
    let machine = Machine::<RT>::new(Arc::clone(&replica));
    let raft = Raft::<RT>::new(identity.node_id, Arc::new(config), network, log, machine)
        .await
        .map_err(|fatal| StartError::Consensus(fatal.to_string()))?;
    let stores = Stores::new(identity.node_id, identity.store_id);
    environment.transport.use_stores(stores.clone());
    reverted::watch(&options, &environment, Arc::clone(&contacts), stores.clone());
    watch_members(&environment, &raft, &stores, Arc::clone(&replica.catch_ups)).await?;
    // Before this member can stand for election.
    count_elections(&environment, identity.node_id, &raft, Arc::clone(&activity));
    let failover = Failover {
        raft: raft.clone(),
        own_id: identity.node_id,
        contacts: Arc::clone(&contacts),
        transport: Arc::clone(&environment.transport),
        silent: Default::default(),
    };
    environment.executor.spawn(failover.run().boxed());
    initialize(&options, &raft).await?;
    Ok(assemble(options, environment, replica, contacts, stores, activity, raft))
}

/// [`start`] on the runtime of a real node.
// Neither generic nor `async`, so that openraft is compiled with this crate and not again with each build of its caller.
pub fn start_supervised(
    options: Options,
    environment: Environment,
) -> BoxFuture<'static, Result<Handle, StartError>> {
    Box::pin(start::<SupervisedRuntime>(options, environment))
}

async fn open_log(options: &Options, environment: &Environment) -> Result<SegmentLog, StartError> {
    let dir = options.data_dir.join("log");
    let log_options = crate::log::Options {
        vfs: Arc::clone(&environment.vfs),
        directory: dir.clone(),
        identity: LogIdentity {
            cluster_id: options.identity.cluster_id,
            node_id: options.identity.node_id,
            group_id: options.group_id,
        },
        segment_bytes: options.segment_bytes,
        cache_bytes: options.log_cache_bytes,
        append_body_bytes: options.append_body_bytes,
        driver: options.log_driver.clone(),
        blocking: {
            let executor = Arc::clone(&environment.executor);
            Arc::new(move |job| executor.spawn_blocking(job))
        },
        clock: {
            let clock = Arc::clone(&environment.clock);
            Arc::new(move || clock.monotonic())
        },
    };
    let opened = environment.blocking(move || SegmentLog::open(log_options)).await;
    opened.map_err(|source| StartError::Log { dir, source })
}

async fn open_databases(options: &Options, environment: &Environment) -> Result<Arc<Databases>, StartError> {
    let (engine, vfs) = (Arc::clone(&options.engine), Arc::clone(&environment.vfs));
    let dir = options.data_dir.join("kv");
    let opened = environment.blocking(move || Databases::open(engine, vfs, &dir)).await?;
    Ok(Arc::new(opened))
}

fn check_log_reaches_state(options: &Options, replica: &Replica) -> Result<(), StartError> {
    let applied = replica.progress.borrow().index();
    let last = replica.log.last_log_id().map_or(0, |log_id| log_id.index);
    // An installed snapshot may be ahead of the log, which openraft then purges. Without one, apply waits for the
    // log, so a database that is ahead has a log that lost its end.
    let is_scrubbed = || Scrubs::read(&*replica.databases.current()).is_ok_and(|scrubs| scrubs.scrubbed > 0);
    if applied > last && (replica.databases.is_first() || is_scrubbed()) {
        return Err(StartError::LogBehindDatabase { dir: options.data_dir.clone(), applied, last });
    }
    Ok(())
}

/// A member of an older release would stop at the next command that it does not know, and until then it would count as one
/// that does.
fn check_feature_level(options: &Options, replica: &Replica) -> Result<(), StartError> {
    let (level_needed, level_supported) = (replica.progress.borrow().feature_level, options.feature_level);
    if level_needed > level_supported {
        let source = Fault::NewerState { level_needed, level_supported };
        return Err(StartError::State { dir: replica.databases.dir().to_owned(), source });
    }
    Ok(())
}

fn configuration(options: &Options) -> Result<openraft::Config, StartError> {
    let timing = &options.timing;
    // openraft campaigns when the lease that the leader's last message granted has run out *and* a random time-out
    // has passed; the lease is its largest time-out. Half of ours for each keeps the sum within our bounds.
    let lease_ms = timing.election_max_ms / 2;
    let floor_ms = timing.heartbeat_ms.max(millis(timing.sync_allowance())) + 1;
    let random_min_ms = timing.election_min_ms.saturating_sub(lease_ms).max(floor_ms);
    let config = openraft::Config {
        cluster_name: "tidemark".to_owned(),
        heartbeat_interval: timing.heartbeat_ms,
        election_timeout_min: random_min_ms,
        election_timeout_max: lease_ms,
        install_snapshot_timeout: u64::try_from(SNAPSHOT_TIMEOUT.as_millis()).unwrap_or(u64::MAX),
        // Snapshots and purges are triggered by log bytes, not by a count of entries.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        enable_pre_vote: Some(true),
        // A restarted leader would campaign without a pre-vote, and its term could depose the leader elected meanwhile.
        enable_leader_restore: Some(false),
        ..openraft::Config::default()
    };
    config.validate().map_err(|error| StartError::Configuration(error.to_string()))
}

async fn initialize<RT: AsyncRuntime>(options: &Options, raft: &Raft<RT>) -> Result<(), StartError> {
    let failed = |why: String| StartError::Consensus(why);
    if options.initial_members.is_empty() || raft.is_initialized().await.map_err(|e| failed(e.to_string()))? {
        return Ok(());
    }
    let members: BTreeMap<NodeId, Member> = options
        .initial_members
        .iter()
        .map(|(id, address)| (*id, Member { address: address.clone(), ..Member::default() }))
        .collect();
    match raft.initialize(members).await {
        // Another initial member may have been faster: its log is as good as ours.
        Ok(()) | Err(RaftError::APIError(openraft::errors::InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(failed(error.to_string())),
    }
}

fn assemble<RT: AsyncRuntime>(
    options: Options,
    environment: Environment,
    replica: Arc<Replica>,
    contacts: Arc<Contacts>,
    stores: Stores,
    activity: Arc<RaftCounters>,
    raft: Raft<RT>,
) -> Handle {
    let identity = options.identity;
    let fault = watch_fault(&environment, &raft, &replica, &stores);
    let (progress, faulty) = (replica.progress.subscribe(), fault.clone());
    let leadership = watch_leadership(
        &environment,
        identity.node_id,
        &raft,
        progress,
        faulty,
        contacts.disks.is_withdrawn.subscribe(),
    );
    let vote = watch_vote(&environment, identity.node_id, &raft);
    let round_timeout = Duration::from_millis(options.timing.election_max_ms);
    let own_round = Arc::new(LeaderReadIndex {
        raft: raft.clone(),
        own_id: identity.node_id,
        contacts: Arc::clone(&contacts),
        transport: Arc::clone(&environment.transport),
    });
    let rounds = ReadIndex::start(&environment, Arc::clone(&own_round) as _, round_timeout);
    let read_index = Arc::new(SharedReadIndex { leader: Arc::clone(&own_round), rounds });
    let remote_round = RemoteReadIndex {
        own: own_round,
        own_id: identity.node_id,
        leadership: leadership.clone(),
        raft: raft.clone(),
        environment: environment.clone(),
    };
    let barrier = ReadIndex::start(&environment, Arc::new(remote_round), round_timeout);
    let is_new =
        options.initial_members.is_empty() && stores.own_member().is_none_or(|own| own.becomes_voter);
    run_duties(&environment, &options, &replica, &contacts.space, &raft, is_new);
    let members = Arc::new(Members {
        raft: raft.clone(),
        own_id: identity.node_id,
        own_address: options
            .initial_members
            .get(&identity.node_id)
            .filter(|own| !own.is_empty() && options.initial_members.len() == 1)
            .cloned(),
        contacts: Arc::clone(&contacts),
        stores: stores.clone(),
        patience: round_timeout,
        turn: tokio::sync::Mutex::default(),
        replica: Arc::clone(&replica),
    });
    let disk_monitor = DiskMonitor {
        raft: raft.clone(),
        own_id: identity.node_id,
        replica: Arc::clone(&replica),
        contacts: Arc::clone(&contacts),
        timing: options.timing,
        started: tokio::time::Instant::now(),
    };
    environment
        .executor
        .spawn(join(Arc::clone(&members).attend(leadership.clone()), disk_monitor.run()).map(drop).boxed());

    let peer_handler: Arc<OnceLock<Arc<dyn PeerHandler>>> = Arc::default();
    let receiver = Arc::new(snapshot::Receiver::new(
        Arc::clone(&replica.databases),
        identity.cluster_id,
        options.group_id,
        replica.progress.subscribe(),
        Arc::clone(&contacts.space),
    ));
    environment.executor.spawn(receiver.discard_unneeded(environment.clone(), replica.log.clone()).boxed());
    let peer = Service::<RT> {
        raft: raft.clone(),
        environment: environment.clone(),
        contacts: Arc::clone(&contacts),
        stores: stores.clone(),
        activity: Arc::clone(&activity),
        digests: Arc::clone(&replica.digests),
        read_index,
        receiver: Arc::clone(&receiver),
        peer_handler: Arc::clone(&peer_handler),
    };
    let handle = Handle {
        inner: Arc::new(Inner {
            identity,
            group_id: options.group_id,
            consensus: Arc::new(OpenraftConsensus { raft, members }),
            replica,
            contacts,
            stores,
            activity,
            transport: Arc::clone(&environment.transport),
            leadership,
            vote,
            fault,
            barrier,
            election_timeout: round_timeout,
            peer_handler,
            peer: Arc::new(peer),
            receiver,
            snapshot: options.snapshot,
        }),
    };
    environment.executor.spawn(StallMonitor::new(handle.clone()).run().boxed());
    handle
}
