//! Applies the replay of parked events: each becomes a retry that is due at once, and its attempts are counted anew.

use tidemark_storage::EventId;

use crate::{
    command::ParkedRange,
    consumer_group::{GroupPlaces, Retry},
    fault::Fault,
    outcome::{Outcome, ParkedOutcome},
    state::State,
};

/// Events that one command replays: a few milliseconds, during which later commands wait.
const EVENTS_MAX: usize = 256;

pub(crate) fn apply(
    state: &mut State<'_>,
    range: &ParkedRange,
    incarnation: Option<EventId>,
) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(range.time_ms)?;
    let Some((_, group)) = state.group(&range.group, incarnation)? else {
        return Ok(Outcome::ReplayParked(ParkedOutcome::GroupGone));
    };
    state.touched.insert(range.group.boundary);
    let mut places = GroupPlaces::load(&mut state.overlay, &group)?;
    let room = group.definition.max_in_flight.saturating_sub(places.progress.retries);
    let (events, next) = places.parked(range.first, range.last, EVENTS_MAX.min(room as usize))?;
    for position in &events {
        places.purge(*position);
        // An expired event is not delivered.
        if places.event(*position)?.is_some() {
            places.unsettle(*position)?;
            places.put_retry(&Retry { position: *position, attempts: 0, not_before_ms: now_ms })?;
        }
    }
    places.store();
    Ok(Outcome::ReplayParked(ParkedOutcome::Done { count: events.len() as u32, next }))
}
