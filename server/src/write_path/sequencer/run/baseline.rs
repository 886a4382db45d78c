//! Raises the state of a new or an old cluster to the baseline, before its leader stamps anything.
//!
//! The leader asks nobody. An agreement needs every member, so two of three initial members would never serve, and nobody could
//! remove a dead member of an old cluster. A member that lacks the level stops at this entry, and names the level.

use tidemark_raft::{Handle, Leadership};
use tidemark_state_machine::{
    Command,
    command::{FEATURE_LEVEL_BASELINE, RaiseFeatureLevel},
};

use super::REFUSED_PAUSE;

/// Proposes the baseline until it is applied, or the leadership of `term` ends.
pub(super) async fn raise(raft: Handle, term: u64) {
    let command = Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL_BASELINE });
    let leadership = raft.leadership();
    while *leadership.borrow() == (Leadership::Ready { term }) {
        // It takes no time and no ids, so it needs no stamp.
        let proposal = raft.propose(command.encode(raft.group_id()), term);
        match async { proposal.await?.await }.await {
            Ok(_) => return,
            Err(error) => tracing::debug!(%error, "could not raise the feature level to the baseline"),
        }
        tokio::time::sleep(REFUSED_PAUSE).await;
    }
}
