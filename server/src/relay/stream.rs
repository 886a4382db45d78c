//! Finds or creates the stream of a relay, and finds its end.

use std::{collections::BTreeSet, fmt::Display, time::Duration};

use async_nats::jetstream::{
    Context, ErrorCode,
    context::GetStreamErrorKind,
    message::StreamMessage,
    stream::{Config, RetentionPolicy, StorageType, Stream},
};
use futures::{StreamExt, TryStreamExt, stream};
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{counters::counters, read};
use tidemark_storage::Position;

use super::{
    Stop,
    events::EventRelay,
    history::{History, Overlap, PAGE},
    message::{self, End},
    owner::Owner,
    requests::{ASK_EVERY, FETCH_EVERY, is_clustered, persist},
    resume::{Evidence, Removal, Resume, resume},
    window::IN_FLIGHT,
};
use crate::{
    config::MissingStream,
    convert::{position_from_message, position_to_message},
};

/// The largest record of JetStream's file store.
const RECORD_BYTES_MAX: usize = 32 << 20;

/// What a record holds beside headers and payload, in bytes at most: the subject, numbers and a checksum.
const RECORD_OVERHEAD_BYTES: usize = 1 << 10;

/// A stream that this cluster may publish to.
pub(super) struct Opened {
    pub(super) stream: Stream,
    pub(super) own: Owner,
    pub(super) end: End,
    /// Events after `end` that it already has.
    pub(super) later: BTreeSet<Position>,
    /// The number of the last message of the history that has published those.
    pub(super) parted: Option<u64>,
    /// The relay of another cluster has had the stream last, and may not have noticed yet.
    pub(super) is_contested: bool,
}

impl EventRelay {
    /// The stream is created if it has never been there. `known` is its end as this holder knew it last.
    pub(super) async fn open_stream(&self, context: &Context, known: Option<End>) -> Result<Opened, Stop> {
        let history = self.history().await?;
        let History { own, checkpoint, removed_to, .. } = history;
        let published = known.map_or(checkpoint, |known| known.position.max(checkpoint));
        // Check the lease first: a former holder must not continue from what its successor has published.
        self.check()?;
        let stream = self.find_or_create(context, published, &history).await?;
        self.check_is_led(stream.cached_info())?;
        let (info, last) = (stream.cached_info(), self.last_message(&stream).await?);
        let own_last = last.as_ref().map(|last| self.own_position(last, &history)).transpose()?.flatten();
        let predecessor = self.check_claim(context, info, last.as_ref(), &history).await?;
        let parted = last.as_ref().and_then(|last| {
            if own_last.is_some() { message::header(last, message::PARTED) } else { Some(last.sequence) }
        });
        let is_contested = predecessor.is_some() || last.is_some() && own_last.is_none();
        let last = last.map(|last| last.sequence);
        // A message may have come between the two questions.
        let sequence = info.state.last_sequence.max(last.unwrap_or(0));
        let is_beyond_checkpoint = own_last.is_some_and(|last| last > checkpoint);
        let checked_from = match known {
            None if is_beyond_checkpoint => self.end_before_intruder(&stream, sequence, &history).await?,
            known => known,
        };
        if let Some(from) = checked_from {
            self.check_messages(&stream, from, sequence, &history).await?;
        }
        let Overlap { up_to, mut later } = match parted {
            Some(parted) if own_last.is_some() => {
                // The checkpoint may have passed the scheduled events since.
                let then =
                    History { checkpoint: Position::START, timeline: history.timeline.clone(), ..history };
                Overlap { up_to: own_last, ..self.overlap(&stream, parted, &then).await? }
            }
            Some(last) => {
                tracing::warn!(
                    stream = self.stream,
                    "a relay continues after messages of another cluster or incarnation"
                );
                self.overlap(&stream, last, &history).await?
            }
            None => Overlap { up_to: own_last, ..Overlap::default() },
        };
        // Only a stream without any message counts as purged.
        let policy = if last.is_some() { MissingStream::Stop } else { self.shared.options.missing_stream };
        let last = last.zip(up_to).map(|(sequence, position)| End { sequence, position });
        let kept = up_to.unwrap_or(Position::START);
        let evidence = Evidence { sequence, last, known, checkpoint, removal: removal(&info.config) };
        let resumption = resume(evidence, policy);
        let position = match resumption {
            Resume::After(position) => position,
            Resume::AtMostAfter(_) if published == Position::START && own_last.is_none() => {
                self.beginning(&history).await?.max(kept)
            }
            // Events were skipped, so the stream's numbers count none.
            Resume::AtMostAfter(position) if self.chosen_beginning(&history) > Some(Position::START) => {
                position.max(kept)
            }
            Resume::AtMostAfter(position) => {
                self.nth_event(sequence).await?.map_or(position, |nth| nth.min(position)).max(kept)
            }
        };
        let chosen = self.chosen_beginning(&history).filter(|chosen| {
            // A stream that is being filled again gets the skipped events too, also after an interruption.
            let ends_with_skipped =
                own_last.is_some_and(|last| history.has_assigned(*chosen) || !history.has_assigned(last));
            let is_refill =
                !leaves_holes(&info.config) && (info.state.first_sequence == 1 || ends_with_skipped);
            sequence > 0 && *chosen >= position && !is_refill
        });
        if let Some(chosen) = chosen {
            let mut skipped =
                self.shared_events(&history, position, chosen, self.chosen_id(&history)).await?;
            later.append(&mut skipped);
        }
        if let Some(from) = predecessor {
            let lacks_evidence =
                sequence > 0 && up_to.is_none() && resumption != Resume::After(Position::START);
            if lacks_evidence && chosen.is_none() {
                self.check_unpublished(&history, position, &from).await?;
            }
            self.mark(context, info, own).await?;
            tracing::warn!(
                stream = self.stream,
                from,
                "a relay has taken the stream of another cluster over"
            );
        }
        if position < published {
            tracing::warn!(stream = self.stream, after = %position, %published, "a relay publishes again what its stream lacks");
        }
        // Events that the boundary has removed cannot come again. The next message names the last of them, which shows the gap.
        Ok(Opened {
            stream,
            own,
            end: End { sequence, position: position.max(removed_to) },
            later,
            parted,
            is_contested,
        })
    }

    pub(super) async fn find(&self, context: &Context, name: &str) -> Result<Option<Stream>, Stop> {
        persist(ASK_EVERY, || context.get_stream(name)).await.map(Some).or_else(|error| match error.kind() {
            GetStreamErrorKind::JetStream(answer) if answer.error_code() == ErrorCode::STREAM_NOT_FOUND => {
                Ok(None)
            }
            _ => Err(Stop::Failed(format!("look at the stream {name}: {error}"))),
        })
    }

    async fn find_or_create(
        &self,
        context: &Context,
        published: Position,
        history: &History,
    ) -> Result<Stream, Stop> {
        let (name, subjects) = (&self.stream, self.subjects());
        match self.find(context, name).await? {
            Some(stream) if stream.cached_info().config.subjects.contains(&subjects) => return Ok(stream),
            Some(stream) => {
                let taken = &stream.cached_info().config.subjects;
                return Err(Stop::Stuck(format!(
                    "the stream {name} takes {taken:?}, and not {subjects}: is it another cluster's?"
                )));
            }
            None => {}
        }
        if published > Position::START && self.shared.options.missing_stream == MissingStream::Stop {
            return Err(Stop::Stuck(format!(
                "the stream {name} has nothing, but was published up to {published}, and is gone: restore it; to publish all \
                 events again, create it or set nats.missing_stream = \"replay\""
            )));
        }
        self.check_creation(context, history).await?;
        self.check()?;
        let config = Config {
            name: name.clone(),
            description: Some(format!("{} events of the boundary {}", history.own, self.name())),
            subjects: vec![subjects],
            storage: StorageType::File,
            num_replicas: self.shared.options.replicas,
            ..Config::default()
        };
        let stream = context.create_stream(config).await.map_err(|error| self.failed("create", error))?;
        tracing::info!(stream = name, "created a stream");
        Ok(stream)
    }

    async fn last_message(&self, stream: &Stream) -> Result<Option<StreamMessage>, Stop> {
        let state = &stream.cached_info().state;
        if state.messages == 0 {
            return Ok(None);
        }
        // The very last number may be that of a message that was removed.
        let subjects = self.subjects();
        let message = persist(FETCH_EVERY, || stream.get_last_raw_message_by_subject(&subjects)).await;
        message.map(Some).map_err(|error| self.failed("read the last message of", error))
    }

    /// Looks among the last messages for one of another program, or for its deleted place, and returns the end before it. In a cluster
    /// of NATS such a message can take the number of an event while the events behind it are stored. The holder that noticed this
    /// may have been restarted since. It has stored at most one window of messages after the intruder, and no checkpoint.
    async fn end_before_intruder(
        &self,
        stream: &Stream,
        sequence: u64,
        history: &History,
    ) -> Result<Option<End>, Stop> {
        let info = stream.cached_info();
        let oldest = sequence.saturating_sub(2 * IN_FLIGHT as u64).max(info.state.first_sequence).max(1);
        let mut messages = stream::iter((oldest..=sequence).rev())
            .map(|number| self.message(stream, number))
            .buffered(PAGE as usize);
        // A single server lets nothing follow an intruder, so a hole there is a message that an operator has deleted.
        let is_hole_suspect = is_clustered(info) && !leaves_holes(&info.config);
        let mut has_intruder = false;
        while let Some(message) = messages.try_next().await? {
            if message.is_none() && !is_hole_suspect {
                break;
            }
            let Some(message) = message.filter(|message| message.headers.get(message::POSITION).is_some())
            else {
                has_intruder = true;
                continue;
            };
            let Some(position) = self.own_position(&message, history)? else { break };
            if has_intruder {
                // An event up to the checkpoint was stored, so it is no loss if its message was deleted.
                return Ok(Some(End {
                    sequence: message.sequence,
                    position: position.max(history.checkpoint),
                }));
            }
            if position <= history.checkpoint {
                break;
            }
        }
        Ok(None)
    }

    /// Checks that the messages after `known` leave no event out and repeat none: other relays may have published them,
    /// but no other program.
    async fn check_messages(
        &self,
        stream: &Stream,
        known: End,
        sequence: u64,
        history: &History,
    ) -> Result<(), Stop> {
        let mut events = self.positions(history.readable_from(known.position), v1::Direction::Ascending)?;
        let (mut before, mut expected) = (known.position, Some(known.position));
        for number in known.sequence + 1..=sequence {
            let found = match self.message(stream, number).await? {
                Some(message) => self.own_position(&message, history)?,
                None if self.was_deleted(stream, number).await? => continue,
                None => None,
            };
            // The stream no longer shows which event it was, or another history begins here.
            let Some(found) = found else { return Ok(()) };
            while expected.is_some_and(|expected| expected <= before) {
                expected = events.try_next().await?;
            }
            // A message before the expected one is of an event that has expired since.
            if found <= before || expected.is_some_and(|expected| expected < found) {
                let expected = expected.map_or("nothing".to_owned(), |expected| expected.to_string());
                return Err(Stop::Stuck(format!(
                    "message {number} of the stream {} is of the event at {found}, where {expected} should follow: \
                     somebody else writes there, or has deleted a new message; remove the stream and set nats.missing_stream = \"replay\"",
                    self.stream
                )));
            }
            before = found;
        }
        Ok(())
    }

    /// Whether a client deleted this very message, and no limit of the stream did.
    async fn was_deleted(&self, stream: &Stream, number: u64) -> Result<bool, Stop> {
        let info = self.info(stream).await?;
        Ok(number > info.state.first_sequence && !leaves_holes(&info.config))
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
    pub(super) fn positions(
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

/// Whether the stream itself removes messages between others.
pub(super) fn leaves_holes(config: &Config) -> bool {
    removal(config) == Removal::ByConsumers || config.max_messages_per_subject > 0
}

pub(super) fn removal(config: &Config) -> Removal {
    match config.retention {
        RetentionPolicy::Interest | RetentionPolicy::WorkQueue => Removal::ByConsumers,
        RetentionPolicy::Limits if config.max_age > Duration::ZERO => Removal::ByAge,
        RetentionPolicy::Limits => Removal::Never,
    }
}
