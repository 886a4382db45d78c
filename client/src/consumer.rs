//! A consumer of a group that survives its node.
//!
//! A task of its own keeps a stream open and hands the answers out, so that settlements are confirmed whether or not the
//! application asks for the next event meanwhile.

use std::sync::Arc;
use std::time::Duration;

use tidemark_proto::v1::consume_response::Item;
use tidemark_proto::v1::groups_client::GroupsClient;
use tidemark_proto::{ApiError, v1};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};
use tonic::{Code, Streaming};

use crate::client::Client;
use crate::consume_stream::ConsumeStream;
use crate::delivery::Delivery;
use crate::error::Error;
use crate::inbox::Inbox;
use crate::node::{Node, attempt, failure_of};
use crate::retry::{Attempts, Failure};
use crate::save_stream::no_answer;

/// A node gives a sign of life every ten seconds; a stream that was silent for three times as long is given up.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Takes events of a consumer group, to be settled one by one. Made by [`Client::consume`]. Whoever only wants to handle
/// events is better served by a [`Worker`](crate::Worker).
///
/// # Credit
/// A node sends as many events as the consumer has credit for. Each event that [`next`](Self::next) returns uses one
/// up, and settling it gives none back: [`add_credit`](Self::add_credit) does. At most 10,000 at a time; more is cut
/// off.
///
/// # Broken streams
/// When its node dies, stops or is cut off, the consumer goes on at another one. Whatever was not settled by then comes
/// again, to this consumer or another, and a [`Delivery`] from before cannot be settled any more.
///
/// Dropping the consumer gives back what it has.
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
    /// Joins the consumers of a group, or with an empty name gets every event that is still to come for itself alone.
    /// Nothing is sent before the first event is asked for.
    ///
    /// Without a group nobody remembers what a consumer has had: at another node it goes on behind the last event that it
    /// took, and before it has taken one, at `after_position` or with what is still to come.
    pub fn consume(&self, open: v1::ConsumeOpen) -> Consumer {
        let inbox = Arc::new(Inbox::new(open.credit));
        Consumer { client: self.clone(), open, inbox, running: None }
    }
}

impl Consumer {
    /// The next event, as soon as there is one. Waits for ever without credit. Dropping the future loses nothing, and
    /// after an error another call tries again.
    ///
    /// # Errors
    /// [`Error::Api`] if a node refused the consumer for good or ended it, for example because the group was deleted;
    /// [`Error::Unavailable`] if no node took it over for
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

    /// So many more events may be sent.
    pub fn add_credit(&self, events: u32) {
        self.inbox.grant(events);
    }

    /// A node has taken the consumer on.
    pub(crate) fn was_started(&self) -> bool {
        self.inbox.was_started()
    }

    /// Gives back what it has, until the next event is asked for.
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
    /// Since something went wrong, unless it has gone well since.
    attempts: Option<Attempts>,
}

/// However a stream ends, also when its task is aborted, nobody waits for it any longer.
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
            let failure = self.receive(&node, timeouts.attempt).await;
            self.inbox.forget();
            tracing::debug!(address = node.address(), error = %failure.error(), "consumer stream ended");
            self.client.topology().learn_from(&node, &failure);
            // The time counts from when something was wrong: a stream may last for as long as it likes.
            let mut attempts =
                self.attempts.take().unwrap_or_else(|| Attempts::until(Instant::now() + timeouts.call));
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
    async fn receive(&mut self, node: &Arc<Node>, attempt_timeout: Duration) -> Failure {
        let (credit, taken) = self.inbox.start_anew();
        let mut open = v1::ConsumeOpen { credit, ..self.open.clone() };
        if open.group.is_empty() {
            open.after_position = taken.or(open.after_position);
        }
        if self.inbox.was_started() {
            // The group was there. If it is gone, somebody has deleted it, and it must not come back by itself.
            open.create = None;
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

    fn accept(&mut self, stream: &Arc<ConsumeStream>, item: Item) -> Result<(), Failure> {
        match item {
            Item::Started(started) => {
                self.inbox.started();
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
    let ended = || Failure::Lost(broken(Code::Unavailable, "the node ended the stream without a word"));
    match timeout(SILENCE_MAX, messages.message()).await {
        Ok(Ok(Some(message))) => message.item.ok_or_else(ended),
        Ok(Ok(None)) => Err(ended()),
        Ok(Err(status)) => Err(failure_of(&status)),
        Err(_elapsed) => Err(Failure::Lost(no_answer())),
    }
}

fn broken(code: Code, message: &str) -> ApiError {
    ApiError::Transport { code, message: message.to_owned() }
}
