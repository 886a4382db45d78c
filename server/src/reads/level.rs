//! How fresh a read must be, and what it waits for.

use tidemark_proto::ApiError;
use tidemark_state_machine::seeded;
use tidemark_storage::Position;
use tokio::time::Instant;

use super::StateReader;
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
    /// The position that it waits for, without its bucket: only the id counts.
    pub(crate) fn awaited(self) -> Option<Position> {
        let Self::AtLeast(position) = self else { return None };
        Some(Position { commit_position: 0, ..position })
    }
}

impl StateReader {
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
