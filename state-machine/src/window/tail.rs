//! The window of one boundary.

use std::{collections::VecDeque, ops::ControlFlow};

use bytes::Bytes;
use tidemark_storage::{Bucket, Direction, KeyRange, Overlay, Position, key, tables};

use super::candidates::{Candidates, KnownFields, KnownValues};
use crate::{
    boundary::Boundary,
    context::Observation,
    fault::Fault,
    query::LazyFields,
    read::{Latest, PreparedQuery, Unlimited, latest},
    seeded,
    stored_event::Event,
};

/// Events of one window: four times what a tail may have grown to before its entry is proposed.
const EVENTS_MAX: usize = 16_384;

/// A window that is asked about fewer events than this keeps no more: a small one stays in the caches of the processor.
const EVENTS_MIN: usize = 256;

/// Bytes of their values.
const BYTES_MAX: usize = 16 << 20;

/// A window is dropped when it has taken in this many times the last tail that it was asked about, without another question.
/// By then maintaining it has cost more than opening it again would.
const IDLE_TAILS: usize = 4;

/// The newest visible events of one boundary.
#[derive(Debug)]
pub(super) struct Window {
    /// Every event after it that has become visible is in `tail`.
    start: Position,
    /// Ascending by position: whatever becomes visible sorts after everything visible before.
    tail: VecDeque<InTail>,
    /// The number of the first event in `tail`; numbers ascend by one and are never used again.
    first_number: u64,
    bytes: usize,
    fields: KnownFields,
    /// Scheduled events up to this bucket are in `tail`.
    due_to: Bucket,
    /// The store has no event of the boundary between `due_to` and this bucket; none: nor any later one.
    next_due: Option<Bucket>,
    added_since_asked: usize,
    /// Events in the last tail that was asked about.
    asked_about: usize,
    /// Events that are kept: twice as many as the longest tail that was asked about lately.
    keep: usize,
}

#[derive(Debug)]
struct InTail {
    event: Event,
    bytes: usize,
}

impl Window {
    /// A window that begins at `frontier`.
    pub(super) fn open(
        overlay: &Overlay<'_>,
        boundary: &Boundary,
        frontier: Position,
        now_ms: u64,
    ) -> Result<Self, Fault> {
        let now = boundary.clock_bucket(now_ms);
        let mut window = Self {
            start: frontier,
            tail: VecDeque::new(),
            first_number: 0,
            bytes: 0,
            fields: KnownFields::default(),
            due_to: now,
            next_due: None,
            added_since_asked: 0,
            asked_about: 0,
            keep: EVENTS_MAX,
        };
        let hash = boundary.hash();
        window.take_in(
            overlay,
            &KeyRange::new(key::position_upper(hash, frontier), key::due_upper(hash, now)),
        )?;
        window.look_ahead(overlay, boundary)?;
        Ok(window)
    }

    /// Bytes of the events in it.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether no tail check has used the window for a long time.
    pub(super) fn is_idle(&self) -> bool {
        self.added_since_asked >= (IDLE_TAILS * self.asked_about).clamp(IDLE_TAILS * EVENTS_MIN, EVENTS_MAX)
    }

    /// Takes in the scheduled events that `now_ms` makes due. Call it before anything else of an entry.
    pub(super) fn advance(
        &mut self,
        overlay: &Overlay<'_>,
        boundary: &Boundary,
        now_ms: u64,
    ) -> Result<(), Fault> {
        if seeded!(TailIgnoresDue) {
            return Ok(());
        }
        let now = boundary.clock_bucket(now_ms);
        if self.next_due.is_some_and(|due| due <= now) {
            let hash = boundary.hash();
            // Within the bucket of the clock there may be events of this window already.
            let known = self.tail.back().map_or(self.start, |newest| newest.event.position());
            let lower = key::due_upper(hash, self.due_to).max(key::position_upper(hash, known));
            self.due_to = now;
            self.take_in(overlay, &KeyRange::new(lower, key::due_upper(hash, now)))?;
            self.look_ahead(overlay, boundary)?;
        }
        self.due_to = self.due_to.max(now);
        Ok(())
    }

    /// Adds an event that was just written: to the tail if it is visible, or as one that will come due.
    pub(super) fn add(&mut self, boundary: &Boundary, event: Event, known_values: KnownValues, now_ms: u64) {
        let bucket = event.key.bucket;
        if bucket > boundary.clock_bucket(now_ms) {
            self.next_due = Some(self.next_due.map_or(bucket, |due| due.min(bucket)));
            return;
        }
        self.push(event, known_values);
    }

    /// The values of an event in the fields that this window knows.
    pub(super) fn known_values(&mut self, fields: &mut LazyFields<'_>) -> KnownValues {
        self.fields.known_values(fields)
    }

    /// As [`super::Windows::latest_match`].
    pub(super) fn latest_match(
        &mut self,
        overlay: &Overlay<'_>,
        boundary: &Boundary,
        observation: &Observation,
        frontier: Position,
        now_ms: u64,
    ) -> Result<Position, Fault> {
        self.added_since_asked = 0;
        if let Some(position) = self.latest_in_tail(observation, frontier, now_ms) {
            return Ok(position);
        }
        if frontier >= self.start {
            return Ok(Position::NONE);
        }
        // More is kept from now on.
        self.keep = (self.tail.len() * 2).clamp(self.keep, EVENTS_MAX);
        let hash = boundary.hash();
        let range = KeyRange::new(key::position_upper(hash, frontier), key::position_upper(hash, self.start));
        let asked = PreparedQuery::new(observation.query.clone());
        match latest::scan_latest(overlay, &range, &asked, now_ms, &mut Unlimited)? {
            Latest::Found(event) => Ok(event.position()),
            Latest::Nothing | Latest::OverBudget => Ok(Position::NONE),
        }
    }

    fn latest_in_tail(
        &mut self,
        observation: &Observation,
        frontier: Position,
        now_ms: u64,
    ) -> Option<Position> {
        let skipped = self.tail.partition_point(|in_tail| in_tail.event.position() <= frontier);
        self.asked_about = self.tail.len() - skipped;
        // Falls slowly and grows at once.
        self.keep = (self.keep - self.keep / 64).max(2 * self.asked_about).clamp(EVENTS_MIN, EVENTS_MAX);
        let from = self.first_number + skipped as u64;
        let end = self.first_number + self.tail.len() as u64;
        if from == end {
            return None;
        }
        let candidates = {
            let (tail, first) = (&self.tail, self.first_number);
            let events = tail.iter().enumerate().map(|(at, in_tail)| (first + at as u64, &in_tail.event));
            self.fields.candidates(&observation.query, from, events)
        };
        // Most contexts share nothing with the tail: then not even the query is compiled.
        let numbers: Box<dyn Iterator<Item = u64>> = match candidates {
            Candidates::These(numbers) if numbers.is_empty() => return None,
            Candidates::These(numbers) => Box::new(numbers.into_iter().rev()),
            Candidates::All => Box::new((from..end).rev()),
        };
        let asked = PreparedQuery::new(observation.query.clone());
        let numbers = numbers.filter(|number| !seeded!(WindowForgetsNewest) || number + 1 != end);
        let events = numbers.map(|number| &self.tail[(number - self.first_number) as usize].event);
        let is_visible = |event: &&Event| event.stored.expires_at_ms.is_none_or(|at| at > now_ms);
        events.filter(is_visible).find(|event| asked.matches(event)).map(Event::position)
    }

    /// Adds the events of `range`, which sort after all that are there. If they are more than are kept, however
    /// many came due at once, only the newest are read, and the window begins after the others.
    fn take_in(&mut self, overlay: &Overlay<'_>, range: &KeyRange) -> Result<(), Fault> {
        if range.is_empty() {
            return Ok(());
        }
        let (mut newest, mut bytes, mut left_out) = (Vec::new(), 0, Ok(None));
        overlay.scan(range, Direction::Descending, &mut |physical_key, value| {
            let is_full = newest.len() >= self.keep || bytes > BYTES_MAX;
            let event = tables::parse_event_key(physical_key).map_err(Fault::from).and_then(|key| {
                if is_full {
                    left_out = Ok(Some(key.position()));
                    return Ok(());
                }
                bytes += value.len();
                newest.push(Event::decode(key, Bytes::copy_from_slice(value))?);
                Ok(())
            });
            match event {
                Ok(()) if !is_full => ControlFlow::Continue(()),
                Ok(()) => ControlFlow::Break(()),
                Err(fault) => {
                    left_out = Err(fault);
                    ControlFlow::Break(())
                }
            }
        })?;
        if let Some(left_out) = left_out? {
            while !self.tail.is_empty() {
                self.drop_oldest();
            }
            self.start = left_out;
        }
        for event in newest.into_iter().rev() {
            let known_values = self.fields.known_values(&mut LazyFields::of(&event));
            self.push(event, known_values);
        }
        Ok(())
    }

    /// Finds the first bucket after `due_to` that has an event.
    fn look_ahead(&mut self, overlay: &Overlay<'_>, boundary: &Boundary) -> Result<(), Fault> {
        let hash = boundary.hash();
        let range = KeyRange::new(key::due_upper(hash, self.due_to), key::boundary_upper(hash));
        let mut next = Ok(None);
        if !range.is_empty() {
            overlay.scan(&range, Direction::Ascending, &mut |physical_key, _| {
                next = tables::parse_event_key(physical_key).map(|key| Some(key.bucket));
                ControlFlow::Break(())
            })?;
        }
        self.next_due = next?;
        Ok(())
    }

    fn push(&mut self, event: Event, known_values: KnownValues) {
        let newest = self.tail.back().map_or(self.start, |newest| newest.event.position());
        assert!(event.position() > newest, "whatever becomes visible sorts after everything visible before");
        let number = self.first_number + self.tail.len() as u64;
        // Texts and framing are small beside data and metadata, and counted roughly.
        let bytes = event.stored.data.len() + event.stored.metadata.len() + known_values.bytes() + 256;
        self.fields.add(number, known_values);
        self.bytes += bytes;
        self.added_since_asked += 1;
        self.tail.push_back(InTail { event, bytes });
        while self.tail.len() > self.keep || self.bytes > BYTES_MAX {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) {
        let Some(oldest) = super::pop_oldest(&mut self.tail) else { return };
        self.start = oldest.event.position();
        self.bytes -= oldest.bytes;
        self.fields.forget(self.first_number);
        self.first_number += 1;
    }
}
