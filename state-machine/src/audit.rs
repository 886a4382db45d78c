//! Checks that the indexes of a boundary propose each of its events.
//!
//! An event that an index lacks is missing in reads, and a condition does not see it. No digest notices that, because
//! entries belong to each replica.

use std::ops::ControlFlow;

use tidemark_storage::{Direction, KeyRange, Position, Snapshot, tables};

use super::{BoundaryIndexes, Named, entry, progress::Progress};
use crate::{boundary::Boundary, fault::Fault, query::LazyFields, stored_event::Event};

/// The first event of `boundary` that a ready index lacks. Reads all events, and searches once for each of their entries.
pub fn first_unindexed(view: &dyn Snapshot, boundary: &Boundary) -> Result<Option<Position>, Fault> {
    let hash = boundary.hash();
    let indexes = BoundaryIndexes::load(view, hash, boundary.incarnation)?;
    let progress = Progress::load(view, hash)?;
    for row in view.rows(&tables::boundary_range(tables::EVENTS, hash), Direction::Ascending)? {
        let (key, value) = row?;
        let event = Event::decode(tables::parse_event_key(&key)?, value)?;
        for beginning in
            indexes.entries(&event, &mut LazyFields::of(&event), |prefix| progress.is_ready(prefix))
        {
            if !has_entry(view, &beginning, event.position())? {
                return Ok(Some(event.position()));
            }
        }
    }
    Ok(None)
}

/// A row that names the event has the key of that event, or of a later one of its bucket.
fn has_entry(view: &dyn Snapshot, beginning: &[u8], position: Position) -> Result<bool, Fault> {
    let end_of_bucket = entry::key(beginning, Position { prepare_position: i64::MAX, ..position });
    let range = KeyRange::new(entry::key(beginning, position), tables::just_after(&end_of_bucket));
    let mut found = Ok(None);
    view.scan(&range, Direction::Ascending, &mut |key, value| {
        found = Named::of(key, value)
            .find(|named| !named.as_ref().is_ok_and(|named| *named != position))
            .transpose();
        if matches!(found, Ok(None)) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(found?.is_some())
}
