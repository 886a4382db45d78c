//! Changes the rows that one step of an erasure names, as far as they still exist.

use std::collections::BTreeSet;

use prost::Message;
use tidemark_storage::{EventKey, tables::ConditionalKey};

use super::Counts;
use crate::{
    boundary::Boundary,
    command::{EraseRows, Target},
    conditional::{self, ConditionalEvent, DroppedEvent},
    consumer_group::{self, GROUPS_MAX, definition::Ordering},
    fault::Fault,
    positions, retention,
    state::State,
    stored_event::Event,
    write_contexts,
};

/// Returns what was changed.
pub(crate) fn erase(state: &mut State<'_>, boundary: &Boundary, step: &EraseRows) -> Result<Counts, Fault> {
    let (hash, mut counts) = (boundary.hash(), Counts::default());
    let groups = consumer_group::groups(&state.overlay, hash, "", GROUPS_MAX)?.groups;
    let mut orders =
        BTreeSet::from_iter(groups.iter().filter_map(|group| order_of(&group.definition.ordering)));
    let pending = |state: &State<'_>, handle| {
        conditional::pending(&state.overlay, &ConditionalKey { boundary: hash, handle })
    };
    positions::erase_failures(&mut state.overlay, hash)?;
    for target in &step.targets {
        let is_changed = match *target {
            Target::Context { save, ref tags } => write_contexts::erase_tags(state, hash, save, tags)?,
            Target::Parked { epoch, position } => {
                consumer_group::erase_reason(&mut state.overlay, hash, epoch, position)?
            }
            Target::Dropped { handle, observation_index } => {
                let Some((event, bytes)) = pending(state, handle)? else { continue };
                let Some(observation) = event.fire_if.observations().get(observation_index as usize) else {
                    continue;
                };
                let dropped = DroppedEvent {
                    observation_index,
                    expected: observation.position,
                    actual: retention::REMOVED,
                };
                state.decide(
                    boundary,
                    (&event, bytes),
                    ConditionalEvent::Dropped(dropped),
                    state.cache.clock.0,
                )?;
                true
            }
            Target::Pending(handle) => {
                let Some((mut event, bytes)) = pending(state, handle)? else { continue };
                let mut stored = event.decode_stored()?;
                if !step.selection.erase(&mut stored, &mut |_, _| {}) {
                    continue;
                }
                stored.erasure.clone_from(&step.erasure);
                event.stored = stored.encode_to_vec().into();
                state.replace_pending(boundary, &event, bytes)?;
                true
            }
            Target::Event(position) => {
                let Some((before, bytes)) = Event::read(&state.overlay, EventKey::at(hash, position))? else {
                    continue;
                };
                let mut after = before.clone();
                if !step.selection.erase(&mut after.stored, &mut |name, _| _ = orders.remove(name)) {
                    continue;
                }
                after.stored.erasure.clone_from(&step.erasure);
                state.replace_event(boundary, (&before, bytes), &after)?;
                true
            }
        };
        if is_changed {
            counts.add(target);
        }
    }
    // A dispatcher finds the events that it has skipped by their key, so it must start again once events have lost theirs.
    for group in groups.iter().filter(|group| !group.is_deleted) {
        if order_of(&group.definition.ordering).is_some_and(|key| !orders.contains(key)) {
            let mut revised = group.clone();
            revised.life.revision = group.life.revision.wrapping_add(1);
            revised.store(&mut state.overlay);
        }
    }
    Ok(counts)
}

fn order_of(ordering: &Ordering) -> Option<&str> {
    if let Ordering::ByKey(key) = ordering { Some(key) } else { None }
}
