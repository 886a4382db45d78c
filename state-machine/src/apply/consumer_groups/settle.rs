//! Applies acks, nacks and parks one by one, so that a refused one blocks no other. Attempts are counted here, so
//! the count survives a failover.

use tidemark_storage::{EventId, Position};

use crate::{
    command::{GroupSettlements, Settle, Settlement, Verdict},
    consumer_group::{GroupDefinition, GroupPlaces, Parked, REASON_BYTES_MAX, Retry},
    fault::Fault,
    outcome::{GroupSettled, Outcome, SettleOutcome, SettleRejection},
    seeded,
    state::State,
    stored_event::is_erased,
};

pub(crate) fn apply(
    state: &mut State<'_>,
    settle: &Settle,
    incarnations: &[EventId],
) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(settle.time_ms)?;
    let answers = settle
        .groups
        .iter()
        .enumerate()
        .map(|(index, group)| settle_group(state, group, incarnations.get(index).copied(), now_ms));
    Ok(Outcome::Settle(answers.collect::<Result<_, _>>()?))
}

fn settle_group(
    state: &mut State<'_>,
    of: &GroupSettlements,
    incarnation: Option<EventId>,
    now_ms: u64,
) -> Result<GroupSettled, Fault> {
    let Some((boundary, group)) = state.group(&of.group, incarnation)? else {
        return Ok(GroupSettled::GroupGone);
    };
    let frontier = Position::new(boundary.clock_bucket(now_ms), state.cache.last_id);
    let mut places = GroupPlaces::load(&mut state.overlay, &group)?;
    if incarnation.is_some() {
        places.allow_gaps(&group.definition.ordering);
    }
    let answers = of.settlements.iter().map(|settlement| {
        if settlement.position > frontier {
            return Ok(SettleOutcome::Rejected(SettleRejection::Beyond { frontier }));
        }
        settle_one(&mut places, &group.definition, settlement, now_ms)
    });
    let answers = answers.collect::<Result<_, Fault>>()?;
    places.store();
    Ok(GroupSettled::Answered(answers))
}

fn settle_one(
    places: &mut GroupPlaces<'_, '_>,
    definition: &GroupDefinition,
    settlement: &Settlement,
    now_ms: u64,
) -> Result<SettleOutcome, Fault> {
    let position = settlement.position;
    let retry = places.retry(position)?;
    if retry.is_none() && places.is_settled(position)? {
        return Ok(SettleOutcome::AlreadySettled);
    }
    let Some(event) = places.event(position)? else {
        places.remove_retry(position)?;
        return Ok(SettleOutcome::EventGone);
    };
    let attempts = retry.map_or(0, |retry| retry.attempts);
    let (attempt, retry_at_ms, reason) = match &settlement.verdict {
        Verdict::Ack if !places.can_settle(position) => {
            return Ok(SettleOutcome::Rejected(SettleRejection::Full));
        }
        Verdict::Ack => {
            places.settle(position)?;
            return Ok(SettleOutcome::Done);
        }
        Verdict::Nack { attempt, retry_at_ms, reason } => (*attempt, Some(*retry_at_ms), reason),
        Verdict::Park { attempt, reason } => (*attempt, None, reason),
    };
    if attempt != attempts + 1 && !seeded!(AnyAttemptCounts) {
        return Ok(SettleOutcome::Rejected(SettleRejection::Stale { attempts }));
    }
    if let Some(not_before_ms) = retry_at_ms
        && attempt < definition.max_attempts
    {
        // Events in flight and those that wait are at most `max_in_flight`, and so are those that were replayed.
        if retry.is_none() && places.progress.retries >= 2 * definition.max_in_flight {
            return Ok(SettleOutcome::Rejected(SettleRejection::Full));
        }
        let attempts = if seeded!(AttemptsNotCounted) { attempts } else { attempt };
        places.put_retry(&Retry { position, attempts, not_before_ms })?;
        return Ok(SettleOutcome::Done);
    }
    if !places.can_park(position) {
        return Ok(SettleOutcome::Rejected(SettleRejection::Full));
    }
    // The consumer may have got the event before its erasure, and quote it.
    let reason = if is_erased(&event) { String::new() } else { cut(reason) };
    places.park(&Parked { position, attempts: attempt, reason, parked_at_ms: now_ms })?;
    Ok(if retry_at_ms.is_some() { SettleOutcome::ParkedAfterLast } else { SettleOutcome::Done })
}

/// As much of a reason as is kept, in whole characters.
fn cut(reason: &str) -> String {
    let ends = reason.char_indices().map(|(start, character)| start + character.len_utf8());
    let end = ends.take_while(|end| *end <= REASON_BYTES_MAX).last().unwrap_or(0);
    reason[..end].to_owned()
}
