//! A node that does what a test tells it, on a runtime of its own, so that it can be killed with its connections.

pub mod any_method;
pub mod groups;
mod scripted;
mod stubs;

use std::collections::HashMap;
use std::net::{SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use tidemark_client::v1::boundaries_server::{Boundaries, BoundariesServer};
use tidemark_client::v1::cluster_server::{Cluster, ClusterServer};
use tidemark_client::v1::event_store_server::{EventStore, EventStoreServer};
use tidemark_client::v1::groups_server::GroupsServer;
use tidemark_client::v1::indexes_server::{Indexes, IndexesServer};
use tidemark_client::v1::save_events_stream_response::Result as Outcome;
use tidemark_client::v1::*;
use tidemark_client::{ApiError, Client, Options};
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio_stream::wrappers::{TcpListenerStream, UnboundedReceiverStream};
use tonic::{Request, Response, Status, Streaming};

use self::stubs::stubs;
pub use groups::{Groups, Served};
pub use scripted::{Scripted, Step};

/// What the node does with one save.
#[derive(Debug, Clone)]
pub enum Reply {
    Write,
    /// The answer comes twice.
    WriteTwice,
    /// The save is written, and the stream ends without an answer.
    WriteAndBreak,
    Refuse(ApiError),
    Silence,
    /// Collects this many saves, then answers them in reverse order.
    Collect(usize),
}

/// What all nodes of a cluster agree on: the saves by idempotency key, each with the number of its first write.
#[derive(Default)]
pub struct Store {
    written: Mutex<HashMap<String, i64>>,
}

impl Store {
    pub fn keys(&self) -> Vec<String> {
        self.written.lock().keys().cloned().collect()
    }

    fn write(&self, key: &str) -> WriteResult {
        let mut written = self.written.lock();
        let next = i64::try_from(written.len()).unwrap() + 1;
        let already_applied = written.contains_key(key);
        let number = *written.entry(key.to_owned()).or_insert(next);
        let position = Position { commit_position: number, prepare_position: number };
        WriteResult {
            log_position: Some(position),
            write_id: key.to_owned(),
            already_applied,
            handles: Vec::new(),
        }
    }
}

type SaveScript = Box<dyn FnMut(usize, &SaveEventsRequest) -> Reply + Send>;
type Call<M, T> = Scripted<M, Result<T, ApiError>>;

pub struct State {
    pub store: Arc<Store>,
    /// Idempotency keys of all attempts, in order.
    pub attempts: Mutex<Vec<String>>,
    pub streams: AtomicUsize,
    pub unary_saves: AtomicUsize,
    pub reads: Call<GetEventsRequest, GetEventsResponse>,
    pub streamed_reads: Scripted<ReadEventsRequest, Vec<Step>>,
    /// Steps of streamed reads that were taken so far.
    pub steps_taken: Arc<AtomicUsize>,
    pub latest: Call<GetLatestByCriteriaRequest, GetLatestByCriteriaResponse>,
    pub write_contexts: Call<GetWriteContextRequest, GetWriteContextResponse>,
    pub tracking: Call<GetTrackingRequest, GetTrackingResponse>,
    pub explained: Call<ExplainQueryRequest, ExplainQueryResponse>,
    pub created_indexes: Call<CreateIndexRequest, CreateIndexResponse>,
    pub dropped_indexes: Call<DropIndexRequest, DropIndexResponse>,
    pub indexes: Call<GetIndexRequest, GetIndexResponse>,
    pub index_lists: Call<ListIndexesRequest, ListIndexesResponse>,
    pub groups: Groups,
    /// How the stream is refused as such.
    pub stream_refusal: Mutex<Option<ApiError>>,
    pub info: Mutex<Option<GetClusterInfoResponse>>,
    on_save: Mutex<SaveScript>,
}

pub struct Node {
    pub id: u64,
    pub address: String,
    pub state: Arc<State>,
    runtime: Option<Runtime>,
}

impl Node {
    pub fn start(id: u64, store: &Arc<Store>) -> Self {
        let state = Arc::new(State {
            store: store.clone(),
            attempts: Mutex::default(),
            streams: AtomicUsize::new(0),
            unary_saves: AtomicUsize::new(0),
            reads: Scripted::default(),
            streamed_reads: Scripted::new(|_, _| vec![Step::Send(ReadEventsResponse::default())]),
            steps_taken: Arc::default(),
            latest: Scripted::default(),
            write_contexts: Scripted::default(),
            tracking: Scripted::default(),
            explained: Scripted::default(),
            created_indexes: Scripted::default(),
            dropped_indexes: Scripted::default(),
            indexes: Scripted::default(),
            index_lists: Scripted::default(),
            groups: Groups::default(),
            stream_refusal: Mutex::default(),
            info: Mutex::default(),
            on_save: Mutex::new(Box::new(|_, _| Reply::Write)),
        });
        let address = reserved_address();
        let listener = TcpListener::bind(&address).unwrap();
        listener.set_nonblocking(true).unwrap();
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let services = Services(state.clone());
        runtime.spawn(async move {
            let incoming = TcpListenerStream::new(tokio::net::TcpListener::from_std(listener).unwrap())
                .inspect(|connection| connection.as_ref().unwrap().set_nodelay(true).unwrap());
            tonic::transport::Server::builder()
                .add_service(EventStoreServer::new(services.clone()))
                .add_service(BoundariesServer::new(services.clone()))
                .add_service(IndexesServer::new(services.clone()))
                .add_service(GroupsServer::new(services.clone()))
                .add_service(ClusterServer::new(services))
                .serve_with_incoming(incoming)
                .await
                .unwrap();
        });
        Self { id, address, state, runtime: Some(runtime) }
    }

    /// Sets what happens to saves; the script gets the number of attempts before this one.
    pub fn on_save(&self, script: impl FnMut(usize, &SaveEventsRequest) -> Reply + Send + 'static) {
        *self.state.on_save.lock() = Box::new(script);
    }

    /// Sets how streamed reads go; the script gets the number of streams before this one.
    pub fn on_read_events(
        &self,
        script: impl FnMut(usize, &ReadEventsRequest) -> Vec<Step> + Send + 'static,
    ) {
        self.state.streamed_reads.on(script);
    }

    /// The next consumer that comes to this node.
    pub async fn consumer(&self) -> Served {
        let next = self.state.groups.next_consumer();
        tokio::time::timeout(PATIENCE, next).await.expect("a consumer comes in time")
    }

    pub fn attempts(&self) -> Vec<String> {
        self.state.attempts.lock().clone()
    }

    pub fn streams(&self) -> usize {
        self.state.streams.load(Ordering::SeqCst)
    }

    /// All connections end as when the process is killed.
    pub fn kill(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

/// An address with no listener. On Linux it stays bound, so the node of another test never answers in the place of a dead one.
/// macOS would let no node listen beside that socket.
pub fn reserved_address() -> String {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let address = socket.local_addr().unwrap();
    if cfg!(target_os = "linux") {
        std::mem::forget(socket);
    }
    address.to_string()
}

/// Tells all nodes who the members are and who leads in which term.
pub fn elect(nodes: &[&Node], leader: u64, term: u64) {
    let members = nodes
        .iter()
        .map(|node| MemberInfo {
            node_id: node.id,
            client_address: node.address.clone(),
            voter: true,
            ..Default::default()
        })
        .collect::<Vec<_>>();
    for node in nodes {
        *node.state.info.lock() = Some(GetClusterInfoResponse {
            node_id: node.id,
            leader_id: leader,
            term,
            members: members.clone(),
            ..Default::default()
        });
    }
}

/// Options under which only what a test does ends an attempt or a connection: on a machine that is busy with something
/// else, an answer may take longer than the limits that users have.
pub fn options(address: &str) -> Options {
    let hour = Duration::from_secs(3600);
    Options {
        connect_timeout: PATIENCE,
        request_timeout: PATIENCE,
        attempt_timeout: hour,
        keep_alive_interval: hour,
        keep_alive_timeout: hour,
        refresh_interval: hour,
        ..Options::new([address])
    }
}

pub fn node() -> Node {
    Node::start(1, &Arc::default())
}

/// A client that knows the node only.
pub fn client(node: &Node) -> Client {
    Client::connect_lazy(options(&node.address)).unwrap()
}

pub fn two_nodes() -> (Node, Node) {
    let store = Arc::<Store>::default();
    (Node::start(1, &store), Node::start(2, &store))
}

/// A client of two nodes, of which the first one leads.
pub async fn client_of(one: &Node, two: &Node) -> Client {
    elect(&[one, two], one.id, 1);
    Client::connect(options(&one.address)).await.unwrap()
}

/// What a connection that breaks looks like.
pub fn broken() -> ApiError {
    ApiError::Transport { code: tonic::Code::Unavailable, message: "broken by the test".to_owned() }
}

/// The position of the event with this number.
pub fn at(number: i64) -> Position {
    Position { commit_position: number / 10, prepare_position: number }
}

pub fn event(number: i64) -> Event {
    Event { position: Some(at(number)), event_id: number.to_string(), ..Default::default() }
}

pub fn events(numbers: impl IntoIterator<Item = i64>) -> Vec<Event> {
    numbers.into_iter().map(event).collect()
}

/// Everything in these tests must be done by then; they end when it is, not after a fixed time.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Polls until the condition holds.
#[track_caller]
pub fn wait_until(what: &str, condition: impl Fn() -> bool) -> impl Future<Output = ()> {
    let caller = std::panic::Location::caller();
    async move {
        let waited = async {
            while !condition() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let in_time = tokio::time::timeout(PATIENCE, waited).await;
        assert!(in_time.is_ok(), "{what}, at {caller}");
    }
}

#[derive(Clone)]
struct Services(Arc<State>);

impl State {
    fn reply(&self, save: &SaveEventsRequest) -> Reply {
        let mut attempts = self.attempts.lock();
        attempts.push(save.idempotency_key.clone());
        (self.on_save.lock())(attempts.len() - 1, save)
    }

    /// Returns when the stream is to break.
    async fn serve(
        &self,
        mut requests: Streaming<SaveEventsStreamRequest>,
        answers: &mpsc::UnboundedSender<Result<SaveEventsStreamResponse, Status>>,
    ) -> Result<(), Status> {
        let mut collected = Vec::new();
        let send = |request_id, outcome| {
            let _ = answers.send(Ok(SaveEventsStreamResponse { request_id, result: Some(outcome) }));
        };
        while let Some(request) = requests.message().await? {
            let id = request.request_id;
            let save = request.save.ok_or_else(|| Status::invalid_argument("a request without a save"))?;
            let key = &save.idempotency_key;
            match self.reply(&save) {
                Reply::Write => send(id, Outcome::Written(self.store.write(key))),
                Reply::WriteTwice => {
                    let written = self.store.write(key);
                    send(id, Outcome::Written(written.clone()));
                    send(id, Outcome::Written(written));
                }
                Reply::WriteAndBreak => {
                    self.store.write(key);
                    return Err(Status::unavailable("broken by the test"));
                }
                Reply::Refuse(error) => send(id, Outcome::Error(error.into())),
                Reply::Silence => {}
                Reply::Collect(count) => {
                    collected.push((id, self.store.write(key)));
                    if collected.len() == count {
                        for (id, written) in collected.drain(..).rev() {
                            send(id, Outcome::Written(written));
                        }
                    }
                }
            }
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl EventStore for Services {
    stubs! {
        get_write_result(GetWriteResultRequest) -> GetWriteResultResponse;
        count_events(CountEventsRequest) -> CountEventsResponse;
        get_dependents(GetDependentsRequest) -> GetDependentsResponse;
    }

    async fn save_events(
        &self,
        request: Request<SaveEventsRequest>,
    ) -> Result<Response<WriteResult>, Status> {
        self.0.unary_saves.fetch_add(1, Ordering::SeqCst);
        let save = request.into_inner();
        match self.0.reply(&save) {
            Reply::Write | Reply::WriteTwice | Reply::Collect(_) => {
                Ok(Response::new(self.0.store.write(&save.idempotency_key)))
            }
            Reply::WriteAndBreak => {
                self.0.store.write(&save.idempotency_key);
                Err(Status::unavailable("broken by the test"))
            }
            Reply::Refuse(error) => Err(error.into()),
            Reply::Silence => std::future::pending().await,
        }
    }

    type SaveEventsStreamStream =
        Pin<Box<dyn Stream<Item = Result<SaveEventsStreamResponse, Status>> + Send>>;

    async fn save_events_stream(
        &self,
        request: Request<Streaming<SaveEventsStreamRequest>>,
    ) -> Result<Response<Self::SaveEventsStreamStream>, Status> {
        self.0.streams.fetch_add(1, Ordering::SeqCst);
        if let Some(refusal) = self.0.stream_refusal.lock().clone() {
            return Err(refusal.into());
        }
        let (sender, receiver) = mpsc::unbounded_channel();
        let state = self.0.clone();
        tokio::spawn(async move {
            if let Err(status) = state.serve(request.into_inner(), &sender).await {
                let _ = sender.send(Err(status));
            }
        });
        Ok(Response::new(UnboundedReceiverStream::new(receiver).boxed()))
    }

    async fn get_events(
        &self,
        request: Request<GetEventsRequest>,
    ) -> Result<Response<GetEventsResponse>, Status> {
        Ok(Response::new(self.0.reads.answer(request.into_inner())?))
    }

    type ReadEventsStream = BoxStream<'static, Result<ReadEventsResponse, Status>>;

    async fn read_events(
        &self,
        request: Request<ReadEventsRequest>,
    ) -> Result<Response<Self::ReadEventsStream>, Status> {
        let steps = self.0.streamed_reads.answer(request.into_inner());
        Ok(Response::new(scripted::play(steps, self.0.steps_taken.clone())))
    }

    async fn get_latest_by_criteria(
        &self,
        request: Request<GetLatestByCriteriaRequest>,
    ) -> Result<Response<GetLatestByCriteriaResponse>, Status> {
        Ok(Response::new(self.0.latest.answer(request.into_inner())?))
    }

    async fn get_write_context(
        &self,
        request: Request<GetWriteContextRequest>,
    ) -> Result<Response<GetWriteContextResponse>, Status> {
        Ok(Response::new(self.0.write_contexts.answer(request.into_inner())?))
    }

    async fn get_tracking(
        &self,
        request: Request<GetTrackingRequest>,
    ) -> Result<Response<GetTrackingResponse>, Status> {
        Ok(Response::new(self.0.tracking.answer(request.into_inner())?))
    }

    async fn explain_query(
        &self,
        request: Request<ExplainQueryRequest>,
    ) -> Result<Response<ExplainQueryResponse>, Status> {
        Ok(Response::new(self.0.explained.answer(request.into_inner())?))
    }

    async fn ping(&self, request: Request<PingRequest>) -> Result<Response<PingResponse>, Status> {
        Ok(Response::new(PingResponse { payload: request.into_inner().payload }))
    }

    async fn get_server_info(
        &self,
        _request: Request<GetServerInfoRequest>,
    ) -> Result<Response<GetServerInfoResponse>, Status> {
        let limits = Some(Limits { max_event_bytes: 1 << 20, ..Default::default() });
        // As a node of an earlier release: it has no identity beside its cluster id, and checks none.
        let cluster_id = self.0.info.lock().as_ref().map(|info| info.cluster_id.clone()).unwrap_or_default();
        Ok(Response::new(GetServerInfoResponse {
            engine: "mock".to_owned(),
            limits,
            cluster_id,
            ..Default::default()
        }))
    }
}

#[tonic::async_trait]
impl Boundaries for Services {
    stubs! {
        change_boundary(ChangeBoundaryRequest) -> ChangeBoundaryResponse;
        get_boundary(GetBoundaryRequest) -> GetBoundaryResponse;
        delete_boundary(DeleteBoundaryRequest) -> DeleteBoundaryResponse;
        set_quota(SetQuotaRequest) -> SetQuotaResponse;
        retry_boundary(RetryBoundaryRequest) -> RetryBoundaryResponse;
        list_holds(ListHoldsRequest) -> ListHoldsResponse;
    }

    async fn create_boundary(
        &self,
        request: Request<CreateBoundaryRequest>,
    ) -> Result<Response<CreateBoundaryResponse>, Status> {
        let definition = request.into_inner().definition.unwrap_or_default();
        if definition.name == "taken" {
            return Err(ApiError::BoundaryExists { boundary: definition.name }.into());
        }
        let boundary = Boundary { definition: Some(definition), ..Default::default() };
        Ok(Response::new(CreateBoundaryResponse { boundary: Some(boundary) }))
    }

    async fn list_boundaries(
        &self,
        _request: Request<ListBoundariesRequest>,
    ) -> Result<Response<ListBoundariesResponse>, Status> {
        let boundaries = vec![Boundary { incarnation: 7, ..Default::default() }];
        Ok(Response::new(ListBoundariesResponse { boundaries, ..Default::default() }))
    }
}

#[tonic::async_trait]
impl Indexes for Services {
    async fn create_index(
        &self,
        request: Request<CreateIndexRequest>,
    ) -> Result<Response<CreateIndexResponse>, Status> {
        Ok(Response::new(self.0.created_indexes.answer(request.into_inner())?))
    }

    async fn drop_index(
        &self,
        request: Request<DropIndexRequest>,
    ) -> Result<Response<DropIndexResponse>, Status> {
        Ok(Response::new(self.0.dropped_indexes.answer(request.into_inner())?))
    }

    async fn get_index(
        &self,
        request: Request<GetIndexRequest>,
    ) -> Result<Response<GetIndexResponse>, Status> {
        Ok(Response::new(self.0.indexes.answer(request.into_inner())?))
    }

    async fn list_indexes(
        &self,
        request: Request<ListIndexesRequest>,
    ) -> Result<Response<ListIndexesResponse>, Status> {
        Ok(Response::new(self.0.index_lists.answer(request.into_inner())?))
    }
}

#[tonic::async_trait]
impl Cluster for Services {
    stubs! {
        get_node_state(GetNodeStateRequest) -> GetNodeStateResponse;
        get_activity(GetActivityRequest) -> GetActivityResponse;
        scrub(ScrubRequest) -> ScrubResponse;
        drain(DrainRequest) -> DrainResponse;
        list_connections(ListConnectionsRequest) -> ListConnectionsResponse;
        get_diagnostics(GetDiagnosticsRequest) -> GetDiagnosticsResponse;
        start_archive(StartArchiveRequest) -> StartArchiveResponse;
        stop_archive(StopArchiveRequest) -> StopArchiveResponse;
        flush_archive(FlushArchiveRequest) -> FlushArchiveResponse;
        scrub_archive(ScrubArchiveRequest) -> ScrubArchiveResponse;
        repair_archive(RepairArchiveRequest) -> RepairArchiveResponse;
    }

    async fn get_cluster_info(
        &self,
        _request: Request<GetClusterInfoRequest>,
    ) -> Result<Response<GetClusterInfoResponse>, Status> {
        let info = self.0.info.lock().clone();
        info.map(Response::new).ok_or_else(|| ApiError::Recovering.into())
    }

    async fn compare_replicas(
        &self,
        request: Request<CompareReplicasRequest>,
    ) -> Result<Response<CompareReplicasResponse>, Status> {
        let equal = request.into_inner().timeout_ms == 1_500;
        Ok(Response::new(CompareReplicasResponse { equal, replicas: Vec::new() }))
    }

    async fn change_members(
        &self,
        request: Request<ChangeMembersRequest>,
    ) -> Result<Response<ChangeMembersResponse>, Status> {
        if request.get_ref().change == Some(change_members_request::Change::Transfer(Default::default())) {
            return Ok(Response::new(ChangeMembersResponse::default()));
        }
        Err(ApiError::MembersUnchanged { why: "these nodes are not real".to_owned() }.into())
    }
}
