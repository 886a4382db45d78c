//! Finds which events a stream has if it ends with messages of another cluster or incarnation (ADR 056).
//!
//! Two histories that share an unscheduled event are equal up to it. A scheduled event proves less: it happens in both after they
//! have parted.

use std::collections::BTreeSet;

use async_nats::jetstream::{
    message::StreamMessage,
    stream::{RawMessageErrorKind, Stream},
};
use futures::{TryStreamExt, future::try_join_all};
use tidemark_proto::{text::figures::counted, v1};
use tidemark_state_machine::{
    Fault, PositionReader, positions, read, stored_event::Event, timeline::Timeline,
};
use tidemark_storage::{EventKey, Position, tables};

use super::{
    Stop, entries,
    events::EventRelay,
    message::{self, Origin, header},
    owner::Owner,
    requests::{FETCH_EVERY, persist},
    stream::leaves_holes,
};

/// Messages that are requested at once. Their payloads must fit into the 64 MiB that NATS buffers for a client.
pub(super) const PAGE: u64 = 16;

/// What this cluster knows about a boundary.
pub(super) struct History {
    pub(super) own: Owner,
    pub(super) timeline: Timeline,
    pub(super) head: Position,
    pub(super) checkpoint: Position,
    pub(super) removed_to: Position,
}

impl History {
    /// Where to read for the events after `position`, which retention may have removed.
    pub(super) fn readable_from(&self, position: Position) -> Position {
        if position > self.removed_to { position } else { Position::START }
    }
}

/// The events of this history that a stream has had.
#[derive(Default)]
pub(super) struct Overlap {
    /// All up to here; nothing if the stream has removed the messages that would show it.
    pub(super) up_to: Option<Position>,
    /// Scheduled events after that.
    pub(super) later: BTreeSet<Position>,
}

#[derive(Clone, Copy)]
struct Published {
    origin: Origin,
    is_own: bool,
    date_ms: Option<u64>,
}

impl EventRelay {
    pub(super) async fn history(&self) -> Result<History, Stop> {
        let (own, api) = (self.own().await?, self.api()?);
        let found =
            api.reads().read_for_duty(&self.boundary, api.deadline(None), move |snapshot, boundary| {
                let checkpoint = positions::committed(snapshot, boundary.hash(), &PositionReader::Relay)?;
                Ok(History {
                    own,
                    timeline: Timeline::read(snapshot)?,
                    head: read::head(snapshot, boundary)?,
                    checkpoint: checkpoint.map_or(Position::START, |checkpoint| checkpoint.position),
                    removed_to: boundary.removed_to,
                })
            });
        Ok(found.await?)
    }

    /// The event of a message, if this cluster has published it for this incarnation.
    pub(super) fn own_position(
        &self,
        message: &StreamMessage,
        history: &History,
    ) -> Result<Option<Position>, Stop> {
        self.published(message, history).map(|found| found.is_own.then_some(found.origin.position))
    }

    fn published(&self, message: &StreamMessage, history: &History) -> Result<Published, Stop> {
        let origin: Origin = header(message, message::POSITION).ok_or_else(|| {
            Stop::Stuck(format!(
                "message {} of the stream {} was not published by a relay: remove it",
                message.sequence, self.stream
            ))
        })?;
        let is_own = origin.incarnation == self.boundary.incarnation
            && history.publisher_of(message).is_some_and(|cluster| cluster.matches(history.own.cluster));
        Ok(Published { origin, is_own, date_ms: header(message, message::DATE) })
    }

    /// Reads the stream backwards from the message `last`, to where the histories agree.
    pub(super) async fn overlap(
        &self,
        stream: &Stream,
        last: u64,
        history: &History,
    ) -> Result<Overlap, Stop> {
        let (info, first) = (stream.cached_info(), self.first_event().await?);
        let (oldest, mut later) = (info.state.first_sequence.max(1), BTreeSet::new());
        for newest in (oldest..=last).rev().step_by(PAGE as usize) {
            let numbers = (newest.saturating_sub(PAGE - 1).max(oldest)..=newest).rev();
            let page = try_join_all(numbers.map(|number| self.message(stream, number))).await?;
            let page =
                Vec::from_iter(page.iter().map(|message| self.published(message.as_ref()?, history).ok()));
            for (published, is_scheduled) in page.iter().zip(self.are_scheduled(page.clone()).await?) {
                let Some(Published { origin: Origin { incarnation, position }, is_own, .. }) = *published
                else {
                    if leaves_holes(&info.config) {
                        return Ok(Overlap { up_to: None, later });
                    }
                    continue;
                };
                if is_own
                    || is_scheduled.is_some_and(|scheduled| !scheduled || position <= history.checkpoint)
                {
                    return Ok(Overlap { up_to: Some(position), later });
                } else if is_scheduled.is_some() {
                    later.insert(position);
                } else if first.is_none_or(|first| position < first)
                    // A rival may have published an earlier position after this cluster's first event.
                    && (incarnation != self.boundary.incarnation || position <= history.removed_to)
                {
                    return Ok(Overlap { up_to: Some(Position::START), later });
                }
            }
        }
        Ok(Overlap { up_to: (oldest == 1).then_some(Position::START), later })
    }

    /// Nothing for an event that this boundary does not have.
    async fn are_scheduled(&self, page: Vec<Option<Published>>) -> Result<Vec<Option<bool>>, Stop> {
        let api = self.api()?;
        let found =
            api.reads().read_for_duty(&self.boundary, api.deadline(None), move |snapshot, boundary| {
                let find = |published: &Option<Published>| -> Result<_, Fault> {
                    let Some(Published { origin, date_ms, .. }) = *published else { return Ok(None) };
                    let key = EventKey::at(boundary.hash(), origin.position);
                    let Some(row) = snapshot.get(&tables::event_key(&key))? else { return Ok(None) };
                    let event = Event::decode(key, row)?;
                    // With wide buckets, an unrelated cluster may have given the same position.
                    Ok(date_ms
                        .is_none_or(|ms| ms == event.stored.happened_at_ms)
                        .then(|| event.is_scheduled()))
                };
                page.iter().map(find).collect()
            });
        Ok(found.await?)
    }

    /// Where a relay without a checkpoint begins if the stream does not show what it has had. An import brings no checkpoint along.
    pub(super) async fn beginning(&self, history: &History) -> Result<Position, Stop> {
        let (incarnation, first) = (self.boundary.incarnation, self.first_event().await?);
        let imported_to = history.timeline.imported_to(&self.boundary);
        let Some(imported_to) = imported_to.filter(|to| first.is_some_and(|first| first <= *to)) else {
            return Ok(Position::START);
        };
        self.chosen_beginning(history).ok_or_else(|| {
            Stop::Stuck(format!(
                "the boundary was restored or imported, and the stream {} has removed the messages that would show which of its \
                 events it has had. Restart all nodes with nats.resume_after = \"{incarnation}/{imported_to}\" to publish only later \
                 events, or with \"{incarnation}/0/0\" to publish all",
                self.stream
            ))
        })
    }

    /// Stops the relay if the cluster `predecessor` may have published events after `position` that the stream no longer shows.
    pub(super) async fn check_unpublished(
        &self,
        history: &History,
        position: Position,
        predecessor: &str,
    ) -> Result<(), Stop> {
        // When a promotion is undone, the predecessor began with events of this cluster.
        let with_own = !history.descends_from(predecessor)
            && (history.checkpoint > Position::START || self.api()?.archiver().row().timeline > 2);
        let doubtful =
            self.shared_events(history, position, history.head, if with_own { i64::MAX } else { 0 }).await?;
        let (Some(last), incarnation) = (doubtful.last(), self.boundary.incarnation) else { return Ok(()) };
        // Of its own events, this cluster does not know which the other one has.
        let (all, second) = if with_own {
            (String::new(), ", a comma, and that of the handled one with the largest last number")
        } else {
            (format!("\"{incarnation}/{last}\" if the consumers have had all, "), "")
        };
        Err(Stop::Stuck(format!(
            "the stream {} has removed the messages that would show whether the cluster {predecessor} has published {} after \
             {position}. Restart all nodes with nats.resume_after = {all}\"{incarnation}/{position}\" if the consumers have had \
             none, or else the Tidemark-Position of the last of these events that they have handled{second}",
            self.stream,
            counted(doubtful.len() as u64, "event")
        )))
    }

    /// The events after `after` and up to `to` that another cluster has too, if it has this one's up to the id `own_to`.
    pub(super) async fn shared_events(
        &self,
        history: &History,
        after: Position,
        to: Position,
        own_to: i64,
    ) -> Result<BTreeSet<Position>, Stop> {
        let from = history.readable_from(after);
        let (mut events, mut shared) = (self.positions(from, v1::Direction::Ascending)?, BTreeSet::new());
        while let Some(position) = events.try_next().await?.filter(|position| *position <= to) {
            let is_shared = position.prepare_position <= own_to || !history.has_assigned(position);
            shared.extend((position > after && is_shared).then_some(position));
        }
        Ok(shared)
    }

    /// By `nats.resume_after`.
    pub(super) fn chosen_beginning(&self, history: &History) -> Option<Position> {
        self.chosen(history).max()
    }

    /// The largest event id that `nats.resume_after` names. A scheduled event has an older id than events before its position.
    pub(super) fn chosen_id(&self, history: &History) -> i64 {
        self.chosen(history).map(|position| position.prepare_position).max().unwrap_or(0)
    }

    fn chosen(&self, history: &History) -> impl Iterator<Item = Position> {
        entries(self.shared.recovery.resume_after.as_deref())
            .filter_map(|entry| entry.parse::<Origin>().ok())
            .filter(|chosen| {
                chosen.incarnation == self.boundary.incarnation && chosen.position <= history.head
            })
            .map(|chosen| chosen.position)
    }

    async fn first_event(&self) -> Result<Option<Position>, Stop> {
        Ok(self.positions(Position::START, v1::Direction::Ascending)?.try_next().await?)
    }

    /// Nothing if the stream has removed it.
    pub(super) async fn message(&self, stream: &Stream, number: u64) -> Result<Option<StreamMessage>, Stop> {
        match persist(FETCH_EVERY, || stream.get_raw_message(number)).await {
            Ok(message) => Ok(Some(message)),
            Err(error) if error.kind() == RawMessageErrorKind::NoMessageFound => Ok(None),
            Err(error) => Err(self.failed(&format!("read message {number} of"), error)),
        }
    }
}
