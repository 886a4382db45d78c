//! Applies the purge of parked events: the group is done with them.

use tidemark_storage::EventId;

use crate::{
    command::ParkedRange,
    consumer_group::GroupPlaces,
    fault::Fault,
    outcome::{Outcome, ParkedOutcome},
    state::State,
};

/// Rows that one command removes: a few milliseconds, during which later commands wait.
const ROWS_MAX: usize = 512;

pub(crate) fn apply(
    state: &mut State<'_>,
    range: &ParkedRange,
    incarnation: Option<EventId>,
) -> Result<Outcome, Fault> {
    state.advance_clock(range.time_ms)?;
    let Some((_, group)) = state.group(&range.group, incarnation)? else {
        return Ok(Outcome::PurgeParked(ParkedOutcome::GroupGone));
    };
    let mut places = GroupPlaces::load(&mut state.overlay, &group)?;
    let (events, next) = places.parked(range.first, range.last, ROWS_MAX)?;
    events.iter().for_each(|position| places.purge(*position));
    places.store();
    Ok(Outcome::PurgeParked(ParkedOutcome::Done { count: events.len() as u32, next }))
}
