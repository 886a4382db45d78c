//! Events that happen later only if facts hold then.
//!
//! Such an event has no position until it happens. A row holds it under a handle, the event id that its save took
//! for it, and afterwards holds its result, for as long as the boundary remembers idempotency keys. When its time
//! has come, the leader checks its observations against the history ([`due`]); apply looks at what came since and
//! decides.
//!
//! **Invariant**: a row stops being pending in the batch that writes the event, or that says why there is none. So the
//! event happens once or never.

pub mod due;
mod rows;

use std::{num::NonZeroU64, ops::ControlFlow};

use bytes::Bytes;
use prost::Message;
use tidemark_proto::record::{self, StoredEvent, conditional_event_row::State as RowState};
use tidemark_storage::{
    Direction, EventId, EventKey, Position, Read, key,
    tables::{self, ConditionalKey},
};

use crate::{
    boundary::Boundary,
    context::{WriteContext, position_from_record, position_to_record},
    fault::Fault,
    read, retention,
    stored_event::Event,
};

pub(crate) use rows::{next_end, pending};

/// What is known under a handle.
#[derive(Clone, Debug, PartialEq)]
pub enum ConditionalEvent {
    /// It is still to be decided.
    Pending(PendingEvent),
    /// It happened at this position.
    Happened(Position),
    /// It never happens, because an observation did not hold.
    Dropped(DroppedEvent),
    /// It never happens, because it was taken back.
    Cancelled,
}

/// A conditional event that is still to be decided.
#[derive(Clone, Debug, PartialEq)]
pub struct PendingEvent {
    /// Its name.
    pub key: ConditionalKey,
    /// Encoded `StoredEvent`, fields 1 to 15.
    pub stored: Bytes,
    /// Lifetime in milliseconds from the moment at which it happens; `None` is for ever.
    pub ttl_ms: Option<NonZeroU64>,
    /// Replicated time of the save, milliseconds since 1970.
    pub appended_at_ms: u64,
    /// It is decided from then on, milliseconds since 1970.
    pub due_ms: u64,
    /// It happens only if this holds then.
    pub fire_if: WriteContext,
}

/// Why a conditional event never happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DroppedEvent {
    /// Index of the observation that did not hold.
    pub observation_index: u32,
    /// The position that was observed.
    pub expected: Position,
    /// The position of the latest match, or [`retention::REMOVED`].
    pub actual: Position,
}

impl PendingEvent {
    /// Where it stands among what is still to happen: in the bucket in which it comes due.
    pub fn place(&self, boundary: &Boundary) -> Position {
        Position::new(key::bucket_due(self.due_ms, boundary.definition.time_bucket_ms), self.key.handle)
    }

    /// For each observation, the position after which it needs all events. Each needs those after the save.
    pub(crate) fn holds(&self, boundary: &Boundary) -> impl Iterator<Item = Position> {
        let saved_at = Position::new(boundary.clock_bucket(self.appended_at_ms), self.key.handle);
        self.fire_if.iter().map(move |(observation, kind)| {
            retention::needs_events_after(observation, kind)
                .map_or(saved_at, |position| position.min(saved_at))
        })
    }

    pub(crate) fn hold_key(&self, boundary: &Boundary) -> Bytes {
        tables::hold_key(&self.key, self.holds(boundary).min().expect("a context has an observation"))
    }

    /// The first event id of the save that it came with.
    pub(crate) fn save_id(&self) -> Result<EventId, Fault> {
        Ok(EventId::new(self.key.handle.get().saturating_sub(self.decode_stored()?.write_index.into()))?)
    }

    pub(crate) fn decode_stored(&self) -> Result<StoredEvent, Fault> {
        StoredEvent::decode(self.stored.clone())
            .map_err(|source| corrupt(&tables::conditional_key(&self.key), Some(source)))
    }

    /// The event as it would be if it happened at its [`place`](Self::place).
    pub fn to_event(&self, boundary: &Boundary) -> Result<Event, Fault> {
        let key = EventKey::at(self.key.boundary, self.place(boundary));
        let stored = StoredEvent {
            // It is no part of the save that it came with: the fact that it happens has a context of its own.
            write_index: 0,
            appended_at_ms: self.appended_at_ms,
            happened_at_ms: self.due_ms,
            expires_at_ms: self.ttl_ms.and_then(|ttl_ms| self.due_ms.checked_add(ttl_ms.get())),
            write_commit_position: key.bucket.get(),
            ..self.decode_stored()?
        };
        Ok(Event { key, stored })
    }

    fn encode(&self) -> Vec<u8> {
        let pending = record::PendingEvent {
            stored: self.stored.clone(),
            ttl_ms: self.ttl_ms.map(NonZeroU64::get),
            appended_at_ms: self.appended_at_ms,
            due_ms: self.due_ms,
            fire_if: self.fire_if.encoded().clone(),
        };
        record::ConditionalEventRow { state: Some(RowState::Pending(pending)), expires_at_ms: 0 }
            .encode_to_vec()
    }
}

/// Whether the row is of an event that is still to be decided.
pub fn is_pending(physical: &[u8], value: &Bytes) -> Result<bool, Fault> {
    Ok(decode_pending(physical, value)?.is_some())
}

/// The event in a row of the table, if it is still to be decided.
pub(crate) fn decode_pending(physical: &[u8], value: &Bytes) -> Result<Option<PendingEvent>, Fault> {
    let Some(key) = tables::parse_conditional_key(physical)? else { return Ok(None) };
    let ConditionalEvent::Pending(event) = Row::decode(physical, &key, value.clone())?.event else {
        return Ok(None);
    };
    Ok(Some(event))
}

/// What is known under the handle in `key`; nothing if there was no such event, or if it is forgotten.
pub fn conditional_event(
    source: &(impl Read + ?Sized),
    key: &ConditionalKey,
) -> Result<Option<ConditionalEvent>, Fault> {
    lookup(source, key, read::clock_ms(source)?)
}

/// As [`conditional_event`], at a time of the replicated clock.
pub(crate) fn lookup(
    source: &(impl Read + ?Sized),
    key: &ConditionalKey,
    now_ms: u64,
) -> Result<Option<ConditionalEvent>, Fault> {
    let physical = tables::conditional_key(key);
    let Some(value) = source.get(&physical)? else { return Ok(None) };
    let row = Row::decode(&physical, key, value)?;
    Ok((row.expires_at_ms.is_none_or(|at| at > now_ms)).then_some(row.event))
}

/// Some of the conditional events that are still to be decided.
#[derive(Clone, Debug, PartialEq)]
pub struct PendingPage {
    /// The events and the bytes of their rows, in the order in which they come due.
    pub events: Vec<(PendingEvent, usize)>,
    /// The [`place`](PendingEvent::place) at which the next page begins; `None` if there is none.
    pub next: Option<Position>,
}

/// Reads a page of the conditional events of `boundary` that are still to be decided, from the place `from` on:
/// within the limits of events and bytes, except that one event always fits.
pub fn read_pending(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    from: Option<Position>,
    (count_max, bytes_max): (usize, usize),
) -> Result<PendingPage, Fault> {
    let range = tables::pending_from(boundary.hash(), from.unwrap_or(Position::START));
    let (mut places, mut fault) = (Vec::new(), None);
    source.scan(
        &range,
        Direction::Ascending,
        &mut |physical, _| match tables::parse_pending_key(physical) {
            Ok(place) => {
                places.push(place);
                if places.len() <= count_max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            }
            Err(error) => {
                fault = Some(Fault::from(error));
                ControlFlow::Break(())
            }
        },
    )?;
    if let Some(fault) = fault {
        return Err(fault);
    }
    let (mut page, mut bytes) = (PendingPage { events: Vec::new(), next: None }, 0);
    for place in places {
        let key = ConditionalKey { boundary: boundary.hash(), handle: place.parts().1 };
        let (event, row_bytes) = rows::pending(source, &key)?
            .ok_or_else(|| corrupt(&tables::pending_key(boundary.hash(), place), None))?;
        let has_room = page.events.is_empty() || bytes + row_bytes <= bytes_max;
        if page.events.len() == count_max || !has_room {
            page.next = Some(place);
            break;
        }
        bytes += row_bytes;
        page.events.push((event, row_bytes));
    }
    Ok(page)
}

/// The row of a conditional event, typed.
struct Row {
    event: ConditionalEvent,
    /// When it is forgotten; `None` as long as it is pending.
    expires_at_ms: Option<u64>,
}

impl Row {
    fn encode(&self) -> Vec<u8> {
        let state = match &self.event {
            ConditionalEvent::Pending(event) => return event.encode(),
            ConditionalEvent::Happened(position) => RowState::Happened(position_to_record(*position)),
            ConditionalEvent::Dropped(dropped) => RowState::Dropped(record::DroppedEvent {
                observation_index: dropped.observation_index,
                expected: Some(position_to_record(dropped.expected)),
                actual: Some(position_to_record(dropped.actual)),
            }),
            ConditionalEvent::Cancelled => RowState::Cancelled(true),
        };
        let expires_at_ms = self.expires_at_ms.unwrap_or(u64::MAX);
        record::ConditionalEventRow { state: Some(state), expires_at_ms }.encode_to_vec()
    }

    fn decode(physical: &[u8], key: &ConditionalKey, value: Bytes) -> Result<Self, Fault> {
        let row =
            record::ConditionalEventRow::decode(value).map_err(|source| corrupt(physical, Some(source)))?;
        let malformed = || corrupt(physical, None);
        let place = |place: Option<record::Position>| place.map(position_from_record).ok_or_else(malformed);
        let event = match row.state.ok_or_else(malformed)? {
            RowState::Pending(pending) => ConditionalEvent::Pending(PendingEvent {
                key: *key,
                stored: pending.stored,
                ttl_ms: pending.ttl_ms.and_then(NonZeroU64::new),
                appended_at_ms: pending.appended_at_ms,
                due_ms: pending.due_ms,
                fire_if: WriteContext::decode(pending.fire_if).map_err(|_| malformed())?,
            }),
            RowState::Happened(position) => ConditionalEvent::Happened(position_from_record(position)),
            RowState::Dropped(dropped) => ConditionalEvent::Dropped(DroppedEvent {
                observation_index: dropped.observation_index,
                expected: place(dropped.expected)?,
                actual: place(dropped.actual)?,
            }),
            RowState::Cancelled(_) => ConditionalEvent::Cancelled,
        };
        let is_pending = matches!(event, ConditionalEvent::Pending(_));
        Ok(Self { event, expires_at_ms: (!is_pending).then_some(row.expires_at_ms) })
    }
}

fn corrupt(physical: &[u8], source: Option<prost::DecodeError>) -> Fault {
    Fault::CorruptRow { table: "conditional events", key: physical.to_vec(), source }
}
