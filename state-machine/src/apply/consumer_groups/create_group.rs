//! Applies the creation of a consumer group, which from then on has a position in its boundary, with or without
//! consumers.

use tidemark_storage::Position;

use crate::{
    boundary::BoundaryState,
    command::CreateGroup,
    consumer_group::{self, GROUPS_MAX, Group, GroupLife, GroupPlaces},
    fault::Fault,
    outcome::{CreateGroupOutcome, GroupRejection, Outcome},
    state::State,
};

pub(crate) fn apply(state: &mut State<'_>, create: &CreateGroup) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(create.time_ms)?;
    if create.event_id <= state.cache.last_id {
        return Ok(Outcome::StaleBatch { last_id: state.cache.last_id });
    }
    state.observe_id(create.event_id);
    Ok(Outcome::CreateGroup(created(state, create, now_ms)?))
}

fn created(state: &mut State<'_>, create: &CreateGroup, now_ms: u64) -> Result<CreateGroupOutcome, Fault> {
    let rejected = |rejection| Ok(CreateGroupOutcome::Rejected(rejection));
    if let Err(error) = create.definition.check() {
        return rejected(GroupRejection::Definition(error));
    }
    let boundary = state.boundary(create.boundary)?.cloned();
    let Some(boundary) = boundary
        .filter(|known| known.incarnation == create.incarnation && known.state == BoundaryState::Active)
    else {
        return rejected(GroupRejection::BoundaryGone);
    };
    match consumer_group::group(&state.overlay, create.boundary, &create.definition.name)? {
        Some(known) if known.is_deleted => return rejected(GroupRejection::BeingDeleted),
        Some(known)
            if known.definition.is_same_as(&create.definition)
                || known
                    .original
                    .as_ref()
                    .is_some_and(|original| original.is_same_as(&create.definition)) =>
        {
            return Ok(CreateGroupOutcome::AlreadyExists(known));
        }
        Some(_) => return rejected(GroupRejection::GroupExists),
        None => {}
    }
    let groups = consumer_group::groups(&state.overlay, create.boundary, "", GROUPS_MAX)?;
    if groups.groups.len() >= GROUPS_MAX {
        return rejected(GroupRejection::TooManyGroups);
    }
    let frontier = Position::new(boundary.clock_bucket(now_ms), state.cache.last_id);
    let start = create.start.unwrap_or(frontier);
    if start > frontier {
        return rejected(GroupRejection::Beyond { frontier });
    }
    if state.has_retention() && boundary.has_gap_after(start) {
        return rejected(GroupRejection::Removed { removed_to: boundary.removed_to });
    }
    let name = create.definition.name.clone();
    let group = Group {
        life: GroupLife { boundary: create.boundary, name, epoch: create.event_id, revision: 0 },
        definition: create.definition.clone(),
        created_at_ms: now_ms,
        is_deleted: false,
        original: None,
    };
    GroupPlaces::begin(&mut state.overlay, &group, start);
    state.touched.insert(create.boundary);
    Ok(CreateGroupOutcome::Created(group))
}
