//! Applies one step of an erasure.

use prost::Message;
use tidemark_storage::tables;

use crate::{
    boundary::{Boundary, BoundaryState},
    command::{EraseBoundary, EraseRows},
    erasure,
    fault::Fault,
    outcome::{EraseOutcome, Outcome},
    seeded,
    state::State,
};

pub(super) fn apply(
    state: &mut State<'_>,
    erase: &EraseBoundary,
    step: &EraseRows,
) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(erase.time_ms)?;
    if step.event_id <= state.cache.last_id {
        return Ok(Outcome::StaleBatch { last_id: state.cache.last_id });
    }
    state.observe_id(step.event_id);
    if !state.holds(&erase.fence, now_ms)? {
        return Ok(Outcome::EraseBoundary(EraseOutcome::LeaseLost));
    }
    let known = state.boundary(erase.boundary)?.cloned();
    let Some(boundary) =
        known.filter(|known| known.incarnation == erase.incarnation && known.state == BoundaryState::Active)
    else {
        return Ok(Outcome::EraseBoundary(EraseOutcome::Outdated));
    };
    let changed = erasure::rows::erase(state, &boundary, step)?;
    if changed.events > 0 {
        if !seeded!(WindowKept) {
            state.cache.windows.forget(&boundary);
        }
        state.put_boundary(
            erase.boundary,
            Boundary { erased_id: step.event_id, ..Boundary::clone(&boundary) },
        );
    }
    if let Some(mut row) = erasure::find(&state.overlay, &step.erasure)? {
        row.events += changed.events;
        row.contexts += changed.contexts;
        row.dropped_events += changed.dropped_events;
        row.parked_reasons += changed.parked_reasons;
        state.overlay.put(tables::erasure_key(&row.id), row.encode_to_vec());
    }
    Ok(Outcome::EraseBoundary(EraseOutcome::Erased { more: false }))
}
