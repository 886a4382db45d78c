//! The [`Client`]: connects, saves, and retries each call on one node after another.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use prost::Message;
use tidemark_proto::v1;
use tidemark_proto::v1::cluster_client::ClusterClient;
use tidemark_proto::v1::event_store_client::EventStoreClient;
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::{Request, Response, Status};

use crate::channel::Channel;
use crate::credentials::Credentials;
use crate::error::Error;
use crate::node::{Node, attempt, within};
use crate::options::{Discovery, Options};
use crate::retry::{Attempts, Failure};
use crate::topology::{Refreshed, Topology};
use crate::types::SaveRequest;

/// Extra time for the answer of a replica comparison to arrive.
const COMPARE_GRACE: Duration = Duration::from_secs(5);
/// The pause between two attempts to find a node while connecting.
const CONNECT_PAUSE: Duration = Duration::from_millis(100);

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
    refresher: Option<AbortHandle>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        if let Some(refresher) = &self.refresher {
            refresher.abort();
        }
    }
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
        let deadline = Instant::now() + options.request_timeout;
        let client = Self::connect_lazy(options)?;
        let mut last = None;
        let reached = timeout_at(deadline, async {
            while let Refreshed::Unreachable(error) = client.inner.topology.refresh().await {
                last = Some(error);
                sleep(CONNECT_PAUSE).await;
            }
        });
        if reached.await.is_err() { Err(Error::Unavailable { last }) } else { Ok(client) }
    }

    /// Creates a client that connects on its first call. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// Bad options.
    pub fn connect_lazy(mut options: Options) -> Result<Self, Error> {
        if options.credentials.as_ref().is_some_and(Credentials::is_of_one_node) {
            options.discovery = Discovery::GivenOnly;
        }
        let topology = Arc::new(Topology::new(options.clone())?);
        let refresher = match options.discovery {
            Discovery::Members => {
                Some(tokio::spawn(Topology::keep_fresh(Arc::downgrade(&topology))).abort_handle())
            }
            Discovery::GivenOnly => None,
        };
        let in_flight = Semaphore::new(options.max_in_flight.clamp(1, Semaphore::MAX_PERMITS));
        Ok(Self { inner: Arc::new(Inner { options, topology, in_flight, refresher }) })
    }

    /// `host:port` of the node that the next call is sent to: the leader's, when it is known.
    pub fn current_address(&self) -> String {
        self.inner.topology.preferred().address().to_owned()
    }

    /// Appends events, all or none. Retries with the same idempotency key until the timeout, whenever a retry is safe.
    ///
    /// # Errors
    /// [`Error::Api`] if a node refused the save permanently, [`Error::Unavailable`] if it was not written in time, and
    /// [`Error::OutcomeUnknown`] if it may have been.
    pub async fn save(&self, request: SaveRequest) -> Result<v1::WriteResult, Error> {
        let inner = &*self.inner;
        let deadline = Instant::now() + request.timeout.unwrap_or(inner.options.request_timeout);
        let mut message = request.message;
        if message.idempotency_key.is_empty() {
            message.idempotency_key = new_key();
        }
        let save = Bytes::from(message.encode_to_vec());

        let mut attempts = self.attempts_until(deadline);
        let Some(_permit) = inner.admit(deadline).await else { return Err(attempts.out_of_time()) };
        while let Some(until) = attempts.next_deadline(inner.options.attempt_timeout) {
            let node = inner.topology.preferred();
            match node.save(&message, &save, until).await {
                Ok(written) => {
                    node.succeeded();
                    return Ok(written);
                }
                Err(failure) => {
                    // A short timeout of the caller does not count against the node.
                    if attempts.is_time_left() {
                        inner.topology.learn_from(&node, &failure);
                    }
                    match attempts.pause_after(failure).await {
                        // A caller that is refused now cannot learn what became of an earlier attempt.
                        Err(error) if error.is_about_caller() && attempts.may_have_been_done() => break,
                        paused => paused?,
                    }
                }
            }
        }
        Err(attempts.save_out_of_time(message.idempotency_key))
    }

    /// Returns the state of every member, as one node sees it.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn cluster_info(&self) -> Result<v1::GetClusterInfoResponse, Error> {
        self.call(self.timeouts(), &v1::GetClusterInfoRequest {}, |channel, request| async move {
            ClusterClient::new(channel).get_cluster_info(request).await
        })
        .await
    }

    /// Compares the digests of all replicas at one log entry. The members have `timeout` to compute them.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn compare_replicas(&self, timeout: Duration) -> Result<v1::CompareReplicasResponse, Error> {
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1);
        let timeouts = Timeouts { call: timeout + COMPARE_GRACE, attempt: timeout + COMPARE_GRACE };
        let request = v1::CompareReplicasRequest { timeout_ms };
        self.call(timeouts, &request, |channel, request| async move {
            ClusterClient::new(channel).compare_replicas(request).await
        })
        .await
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
        let changed = self.call(self.timeouts(), &request, |channel, request| async move {
            ClusterClient::new(channel).change_members(request).await
        });
        let changed = changed.await?;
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
        let answer = self
            .event_store(request, |mut client, request| async move { client.ping(request).await })
            .await?;
        Ok(answer.payload)
    }

    /// Version, identity and limits of the node that answers.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn server_info(&self) -> Result<v1::GetServerInfoResponse, Error> {
        let request = v1::GetServerInfoRequest {};
        self.event_store(request, |mut client, request| async move { client.get_server_info(request).await })
            .await
    }

    pub(crate) async fn event_store<M, T, F>(
        &self,
        request: M,
        call: impl Fn(EventStoreClient<Channel>, Request<M>) -> F,
    ) -> Result<T, Error>
    where
        M: Clone,
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let limit = self.inner.options.max_message_bytes;
        self.call(self.timeouts(), &request, |channel, request| {
            call(EventStoreClient::new(channel).max_decoding_message_size(limit), request)
        })
        .await
    }

    pub(crate) fn options(&self) -> &Options {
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

    fn attempts_until(&self, deadline: Instant) -> Attempts {
        Attempts::until(deadline)
            .renewing(self.options().credentials.as_ref().is_some_and(Credentials::can_change))
    }

    /// One call that may be repeated freely, on one node after the other.
    pub(crate) async fn call<M, T, F>(
        &self,
        timeouts: Timeouts,
        message: &M,
        call: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<T, Error>
    where
        M: Clone,
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut attempts = self.attempts(timeouts.call);
        self.repeat(&mut attempts, timeouts.attempt, message, call).await
    }

    /// As [`call`](Self::call), for a caller who wants to know of the attempts.
    pub(crate) async fn repeat<M, T, F>(
        &self,
        attempts: &mut Attempts,
        attempt_timeout: Duration,
        message: &M,
        call: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<T, Error>
    where
        M: Clone,
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let call = &call;
        self.repeat_on_nodes(attempts, attempt_timeout, |node, until| {
            attempt(until, move |timeout| call(node.channel(), within(timeout, message.clone())))
        })
        .await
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
            match attempt(Arc::clone(&node), until).await {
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

impl Inner {
    async fn admit(&self, deadline: Instant) -> Option<tokio::sync::SemaphorePermit<'_>> {
        // Without a timer while there is room.
        if let Ok(permit) = self.in_flight.try_acquire() {
            return Some(permit);
        }
        timeout_at(deadline, self.in_flight.acquire()).await.ok()?.ok()
    }
}

/// A UUID of version 7: nodes find the keys of one time faster than others. Its random part comes from the thread's generator,
/// for the system's would cost a system call for each save.
fn new_key() -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let millis = u64::try_from(now.as_millis()).unwrap_or_default();
    uuid::Builder::from_unix_timestamp_millis(millis, &rand::random()).into_uuid().to_string()
}
