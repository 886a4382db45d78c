//! Applies a batch of saves, in queue order, as if they ran one after another.

use std::{borrow::Borrow, sync::Arc};

use tidemark_storage::{
    BoundaryHash, EventId, EventKey, Position,
    tables::{ConditionalKey, IdempotencyKey},
};

use super::tail_check::{self, TailResult};
use crate::{
    boundary::Boundary,
    catalog,
    command::{AppendRequest, EventToAppend},
    conditional::PendingEvent,
    context::WriteContext,
    fault::Fault,
    idempotency::{self, RecordedSave, expiry},
    index::entry::NewEntries,
    outcome::{AppendOutcome, AppendRejection, Outcome, WrittenEvents},
    placement::{Fires, fire_at, id_after, place},
    seeded,
    state::State,
    stored_event::append_times,
    tracking,
    write_contexts::{self, Usage},
};

pub(super) fn apply(
    state: &mut State<'_>,
    time_ms: u64,
    first_event_id: EventId,
    requests: &[impl Borrow<AppendRequest>],
) -> Result<Outcome, Fault> {
    // First of all, so that every request of the entry goes by one time.
    let before_ms = state.cache.clock.0;
    let now_ms = state.advance_clock(time_ms)?;
    let now_ms = if seeded!(ClockAfterRequests) { before_ms } else { now_ms };
    if first_event_id <= state.cache.last_id && !seeded!(IdsUnchecked) {
        return Ok(Outcome::StaleBatch { last_id: state.cache.last_id });
    }
    expiry::remove_expired(state, now_ms, expiry::ROWS_PER_REQUEST_MAX * requests.len())?;
    let mut next_id = first_event_id;
    let mut outcomes = Vec::with_capacity(requests.len());
    let mut lists = Lists::default();
    for request in requests.iter().map(Borrow::borrow) {
        outcomes.push(append(state, request, next_id, now_ms, &mut lists)?);
        // A rejected request takes its ids too: the leader numbered the batch before it knew.
        next_id = id_after(next_id, request.events.len())?;
    }
    lists.accepted.store(state, first_event_id);
    lists.contexts.store(state)?;
    state.write_entries(lists.entries);
    if next_id > first_event_id {
        let last_id = EventId::new(next_id.get() - 1)?;
        state.observe_id(last_id);
    }
    Ok(Outcome::AppendBatch(outcomes))
}

/// What one entry writes for all of its saves together.
#[derive(Default)]
struct Lists {
    accepted: expiry::Accepted,
    contexts: write_contexts::NewContexts,
    entries: NewEntries,
}

fn append(
    state: &mut State<'_>,
    request: &AppendRequest,
    first_id: EventId,
    now_ms: u64,
    lists: &mut Lists,
) -> Result<AppendOutcome, Fault> {
    let target = match admit(state, request)? {
        Ok(target) => target,
        Err(rejection) => return Ok(AppendOutcome::Rejected(rejection)),
    };
    if let Some(fence) = &request.fence
        && !state.holds(fence, now_ms)?
    {
        return Ok(AppendOutcome::Rejected(AppendRejection::LeaseLost));
    }
    let mut expired = None;
    if let Some(idempotency) = &request.idempotency {
        let key = IdempotencyKey { boundary: request.boundary, key_hash: idempotency.key_hash };
        let known = if state.cache.recent_keys.may_have(&state.overlay, &key, now_ms)? {
            idempotency::lookup(&state.overlay, &key)?
        } else {
            None
        };
        match known {
            Some(save) if save.expires_at_ms > now_ms => {
                return Ok(save.repeated(idempotency.request_digest));
            }
            // It counts as absent, and leaves the expiry table when this save takes its place.
            Some(save) => expired = Some(save),
            None => {}
        }
    }
    let mut fire_ifs = request.events.iter().filter_map(|event| event.fire_if.as_ref());
    let removed_to = target.boundary.removed_to;
    if target.boundary.refuses_conditions()
        && state.has_retention()
        && (request.context.is_some() || fire_ifs.clone().next().is_some())
    {
        return Ok(AppendOutcome::Rejected(AppendRejection::ConditionsRefused { removed_to }));
    }
    if let Some(tracking) = &request.tracking
        && let Some(current) = tracking::position(&state.overlay, request.boundary, &tracking.source)?
        && tracking.position <= current
    {
        let (source, given) = (tracking.source.clone(), tracking.position);
        return Ok(AppendOutcome::Rejected(AppendRejection::TrackingNotAdvanced { source, given, current }));
    }
    if let (Some(context), Some(checked)) = (&request.context, &request.checked) {
        match tail_check::check(state, context, checked, &target.boundary, now_ms)? {
            TailResult::Holds => {}
            TailResult::Conflict { observation_index, expected, actual } => {
                let conflict = AppendRejection::ContextConflict { observation_index, expected, actual };
                return Ok(AppendOutcome::Rejected(conflict));
            }
            TailResult::Outdated => return Ok(AppendOutcome::Rejected(AppendRejection::ContextOutdated)),
        }
    }
    if state.has_retention()
        && fire_ifs.any(|fire_if| {
            fire_if.iter().any(|(observation, kind)| target.boundary.cuts_off(observation, kind))
        })
    {
        return Ok(AppendOutcome::Rejected(AppendRejection::FireIfRemoved { removed_to }));
    }
    let change = if target.hash == catalog::admin_hash() {
        match catalog::admit(state, request)? {
            Ok(change) => Some(change),
            Err(rejection) => return Ok(AppendOutcome::Rejected(AppendRejection::Catalog(rejection))),
        }
    } else {
        None
    };
    let written = match write_events(state, request, &target, first_id, now_ms, lists)? {
        Ok(written) => written,
        Err(rejection) => return Ok(AppendOutcome::Rejected(rejection)),
    };
    if let Some(change) = change {
        catalog::take_effect(state, change, written.first, now_ms)?;
    }
    if let Some(context) = &request.context {
        lists.contexts.add(
            state,
            request.boundary,
            written.first,
            context,
            Usage::saved(request.events.len()),
        )?;
    }
    if let Some(tracking) = &request.tracking {
        tracking::advance(state, request.boundary, tracking)?;
    }
    if let Some(idempotency) = &request.idempotency {
        let key = IdempotencyKey { boundary: request.boundary, key_hash: idempotency.key_hash };
        let save = RecordedSave {
            request_digest: idempotency.request_digest,
            written,
            expires_at_ms: now_ms.saturating_add(target.boundary.definition.idempotency_retention_ms),
        };
        if let Some(expired) = expired {
            let written_id = EventId::new(expired.written.first.prepare_position as u64)?;
            expiry::unlist(state, &key, expired.expires_at_ms, written_id)?;
        }
        idempotency::record(state, &key, &save, &mut lists.accepted);
    }
    Ok(AppendOutcome::Written(written))
}

/// Where the events of a request go.
struct Target {
    hash: BoundaryHash,
    boundary: Arc<Boundary>,
}

fn admit(state: &mut State<'_>, request: &AppendRequest) -> Result<Result<Target, AppendRejection>, Fault> {
    let Some(boundary) = state.boundary(request.boundary)? else {
        return Ok(Err(AppendRejection::BoundaryUnknown));
    };
    if seeded!(ApplyValidates) && boundary.schemas_id.is_some() {
        let is_valid = |event: &EventToAppend| {
            <tidemark_proto::record::StoredEvent as prost::Message>::decode(event.stored.clone())
                .is_ok_and(|stored| serde_json::from_slice::<serde_json::Value>(&stored.data).is_ok())
        };
        if !request.events.iter().all(is_valid) {
            return Ok(Err(AppendRejection::NoEvents));
        }
    }
    Ok(match boundary.rejects(request) {
        Some(rejection) => Err(rejection),
        None => Ok(Target { hash: request.boundary, boundary: Arc::clone(boundary) }),
    })
}

/// Writes all events of the request, or none.
fn write_events(
    state: &mut State<'_>,
    request: &AppendRequest,
    target: &Target,
    first_id: EventId,
    now_ms: u64,
    lists: &mut Lists,
) -> Result<Result<WrittenEvents, AppendRejection>, Fault> {
    // All events are placed once before any is written, because a rejected save writes nothing.
    for (index, event) in (0..).zip(&request.events) {
        if fire_at(event.due, now_ms).is_none() {
            return Ok(Err(AppendRejection::DueTooFarAhead { event_index: index }));
        }
    }
    let mut event_id = first_id;
    let mut written: Option<WrittenEvents> = None;
    for event in &request.events {
        let fires = fire_at(event.due, now_ms).expect("checked for every event above");
        let position = if let Some(fire_if) = &event.fire_if {
            keep_conditional(state, (event, fire_if), fires, target, event_id, now_ms)?
        } else {
            let placement = place(event, fires, target.boundary.definition.time_bucket_ms, now_ms);
            let position = Position::new(placement.bucket, event_id);
            let first = written.map_or(position, |written| written.first);
            let key = EventKey { boundary: target.hash, bucket: placement.bucket, event_id };
            let value = append_times(&event.stored, &placement.times(now_ms, first), &mut state.overlay);
            state.write_event(&target.boundary, key, value, now_ms, Some(&mut lists.entries))?;
            position
        };
        let first = written.map_or(position, |written| written.first);
        written = Some(WrittenEvents { first, last: position });
        event_id = id_after(event_id, 1)?;
    }
    Ok(written.ok_or(AppendRejection::NoEvents))
}

/// Keeps an event that happens only if facts hold then. Gives the place that it would have if it happened now: it stays
/// empty, and names the save like that of any other event.
fn keep_conditional(
    state: &mut State<'_>,
    (event, fire_if): (&EventToAppend, &WriteContext),
    fires: Fires,
    target: &Target,
    event_id: EventId,
    now_ms: u64,
) -> Result<Position, Fault> {
    let pending = PendingEvent {
        key: ConditionalKey { boundary: target.hash, handle: event_id },
        stored: event.stored.clone(),
        ttl_ms: event.ttl_ms,
        appended_at_ms: now_ms,
        due_ms: match fires {
            // The leader must check its conditions first.
            Fires::WithItsEntry => now_ms + 1,
            Fires::Later { at_ms } => at_ms,
        },
        fire_if: fire_if.clone(),
    };
    state.put_pending(&target.boundary, &pending)?;
    Ok(Position::new(target.boundary.clock_bucket(now_ms), event_id))
}
