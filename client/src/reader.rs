//! Reads many events over a server stream, and resumes when the connection breaks.
//!
//! Each message says where to continue, so a read resumes after the last complete message and neither skips nor repeats
//! an event. The reader takes the next message when the previous one is used up; HTTP/2 flow control limits how much a
//! node sends ahead.

use std::sync::Arc;

use futures::Stream;
use futures::stream::try_unfold;
use tidemark_proto::v1::event_store_client::EventStoreClient;
use tidemark_proto::v1::read_consistency::Level;
use tidemark_proto::{ApiError, v1};
use tokio::time::Instant;
use tonic::{Code, Streaming};

use crate::client::Client;
use crate::connection::silence::unless_stalled;
use crate::context::order;
use crate::error::Error;
use crate::multiplexed::no_answer;
use crate::node::{Node, attempt, failure_of};
use crate::pin::Pin;
use crate::retry::Failure;
use crate::types::NOTHING;

/// All matching events of one boundary, in order, up to an end that is fixed when the first message arrives. Made by
/// [`Client::read_events`].
///
/// # Broken streams
/// When the stream breaks, the read resumes on another node, as long as some node answers within
/// [`Options::request_timeout`](crate::Options::request_timeout) of the last progress. The application may pause for
/// any time between two events.
///
/// # The end
/// The first message tells what its node had applied: an event id and a time. Ids only grow, and whatever becomes
/// visible later sorts after everything that was visible then. A resumed read
///
/// * is answered only by a view that has at least what the first one had, whatever consistency was asked for, so no
///   event of the first view is missed;
/// * omits every event whose id is beyond the first view, and an ascending read ends at the first such event, so
///   nothing written meanwhile is returned.
///
/// There is one exception: an event that had been scheduled before and came due while the stream was broken may be
/// returned, at the end and in its order. The events are then exactly those of a slightly later view, and
/// [`context_position`](Self::context_position) fits them. Events that expire, or are removed by the boundary's
/// retention, before the read gets to them are left out, with or without a break.
///
/// ```no_run
/// # async fn read(client: tidemark_client::Client) -> Result<(), tidemark_client::Error> {
/// use tidemark_client::{event_type, v1};
///
/// let placed = event_type("OrderPlaced");
/// let mut orders = client.read_events(v1::ReadEventsRequest {
///     boundary: "orders".into(),
///     query: Some(placed.into()),
///     ..Default::default()
/// });
/// while let Some(order) = orders.next().await? {
///     println!("{:?}", order.data);
/// }
/// println!("the latest one is at {:?}", orders.context_position());
/// # Ok(())
/// # }
/// ```
#[must_use = "nothing is read before the first event is asked for"]
pub struct Reader {
    client: Client,
    /// The request for the next stream: its start advances and its count shrinks.
    request: v1::ReadEventsRequest,
    stream: Option<Open>,
    arrived: std::vec::IntoIter<v1::Event>,
    first_view: Option<v1::ReadState>,
    /// The cluster of that view.
    begun_at: Option<Arc<Pin>>,
    context: v1::Position,
    progress: Progress,
}

struct Open {
    node: Arc<Node>,
    messages: Streaming<v1::ReadEventsResponse>,
    /// Not the first stream of this read: it may show more, or less, than the first view.
    resumed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Progress {
    None,
    Some,
    Finished,
}

impl std::fmt::Debug for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reader")
            .field("request", &self.request)
            .field("progress", &self.progress)
            .finish_non_exhaustive()
    }
}

impl Reader {
    pub(crate) fn new(client: Client, request: v1::ReadEventsRequest) -> Self {
        Self {
            client,
            request,
            stream: None,
            arrived: Vec::new().into_iter(),
            first_view: None,
            begun_at: None,
            context: NOTHING,
            progress: Progress::None,
        }
    }

    /// The next event; none at the end. Dropping the future loses nothing, and after an error another call continues
    /// from the same place.
    ///
    /// # Errors
    /// [`Error::Api`] if a node refused the read permanently, else [`Error::Unavailable`] if it made no progress for
    /// [`Options::request_timeout`](crate::Options::request_timeout).
    pub async fn next(&mut self) -> Result<Option<v1::Event>, Error> {
        loop {
            if let Some(event) = self.arrived.next() {
                return Ok(Some(event));
            }
            if self.progress == Progress::Finished {
                return Ok(None);
            }
            self.receive_with_retries().await?;
        }
    }

    /// The largest position among all events of the read, [`NOTHING`] if there were none; absent before the last
    /// message has come. Observe it after a linearizable, ascending read from the start without a count.
    pub fn context_position(&self) -> Option<v1::Position> {
        (self.progress == Progress::Finished).then_some(self.context)
    }

    /// The state of the first node when the read began, which fixes the end; absent before the first message.
    pub fn read_state(&self) -> Option<&v1::ReadState> {
        self.first_view.as_ref()
    }

    /// The events as a stream, which ends after an error.
    pub fn into_stream(self) -> impl Stream<Item = Result<v1::Event, Error>> + Send + 'static {
        try_unfold(self, |mut reader| async move { Ok(reader.next().await?.map(|event| (event, reader))) })
    }

    /// Receives until there is progress, over as many streams as that takes.
    async fn receive_with_retries(&mut self) -> Result<(), Error> {
        let timeouts = self.client.timeouts();
        let mut attempts = self.client.attempts(timeouts.call);
        while let Some(until) = attempts.next_deadline(timeouts.attempt) {
            // The node before the call: it may be another one afterwards.
            let node = match &self.stream {
                Some(open) => open.node.clone(),
                None => self.client.topology().preferred(),
            };
            if let Some(begun_at) = &self.begun_at {
                node.pin().check_continues(begun_at)?;
            }
            let received = match self.receive(&node, until).await {
                Ok(message) => self.take(message),
                Err(failure) => Err(failure),
            };
            match received {
                Ok(progress) => {
                    node.succeeded();
                    self.begun_at.get_or_insert_with(|| Arc::clone(node.pin()));
                    self.progress = progress;
                    if progress != Progress::None {
                        return Ok(());
                    }
                }
                Err(failure) => {
                    self.stream = None;
                    if attempts.is_time_left() {
                        self.client.topology().learn_from(&node, &failure);
                    }
                    attempts.pause_after(failure).await?;
                }
            }
        }
        Err(attempts.out_of_time())
    }

    async fn receive(&mut self, node: &Arc<Node>, until: Instant) -> Result<v1::ReadEventsResponse, Failure> {
        let open = match &mut self.stream {
            Some(open) => open,
            none => {
                let resumed = self.first_view.is_some();
                let messages = open(&self.client, node, self.request.clone(), until).await?;
                none.insert(Open { node: node.clone(), messages, resumed })
            }
        };
        let patience = until.saturating_duration_since(Instant::now());
        match unless_stalled(until, patience, open.messages.message()).await {
            Ok(Ok(Some(message))) => Ok(message),
            // The last message says that it is the last, and then nothing is received any more.
            Ok(Ok(None)) => Err(Failure::Lost(ended_early())),
            Ok(Err(status)) => Err(failure_of(&status)),
            Err(_elapsed) => Err(Failure::Lost(no_answer())),
        }
    }

    fn take(&mut self, message: v1::ReadEventsResponse) -> Result<Progress, Failure> {
        // The context is that of the events returned, which are fewer than a resumed call may tell of.
        let v1::ReadEventsResponse { mut events, next_position, context_position: _, read_state } = message;
        if let Some(view) = read_state {
            self.check_view(view)?;
        }
        let at_the_end = self.leave_out_later(&mut events);
        self.context = events.iter().filter_map(|event| event.position).fold(self.context, later);

        let used_up = self.request.count != 0 && {
            let left = self.request.count.saturating_sub(events.len() as u64);
            // 0 would ask for everything.
            self.request.count = left.max(1);
            left == 0
        };
        let moved = next_position.is_some() && next_position != self.request.from_position;
        let progress = match next_position {
            Some(next) if !at_the_end && !used_up => {
                self.request.from_position = Some(next);
                if moved || !events.is_empty() { Progress::Some } else { Progress::None }
            }
            Some(_) | None => {
                self.stream = None;
                Progress::Finished
            }
        };
        self.arrived = events.into_iter();
        Ok(progress)
    }

    /// Remembers the first view, and checks that any other has at least as much.
    fn check_view(&mut self, view: v1::ReadState) -> Result<(), Failure> {
        let Some(first) = &self.first_view else {
            // Any later call must see as much, wherever it is answered. A linearizable one does so by itself.
            if let Some(v1::ReadConsistency { level: Some(Level::AtLeast(_) | Level::Local(_)) }) =
                self.request.consistency
            {
                let level = Level::AtLeast(reached(view.applied_event_id));
                self.request.consistency = Some(v1::ReadConsistency { level: Some(level) });
            }
            self.first_view = Some(view);
            return Ok(());
        };
        // A view with an earlier clock hides events that had already happened.
        if view.applied_event_id < first.applied_event_id || view.clock_ms < first.clock_ms {
            return Err(Failure::Refused(ApiError::NotCaughtUp {
                applied_event_id: view.applied_event_id,
                wanted_event_id: first.applied_event_id,
            }));
        }
        Ok(())
    }

    /// Leaves out events that came after the first view; tells whether only such events can follow.
    fn leave_out_later(&self, events: &mut Vec<v1::Event>) -> bool {
        // The first stream keeps its own end.
        let resumed = self.stream.as_ref().is_some_and(|open| open.resumed);
        let Some(first) = self.first_view.as_ref().filter(|_| resumed) else { return false };
        let end = reached(first.applied_event_id).prepare_position;
        let is_later =
            |event: &v1::Event| event.position.is_some_and(|position| position.prepare_position > end);
        if self.request.direction() == v1::Direction::Descending {
            // They come first, if the read began at a position that had not been reached.
            events.retain(|event| !is_later(event));
            return false;
        }
        let kept = events.iter().position(is_later);
        events.truncate(kept.unwrap_or(events.len()));
        kept.is_some()
    }
}

async fn open(
    client: &Client,
    node: &Node,
    request: v1::ReadEventsRequest,
    until: Instant,
) -> Result<Streaming<v1::ReadEventsResponse>, Failure> {
    let limit = client.options().max_message_bytes;
    let mut service = EventStoreClient::new(node.channel()).max_decoding_message_size(limit);
    // The node is given no deadline: it would end the whole stream.
    attempt(until, |_timeout| async move { service.read_events(request).await }).await
}

/// The position that a node has reached with an event id, where nothing but the id counts.
fn reached(event_id: u64) -> v1::Position {
    let prepare_position = i64::try_from(event_id).unwrap_or(i64::MAX);
    v1::Position { commit_position: 0, prepare_position }
}

fn later(one: v1::Position, other: v1::Position) -> v1::Position {
    if order(&other) > order(&one) { other } else { one }
}

fn ended_early() -> ApiError {
    ApiError::Transport {
        code: Code::Unavailable,
        message: "the node ended the stream before the last message".to_owned(),
    }
}
