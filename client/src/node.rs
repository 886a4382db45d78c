//! One node as a client sees it: its connection, its save stream, and whether it is worth trying.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidemark_proto::ApiError;
use tidemark_proto::v1::event_store_client::EventStoreClient;
use tidemark_proto::v1::{GetServerInfoRequest, Limits, SaveEventsRequest, WriteResult};
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Request, Response, Status};

use crate::channel::{Channel, Connector, bare};
use crate::error::Error;
use crate::limits;
use crate::retry::Failure;
use crate::save_stream::{SaveStream, no_answer};

/// After a failure a node is left alone for this long, twice as long after each further one.
const AVOID_FIRST: Duration = Duration::from_millis(250);
const AVOID_MAX: Duration = Duration::from_secs(10);

pub(crate) struct Node {
    address: String,
    channel: Channel,
    max_message_bytes: usize,
    stream: Mutex<Option<Arc<SaveStream>>>,
    /// The limits that the node last reported.
    limits: Mutex<Option<Limits>>,
    /// The node does not offer the stream.
    unary_only: AtomicBool,
    /// Failures since the last success; read on every success, hence outside the lock.
    failures: AtomicU32,
    avoid_until: Mutex<Option<Instant>>,
}

impl Node {
    /// Nothing is connected before the first call.
    pub(crate) fn new(address: &str, connector: &Connector) -> Result<Self, Error> {
        let channel = connector.channel(address)?;
        Ok(Self {
            address: bare(address).to_owned(),
            channel,
            max_message_bytes: connector.options.max_message_bytes,
            stream: Mutex::new(None),
            limits: Mutex::new(None),
            unary_only: AtomicBool::new(false),
            failures: AtomicU32::new(0),
            avoid_until: Mutex::new(None),
        })
    }

    /// `host:port`.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    pub(crate) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// One attempt to save, until the deadline of the attempt.
    pub(crate) async fn save(
        &self,
        save: &SaveEventsRequest,
        encoded: &Bytes,
        deadline: Instant,
    ) -> Result<WriteResult, Failure> {
        if encoded.len() > limits::UNCHECKED_BYTES_MAX {
            Box::pin(self.check_limits(save, deadline)).await?;
        }
        if !self.unary_only.load(Ordering::Relaxed) {
            let stream = self.stream();
            let answer = stream.save(encoded.clone(), deadline).await;
            if answer.is_ok() || !stream.is_unsupported() {
                return answer;
            }
            tracing::info!(address = %self.address, "the node offers no save stream, saving one by one");
            self.unary_only.store(true, Ordering::Relaxed);
        }
        self.save_alone(save, deadline).await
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
            Err(Failure::Refused(_)) => return Ok(()),
            Err(Failure::Lost(error) | Failure::NotSent(error)) => return Err(Failure::NotSent(error)),
        };
        *self.limits.lock() = Some(told);
        limits::check(save, &told).map_err(Failure::Refused)
    }

    async fn save_alone(&self, save: &SaveEventsRequest, deadline: Instant) -> Result<WriteResult, Failure> {
        let mut client = EventStoreClient::new(self.channel());
        attempt(deadline, |timeout| {
            let mut request = Request::new(save.clone());
            request.set_timeout(timeout);
            async move { client.save_events(request).await }
        })
        .await
    }

    fn stream(&self) -> Arc<SaveStream> {
        let mut current = self.stream.lock();
        if let Some(stream) = current.as_ref().filter(|stream| stream.is_open()) {
            return stream.clone();
        }
        let stream = Arc::new(SaveStream::open(self.channel(), self.max_message_bytes));
        *current = Some(stream.clone());
        stream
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

/// One unary call, until the deadline of the attempt. The node is told how long it has.
pub(crate) async fn attempt<T, F>(deadline: Instant, call: impl FnOnce(Duration) -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    let timeout = deadline.saturating_duration_since(Instant::now());
    match timeout_at(deadline, call(timeout)).await {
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
        message
            .push_str("; to receive larger answers, raise `max_message_bytes` in the options of the client");
    }
    if error.is_lost() { Failure::Lost(error) } else { Failure::Refused(error) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_is_avoided_for_longer_after_each_failure_and_trusted_after_a_success() {
        let connector = Connector::new(Default::default()).expect("it reads no files");
        let node = Node::new("127.0.0.1:1", &connector).expect("the address is good");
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
