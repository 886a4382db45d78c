//! Whether the node takes requests.

use std::time::Duration;

use tidemark_proto::{ApiError, FEATURE_LEVEL_BASELINE};
use tidemark_raft::Handle;
use tokio::time::{Instant, timeout};

use super::StateReader;

/// A leader of this release raises the level with its first entry, so a longer wait has another cause.
const BASELINE_PATIENCE: Duration = Duration::from_secs(10);

/// Whether the node can answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// It has not yet applied everything that it had committed before it restarted, or the baseline of the feature levels.
    Recovering,
    /// It takes requests.
    Serving,
    /// It is stopping.
    Stopping,
}

/// Waits until the replica has applied all that it had committed before, and has reached the baseline of the feature levels.
pub async fn wait_for_recovery(raft: &Handle) {
    raft.wait_for_recovery().await;
    let baseline = async || {
        // An error means that the node is gone.
        let _ = raft.progress().wait_for(|progress| progress.feature_level >= FEATURE_LEVEL_BASELINE).await;
    };
    if timeout(BASELINE_PATIENCE, baseline()).await.is_err() {
        tracing::warn!(
            "the cluster is below feature level {FEATURE_LEVEL_BASELINE}, so this node does not serve: stop all members, remove \
             cluster.feature_level, and start them with this release"
        );
        baseline().await;
    }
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
