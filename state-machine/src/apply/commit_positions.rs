//! Applies the positions that readers commit: each by itself, so that one that is refused holds up no other.

use tidemark_storage::Position;

use crate::{
    boundary::BoundaryState,
    catalog::archive,
    command::{CommitPositions, PositionAction, PositionCommit, ReportedHealth},
    fault::Fault,
    outcome::{Outcome, PositionOutcome, PositionRejection},
    positions::{self, CommittedPosition, SubscriberFailure},
    seeded,
    state::State,
};

pub(super) fn apply(state: &mut State<'_>, commit: &CommitPositions) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(commit.time_ms)?;
    if let Some(progress) = &commit.archive {
        archive::note_progress(state, progress, now_ms)?;
    }
    let answers = commit.commits.iter().map(|commit| commit_one(state, commit, now_ms));
    Ok(Outcome::CommitPositions(answers.collect::<Result<_, _>>()?))
}

fn commit_one(state: &mut State<'_>, commit: &PositionCommit, now_ms: u64) -> Result<PositionOutcome, Fault> {
    let rejected = |rejection| Ok(PositionOutcome::Rejected(rejection));
    if let Some(fence) = &commit.fence
        && !state.holds(fence, now_ms)?
    {
        return rejected(PositionRejection::LeaseLost);
    }
    let boundary = state.boundary(commit.boundary)?.cloned();
    let Some(boundary) = boundary
        .filter(|known| known.incarnation == commit.incarnation && known.state == BoundaryState::Active)
    else {
        return rejected(PositionRejection::BoundaryGone);
    };
    let key = commit.reader.key(commit.boundary);
    let needs_row = matches!(commit.action, PositionAction::Rewind | PositionAction::Delete);
    if needs_row && state.overlay.get(&key)?.is_none() {
        return rejected(PositionRejection::NotStored);
    }
    if commit.action == PositionAction::Delete {
        if key.first() == Some(&tidemark_storage::tables::TRACKING) {
            state.count_other(commit.boundary, crate::tracking::row_bytes(&key), 0)?;
        }
        state.overlay.delete(key);
        return Ok(PositionOutcome::Committed(Position::START));
    }
    if commit.action == PositionAction::Rewind && boundary.has_gap_after(commit.position) {
        return rejected(PositionRejection::Removed { removed_to: boundary.removed_to });
    }
    let (stored, failure) = positions::stored(&state.overlay, commit.boundary, &commit.reader)?.unzip();
    let stays = stored.filter(|stored| match commit.action {
        PositionAction::Advance => stored.position >= commit.position && !seeded!(PositionsGoBack),
        PositionAction::Rewind => stored.position < commit.position,
        PositionAction::Replace | PositionAction::Delete => false,
    });
    let failure = match (&commit.health, stays) {
        (ReportedHealth::Unchanged, Some(stored)) => return Ok(PositionOutcome::Committed(stored.position)),
        (ReportedHealth::Unchanged, None) => failure.flatten(),
        (ReportedHealth::Recovered, _) => None,
        (ReportedHealth::Failed(failure), _) => {
            Some(SubscriberFailure { failed_at_ms: now_ms, ..failure.clone() })
        }
    };
    // A reader that resumed after a future position would miss the events before it.
    let frontier = Position::new(boundary.clock_bucket(now_ms), state.cache.last_id);
    if stays.is_none() && commit.position > frontier {
        return rejected(PositionRejection::Beyond { frontier });
    }
    let row = stays.unwrap_or(CommittedPosition { position: commit.position, committed_at_ms: now_ms });
    state.overlay.put(key, row.encode(failure.as_ref()));
    Ok(PositionOutcome::Committed(row.position))
}
