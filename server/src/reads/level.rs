//! How fresh a read must be, and what it waits for.

use tidemark_proto::{
    ApiError,
    v1::{self, read_consistency::Level},
};
use tidemark_state_machine::seeded;
use tidemark_storage::Position;
use tokio::time::Instant;

use super::{Readiness, StateReader};
use crate::convert::errors;

/// How fresh the answer to a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadLevel {
    /// It has everything that was acknowledged before the read began.
    Linearizable,
    /// It has at least this position; [`Position::NONE`] asks for nothing.
    AtLeast(Position),
    /// It has what this node has.
    Local,
}

impl ReadLevel {
    /// The level of a read on a node that is known to be fresh enough.
    pub(crate) fn reached(self) -> Self {
        if self == Self::Linearizable { Self::AtLeast(Position::NONE) } else { self }
    }

    /// The position that it waits for, without its bucket: only the id counts.
    pub(crate) fn awaited(self) -> Option<Position> {
        let Self::AtLeast(position) = self else { return None };
        Some(Position { commit_position: 0, ..position })
    }
}

/// Whether a node that has come as far as `own` shows all that `earlier` saw. A view may be ahead of its `applied_index`.
fn covers(own: v1::EarlierRead, earlier: v1::EarlierRead) -> bool {
    own.applied_event_id >= earlier.applied_event_id
        && (own.cluster_digest == earlier.cluster_digest
            && own.applied_index >= earlier.applied_index
            && own.clock_ms >= earlier.clock_ms
            || seeded!(FreshByIdAlone))
}

impl StateReader {
    /// `level` without its barrier, if `consistency` names an earlier read that this node has caught up with.
    pub(crate) fn relaxed(&self, level: ReadLevel, consistency: Option<v1::ReadConsistency>) -> ReadLevel {
        let Some(Level::AsFreshAs(earlier)) = consistency.and_then(|wanted| wanted.level) else {
            return level;
        };
        let Some(cluster_digest) = self.cluster_identity().digest() else { return level };
        let progress = self.raft.progress();
        let progress = progress.borrow();
        let (applied_index, applied_event_id) = (progress.index(), progress.last_event_id);
        let own =
            v1::EarlierRead { applied_index, applied_event_id, clock_ms: progress.clock_ms, cluster_digest };
        if covers(own, earlier) { level.reached() } else { level }
    }

    /// As [`relaxed`](Self::relaxed), for a response that comes from one view. An optimistic read needs no barrier if it gets a token.
    pub(crate) fn optimistic(&self, level: ReadLevel, consistency: Option<v1::ReadConsistency>) -> ReadLevel {
        match consistency.and_then(|wanted| wanted.level) {
            Some(Level::Optimistic(_))
                if self.readiness() == Readiness::Serving && self.token_mask().is_some() =>
            {
                level.reached()
            }
            _ => self.relaxed(level, consistency),
        }
    }

    /// Waits until this replica has applied what `level` asks for.
    pub(crate) async fn fresh_enough(&self, level: ReadLevel, deadline: Instant) -> Result<(), ApiError> {
        match level {
            ReadLevel::Linearizable if seeded!(StaleRead) => self.serving(deadline).await,
            ReadLevel::Linearizable => {
                self.serving(deadline).await?;
                self.raft.read_barrier(deadline).await.map_err(errors::barrier)
            }
            ReadLevel::AtLeast(position) => {
                let wanted = u64::try_from(position.prepare_position).unwrap_or(0);
                let mut progress = self.raft.progress();
                let reached = progress.wait_for(|progress| progress.last_event_id >= wanted);
                match tokio::time::timeout_at(deadline, reached).await {
                    Ok(Ok(_)) => Ok(()),
                    Ok(Err(_)) => Err(ApiError::Stopping),
                    Err(_) => Err(ApiError::NotCaughtUp {
                        applied_event_id: self.raft.progress().borrow().last_event_id,
                        wanted_event_id: wanted,
                    }),
                }
            }
            ReadLevel::Local => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_lags_in_any_respect_needs_its_barrier() {
        let seen = v1::EarlierRead { applied_index: 5, applied_event_id: 5, clock_ms: 5, cluster_digest: 5 };
        assert!(
            covers(seen, seen) && covers(v1::EarlierRead { applied_index: 6, clock_ms: 6, ..seen }, seen)
        );
        for own in [
            v1::EarlierRead { applied_index: 4, ..seen },
            v1::EarlierRead { applied_event_id: 4, ..seen },
            v1::EarlierRead { clock_ms: 4, ..seen },
            v1::EarlierRead { cluster_digest: 6, ..seen },
        ] {
            assert!(!covers(own, seen), "{own:?} lags");
        }
    }

    #[cfg(feature = "seeded-faults")]
    #[test]
    #[should_panic(expected = "lags")]
    fn a_comparison_of_event_ids_alone_is_found() {
        let _planted = tidemark_state_machine::seeded_faults::SeededFault::FreshByIdAlone.plant();
        a_node_that_lags_in_any_respect_needs_its_barrier();
    }
}
