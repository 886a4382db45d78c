//! Upgrades a state of the first format: enters every boundary into the catalog and derives the missing rows from
//! the stored events.
//!
//! Indexes are not among that: each replica builds them in the background, as after a snapshot.

use std::{collections::BTreeMap, ops::ControlFlow};

use bytes::Bytes;
use tidemark_storage::{
    Bucket, Direction, EventId, EventKey, KeyRange, Position, key,
    tables::{self, Expiring, IdempotencyKey},
};

use super::AdoptedKeys;
use crate::{
    boundary::{Boundary, BoundaryState},
    catalog::{self, CatalogEvent},
    counters::Counters,
    fault::Fault,
    idempotency::{RecordedSave, expiry},
    index::{BoundaryIndexes, progress::Progress},
    read,
    scan::some_keys,
    state::State,
    stored_event::{Event, EventHeader, EventTimes, append_times},
};

/// Adopts everything into the catalog whose boundary is `admin`; the clock has the time of the entry.
pub(crate) fn adopt(state: &mut State<'_>, admin: &Boundary) -> Result<(), Fault> {
    let last_id = state.cache.last_id;
    let boundaries = read::boundaries(&state.overlay, None, usize::MAX)?.boundaries;
    // First of all: what follows writes into the expiry table.
    list_keys(state, last_id)?;
    for boundary in boundaries.into_iter().filter(|boundary| boundary.hash() != admin.hash()) {
        derive_rows(state, &boundary)?;
        enter(state, admin, boundary)?;
    }
    state.forget_first_format();
    Ok(())
}

/// Replaces the expiry rows of single idempotency rows by one list for each time.
fn list_keys(state: &mut State<'_>, last_id: EventId) -> Result<(), Fault> {
    let old = some_keys(&state.overlay, &tables::table_range(tables::EXPIRY), usize::MAX)?;
    old.into_iter().for_each(|row| state.overlay.delete(row));

    let mut lists: BTreeMap<u64, (EventId, Vec<IdempotencyKey>)> = BTreeMap::new();
    for_each_row(state, &tables::table_range(tables::IDEMPOTENCY), |physical, value| {
        let key = tables::parse_idempotency_key(physical)?;
        let save = RecordedSave::decode(physical, Bytes::copy_from_slice(value))?;
        let written_id = EventId::new(save.written.first.prepare_position.unsigned_abs())?;
        // A list is found by the last first id that is not above that of a save in it.
        let (first_id, keys) = lists.entry(save.expires_at_ms).or_insert_with(|| (written_id, Vec::new()));
        *first_id = written_id.min(*first_id);
        keys.push(key);
        Ok(())
    })?;
    if let Some((&expire_at_ms, _)) = lists.last_key_value() {
        state.overlay.put(AdoptedKeys::key(), AdoptedKeys { last_id, expire_at_ms }.encode());
    }
    for (expires_at_ms, (first_event_id, keys)) in lists {
        expiry::list(state, expires_at_ms, first_event_id, &keys);
    }
    Ok(())
}

/// Writes what is derived from the events of `boundary`: its counters, schedule and lifetimes, and which attributes there are.
fn derive_rows(state: &mut State<'_>, boundary: &Boundary) -> Result<(), Fault> {
    let (hash, now_ms) = (boundary.hash(), state.cache.clock.0);
    let now = boundary.clock_bucket(now_ms);
    let mut counters = Counters::default();
    let mut indexes = BoundaryIndexes::load(&state.overlay, hash, boundary.incarnation)?;
    let mut rows = Vec::new();
    for_each_row(state, &key::boundary_range(hash), |physical, value| {
        let key = tables::parse_event_key(physical)?;
        let header = EventHeader::find_in(value, &key)?;
        counters.events += 1;
        counters.bytes += value.len() as u64;
        if key.bucket > now {
            counters.scheduled += 1;
            rows.push(tables::schedule_key(boundary.due_ms(key.bucket), &key));
        }
        if let Some(expires_at_ms) = header.expires_at_ms {
            rows.push(tables::expiry_key(expires_at_ms, &Expiring::Event(key)));
        }
        if header.type_without_attributes().is_none() {
            let event = Event::decode(key, Bytes::copy_from_slice(value))?;
            indexes.add_attributes(&event, now_ms);
        }
        Ok(())
    })?;
    rows.into_iter().for_each(|row| state.overlay.put(row, Bytes::new()));
    state.overlay.put(tables::counters_key(hash), counters.encode());
    if !indexes.has_only_type() {
        // Nothing is mentioned as ready.
        state.put_indexes(hash, indexes, &Progress::default());
    }
    Ok(())
}

/// Visits the rows in `range`, up to the first fault.
fn for_each_row(
    state: &State<'_>,
    range: &KeyRange,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let mut visited = Ok(());
    state.overlay.scan(range, Direction::Ascending, &mut |physical, value| {
        visited = visit(physical, value);
        if visited.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    visited
}

/// Enters a boundary into the catalog at the place of its creation. It is provisioned like a new one.
fn enter(state: &mut State<'_>, admin: &Boundary, boundary: Boundary) -> Result<(), Fault> {
    let bucket = Bucket::new(boundary.created_at_ms)?;
    let times = EventTimes {
        appended_at_ms: boundary.created_at_ms,
        happened_at_ms: boundary.created_at_ms,
        expires_at_ms: None,
        write_commit_position: bucket.get(),
    };
    let label = format!("adopted-{}", boundary.incarnation);
    let created = CatalogEvent::Created(boundary.definition.clone()).to_event(label, Bytes::new());
    let value = append_times(&created.stored, &times, &mut state.overlay);
    let key = EventKey { boundary: catalog::admin_hash(), bucket, event_id: boundary.incarnation };
    state.write_event(admin, key, value, state.cache.clock.0, None)?;
    let changed_at = Position::new(bucket, boundary.incarnation);
    state.put_boundary(
        boundary.hash(),
        Boundary { state: BoundaryState::Provisioning, changed_at, ..boundary },
    );
    Ok(())
}
