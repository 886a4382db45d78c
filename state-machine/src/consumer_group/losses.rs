//! Whether an ordered group has lost sight of an unsettled event. A consumer may still hold it, and a new leader cannot read its value.

use std::{collections::BTreeMap, ops::ControlFlow};

use tidemark_storage::{
    BoundaryHash, Direction, KeyRange, Position, Read, key,
    tables::{self, Expiring},
};

use super::{
    GROUPS_MAX, Group, GroupPlaces, GroupProgress, definition::Ordering, groups, progress, retries, settled,
};
use crate::{
    boundary::Boundary,
    command::FEATURE_LEVEL_FAILOVER,
    fault::Fault,
    read::{self, PreparedQuery},
    scan::first_rows,
    schedule::expired_until,
    state::State,
    stored_event::{Event, EventHeader},
    timeline::Timeline,
};

/// The rows that a search for expired events reads before it gives up.
const UNSWEPT_MAX: usize = 4_096;

/// Tells which events are open for a group.
struct OpenEvents {
    group: Group,
    floor: Position,
    asked: Option<PreparedQuery>,
}

impl OpenEvents {
    fn of(group: Group, floor: Position) -> Self {
        Self { asked: group.definition.query.clone().map(PreparedQuery::new), group, floor }
    }

    fn has(&self, source: &(impl Read + ?Sized), event: &Event) -> Result<bool, Fault> {
        let position = event.position();
        Ok(position > self.floor
            && self.asked.as_ref().is_none_or(|asked| asked.matches(event))
            && settled(source, &self.group.life, position, 1)?
                .ranges
                .iter()
                .all(|range| position <= range.after))
    }
}

/// The expired events that one command removes, by boundary.
#[derive(Default)]
pub(crate) struct Expiries(BTreeMap<BoundaryHash, Vec<Event>>);

impl Expiries {
    pub(crate) fn add(&mut self, event: Event) {
        self.0.entry(event.key.boundary).or_default().push(event);
    }

    /// Records in each ordered group the last of them that it has not settled.
    pub(crate) fn record(self, state: &mut State<'_>) -> Result<(), Fault> {
        for (boundary, mut events) in self.0 {
            events.sort_unstable_by_key(Event::position);
            for group in groups(&state.overlay, boundary, "", GROUPS_MAX)?.groups {
                if state.records_losses(&group)
                    && let Some(progress) = progress(&state.overlay, &group.life)?
                {
                    let open = OpenEvents::of(group, progress.floor);
                    for event in events.iter().rev() {
                        if open.has(&state.overlay, event)? {
                            state.note_loss(&open.group, event.position())?;
                            break;
                        }
                    }
                }
            }
        }
        Ok(())
    }
}

impl State<'_> {
    fn records_losses(&self, group: &Group) -> bool {
        self.cache.feature_level >= FEATURE_LEVEL_FAILOVER
            && group.definition.ordering != Ordering::Unordered
            && !group.is_deleted
    }

    /// Consumers keep the present timeout of `group` for the events that they have.
    pub(crate) fn note_lowered_timeout(&mut self, group: &Group, now_ms: u64) -> Result<(), Fault> {
        if self.records_losses(group) {
            let mut places = GroupPlaces::load(&mut self.overlay, group)?;
            let until_ms = now_ms.saturating_add(group.definition.ack_timeout_ms);
            places.progress.held_until_ms = places.progress.held_until_ms.max(until_ms);
            places.store();
        }
        Ok(())
    }

    /// The loss counts until a leader moves the floor to `to`.
    pub(crate) fn note_loss(&mut self, group: &Group, to: Position) -> Result<(), Fault> {
        if self.records_losses(group) {
            let mut places = GroupPlaces::load(&mut self.overlay, group)?;
            places.progress.lost_to = places.progress.lost_to.max(Some(to));
            places.store();
        }
        Ok(())
    }
}

/// Whether an unsettled event of an ordered group may be missing from `source`, or have lost its value: by expiry, retention, erasure,
/// a change of the group or a restore. A retry whose event has expired shows that by itself.
pub fn may_have_lost(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    group: Group,
    progress: &GroupProgress,
) -> Result<bool, Fault> {
    let floor = progress.floor;
    let first_retry = retries(source, &group.life)?.first().map(|retry| retry.position.just_before());
    let settled_to = first_retry.map_or(floor, |before| before.min(floor));
    let restored_id = Timeline::read(source)?.ancestors().last().map(|ancestor| ancestor.last_event_id);
    if progress.lost_to.is_some()
        || boundary.removed_to > settled_to
        || boundary.was_erased_after(settled_to)
        || restored_id >= Some(group.life.epoch.get().max(floor.prepare_position.unsigned_abs()))
    {
        return Ok(true);
    }
    let (expired, open) = (expired_until(read::clock_ms(source)?), OpenEvents::of(group, floor));
    let unswept = first_rows(source, &expired, Direction::Ascending, (UNSWEPT_MAX, usize::MAX))?;
    for (row, _) in &unswept {
        if let (_, Expiring::Event(key)) = tables::parse_expiry_key(row)?
            && key.boundary == open.group.life.boundary
            && key.position() > floor
            && let Some(value) = source.get(&tables::event_key(&key))?
            && open.has(source, &Event::decode(key, value)?)?
        {
            return Ok(true);
        }
    }
    Ok(unswept.len() == UNSWEPT_MAX && may_have_expired_after(source, boundary, floor)?)
}

/// Searches the boundary itself, for when the expired events of all boundaries are too many.
fn may_have_expired_after(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    floor: Position,
) -> Result<bool, Fault> {
    let (hash, head, clock_ms) = (boundary.hash(), read::head(source, boundary)?, read::clock_ms(source)?);
    if head <= floor {
        return Ok(false);
    }
    let has_expired = |row: &[u8], value: &[u8]| -> Result<bool, Fault> {
        let header = EventHeader::find_in(value, &tables::parse_event_key(row)?)?;
        Ok(header.expires_at_ms.is_some_and(|at_ms| at_ms <= clock_ms))
    };
    let range = KeyRange::new(key::position_upper(hash, floor), key::position_upper(hash, head));
    let (mut rows, mut found) = (0, Ok(false));
    source.scan(&range, Direction::Ascending, &mut |row, value| {
        rows += 1;
        found = if rows > UNSWEPT_MAX { Ok(true) } else { has_expired(row, value) };
        if matches!(found, Ok(false)) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    found
}
