//! Finds the events that a boundary may remove because all its consumer groups are done with them, below feature level 14.

use tidemark_storage::{KeyRange, Read, key};

use crate::{
    boundary::{Boundary, Retention},
    fault::Fault,
    positions::{self, PositionReader},
    retention,
};

/// The events that a [`Trim`](crate::command::Trim) without a step removes, as a range of their physical keys; nothing
/// if there can be none. The range may be without events.
///
/// They are the first ones of the boundary: up to the smallest floor, to the first event that waits for a group or is
/// parked, and to what the relay has published if there ever was one.
pub fn removable(source: &(impl Read + ?Sized), boundary: &Boundary) -> Result<Option<KeyRange>, Fault> {
    if boundary.definition.retention == Retention::Everything {
        return Ok(None);
    }
    let hash = boundary.hash();
    let end = retention::of_groups(source, boundary)?.into_iter().map(|hold| hold.position).min();
    let Some(mut end) = end else { return Ok(None) };
    if let Some(relay) = positions::committed(source, hash, &PositionReader::Relay)? {
        end = end.min(relay.position);
    }
    // All events before it are removed; starting here avoids their deletion markers.
    let range = KeyRange::new(key::position_upper(hash, boundary.removed_to), key::position_upper(hash, end));
    Ok((!range.is_empty()).then_some(range))
}
