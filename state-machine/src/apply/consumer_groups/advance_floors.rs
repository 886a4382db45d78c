//! Applies the leader's report that a range of a boundary has nothing left to deliver. Checks that no retry waits
//! in the range, because it would never be delivered.

use tidemark_storage::{EventId, Position};

use crate::{
    command::{AdvanceFloors, FloorAdvance},
    consumer_group::{GroupPlaces, Joined},
    fault::Fault,
    outcome::{FloorOutcome, Outcome},
    seeded,
    state::State,
};

/// Settled ranges that one command joins: a few milliseconds, during which later commands wait.
const RANGES_MAX: usize = 512;

pub(crate) fn apply(
    state: &mut State<'_>,
    command: &AdvanceFloors,
    incarnations: &[EventId],
) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(command.time_ms)?;
    let mut room = RANGES_MAX;
    let answers = command.advances.iter().enumerate().map(|(index, advance)| {
        advance_one(state, advance, incarnations.get(index).copied(), now_ms, &mut room)
    });
    Ok(Outcome::AdvanceFloors(answers.collect::<Result<_, _>>()?))
}

fn advance_one(
    state: &mut State<'_>,
    advance: &FloorAdvance,
    incarnation: Option<EventId>,
    now_ms: u64,
    room: &mut usize,
) -> Result<FloorOutcome, Fault> {
    let Some((boundary, group)) = state.group(&advance.group, incarnation)? else {
        return Ok(FloorOutcome::GroupGone);
    };
    let frontier = Position::new(boundary.clock_bucket(now_ms), state.cache.last_id);
    if advance.to > frontier {
        return Ok(FloorOutcome::Beyond { frontier });
    }
    let mut places = GroupPlaces::load(&mut state.overlay, &group)?;
    if incarnation.is_some() {
        places.allow_gaps(&group.definition.ordering);
    }
    let floor = places.progress.floor;
    let after = advance.after.map_or(floor, |after| after.max(floor));
    if advance.to <= after {
        return Ok(FloorOutcome::Advanced { floor, more: false });
    }
    if let Some(position) = places.first_retry(after, advance.to)?
        && !seeded!(FloorPassesUnsettled)
    {
        return Ok(FloorOutcome::Unsettled { position });
    }
    let more = match places.join(after, advance.to, room)? {
        Joined::All => false,
        Joined::Part => true,
        Joined::Nothing => return Ok(FloorOutcome::Full),
    };
    let floor = places.progress.floor;
    places.store();
    Ok(FloorOutcome::Advanced { floor, more })
}
