//! Applies the dropping of an index: queries do without it from here on, its entries go in the background.

use crate::{
    command::DropIndex,
    fault::Fault,
    index::{entry::created_prefix, progress::Progress},
    outcome::{DropIndexOutcome, IndexRejection, Outcome},
    state::State,
};

pub(super) fn apply(state: &mut State<'_>, drop: &DropIndex) -> Result<Outcome, Fault> {
    state.advance_clock(drop.time_ms)?;
    if let Some(rejection) = super::index_rejection(state, drop.boundary, drop.incarnation)? {
        return Ok(Outcome::DropIndex(DropIndexOutcome::Rejected(rejection)));
    }
    let mut indexes = (*state.indexes(drop.boundary, drop.incarnation)?).clone();
    let Some(dropped) = indexes.remove_created(&drop.name) else {
        return Ok(Outcome::DropIndex(DropIndexOutcome::Rejected(IndexRejection::IndexUnknown)));
    };
    let mut progress = Progress::load(&state.overlay, drop.boundary)?;
    // Mentioned also where its building has not begun: new events have entries already, and they must go.
    progress.set(&created_prefix(dropped.id), None);
    state.put_indexes(drop.boundary, indexes, &progress);
    Ok(Outcome::DropIndex(DropIndexOutcome::Dropped))
}
