//! Applies one bounded step of removing obsolete rows: schedule rows of events that have happened, expired events,
//! expired outcomes of conditional events and idempotency keys. No read returns them any more, so the removal may be late.

use bytes::Bytes;
use tidemark_storage::{
    BoundaryHash, Direction, KeyRange,
    tables::{self, Expiring},
};

use crate::{
    command::{FEATURE_LEVEL_EXPIRED_ANCESTORS, Sweep},
    consumer_group::Expiries,
    fault::Fault,
    idempotency::expiry,
    outcome::Outcome,
    scan::first_rows,
    scan::some_keys,
    schedule::{expired_until, forgotten_until, happened_until},
    seeded,
    state::State,
    stored_event::Event,
    timeline,
};

/// Rows that one step removes. Later commands wait for it, and events that expire together lie anywhere: each costs
/// a search.
pub(super) const ROWS_MAX: usize = 128;

/// Outcomes of conditional events that one step removes beside them.
const OUTCOMES_MAX: usize = 128;

/// Bytes of events that one step reads before it removes them.
const BYTES_MAX: usize = 1 << 20;

pub(super) fn apply(state: &mut State<'_>, sweep: &Sweep) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(sweep.time_ms)?;
    let happened = remove_happened(state, now_ms)?;
    let more = match ROWS_MAX - happened {
        0 => true,
        room => {
            remove_expired(state, now_ms, room)?
                || remove_forgotten(state, now_ms)?
                || remove_keys(state, now_ms)?
        }
    };
    Ok(Outcome::Swept { more })
}

/// Removes schedule rows; gives how many.
fn remove_happened(state: &mut State<'_>, now_ms: u64) -> Result<usize, Fault> {
    let range = after_removed(happened_until(now_ms), &state.cache.swept.schedule);
    let rows = first_rows(&state.overlay, &range, Direction::Ascending, (ROWS_MAX, usize::MAX))?;
    for (row, size) in &rows {
        let (due_ms, key) = tables::parse_schedule_key(row)?;
        if keeps_rows(state, key.boundary)? {
            state.uncount_scheduled(key.boundary, size)?;
        }
        // If the event has come due in this very chunk, that finds no row of it any more.
        if due_ms > state.chunk_began_at_ms() {
            state.announce_due(key)?;
        }
        state.overlay.delete(row.clone());
    }
    if let Some((last, _)) = rows.last() {
        state.cache.swept.schedule = last.clone();
    }
    Ok(rows.len())
}

/// Removes events; whether there may be more.
pub(super) fn remove_expired(state: &mut State<'_>, now_ms: u64, room: usize) -> Result<bool, Fault> {
    let until_ms = if seeded!(SweepsAhead) { now_ms + 1_000 } else { now_ms };
    let range = after_removed(expired_until(until_ms), &state.cache.swept.expiry);
    let rows = some_keys(&state.overlay, &range, room)?;
    let (mut bytes, mut expiries) = (0, Expiries::default());
    for row in &rows {
        if bytes >= BYTES_MAX {
            return expiries.record(state).map(|()| true);
        }
        let (_, Expiring::Event(key)) = tables::parse_expiry_key(row)? else {
            unreachable!("the range has no others")
        };
        let known = state.boundary(key.boundary)?.cloned();
        let value = state.overlay.get(&tables::event_key(&key))?;
        if let Some(boundary) = known.filter(|known| known.state.keeps_rows())
            && let Some(value) = value
        {
            bytes += value.len();
            let event = Event::decode(key, value.clone())?;
            state.remove_event(&boundary, &event, value.len())?;
            if event.is_scheduled() && state.cache.feature_level >= FEATURE_LEVEL_EXPIRED_ANCESTORS {
                timeline::note_expiry(state, key.position())?;
            }
            expiries.add(event);
        }
        state.overlay.delete(row.clone());
        state.cache.swept.expiry = row.clone();
    }
    expiries.record(state)?;
    Ok(rows.len() == room)
}

/// Removes outcomes of conditional events; whether there may be more.
fn remove_forgotten(state: &mut State<'_>, now_ms: u64) -> Result<bool, Fault> {
    let range = after_removed(forgotten_until(now_ms), &state.cache.swept.outcomes);
    let rows = some_keys(&state.overlay, &range, OUTCOMES_MAX)?;
    for row in &rows {
        let (_, Expiring::Outcome(key)) = tables::parse_expiry_key(row)? else {
            unreachable!("the range has no others")
        };
        state.overlay.delete(tables::conditional_key(&key));
        state.overlay.delete(row.clone());
    }
    if let Some(last) = rows.last() {
        state.cache.swept.outcomes = last.clone();
    }
    Ok(rows.len() == OUTCOMES_MAX)
}

/// Removes idempotency keys, which otherwise only later saves do; whether there are more.
fn remove_keys(state: &mut State<'_>, now_ms: u64) -> Result<bool, Fault> {
    if !state.has_retention() {
        return Ok(false);
    }
    expiry::remove_expired(state, now_ms, ROWS_MAX)?;
    Ok(state.cache.nothing_expires_before_ms <= now_ms)
}

/// Of a boundary that is being erased every row goes with it, its counters too.
fn keeps_rows(state: &mut State<'_>, boundary: BoundaryHash) -> Result<bool, Fault> {
    Ok(state.boundary(boundary)?.is_some_and(|known| known.state.keeps_rows()))
}

/// The part of `range` after the last removed key. No row is added before that key, and the engine need not skip
/// the deletion markers there.
fn after_removed(mut range: KeyRange, removed: &Bytes) -> KeyRange {
    range.lower = range.lower.max(Some(removed.clone()));
    range
}
