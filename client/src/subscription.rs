//! A subscription that continues on another node when its node fails.
//!
//! Every message carries the position up to which the node has sent everything. When the stream breaks, the
//! subscription continues after that position, so it skips nothing. Events repeat only if the application restarts from
//! an earlier position.

use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use futures::stream::try_unfold;
use tidemark_proto::v1::catch_up_subscribe_to_events_response::Item;
use tidemark_proto::v1::subscriptions_client::SubscriptionsClient;
use tidemark_proto::{ApiError, INCARNATION_KEY, PREVIOUS_EPOCH_KEY, v1};
use tokio::time::Instant;
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Request, Streaming};

use crate::client::Client;
use crate::connection::silence::unless_stalled;
use crate::context::order;
use crate::error::Error;
use crate::multiplexed::no_answer;
use crate::node::{Node, attempt, failure_of};
use crate::pages::all_pages;
use crate::pin::Pin;
use crate::retry::{Attempts, Failure};

/// The default interval between a node's heartbeats.
const HEARTBEAT: Duration = Duration::from_secs(5);

/// The subscription abandons a stream after this many missed heartbeats.
const SILENT_HEARTBEATS: u32 = 3;

/// The minimum time to read messages that arrived while the application was not polling.
const TAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// An item of a [`Subscription`].
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "nearly all of them are events, which a box would make slower")]
#[non_exhaustive]
pub enum Received {
    /// The next event.
    Event(v1::Event),
    /// The subscriber has received every event up to the node's latest read; new events follow as they happen. Sent
    /// again each time a lagging subscription catches up.
    CaughtUp {
        /// Everything up to here was received, or does not match.
        position: v1::Position,
        /// The time of that read by the replicated clock, milliseconds since 1970.
        clock_ms: u64,
    },
    /// Nothing happened for a while.
    Heartbeat {
        /// Everything up to here was received, or does not match.
        position: v1::Position,
    },
}

/// Events of one boundary as they come. Made by [`Client::subscribe`].
///
/// # Broken streams
/// When its node dies, stops or is cut off, the subscription continues on another node, after the last event that
/// [`next`](Self::next) returned. It neither skips nor repeats an event.
///
/// To continue after a restart, the application has two choices. It can store the position itself, ideally in one
/// transaction with the results of the events. Or it can call [`commit`](Self::commit) and subscribe with `resume`.
///
/// If the boundary was deleted and created again meanwhile, the subscription ends with [`ApiError::BoundaryDeleted`].
///
/// # A name
/// A `subscriber_name` is exclusive per boundary, across the cluster. If another subscriber holds it, the result is
/// [`ApiError::SubscriberBusy`]. A subscription that reconnects takes its own name along.
///
/// ```no_run
/// # async fn follow(client: tidemark_client::Client) -> Result<(), tidemark_client::Error> {
/// use tidemark_client::{Received, event_type, v1};
///
/// let mut orders = client.subscribe(v1::CatchUpSubscribeToEventsRequest {
///     boundary: "orders".into(),
///     query: Some(event_type("OrderPlaced").into()),
///     after_position: Some(v1::Position { commit_position: 0, prepare_position: 0 }),
///     ..Default::default()
/// });
/// loop {
///     match orders.next().await? {
///         Received::Event(order) => println!("{:?}", order.data),
///         Received::CaughtUp { .. } => println!("that is all so far"),
///         _ => {}
///     }
/// }
/// # }
/// ```
#[must_use = "nothing is received before it is asked for"]
pub struct Subscription {
    client: Client,
    /// The request for the next stream.
    request: v1::CatchUpSubscribeToEventsRequest,
    stream: Option<Open>,
    arrived: std::vec::IntoIter<v1::Event>,
    has_more: Option<bool>,
    received: Option<v1::Position>,
    /// The last event that has arrived, or else the start.
    last_event: v1::Position,
    /// A node has said that the subscription is there.
    /// The cluster and the epoch of the latest stream that has started.
    started: Option<(Arc<Pin>, u64)>,
    /// Of the boundary, as the first node named it.
    incarnation: Option<AsciiMetadataValue>,
    /// The attempts since the stream failed; none while it works.
    attempts: Option<Attempts>,
}

struct Open {
    node: Arc<Node>,
    node_id: u64,
    messages: Streaming<v1::CatchUpSubscribeToEventsResponse>,
    heard_at: Instant,
}

impl std::fmt::Debug for Subscription {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Subscription")
            .field("request", &self.request)
            .field("received", &self.received)
            .finish_non_exhaustive()
    }
}

impl Client {
    /// Subscribes to a boundary: first the events after `after_position`, then new ones as they happen. The stream
    /// opens when you ask for the first event.
    pub fn subscribe(&self, mut request: v1::CatchUpSubscribeToEventsRequest) -> Subscription {
        if request.heartbeat_ms == 0 {
            request.heartbeat_ms = u32::try_from(HEARTBEAT.as_millis()).unwrap_or(u32::MAX);
        }
        Subscription {
            client: self.clone(),
            request,
            stream: None,
            arrived: Vec::new().into_iter(),
            has_more: None,
            received: None,
            last_event: v1::Position::default(),
            started: None,
            incarnation: None,
            attempts: None,
        }
    }

    /// Stores a subscriber's position, unless a later one is already stored. Returns the stored position.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn commit_position(
        &self,
        boundary: impl Into<String>,
        subscriber_name: impl Into<String>,
        position: v1::Position,
    ) -> Result<v1::Position, Error> {
        self.report_position(commit_request(boundary.into(), subscriber_name.into(), position), None).await
    }

    /// As [`commit_position`](Self::commit_position), with all that a subscriber can report, such as a failure. With an
    /// [`origin`](Subscription::origin), only that log takes the request.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn report_position(
        &self,
        request: v1::CommitPositionRequest,
        origin: Option<&str>,
    ) -> Result<v1::Position, Error> {
        let (incarnation, cluster) = origin.and_then(|origin| origin.split_once('@')).unwrap_or_default();
        let incarnation =
            Some(incarnation).filter(|text| !text.is_empty()).and_then(|text| text.parse().ok());
        self.commit_within(incarnation.as_ref(), &Pin::new(cluster.parse().ok()), &request).await
    }

    async fn commit_within(
        &self,
        incarnation: Option<&AsciiMetadataValue>,
        cluster: &Pin,
        request: &v1::CommitPositionRequest,
    ) -> Result<v1::Position, Error> {
        self.topology().preferred().pin().check_continues(cluster)?;
        let timeouts = self.timeouts();
        let mut attempts = self.attempts(timeouts.call);
        let answer = self.repeat_on_nodes(&mut attempts, timeouts.attempt, |node, until| async move {
            node.pin().check_continues(cluster).map_err(Failure::NotSent)?;
            attempt(until, |timeout| async move {
                let request = within(incarnation, crate::node::within(timeout, request.clone()));
                SubscriptionsClient::new(node.channel()).commit_position(request).await
            })
            .await
        });
        Ok(answer.await?.position.or(request.position).unwrap_or_default())
    }

    /// Lists the subscriptions on all nodes and the stored positions. An empty `boundary` means all boundaries.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn list_subscriptions(
        &self,
        boundary: impl Into<String>,
    ) -> Result<v1::ListSubscriptionsResponse, Error> {
        let request = v1::ListSubscriptionsRequest { boundary: boundary.into(), ..Default::default() };
        let ask = |request| async move { self.call(&request).await };
        let mut all = all_pages(request, ask).await?;
        all.unanswered.sort_by_key(|node| node.node_id);
        all.unanswered.dedup_by_key(|node| node.node_id);
        Ok(all)
    }
}

impl Subscription {
    /// Waits for the next item. Dropping the future loses nothing, and a call after an error continues from the same
    /// position.
    ///
    /// # Errors
    /// [`Error::Api`] if a node refused the subscription permanently or ended it, for example because the boundary was
    /// deleted; [`Error::Unavailable`] if no node accepted it within
    /// [`Options::request_timeout`](crate::Options::request_timeout).
    pub async fn next(&mut self) -> Result<Received, Error> {
        loop {
            if let Some(event) = self.arrived.next() {
                self.received = event.position.or(self.received);
                return Ok(Received::Event(event));
            }
            match self.receive_with_retries().await? {
                Item::Started(_) => {}
                Item::Events(batch) => {
                    (self.has_more, self.arrived) = (batch.has_more(), batch.into_events()?.into_iter());
                    let last = self.arrived.as_slice().last().and_then(|event| event.position);
                    self.last_event = last.unwrap_or(self.last_event);
                }
                Item::CaughtUp(v1::CaughtUp { position, clock_ms }) => {
                    let position = self.reached(position);
                    return Ok(Received::CaughtUp { position, clock_ms });
                }
                Item::Heartbeat(v1::Heartbeat { position }) => {
                    let position = self.reached(position);
                    return Ok(Received::Heartbeat { position });
                }
            }
        }
    }

    /// Waits until a node has accepted the subscription, and has given it its name. [`next`](Self::next) does so by itself.
    ///
    /// # Errors
    /// As [`next`](Self::next).
    pub async fn start(&mut self) -> Result<(), Error> {
        // That is the first message of each stream.
        while self.started.is_none() {
            self.receive_with_retries().await?;
        }
        Ok(())
    }

    /// Whether the save of the last event that has [arrived](Self::take_arrived) may go on. Nothing before the first event.
    pub fn has_more(&self) -> Option<bool> {
        self.has_more
    }

    /// [`next`](Self::next) has returned every matching event up to this position; absent before the first item.
    pub fn position(&self) -> Option<v1::Position> {
        self.received
    }

    /// Takes the events that have arrived, without waiting. They count as returned by [`next`](Self::next).
    pub fn take_arrived(&mut self) -> Vec<v1::Event> {
        let events = Vec::from_iter(std::mem::take(&mut self.arrived));
        self.received = events.last().and_then(|event| event.position).or(self.received);
        events
    }

    /// Identifies the log that it reads, once it has started. Two values name the same log if one is a prefix of the other.
    /// A restore, or a boundary that was created again, is another log.
    pub fn origin(&self) -> Option<String> {
        let incarnation = self.incarnation.as_ref().and_then(|value| value.to_str().ok()).unwrap_or_default();
        Some(format!("{incarnation}@{}", self.started.as_ref()?.0.identity()?))
    }

    /// The node that serves it at the moment.
    pub fn node_id(&self) -> Option<u64> {
        self.stream.as_ref().map(|open| open.node_id).filter(|node_id| *node_id != 0)
    }

    /// Stores the current position in the cluster: everything that [`next`](Self::next) has returned counts as handled.
    ///
    /// # Errors
    /// As [`Client::commit_position`]; [`ApiError::InvalidRequest`] without a `subscriber_name`.
    pub async fn commit(&self) -> Result<(), Error> {
        let Some(position) = self.received else { return Ok(()) };
        let (boundary, name) = (&self.request.boundary, &self.request.subscriber_name);
        let request = commit_request(boundary.clone(), name.clone(), position);
        self.client.commit_within(self.incarnation.as_ref(), &Pin::default(), &request).await.map(drop)
    }

    /// The events alone, as a stream, which ends after an error.
    pub fn into_events(self) -> impl Stream<Item = Result<v1::Event, Error>> + Send + 'static {
        try_unfold(self, |mut subscription| async move {
            loop {
                if let Received::Event(event) = subscription.next().await? {
                    return Ok(Some((event, subscription)));
                }
            }
        })
    }

    fn reached(&mut self, position: Option<v1::Position>) -> v1::Position {
        self.received = position.or(self.received);
        self.received.unwrap_or_default()
    }

    /// Receives a message, over as many streams as that takes.
    async fn receive_with_retries(&mut self) -> Result<Item, Error> {
        let timeouts = self.client.timeouts();
        loop {
            let node = match &self.stream {
                Some(open) => open.node.clone(),
                None => self.client.topology().preferred(),
            };
            let failure = match self.receive(&node, timeouts.attempt).await {
                Ok(item) => {
                    node.succeeded();
                    if !matches!(item, Item::Started(_)) {
                        self.attempts = None;
                    }
                    return Ok(item);
                }
                Err(failure) => failure,
            };
            self.stream = None;
            if self.has_lost_no_event(&failure) {
                self.received = Some(self.last_event);
                continue;
            }
            self.client.topology().learn_from(&node, &failure);
            // The timeout counts from the first failure: a healthy subscription has no time limit.
            let mut attempts = self.attempts.take().unwrap_or_else(|| self.client.attempts(timeouts.call));
            if !attempts.is_time_left() {
                return Err(attempts.out_of_time());
            }
            attempts.pause_after(self.while_it_was_there(failure)).await?;
            self.attempts = Some(attempts);
        }
    }

    /// Whether a restore has lost only what heartbeats have passed.
    fn has_lost_no_event(&self, failure: &Failure) -> bool {
        let Failure::Refused(ApiError::HistoryLost { last_position, .. }) = failure else { return false };
        order(&self.last_event) <= order(last_position)
            && self.received.is_some_and(|received| received != self.last_event)
    }

    /// After a reconnect the name may stay busy until its lease expires, for example in a restored cluster.
    fn while_it_was_there(&self, failure: Failure) -> Failure {
        match failure {
            Failure::Refused(error @ (ApiError::SubscriberBusy { .. } | ApiError::LeaseLost))
                if self.started.is_some() =>
            {
                Failure::Lost(error)
            }
            failure => failure,
        }
    }

    async fn receive(&mut self, node: &Arc<Node>, attempt_timeout: Duration) -> Result<Item, Failure> {
        let open = match &mut self.stream {
            Some(open) => open,
            none => {
                let mut request = self.request.clone();
                if let Some(received) = self.received {
                    request.after_position = Some(received);
                    request.resume = false;
                }
                let mut request = within(self.incarnation.as_ref(), Request::new(request));
                // In another cluster, that epoch may be another subscriber's.
                if let Some((_, epoch)) =
                    self.started.as_ref().filter(|(pin, _)| Arc::ptr_eq(pin, node.pin()))
                {
                    request.metadata_mut().insert(PREVIOUS_EPOCH_KEY, (*epoch).into());
                }
                let (messages, incarnation) =
                    open(&self.client, node, request, Instant::now() + attempt_timeout).await?;
                self.incarnation = self.incarnation.take().or(incarnation);
                let heard_at = Instant::now();
                none.insert(Open { node: node.clone(), node_id: 0, messages, heard_at })
            }
        };
        let silence = Duration::from_millis(self.request.heartbeat_ms.into()) * SILENT_HEARTBEATS;
        let until = (open.heard_at + silence).max(Instant::now() + TAKE_TIMEOUT);
        let message = match unless_stalled(until, silence, open.messages.message()).await {
            Ok(Ok(Some(message))) => message,
            Ok(Ok(None)) => return Err(Failure::Lost(ended())),
            Ok(Err(status)) => return Err(failure_of(&status)),
            Err(_elapsed) => return Err(Failure::Lost(no_answer())),
        };
        open.heard_at = Instant::now();
        let item = message.item.ok_or_else(|| Failure::Lost(ended()))?;
        if let Item::Started(started) = &item {
            open.node_id = started.node_id;
            self.started = Some((open.node.pin().clone(), started.epoch));
            // Keep the original start, even if the stored position or the latest event changes before a reconnect.
            if self.received.is_none() {
                self.received = started.after_position;
                self.last_event = started.after_position.unwrap_or_default();
            }
        }
        Ok(item)
    }
}

fn commit_request(
    boundary: String,
    subscriber_name: String,
    position: v1::Position,
) -> v1::CommitPositionRequest {
    v1::CommitPositionRequest { boundary, subscriber_name, position: Some(position), ..Default::default() }
}

fn within<T>(incarnation: Option<&AsciiMetadataValue>, mut request: Request<T>) -> Request<T> {
    if let Some(incarnation) = incarnation {
        request.metadata_mut().insert(INCARNATION_KEY, incarnation.clone());
    }
    request
}

async fn open(
    client: &Client,
    node: &Node,
    request: Request<v1::CatchUpSubscribeToEventsRequest>,
    until: Instant,
) -> Result<(Streaming<v1::CatchUpSubscribeToEventsResponse>, Option<AsciiMetadataValue>), Failure> {
    let limit = client.options().max_message_bytes;
    let mut service = SubscriptionsClient::new(node.channel()).max_decoding_message_size(limit);
    // The node is given no deadline: it would end the whole stream.
    attempt(until, |_timeout| async move {
        let response = service.catch_up_subscribe_to_events(request).await?;
        let incarnation = response.metadata().get(INCARNATION_KEY).cloned();
        Ok(response.map(|messages| (messages, incarnation)))
    })
    .await
}

fn ended() -> ApiError {
    ApiError::Transport {
        code: Code::Unavailable,
        message: "the node closed the subscription without giving a reason".to_owned(),
    }
}
