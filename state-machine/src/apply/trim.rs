//! Applies one step of retention: removes the oldest events of a boundary and moves its cut, in one batch.

use bytes::Bytes;
use tidemark_storage::{Direction, tables};

use super::sweep;
use crate::{
    boundary::{Boundary, BoundaryState, Retention},
    command::{FEATURE_LEVEL_PREVIEWS, Trim, TrimStep},
    consumer_group,
    fault::Fault,
    outcome::{Outcome, RemoveSettledOutcome},
    retention::{self, Excess, upgrade},
    scan::{first_rows, is_full},
    state::State,
    stored_event::Event,
    write_contexts,
};

/// Events and bytes that a command without a [`TrimStep`] removes.
const SETTLED_STEP: (usize, usize) = (512, 1 << 20);

/// Bytes of events that one step reads.
const BYTES_MAX: usize = 8 << 20;

/// The leader has read all stored positions. Apply reads this many again, for those that were created or rewound since.
const READERS_MAX: usize = 1_024;

pub(super) fn apply(state: &mut State<'_>, trim: &Trim) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(trim.time_ms)?;
    let known = state.boundary(trim.boundary)?.cloned();
    let Some(before) =
        known.filter(|known| known.incarnation == trim.incarnation && known.state == BoundaryState::Active)
    else {
        return Ok(Outcome::RemoveSettled(RemoveSettledOutcome::BoundaryGone));
    };
    let mut boundary = (*before).clone();
    let more = match trim.step {
        Some(step) => take_step(state, &mut boundary, step, now_ms)?,
        // It was proposed just before the level rose, and knows no holds.
        None if state.has_retention() => false,
        None => remove_settled(state, &mut boundary)?,
    };
    if boundary != *before {
        state.put_boundary(trim.boundary, boundary);
    }
    Ok(Outcome::RemoveSettled(RemoveSettledOutcome::Removed { more }))
}

/// Returns whether there may be more to do.
fn take_step(
    state: &mut State<'_>,
    boundary: &mut Boundary,
    step: TrimStep,
    now_ms: u64,
) -> Result<bool, Fault> {
    let has_previews = state.cache.feature_level >= FEATURE_LEVEL_PREVIEWS;
    if has_previews {
        boundary.observe_restore(&state.overlay, now_ms)?;
    }
    boundary.observe_time(now_ms);
    if boundary.definition.policy.paused {
        return Ok(false);
    }
    if !upgrade::step(state, boundary, now_ms)? {
        return Ok(true);
    }
    // The counters include expired events until they are swept, and those count against no limit.
    if has_previews
        && Excess::new(boundary, state.counters(boundary.hash())?, now_ms).size() != (0, 0)
        && sweep::remove_expired(state, now_ms, sweep::ROWS_MAX)?
    {
        return Ok(true);
    }
    let most = (step.events_max.clamp(1, TrimStep::EVENTS_MAX) as usize, BYTES_MAX);
    let oldest =
        first_rows(&state.overlay, &retention::remaining(boundary, now_ms), Direction::Ascending, most)?;
    let mut holds = retention::of_groups(&state.overlay, boundary)?;
    let removes_settled = !holds.is_empty() && boundary.definition.retention == Retention::UntilSettled;
    holds.extend(retention::of_readers(&state.overlay, boundary, READERS_MAX)?);
    if let Some((last, _)) = oldest.last() {
        let last = tables::parse_event_key(last)?.position();
        holds.extend(retention::pending_holds(&state.overlay, boundary, last, 1)?);
    }
    let hold = holds.iter().map(|hold| hold.position).chain(step.up_to).min();
    let mut excess = Excess::new(boundary, state.counters(boundary.hash())?, now_ms);
    let mut more = !oldest.is_empty();
    let mut held_since_ms = boundary.trim.held_since_ms.filter(|_| more);
    for (physical, value) in oldest {
        let position = tables::parse_event_key(&physical)?.position();
        let is_excess = excess.takes(&physical, &value)?;
        if hold.is_some_and(|hold| hold < position) || !(is_excess || removes_settled) {
            (more, held_since_ms) = (false, is_excess.then(|| held_since_ms.unwrap_or(now_ms)));
            break;
        }
        remove(state, boundary, &physical, value)?;
    }
    boundary.trim.held_since_ms = held_since_ms;
    Ok(write_contexts::remove_uncounted(state, boundary)? || more)
}

/// The rule below feature level 14, which old entries of the log still follow.
fn remove_settled(state: &mut State<'_>, boundary: &mut Boundary) -> Result<bool, Fault> {
    let Some(range) = consumer_group::removable(&state.overlay, boundary)? else { return Ok(false) };
    let events = first_rows(&state.overlay, &range, Direction::Ascending, SETTLED_STEP)?;
    let more = is_full(&events, SETTLED_STEP);
    events.into_iter().try_for_each(|(physical, value)| remove(state, boundary, &physical, value))?;
    Ok(more)
}

fn remove(
    state: &mut State<'_>,
    boundary: &mut Boundary,
    physical: &[u8],
    value: Bytes,
) -> Result<(), Fault> {
    let event = Event::decode(tables::parse_event_key(physical)?, value.clone())?;
    boundary.removed_to = event.position();
    state.remove_event(boundary, &event, value.len())
}
