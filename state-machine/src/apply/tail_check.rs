//! The tail check: do the observations of a save, or of a conditional event, still hold, given that they held at a frontier
//! of the history?
//!
//! What the history check saw is a state before this one. Since then an observed event may have expired or been removed,
//! and events may have become visible, all of which sort after the frontier. So the cost here depends on how much that is,
//! and never on how long the history is.

use tidemark_storage::Position;

use crate::{
    boundary::Boundary,
    context::{CheckedHistory, ObservationKind, WriteContext},
    cross_check,
    fault::Fault,
    retention, seeded,
    state::State,
    window::Windows,
};

/// What the tail says about a context that held at a frontier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TailResult {
    /// It still holds.
    Holds,
    /// This observation, the first one of its kind, does not hold.
    Conflict {
        /// Index of the observation within the context.
        observation_index: u32,
        /// The position that was observed.
        expected: Position,
        /// The position of the latest match now.
        actual: Position,
    },
    /// An observed event is gone or events have lost fields, and nothing newer matches: only a check of the history can tell
    /// what is the latest match now.
    Outdated,
}

/// Checks at `now_ms` a context of which the history check found `checked`.
pub(super) fn check(
    state: &mut State<'_>,
    context: &WriteContext,
    checked: &CheckedHistory,
    boundary: &Boundary,
    now_ms: u64,
) -> Result<TailResult, Fault> {
    if seeded!(NoTailCheck) {
        return Ok(TailResult::Holds);
    }
    let CheckedHistory { frontier, observed_expires_at_ms, .. } = checked;
    // A window may remember events that were removed since; without one they are not there.
    let removed_to = if seeded!(RemovalUnseen) { Position::NONE } else { boundary.removed_to };
    let frontier = removed_to.max(*frontier);
    for ((index, (observation, kind)), expires_at_ms) in (0..).zip(context.iter()).zip(observed_expires_at_ms)
    {
        if removed_to != Position::NONE && state.has_retention() && boundary.cuts_off(observation, kind) {
            return Ok(TailResult::Conflict {
                observation_index: index,
                expected: observation.position,
                actual: retention::REMOVED,
            });
        }
        let actual = if state.tail_cannot_match(boundary, &observation.query, checked.frontier)? {
            if cross_check::is_enabled() {
                let found = Windows::default().latest_match(
                    &state.overlay,
                    boundary,
                    observation,
                    frontier,
                    now_ms,
                )?;
                assert_eq!(found, Position::NONE, "the table of recent values missed a match");
            }
            Position::NONE
        } else {
            state.cache.windows.latest_match(&state.overlay, boundary, observation, frontier, now_ms)?
        };
        let is_of_batch = actual.prepare_position > state.cache.last_id.get() as i64;
        if actual != Position::NONE && !(seeded!(BatchBlind) && is_of_batch) {
            return Ok(TailResult::Conflict {
                observation_index: index,
                expected: observation.position,
                actual,
            });
        }
        // Nothing newer matches, and what was observed is gone: something older is the latest match now.
        let has_expired = expires_at_ms.is_some_and(|expires_at_ms| expires_at_ms <= now_ms);
        let is_removed = observation.position != Position::NONE && observation.position <= removed_to;
        if kind == ObservationKind::Latest && (has_expired || is_removed) {
            return Ok(TailResult::Outdated);
        }
    }
    if context.basis().is_some_and(|basis| basis.is_stale(boundary, now_ms)) {
        let expected = context.observations()[0].position;
        return Ok(TailResult::Conflict { observation_index: 0, expected, actual: expected });
    }
    // An erasure can also make an old event match, for example `not email exists`.
    let is_outdated = boundary.was_erased_after(checked.frontier) && !seeded!(ErasureUnseen);
    Ok(if is_outdated { TailResult::Outdated } else { TailResult::Holds })
}
