//! The listeners of a node: one for clients and one for the other members.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use prost_types::FileDescriptorSet;
use tidemark_http::Handler;
use tidemark_proto::{
    peer::admission_server::AdmissionServer,
    v1::{
        access_server::AccessServer, backups_server::BackupsServer, boundaries_server::BoundariesServer,
        cluster_server::ClusterServer, erasures_server::ErasuresServer, event_store_server::EventStoreServer,
        event_types_server::EventTypesServer, groups_server::GroupsServer, indexes_server::IndexesServer,
        leases_server::LeasesServer, reads_server::ReadsServer, schedules_server::SchedulesServer,
        subscriptions_server::SubscriptionsServer,
    },
};
use tidemark_raft::{
    Handle,
    network::{
        grpc::{GrpcOptions, PeerIdentity, server as peer_server},
        listener::Listener,
        tls::Certificates,
        watchdog::{OfClient, OfMember, PING_TIMEOUT, Watched},
    },
};
use tokio::{
    io::DuplexStream,
    sync::{mpsc, watch},
};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tower::{Layer, ServiceExt};

use super::{health::Health, http_layer, security::Port};
use crate::{
    api::{
        Api,
        grpc::{RequestBounds, Services, descriptors},
        join::Admissions,
    },
    config::Config,
};

/// HTTP/2 windows of clients: a stream of saves must not wait for window updates.
const CLIENT_STREAM_WINDOW_BYTES: u32 = 4 * 1024 * 1024;
const CLIENT_CONNECTION_WINDOW_BYTES: u32 = 16 * 1024 * 1024;

/// HTTP/2 windows of members. Many consumers share a connection, and one that is not read must not fill it.
const PEER_STREAM_WINDOW_BYTES: u32 = 16 * 1024 * 1024;
const PEER_CONNECTION_WINDOW_BYTES: u32 = 1024 * 1024 * 1024;

/// The largest HTTP/2 frames that others may send. Each frame costs its sender a system call and may wake this node, and the
/// default of 16 KiB holds only 30 small saves.
const CLIENT_FRAME_BYTES: u32 = 64 * 1024;
const PEER_FRAME_BYTES: u32 = 256 * 1024;

/// A JWT that lists many groups exceeds the default of 16 KiB.
const CLIENT_HEADER_BYTES: u32 = 40 * 1024;

/// Calls of one connection that its client may give up before the node has looked at them; further ones end the connection
/// (CVE-2023-44487). Nothing bounds the calls that a client has open, and it gives all of them up together when the node stood still
/// beyond their deadlines. So this is eight times what the queue of saves holds.
const GIVEN_UP_CALLS_MAX: usize = 32 * 1024;

pub(in crate::node) async fn serve_peers(
    admissions: Admissions,
    raft: Handle,
    grpc: GrpcOptions,
    listener: Listener,
    stop: CancellationToken,
    ended: watch::Sender<Option<String>>,
) {
    let identity = PeerIdentity {
        cluster_id: raft.identity().cluster_id,
        group_id: raft.group_id(),
        node_id: raft.identity().node_id,
    };
    let server = tonic::transport::Server::builder()
        .initial_stream_window_size(PEER_STREAM_WINDOW_BYTES)
        .initial_connection_window_size(PEER_CONNECTION_WINDOW_BYTES)
        .max_frame_size(PEER_FRAME_BYTES)
        .http2_keepalive_interval(Some(grpc.keep_alive))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .http2_max_pending_accept_reset_streams(Some(GIVEN_UP_CALLS_MAX))
        .add_service(peer_server(identity, raft.stores().clone(), raft.peer_service(), &grpc))
        .add_service(AdmissionServer::new(admissions));
    let watchdog = || OfMember::new(raft.contacts().traffic().clone(), grpc.keep_alive);
    report(serve_members(server, grpc.certificates, listener, watchdog, &stop).await, "peers", &stop, &ended);
}

/// Serves a peer listener, with TLS if members have certificates.
pub(in crate::node) async fn serve_members(
    server: tonic::transport::server::Router,
    certificates: Option<Certificates>,
    listener: Listener,
    watchdog: impl Fn() -> OfMember,
    stop: &CancellationToken,
) -> Result<(), tonic::transport::Error> {
    let connections = listener.members();
    match certificates {
        Some(certificates) if certificates.are_optional() => {
            let connections =
                certificates.secure_or_plain(connections).map_ok(|stream| Watched::new(stream, watchdog()));
            server.serve_with_incoming_shutdown(connections, stop.cancelled()).await
        }
        Some(certificates) => {
            let connections =
                certificates.secure(connections).map_ok(|stream| Watched::new(stream, watchdog()));
            server.serve_with_incoming_shutdown(connections, stop.cancelled()).await
        }
        None => {
            let connections = connections.map_ok(|stream| Watched::new(stream, watchdog()));
            server.serve_with_incoming_shutdown(connections, stop.cancelled()).await
        }
    }
}

pub(in crate::node) async fn serve_clients(
    api: Arc<Api>,
    (listener, in_process, port, config): (
        Option<Listener>,
        mpsc::UnboundedReceiver<DuplexStream>,
        Port,
        Config,
    ),
    stop: CancellationToken,
    ended: watch::Sender<Option<String>>,
    health: Health,
    admissions: Option<AdmissionServer<Admissions>>,
) {
    let services = Services::new(Arc::clone(&api));
    let request_bytes = usize::try_from(api.limits().request_bytes()).unwrap_or(usize::MAX);
    let bounds = Arc::new(RequestBounds::new(*api.limits()));
    let (reporter, health_service) = tonic_health::server::health_reporter();
    let descriptors = descriptors(config.orisun.enabled);
    let names = health_names(&descriptors);
    let reflection = tonic_reflection::server::Builder::configure()
        .register_file_descriptor_set(descriptors)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .build_v1()
        .expect("the descriptors were compiled with this binary");
    let routes =
        Routes::new(EventStoreServer::new(services.clone()).max_decoding_message_size(request_bytes))
            .add_service(BackupsServer::new(services.clone()).max_decoding_message_size(request_bytes))
            .add_service(ReadsServer::new(services.clone()))
            .add_service(BoundariesServer::new(services.clone()))
            .add_service(IndexesServer::new(services.clone()))
            .add_service(EventTypesServer::new(services.clone()))
            .add_service(GroupsServer::new(services.clone()))
            .add_service(ErasuresServer::new(services.clone()))
            .add_service(LeasesServer::new(services.clone()))
            .add_service(SchedulesServer::new(services.clone()))
            .add_service(SubscriptionsServer::new(services.clone()))
            .add_service(AccessServer::new(services.clone()))
            .add_service(ClusterServer::new(services.clone()))
            .add_service(health_service)
            .add_service(reflection);
    #[cfg(feature = "orisun")]
    let routes = if config.orisun.enabled {
        use tidemark_orisun::pb::{admin_server::AdminServer, event_store_server::EventStoreServer};

        let services = tidemark_orisun::Services::new(services, &config.orisun.event_type_key);
        routes
            .add_service(EventStoreServer::new(services.clone()).max_decoding_message_size(request_bytes))
            .add_service(AdminServer::new(services))
    } else {
        routes
    };
    let routes = admissions.into_iter().fold(routes, Routes::add_service).prepare();
    let grpc = routes.map_request(move |request| bounds.apply(request));
    let server = tonic::transport::Server::builder()
        .tcp_nodelay(true)
        .max_concurrent_streams(config.limits.connection_calls)
        .initial_stream_window_size(CLIENT_STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CLIENT_CONNECTION_WINDOW_BYTES)
        .max_frame_size(CLIENT_FRAME_BYTES)
        .http2_max_header_list_size(CLIENT_HEADER_BYTES)
        .http2_keepalive_interval(Some(OfClient::PING_INTERVAL))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .http2_max_pending_accept_reset_streams(Some(GIVEN_UP_CALLS_MAX));
    if cfg!(feature = "console")
        && config.http.enabled
        && config.console.enabled
        && let Some(listener) = &listener
    {
        let scheme = if port.certificate.is_some() { "https" } else { "http" };
        tracing::info!("the console is at {scheme}://{}/console/", listener.address());
    }
    let connections = stream::select(
        port.entrance.accept(stream::iter(listener.map(Listener::incoming)).flatten(), port.certificate),
        UnboundedReceiverStream::new(in_process)
            .map(move |stream| Ok(port.entrance.accept_in_process(stream))),
    );
    let connections =
        connections.map_ok(|accepted| accepted.attach(|caller| api.access().connections.open(caller)));
    let connections = connections.map_ok(|accepted| Watched::new(accepted, OfClient::default()));
    let served = async {
        if !config.http.enabled {
            return server.serve_with_incoming_shutdown(grpc, connections, stop.cancelled()).await;
        }
        let both = http_layer::of(&config, Handler::new(grpc.clone()), request_bytes).layer(grpc);
        server.accept_http1(true).serve_with_incoming_shutdown(both, connections, stop.cancelled()).await
    };
    let served = tokio::select! {
        biased;
        never = report_health(reporter, names, health) => match never {},
        served = served => served,
    };
    report(served, "clients", &stop, &ended);
}

fn report(
    served: Result<(), tonic::transport::Error>,
    whom: &str,
    stop: &CancellationToken,
    ended: &watch::Sender<Option<String>>,
) {
    if stop.is_cancelled() {
        return;
    }
    let why = served.err().map_or_else(|| "it ended".to_owned(), |error| error.to_string());
    ended.send_replace(Some(format!("the listener for {whom}: {why}")));
}

/// What the health protocol tells apart: every service of the API, and the whole node under the empty name.
fn health_names(descriptors: &FileDescriptorSet) -> Vec<String> {
    let names = descriptors
        .file
        .iter()
        .flat_map(|file| file.service.iter().map(|service| format!("{}.{}", file.package(), service.name())));
    names.chain([String::new()]).collect()
}

async fn report_health(
    reporter: tonic_health::server::HealthReporter,
    names: Vec<String>,
    mut health: Health,
) -> std::convert::Infallible {
    let mut reported = None;
    loop {
        let is_serving = health.problem().is_none();
        if reported.replace(is_serving) != Some(is_serving) {
            let status = if is_serving { ServingStatus::Serving } else { ServingStatus::NotServing };
            for service in &names {
                reporter.set_service_status(service, status).await;
            }
        }
        health.changed().await;
    }
}
