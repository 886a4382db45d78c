//! Applies rows that a boundary had in another cluster. They are stored as they were; what this cluster derives from events,
//! it derives anew.
//!
//! **Invariant**: nothing enters the schedule or the expiry table before the clock: what is removed from there is not looked
//! for again.

use bytes::Bytes;
use tidemark_storage::{BoundaryHash, EventId, EventKey, Position, tables};

use crate::{
    boundary::{Boundary, BoundaryState},
    catalog::schemas,
    command::{IMPORTED_ID_MAX, ImportRows},
    consumer_group,
    fault::Fault,
    outcome::{ImportOutcome, ImportRejection, Outcome},
    positions,
    state::State,
    stored_event::Event,
    write_contexts,
};

pub(super) fn apply(state: &mut State<'_>, import: &ImportRows) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(import.time_ms)?;
    Ok(Outcome::Import(imported(state, import, now_ms)?))
}

fn imported(state: &mut State<'_>, import: &ImportRows, now_ms: u64) -> Result<ImportOutcome, Fault> {
    let known = state.boundary(import.boundary)?.cloned();
    let Some(boundary) = known
        .filter(|known| known.incarnation == import.incarnation && known.state == BoundaryState::Importing)
    else {
        return Ok(ImportOutcome::Outdated);
    };
    // All are looked at before any is written, because a rejected command writes nothing.
    let mut new = Vec::with_capacity(import.rows.len());
    let mut last_id = import.last_event_id;
    for (row, (key, value)) in (0..).zip(&import.rows) {
        let rejected = |why| Ok(ImportOutcome::Rejected { row, why });
        let Some(kind) = Row::of(&boundary, key, value) else { return rejected(ImportRejection::Malformed) };
        match state.overlay.get(key)? {
            Some(known) if known != value => return rejected(ImportRejection::Conflict),
            // The import is being repeated.
            Some(_) => {}
            None => new.push((kind, key, value)),
        }
        if let Row::Event(event) = kind {
            last_id = last_id.max(event.event_id);
        }
    }
    if last_id > state.cache.last_id {
        state.observe_id(last_id);
    }
    for (kind, key, value) in new {
        match kind {
            Row::Event(event) if is_over(event, value, now_ms)? => {}
            Row::Event(event) => state.write_event(&boundary, event, value.clone(), now_ms, None)?,
            Row::Other => {
                let key_bytes = if key.first() == Some(&tables::WRITE_CONTEXTS) { 0 } else { key.len() };
                state.count_other(import.boundary, 0, key_bytes + value.len())?;
                state.overlay.put(key.clone(), value.clone());
            }
        }
    }
    Ok(ImportOutcome::Done)
}

/// Such an event would never be visible, and nothing would remove it.
fn is_over(key: EventKey, value: &Bytes, now_ms: u64) -> Result<bool, Fault> {
    let event = Event::decode(key, value.clone())?;
    Ok(event.stored.expires_at_ms.is_some_and(|expires_at_ms| expires_at_ms <= now_ms))
}

/// What a row is.
#[derive(Clone, Copy)]
enum Row {
    Event(EventKey),
    /// It stands by itself.
    Other,
}

impl Row {
    /// Nothing if `boundary` can have no such row.
    fn of(boundary: &Boundary, key: &Bytes, value: &Bytes) -> Option<Self> {
        let (tag, own_key) = key.split_first()?;
        let (of, rest) = own_key.split_first_chunk::<8>()?;
        if BoundaryHash(u64::from_be_bytes(*of)) != boundary.hash() {
            return None;
        }
        let is_intact = match *tag {
            tables::EVENTS => {
                let event = Event::decode(tables::parse_event_key(key).ok()?, value.clone()).ok()?;
                let is_own = event.stored.boundary == boundary.definition.name;
                let has_id =
                    event.key.position() > Position::START && event.key.event_id.get() <= IMPORTED_ID_MAX;
                return (is_own && has_id && event.write_id().is_ok()).then_some(Self::Event(event.key));
            }
            tables::WRITE_CONTEXTS => {
                rest.len() == size_of::<EventId>() && write_contexts::decode_all(value).is_some()
            }
            tables::TRACKING => !rest.is_empty() && value.len() == size_of::<u64>(),
            tables::SCHEMAS => rest.is_empty() && schemas::imported(value).is_some(),
            tables::POSITIONS => positions::is_intact(key, value),
            tables::CONSUMER_GROUPS => consumer_group::is_intact(key, value),
            _ => false,
        };
        is_intact.then_some(Self::Other)
    }
}
