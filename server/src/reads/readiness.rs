//! Whether the node takes requests.

use tidemark_proto::ApiError;
use tokio::time::Instant;

use super::StateReader;

/// Whether the node can answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// It has not yet applied everything that it had committed before it restarted.
    Recovering,
    /// It takes requests.
    Serving,
    /// It is stopping.
    Stopping,
}

impl StateReader {
    /// As clients see it. The node's own work goes on while it drains.
    pub(crate) fn readiness(&self) -> Readiness {
        if self.raft().drain().is_on() { Readiness::Stopping } else { *self.readiness.borrow() }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.readiness() == Readiness::Stopping
    }

    /// Waits until the node stops or drains.
    pub(crate) async fn stopping(&self) {
        tokio::select! {
            biased;
            () = self.shutting_down() => {}
            () = self.raft().drain().wait_for(true) => {}
        }
    }

    /// Waits until the node stops.
    pub(crate) async fn shutting_down(&self) {
        let mut readiness = self.readiness.clone();
        // An error means that the node is gone.
        let _ = readiness.wait_for(|readiness| *readiness == Readiness::Stopping).await;
    }

    /// Waits until the node serves, at most until the caller's deadline.
    pub(crate) async fn serving(&self, deadline: Instant) -> Result<(), ApiError> {
        if *self.readiness.borrow() == Readiness::Serving {
            return Ok(());
        }
        let mut readiness = self.readiness.clone();
        let serving = readiness.wait_for(|readiness| *readiness != Readiness::Recovering);
        match tokio::time::timeout_at(deadline, serving).await {
            Ok(Ok(readiness)) if *readiness == Readiness::Serving => Ok(()),
            Ok(_) => Err(ApiError::Stopping),
            Err(_) => Err(self.not_ready()),
        }
    }

    /// Waiting does not help a node that has heard from no majority since its start, so that is not called recovering.
    pub(crate) fn not_ready(&self) -> ApiError {
        self.raft().since_quorum_contact().map_or(ApiError::NoQuorum, |_| ApiError::Recovering)
    }
}
