//! Gives events that were scheduled below feature level 14 the rows that retention relies on: their size in the schedule, and
//! the hold of a `fire_if`. A boundary's first trims do this instead of removing events.

use bytes::Bytes;
use tidemark_storage::{Direction, KeyRange, Position, key, tables};

use crate::{
    boundary::Boundary,
    conditional,
    fault::Fault,
    scan::{first_rows, is_full},
    state::State,
};

/// Rows and bytes that one step reads.
const STEP: (usize, usize) = (256, 1 << 20);

/// Sorts after every key.
const DONE: &[u8] = &[0xff];

pub(super) fn is_done(boundary: &Boundary) -> bool {
    boundary.trim.upgraded_below == DONE
}

/// Takes the next step; whether none was left.
pub(crate) fn step(state: &mut State<'_>, boundary: &mut Boundary, now_ms: u64) -> Result<bool, Fault> {
    let hash = boundary.hash();
    let scheduled =
        KeyRange::new(key::due_upper(hash, boundary.clock_bucket(now_ms)), key::boundary_upper(hash));
    let conditional = KeyRange {
        upper: Some(tables::pending_key(hash, Position::START)),
        ..tables::boundary_range(tables::CONDITIONAL_EVENTS, hash)
    };
    for mut range in [scheduled, conditional] {
        range.lower = range.lower.max(Some(boundary.trim.upgraded_below.clone()));
        let rows = first_rows(&state.overlay, &range, Direction::Ascending, STEP)?;
        for (physical, value) in &rows {
            upgrade(state, boundary, physical, value.len())?;
            boundary.trim.upgraded_below = tables::just_after(physical);
        }
        if is_full(&rows, STEP) {
            return Ok(false);
        }
    }
    boundary.trim.upgraded_below = Bytes::from_static(DONE);
    Ok(true)
}

fn upgrade(state: &mut State<'_>, boundary: &Boundary, physical: &[u8], bytes: usize) -> Result<(), Fault> {
    if physical[0] == tables::EVENTS {
        let key = tables::parse_event_key(physical)?;
        let due_ms = boundary.due_ms(key.bucket);
        if state.overlay.get(&tables::schedule_key(due_ms, &key))?.is_some_and(|size| size.is_empty()) {
            state.put_schedule_row(due_ms, &key, bytes)?;
        }
    } else if let Some(key) = tables::parse_conditional_key(physical)?
        && let Some((event, _)) = conditional::pending(&state.overlay, &key)?
        && state.overlay.get(&event.hold_key(boundary))?.is_none()
    {
        state.put_hold(boundary, &event, bytes)?;
    }
    Ok(())
}
