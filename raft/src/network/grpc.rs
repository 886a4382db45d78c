//! The peer protocol over gRPC: stubs with one HTTP/2 connection per member and lane, and the server.
//!
//! Every call carries the cluster, the group, the sender and the addressee as metadata, and the stores of both. A
//! member checks them before it reads anything, so a node of another cluster, at a reused address or with a wiped
//! directory does no harm.

use std::{
    collections::HashMap,
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Context, Poll},
    time::Duration,
};

use async_trait::async_trait;
use futures::{StreamExt, future::BoxFuture};
use parking_lot::Mutex;
use tidemark_proto::{
    peer::{self, peer_client::PeerClient, peer_server::PeerServer},
    with_causes,
};
use tonic::{
    Code, Request, Response, Status, Streaming,
    service::interceptor::InterceptedService,
    transport::{Channel, Endpoint, Uri},
};

pub use super::handshake::PeerIdentity;
use super::{
    connector::connector,
    handshake::{self, CallMetadata},
    socket,
    tls::Certificates,
    traffic::{STANDSTILL_MAX, Traffic},
    watchdog::{Caller, Dialled, PING_TIMEOUT, Watched},
};
use crate::{
    peer::{Lane, Peer, PeerAddress, PeerError, Stream, Transport},
    stores::Stores,
    types::NodeId,
};

/// Limits and time-outs of peer connections.
#[derive(Clone, Debug)]
pub struct GrpcOptions {
    /// Largest message in either direction, in bytes.
    pub message_bytes_max: usize,
    /// How long connecting may take, without the handshake of TLS.
    pub connect_timeout: Duration,
    /// An HTTP/2 ping is sent after this much silence; a connection that does not answer for as long again is
    /// given up, unless it carries bulk data.
    pub keep_alive: Duration,
    /// What members show each other; nothing: connections are neither encrypted nor authenticated.
    pub certificates: Option<Certificates>,
}

/// HTTP/2 flow-control windows: a body of entries must fit without waiting for an update.
const STREAM_WINDOW_BYTES: u32 = 8 * 1024 * 1024;
const CONNECTION_WINDOW_BYTES: u32 = 16 * 1024 * 1024;

/// Bytes that one consumer can leave unread, and all consumers together. The total is large enough that the
/// connection never fills.
const CONSUMER_WINDOW_BYTES: u32 = 256 * 1024;
const CONSUMERS_WINDOW_BYTES: u32 = 1024 * 1024 * 1024;

/// A connection for small calls ends when sent data stays unacknowledged for half of its keep-alive, and at least this long.
const UNACKNOWLEDGED_MIN: Duration = Duration::from_secs(1);

/// The gRPC transport.
pub struct GrpcTransport {
    identity: PeerIdentity,
    options: GrpcOptions,
    channels: Mutex<HashMap<(PeerAddress, Lane), Channel>>,
    /// Known once the group has started.
    stores: Arc<OnceLock<Stores>>,
    traffic: Traffic,
}

impl GrpcTransport {
    /// A transport for the member `identity`.
    pub fn new(identity: PeerIdentity, options: GrpcOptions) -> Self {
        Self {
            identity,
            options,
            channels: Mutex::default(),
            stores: Arc::default(),
            traffic: Traffic::default(),
        }
    }

    fn channel(&self, target: &PeerAddress, lane: Lane) -> Result<Channel, PeerError> {
        let key = (target.clone(), lane);
        let mut channels = self.channels.lock();
        if let Some(channel) = channels.get(&key) {
            return Ok(channel.clone());
        }
        // The connections to a removed member would stay open for good if its successor has the same address.
        if let Some(stores) = self.stores.get() {
            channels
                .retain(|(known, _), _| known.node_id == target.node_id || stores.is_member(known.node_id));
        }
        let address = &target.address;
        let (stream_window, connection_window) = match lane {
            Lane::Append | Lane::Control | Lane::Snapshot | Lane::Forward | Lane::Status => {
                (STREAM_WINDOW_BYTES, CONNECTION_WINDOW_BYTES)
            }
            Lane::Consume => (CONSUMER_WINDOW_BYTES, CONSUMERS_WINDOW_BYTES),
        };
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| PeerError::Unreachable(format!("invalid address `{address}`: {error}")))?
            .http2_keep_alive_interval(self.options.keep_alive)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(true)
            // Late answers to calls that were given up count here, over the whole life of a connection.
            .http2_max_local_error_reset_streams(None)
            .initial_stream_window_size(stream_window)
            .initial_connection_window_size(connection_window);
        // A handshake that has begun is a transfer like any other.
        let timeout = self.options.connect_timeout + STANDSTILL_MAX;
        let keep_alive = self.options.keep_alive;
        let traffic = self.traffic.with(target.node_id);
        let watchdog = move || Dialled::new(lane, Arc::clone(&traffic), keep_alive);
        // After a partition, TCP may wait as long as the partition lasted before it retransmits; a new connection does not.
        let unacknowledged_max = if lane.carries_bulk() { STANDSTILL_MAX } else { UNACKNOWLEDGED_MIN };
        let timeouts = socket::Timeouts {
            connect: self.options.connect_timeout,
            acknowledge: unacknowledged_max.max(keep_alive / 2),
        };
        let channel = match self.options.certificates.clone() {
            Some(certificates) => {
                endpoint.connect_with_connector_lazy(connector(timeout, move |target: Uri| {
                    let certificates = certificates.clone();
                    let watchdog = watchdog.clone();
                    async move {
                        Ok(Watched::new(certificates.connect(&target, timeouts).await?, watchdog()))
                    }
                }))
            }
            None => {
                endpoint.connect_with_connector_lazy(connector(timeout, move |target: Uri| {
                    let watchdog = watchdog.clone();
                    async move {
                        Ok(Watched::new(socket::connect(&target, timeouts).await?, watchdog()))
                    }
                }))
            }
        };
        channels.insert(key, channel.clone());
        Ok(channel)
    }
}

impl Transport for GrpcTransport {
    fn connect(&self, target: &PeerAddress, lane: Lane) -> Arc<dyn Peer> {
        let call_metadata = CallMetadata::new(&self.identity, target.node_id, Arc::clone(&self.stores));
        let channel = self.channel(target, lane);
        Arc::new(Stub { channel, call_metadata, message_bytes_max: self.options.message_bytes_max })
    }

    fn is_refused(&self, target: &PeerAddress) -> BoxFuture<'static, bool> {
        Box::pin(socket::is_refused(target.address.clone()))
    }

    fn traffic(&self) -> Traffic {
        self.traffic.clone()
    }

    fn use_stores(&self, stores: Stores) {
        // A transport belongs to one group.
        let _ = self.stores.set(stores);
    }
}

struct Stub {
    channel: Result<Channel, PeerError>,
    call_metadata: CallMetadata,
    message_bytes_max: usize,
}

impl Stub {
    fn client(&self) -> Result<PeerClient<InterceptedService<Channel, CallMetadata>>, PeerError> {
        Ok(PeerClient::with_interceptor(self.channel.clone()?, self.call_metadata.clone())
            .max_decoding_message_size(self.message_bytes_max)
            .max_encoding_message_size(self.message_bytes_max))
    }
}

fn from_status(status: Status) -> PeerError {
    let message = with_causes(status.message(), &status);
    match status.code() {
        // Without a connection tonic says UNAVAILABLE; a broken stream shows as UNKNOWN or CANCELLED.
        Code::Unavailable | Code::Unknown | Code::Cancelled => PeerError::Unreachable(message),
        Code::DeadlineExceeded => PeerError::TimedOut,
        Code::FailedPrecondition => PeerError::Refused(message),
        Code::Aborted => PeerError::Unavailable(message),
        _ => PeerError::Failed(format!("{:?}: {message}", status.code())),
    }
}

fn to_status(error: PeerError) -> Status {
    match error {
        PeerError::Unreachable(why) => Status::unavailable(why),
        PeerError::TimedOut => Status::deadline_exceeded("no response in time"),
        PeerError::Refused(why) => Status::failed_precondition(why),
        PeerError::Unavailable(why) => Status::aborted(why),
        PeerError::Failed(why) => Status::internal(why),
    }
}

fn answers<T: Send + 'static>(response: Response<Streaming<T>>) -> Stream<Result<T, PeerError>> {
    response.into_inner().map(|answer| answer.map_err(from_status)).boxed()
}

/// A stream of requests as a named type: with a boxed one the compiler cannot prove the calls to be `Send`.
struct Outgoing<T>(Stream<T>);

impl<T> futures::Stream for Outgoing<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        self.0.poll_next_unpin(context)
    }
}

#[async_trait]
impl Peer for Stub {
    async fn append(
        &self,
        requests: Stream<peer::AppendEntriesRequest>,
    ) -> Result<Stream<Result<peer::AppendEntriesResponse, PeerError>>, PeerError> {
        let mut client = self.client()?;
        let response = client.append(Outgoing(requests)).await;
        response.map(answers).map_err(from_status)
    }

    async fn heartbeat(
        &self,
        request: peer::AppendEntriesRequest,
    ) -> Result<peer::AppendEntriesResponse, PeerError> {
        self.client()?.heartbeat(request).await.map(Response::into_inner).map_err(from_status)
    }

    async fn vote(&self, request: peer::VoteRequest) -> Result<peer::VoteResponse, PeerError> {
        self.client()?.vote(request).await.map(Response::into_inner).map_err(from_status)
    }

    async fn pre_vote(&self, request: peer::VoteRequest) -> Result<peer::VoteResponse, PeerError> {
        self.client()?.pre_vote(request).await.map(Response::into_inner).map_err(from_status)
    }

    async fn transfer_leader(
        &self,
        request: peer::TransferLeaderRequest,
    ) -> Result<peer::TransferLeaderResponse, PeerError> {
        self.client()?.transfer_leader(request).await.map(Response::into_inner).map_err(from_status)
    }

    async fn offer_files(
        &self,
        request: peer::OfferFilesRequest,
    ) -> Result<peer::OfferFilesResponse, PeerError> {
        self.client()?.offer_files(request).await.map(Response::into_inner).map_err(from_status)
    }

    async fn install_snapshot(
        &self,
        chunks: Stream<peer::SnapshotChunk>,
    ) -> Result<peer::InstallSnapshotResponse, PeerError> {
        let mut client = self.client()?;
        let response = client.install_snapshot(Outgoing(chunks)).await;
        response.map(Response::into_inner).map_err(from_status)
    }

    async fn read_index(
        &self,
        request: peer::ReadIndexRequest,
    ) -> Result<peer::ReadIndexResponse, PeerError> {
        self.client()?.read_index(request).await.map(Response::into_inner).map_err(from_status)
    }

    async fn forward(
        &self,
        requests: Stream<peer::ForwardRequest>,
    ) -> Result<Stream<Result<peer::ForwardResponse, PeerError>>, PeerError> {
        let mut client = self.client()?;
        let response = client.forward(Outgoing(requests)).await;
        response.map(answers).map_err(from_status)
    }

    async fn describe(&self, request: peer::DescribeRequest) -> Result<peer::DescribeResponse, PeerError> {
        self.client()?.describe(request).await.map(Response::into_inner).map_err(from_status)
    }

    async fn administer(
        &self,
        request: peer::AdministerRequest,
    ) -> Result<peer::AdministerResponse, PeerError> {
        self.client()?.administer(request).await.map(Response::into_inner).map_err(from_status)
    }

    async fn describe_access(&self) -> Result<peer::DescribeAccessResponse, PeerError> {
        self.client()?
            .describe_access(peer::DescribeAccessRequest {})
            .await
            .map(Response::into_inner)
            .map_err(from_status)
    }

    async fn list_subscriptions(
        &self,
        request: peer::ListSubscriptionsRequest,
    ) -> Result<peer::ListSubscriptionsResponse, PeerError> {
        self.client()?.list_subscriptions(request).await.map(Response::into_inner).map_err(from_status)
    }

    async fn consume(
        &self,
        requests: Stream<peer::ConsumeRequest>,
    ) -> Result<Stream<Result<peer::ConsumeResponse, PeerError>>, PeerError> {
        let mut client = self.client()?;
        let response = client.consume(Outgoing(requests)).await;
        response.map(answers).map_err(from_status)
    }

    async fn describe_groups(
        &self,
        request: peer::DescribeGroupsRequest,
    ) -> Result<peer::DescribeGroupsResponse, PeerError> {
        self.client()?.describe_groups(request).await.map(Response::into_inner).map_err(from_status)
    }

    async fn get_digest(
        &self,
        request: peer::GetDigestRequest,
    ) -> Result<peer::GetDigestResponse, PeerError> {
        self.client()?.get_digest(request).await.map(Response::into_inner).map_err(from_status)
    }

    async fn change_members(
        &self,
        request: peer::ChangeMembersRequest,
    ) -> Result<peer::ChangeMembersResponse, PeerError> {
        self.client()?.change_members(request).await.map(Response::into_inner).map_err(from_status)
    }
}

/// The server side: checks who calls, then lets `peer` answer.
pub struct GrpcService {
    identity: PeerIdentity,
    stores: Stores,
    peer: Arc<dyn Peer>,
}

/// The gRPC service of the member `identity`, answered by `peer`.
pub fn server(
    identity: PeerIdentity,
    stores: Stores,
    peer: Arc<dyn Peer>,
    options: &GrpcOptions,
) -> PeerServer<GrpcService> {
    PeerServer::new(GrpcService { identity, stores, peer })
        .max_decoding_message_size(options.message_bytes_max)
        .max_encoding_message_size(options.message_bytes_max)
}

impl GrpcService {
    fn admit<T>(&self, request: Request<T>) -> Result<T, Status> {
        handshake::check(request.metadata(), &self.identity, &self.stores)?;
        Ok(request.into_inner())
    }

    fn admit_stream<T: Send + 'static>(&self, request: Request<Streaming<T>>) -> Result<Stream<T>, Status> {
        // A broken stream ends like a finished one: its reader checks that it is complete.
        let requests = self.admit(request)?;
        Ok(requests.scan((), |(), message| std::future::ready(message.ok())).boxed())
    }

    fn admit_upload<T: Send + 'static>(
        &self,
        request: Request<Streaming<T>>,
        lane: Lane,
    ) -> Result<Stream<T>, Status> {
        self.count_bytes(&request, lane)?;
        self.admit_stream(request)
    }

    /// Counts the bytes of the request's connection for its caller, once that has proved to be of this cluster.
    fn count_bytes<T>(&self, request: &Request<T>, lane: Lane) -> Result<(), Status> {
        handshake::check(request.metadata(), &self.identity, &self.stores)?;
        if let Some((connection, member)) =
            request.extensions().get::<Caller>().zip(handshake::caller(request.metadata()))
        {
            connection.uploads(member, lane);
        }
        Ok(())
    }

    /// Who calls, if it is a member. Only for what is asked of a leader: a follower may not know its leader as a member yet.
    fn member<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let caller = handshake::caller(request.metadata()).filter(|caller| self.stores.is_member(*caller));
        caller.ok_or_else(|| Status::failed_precondition("the caller is not a member of this cluster"))
    }

    /// A stream of requests that ends when its caller is removed.
    fn admit_member_stream<T: Send + 'static>(
        &self,
        request: Request<Streaming<T>>,
    ) -> Result<Stream<T>, Status> {
        let (caller, stores) = (self.member(&request)?, self.stores.clone());
        let requests = self.admit_stream(request)?;
        Ok(requests.take_while(move |_| std::future::ready(stores.is_member(caller))).boxed())
    }
}

fn reply<T>(answer: Result<T, PeerError>) -> Result<Response<T>, Status> {
    answer.map(Response::new).map_err(to_status)
}

fn reply_stream<T: Send + 'static>(
    answer: Result<Stream<Result<T, PeerError>>, PeerError>,
) -> Result<Response<Stream<Result<T, Status>>>, Status> {
    reply(answer.map(|answers| answers.map(|answer| answer.map_err(to_status)).boxed()))
}

#[async_trait]
impl peer::peer_server::Peer for GrpcService {
    type AppendStream = Stream<Result<peer::AppendEntriesResponse, Status>>;
    type ForwardStream = Stream<Result<peer::ForwardResponse, Status>>;
    type ConsumeStream = Stream<Result<peer::ConsumeResponse, Status>>;

    async fn append(
        &self,
        request: Request<Streaming<peer::AppendEntriesRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        reply_stream(self.peer.append(self.admit_upload(request, Lane::Append)?).await)
    }

    async fn heartbeat(
        &self,
        request: Request<peer::AppendEntriesRequest>,
    ) -> Result<Response<peer::AppendEntriesResponse>, Status> {
        reply(self.peer.heartbeat(self.admit(request)?).await)
    }

    async fn vote(
        &self,
        request: Request<peer::VoteRequest>,
    ) -> Result<Response<peer::VoteResponse>, Status> {
        reply(self.peer.vote(self.admit(request)?).await)
    }

    async fn pre_vote(
        &self,
        request: Request<peer::VoteRequest>,
    ) -> Result<Response<peer::VoteResponse>, Status> {
        reply(self.peer.pre_vote(self.admit(request)?).await)
    }

    async fn transfer_leader(
        &self,
        request: Request<peer::TransferLeaderRequest>,
    ) -> Result<Response<peer::TransferLeaderResponse>, Status> {
        reply(self.peer.transfer_leader(self.admit(request)?).await)
    }

    async fn offer_files(
        &self,
        request: Request<peer::OfferFilesRequest>,
    ) -> Result<Response<peer::OfferFilesResponse>, Status> {
        reply(self.peer.offer_files(self.admit(request)?).await)
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<peer::SnapshotChunk>>,
    ) -> Result<Response<peer::InstallSnapshotResponse>, Status> {
        reply(self.peer.install_snapshot(self.admit_upload(request, Lane::Snapshot)?).await)
    }

    async fn read_index(
        &self,
        request: Request<peer::ReadIndexRequest>,
    ) -> Result<Response<peer::ReadIndexResponse>, Status> {
        self.member(&request)?;
        reply(self.peer.read_index(self.admit(request)?).await)
    }

    async fn forward(
        &self,
        request: Request<Streaming<peer::ForwardRequest>>,
    ) -> Result<Response<Self::ForwardStream>, Status> {
        self.count_bytes(&request, Lane::Forward)?;
        reply_stream(self.peer.forward(self.admit_member_stream(request)?).await)
    }

    async fn describe(
        &self,
        request: Request<peer::DescribeRequest>,
    ) -> Result<Response<peer::DescribeResponse>, Status> {
        reply(self.peer.describe(self.admit(request)?).await)
    }

    async fn administer(
        &self,
        request: Request<peer::AdministerRequest>,
    ) -> Result<Response<peer::AdministerResponse>, Status> {
        self.member(&request)?;
        reply(self.peer.administer(self.admit(request)?).await)
    }

    async fn describe_access(
        &self,
        request: Request<peer::DescribeAccessRequest>,
    ) -> Result<Response<peer::DescribeAccessResponse>, Status> {
        self.admit(request)?;
        reply(self.peer.describe_access().await)
    }

    async fn list_subscriptions(
        &self,
        request: Request<peer::ListSubscriptionsRequest>,
    ) -> Result<Response<peer::ListSubscriptionsResponse>, Status> {
        reply(self.peer.list_subscriptions(self.admit(request)?).await)
    }

    async fn consume(
        &self,
        request: Request<Streaming<peer::ConsumeRequest>>,
    ) -> Result<Response<Self::ConsumeStream>, Status> {
        reply_stream(self.peer.consume(self.admit_member_stream(request)?).await)
    }

    async fn describe_groups(
        &self,
        request: Request<peer::DescribeGroupsRequest>,
    ) -> Result<Response<peer::DescribeGroupsResponse>, Status> {
        reply(self.peer.describe_groups(self.admit(request)?).await)
    }

    async fn get_digest(
        &self,
        request: Request<peer::GetDigestRequest>,
    ) -> Result<Response<peer::GetDigestResponse>, Status> {
        reply(self.peer.get_digest(self.admit(request)?).await)
    }

    async fn change_members(
        &self,
        request: Request<peer::ChangeMembersRequest>,
    ) -> Result<Response<peer::ChangeMembersResponse>, Status> {
        self.member(&request)?;
        reply(self.peer.change_members(self.admit(request)?).await)
    }
}
