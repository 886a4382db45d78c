//! Translates between times and positions.
//!
//! An event's bucket follows from its time, unless it was imported from another system with that system's position. Such events
//! come before all others of their boundary, in both position and time.

use tidemark_storage::{Direction, EventId, KeyRange, Position, Read, key, tables};

use super::{clock_ms, first_row};
use crate::{boundary::Boundary, fault::Fault, stored_event::EventTimes};

/// No event before this position has happened at `time_ms` or later.
pub fn first_since(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    time_ms: u64,
) -> Result<Position, Fault> {
    let (hash, first) = (boundary.hash(), Position::new(boundary.clock_bucket(time_ms), EventId::ZERO));
    if first <= boundary.removed_to.max(Position::START) {
        return Ok(first);
    }
    let earlier =
        KeyRange::new(key::position_upper(hash, boundary.removed_to), key::position_lower(hash, first));
    let Some((physical, value)) = first_row(source, &earlier, Direction::Descending)? else {
        return Ok(first);
    };
    let by_time = boundary.clock_bucket(EventTimes::decode_from(&physical, &value)?.happened_at_ms);
    let is_imported = by_time > tables::parse_event_key(&physical)?.bucket;
    Ok(if is_imported { boundary.removed_to.max(Position::START) } else { first })
}

/// When the first event at or after `position` happened; without one, when that bucket begins.
pub fn happened_at_ms(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    position: Position,
) -> Result<u64, Fault> {
    let (hash, now) = (boundary.hash(), boundary.clock_bucket(clock_ms(source)?));
    let range = KeyRange::new(
        key::position_lower(hash, position.max(boundary.removed_to)),
        key::due_upper(hash, now),
    );
    match first_row(source, &range, Direction::Ascending)? {
        Some((physical, value)) => Ok(EventTimes::decode_from(&physical, &value)?.happened_at_ms),
        None => Ok(boundary.due_ms(position.parts().0)),
    }
}
