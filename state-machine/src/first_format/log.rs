//! Applies entries to a state of the first format, byte for byte as they were applied before there was another one.

use std::ops::ControlFlow;

use bytes::Bytes;
use tidemark_storage::{
    BoundaryHash, Direction, EventId, EventKey, KeyRange, Position,
    tables::{self, IdempotencyKey},
};

use super::{expiry_key, parse_expiry_key};
use crate::{
    boundary::{
        self, Boundary, BoundaryDefinition, BoundaryState, DESCRIPTION_BYTES_MAX,
        IDEMPOTENCY_RETENTION_MS_DEFAULT, IDEMPOTENCY_RETENTION_MS_MAX, TIME_BUCKET_MS_MAX,
    },
    command::{AppendBatch, AppendRequest, CreateBoundary},
    fault::Fault,
    idempotency::{
        self, RecordedSave,
        expiry::{self, Accepted},
    },
    outcome::{AppendOutcome, AppendRejection, Outcome, WrittenEvents},
    placement::{fire_at, id_after, place},
    state::State,
    stored_event::append_times,
};

/// No client waits for the answer any more: the request came through an older build.
pub(crate) fn create_boundary(state: &mut State<'_>, create: &CreateBoundary) -> Result<Outcome, Fault> {
    let now_ms = advance_clock(state, create.time_ms);
    if create.event_id <= state.cache.last_id {
        return Ok(Outcome::StaleBatch { last_id: state.cache.last_id });
    }
    state.observe_id(create.event_id);
    let hash = BoundaryHash::of(&create.definition.name);
    if is_valid(&create.definition) && state.boundary(hash)?.is_none() {
        let definition = with_defaults(&create.definition);
        state.put_boundary(hash, Boundary::new(definition, create.event_id, now_ms, BoundaryState::Active));
        state.cache.is_first_format = true;
        state.cache.catalog_changed = true;
    }
    Ok(Outcome::Ticked { clock_ms: now_ms })
}

fn is_valid(definition: &BoundaryDefinition) -> bool {
    boundary::is_valid_name(&definition.name)
        && definition.description.len() <= DESCRIPTION_BYTES_MAX
        && definition.time_bucket_ms <= TIME_BUCKET_MS_MAX
        && definition.idempotency_retention_ms <= IDEMPOTENCY_RETENTION_MS_MAX
}

fn with_defaults(definition: &BoundaryDefinition) -> BoundaryDefinition {
    let idempotency_retention_ms = match definition.idempotency_retention_ms {
        0 => IDEMPOTENCY_RETENTION_MS_DEFAULT,
        retention_ms => retention_ms,
    };
    BoundaryDefinition {
        time_bucket_ms: definition.time_bucket_ms.max(1),
        idempotency_retention_ms,
        ..definition.clone()
    }
}

pub(crate) fn append_batch(state: &mut State<'_>, batch: &AppendBatch) -> Result<Outcome, Fault> {
    let now_ms = advance_clock(state, batch.time_ms);
    if batch.first_event_id <= state.cache.last_id {
        return Ok(Outcome::StaleBatch { last_id: state.cache.last_id });
    }
    remove_expired(state, now_ms, expiry::ROWS_PER_REQUEST_MAX * batch.requests.len())?;
    let mut next_id = batch.first_event_id;
    let mut outcomes = Vec::with_capacity(batch.requests.len());
    for request in &batch.requests {
        outcomes.push(append(state, request, next_id, now_ms)?);
        next_id = id_after(next_id, request.events.len())?;
    }
    if next_id > batch.first_event_id {
        state.observe_id(EventId::new(next_id.get() - 1)?);
    }
    Ok(Outcome::AppendBatch(outcomes))
}

/// Whether the request uses a feature that the first format lacks. Then a newer build made it, and is about to
/// adopt this state.
fn asks_for_more(request: &AppendRequest) -> bool {
    request.context.is_some()
        || request.tracking.is_some()
        || request.fence.is_some()
        || request.events.iter().any(|event| event.fire_if.is_some())
}

/// There was no lease time.
fn advance_clock(state: &mut State<'_>, entry_time_ms: u64) -> u64 {
    state.cache.clock = state.cache.clock.observe(entry_time_ms);
    state.cache.clock.0
}

fn append(
    state: &mut State<'_>,
    request: &AppendRequest,
    first_id: EventId,
    now_ms: u64,
) -> Result<AppendOutcome, Fault> {
    let rejected = |why| Ok(AppendOutcome::Rejected(why));
    let Some(boundary) = state.boundary(request.boundary)?.cloned() else {
        return rejected(AppendRejection::BoundaryUnknown);
    };
    if let Some(rejection) = boundary.rejects(request) {
        return rejected(rejection);
    }
    if asks_for_more(request) {
        return rejected(AppendRejection::BoundaryNotActive { state: BoundaryState::Provisioning });
    }
    let mut expired_at_ms = None;
    let key = request.idempotency.map(|idempotency| {
        (IdempotencyKey { boundary: request.boundary, key_hash: idempotency.key_hash }, idempotency)
    });
    if let Some((key, idempotency)) = &key {
        match idempotency::lookup(&state.overlay, key)? {
            Some(save) if save.expires_at_ms > now_ms => return Ok(save.repeated(idempotency.request_digest)),
            Some(save) => expired_at_ms = Some(save.expires_at_ms),
            None => {}
        }
    }
    let written = match write_events(state, request, &boundary, first_id, now_ms)? {
        Ok(written) => written,
        Err(rejection) => return rejected(rejection),
    };
    if let Some((key, idempotency)) = &key {
        let expires_at_ms = now_ms.saturating_add(boundary.definition.idempotency_retention_ms);
        let save = RecordedSave { request_digest: idempotency.request_digest, written, expires_at_ms };
        if let Some(expired_at_ms) = expired_at_ms {
            state.overlay.delete(expiry_key(expired_at_ms, key));
        }
        // It is listed by its own row, not with the others of its entry.
        idempotency::record(state, key, &save, &mut Accepted::default());
        state.overlay.put(expiry_key(expires_at_ms, key), Bytes::new());
        let cache = &mut state.cache;
        cache.nothing_expires_before_ms = cache.nothing_expires_before_ms.min(expires_at_ms);
    }
    Ok(AppendOutcome::Written(written))
}

fn write_events(
    state: &mut State<'_>,
    request: &AppendRequest,
    boundary: &Boundary,
    first_id: EventId,
    now_ms: u64,
) -> Result<Result<WrittenEvents, AppendRejection>, Fault> {
    let mut placed = Vec::with_capacity(request.events.len());
    for (index, event) in (0..).zip(&request.events) {
        let Some(fires) = fire_at(event.due, now_ms) else {
            return Ok(Err(AppendRejection::DueTooFarAhead { event_index: index }));
        };
        placed.push((event, place(event, fires, boundary.definition.time_bucket_ms, now_ms)));
    }
    let mut event_id = first_id;
    let mut written: Option<WrittenEvents> = None;
    for (event, placement) in placed {
        let position = Position::new(placement.bucket, event_id);
        let first = written.map_or(position, |written| written.first);
        let key = EventKey { boundary: request.boundary, bucket: placement.bucket, event_id };
        let value = append_times(&event.stored, &placement.times(now_ms, first), &mut state.overlay);
        state.overlay.put(tables::event_key(&key), value);
        written = Some(WrittenEvents { first, last: position });
        event_id = id_after(event_id, 1)?;
    }
    state.touched.insert(request.boundary);
    Ok(written.ok_or(AppendRejection::NoEvents))
}

/// Removes idempotency rows that have expired, oldest first, at most `rows_max`.
fn remove_expired(state: &mut State<'_>, now_ms: u64, rows_max: usize) -> Result<(), Fault> {
    let known_from_ms = state.cache.nothing_expires_before_ms;
    if known_from_ms > now_ms || rows_max == 0 {
        return Ok(());
    }
    let range = KeyRange {
        lower: Some(tables::prefixed(tables::EXPIRY, &known_from_ms.to_be_bytes())),
        ..tables::table_range(tables::EXPIRY)
    };
    let mut expired = Vec::new();
    let mut first_left_ms = Ok(u64::MAX);
    state.overlay.scan(&range, Direction::Ascending, &mut |physical, _| {
        match parse_expiry_key(physical) {
            Ok((expires_at_ms, key)) if expires_at_ms <= now_ms && expired.len() < rows_max => {
                expired.push((expires_at_ms, key));
                return ControlFlow::Continue(());
            }
            Ok((expires_at_ms, _)) => first_left_ms = Ok(expires_at_ms),
            Err(fault) => first_left_ms = Err(fault),
        }
        ControlFlow::Break(())
    })?;
    state.cache.nothing_expires_before_ms = first_left_ms?;
    for (expires_at_ms, key) in expired {
        state.overlay.delete(tables::idempotency_key(&key));
        state.overlay.delete(expiry_key(expires_at_ms, &key));
    }
    Ok(())
}
