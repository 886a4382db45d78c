//! A consumer of a group that reconnects to another node when its node fails.
//!
//! A task of its own keeps a stream open and hands the answers out, so that settlements are confirmed whether or not the
//! application asks for the next event meanwhile.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tidemark_proto::v1::consume_response::Item;
use tidemark_proto::v1::groups_client::GroupsClient;
use tidemark_proto::v1::settle_request::Verdict;
use tidemark_proto::{ApiError, v1};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tonic::{Code, Streaming};

use crate::client::Client;
use crate::connection::silence::unless_stalled;
use crate::consume_stream::ConsumeStream;
use crate::delivery::Delivery;
use crate::error::Error;
use crate::inbox::Inbox;
use crate::multiplexed::no_answer;
use crate::node::{Node, attempt, failure_of};
use crate::retry::{Attempts, Failure};

/// A node sends a heartbeat every ten seconds; the consumer abandons a stream after three missed heartbeats.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A stream that has lasted this long has worked, even if it brought nothing.
const WORKED_AFTER: Duration = Duration::from_secs(1);

/// Receives the events of a consumer group; the application settles each one. Created by [`Client::consume`]. To simply
/// run a handler for each event, use a [`Worker`](crate::Worker).
///
/// # Credit
/// A node sends as many events as the consumer has credit for. Each event that [`next`](Self::next) returns uses one
/// credit. Settling does not restore it; call [`add_credit`](Self::add_credit). Credit is capped at 10,000.
///
/// # Broken streams
/// When its node dies, stops or is cut off, the consumer continues on another node. Unsettled events are redelivered,
/// to this consumer or another, and an earlier [`Delivery`] can no longer be settled.
///
/// # Stopping
/// Dropping the consumer returns its unsettled events to the group, and each of them has used up an attempt. An ordered group
/// holds them until they time out.
/// [`stop`](Self::stop) spares the events that the application has not seen.
///
/// ```no_run
/// # async fn bill(client: tidemark_client::Client) -> Result<(), Box<dyn std::error::Error>> {
/// use tidemark_client::v1;
///
/// let mut orders = client.consume(v1::ConsumeOpen {
///     boundary: "orders".into(),
///     group: "billing".into(),
///     credit: 10,
///     ..Default::default()
/// });
/// loop {
///     let order = orders.next().await?;
///     println!("{:?}, attempt {}", order.event.data, order.attempt);
///     order.ack().await?;
///     orders.add_credit(1);
/// }
/// # }
/// ```
#[must_use = "nothing is received before it is asked for"]
pub struct Consumer {
    client: Client,
    open: v1::ConsumeOpen,
    inbox: Arc<Inbox>,
    running: Option<AbortOnDrop>,
}

struct AbortOnDrop(AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl std::fmt::Debug for Consumer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Consumer").field("open", &self.open).finish_non_exhaustive()
    }
}

impl Client {
    /// Joins a consumer group. With an empty group name, the consumer receives every new event itself. The stream opens
    /// on the first call of [`Consumer::next`].
    ///
    /// Without a group the cluster stores no progress. On another node the consumer continues after the last event that
    /// it returned; if there is none yet, it starts at `after_position` or with new events.
    ///
    /// `worker_id` is ignored: a stream that has one gets deliveries without data, which only a [`Worker`](crate::Worker) answers.
    pub fn consume(&self, open: v1::ConsumeOpen) -> Consumer {
        self.open_consumer(v1::ConsumeOpen { worker_id: Default::default(), ..open })
    }

    pub(crate) fn open_consumer(&self, open: v1::ConsumeOpen) -> Consumer {
        let inbox = Arc::new(Inbox::new(open.credit));
        Consumer { client: self.clone(), open, inbox, running: None }
    }
}

impl Consumer {
    /// Waits for the next event; without credit it waits forever. Dropping the future loses nothing, and a call after
    /// an error tries again.
    ///
    /// # Errors
    /// [`Error::Api`] if a node refused the consumer permanently or ended it, for example because the group was
    /// deleted; [`Error::Unavailable`] if no node accepted it within
    /// [`Options::request_timeout`](crate::Options::request_timeout).
    pub async fn next(&mut self) -> Result<Delivery, Error> {
        if self.running.is_none() {
            let task = StreamTask {
                client: self.client.clone(),
                open: self.open.clone(),
                inbox: self.inbox.clone(),
                attempts: None,
            };
            self.running = Some(AbortOnDrop(tokio::spawn(task.run()).abort_handle()));
        }
        let taken = self.inbox.take().await;
        if taken.is_err() {
            self.running = None;
        }
        taken
    }

    /// Allows the node to send `events` more events.
    pub fn add_credit(&self, events: u32) {
        self.inbox.grant(events);
    }

    /// Ends the consumer, and [releases](Delivery::release) the events that [`next`](Self::next) has not returned yet.
    /// Settle the other events first.
    pub async fn stop(self) {
        if let Some(stream) = self.inbox.stream().filter(|stream| stream.is_ordered() && self.credit() > 0) {
            // Any release takes the credit away, so no event is in transit after its response. No delivery has this tag.
            stream.settle(v1::DeliveryTag::default(), Verdict::Release(v1::Release {})).await;
        }
        let untried = self.inbox.take_all();
        // An event whose release fails is delivered again all the same.
        join_all(untried.iter().map(Delivery::release)).await;
    }

    /// Whether it is connected to a group that has an order.
    pub(crate) fn is_ordered(&self) -> bool {
        self.inbox.stream().is_some_and(|stream| stream.is_ordered())
    }

    /// Whether a node has accepted the consumer.
    pub(crate) fn was_started(&self) -> bool {
        self.inbox.was_started()
    }

    /// Closes the stream, which returns the unsettled events. The next call of `next` opens a new one.
    pub(crate) fn close(&mut self) {
        self.running = None;
    }

    /// How many more events [`next`](Self::next) can return before more credit is added.
    pub fn credit(&self) -> u32 {
        self.inbox.credit()
    }
}

/// Keeps a stream open for a consumer.
struct StreamTask {
    client: Client,
    open: v1::ConsumeOpen,
    inbox: Arc<Inbox>,
    /// The attempts since the stream failed; none while it works.
    attempts: Option<Attempts>,
}

/// Releases the callers that wait on a stream when it ends, even if its task is aborted.
struct EndOnDrop(Arc<ConsumeStream>);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        self.0.end();
    }
}

impl StreamTask {
    async fn run(mut self) {
        let error = self.until_it_fails().await;
        self.inbox.fail(error);
    }

    async fn until_it_fails(&mut self) -> Error {
        let timeouts = self.client.timeouts();
        loop {
            let node = self.client.topology().preferred();
            let mut started_at = None;
            let failure = self.receive(&node, timeouts.attempt, &mut started_at).await;
            if started_at.is_some_and(|at| at.elapsed() >= WORKED_AFTER) {
                self.attempts = None;
            }
            self.inbox.forget();
            tracing::debug!(address = node.address(), error = %failure.error(), "consumer stream ended");
            self.client.topology().learn_from(&node, &failure);
            // The timeout counts from the first failure: a healthy stream has no time limit.
            let mut attempts = self.attempts.take().unwrap_or_else(|| self.client.attempts(timeouts.call));
            if let Err(error) = attempts.pause_after(failure).await {
                return error.into();
            }
            if !attempts.is_time_left() {
                return attempts.out_of_time();
            }
            self.attempts = Some(attempts);
        }
    }

    /// Receives from one node until that fails.
    async fn receive(
        &mut self,
        node: &Arc<Node>,
        attempt_timeout: Duration,
        started_at: &mut Option<Instant>,
    ) -> Failure {
        let (credit, taken) = self.inbox.start_anew();
        let mut open = v1::ConsumeOpen { credit, ..self.open.clone() };
        if open.group.is_empty() {
            open.after_position = taken.or(open.after_position);
        }
        if self.inbox.was_started() {
            // The group existed. If it is gone, a user deleted it, and a reconnect must not create it again.
            (open.create, open.change_query) = (None, false);
        }
        let (stream, requests) = ConsumeStream::new(open, self.inbox.clone());
        let ending = EndOnDrop(stream);
        let limit = self.client.options().max_message_bytes;
        let mut service = GroupsClient::new(node.channel()).max_decoding_message_size(limit);
        // The node is given no deadline: it would end the whole stream.
        let opened =
            attempt(
                Instant::now() + attempt_timeout,
                |_timeout| async move { service.consume(requests).await },
            );
        let mut messages = match opened.await {
            Ok(messages) => messages,
            Err(failure) => return failure,
        };
        loop {
            match next(&mut messages).await {
                Ok(item) => {
                    node.succeeded();
                    started_at.get_or_insert_with(Instant::now);
                    if let Err(failure) = self.accept(&ending.0, item) {
                        return failure;
                    }
                }
                // A lease is lost with its leader, and the next one has another.
                Err(Failure::Refused(error @ ApiError::LeaseLost)) => return Failure::Lost(error),
                Err(failure) => return failure,
            }
        }
    }

    /// Only the first stream has a definition, so there is at most one warning.
    fn warn_of_difference(&self, started: &v1::ConsumeStarted) {
        let v1::ConsumeOpen { boundary, group, .. } = &self.open;
        if !started.difference().is_empty() && !self.inbox.was_started() {
            tracing::warn!(boundary, group, "{}", started.difference());
        }
    }

    fn accept(&mut self, stream: &Arc<ConsumeStream>, item: Item) -> Result<(), Failure> {
        match item {
            Item::Started(started) => {
                self.warn_of_difference(&started);
                self.inbox.started(stream);
                stream.start(started);
                return Ok(());
            }
            Item::Deliveries(batch) => {
                let deliveries = batch.deliveries.into_iter();
                let deliveries = deliveries.map(|delivery| Delivery::new(stream, delivery)).collect();
                self.inbox.put(deliveries).map_err(|_too_many| {
                    Failure::Lost(broken(Code::Internal, "the node sent more events than it was asked for"))
                })?;
            }
            Item::Settled(response) => stream.answer(response),
            Item::Heartbeat(v1::ConsumeHeartbeat {}) => {}
        }
        self.attempts = None;
        Ok(())
    }
}

async fn next(messages: &mut Streaming<v1::ConsumeResponse>) -> Result<Item, Failure> {
    let ended =
        || Failure::Lost(broken(Code::Unavailable, "the node closed the stream without giving a reason"));
    match unless_stalled(Instant::now() + SILENCE_MAX, SILENCE_MAX, messages.message()).await {
        Ok(Ok(Some(message))) => message.item.ok_or_else(ended),
        Ok(Ok(None)) => Err(ended()),
        Ok(Err(status)) => Err(failure_of(&status)),
        Err(_elapsed) => Err(Failure::Lost(no_answer())),
    }
}

fn broken(code: Code, message: &str) -> ApiError {
    ApiError::Transport { code, message: message.to_owned() }
}
