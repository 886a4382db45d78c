//! Applies one step of removing what every consumer group is done with: the first events of the boundary, in order, and
//! how far that went, in one batch. A context that was checked before may be about one of them; the tail check sees it.

use std::ops::ControlFlow;

use bytes::Bytes;
use tidemark_storage::{Direction, tables};

use crate::{
    boundary::{Boundary, BoundaryState},
    command::RemoveSettled,
    consumer_group,
    fault::Fault,
    outcome::{Outcome, RemoveSettledOutcome},
    state::State,
    stored_event::Event,
};

/// Events that one step removes: a few milliseconds, during which later commands wait.
const EVENTS_MAX: usize = 512;

/// Bytes of events that one step reads before it removes them.
const BYTES_MAX: usize = 1 << 20;

pub(crate) fn apply(state: &mut State<'_>, remove: &RemoveSettled) -> Result<Outcome, Fault> {
    state.advance_clock(remove.time_ms)?;
    let boundary = state.boundary(remove.boundary)?.cloned();
    let Some(boundary) = boundary
        .filter(|known| known.incarnation == remove.incarnation && known.state == BoundaryState::Active)
    else {
        return Ok(Outcome::RemoveSettled(RemoveSettledOutcome::BoundaryGone));
    };
    let (mut events, mut bytes) = (Vec::new(), 0);
    if let Some(range) = consumer_group::removable(&state.overlay, &boundary)? {
        state.overlay.scan(&range, Direction::Ascending, &mut |physical, value| {
            bytes += value.len();
            events.push((Bytes::copy_from_slice(physical), Bytes::copy_from_slice(value)));
            if events.len() < EVENTS_MAX && bytes < BYTES_MAX {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
    }
    let more = events.len() == EVENTS_MAX || bytes >= BYTES_MAX;
    let mut removed_to = boundary.removed_to;
    for (physical, value) in events {
        let event = Event::decode(tables::parse_event_key(&physical)?, value.clone())?;
        removed_to = event.position();
        state.remove_event(&boundary, &event, value.len())?;
    }
    if removed_to != boundary.removed_to {
        state.put_boundary(remove.boundary, Boundary { removed_to, ..(*boundary).clone() });
    }
    Ok(Outcome::RemoveSettled(RemoveSettledOutcome::Removed { more }))
}
