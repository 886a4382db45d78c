//! The API of a node, callable without a socket. The gRPC services are a thin layer over it.

mod access;
mod backup;
mod boundaries;
mod cluster;
mod concealed;
mod erasures;
mod event_types;
mod first_format;
mod groups;
pub mod grpc;
mod imports;
mod indexes;
pub(crate) mod intake;
pub mod json;
mod leases;
mod page;
mod read;
mod retention;
mod save;
mod schedules;
mod stats;
mod subscriptions;
pub mod validate;
mod visible;

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use tidemark_proto::v1;
use tidemark_raft::{
    Handle,
    environment::{Environment, Executor},
};
use tokio::{sync::watch, time::Instant};

use crate::{
    access::{AccessControl, Gate, Options as AccessOptions},
    archive::Archiver,
    backup_views::Backups,
    catalog::Catalog,
    census::Censuses,
    config::limits::Limits,
    consumer_groups::{GroupStats, Groups},
    leader_tasks::trimmer,
    lease_holder::LeaseHolder,
    reads::{Readiness, StateReader},
    relay_status::RelayStates,
    schemas::Validator,
    scrub::Scrubber,
    subscriptions::Subscriptions,
    telemetry::RequestTelemetry,
    write_path::{Router, WritePath},
};

pub use backup::BackupStream;
pub use cluster::join;
pub(crate) use cluster::{activity::Usage, administer::Diagnostics};
pub use read::EventStream;
pub(crate) use stats::ApiStats;
pub(crate) use subscriptions::Deliveries;

/// The node's API, over one Raft group.
pub struct Api {
    raft: Handle,
    router: Arc<Router>,
    environment: Environment,
    limits: Limits,
    catalog: Arc<Catalog>,
    access: Arc<AccessControl>,
    subscriptions: Subscriptions,
    groups: Groups,
    relays: Arc<RelayStates>,
    backups: Backups,
    archiver: Arc<Archiver>,
    censuses: Arc<Censuses>,
    validator: Validator,
    scrubber: Arc<Scrubber>,
    leases: LeaseHolder,
    /// One erasure runs at a time, which bounds their memory and their load.
    erasing: tokio::sync::Mutex<()>,
    reads: Arc<StateReader>,
    request_timeout: Duration,
    started: Duration,
    client_address: String,
    /// One node joins after the other, so that a repeated request finds what the first one did.
    joining: tokio::sync::Mutex<()>,
    stats: ApiStats,
    diagnostics: OnceLock<Diagnostics>,
    usage: OnceLock<Usage>,
    /// Set if clients may be served on the Raft thread.
    pub(crate) intake: OnceLock<intake::Intake>,
}

/// What an [`Api`] is made of.
pub struct Parts {
    /// The group.
    pub raft: Handle,
    /// Routes requests to the leader.
    pub router: Arc<Router>,
    /// What this node knows of boundaries.
    pub catalog: Arc<Catalog>,
    /// The leases of this node.
    pub leases: LeaseHolder,
    /// The relays that this node has.
    pub relays: Arc<RelayStates>,
    /// Clocks and blocking work.
    pub environment: Environment,
    /// Runs what goes on beside requests; it ends with the node.
    pub background: Arc<dyn Executor>,
    /// Bounds of requests.
    pub limits: Limits,
    /// Whether the node can answer.
    pub readiness: watch::Receiver<Readiness>,
    /// The deadline of a request that names none.
    pub request_timeout: Duration,
    /// Where clients reach this node.
    pub client_address: String,
}

impl Api {
    /// The API of a node that is secured like this. Only the gRPC services check callers; the functions here know none.
    pub fn new(parts: Parts, access: AccessOptions) -> Self {
        let started = parts.environment.clock.monotonic();
        let Parts {
            raft,
            router,
            catalog,
            leases,
            relays,
            environment,
            background,
            limits,
            readiness,
            request_timeout,
            client_address,
        } = parts;
        let reads = Arc::new(StateReader::new(
            raft.clone(),
            environment.clone(),
            Arc::clone(&catalog),
            limits,
            readiness,
            Arc::clone(router.write_path().telemetry()),
        ));
        let scrubber = Scrubber::start(
            raft.clone(),
            environment.clone(),
            &*background,
            Arc::clone(&router),
            Arc::clone(&catalog),
            leases.clone(),
        );
        let subscriptions = Subscriptions::new(
            Arc::clone(&reads),
            Arc::clone(&router),
            Arc::clone(&background),
            leases.clone(),
        );
        let write_path = router.write_path().clone();
        trimmer::start(
            raft.clone(),
            environment.clone(),
            &*background,
            write_path.clone(),
            relays.publishes_events(),
        );
        let groups = Groups::start(raft.clone(), environment.clone(), &*background, write_path);
        let access = AccessControl::start(
            access,
            Arc::clone(&reads),
            Arc::clone(&router),
            Arc::clone(&catalog),
            environment.clone(),
        );
        let backups = Backups::default();
        let archiver = Archiver {
            raft: raft.clone(),
            environment: environment.clone(),
            router: Arc::clone(&router),
            catalog: Arc::clone(&catalog),
            reads: Arc::clone(&reads),
            scrubber: Arc::clone(&scrubber),
            backups: backups.clone(),
            own: Default::default(),
        };
        Self {
            censuses: Censuses::new(Arc::clone(&reads), environment.clone()),
            validator: Validator::new(raft.clone(), environment.clone()),
            access,
            raft,
            router,
            environment,
            limits,
            catalog,
            subscriptions,
            groups,
            relays,
            backups,
            archiver: Arc::new(archiver),
            scrubber,
            leases,
            erasing: tokio::sync::Mutex::default(),
            reads,
            request_timeout,
            started,
            client_address,
            joining: tokio::sync::Mutex::default(),
            stats: ApiStats::default(),
            diagnostics: OnceLock::new(),
            usage: OnceLock::new(),
            intake: OnceLock::new(),
        }
    }

    pub(crate) fn telemetry(&self) -> &RequestTelemetry {
        self.router.write_path().telemetry()
    }

    /// When a request that came now and allows `timeout` must be answered.
    pub fn deadline(&self, timeout: Option<Duration>) -> Instant {
        Instant::now() + timeout.unwrap_or(self.request_timeout)
    }

    /// The bounds of requests.
    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// The write path of this node, for what other nodes forward.
    pub fn write_path(&self) -> &WritePath {
        self.router.write_path()
    }

    /// What tests of single parts stand on.
    #[cfg(test)]
    pub(crate) fn raft_and_environment(&self) -> (Handle, Environment) {
        (self.raft.clone(), self.environment.clone())
    }

    /// What the server is.
    pub fn server_info(&self) -> v1::GetServerInfoResponse {
        let identity = self.raft.identity();
        v1::GetServerInfoResponse {
            version: crate::VERSION.to_owned(),
            node_id: identity.node_id,
            cluster_id: identity.cluster_id.to_vec().into(),
            cluster_identity: self.reads.cluster_identity().to_string(),
            ancestors: self.reads.ancestors(),
            engine: self.raft.database().engine().to_owned(),
            uptime_ms: self.uptime_ms(),
            limits: Some(v1::Limits {
                max_event_bytes: self.limits.max_event_bytes,
                max_save_bytes: self.limits.max_save_bytes,
                max_events_per_save: self.limits.max_events_per_save as u64,
                max_page_bytes: self.limits.max_page_bytes,
                max_count: self.limits.max_count.into(),
                max_observations: self.limits.max_observations as u64,
                max_criteria: self.limits.max_criteria as u64,
                max_tags: self.limits.max_tags as u64,
                max_answer_bytes: self.limits.answer_bytes(),
            }),
        }
    }

    pub(crate) fn access(&self) -> &AccessControl {
        &self.access
    }

    /// The way to this API for callers from outside.
    pub(crate) fn gate(self: Arc<Self>) -> Gate<Self> {
        let (access, timeout) = (Arc::clone(&self.access), self.request_timeout);
        Gate::new(self, access, timeout)
    }

    pub(crate) fn censuses(&self) -> &Censuses {
        &self.censuses
    }

    pub(crate) fn validator(&self) -> &Validator {
        &self.validator
    }

    pub(crate) fn scrubber(&self) -> &Scrubber {
        &self.scrubber
    }

    pub(crate) fn reads(&self) -> &StateReader {
        &self.reads
    }

    pub(crate) fn subscriptions(&self) -> &Subscriptions {
        &self.subscriptions
    }

    /// What was done for consumer groups.
    pub(crate) fn group_stats(&self) -> &GroupStats {
        self.groups.stats()
    }

    /// What clients have asked for.
    pub(crate) fn stats(&self) -> &ApiStats {
        &self.stats
    }

    fn uptime_ms(&self) -> u64 {
        let uptime = self.environment.clock.monotonic().saturating_sub(self.started);
        u64::try_from(uptime.as_millis()).unwrap_or(u64::MAX)
    }
}
