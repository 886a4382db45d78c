//! Counts the events that retention removes as the consequence of a command, before that command is proposed.
//!
//! **Invariant**: an exact preview has every stored event that the command leaves to retention undelivered, however long other
//! readers or a due time put that off. Limits count as they stand now.

use std::ops::ControlFlow;

use tidemark_storage::{EventId, Position, Read, tables};

use super::{Excess, HoldKind, has_conditions, holds, pending_holds, remaining};
use crate::{
    boundary::{Boundary, Retention},
    consumer_group::Backlog,
    counters::{Counters, counters},
    fault::Fault,
    index::search::LAST,
    positions::PositionReader,
    query::Query,
    read::{self, Budget, latest::is_expired},
    scan::each_row,
    schedule::{expired_until, happened_until},
    seeded,
    stored_event::Event,
};

/// The events that a command lets retention remove.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Preview {
    /// Their number.
    pub events: u64,
    /// Their bytes.
    pub bytes: u64,
    /// False: the budget ended the count, so there may be more.
    pub is_exact: bool,
    /// Those that the reader of a [`Release`] has not handled; without one, those that fit the limits and no group's query.
    pub undelivered: u64,
    /// Those of the undelivered ones that have not happened.
    pub scheduled: u64,
    /// The boundary has stored conditions.
    pub has_conditions: bool,
    /// The time by which ages were judged, milliseconds since 1970.
    pub clock_ms: u64,
}

impl Preview {
    /// Whether a [`Release`] with this preview may cost a reader events.
    pub fn is_surprise(&self) -> bool {
        self.undelivered > 0 || !self.is_exact
    }
}

/// A command that removes no event itself, but ends what keeps some.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Release {
    /// Creates a group. The first one of a boundary that keeps events until they are settled releases all that it does not need.
    NewGroup {
        /// Nothing: all events.
        query: Option<Query>,
        /// The group starts after it.
        start: Position,
    },
    /// Deletes the group of this name.
    Group(String),
    /// Purges the parked events of the group of this name between two positions, both included.
    Parked(String, Position, Position),
    /// Skips the backlog of the group of this name up to a position.
    Skipped(String, Position),
    /// Deletes a stored position.
    Reader(PositionReader),
    /// Cancels the conditional event with this handle.
    Pending(EventId),
}

/// Counts what the definition in `boundary` would remove at `now_ms`. Holds only delay a limit, so they are left out.
pub fn preview(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    now_ms: u64,
    budget: &mut dyn Budget,
) -> Result<Preview, Fault> {
    let groups = Backlog::all(source, boundary)?;
    let removes_settled = boundary.definition.retention == Retention::UntilSettled && !groups.is_empty();
    let all = Backlog::after(Position::NONE);
    let safe_after = safe_after(source, &groups, &all)?;
    let (mut preview, rest) = count(source, boundary, now_ms, budget, |event, is_excess| {
        Ok(match is_excess {
            true => Fate::Removed,
            false if !removes_settled || event.position() > safe_after => Fate::KeptWithRest,
            false if is_needed(source, &groups, event)? => Fate::Kept,
            false => Fate::removed(!groups.iter().any(|group| group.matches(event))),
        })
    })?;
    // The counters say how much a limit takes beyond where the budget ended.
    (preview.events, preview.bytes) = (preview.events + rest.0, preview.bytes + rest.1);
    if removes_settled && safe_after == LAST {
        add_upcoming(source, boundary, (&all, &groups), &mut preview, budget)?;
    }
    Ok(preview)
}

/// Counts what retention removes at `now_ms` after `release`, as if it were not paused. `has_relay` is as for [`holds`].
pub fn preview_release(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    (release, has_relay): (&Release, bool),
    now_ms: u64,
    budget: &mut dyn Budget,
) -> Result<Preview, Fault> {
    let nothing = Ok(Preview { is_exact: true, ..Preview::default() });
    if !boundary.definition.removes_events() {
        return nothing;
    }
    let until_settled = boundary.definition.retention == Retention::UntilSettled;
    let mut groups = Backlog::all(source, boundary)?;
    let mut others = holds(source, boundary, has_relay)?;
    others.retain(|hold| !matches!(hold.kind, HoldKind::Group | HoldKind::Parked));
    let mut take_hold = |kind, name: &str| {
        let index = others.iter().position(|hold| hold.kind == kind && hold.name == name)?;
        Some(others.remove(index).position)
    };
    let mut take_group = |name: &str| {
        let index = groups.iter().position(|known| known.name() == Some(name))?;
        Some(groups.remove(index))
    };
    // What the reader of the release still needs.
    let released = match release {
        Release::Group(name) => take_group(name),
        Release::Parked(name, first, last) => take_group(name).inspect(|group| {
            groups.push(group.purged(*first, *last));
        }),
        Release::Skipped(name, to) => take_group(name).inspect(|group| groups.push(group.skipped(*to))),
        Release::Reader(PositionReader::Subscriber(name)) => {
            take_hold(HoldKind::Subscriber, name).map(Backlog::after)
        }
        // A relay that is configured holds all events while it has no checkpoint.
        Release::Reader(PositionReader::Relay) if !has_relay => {
            take_hold(HoldKind::Relay, "").map(Backlog::after)
        }
        Release::Pending(handle) => match take_hold(HoldKind::ConditionalEvent, &handle.to_string()) {
            Some(_) => {
                others.extend(pending_holds(source, boundary, LAST, 2)?.into_iter().skip(1));
                Some(Backlog::after(LAST))
            }
            None => None,
        },
        Release::NewGroup { query, start } if until_settled && groups.is_empty() => {
            groups.push(Backlog::after(*start).matching(query.as_ref()));
            Some(Backlog::after(Position::NONE))
        }
        Release::Reader(_) | Release::NewGroup { .. } => None,
    };
    let Some(released) = released else { return nothing };
    let hold = others.iter().map(|hold| hold.position).min().unwrap_or(LAST);
    let removes_settled = until_settled && !groups.is_empty();
    let safe_after = if matches!(release, Release::Pending(_)) {
        Position::NONE
    } else {
        safe_after(source, &groups, &released)?
    };
    let mut is_held = false;
    let (mut preview, _) = count(source, boundary, now_ms, budget, |event, is_excess| {
        if !(is_excess || removes_settled) || is_held && event.position() > safe_after {
            return Ok(Fate::KeptWithRest);
        }
        let is_needed = is_needed(source, &groups, event)?;
        is_held |= is_needed || hold < event.position();
        let is_lost = !is_needed && released.needs(source, event)?;
        // What is settled and held goes later, with or without this command.
        Ok(if is_held && !is_lost { Fate::Kept } else { Fate::removed(is_lost) })
    })?;
    if removes_settled && safe_after == LAST {
        add_upcoming(source, boundary, (&released, &groups), &mut preview, budget)?;
    }
    Ok(preview)
}

/// A position after which one of `groups` needs all that `released` needs, so that a long backlog need not be read.
fn safe_after(
    source: &(impl Read + ?Sized),
    groups: &[Backlog],
    released: &Backlog,
) -> Result<Position, Fault> {
    let first = groups.iter().rev().find_map(|group| group.includes_after(source, released).transpose());
    first.unwrap_or(Ok(LAST))
}

/// Adds the scheduled events that only `released` would get.
fn add_upcoming(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    (released, groups): (&Backlog, &[Backlog]),
    preview: &mut Preview,
    budget: &mut dyn Budget,
) -> Result<(), Fault> {
    preview.is_exact &= read::each_upcoming(source, boundary, preview.clock_ms, budget, |event, bytes| {
        if released.matches(event)
            && !groups.iter().any(|group| group.matches(event))
            && !seeded!(PreviewSkipsScheduled)
        {
            preview.scheduled += 1;
            preview.bytes += bytes as u64;
        }
    })?;
    preview.events += preview.scheduled;
    preview.undelivered += preview.scheduled;
    Ok(())
}

enum Fate {
    Kept,
    /// And so are all later events.
    KeptWithRest,
    Removed,
    RemovedUndelivered,
}

impl Fate {
    fn removed(is_undelivered: bool) -> Self {
        if is_undelivered { Self::RemovedUndelivered } else { Self::Removed }
    }
}

/// Counts the events that have happened. `fate` is told whether an event exceeds a limit. Also returns the events and bytes
/// by which the boundary exceeds its limits after those.
fn count(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    now_ms: u64,
    budget: &mut dyn Budget,
    mut fate: impl FnMut(&Event, bool) -> Result<Fate, Fault>,
) -> Result<(Preview, (u64, u64)), Fault> {
    let clock_ms = now_ms.max(read::clock_ms(source)?);
    let mut preview =
        Preview { clock_ms, has_conditions: has_conditions(source, boundary)?, ..Preview::default() };
    let Some(counters) = swept_counters(source, boundary, clock_ms, budget)? else {
        return Ok((preview, (0, 0)));
    };
    let mut excess = Excess::new(boundary, counters, clock_ms);
    preview.is_exact = each_row(source, remaining(boundary, clock_ms), budget, |physical, value| {
        if is_expired(physical, value, clock_ms)? {
            return Ok(ControlFlow::Continue(()));
        }
        let event = Event::decode(tables::parse_event_key(physical)?, value.clone())?;
        match fate(&event, excess.takes(physical, value)?)? {
            Fate::Kept => return Ok(ControlFlow::Continue(())),
            Fate::KeptWithRest => return Ok(ControlFlow::Break(())),
            Fate::Removed => {}
            Fate::RemovedUndelivered => preview.undelivered += 1,
        }
        (preview.events, preview.bytes) = (preview.events + 1, preview.bytes + value.len() as u64);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok((preview, excess.size()))
}

/// The counters as a sweep at `now_ms` leaves them; nothing if the budget does not suffice.
fn swept_counters(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    now_ms: u64,
    budget: &mut dyn Budget,
) -> Result<Option<Counters>, Fault> {
    let hash = boundary.hash();
    let mut counters = counters(source, hash)?;
    if !boundary.definition.policy.limits_size() {
        return Ok(Some(counters));
    }
    let is_whole = each_row(source, happened_until(now_ms), budget, |row, size| {
        if tables::parse_schedule_key(row)?.1.boundary == hash {
            counters.unschedule(size)?;
        }
        Ok(ControlFlow::Continue(()))
    })? && each_row(source, expired_until(now_ms), budget, |row, _| {
        if let (_, tables::Expiring::Event(key)) = tables::parse_expiry_key(row)?
            && key.boundary == hash
            && let Some(value) = source.get(&tables::event_key(&key))?
        {
            (counters.events, counters.bytes) = (counters.events - 1, counters.bytes - value.len() as u64);
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(is_whole.then_some(counters))
}

fn is_needed(source: &(impl Read + ?Sized), groups: &[Backlog], event: &Event) -> Result<bool, Fault> {
    groups.iter().try_fold(false, |is_needed, group| Ok(is_needed || group.needs(source, event)?))
}
