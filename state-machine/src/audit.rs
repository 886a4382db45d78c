//! Finds rows that are missing although other rows of the state say that they exist.
//!
//! Apply writes such rows together, so only a disk that has lost a write can part them.

use std::ops::ControlFlow;

use thiserror::Error;
use tidemark_storage::{
    Direction, EventKey, KeyRange, Position, Snapshot,
    tables::{self, Expiring},
};

use crate::{
    boundary::{Boundary, BoundaryState},
    fault::Fault,
    first_format::is_first_format,
    idempotency::{self, expiry::Removed},
    index::{BoundaryIndexes, Named, entry, held, progress::Progress},
    query::LazyFields,
    read,
    stored_event::Event,
};

/// A row that the state lacks.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Lost {
    /// Reads and conditions miss the event. No digest shows that, because index entries belong to each replica.
    #[error(
        "an index of the boundary {0} lacks the event at {1}; a new backup of this node has all events, and a restore \
         builds the indexes again"
    )]
    IndexEntry(String, Position),
    /// Reads get a wrong event, or one that is gone.
    #[error(
        "an index of the boundary {0} has a copy of the event at {1} that differs from that event; drop the index and \
         create it again"
    )]
    IndexCopy(String, Position),
    /// The event would never be removed.
    #[error("the boundary {0} lacks the expiry of the event at {1}")]
    Expiry(String, Position),
    /// The leader would not move the clock for the event.
    #[error("the schedule lacks the event at {1} of the boundary {0}")]
    Schedule(String, Position),
    /// A repeat of the save would be written again.
    #[error("an idempotency key is missing")]
    IdempotencyKey,
    /// The keys would never be removed.
    #[error("{stored} idempotency keys are stored, but {listed} are listed for their expiry")]
    KeyExpiry {
        /// Rows of keys.
        stored: u64,
        /// Keys in the lists of the expiry table.
        listed: u64,
    },
}

/// The first row that is lost. Reads all events and idempotency keys, and searches once for each row that goes with one.
pub fn first_lost(view: &dyn Snapshot) -> Result<Option<Lost>, Fault> {
    if is_first_format(view)? {
        return Ok(None);
    }
    let boundaries = read::boundaries(view, None, usize::MAX)?.boundaries;
    // The rows of a deleted boundary go table by table.
    for boundary in boundaries.iter().filter(|boundary| boundary.state == BoundaryState::Active) {
        if let Some(lost) = of_events(view, boundary)? {
            return Ok(Some(lost));
        }
        if let Some(lost) = of_copies(view, boundary)? {
            return Ok(Some(lost));
        }
    }
    of_idempotency_keys(view)
}

fn of_events(view: &dyn Snapshot, boundary: &Boundary) -> Result<Option<Lost>, Fault> {
    let (hash, name) = (boundary.hash(), || boundary.definition.name.clone());
    let indexes = BoundaryIndexes::load(view, hash, boundary.incarnation)?;
    let progress = Progress::load(view, hash)?;
    let by_name: Vec<&[u8]> =
        progress.prefixes().filter(|prefix| progress.of(prefix).serves_names()).collect();
    let now = boundary.clock_bucket(read::clock_ms(view)?);
    for row in view.rows(&tables::boundary_range(tables::EVENTS, hash), Direction::Ascending)? {
        let (key, value) = row?;
        let event = Event::decode(tables::parse_event_key(&key)?, value)?;
        let (key, position) = (event.key, event.position());
        if let Some(expires_at_ms) = event.stored.expires_at_ms
            && view.get(&tables::expiry_key(expires_at_ms, &Expiring::Event(key)))?.is_none()
        {
            return Ok(Some(Lost::Expiry(name(), position)));
        }
        if key.bucket > now && view.get(&tables::schedule_key(boundary.due_ms(key.bucket), &key))?.is_none() {
            return Ok(Some(Lost::Schedule(name(), position)));
        }
        let entries =
            indexes.entries(&mut LazyFields::of(&event), |prefix| progress.of(prefix).serves_keys());
        let serves_names = |beginning: &Vec<u8>| by_name.iter().any(|prefix| beginning.starts_with(prefix));
        for beginning in entries.of_keys.into_iter().chain(entries.of_names.into_iter().filter(serves_names))
        {
            if !has_entry(view, &beginning, position)? {
                return Ok(Some(Lost::IndexEntry(name(), position)));
            }
        }
    }
    Ok(None)
}

/// Compares each copy that an index holds with the row of its event.
fn of_copies(view: &dyn Snapshot, boundary: &Boundary) -> Result<Option<Lost>, Fault> {
    let indexes = BoundaryIndexes::load(view, boundary.hash(), boundary.incarnation)?;
    for prefix in held::prefixes(&indexes) {
        let prefix = tables::prefixed(tables::INDEX_ENTRIES, &prefix);
        for row in view.rows(&tables::prefix_range(&prefix), Direction::Ascending)? {
            let (key, value) = row?;
            let Some(copy) = held::copy_in(&value) else { continue };
            for position in Named::of(&key, &value[..]) {
                let event = EventKey::at(boundary.hash(), position?);
                if view.get(&tables::event_key(&event))?.as_deref() != Some(copy) {
                    return Ok(Some(Lost::IndexCopy(boundary.definition.name.clone(), event.position())));
                }
            }
        }
    }
    Ok(None)
}

/// Every key stands in one list of the expiry table.
fn of_idempotency_keys(view: &dyn Snapshot) -> Result<Option<Lost>, Fault> {
    let (removed, mut listed, mut stored) = (Removed::read(view)?, 0, 0);
    for row in view.rows(&tables::idempotency_expiry_from(0), Direction::Ascending)? {
        let (list, keys) = row?;
        let gone = removed.map_or(0, |removed| removed.keys_of(&list));
        for key in tables::parse_idempotency_keys(&keys)?.skip(gone) {
            if idempotency::lookup(view, &key)?.is_none() {
                return Ok(Some(Lost::IdempotencyKey));
            }
            listed += 1;
        }
    }
    view.copy(&tables::table_range(tables::IDEMPOTENCY), &mut |_, _| {
        stored += 1;
        ControlFlow::Continue(())
    })?;
    Ok((stored != listed).then_some(Lost::KeyExpiry { stored, listed }))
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
