//! Which cluster this node belongs to, as clients name it (ADR 029).

use tidemark_proto::{ApiError, ClusterIdentity, FEATURE_LEVEL_BASELINE};
use tidemark_state_machine::{read, seeded};
use tokio::time::Instant;

use super::StateReader;
use crate::convert::errors;

impl StateReader {
    /// Without the nonce until this node has applied it.
    pub(crate) fn cluster_identity(&self) -> ClusterIdentity {
        // A read that fails stops the node by itself.
        let stored = || read::cluster_nonce(&*self.raft.database()).ok().flatten();
        let nonce =
            self.nonce.get().copied().or_else(|| stored().map(|nonce| *self.nonce.get_or_init(|| nonce)));
        ClusterIdentity::new(self.raft.identity().cluster_id, nonce)
    }

    /// A view token is the boundary's edition XOR this, so it fits no other cluster. Nothing below the baseline,
    /// where an edition does not yet count every change.
    pub(crate) fn token_mask(&self) -> Option<u64> {
        let has_baseline = self.raft.progress().borrow().feature_level >= FEATURE_LEVEL_BASELINE;
        let digest = self.cluster_identity().digest().filter(|_| has_baseline)?;
        Some(if seeded!(BasisIgnoresCluster) { 0 } else { digest })
    }

    pub(crate) fn has_whole_identity(&self) -> bool {
        self.cluster_identity() != ClusterIdentity::new(self.raft.identity().cluster_id, None)
    }

    /// Refuses a call that is meant for another cluster.
    pub(crate) async fn check_cluster(
        &self,
        meant: ClusterIdentity,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let mut own = self.cluster_identity();
        if own != meant && own.matches(meant) {
            // Only the nonce is missing, and this node may lag.
            Box::pin(self.raft.read_barrier(deadline)).await.map_err(errors::barrier)?;
            own = self.cluster_identity();
        }
        if meant.matches(own) { Ok(()) } else { Err(ApiError::OtherCluster { found: own }) }
    }
}
