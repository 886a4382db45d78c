//! Applies the positions that readers commit: each by itself, so that one that is refused holds up no other.

use tidemark_storage::Position;

use crate::{
    boundary::BoundaryState,
    command::{CommitPositions, PositionCommit},
    fault::Fault,
    outcome::{Outcome, PositionOutcome, PositionRejection},
    positions::{self, CommittedPosition},
    seeded,
    state::State,
};

pub(super) fn apply(state: &mut State<'_>, commit: &CommitPositions) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(commit.time_ms)?;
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
    let before = positions::committed(&state.overlay, commit.boundary, &commit.reader)?;
    if let Some(before) = before
        && before.position >= commit.position
        && !seeded!(PositionsGoBack)
    {
        return Ok(PositionOutcome::Committed(before.position));
    }
    // A reader that resumed after a future position would miss the events before it.
    let frontier = Position::new(boundary.clock_bucket(now_ms), state.cache.last_id);
    if commit.position > frontier {
        return rejected(PositionRejection::Beyond { frontier });
    }
    let row = CommittedPosition { position: commit.position, committed_at_ms: now_ms };
    state.overlay.put(commit.reader.key(commit.boundary), row.encode());
    Ok(PositionOutcome::Committed(commit.position))
}
