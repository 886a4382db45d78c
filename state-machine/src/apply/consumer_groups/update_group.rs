//! Applies a change of a group's settings, query or floor. The new revision fences what the leader has in flight for the old one,
//! such as an advance of the floor.

use tidemark_storage::{EventId, Position};

use crate::{
    command::UpdateGroup,
    consumer_group::{GroupDefinition, GroupPlaces, SETTLED_MAX},
    fault::Fault,
    outcome::{CreateGroupOutcome, GroupRejection, Outcome},
    state::State,
};

/// Settled ranges that one skip passes, as many as a rewind may forget. The caller repeats it until the floor has arrived.
const SKIPPED_RANGES_MAX: usize = 2 * SETTLED_MAX as usize;

pub(crate) fn apply(
    state: &mut State<'_>,
    update: &UpdateGroup,
    incarnation: Option<EventId>,
) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(update.time_ms)?;
    let rejected = |rejection| Ok(Outcome::CreateGroup(CreateGroupOutcome::Rejected(rejection)));
    let Some((boundary, mut group)) = state.group(&update.group, incarnation)? else {
        return rejected(GroupRejection::Outdated);
    };
    let GroupDefinition { name, query, ordering, .. } = group.definition.clone();
    let query = if update.changes_query { update.definition.query.clone() } else { query };
    let definition = GroupDefinition { name, query, ordering, ..update.definition };
    if let Err(error) = definition.check() {
        return rejected(GroupRejection::Definition(error));
    }
    let frontier = Position::new(boundary.clock_bucket(now_ms), state.cache.last_id);
    if let Some(position) = update.rewind_to {
        let places = GroupPlaces::load(&mut state.overlay, &group)?;
        if boundary.has_gap_after(position) {
            return rejected(GroupRejection::Removed { removed_to: boundary.removed_to });
        } else if position > places.progress.floor {
            return rejected(GroupRejection::AfterFloor { floor: places.progress.floor });
        } else if places.progress.settled > 2 * SETTLED_MAX {
            return rejected(GroupRejection::TooManyRanges);
        }
        places.rewind(position)?;
    } else if let Some(position) = update.skip_to {
        let places = GroupPlaces::load(&mut state.overlay, &group)?;
        if position > frontier {
            return rejected(GroupRejection::Beyond { frontier });
        }
        places.skip(position, SKIPPED_RANGES_MAX)?;
    }
    if update.changes_query || update.skip_to.or(update.rewind_to).is_some() {
        let next = Position { prepare_position: frontier.prepare_position.saturating_add(1), ..frontier };
        state.note_loss(&group, next)?;
    }
    if definition.ack_timeout_ms < group.definition.ack_timeout_ms {
        state.note_lowered_timeout(&group, now_ms)?;
    }
    if definition != group.definition {
        let before = std::mem::replace(&mut group.definition, definition);
        group.original.get_or_insert(Box::new(before));
    }
    group.life.revision = group.life.revision.wrapping_add(1);
    group.store(&mut state.overlay);
    state.touched.insert(group.life.boundary);
    Ok(Outcome::CreateGroup(CreateGroupOutcome::Created(group)))
}
