//! Mode `event`: every event of a boundary, once and in order, into the boundary's JetStream stream.
//!
//! The stream itself says how far it is: its last message carries the position of its event. The next holder of the
//! lease reads that and goes on after it, and each message names the sequence number that it is to follow, so two
//! relays that publish at once cannot both succeed. The checkpoint in the state counts only for a stream that has
//! removed its last message.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use async_nats::jetstream::{
    self,
    context::{PublishError, PublishErrorKind},
    publish::PublishAck,
    stream::Stream,
};
use backon::BackoffBuilder;
use futures::{StreamExt, future::BoxFuture};
use parking_lot::Mutex;
use tidemark_proto::v1::{self, catch_up_subscribe_to_events_response::Item};
use tidemark_state_machine::{Boundary, seeded};
use tidemark_storage::Position;
use tokio::{sync::watch, time::Instant};

use super::{
    BACKOFF, BACKOFF_MAX, Shared, Stop,
    checkpoint::Checkpoint,
    message::{self, End, Messages},
    owner::Owner,
    requests::{is_clustered, leader_of},
    stream::{Opened, message_bytes_max, removal},
    window::{IN_FLIGHT, TAKE_OVER_LASTS, Window},
};
use crate::{
    api::Api, config::RelayMode, convert::position_from_message, lease_holder::HeldLease,
    relay_status::RelayStatusGuard,
};

/// An acknowledgement that takes longer is lost.
const ACK_TIMEOUT: Duration = Duration::from_secs(30);

/// Before that, after this long, the relay asks whether the stream has a leader that could still send it.
const ACK_PATIENCE: Duration = Duration::from_secs(2);

/// A relay publishes for at most this long without checking that the stream is still its cluster's.
const OWNER_CHECK_EVERY: Duration = Duration::from_secs(1);

/// The pause before a retry after a fault that only an operator can fix.
const STUCK_PAUSE: Duration = Duration::from_secs(15);

/// Publishes the events of a boundary while the lease is held.
pub(super) async fn run(shared: Arc<Shared>, boundary: Arc<Boundary>, held: HeldLease) {
    let name = boundary.definition.name.clone();
    let shown = shared.states.show(&name, held.epoch().get(), RelayMode::Event);
    let reached = watch::Sender::new(Position::START);
    let checkpoint =
        Arc::new(Checkpoint::new(shared.api.clone(), &boundary, held.fence(), reached.subscribe()));
    held.before_release(Box::pin(Arc::clone(&checkpoint).store_last()));
    let relay = EventRelay {
        shared,
        boundary,
        stream: message::stream_name(&name),
        held,
        shown,
        reached,
        end: Mutex::default(),
        contested_until: Mutex::default(),
    };
    tokio::join!(relay.publish_all(), checkpoint.keep());
}

pub(super) struct EventRelay {
    pub(super) shared: Arc<Shared>,
    pub(super) boundary: Arc<Boundary>,
    /// The name of the stream.
    pub(super) stream: String,
    held: HeldLease,
    shown: RelayStatusGuard,
    /// The stream has everything up to here.
    reached: watch::Sender<Position>,
    /// The end of the stream at the last acknowledgement.
    end: Mutex<Option<End>>,
    /// The end of the latest take-over. Once this relay has stored a message, the stream no longer shows that there was one.
    contested_until: Mutex<Option<Instant>>,
}

/// A message that waits for its acknowledgement.
struct InFlight {
    acknowledged: BoxFuture<'static, Result<PublishAck, PublishError>>,
    /// The end of the stream once it has this message.
    end: End,
}

impl EventRelay {
    pub(super) fn name(&self) -> &str {
        &self.boundary.definition.name
    }

    pub(super) fn api(&self) -> Result<Arc<Api>, Stop> {
        self.shared.api.upgrade().ok_or(Stop::LeaseLost)
    }

    pub(super) fn check(&self) -> Result<(), Stop> {
        if self.held.is_valid() { Ok(()) } else { Err(Stop::LeaseLost) }
    }

    async fn publish_all(&self) {
        let mut backoff = BACKOFF.build();
        loop {
            let before = *self.reached.borrow();
            let mut archive = self.shared.raft.archive();
            let token = archive.borrow().token;
            let Err(stop) = self.session().await;
            if *self.reached.borrow() > before {
                backoff = BACKOFF.build();
            }
            let pause = match &stop {
                // Dropped with the lease, or with the boundary.
                Stop::LeaseLost | Stop::Deleted => return std::future::pending().await,
                Stop::Moved(_) => {
                    tracing::info!(boundary = self.name(), %stop, "a relay reads the end of its stream again");
                    backoff.next().unwrap_or(BACKOFF_MAX)
                }
                Stop::Failed(error) => {
                    tracing::warn!(boundary = self.name(), error, "a relay tries again");
                    self.shown.failed(v1::RelayState::Retrying, error);
                    backoff.next().unwrap_or(BACKOFF_MAX)
                }
                Stop::Stuck(error) => {
                    tracing::error!(boundary = self.name(), error, "a relay has stopped");
                    self.shown.failed(v1::RelayState::Stopped, error);
                    STUCK_PAUSE
                }
            };
            // A take-over of the archive brings the streams along.
            let _ = tokio::time::timeout(pause, archive.wait_for(|row| row.token != token)).await;
        }
    }

    /// Publishes after the end of the stream until something is in the way.
    async fn session(&self) -> Result<std::convert::Infallible, Stop> {
        self.shared.connected(&self.shown).await;
        let connection = &self.shared.connection;
        let mut connections = connection.changes();
        connections.mark_unchanged();
        let context = jetstream::ContextBuilder::new()
            .ack_timeout(ACK_TIMEOUT)
            .timeout(ACK_TIMEOUT)
            .max_ack_inflight(2 * IN_FLIGHT)
            .build(connection.client().clone());
        let publishing = async {
            let known = *self.end.lock();
            let opened = self.open_stream(&context, known).await?;
            let end = opened.end;
            if opened.is_contested {
                *self.contested_until.lock() = Some(Instant::now() + TAKE_OVER_LASTS);
            }
            // A leader that was just replaced may describe too early an end. Only an acknowledgement proves that messages were lost.
            *self.end.lock() = known.map(|known| if end.sequence < known.sequence { known } else { end });
            self.reached.send_if_modified(|reached| std::mem::replace(reached, end.position) != end.position);
            self.shown.reached(end.position);
            self.shown.is(v1::RelayState::Running);
            self.publish_after(&context, opened).await
        };
        tokio::select! {
            stopped = publishing => stopped,
            // What was sent over the old connection may have arrived or not, and its answer never comes.
            _ = connections.changed() => Err(Stop::Moved("the connection was re-established".to_owned())),
        }
    }

    async fn publish_after(
        &self,
        context: &jetstream::Context,
        Opened { stream, own, mut end, later, parted, .. }: Opened,
    ) -> Result<std::convert::Infallible, Stop> {
        let (stream, mut checked_at) = (&stream, Instant::now());
        let mut messages = Messages {
            publisher: self.shared.publisher(&self.held),
            cluster: own.cluster,
            is_chained: false,
            parted,
            incarnation: self.boundary.incarnation,
            bytes_max: self.bytes_max(&stream.cached_info().config),
        };
        let mut events = self.api()?.subscriptions().follow(&self.boundary, end.position);
        let mut waiting = VecDeque::<v1::Event>::new();
        let mut in_flight = VecDeque::<InFlight>::new();
        let mut window = Window::new(stream.cached_info(), *self.contested_until.lock());
        let mut doubt = None;
        let mut answered_at = Instant::now();
        // A replay into a purged stream waits until the duplicate window has passed.
        let replays = removal(&stream.cached_info().config).is_replayed(self.shared.options.missing_stream);
        loop {
            if !waiting.is_empty() && checked_at.elapsed() >= OWNER_CHECK_EVERY {
                self.check_owner(&self.info(stream).await?, own).await?;
                checked_at = Instant::now();
            }
            while in_flight.len() < window.size()
                && let Some(event) = waiting.pop_front()
            {
                let is_pipelined = !in_flight.is_empty();
                messages.is_chained = is_pipelined && window.may_chain();
                let position = position_from_message(&event.position.unwrap_or_default());
                messages.parted = parted.filter(|_| later.last() > Some(&position));
                if later.contains(&position) {
                    // The checkpoint must not pass messages that are not acknowledged.
                    if is_pipelined {
                        waiting.push_front(event);
                        break;
                    }
                    end.position = position;
                    self.advance(end);
                    continue;
                }
                let message = self.publish(context, stream, &mut messages, &event, end).await?;
                end = message.end;
                if !is_pipelined {
                    answered_at = Instant::now();
                }
                in_flight.push_back(message);
            }
            let is_waiting = !in_flight.is_empty();
            tokio::select! {
                biased;
                (message, answer) = first(&mut in_flight) => {
                    answered_at = Instant::now();
                    doubt = None;
                    match answer {
                        Ok(ack) if window.size() == 1 && !replays && was_removed(&ack, end) => {
                            end.sequence -= 1;
                            self.advance(end);
                        }
                        answer => {
                            self.acknowledged(message.end, answer)?;
                            window.note_stored();
                        }
                    }
                }
                stop = async { doubt.get_or_insert_with(|| Box::pin(self.unanswered(stream, answered_at))).await }, if is_waiting => {
                    return Err(stop);
                }
                message = events.next(), if waiting.is_empty() => {
                    match message.ok_or_else(|| Stop::Failed("the events ended".to_owned()))??.item {
                        Some(Item::Events(batch)) => waiting.extend(batch.into_events()?),
                        Some(Item::Heartbeat(_)) if in_flight.is_empty() => self.check_end(stream, own, end).await?,
                        Some(Item::CaughtUp(_)) if in_flight.is_empty() => self.shown.recovered(),
                        Some(_) | None => {}
                    }
                }
            }
        }
    }

    /// Ends if an acknowledgement that has been awaited `since` is overdue, and the stream's leader has changed or been away. A leader that
    /// is only slow gets all of `ACK_TIMEOUT`. The question travels behind the messages, so on a slow link their acknowledgements come first.
    async fn unanswered(&self, stream: &Stream, since: Instant) -> Stop {
        if !is_clustered(stream.cached_info()) || seeded!(RelayAwaitsDeadLeader) {
            return std::future::pending().await;
        }
        let mut asked_at = since;
        loop {
            asked_at += ACK_PATIENCE;
            tokio::time::sleep_until(asked_at).await;
            let info = match self.info(stream).await {
                Ok(info) => info,
                Err(stop) => return stop,
            };
            let was_away = asked_at.elapsed() >= ACK_PATIENCE;
            if was_away || leader_of(&info) != leader_of(stream.cached_info()) {
                return self
                    .failed("publish to", "its leader has failed before it acknowledged the messages");
            }
        }
    }

    fn bytes_max(&self, config: &jetstream::stream::Config) -> usize {
        message_bytes_max(config).min(self.shared.connection.client().max_payload())
    }

    /// In a cluster of NATS, the server that has the stream may lose messages while this connection stays.
    async fn check_end(&self, stream: &Stream, own: Owner, end: End) -> Result<(), Stop> {
        let info = self.info(stream).await?;
        self.check_owner(&info, own).await?;
        match info.state.last_sequence {
            last if last == end.sequence => Ok(()),
            last => Err(Stop::Moved(format!("its last number is {last} and not {}", end.sequence))),
        }
    }

    async fn publish(
        &self,
        context: &jetstream::Context,
        stream: &Stream,
        messages: &mut Messages,
        event: &v1::Event,
        end: End,
    ) -> Result<InFlight, Stop> {
        let position = position_from_message(&event.position.unwrap_or_default());
        let subject = message::event_subject(&self.shared.options.prefix, self.name(), &event.event_type);
        let mut message = messages.of(event, position, end);
        if message.as_ref().is_none_or(|(headers, _)| headers.get(message::OMITTED).is_some()) {
            // An operator may have raised the limits of the stream.
            let info = self.info(stream).await?;
            messages.bytes_max = self.bytes_max(&info.config);
            message = messages.of(event, position, end);
        }
        let Some((headers, payload)) = message else {
            return Err(Stop::Stuck(format!(
                "the stream {} takes messages of {} bytes, too few for the position of an event: raise its max_msg_size \
                 and max_bytes",
                self.stream, messages.bytes_max
            )));
        };
        if let Some(omitted) = headers.get(message::OMITTED) {
            tracing::warn!(boundary = self.name(), %position, %omitted, "an event is too large for NATS and is relayed in part");
        }
        self.check()?;
        match context.publish_with_headers(subject, headers, payload).await {
            Ok(acknowledged) => Ok(InFlight {
                acknowledged: Box::pin(acknowledged.into_future()),
                end: End { sequence: end.sequence + 1, position },
            }),
            Err(error) => Err(Stop::Failed(format!("publish the event at {position}: {error}"))),
        }
    }

    fn acknowledged(&self, end: End, answer: Result<PublishAck, PublishError>) -> Result<(), Stop> {
        let End { position, sequence } = end;
        match answer {
            Ok(ack) if ack.sequence == sequence && !ack.duplicate => {
                self.advance(end);
                self.shown.published(Some(position));
                Ok(())
            }
            Ok(ack) => Err(Stop::Moved(format!(
                "the event at {position} is number {} and not {sequence}{}",
                ack.sequence,
                if ack.duplicate { ", because the stream already had it" } else { "" }
            ))),
            Err(error)
                if matches!(
                    error.kind(),
                    PublishErrorKind::WrongLastSequence | PublishErrorKind::WrongLastMessageId
                ) =>
            {
                Err(Stop::Moved(format!("the event at {position} does not follow its last message")))
            }
            Err(error) => Err(Stop::Failed(format!("publish the event at {position}: {error}"))),
        }
    }

    fn advance(&self, end: End) {
        *self.end.lock() = Some(end);
        self.reached.send_replace(end.position);
        self.shown.reached(end.position);
    }
}

/// Whether the stream has had the event and has removed it: its duplicate window outlasts a purge.
fn was_removed(ack: &PublishAck, end: End) -> bool {
    ack.duplicate && (1..end.sequence).contains(&ack.sequence)
}

/// The answer for the message that was sent first; none as long as there is none.
async fn first(in_flight: &mut VecDeque<InFlight>) -> (InFlight, Result<PublishAck, PublishError>) {
    let Some(oldest) = in_flight.front_mut() else { return std::future::pending().await };
    let answer = (&mut oldest.acknowledged).await;
    let oldest = in_flight.pop_front().expect("it is still there");
    (oldest, answer)
}
