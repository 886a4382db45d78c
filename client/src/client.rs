//! The [`Client`]: connects, and retries each call on one node after another.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidemark_proto::encoded::{self, Call, Unary};
use tidemark_proto::{ApiError, ClusterIdentity, TraceContext, v1};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};
use tokio_util::task::AbortOnDropHandle;
use tonic::{Request, Response, Status};

use crate::builder::ClientBuilder;
use crate::credentials::Credentials;
use crate::error::Error;
use crate::facts::states::States;
use crate::index_advice::Explained;
use crate::multiplexed::no_answer;
use crate::node::{Node, attempt, within};
use crate::options::{Discovery, Options};
use crate::retry::{Attempts, Failure, timeout_for, upload_time};
use crate::spans::ContextSource;
use crate::topology::Topology;
use crate::turns::Turns;

/// Extra time for the answer of a replica comparison to arrive.
const COMPARE_GRACE: Duration = Duration::from_secs(5);

/// Bounds a transfer that may outlast its call. A standstill ends it much earlier, with its connection.
const TRANSFER_GRACE: Duration = Duration::from_secs(3_600);

/// A client of one cluster. Clones are cheap and share connections, streams and what is known of the cluster.
///
/// Dropping the future of a call abandons the call; an abandoned save may still be written.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
}

struct Inner {
    options: Options,
    topology: Arc<Topology>,
    in_flight: Semaphore,
    turns: Turns,
    states: States,
    explained: Explained,
    trace_context: Option<ContextSource>,
    outlasts_timeout: bool,
    _refresher: AbortOnDropHandle<()>,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("node", &self.current_address()).finish_non_exhaustive()
    }
}

impl Client {
    /// Waits until a node answers, at most for [`Options::request_timeout`].
    ///
    /// # Errors
    /// Bad options, or [`Error::Unavailable`] if no node answered.
    pub async fn connect(options: Options) -> Result<Self, Error> {
        ClientBuilder::new(options).connect().await
    }

    /// Creates a client that connects on its first call. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// Bad options.
    pub fn connect_lazy(options: Options) -> Result<Self, Error> {
        ClientBuilder::new(options).connect_lazy()
    }

    pub(crate) fn new(
        mut options: Options,
        trace_context: Option<ContextSource>,
        outlasts_timeout: bool,
    ) -> Result<Self, Error> {
        if options.credentials.as_ref().is_some_and(Credentials::is_of_one_node) {
            options.discovery = Discovery::GivenOnly;
        }
        let topology = Topology::new(options.clone(), options.cluster_identity)?;
        let _refresher =
            AbortOnDropHandle::new(tokio::spawn(Topology::keep_fresh(Arc::downgrade(&topology))));
        let in_flight = Semaphore::new(options.max_in_flight.clamp(1, Semaphore::MAX_PERMITS));
        Ok(Self {
            inner: Arc::new(Inner {
                options,
                topology,
                in_flight,
                turns: Turns::default(),
                states: States::default(),
                explained: Explained::default(),
                trace_context,
                outlasts_timeout,
                _refresher,
            }),
        })
    }

    /// `host:port` of the node that the next call is sent to: the leader's, when it is known.
    pub fn current_address(&self) -> String {
        self.inner.topology.preferred().address().to_owned()
    }

    /// [`Options::request_timeout`].
    pub fn request_timeout(&self) -> Duration {
        self.options().request_timeout
    }

    /// The cluster that this client talks to; absent until a node has answered.
    pub fn cluster_identity(&self) -> Option<ClusterIdentity> {
        self.inner.topology.preferred().pin().identity()
    }

    /// Returns the state of every member, as one node sees it.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn cluster_info(&self) -> Result<v1::GetClusterInfoResponse, Error> {
        self.call(&v1::GetClusterInfoRequest {}).await
    }

    /// Compares the digests of all replicas at one log entry. The members have `timeout` to compute them.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn compare_replicas(&self, timeout: Duration) -> Result<v1::CompareReplicasResponse, Error> {
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1);
        let timeouts = Timeouts { call: timeout + COMPARE_GRACE, attempt: timeout + COMPARE_GRACE };
        let request = v1::CompareReplicasRequest { timeout_ms };
        self.call_within(timeouts, &request).await
    }

    /// Asks every member to replace its files, so that removed data leaves them. Returns the id of the scrub, which is finished
    /// when `scrub_finished` of [`cluster_info`](Self::cluster_info) has reached it.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn scrub(&self) -> Result<u64, Error> {
        Ok(self.call(&v1::ScrubRequest::default()).await?.scrub_id)
    }

    /// As [`scrub`](Self::scrub), and every member copies all its rows. That also compresses old files.
    ///
    /// # Errors
    /// As [`scrub`](Self::scrub), or the cluster is below feature level 29.
    pub async fn scrub_fully(&self) -> Result<u64, Error> {
        Ok(self.call(&v1::ScrubRequest { full: true }).await?.scrub_id)
    }

    /// Adds, promotes, removes or replaces a member of the cluster, or hands leadership over. A repeated change does no
    /// harm.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::MembersUnchanged`](tidemark_proto::ApiError::MembersUnchanged)
    /// says why the change was refused.
    pub async fn change_members(
        &self,
        change: v1::change_members_request::Change,
    ) -> Result<v1::ChangeMembersResponse, Error> {
        let request = v1::ChangeMembersRequest { change: Some(change) };
        let changed = self.call(&request).await?;
        // A removed member may be stopped at once, and be the last one that this client knew.
        self.topology().refresh().await;
        Ok(changed)
    }

    /// Sends the payload to a node and returns the node's echo.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn ping(&self, payload: impl Into<Bytes>) -> Result<Bytes, Error> {
        let request = v1::PingRequest { payload: payload.into() };
        let answer = self.call(&request).await?;
        Ok(answer.payload)
    }

    /// Version, identity and limits of the node that answers.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn server_info(&self) -> Result<v1::GetServerInfoResponse, Error> {
        let request = v1::GetServerInfoRequest {};
        self.call(&request).await
    }

    /// For `tidemark-eventsourcing`.
    #[doc(hidden)]
    pub fn options(&self) -> &Options {
        &self.inner.options
    }

    pub(crate) fn topology(&self) -> &Topology {
        &self.inner.topology
    }

    pub(crate) fn timeouts(&self) -> Timeouts {
        let options = self.options();
        Timeouts { call: options.request_timeout, attempt: options.attempt_timeout }
    }

    /// The attempts of a call that may take `timeout` from now.
    pub(crate) fn attempts(&self, timeout: Duration) -> Attempts {
        self.attempts_until(Instant::now() + timeout)
    }

    pub(crate) fn attempts_until(&self, deadline: Instant) -> Attempts {
        let Options { credentials, tls, .. } = self.options();
        let has_certificate = tls.as_ref().is_some_and(|tls| tls.identity.is_some());
        Attempts::until(deadline)
            .renewing(has_certificate || credentials.as_ref().is_some_and(Credentials::can_change))
    }

    /// By how much an attempt that sends this many bytes may outlast its deadline. A small request may wait behind an upload.
    pub(crate) fn upload_grace(&self, node: &Node, bytes: usize) -> Duration {
        upload_time(bytes + node.upload_bytes()).min(self.transfer_grace())
    }

    /// By how much a transfer that moves may outlast the timeout of its call.
    fn transfer_grace(&self) -> Duration {
        if self.inner.outlasts_timeout { TRANSFER_GRACE } else { Duration::ZERO }
    }

    pub(crate) fn explained(&self) -> &Explained {
        &self.inner.explained
    }

    pub(crate) fn trace_context(&self) -> Option<TraceContext> {
        self.inner.trace_context.as_ref().and_then(|current| current.0())
    }

    /// For `tidemark-eventsourcing`.
    #[doc(hidden)]
    pub fn states(&self) -> &States {
        &self.inner.states
    }

    pub(crate) fn turns(&self) -> &Turns {
        &self.inner.turns
    }

    /// Waits for room among the saves in flight.
    pub(crate) async fn admit(&self, deadline: Instant) -> Option<tokio::sync::SemaphorePermit<'_>> {
        // Without a timer while there is room.
        if let Ok(permit) = self.inner.in_flight.try_acquire() {
            return Some(permit);
        }
        timeout_at(deadline, self.inner.in_flight.acquire()).await.ok()?.ok()
    }

    /// One call that may be repeated freely, on one node after the other.
    pub(crate) fn call<M: Unary>(&self, message: &M) -> impl Future<Output = Result<M::Response, Error>> {
        self.call_within(self.timeouts(), message)
    }

    /// As [`call`](Self::call), with other timeouts than those of the options.
    pub(crate) async fn call_within<M: Unary>(
        &self,
        timeouts: Timeouts,
        message: &M,
    ) -> Result<M::Response, Error> {
        self.repeat(&mut self.attempts(timeouts.call), timeouts.attempt, message).await
    }

    /// As [`call`](Self::call), for a removal: what is missing after an attempt without an answer has been removed by it.
    pub(crate) async fn remove<M: Unary>(&self, message: &M) -> Result<M::Response, Error> {
        let timeouts = self.timeouts();
        let mut attempts = self.attempts(timeouts.call);
        match self.repeat(&mut attempts, timeouts.attempt, message).await {
            Err(Error::Api(ApiError::NotFound { .. })) if attempts.may_have_been_done() => {
                Ok(Default::default())
            }
            removed => removed,
        }
    }

    /// As [`call`](Self::call), for a caller who wants to know of the attempts.
    pub(crate) async fn repeat<M: Unary>(
        &self,
        attempts: &mut Attempts,
        attempt_timeout: Duration,
        message: &M,
    ) -> Result<M::Response, Error> {
        let response = Mutex::new(None);
        let decode = |encoded| {
            *response.lock() = Some(M::response(encoded)?);
            Ok(())
        };
        self.repeat_encoded(attempts, attempt_timeout, (&message.to_call(), message.encoded_len()), &decode)
            .await?;
        Ok(response.into_inner().expect("the last attempt has decoded its response"))
    }

    /// The part of [`repeat`](Self::repeat) that is compiled once. A response that `decode` refuses counts as lost.
    fn repeat_encoded<'a>(
        &'a self,
        attempts: &'a mut Attempts,
        attempt_timeout: Duration,
        (call, bytes): (&'a Call, usize),
        decode: &'a (dyn Fn(Bytes) -> Result<(), Status> + Sync),
    ) -> BoxFuture<'a, Result<(), Error>> {
        let limit = self.options().max_message_bytes;
        let attempt_timeout =
            timeout_for(bytes, self.inner.topology.preferred().upload_bytes(), attempt_timeout);
        Box::pin(self.repeat_on_nodes(attempts, attempt_timeout, move |node, until| {
            let grace = self.upload_grace(&node, bytes);
            attempt(until + grace, move |timeout| async move {
                let channel = node.channel();
                let _upload = channel.uploading(bytes);
                // Without a timeout the node takes its own, which begins when the request has arrived.
                let request =
                    if grace.is_zero() { within(timeout, call.clone()) } else { Request::new(call.clone()) };
                let response = encoded::send(channel, request, limit).await?;
                decode(response.into_inner()).map(Response::new)
            })
        }))
    }

    /// Makes `attempt` on one node after the other, each time with a deadline.
    pub(crate) async fn repeat_on_nodes<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        attempts: &mut Attempts,
        attempt_timeout: Duration,
        attempt: impl Fn(Arc<Node>, Instant) -> F,
    ) -> Result<T, Error> {
        while let Some(until) = attempts.next_deadline(attempt_timeout) {
            let node = self.topology().preferred();
            // A response that is arriving may outlast its attempt, but not its call.
            let limit = attempts.deadline() + self.transfer_grace();
            let attempted = timeout_at(limit, attempt(Arc::clone(&node), until)).await;
            match attempted.unwrap_or_else(|_elapsed| Err(Failure::Lost(no_answer()))) {
                Ok(answer) => {
                    node.succeeded();
                    return Ok(answer);
                }
                Err(failure) => {
                    if attempts.is_time_left() {
                        self.topology().learn_from(&node, &failure);
                    }
                    attempts.pause_after(failure).await?;
                }
            }
        }
        Err(attempts.out_of_time())
    }
}

/// How long a call and each of its attempts may take.
#[derive(Clone, Copy)]
pub(crate) struct Timeouts {
    pub(crate) call: Duration,
    pub(crate) attempt: Duration,
}
