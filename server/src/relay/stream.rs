//! Finds or creates the stream of a relay, and finds its end.

use std::{fmt::Display, time::Duration};

use async_nats::jetstream::{
    Context, ErrorCode,
    context::GetStreamErrorKind,
    message::StreamMessage,
    stream::{Config, RawMessageErrorKind, RetentionPolicy, StorageType, Stream},
};
use futures::{TryStreamExt, stream};
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{PositionReader, counters::counters, positions, read};
use tidemark_storage::Position;

use super::{
    Stop,
    events::EventRelay,
    message::{self, End, Origin},
    resume::{Evidence, Removal, Resume, resume},
};
use crate::{
    config::MissingStream,
    convert::{position_from_message, position_to_message},
};

/// The largest record of JetStream's file store.
const RECORD_BYTES_MAX: usize = 32 << 20;

/// What a record holds beside headers and payload, in bytes at most: the subject, numbers and a checksum.
const RECORD_OVERHEAD_BYTES: usize = 1 << 10;

impl EventRelay {
    /// The stream and its end; it is created if it has never been there. `known` is its end as this holder knew it last.
    pub(super) async fn open_stream(
        &self,
        context: &Context,
        known: Option<End>,
    ) -> Result<(Stream, End), Stop> {
        let (checkpoint, removed_to) = self.checkpoint().await?;
        let published = known.map_or(checkpoint, |known| known.position.max(checkpoint));
        // Check the lease first: a former holder must not continue from what its successor has published.
        self.check()?;
        let stream = self.find_or_create(context, published).await?;
        let last = self.last_message(&stream).await?;
        let info = stream.cached_info();
        // A message may have come between the two questions.
        let sequence = info.state.last_sequence.max(last.map_or(0, |last| last.sequence));
        if let Some(known) = known {
            self.check_messages(&stream, known, sequence, removed_to).await?;
        }
        let evidence = Evidence { sequence, last, known, checkpoint, removal: removal(&info.config) };
        let position = match resume(evidence, self.shared.options.missing_stream) {
            Resume::After(position) => position,
            Resume::AtMostAfter(position) => {
                let kept = last.map_or(Position::START, |last| last.position);
                self.nth_event(sequence).await?.map_or(position, |nth| nth.min(position)).max(kept)
            }
        };
        if position < published {
            tracing::warn!(stream = self.stream, after = %position, %published, "a relay publishes again what its stream lacks");
        }
        // Events that the boundary has removed cannot come again. The next message names the last of them, which shows the gap.
        Ok((stream, End { sequence, position: position.max(removed_to) }))
    }

    /// The checkpoint, and how far the boundary has removed its events.
    async fn checkpoint(&self) -> Result<(Position, Position), Stop> {
        let api = self.api()?;
        let found = api.reads().read_for_duty(&self.boundary, api.deadline(None), |snapshot, boundary| {
            let checkpoint = positions::committed(snapshot, boundary.hash(), &PositionReader::Relay)?;
            Ok((checkpoint.map_or(Position::START, |checkpoint| checkpoint.position), boundary.removed_to))
        });
        Ok(found.await?)
    }

    async fn find_or_create(&self, context: &Context, published: Position) -> Result<Stream, Stop> {
        let (name, subjects) = (&self.stream, self.subjects());
        match context.get_stream(name).await {
            Ok(stream) if stream.cached_info().config.subjects.contains(&subjects) => return Ok(stream),
            Ok(stream) => {
                let taken = &stream.cached_info().config.subjects;
                return Err(Stop::Stuck(format!(
                    "the stream {name} takes {taken:?}, and not {subjects}: is it another cluster's?"
                )));
            }
            Err(error) => match error.kind() {
                GetStreamErrorKind::JetStream(answer)
                    if answer.error_code() == ErrorCode::STREAM_NOT_FOUND => {}
                _ => return Err(self.failed("look at", error)),
            },
        }
        if published > Position::START && self.shared.options.missing_stream == MissingStream::Stop {
            return Err(Stop::Stuck(format!(
                "the stream {name} has nothing, but was published up to {published}, and is gone: restore it; to publish all \
                 events again, create it or set nats.missing_stream = \"replay\""
            )));
        }
        self.check()?;
        let config = Config {
            name: name.clone(),
            description: Some(format!("events of the Tidemark boundary {}", self.name())),
            subjects: vec![subjects],
            storage: StorageType::File,
            num_replicas: self.shared.options.replicas,
            ..Config::default()
        };
        let stream = context.create_stream(config).await.map_err(|error| self.failed("create", error))?;
        tracing::info!(stream = name, "created a stream");
        Ok(stream)
    }

    async fn last_message(&self, stream: &Stream) -> Result<Option<End>, Stop> {
        let state = &stream.cached_info().state;
        if state.messages == 0 {
            return Ok(None);
        }
        // The very last number may be that of a message that was removed.
        let message = stream.get_last_raw_message_by_subject(&self.subjects()).await;
        let message = message.map_err(|error| self.failed("read the last message of", error))?;
        Ok(Some(End { sequence: message.sequence, position: self.position_in(&message)? }))
    }

    /// Checks that the messages after `known` leave no event out and repeat none: other relays may have published them,
    /// but no other program.
    async fn check_messages(
        &self,
        stream: &Stream,
        known: End,
        sequence: u64,
        removed_to: Position,
    ) -> Result<(), Stop> {
        let from = if known.position > removed_to { known.position } else { Position::START };
        let mut events = self.positions(from, v1::Direction::Ascending)?;
        let (mut before, mut expected) = (known.position, Some(known.position));
        for number in known.sequence + 1..=sequence {
            let found = match stream.get_raw_message(number).await {
                Ok(message) => self.position_in(&message)?,
                Err(error) if error.kind() != RawMessageErrorKind::NoMessageFound => {
                    return Err(self.failed(&format!("read message {number} of"), error));
                }
                Err(_) if self.was_deleted(stream, number).await? => continue,
                // The stream no longer shows which event it was.
                Err(_) => return Ok(()),
            };
            while expected.is_some_and(|expected| expected <= before) {
                expected = events.try_next().await?;
            }
            // A message before the expected one is of an event that has expired since.
            if found <= before || expected.is_some_and(|expected| expected < found) {
                let expected = expected.map_or("nothing".to_owned(), |expected| expected.to_string());
                return Err(Stop::Stuck(format!(
                    "message {number} of the stream {} is of the event at {found}, where {expected} should follow: \
                     somebody else writes there; remove the stream and set nats.missing_stream = \"replay\"",
                    self.stream
                )));
            }
            before = found;
        }
        Ok(())
    }

    /// Whether a client deleted this very message, and no limit of the stream did.
    async fn was_deleted(&self, stream: &Stream, number: u64) -> Result<bool, Stop> {
        let info = stream.get_info().await.map_err(|error| self.failed("look at", error))?;
        let leaves_holes =
            removal(&info.config) == Removal::ByConsumers || info.config.max_messages_per_subject > 0;
        Ok(number > info.state.first_sequence && !leaves_holes)
    }

    /// The event that has the number `sequence` if every event has a message; nothing if there is none after it. Counting back
    /// from the newest event passes only those that the stream still needs.
    async fn nth_event(&self, sequence: u64) -> Result<Option<Position>, Stop> {
        let api = self.api()?;
        let found = api.reads().read_for_duty(&self.boundary, api.deadline(None), |snapshot, boundary| {
            Ok((counters(snapshot, boundary.hash())?, read::last(snapshot, boundary)?))
        });
        let (counters, Some(newest)) = found.await? else { return Ok(None) };
        let later = counters.events.saturating_sub(counters.scheduled).saturating_sub(sequence);
        if later == 0 {
            return Ok(None);
        }
        let mut events = self.positions(newest, v1::Direction::Descending)?;
        for _ in 0..later {
            if events.try_next().await?.is_none() {
                return Ok(None);
            }
        }
        Ok(events.try_next().await?)
    }

    /// The positions of the events from `from` on. Nothing is read before the first one is asked for.
    fn positions(
        &self,
        from: Position,
        direction: v1::Direction,
    ) -> Result<stream::BoxStream<'static, Result<Position, ApiError>>, Stop> {
        let request = v1::ReadEventsRequest {
            boundary: self.name().to_owned(),
            from_position: Some(position_to_message(from)),
            direction: direction.into(),
            ..Default::default()
        };
        let api = self.api()?;
        let pages = api.read_events(&request, api.deadline(None))?.map_ok(|page| {
            stream::iter(
                page.events
                    .into_iter()
                    .map(|event| Ok(position_from_message(&event.position.unwrap_or_default()))),
            )
        });
        Ok(Box::pin(pages.try_flatten()))
    }

    /// The event that a message is of. One of another incarnation comes before all events of this one, which may have been
    /// imported with older positions.
    fn position_in(&self, message: &StreamMessage) -> Result<Position, Stop> {
        match message.headers.get(message::POSITION).and_then(|text| text.as_str().parse::<Origin>().ok()) {
            Some(origin) if origin.incarnation == self.boundary.incarnation => Ok(origin.position),
            Some(_) => Ok(Position::START),
            None => Err(Stop::Stuck(format!(
                "message {} of the stream {} was not published by a relay: remove it",
                message.sequence, self.stream
            ))),
        }
    }

    fn subjects(&self) -> String {
        message::event_subjects(&self.shared.options.prefix, self.name())
    }

    pub(super) fn failed(&self, doing: &str, error: impl Display) -> Stop {
        Stop::Failed(format!("{doing} the stream {}: {error}", self.stream))
    }
}

/// The largest message that a stream takes, in bytes of headers and payload.
pub(super) fn message_bytes_max(config: &Config) -> usize {
    let limit = |value: i64| usize::try_from(value).ok().filter(|value| *value > 0).unwrap_or(usize::MAX);
    let record_bytes = limit(config.max_bytes).min(RECORD_BYTES_MAX);
    limit(config.max_message_size.into()).min(record_bytes - RECORD_OVERHEAD_BYTES.min(record_bytes / 2))
}

pub(super) fn removal(config: &Config) -> Removal {
    match config.retention {
        RetentionPolicy::Interest | RetentionPolicy::WorkQueue => Removal::ByConsumers,
        RetentionPolicy::Limits if config.max_age > Duration::ZERO => Removal::ByAge,
        RetentionPolicy::Limits => Removal::Never,
    }
}
