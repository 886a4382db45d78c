//! Starts the parts of a node, connects them, and stops them in order. Only this file chooses their concrete types.

#[doc(hidden)]
pub mod archive;
mod diagnostics;
mod membership;
mod offline;
mod options;
mod ports;
mod resources;
#[cfg(feature = "seeded-faults")]
mod shifted_clock;
mod start_error;
mod telemetry;

use std::{
    net::SocketAddr,
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidemark_proto::{Dialer, peer::admission_server::AdmissionServer, record::AccessMode};
use tidemark_raft::{
    Handle, Leadership,
    environment::{Clock, Environment, Executor, Supervisor, SystemClock, TokioExecutor},
    error::StartError as GroupError,
    founding,
    vfs::RealVfs,
};
use tokio::{sync::watch, task::JoinHandle};
use tokio_util::sync::CancellationToken;

use self::{
    membership::{
        join,
        raft_group::{RaftGroupParts, start_group},
        removal,
    },
    options::{
        engine, grpc_options, half_of_the_cores, history_check_options, nats_options, relay_options,
        sequencer_options,
    },
    ports::{
        addresses::{self, bind, bind_if_set, expose},
        certificate_files,
        health::Health,
        listeners::{serve_clients, serve_peers},
        metrics_listener::serve_metrics,
        security::{self, AdminTokenFile, Port},
    },
    resources::{
        descriptors::Descriptors,
        disk,
        threads::{self, ConsensusThreads},
    },
};
use crate::{
    api::{Api, Parts, join::Admissions},
    catalog::{self, Catalog},
    config::{Config, Engine as EngineName, limits::Limits},
    leader_tasks::{cluster_nonce, conditional_events, feature_level, janitor},
    lease_holder::{self, LeaseHolder},
    metrics::{self, Metrics},
    reads::Readiness,
    relay,
    relay_status::RelayStates,
    write_path::{Router, Sequencer, WritePath},
};

pub use offline::clean_backup::{CleanError, UnpackedBackup};
pub use offline::examine::examine;
pub use offline::force_new::force_new;
#[doc(hidden)]
pub use offline::leftovers::Leftovers;
pub use offline::restore::{RestoreError, restore};
pub use ports::certificate_files::TlsError;
#[doc(hidden)]
pub use ports::peer_handler::NodePeerHandler;
pub use resources::descriptors::raise_descriptor_limit;
pub use resources::threads::start_runtime;
pub use start_error::StartError;

/// Why a running node ended by itself.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StopReason {
    /// A disk failed, data is damaged, an entry cannot be applied, a task has ended, or the node
    /// [was removed](Node::is_removed): it must not go on.
    #[error("{0}")]
    Fault(String),
    /// A listener ended.
    #[error("{0}")]
    Listener(String),
}

/// A running node.
pub struct Node {
    raft: Handle,
    api: Arc<Api>,
    leases: LeaseHolder,
    metrics: Arc<Metrics>,
    client_address: SocketAddr,
    dialer: Dialer,
    metrics_address: Option<SocketAddr>,
    readiness: watch::Sender<Readiness>,
    /// Closes the ports for clients and metrics.
    listeners: CancellationToken,
    peer_listener: CancellationToken,
    served: watch::Receiver<Option<String>>,
    clients: Mutex<Option<JoinHandle<()>>>,
    supervisor: Supervisor,
    /// Cancelled when the node has learned that it is no member any more.
    removed: CancellationToken,
    executor: TokioExecutor,
    client_tasks: TokioExecutor,
    /// Consensus has threads of its own, so that client load cannot starve heartbeats.
    consensus: Mutex<Option<ConsensusThreads>>,
    shutdown_timeout: Duration,
    memory_dir: Option<PathBuf>,
    admin_token: Mutex<Option<AdminTokenFile>>,
    last_export: Mutex<Option<telemetry::LastExport>>,
}

impl Node {
    /// Starts a node. It takes part in its cluster when this returns, and serves clients as soon as it has
    /// recovered: until then requests wait, within their deadlines.
    ///
    /// # Errors
    ///
    /// [`StartError`].
    pub async fn start(config: Config) -> Result<Self, StartError> {
        Self::start_in(config, Arc::new(SystemClock::default())).await
    }

    /// As [`start`](Self::start), with a wall clock that is shifted by `offset_ms`, in either direction.
    ///
    /// # Errors
    ///
    /// [`StartError`].
    #[cfg(feature = "seeded-faults")]
    pub async fn start_with_wrong_clock(config: Config, offset_ms: i64) -> Result<Self, StartError> {
        Self::start_in(config, Arc::new(shifted_clock::ShiftedClock::new(offset_ms))).await
    }

    /// The body of an `async fn` is compiled in each crate that awaits it, and this one reaches all of openraft and of the gRPC
    /// server. Behind a box it is compiled once, here.
    #[inline(never)]
    fn start_in(config: Config, clock: Arc<dyn Clock>) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(Self::assemble(config, clock))
    }

    async fn assemble(config: Config, clock: Arc<dyn Clock>) -> Result<Self, StartError> {
        let memory_dir = memory_dir(&config)?;
        let data_dir = memory_dir.clone().unwrap_or_else(|| config.data_dir.clone());
        disk::check_space(&config, &data_dir)?;
        security::warn_if_shared(&data_dir);
        let archive = archive::prepare(&config).await?;
        let engine = engine(&config)?;
        let descriptors = Descriptors::of(&config);
        let connections = descriptors.clients.connections;
        if config.limits.connections.is_some_and(|wanted| wanted > connections) {
            tracing::warn!(
                connections,
                "the limit of open files leaves less than limits.connections: raise it"
            );
        }
        let certificate = certificate_files::load_for_clients(&config)?;
        let mut clients = bind_if_set(config.client_address(), descriptors.clients).await?;
        let client_address = clients.as_ref().map_or(([0; 4], 0).into(), |listener| listener.address());
        let mut metrics_listener = bind_if_set(config.metrics.listen.as_ref(), descriptors.metrics).await?;
        let advertised = clients.as_ref().map(|listener| addresses::advertised(&config, listener));
        let advertised_text = advertised.as_ref().map(ToString::to_string).unwrap_or_default();
        let consensus = ConsensusThreads::start(half_of_the_cores(config.server.raft_threads))?;
        let grpc = grpc_options(&config)?;
        let group = RaftGroupParts {
            data_dir: data_dir.clone(),
            engine,
            advertised: advertised_text.clone(),
            grpc: grpc.clone(),
            clock,
        };
        let supervisor = Supervisor::default();
        let executor = consensus
            .executor(consensus.runtime().clone(), &supervisor)
            .with_event_loop(consensus.event_loop());
        let starting = Box::pin(start_group(config.clone(), group, executor.clone()));
        let (raft, environment) = tokio::select! {
            started = consensus.run(supervisor.clone().watch(starting)) => started??,
            why = supervisor.fault() => return Err(GroupError::Consensus(why).into()),
        };
        let others = addresses::other_members(&config, &raft);
        let shares_thread = others.is_empty() && threads::may_share(&config);
        let ports = [
            clients.as_mut().zip(config.client_address()),
            metrics_listener.as_mut().zip(config.metrics.listen.as_ref()),
        ];
        for (listener, address) in ports.into_iter().flatten() {
            expose(listener, address, &others).await?;
        }
        // Only now is the directory locked.
        let (dialer, in_process) = Dialer::listen(&addresses::in_process_name(&data_dir));
        let removed = CancellationToken::new();
        let silence = config.raft.lease();
        let removal =
            removal::removed(raft.clone(), join::contacts(&config), grpc.certificates.clone(), silence);
        executor.spawn(removal::exit_after(removal, &supervisor, &removed));
        if let Some(certificates) = grpc.certificates.clone() {
            certificate_files::follow_for_members(&config, certificates, raft.clone(), &environment);
        }
        if let Some(certificate) = certificate.clone() {
            let advertised =
                advertised.or_else(|| config.metrics.listen.clone()).unwrap_or_else(|| config.listen.clone());
            certificate_files::follow_for_clients(&config, certificate, advertised, &environment);
        }
        let (admin_token_file, admin_token) = AdminTokenFile::write(&config, &data_dir).unzip();

        let (readiness, readiness_receiver) = watch::channel(Readiness::Recovering);
        let health = Health::watch(raft.clone(), readiness_receiver.clone(), &config, &executor);
        let sequencer = Sequencer::start(raft.clone(), &environment, sequencer_options(&config));
        let (telemetry, last_export) = telemetry::start(&config, raft.identity().node_id)?;
        let checks = history_check_options(&config);
        let write_path = WritePath::with_telemetry(raft.clone(), &environment, sequencer, checks, telemetry);
        // Until the archive has said that no other cluster has replaced this one.
        write_path.hold_decisions(archive.is_some());
        janitor::start(raft.clone(), &environment, write_path.clone());
        conditional_events::start(raft.clone(), &environment, write_path.clone());
        feature_level::start(raft.clone(), &environment, write_path.clone());
        cluster_nonce::start(raft.clone(), &environment);
        let router = Arc::new(Router::new(raft.clone(), environment.clone(), write_path));
        let lease_options = lease_holder::Options {
            duration: Duration::from_millis(config.leases.duration_ms),
            renew_every: Duration::from_millis(config.leases.renew_ms),
        };
        let leases =
            LeaseHolder::start(raft.clone(), Arc::clone(&router), environment.clone(), lease_options);
        let catalog = catalog::start(&raft, &environment, router.write_path(), &router, &leases);
        let nats = nats_options(&config);
        let relays = Arc::new(RelayStates::new(nats.is_some().then_some(config.nats.mode)));
        // What relays and requests do is done by the threads of clients, not by those of consensus.
        let client_tasks = consensus.executor(tokio::runtime::Handle::current(), &supervisor);
        let client_environment =
            Environment { executor: Arc::new(client_tasks.clone()), ..environment.clone() };
        let parts = Parts {
            raft: raft.clone(),
            router,
            catalog: Arc::clone(&catalog),
            leases: leases.clone(),
            relays: Arc::clone(&relays),
            background: Arc::clone(&environment.executor),
            environment: client_environment.clone(),
            limits: Limits::from(&config),
            readiness: readiness_receiver.clone(),
            request_timeout: Duration::from_millis(config.server.request_timeout_ms),
            client_address: advertised_text,
        };
        let api = Arc::new(Api::new(
            parts,
            security::access_options(&config, (certificate.clone(), grpc.certificates.clone()), admin_token),
        ));
        consensus.regulate_intake(&api);
        api.scrubber().scrub_after(config.storage.scrub_after);
        let (superseded, serve) = archive::attach(archive, &config, &api, readiness.clone());
        client_tasks.spawn(removal::exit_after(superseded, &supervisor, &removed));
        raft.set_peer_handler(Arc::new(NodePeerHandler::new(&api)));
        client_tasks.spawn(Box::pin({
            let api = Arc::clone(&api);
            async move { api.access().warn_of_expiries().await }
        }));
        let sources = metrics::Sources {
            raft: raft.clone(),
            api: Arc::clone(&api),
            leases: leases.clone(),
            relays: Arc::clone(&relays),
            readiness: readiness_receiver,
        };
        let metrics = Arc::new(Metrics::new(sources, client_environment.clone()));
        api.set_diagnostics(diagnostics::of(&config, Arc::downgrade(&metrics)));
        api.set_usage(resources::usage::of_process());

        if let Some(nats) = nats {
            let parts = relay::Parts {
                raft: raft.clone(),
                environment: client_environment,
                leases: leases.clone(),
                catalog: Arc::clone(&catalog),
                api: Arc::downgrade(&api),
                states: relays,
                options: relay_options(&config),
            };
            relay::start(parts, &nats, options::relay_recovery(&config)).await?;
        }

        let listeners = CancellationToken::new();
        let peer_listener = CancellationToken::new();
        let metrics_address = metrics_listener.map(|listener| {
            let address = listener.address();
            tracing::info!(%address, "serving metrics");
            tokio::spawn(supervisor.clone().watch(serve_metrics(
                (Arc::downgrade(&metrics), Arc::downgrade(&api)),
                health.clone(),
                listener,
                Port::of_metrics(&config, certificate.clone()),
                listeners.clone(),
            )));
            address
        });
        // Callers on the client address show no certificate.
        let admissions = (!config.peer_tls.is_on())
            .then(|| AdmissionServer::new(Admissions::for_clients(Arc::downgrade(&api))));
        let (ended, served) = watch::channel(None);
        if let Some(address) = config.peer_address() {
            let address = address.clone();
            let listening = async move {
                let mut listener = bind(&address, descriptors.peers).await?;
                expose(&mut listener, &address, &others).await.map(|()| listener)
            };
            let listener = consensus.run(listening).await??;
            consensus.runtime().spawn(supervisor.clone().watch(serve_peers(
                Admissions::for_peers(
                    Arc::downgrade(&api),
                    founding::response_of_member(&RealVfs, &data_dir)?,
                ),
                raft.clone(),
                grpc,
                listener,
                peer_listener.clone(),
                ended.clone(),
            )));
        }
        let serving = Box::pin(supervisor.clone().watch(serve_clients(
            Arc::clone(&api),
            (clients, in_process, Port::of_clients(&config, certificate), config.clone()),
            listeners.clone(),
            ended,
            health,
            admissions,
        )));
        let clients = if shares_thread {
            tokio::spawn(threads::share_while_alone(consensus.runtime().clone(), raft.clone(), serving))
        } else {
            tokio::spawn(serving)
        };
        client_tasks.spawn(Box::pin(recover(raft.clone(), catalog, Arc::downgrade(&api), serve)));
        Ok(Self {
            raft,
            api,
            leases,
            metrics,
            client_address,
            dialer,
            metrics_address,
            readiness,
            listeners,
            peer_listener,
            served,
            clients: Mutex::new(Some(clients)),
            supervisor,
            removed,
            executor,
            client_tasks,
            consensus: Mutex::new(Some(consensus)),
            shutdown_timeout: Duration::from_millis(config.server.shutdown_timeout_ms),
            memory_dir,
            admin_token: Mutex::new(admin_token_file),
            last_export: Mutex::new(last_export),
        })
    }

    /// Leads clients in this process to the node: `Options::in_process(node.dialer())`.
    pub fn dialer(&self) -> Dialer {
        self.dialer.clone()
    }

    /// The address that clients are served on; `0.0.0.0:0` if `listen` is `none`.
    pub fn client_address(&self) -> SocketAddr {
        self.client_address
    }

    /// The address that metrics are served on, if the configuration names one.
    pub fn metrics_address(&self) -> Option<SocketAddr> {
        self.metrics_address
    }

    /// What the node tells Prometheus, without a socket.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// What the node offers, without a socket.
    pub fn api(&self) -> &Arc<Api> {
        &self.api
    }

    /// The leases of this node.
    pub fn leases(&self) -> &LeaseHolder {
        &self.leases
    }

    /// Waits until the node serves everything, not only `LOCAL` reads.
    pub async fn recovered(&self) {
        let mut readiness = self.readiness.subscribe();
        // The sender is in `self`.
        let _ = readiness.wait_for(|readiness| *readiness != Readiness::Recovering).await;
    }

    /// Waits until the node ends by itself, and says why.
    pub async fn stopped(&self) -> StopReason {
        let (mut fault, mut served) = (self.raft.fault(), self.served.clone());
        let why = |reason: &Option<String>| reason.clone().unwrap_or_else(|| "it ended".to_owned());
        tokio::select! {
            biased;
            why = self.supervisor.fault() => StopReason::Fault(why),
            fault = fault.wait_for(Option::is_some) => StopReason::Fault(match fault {
                Ok(fault) => why(&fault),
                Err(_) => "consensus ended".to_owned(),
            }),
            ended = served.wait_for(Option::is_some) => StopReason::Listener(match ended {
                Ok(ended) => why(&ended),
                Err(_) => "the listeners ended".to_owned(),
            }),
        }
    }

    /// Whether the node has learned that its cluster has removed it, or is superseded.
    pub fn is_removed(&self) -> bool {
        self.removed.is_cancelled()
    }

    /// Stops in order: hands leadership over, answers what is in progress, flushes log and database.
    pub async fn shutdown(self) {
        // The log has said what failed.
        let _ = self.close().await;
    }

    /// As [`shutdown`](Self::shutdown).
    ///
    /// # Errors
    ///
    /// Why log or database have failed, up to their last sync.
    pub async fn close(self) -> Result<(), String> {
        let deadline = tokio::time::Instant::now() + self.shutdown_timeout;
        self.readiness.send_replace(Readiness::Stopping);
        if tokio::time::timeout_at(deadline, self.stop()).await.is_err() {
            tracing::warn!("the shutdown took too long; the next start replays the log");
        }
        if self.api.access().has_unsaved_audit() {
            tracing::warn!("no leader has confirmed the last records of the audit in time; they may be lost");
        }
        let last_export = self.last_export.lock().take();
        futures::future::OptionFuture::from(last_export).await;
        self.raft.storage_fault().map_or(Ok(()), Err)
    }

    async fn stop(&self) {
        // Before the directory is unlocked: the next node writes its own.
        drop(self.admin_token.lock().take());
        // Without a quorum the leases cannot be released, so they expire. The audit is flushed now as well as at the end, because
        // the quorum may be gone by then if other members stop too.
        let last_writes = futures::future::join(self.leases.release_all(), self.api.access().flush_audit());
        let _ = tokio::time::timeout(RELEASE_TIMEOUT, last_writes).await;
        let (_handover, ()) =
            tokio::join!(self.raft.drain().prepare_handover(), self.api.forwarded_consumers_left());
        self.hand_over().await;
        // Only now, or else consensus would begin a handover of its own.
        self.raft.drain().set_stopping();
        self.client_tasks.stop();
        self.listeners.cancel();
        self.give_last_answers().await;
        self.peer_listener.cancel();
        let raft = self.raft.clone();
        let consensus = self.consensus.lock().take();
        let Some(consensus) = consensus else { return };
        // An error means that the task was cancelled with the runtime: nothing is left to stop.
        let _ = consensus.run(async move { raft.shutdown().await }).await;
        self.executor.stop();
        consensus.end().await;
    }

    /// Waits for the requests in progress, and saves their records in the audit. The port for members must still be open, so that
    /// this node knows the leader to send the records to.
    async fn give_last_answers(&self) {
        let access = self.api.access();
        let clients = self.clients.lock().take();
        let Some(clients) = clients else { return };
        tokio::select! {
            answered = tokio::time::timeout(LAST_ANSWERS_TIMEOUT, clients) => if answered.is_err() {
                tracing::warn!("closing the connections that clients still hold");
            },
            never = access.keep_flushing_audit() => match never {},
        }
        // `close` warns of the records that are left.
        let _ = tokio::time::timeout(LAST_RECORDS_TIMEOUT, access.close_audit()).await;
    }

    /// Gives leadership to the voter whose log reaches furthest, if there is another one.
    async fn hand_over(&self) {
        let mut leadership = self.raft.leadership();
        let leads = matches!(*leadership.borrow_and_update(), Leadership::Ready { .. });
        // Leadership ends with a fault, but that may not have been announced yet.
        if !leads || self.raft.fault().borrow().is_some() {
            return;
        }
        let own_id = self.raft.identity().node_id;
        let info = self.api.cluster_info().await;
        let others =
            info.members.iter().filter(|member| member.voter && member.node_id != own_id && member.reachable);
        let healthy = others.filter(|member| member.disk_problem.is_empty());
        let Some(successor) = healthy.max_by_key(|member| (!member.draining, member.last_log_index)) else {
            return;
        };
        tracing::info!(successor = successor.node_id, "handing leadership over");
        self.raft.transfer_leader(successor.node_id).await;
        let moved = leadership.wait_for(|leadership| !matches!(leadership, Leadership::Ready { .. }));
        if tokio::time::timeout(HAND_OVER_TIMEOUT, moved).await.is_err() {
            tracing::warn!("leadership was not taken over in time; the others elect a leader themselves");
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.admin_token.lock().take());
        self.listeners.cancel();
        self.peer_listener.cancel();
        self.client_tasks.stop();
        self.executor.stop();
        drop(self.consensus.lock().take());
        if let Some(dir) = &self.memory_dir
            && let Err(error) = std::fs::remove_dir_all(dir)
        {
            tracing::warn!(dir = %dir.display(), %error, "could not remove the directory in memory");
        }
    }
}

/// How long a node that stops waits for clients to take their last answers.
const LAST_ANSWERS_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a node that stops tries to save the records of the audit that its last answers have added.
const LAST_RECORDS_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a node that stops tries to give its leases back.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a leader that stops waits for its successor.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

/// A node that keeps nothing has its log in shared memory: one code path, and nothing to find after a restart.
fn memory_dir(config: &Config) -> Result<Option<PathBuf>, StartError> {
    if config.engine != EngineName::Memory {
        return Ok(None);
    }
    let path = resources::platform::transient_files().join(format!("tidemark-{}", uuid::Uuid::new_v4()));
    tidemark_storage::create_private_directory(&path)
        .map(|()| Some(path.clone()))
        .map_err(|source| StartError::MemoryDirectory { path, source })
}

async fn recover(raft: Handle, catalog: Arc<Catalog>, api: Weak<Api>, serve: impl Future) {
    crate::reads::wait_for_recovery(&raft).await;
    // Requests meet a catalog that is as old as the node's state.
    if let Err(fault) = catalog.refresh().await {
        tracing::error!(%fault, "cannot read the catalog");
    }
    if let Some(api) = api.upgrade()
        && api.access().refresh().await.is_ok()
        && api.access().mode() != AccessMode::Enforced
    {
        tracing::info!(
            "access is not enforced: whoever reaches this node may read and write everything; see docs/operations/security.md"
        );
    }
    serve.await;
}
