//! Applies one step of removing what a deleted boundary has left, table by table in the order of keys.
//!
//! The boundary takes no writes by then, so no row appears in the part that is already erased. The boundary's row
//! stores the cursor. Each replica removes its own index entries in the background.

use bytes::Bytes;

use crate::{
    boundary::{Boundary, BoundaryState, Erasure},
    boundary_rows::erase_from,
    command::EraseBoundary,
    fault::Fault,
    outcome::{EraseOutcome, Outcome},
    state::State,
};

pub(super) fn apply(state: &mut State<'_>, erase: &EraseBoundary) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(erase.time_ms)?;
    if !state.holds(&erase.fence, now_ms)? {
        return Ok(Outcome::EraseBoundary(EraseOutcome::LeaseLost));
    }
    let known = state.boundary(erase.boundary)?.map(|known| (**known).clone());
    let Some(boundary) = known
        .filter(|known| known.incarnation == erase.incarnation && known.state == BoundaryState::Inactive)
    else {
        return Ok(Outcome::EraseBoundary(EraseOutcome::Outdated));
    };
    let from = match &boundary.erasure {
        Some(Erasure::Done) => return Ok(Outcome::EraseBoundary(EraseOutcome::Erased { more: false })),
        Some(Erasure::Below(from)) => from.clone(),
        None => Bytes::new(),
    };
    let erasure = match erase_from(state, &boundary, &from)? {
        Some(next) => Erasure::Below(next),
        None => Erasure::Done,
    };
    let more = erasure != Erasure::Done;
    state.forget_indexes(erase.boundary, erase.incarnation);
    state.put_boundary(erase.boundary, Boundary { erasure: Some(erasure), ..boundary });
    Ok(Outcome::EraseBoundary(EraseOutcome::Erased { more }))
}
