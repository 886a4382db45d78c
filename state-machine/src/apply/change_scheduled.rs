//! Cancels or reschedules an event that has not happened. Whether it has happened is decided here, by the time of
//! the entry, so that "cancelled" and "happened" exclude each other.

use tidemark_storage::{
    EventKey, key,
    tables::{self, ConditionalKey},
};

use crate::{
    boundary::{Boundary, BoundaryState},
    command::{ChangeScheduled, ScheduledEvent},
    conditional::{self, ConditionalEvent, PendingEvent, pending},
    fault::Fault,
    outcome::{ChangeScheduledOutcome, DELAY_MS_MAX, Outcome, ScheduleRejection},
    seeded,
    state::State,
    stored_event::{Event, EventTimes},
};

pub(super) fn apply(state: &mut State<'_>, change: &ChangeScheduled) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(change.time_ms)?;
    Ok(Outcome::ChangeScheduled(match changed(state, change, now_ms)? {
        Ok(outcome) => outcome,
        Err(rejection) => ChangeScheduledOutcome::Rejected(rejection),
    }))
}

fn changed(
    state: &mut State<'_>,
    change: &ChangeScheduled,
    now_ms: u64,
) -> Result<Result<ChangeScheduledOutcome, ScheduleRejection>, Fault> {
    let boundary = state.boundary(change.boundary)?.cloned();
    let Some(boundary) = boundary
        .filter(|known| known.incarnation == change.incarnation && known.state == BoundaryState::Active)
    else {
        return Ok(Err(ScheduleRejection::BoundaryGone));
    };
    let position = match change.event {
        ScheduledEvent::At(position) => position,
        ScheduledEvent::Conditional(handle) => {
            let key = ConditionalKey { boundary: change.boundary, handle };
            return change_conditional(state, &boundary, &key, change.deliver_at_ms, now_ms);
        }
    };
    let key = EventKey::at(change.boundary, position);
    let Some(value) = state.overlay.get(&tables::event_key(&key))? else {
        return Ok(Err(ScheduleRejection::NotFound));
    };
    let clock_bucket = boundary.clock_bucket(now_ms);
    if key.bucket <= clock_bucket && !seeded!(CancelsHappened) {
        return Ok(Err(ScheduleRejection::Happened));
    }
    let event = Event::decode(key, value.clone())?;
    let Some(deliver_at_ms) = change.deliver_at_ms else {
        if !seeded!(CancelsNothing) {
            state.remove_event(&boundary, &event, value.len())?;
        }
        return Ok(Ok(ChangeScheduledOutcome::Cancelled));
    };
    if deliver_at_ms.saturating_sub(now_ms) > DELAY_MS_MAX {
        return Ok(Err(ScheduleRejection::TooFarAhead));
    }
    // The next bucket is the earliest possible: readers may have read the current one already.
    let width_ms = boundary.definition.time_bucket_ms;
    let soonest = clock_bucket.checked_add(1).unwrap_or(clock_bucket);
    let moved = EventKey { bucket: key::bucket_due(deliver_at_ms, width_ms).max(soonest), ..key };
    if moved == key {
        return Ok(Ok(ChangeScheduledOutcome::Moved(key.position())));
    }
    let happened_at_ms = moved.bucket.get() * width_ms;
    let times = EventTimes {
        appended_at_ms: event.stored.appended_at_ms,
        happened_at_ms,
        // It lives as long as before.
        expires_at_ms: event.stored.expires_at_ms.and_then(|expires_at_ms| {
            happened_at_ms.checked_add(expires_at_ms - event.stored.happened_at_ms)
        }),
        // The name of the save stays what it was.
        write_commit_position: event.stored.write_commit_position,
    };
    let value_of_moved = event.with_times(&times);
    if !seeded!(MovesCopy) {
        state.remove_rows(&boundary, &event, value.len())?;
    }
    state.write_event(&boundary, moved, value_of_moved, now_ms, None)?;
    Ok(Ok(ChangeScheduledOutcome::Moved(moved.position())))
}

/// As above, for an event that has no position. Whether its time has come does not matter, as long as it is
/// pending.
fn change_conditional(
    state: &mut State<'_>,
    boundary: &Boundary,
    key: &ConditionalKey,
    deliver_at_ms: Option<u64>,
    now_ms: u64,
) -> Result<Result<ChangeScheduledOutcome, ScheduleRejection>, Fault> {
    let Some((event, row_bytes)) = pending(&state.overlay, key)? else {
        return Ok(Err(match conditional::lookup(&state.overlay, key, now_ms)? {
            Some(ConditionalEvent::Happened(_)) => ScheduleRejection::Happened,
            Some(_) | None => ScheduleRejection::NotFound,
        }));
    };
    let Some(deliver_at_ms) = deliver_at_ms else {
        state.decide(boundary, (&event, row_bytes), ConditionalEvent::Cancelled, now_ms)?;
        return Ok(Ok(ChangeScheduledOutcome::Cancelled));
    };
    if deliver_at_ms.saturating_sub(now_ms) > DELAY_MS_MAX {
        return Ok(Err(ScheduleRejection::TooFarAhead));
    }
    state.remove_pending(boundary, &event, row_bytes)?;
    // The leader must check its conditions first.
    state.put_pending(boundary, &PendingEvent { due_ms: deliver_at_ms.max(now_ms + 1), ..event })?;
    Ok(Ok(ChangeScheduledOutcome::Postponed))
}
