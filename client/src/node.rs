//! One node as a client sees it: its connection, its streams, and whether it is worth trying.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidemark_proto::ApiError;
use tidemark_proto::encoded::{self, Unary};
use tidemark_proto::v1::event_store_client::EventStoreClient;
use tidemark_proto::v1::save_events_stream_response::Result as Outcome;
use tidemark_proto::v1::{
    GetServerInfoRequest, Limits, SaveEventsRequest, SaveEventsStreamResponse, WriteResult,
};
use tokio::time::Instant;
use tonic::{Code, Request, Response, Status};

use crate::channel::{Channel, Connector, bare};
use crate::connection::silence::unless_stalled;
use crate::error::Error;
use crate::limits;
use crate::multiplexed::{self, Encoded, Reopening, no_answer};
use crate::pin::Pin;
use crate::read_stream::{ReadStream, SmallRead};
use crate::retry::Failure;

/// After a failure a node is left alone for this long, twice as long after each further one.
const AVOID_FIRST: Duration = Duration::from_millis(250);
const AVOID_MAX: Duration = Duration::from_secs(10);

pub(crate) struct Node {
    address: String,
    channel: Channel,
    max_message_bytes: usize,
    saves: Reopening<SaveEventsStreamResponse>,
    pub(crate) reads: ReadStream,
    /// The limits that the node last reported.
    limits: Mutex<Option<Limits>>,
    /// Failures since the last success; read on every success, hence outside the lock.
    failures: AtomicU32,
    avoid_until: Mutex<Option<Instant>>,
    /// It has reported another cluster while the client's own was answering.
    pub(crate) is_stranger: AtomicBool,
}

impl multiplexed::Response for SaveEventsStreamResponse {
    const PATH: &str = "/tidemark.v1.EventStore/SaveEventsStream";

    type Output = WriteResult;

    fn into_parts(self) -> (u64, Option<Result<WriteResult, ApiError>>) {
        let outcome = self.result.map(|outcome| match outcome {
            Outcome::Written(written) => Ok(written),
            Outcome::Error(error) => Err(error.into()),
        });
        (self.request_id, outcome)
    }
}

impl Node {
    /// Nothing is connected before the first call.
    pub(crate) fn new(address: &str, connector: &Arc<Connector>, pin: &Arc<Pin>) -> Result<Self, Error> {
        let (channel, max_message_bytes) =
            (connector.channel(address, pin)?, connector.options.max_message_bytes);
        Ok(Self {
            address: bare(address).to_owned(),
            saves: Reopening::new(channel.clone(), max_message_bytes),
            reads: ReadStream::new(channel.clone(), max_message_bytes),
            channel,
            max_message_bytes,
            limits: Mutex::new(None),
            failures: AtomicU32::new(0),
            avoid_until: Mutex::new(None),
            is_stranger: AtomicBool::new(false),
        })
    }

    /// `host:port`.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    pub(crate) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    pub(crate) fn upload_bytes(&self) -> usize {
        self.channel.upload_bytes()
    }

    /// The cluster that calls to this node are meant for.
    pub(crate) fn pin(&self) -> &Arc<Pin> {
        self.channel.pin()
    }

    /// One attempt to save, until the deadline of the attempt. The node gets that time from when the save has arrived, and
    /// the client waits `grace` longer for the upload.
    pub(crate) async fn save(
        &self,
        save: &SaveEventsRequest,
        encoded: &Bytes,
        deadline: Instant,
        grace: Duration,
    ) -> Result<WriteResult, Failure> {
        if encoded.len() > limits::UNCHECKED_BYTES_MAX {
            Box::pin(self.check_limits(save, deadline)).await?;
        }
        let _upload = self.channel.uploading(encoded.len());
        match self.saves.call(Encoded::SaveOrPage(encoded.clone()), deadline, grace).await {
            Some(answer) => answer,
            None => self.call(save, deadline).await,
        }
    }

    /// One attempt to read a page, until the deadline of the attempt.
    pub(crate) async fn read<R: SmallRead>(
        &self,
        read: &R,
        deadline: Instant,
    ) -> Result<R::Response, Failure> {
        if let Some(answer) = self.reads.read(read, deadline).await {
            return answer;
        }
        self.call(read, deadline).await
    }

    /// One unary call. Its future is boxed, because the callers mostly use a stream instead.
    fn call<'a, M: Unary>(
        &'a self,
        message: &'a M,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<M::Response, Failure>> {
        Box::pin(attempt(deadline, move |timeout| async move {
            let request = within(timeout, message.to_call());
            let response = encoded::send(self.channel(), request, self.max_message_bytes).await?;
            M::response(response.into_inner()).map(Response::new)
        }))
    }

    /// Asks again before it refuses: the node may have been started with other limits.
    async fn check_limits(&self, save: &SaveEventsRequest, deadline: Instant) -> Result<(), Failure> {
        let known = *self.limits.lock();
        if known.is_some_and(|known| limits::check(save, &known).is_ok()) {
            return Ok(());
        }
        let mut client = EventStoreClient::new(self.channel());
        let told = match attempt(deadline, |_timeout| client.get_server_info(GetServerInfoRequest {})).await {
            Ok(info) => info.limits.unwrap_or_default(),
            Err(Failure::Refused(error)) if matches!(error, ApiError::OtherCluster { .. }) => {
                return Err(Failure::Refused(error));
            }
            Err(Failure::Refused(_)) => return Ok(()),
            Err(Failure::Lost(error) | Failure::NotSent(error)) => return Err(Failure::NotSent(error)),
        };
        *self.limits.lock() = Some(told);
        limits::check(save, &told).map_err(Failure::Refused)
    }

    pub(crate) fn succeeded(&self) {
        if self.failures.load(Ordering::Relaxed) != 0 {
            self.failures.store(0, Ordering::Relaxed);
            *self.avoid_until.lock() = None;
        }
    }

    /// Thousands of saves fail together when a connection breaks: while the node is avoided, that counts once.
    pub(crate) fn failed(&self) {
        let now = Instant::now();
        let mut avoid_until = self.avoid_until.lock();
        if avoid_until.is_some_and(|until| until > now) {
            return;
        }
        let failures = self.failures.fetch_add(1, Ordering::Relaxed);
        let pause = AVOID_FIRST.saturating_mul(1 << failures.min(10)).min(AVOID_MAX);
        *avoid_until = Some(now + pause);
    }

    /// The node failed so recently that others should be tried first.
    pub(crate) fn is_avoided(&self) -> bool {
        self.failures.load(Ordering::Relaxed) != 0
            && self.avoid_until.lock().is_some_and(|until| until > Instant::now())
    }
}

/// A request that tells the node how long it has.
pub(crate) fn within<M>(timeout: Duration, message: M) -> Request<M> {
    let mut request = Request::new(message);
    request.set_timeout(timeout);
    request
}

/// One unary call, until the deadline of the attempt, or longer while its response arrives. The node is told how long it has.
pub(crate) async fn attempt<T, F>(deadline: Instant, call: impl FnOnce(Duration) -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    let timeout = deadline.saturating_duration_since(Instant::now());
    match unless_stalled(deadline, timeout, call(timeout)).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(failure_of(&status)),
        Err(_elapsed) => Err(Failure::Lost(no_answer())),
    }
}

/// What a status says about the request that it answers.
pub(crate) fn failure_of(status: &Status) -> Failure {
    let mut error = ApiError::from(status);
    // tonic's status for a message above the limit of its receiver.
    if let ApiError::Transport { code: Code::OutOfRange, message } = &mut error {
        message.push_str(
            "; to receive larger responses, raise `max_message_bytes` in the options of the client",
        );
    }
    if error.is_lost() { Failure::Lost(error) } else { Failure::Refused(error) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_is_avoided_for_longer_after_each_failure_and_trusted_after_a_success() {
        let connector = Connector::new(Default::default()).expect("it reads no files");
        let node = Node::new("127.0.0.1:1", &connector, &Arc::default()).expect("the address is good");
        let mut pause = AVOID_FIRST;
        for _ in 0..8 {
            node.failed();
            node.failed();
            tokio::time::advance(pause - Duration::from_millis(1)).await;
            assert!(node.is_avoided());
            tokio::time::advance(Duration::from_millis(2)).await;
            assert!(!node.is_avoided());
            pause = (pause * 2).min(AVOID_MAX);
        }
        node.failed();
        node.succeeded();
        assert!(!node.is_avoided());
    }
}
