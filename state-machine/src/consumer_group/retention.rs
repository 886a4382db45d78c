//! Finds the events that a boundary may remove because all its consumer groups are done with them.

use tidemark_storage::{
    KeyRange, Position, Read, key,
    tables::{self, GroupPlace},
};

use super::{GROUPS_MAX, GroupLife, groups, progress, read::page, rows::before};
use crate::{
    boundary::{Boundary, Retention},
    fault::Fault,
    positions::{self, PositionReader},
    seeded,
};

/// The events that a [`RemoveSettled`](crate::command::RemoveSettled) removes, as a range of their physical keys; nothing
/// if there can be none. The range may be without events.
///
/// They are the first ones of the boundary: up to the smallest floor, to the first event that waits for a group or is
/// parked, and to what the relay has published if there ever was one.
pub fn removable(source: &(impl Read + ?Sized), boundary: &Boundary) -> Result<Option<KeyRange>, Fault> {
    if boundary.definition.retention == Retention::Everything {
        return Ok(None);
    }
    let hash = boundary.hash();
    let mut end = None;
    let all = groups(source, hash, "", GROUPS_MAX)?;
    for group in all.groups.iter().filter(|group| !group.is_deleted) {
        let done = done_to(source, &group.life)?;
        end = Some(end.map_or(done, |end: Position| end.min(done)));
    }
    let Some(mut end) = end else { return Ok(None) };
    if let Some(relay) = positions::committed(source, hash, &PositionReader::Relay)? {
        end = end.min(relay.position);
    }
    // All events before it are removed; starting here avoids their deletion markers.
    let range = KeyRange::new(key::position_upper(hash, boundary.removed_to), key::position_upper(hash, end));
    Ok((!range.is_empty()).then_some(range))
}

/// Up to where a group needs no event any more.
fn done_to(source: &(impl Read + ?Sized), group: &GroupLife) -> Result<Position, Fault> {
    let mut done = progress(source, group)?.map_or(Position::START, |progress| progress.floor);
    for place in [GroupPlace::Retry, GroupPlace::Parked] {
        let range = tables::group_places_range(group.boundary, place, group.epoch);
        let position = |physical: &[u8], _: &[u8]| Ok(tables::parse_group_place(physical)?);
        let (first, _) = page(source, &range, position, 1)?;
        if let Some(first) = first.first()
            && !seeded!(RemovesParked)
        {
            done = done.min(before(*first));
        }
    }
    Ok(done)
}
