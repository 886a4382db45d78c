//! Decides which events exceed the limits of a boundary, and when a leader proposes a trim.

use bytes::Bytes;
use tidemark_storage::{Direction, KeyRange, Read, key, tables};

use super::{HoldKind, holds, policy::DAY_MS, upgrade};
use crate::{
    boundary::{Boundary, Retention},
    command::{FEATURE_LEVEL_PREVIEWS, FEATURE_LEVEL_RETENTION, TrimStep},
    counters::{Counters, counters},
    fault::Fault,
    read,
    scan::{first_key, first_rows},
    schedule::expired_until,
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

    /// The events and the bytes above the limits.
    pub(crate) fn size(&self) -> (u64, u64) {
        (self.events, self.bytes)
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
    let holds = holds(source, boundary, has_relay)?;
    let (mut is_excess, mut is_free) = (false, false);
    if let Some((physical, value)) = oldest(source, boundary, now_ms)? {
        let position = tables::parse_event_key(&physical)?.position();
        is_excess =
            Excess::new(boundary, counters(source, boundary.hash())?, now_ms).takes(&physical, &value)?;
        is_free = holds.first().is_none_or(|hold| position <= hold.position);
    }
    let has_groups = holds.iter().any(|hold| matches!(hold.kind, HoldKind::Group | HoldKind::Parked));
    let needs_time = if boundary.is_restored() {
        // An earlier level would pause the limit needlessly, and a cluster from an older backup raises it in a moment.
        read::feature_level(source)? >= FEATURE_LEVEL_PREVIEWS
    } else {
        definition.policy.max_age_ms.is_some()
            && now_ms.saturating_sub(boundary.trimmed_at_ms()) >= DAY_MS / 2
    };
    let is_due = is_free && (is_excess || has_groups && definition.retention == Retention::UntilSettled)
        || (is_excess && !is_free) != boundary.trim.held_since_ms.is_some()
        || needs_time
        || !upgrade::is_done(boundary) && read::feature_level(source)? >= FEATURE_LEVEL_RETENTION;
    let of_reader = holds.iter().find(|hold| matches!(hold.kind, HoldKind::Subscriber | HoldKind::Relay));
    Ok(is_due
        .then(|| TrimStep { up_to: of_reader.map(|hold| hold.position), events_max: TrimStep::EVENTS_MAX }))
}

/// Whether the age limit in `boundary` would remove an event at `now_ms` if nothing held it.
pub fn has_aged(source: &(impl Read + ?Sized), boundary: &Boundary, now_ms: u64) -> Result<bool, Fault> {
    let Some((physical, value)) = oldest(source, boundary, now_ms)? else { return Ok(false) };
    Excess::new(boundary, Counters::default(), now_ms).takes(&physical, &value)
}

/// Whether a trim at `now_ms` would first remove expired events, of any boundary, so that they count against no limit.
pub fn removes_expired(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    now_ms: u64,
) -> Result<bool, Fault> {
    Ok(boundary.definition.policy.limits_size() && first_key(source, &expired_until(now_ms))?.is_some())
}

fn oldest(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    now_ms: u64,
) -> Result<Option<(Bytes, Bytes)>, Fault> {
    Ok(first_rows(source, &remaining(boundary, now_ms), Direction::Ascending, (1, usize::MAX))?.pop())
}
