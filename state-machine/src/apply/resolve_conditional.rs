//! Applies the leader's verdicts on conditional events that are due. The leader checked an earlier state, so apply
//! decides: an event happens only if its facts hold now, and is dropped only if one of them does not.

use std::sync::Arc;

use tidemark_storage::{EventId, EventKey, Position, tables};

use super::tail_check::{self, TailResult};
use crate::{
    boundary::{Boundary, BoundaryState},
    command::{FEATURE_LEVEL_RENAMES, FireOrDrop, Resolution, ResolveConditional},
    conditional::{ConditionalEvent, DroppedEvent, PendingEvent, pending},
    context::{CheckedHistory, Observation, ObservationKind, WriteContext},
    fault::Fault,
    outcome::{Outcome, ResolutionOutcome},
    placement::id_after,
    read::{PreparedQuery, latest},
    retention, seeded,
    state::State,
    stored_event::EventTimes,
    write_contexts::{self, Usage},
};

pub(super) fn apply(state: &mut State<'_>, resolve: &ResolveConditional) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(resolve.time_ms)?;
    if resolve.first_event_id <= state.cache.last_id {
        return Ok(Outcome::StaleBatch { last_id: state.cache.last_id });
    }
    let mut next_id = resolve.first_event_id;
    let mut outcomes = Vec::with_capacity(resolve.resolutions.len());
    let mut contexts = write_contexts::NewContexts::default();
    for resolution in &resolve.resolutions {
        outcomes.push(resolve_one(state, resolution, next_id, now_ms, &mut contexts)?);
        // One that does not happen takes its id too: the leader numbered them before it knew.
        next_id = id_after(next_id, usize::from(resolution.fires()))?;
    }
    contexts.store(state)?;
    if next_id > resolve.first_event_id {
        state.observe_id(EventId::new(next_id.get() - 1)?);
    }
    Ok(Outcome::ResolveConditional(outcomes))
}

fn resolve_one(
    state: &mut State<'_>,
    resolution: &Resolution,
    event_id: EventId,
    now_ms: u64,
    contexts: &mut write_contexts::NewContexts,
) -> Result<ResolutionOutcome, Fault> {
    let boundary = state.boundary(resolution.event.boundary)?.cloned();
    let Some(boundary) = boundary.filter(|known| known.state == BoundaryState::Active) else {
        return Ok(ResolutionOutcome::Ignored);
    };
    let Some((event, row_bytes)) = pending(&state.overlay, &resolution.event)? else {
        return Ok(ResolutionOutcome::Ignored);
    };
    // It may have been moved since the leader looked.
    if event.due_ms > now_ms && !seeded!(FiresEarly) {
        return Ok(ResolutionOutcome::Ignored);
    }
    let cut_off = cut_off(&event, &boundary).filter(|_| state.has_retention());
    let fire_if = event.fire_if.with_missed(&resolution.missed);
    let dropped = match &resolution.verdict {
        _ if cut_off.is_some() => cut_off,
        FireOrDrop::Fire(checked) => match still_holds(state, &fire_if, checked, &boundary, now_ms)? {
            TailResult::Holds => {
                let position = fire(state, &boundary, &event, event_id, now_ms)?;
                contexts.add(
                    state,
                    boundary.hash(),
                    position,
                    &event.fire_if,
                    Usage::fired(event.save_id()?),
                )?;
                if !seeded!(FiresAgain) {
                    let happened = ConditionalEvent::Happened(position);
                    state.decide(&boundary, (&event, row_bytes), happened, now_ms)?;
                }
                return Ok(ResolutionOutcome::Happened(position));
            }
            TailResult::Conflict { observation_index, expected, actual } => {
                Some(DroppedEvent { observation_index, expected, actual })
            }
            TailResult::Outdated => None,
        },
        FireOrDrop::Drop { observation_index, actual } => {
            match fire_if.iter().nth(*observation_index as usize) {
                Some((observation, kind))
                    if is_refuted(state, &boundary, (observation, kind), *actual, now_ms)? =>
                {
                    Some(DroppedEvent {
                        observation_index: *observation_index,
                        expected: observation.position,
                        actual: *actual,
                    })
                }
                Some(_) | None => None,
            }
        }
    };
    let Some(mut dropped) = dropped else { return Ok(ResolutionOutcome::Undecided) };
    dropped.observation_index = event.fire_if.own_index(dropped.observation_index, &resolution.missed);
    if let Some(own) = event.fire_if.observations().get(dropped.observation_index as usize) {
        dropped.expected = own.position;
    }
    state.decide(&boundary, (&event, row_bytes), ConditionalEvent::Dropped(dropped), now_ms)?;
    Ok(ResolutionOutcome::Dropped)
}

/// The first observation that needs removed events. They were removed below feature level 14, which knew no holds.
fn cut_off(event: &PendingEvent, boundary: &Boundary) -> Option<DroppedEvent> {
    let index = event.holds(boundary).position(|hold| hold < boundary.removed_to)?;
    let expected = event.fire_if.observations()[index].position;
    Some(DroppedEvent { observation_index: index as u32, expected, actual: retention::REMOVED })
}

/// What the tail says about `fire_if`, which held at the frontier of `checked`.
fn still_holds(
    state: &mut State<'_>,
    fire_if: &WriteContext,
    checked: &CheckedHistory,
    boundary: &Boundary,
    now_ms: u64,
) -> Result<TailResult, Fault> {
    if checked.observed_expires_at_ms.len() != fire_if.observations().len() {
        // It is about other observations, so it says nothing about these.
        return Ok(TailResult::Outdated);
    }
    // The change may have declared a rename.
    if state.cache.feature_level >= FEATURE_LEVEL_RENAMES
        && boundary.changed_at.prepare_position > checked.frontier.prepare_position
    {
        return Ok(TailResult::Outdated);
    }
    tail_check::check(state, fire_if, checked, boundary, now_ms)
}

/// Writes the event after everything that has happened, as a save of its own.
fn fire(
    state: &mut State<'_>,
    boundary: &Arc<Boundary>,
    pending: &PendingEvent,
    event_id: EventId,
    now_ms: u64,
) -> Result<Position, Fault> {
    let key = EventKey { boundary: pending.key.boundary, bucket: boundary.clock_bucket(now_ms), event_id };
    let event = pending.to_event(boundary)?;
    let value = event.with_times(&EventTimes {
        appended_at_ms: pending.appended_at_ms,
        happened_at_ms: now_ms,
        expires_at_ms: pending.ttl_ms.and_then(|ttl_ms| now_ms.checked_add(ttl_ms.get())),
        write_commit_position: key.bucket.get(),
    });
    state.write_event(boundary, key, value, now_ms, None)?;
    Ok(key.position())
}

/// Whether `observation` cannot hold, which one event shows: a match after the observed one, or the observed one
/// itself, if that is no match any more.
fn is_refuted(
    state: &State<'_>,
    boundary: &Boundary,
    (observation, kind): (&Observation, ObservationKind),
    actual: Position,
    now_ms: u64,
) -> Result<bool, Fault> {
    if seeded!(DropsUnverified) {
        return Ok(true);
    }
    let is_match = |position: Position| {
        let key = EventKey::at(boundary.hash(), position);
        let physical = tables::event_key(&key);
        let Some(value) = state.overlay.get(&physical)? else { return Ok(false) };
        let asked = PreparedQuery::new(observation.query.clone());
        let is_there = key.bucket <= boundary.clock_bucket(now_ms);
        Ok::<_, Fault>(is_there && latest::visible_match(&physical, &value, &asked, now_ms)?.is_some())
    };
    if actual > observation.position {
        is_match(actual)
    } else {
        let names_an_event = kind == ObservationKind::Latest && observation.position != Position::NONE;
        Ok(names_an_event && !is_match(observation.position)?)
    }
}
