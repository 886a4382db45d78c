//! Tracks when time alone next changes the state: an event comes due (with or without conditions) or expires, or a
//! lease ends. The leader moves the clock at that moment, and need not search for it.

use std::ops::ControlFlow;

use bytes::Bytes;
use tidemark_storage::{Direction, EventKey, KeyRange, Read, tables};

use crate::{
    fault::Fault,
    first_format::is_first_format,
    lease::{self, LeaseTime},
    query::LazyFields,
    read,
    scan::{first_key, some_keys},
    state::State,
    stored_event::Event,
};

/// Boundaries that one chunk wakes one by one; beyond them it wakes the readers of all boundaries.
const WOKEN_MAX: usize = 256;

/// Due events, and their bytes, whose values one chunk reads; beyond them it wakes all readers of their boundaries.
const ANNOUNCED_MAX: usize = 256;
const ANNOUNCED_BYTES_MAX: usize = 1 << 20;

/// No such moment.
const NEVER: u64 = u64::MAX;

/// What time will change next, milliseconds since 1970; `None` is never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NextMoments {
    /// An event comes due.
    pub due_ms: Option<u64>,
    /// Anything: an event comes due, with or without conditions, or expires, or a lease ends.
    pub any_ms: Option<u64>,
}

impl NextMoments {
    /// Those of a state.
    pub fn read(source: &(impl Read + ?Sized)) -> Result<Self, Fault> {
        if is_first_format(source)? {
            return Ok(Self::default());
        }
        let clock_ms = read::clock_ms(source)?;
        let lease_ms = match lease::first_end(source)? {
            Some(end_ms) => LeaseTime::read(source)?.clock_at(end_ms),
            None => NEVER,
        };
        let others = [first_expiry(source, clock_ms)?, first_wait(source, clock_ms)?, lease_ms];
        Ok(Self::of(first_due(source, clock_ms)?, others))
    }

    fn of(due_ms: u64, others: [u64; 3]) -> Self {
        let known = |moment_ms| (moment_ms != NEVER).then_some(moment_ms);
        Self { due_ms: known(due_ms), any_ms: known(others.into_iter().fold(due_ms, u64::min)) }
    }
}

/// The next moments, as far as they are remembered.
///
/// **Invariant**: nothing happens or expires between the clock and these. One that is cancelled may be remembered.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Upcoming {
    /// Nothing: not looked for yet.
    due_ms: Option<u64>,
    expiry_ms: Option<u64>,
    /// A conditional event comes due.
    wait_ms: Option<u64>,
    /// The result of a conditional event expires. The leader does not move the clock for that.
    outcome_ms: Option<u64>,
}

impl Upcoming {
    /// Whether an event may come due between the start of the chunk and `now_ms`.
    pub(crate) fn may_come_due_by(&self, now_ms: u64) -> bool {
        self.due_ms.is_none_or(|due_ms| due_ms <= now_ms)
    }

    pub(crate) fn note_due(&mut self, due_ms: u64) {
        self.due_ms = self.due_ms.map(|known| known.min(due_ms));
    }

    pub(crate) fn note_expiry(&mut self, expires_at_ms: u64) {
        self.expiry_ms = self.expiry_ms.map(|known| known.min(expires_at_ms));
    }

    pub(crate) fn note_wait(&mut self, due_ms: u64) {
        self.wait_ms = self.wait_ms.map(|known| known.min(due_ms));
    }

    pub(crate) fn note_outcome(&mut self, expires_at_ms: u64) {
        self.outcome_ms = self.outcome_ms.map(|known| known.min(expires_at_ms));
    }
}

/// The next moment of one kind after the clock has gone from `from_ms` to `now_ms`, and whether it has passed one.
/// `first` finds the first one after a time.
fn next_moment(
    known: Option<u64>,
    (from_ms, now_ms): (u64, u64),
    first: impl Fn(u64) -> Result<u64, Fault>,
) -> Result<(bool, u64), Fault> {
    let next_ms = known.map_or_else(|| first(from_ms), Ok)?;
    if next_ms <= now_ms { Ok((true, first(now_ms)?)) } else { Ok((false, next_ms)) }
}

/// How far rows that time made useless are removed: the last one of each kind, empty if none was.
#[derive(Clone, Debug, Default)]
pub(crate) struct SweepProgress {
    pub(crate) schedule: Bytes,
    pub(crate) expiry: Bytes,
    pub(crate) outcomes: Bytes,
}

/// What the passing of time did in one chunk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimeEffects {
    /// Events that came due; counted no further than [`TimeEffects::COUNTED_MAX`].
    pub came_due: usize,
    /// Events came due or expired, so there are rows that a [`Sweep`](crate::command::Sweep) removes.
    pub left_rows: bool,
    /// Conditional events came due: a leader has to look at them.
    pub ended_waits: bool,
}

impl TimeEffects {
    /// As many events as a tail check should look at.
    pub const COUNTED_MAX: usize = 4_096;

    /// Whether more events came due than a tail check should read.
    pub fn is_flood(&self) -> bool {
        self.came_due >= Self::COUNTED_MAX
    }
}

impl State<'_> {
    /// Takes note of what has come since the chunk began, and of what comes next.
    pub(crate) fn pass_time(&mut self) -> Result<(TimeEffects, NextMoments), Fault> {
        if self.cache.is_first_format {
            // It has no such rows, and others in the expiry table.
            return Ok(Default::default());
        }
        let time = (self.chunk_began_at_ms(), self.cache.clock.0);
        if self.cache.upcoming.may_come_due_by(self.cache.clock.0) {
            self.cache.recent_values.note_came_due(self.cache.clock.0);
        }
        let Upcoming { due_ms, expiry_ms, wait_ms, outcome_ms } = self.cache.upcoming;
        let overlay = &self.overlay;
        let (came_due, due_ms) = next_moment(due_ms, time, |after_ms| first_due(overlay, after_ms))?;
        let (expired, expiry_ms) = next_moment(expiry_ms, time, |after_ms| first_expiry(overlay, after_ms))?;
        let (ended_waits, wait_ms) = next_moment(wait_ms, time, |after_ms| first_wait(overlay, after_ms))?;
        let (forgotten, outcome_ms) =
            next_moment(outcome_ms, time, |after_ms| first_outcome(overlay, after_ms))?;
        let mut passed =
            TimeEffects { came_due: 0, left_rows: came_due || expired || forgotten, ended_waits };
        if came_due {
            let (from_ms, now_ms) = time;
            passed.came_due = due_between(&self.overlay, from_ms, now_ms)?;
            self.touch_due(from_ms, now_ms)?;
        }
        self.cache.upcoming = Upcoming {
            due_ms: Some(due_ms),
            expiry_ms: Some(expiry_ms),
            wait_ms: Some(wait_ms),
            outcome_ms: Some(outcome_ms),
        };
        let lease_ms = self.next_lease_end()?.unwrap_or(NEVER);
        Ok((passed, NextMoments::of(due_ms, [expiry_ms, wait_ms, lease_ms])))
    }

    /// Wakes the readers that an event which has come due may concern, as if it were new.
    pub(crate) fn announce_due(&mut self, key: EventKey) -> Result<(), Fault> {
        let boundary = self.boundary(key.boundary)?.filter(|known| known.state.keeps_rows());
        if let Some(incarnation) = boundary.map(|known| known.incarnation)
            && self.due_bytes < ANNOUNCED_BYTES_MAX
            && let Some(value) = self.overlay.get(&tables::event_key(&key))?
        {
            self.due_bytes += value.len();
            let (event, indexes) = (Event::decode(key, value)?, self.indexes(key.boundary, incarnation)?);
            let recent = &mut self.cache.recent_values;
            recent.add_type(key, &event.stored.event_type);
            indexes.entries_and_values(
                &mut LazyFields::of(&event),
                |_| false,
                |name, value| recent.add(key, name, value),
            );
            self.appended.insert(key.boundary);
        } else {
            self.touched.insert(key.boundary);
        }
        Ok(())
    }

    /// Wakes the readers of boundaries whose events have come due.
    fn touch_due(&mut self, from_ms: u64, now_ms: u64) -> Result<(), Fault> {
        let mut range = tables::schedule_range(from_ms, now_ms);
        let rows = some_keys(&self.overlay, &range, ANNOUNCED_MAX + 1)?;
        if rows.len() <= ANNOUNCED_MAX {
            return rows.iter().try_for_each(|row| self.announce_due(tables::parse_schedule_key(row)?.1));
        }
        for _ in 0..WOKEN_MAX {
            let Some(row) = first_key(&self.overlay, &range)? else { return Ok(()) };
            let (due_ms, key) = tables::parse_schedule_key(&row)?;
            self.touched.insert(key.boundary);
            range.lower = Some(tables::schedule_after(due_ms, key.boundary));
        }
        self.all_touched = true;
        Ok(())
    }
}

/// How many events come due when the clock goes from `after_ms` to `until_ms`, counted no further than
/// [`TimeEffects::COUNTED_MAX`].
pub fn due_between(source: &(impl Read + ?Sized), after_ms: u64, until_ms: u64) -> Result<usize, Fault> {
    let range = tables::schedule_range(after_ms, until_ms);
    let mut count = 0;
    if !range.is_empty() {
        source.scan(&range, Direction::Ascending, &mut |_, _| {
            count += 1;
            if count < TimeEffects::COUNTED_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
    }
    Ok(count)
}

/// Schedule rows of everything that has happened at `now_ms`.
pub(crate) fn happened_until(now_ms: u64) -> KeyRange {
    KeyRange {
        lower: tables::table_range(tables::SCHEDULE).lower,
        upper: tables::schedule_range(now_ms, now_ms).upper,
    }
}

/// Expiry rows of all events that have expired at `now_ms`.
pub(crate) fn expired_until(now_ms: u64) -> KeyRange {
    KeyRange {
        lower: tables::event_expiry_from(0).lower,
        upper: tables::event_expiry_from(now_ms.saturating_add(1)).lower,
    }
}

/// Expiry rows of all outcomes of conditional events that are forgotten at `now_ms`.
pub(crate) fn forgotten_until(now_ms: u64) -> KeyRange {
    KeyRange {
        lower: tables::outcome_expiry_from(0).lower,
        upper: tables::outcome_expiry_from(now_ms.saturating_add(1)).lower,
    }
}

fn first_due(source: &(impl Read + ?Sized), after_ms: u64) -> Result<u64, Fault> {
    let row = first_key(source, &tables::schedule_range(after_ms, NEVER))?;
    row.map_or(Ok(NEVER), |row| Ok(tables::parse_schedule_key(&row)?.0))
}

fn first_expiry(source: &(impl Read + ?Sized), after_ms: u64) -> Result<u64, Fault> {
    first_end(source, &tables::event_expiry_from(after_ms.saturating_add(1)))
}

/// When the first idempotency key expires, milliseconds since 1970; [`u64::MAX`] if there is none.
pub fn first_key_expiry_ms(source: &(impl Read + ?Sized)) -> Result<u64, Fault> {
    first_end(source, &tables::idempotency_expiry_from(0))
}

/// When the first conditional event after `after_ms` comes due.
pub(crate) fn first_wait(source: &(impl Read + ?Sized), after_ms: u64) -> Result<u64, Fault> {
    first_end(source, &tables::wait_expiry_from(after_ms.saturating_add(1)))
}

fn first_outcome(source: &(impl Read + ?Sized), after_ms: u64) -> Result<u64, Fault> {
    first_end(source, &tables::outcome_expiry_from(after_ms.saturating_add(1)))
}

/// The time of the first expiry row in `range`.
fn first_end(source: &(impl Read + ?Sized), range: &KeyRange) -> Result<u64, Fault> {
    let row = first_key(source, range)?;
    row.map_or(Ok(NEVER), |row| Ok(tables::parse_expiry_key(&row)?.0))
}
