//! Decides which events exceed the limits of a boundary, and when a leader proposes a trim.

use std::ops::ControlFlow;

use tidemark_storage::{Direction, KeyRange, Position, Read, key, tables};

use super::{HoldKind, holds, of_groups, policy::DAY_MS, upgrade};
use crate::{
    boundary::{Boundary, Retention},
    command::{FEATURE_LEVEL_RETENTION, TrimStep},
    counters::{Counters, counters},
    fault::Fault,
    read::{self, Budget},
    scan::first_rows,
    stored_event::EventTimes,
};

/// By how much a boundary exceeds its limits.
pub(crate) struct Excess {
    events: u64,
    bytes: u64,
    /// Events of this time or earlier are too old.
    until_ms: Option<u64>,
}

impl Excess {
    pub(crate) fn new(boundary: &Boundary, counters: Counters, now_ms: u64) -> Self {
        let policy = &boundary.definition.policy;
        let over = |stored: u64, limit: Option<u64>| limit.map_or(0, |limit| stored.saturating_sub(limit));
        Self {
            events: over(counters.events - counters.scheduled, policy.max_events),
            bytes: over(counters.bytes - counters.scheduled_bytes, policy.max_bytes),
            until_ms: policy.max_age_ms.and_then(|age_ms| now_ms.checked_sub(age_ms)),
        }
    }

    /// Whether the oldest event, which has this row, exceeds a limit. The next call is about the event after it.
    pub(crate) fn takes(&mut self, physical: &[u8], value: &[u8]) -> Result<bool, Fault> {
        let is_over = self.events > 0 || self.bytes > 0;
        (self.events, self.bytes) =
            (self.events.saturating_sub(1), self.bytes.saturating_sub(value.len() as u64));
        Ok(is_over || Some(EventTimes::decode_from(physical, value)?.happened_at_ms) <= self.until_ms)
    }
}

/// The keys of the events that have happened. Starting at the cut avoids the engine's deletion markers.
pub(crate) fn remaining(boundary: &Boundary, now_ms: u64) -> KeyRange {
    let hash = boundary.hash();
    KeyRange::new(
        key::position_upper(hash, boundary.removed_to),
        key::due_upper(hash, boundary.clock_bucket(now_ms)),
    )
}

/// The step that a leader should propose at `now_ms`; nothing if it would change nothing. `has_relay` is as for [`holds`].
pub fn next_step(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    has_relay: bool,
    now_ms: u64,
) -> Result<Option<TrimStep>, Fault> {
    let definition = &boundary.definition;
    if !definition.removes_events() || definition.policy.paused {
        return Ok(None);
    }
    let oldest =
        first_rows(source, &remaining(boundary, now_ms), Direction::Ascending, (1, usize::MAX))?.pop();
    let holds = holds(source, boundary, has_relay)?;
    let (mut is_excess, mut is_free) = (false, false);
    if let Some((physical, value)) = oldest {
        let position = tables::parse_event_key(&physical)?.position();
        is_excess =
            Excess::new(boundary, counters(source, boundary.hash())?, now_ms).takes(&physical, &value)?;
        is_free = holds.first().is_none_or(|hold| position <= hold.position);
    }
    let has_groups = holds.iter().any(|hold| matches!(hold.kind, HoldKind::Group | HoldKind::Parked));
    let is_due = is_free && (is_excess || has_groups && definition.retention == Retention::UntilSettled)
        || (is_excess && !is_free) != boundary.trim.held_since_ms.is_some()
        || definition.policy.max_age_ms.is_some()
            && now_ms.saturating_sub(boundary.trimmed_at_ms()) >= DAY_MS / 2
        || !upgrade::is_done(boundary) && read::feature_level(source)? >= FEATURE_LEVEL_RETENTION;
    let of_reader = holds.iter().find(|hold| matches!(hold.kind, HoldKind::Subscriber | HoldKind::Relay));
    Ok(is_due
        .then(|| TrimStep { up_to: of_reader.map(|hold| hold.position), events_max: TrimStep::EVENTS_MAX }))
}

/// The events that a retention would remove if nothing held them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preview {
    /// Their number.
    pub events: u64,
    /// Their bytes.
    pub bytes: u64,
    /// False: the budget ended the count, so there may be more.
    pub is_exact: bool,
}

/// Counts what the definition in `boundary` would remove at `now_ms`.
pub fn preview(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    now_ms: u64,
    budget: &mut dyn Budget,
) -> Result<Preview, Fault> {
    let now_ms = now_ms.max(read::clock_ms(source)?);
    let mut excess = Excess::new(boundary, counters(source, boundary.hash())?, now_ms);
    let settled_to = of_groups(source, boundary)?.into_iter().map(|hold| hold.position).min();
    let settled_to = settled_to.filter(|_| boundary.definition.retention == Retention::UntilSettled);
    let unsettled = key::position_upper(boundary.hash(), settled_to.unwrap_or(Position::NONE));
    let (mut preview, mut goes) = (Preview { events: 0, bytes: 0, is_exact: true }, Ok(true));
    let range = remaining(boundary, now_ms);
    if !range.is_empty() {
        source.scan(&range, Direction::Ascending, &mut |physical, value| {
            goes = excess.takes(physical, value).map(|is_excess| is_excess || physical < &unsettled[..]);
            if !matches!(goes, Ok(true)) {
                return ControlFlow::Break(());
            }
            preview = Preview {
                events: preview.events + 1,
                bytes: preview.bytes + value.len() as u64,
                is_exact: budget.spend(),
            };
            if preview.is_exact { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
    }
    goes.map(|_| Preview {
        events: preview.events + excess.events,
        bytes: preview.bytes + excess.bytes,
        ..preview
    })
}
