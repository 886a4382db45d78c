//! Applies one step of deleting a consumer group. The first one ends it; its name is free when the last row is gone.

use tidemark_storage::{
    EventId,
    tables::{self, GroupPlace},
};

use crate::{
    command::DeleteGroup,
    consumer_group::{self, Group},
    fault::Fault,
    outcome::{DeleteGroupOutcome, Outcome},
    scan::some_keys,
    state::State,
};

/// Rows that one step removes: a few milliseconds, during which later commands wait.
const ROWS_MAX: usize = 512;

pub(crate) fn apply(
    state: &mut State<'_>,
    delete: &DeleteGroup,
    incarnation: Option<EventId>,
) -> Result<Outcome, Fault> {
    state.advance_clock(delete.time_ms)?;
    Ok(Outcome::DeleteGroup(deleted(state, delete, incarnation)?))
}

fn deleted(
    state: &mut State<'_>,
    delete: &DeleteGroup,
    incarnation: Option<EventId>,
) -> Result<DeleteGroupOutcome, Fault> {
    let life = &delete.group;
    let is_active = state.boundary_of(life, incarnation)?.is_some();
    let group = consumer_group::group(&state.overlay, life.boundary, &life.name)?;
    let Some(group) = group.filter(|group| is_active && group.life.epoch == life.epoch) else {
        return Ok(DeleteGroupOutcome::GroupGone);
    };
    state.touched.insert(life.boundary);
    let mut room = ROWS_MAX;
    for place in [GroupPlace::Settled, GroupPlace::Retry, GroupPlace::Parked] {
        let range = tables::group_places_range(life.boundary, place, life.epoch);
        let rows = some_keys(&state.overlay, &range, room)?;
        room -= rows.len();
        rows.into_iter().for_each(|row| state.overlay.delete(row));
        if room == 0 {
            Group { is_deleted: true, ..group }.store(&mut state.overlay);
            return Ok(DeleteGroupOutcome::Deleted { more: true });
        }
    }
    state.overlay.delete(tables::group_progress_key(life.boundary, life.epoch));
    state.overlay.delete(tables::group_key(life.boundary, &life.name));
    Ok(DeleteGroupOutcome::Deleted { more: false })
}
