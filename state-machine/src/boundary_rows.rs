//! Removes the rows of a boundary in bounded steps, with the rows of other tables that point to them.

use std::ops::ControlFlow;

use bytes::Bytes;
use tidemark_storage::{
    Direction, EventId, KeyRange,
    tables::{self, Expiring},
};

use crate::{
    boundary::Boundary,
    conditional,
    fault::Fault,
    idempotency::{self, expiry},
    scan::some_keys,
    seeded,
    state::State,
    stored_event::EventTimes,
};

/// Rows that one step removes: a few milliseconds, during which later commands wait.
const ROWS_MAX: usize = 512;

/// Idempotency rows among them: each is taken off a list, which is written anew.
const IDEMPOTENCY_ROWS_MAX: usize = 64;

/// Removes rows starting at `from`; returns the key to continue at, or `None` at the end.
pub(crate) fn erase_from(
    state: &mut State<'_>,
    boundary: &Boundary,
    from: &Bytes,
) -> Result<Option<Bytes>, Fault> {
    if seeded!(ErasesNothing) {
        return Ok(None);
    }
    let hash = boundary.hash();
    // Here counters are a row among others, and what a step removes must not depend on what else is in its chunk.
    state.store_counters();
    state.forget_counters(hash);
    let mut room = ROWS_MAX;
    for tag in tables::TABLES_OF_BOUNDARY {
        let whole = tables::boundary_range(tag, hash);
        let range = KeyRange { lower: whole.lower.max(Some(from.clone())), upper: whole.upper };
        if range.is_empty() {
            continue;
        }
        let most = if tag == tables::IDEMPOTENCY { room.min(IDEMPOTENCY_ROWS_MAX) } else { room };
        let keys = if tag == tables::EVENTS {
            erase_events(state, boundary, &range, most)?
        } else {
            let keys = some_keys(&state.overlay, &range, most)?;
            for key in &keys {
                match tag {
                    tables::IDEMPOTENCY => unlist(state, key)?,
                    tables::CONDITIONAL_EVENTS => forget_times(state, key)?,
                    _ => {}
                }
                state.overlay.delete(key.clone());
            }
            keys
        };
        if keys.len() == most {
            return Ok(keys.last().map(|last| tables::just_after(last)));
        }
        room -= keys.len();
    }
    Ok(None)
}

/// Removes at most `most` events of `range` with their schedule and expiry rows; returns the events' keys.
fn erase_events(
    state: &mut State<'_>,
    boundary: &Boundary,
    range: &KeyRange,
    most: usize,
) -> Result<Vec<Bytes>, Fault> {
    let mut rows = Vec::new();
    let mut fault = None;
    state.overlay.scan(range, Direction::Ascending, &mut |key, value| {
        match EventTimes::decode_from(key, value) {
            Ok(times) => rows.push((Bytes::copy_from_slice(key), times)),
            Err(error) => fault = Some(error),
        }
        if fault.is_none() && rows.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    if let Some(fault) = fault {
        return Err(fault);
    }
    for (row, times) in &rows {
        let key = tables::parse_event_key(row)?;
        if times.is_scheduled() {
            state.overlay.delete(tables::schedule_key(boundary.due_ms(key.bucket), &key));
        }
        if let Some(expires_at_ms) = times.expires_at_ms {
            state.overlay.delete(tables::expiry_key(expires_at_ms, &Expiring::Event(key)));
        }
        state.overlay.delete(row.clone());
    }
    Ok(rows.into_iter().map(|(row, _)| row).collect())
}

/// Removes the expiry row of a conditional event.
fn forget_times(state: &mut State<'_>, physical: &[u8]) -> Result<(), Fault> {
    let Some(key) = tables::parse_conditional_key(physical)? else { return Ok(()) };
    if let Some(end) = conditional::next_end(&state.overlay, &key)? {
        state.overlay.delete(end);
    }
    Ok(())
}

/// Takes an idempotency row off the list that it would expire with: a later life may use the same key.
fn unlist(state: &mut State<'_>, physical: &[u8]) -> Result<(), Fault> {
    let key = tables::parse_idempotency_key(physical)?;
    let Some(save) = idempotency::lookup(&state.overlay, &key)? else { return Ok(()) };
    let written_id = EventId::new(save.written.first.prepare_position as u64)?;
    expiry::unlist(state, &key, save.expires_at_ms, written_id)
}
