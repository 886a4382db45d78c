//! Counts the event types of a boundary and their fields, a few events at a time.
//!
//! **Invariant**: a type or a name that found no room never finds any later, so every listed count is exact.

use std::{collections::BTreeMap, ops::ControlFlow};

use tidemark_storage::{Direction, EventKey, KeyRange, Position, Read, key, tables};

use super::{Budget, FirstVisiblePositions, PageRequest, RowBudget, each_upcoming};
use crate::{
    boundary::Boundary,
    conditional::read_pending,
    fault::Fault,
    index::search::step,
    query::{
        LazyFields,
        shape::{Kinds, Shape},
    },
    retention,
    scan::each_row,
    stored_event::{Event, EventTimes},
};

/// Of types, and of the names of each type.
const LISTED_MAX: usize = 1_000;

/// What a name takes besides its text, in a tree whose nodes are half full.
const NAME_BYTES: usize = 192;

/// The same for a type, with the first node of its names.
const TYPE_BYTES: usize = 1_024;

/// Names leave this much for further types.
const RESERVED_BYTES: usize = 2 << 20;

/// Bytes of the events that one step reads, for each row that it may read.
const BYTES_PER_ROW: usize = 1_024;

/// What a boundary contains up to a position. It has no `Debug`, because names may be personal data.
#[derive(Clone)]
#[non_exhaustive]
pub struct Census {
    /// By name.
    pub types: BTreeMap<String, TypeCounts>,
    /// All counted events.
    pub events: u64,
    /// Those of them whose types found no room.
    pub unlisted: u64,
    /// Everything up to here is counted.
    pub counted_to: Position,
    /// An upper estimate of its memory.
    pub bytes: usize,
}

/// The events of one type.
#[derive(Clone)]
#[non_exhaustive]
pub struct TypeCounts {
    /// Their number.
    pub events: u64,
    /// Those of them that have not happened.
    pub scheduled: u64,
    /// The oldest one.
    pub first: Position,
    /// The newest one that has happened, if any has.
    pub last: Position,
    /// By the names that queries use.
    pub fields: BTreeMap<String, FieldCounts>,
    /// Some names are too long, or found no room.
    pub has_more_fields: bool,
}

/// Numbers of events, by what they have under one name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FieldCounts {
    /// A string, a number or a boolean.
    pub events: u64,
    /// A string.
    pub strings: u64,
    /// A number.
    pub numbers: u64,
    /// A boolean.
    pub booleans: u64,
    /// Null.
    pub nulls: u64,
    /// An attribute.
    pub attributes: u64,
}

impl FieldCounts {
    fn add(&mut self, kinds: Kinds) {
        self.events += u64::from(kinds.has_value());
        self.strings += u64::from(kinds.string);
        self.numbers += u64::from(kinds.number);
        self.booleans += u64::from(kinds.boolean);
        self.nulls += u64::from(kinds.null);
        self.attributes += u64::from(kinds.attribute);
    }
}

impl Default for Census {
    fn default() -> Self {
        Self { types: BTreeMap::new(), events: 0, unlisted: 0, counted_to: Position::START, bytes: 0 }
    }
}

impl Census {
    /// The limit of [`bytes`](Self::bytes).
    pub const BYTES_MAX: usize = 16 << 20;

    /// Counts the visible events among the next `rows` rows, but none after `until`.
    pub fn advance(
        &mut self,
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
        first_visible: &FirstVisiblePositions,
        until: Position,
        rows: usize,
    ) -> Result<(), Fault> {
        let request = PageRequest {
            from: step(self.counted_to, Direction::Ascending),
            until: Some(until),
            direction: Direction::Ascending,
            count_max: rows,
            bytes_max: rows * BYTES_PER_ROW,
        };
        let page =
            first_visible.read_events(source, boundary, &request, None, &mut RowBudget(rows as u64))?;
        for (key, value) in page.events {
            self.add(&Event::decode(key, value)?);
        }
        let reached = page.next.map_or(until.min(page.frontier), Position::just_before);
        self.counted_to = self.counted_to.max(reached);
        Ok(())
    }

    /// Adds the scheduled events, and those that have come due since the count reached its position. The result must not
    /// [`advance`](Self::advance). False: the budget ended that.
    pub fn add_upcoming(
        &mut self,
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
        budget: &mut dyn Budget,
    ) -> Result<bool, Fault> {
        let (counted_to, clock_ms) = (self.counted_to, super::clock_ms(source)?);
        let lower = Some(key::position_upper(boundary.hash(), counted_to.max(boundary.removed_to)));
        let since = KeyRange { lower, ..retention::remaining(boundary, clock_ms) };
        let is_whole = each_row(source, since, budget, |physical, value| {
            let times = EventTimes::decode_from(physical, value)?;
            if times.happened_at_ms > times.appended_at_ms
                && times.expires_at_ms.is_none_or(|at| at > clock_ms)
            {
                self.add(&Event::decode(tables::parse_event_key(physical)?, value.clone())?);
            }
            Ok(ControlFlow::Continue(()))
        })? && each_upcoming(source, boundary, clock_ms, budget, |event, _| {
            let last = self.types.get(&event.stored.event_type).map(|counts| counts.last);
            self.add(event);
            if let Some(counts) = self.types.get_mut(&event.stored.event_type) {
                (counts.scheduled, counts.last) = (counts.scheduled + 1, last.unwrap_or(counts.last));
            }
        })?;
        self.counted_to = counted_to;
        Ok(is_whole)
    }

    /// Counts up to `rows` scheduled and as many conditional events from `from` on, and returns where to continue. Some events
    /// count twice, so only the names are exact.
    pub fn add_scheduled(
        &mut self,
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
        from: Option<Position>,
        rows: usize,
    ) -> Result<Option<Position>, Fault> {
        let most = (rows, rows * BYTES_PER_ROW);
        let plain = super::read_scheduled(source, boundary, from, most, &mut RowBudget(rows as u64))?;
        for (key, value) in plain.events {
            self.add(&Event::decode(key, value)?);
        }
        let pending = read_pending(source, boundary, from, most)?;
        for (event, _) in pending.events {
            self.add(&Event {
                key: EventKey::at(boundary.hash(), event.place(boundary)),
                stored: event.decode_stored()?,
            });
        }
        Ok(plain.next.into_iter().chain(pending.next).min())
    }

    /// Counts the next event.
    pub fn add(&mut self, event: &Event) {
        let (name, position) = (&event.stored.event_type, event.position());
        self.events += 1;
        self.counted_to = position;
        let mut reserve = |listed: usize, bytes: usize, bytes_max: usize| {
            let has_room = listed < LISTED_MAX && self.bytes + bytes <= bytes_max;
            self.bytes += if has_room { bytes } else { 0 };
            has_room
        };
        if !self.types.contains_key(name)
            && reserve(self.types.len(), TYPE_BYTES + name.len(), Self::BYTES_MAX)
        {
            let (first, last, fields) = (position, position, BTreeMap::new());
            self.types.insert(
                name.clone(),
                TypeCounts { events: 0, scheduled: 0, first, last, fields, has_more_fields: false },
            );
        }
        let Some(counts) = self.types.get_mut(name) else {
            self.unlisted += 1;
            return;
        };
        let shape = Shape::of(&mut LazyFields::of(event));
        counts.events += 1;
        counts.last = position;
        counts.has_more_fields |= shape.has_long_names;
        for (name, kinds) in shape.names() {
            if let Some(field) = counts.fields.get_mut(name) {
                field.add(kinds);
            } else if reserve(counts.fields.len(), NAME_BYTES + name.len(), Self::BYTES_MAX - RESERVED_BYTES)
            {
                counts.fields.entry(name.to_owned()).or_default().add(kinds);
            } else {
                counts.has_more_fields = true;
            }
        }
    }
}
