//! Stores in the state how far the stream of a relay is.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_proto::ApiError;
use tidemark_state_machine::{
    Boundary, Fence, PositionReader, PositionRejection,
    command::{PositionAction, PositionCommit},
};
use tidemark_storage::Position;
use tokio::sync::watch;

use crate::api::Api;

/// A checkpoint is stored this often while there is something to store.
const CHECKPOINT_EVERY: Duration = Duration::from_secs(1);

/// The checkpoint of one holder of a relay's lease.
pub(super) struct Checkpoint {
    api: Weak<Api>,
    /// What this holder has stored last.
    stored: Mutex<PositionCommit>,
    /// The stream has everything up to here.
    reached: watch::Receiver<Position>,
}

impl Checkpoint {
    pub(super) fn new(
        api: Weak<Api>,
        boundary: &Boundary,
        fence: Fence,
        reached: watch::Receiver<Position>,
    ) -> Self {
        let nothing = PositionCommit {
            boundary: boundary.hash(),
            incarnation: boundary.incarnation,
            reader: PositionReader::Relay,
            position: Position::START,
            fence: Some(fence),
            action: PositionAction::Advance,
            health: Default::default(),
        };
        Self { api, stored: Mutex::new(nothing), reached }
    }

    /// Stores it now and then, until the lease or the boundary is gone.
    pub(super) async fn keep(&self) {
        let mut reached = self.reached.clone();
        while reached.changed().await.is_ok() {
            tokio::time::sleep(CHECKPOINT_EVERY).await;
            let position = *reached.borrow_and_update();
            match self.store(position).await {
                Ok(Ok(_)) => {}
                Ok(Err(PositionRejection::LeaseLost | PositionRejection::BoundaryGone)) => return,
                Ok(Err(_)) => tracing::error!(%position, "a relay has published what has not happened"),
                Err(error) => {
                    tracing::debug!(%position, %error, "a checkpoint was not stored");
                    // It is stored with the next one, or again.
                    reached.mark_changed();
                }
            }
        }
    }

    /// Stores what the relay has published in its last second. Otherwise the next holder could not tell a message that an operator
    /// has deleted meanwhile from one that was never stored, and would stop (ADR 067).
    pub(super) async fn store_last(self: Arc<Self>) {
        let position = *self.reached.borrow();
        let is_stored = position <= self.stored.lock().position;
        if !is_stored {
            // If this fails, the next holder is in the same place as after a crash.
            let _ = self.store(position).await;
        }
    }

    async fn store(&self, position: Position) -> Result<Result<Position, PositionRejection>, ApiError> {
        let api = self.api.upgrade().ok_or(ApiError::Stopping)?;
        let commit = PositionCommit { position, ..self.stored.lock().clone() };
        let outcome = api.subscriptions().commit(commit, api.deadline(None)).await?;
        if outcome.is_ok() {
            self.stored.lock().position = position;
        }
        Ok(outcome)
    }
}
