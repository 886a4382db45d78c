//! All disks slow down at the same moment.

use std::time::Duration;

use futures::future::join_all;
use tidemark_local_cluster::Cluster;

use super::FaultInjector;
use crate::processes::Error;

const SYNC_TAKES: Duration = Duration::from_millis(200);
const SLOW_FOR: Duration = Duration::from_secs(20);

impl FaultInjector {
    /// If nothing else is broken, no disk is an outlier, so the term must stay.
    pub(super) async fn slow_down_all_disks(
        &mut self,
        cluster: &Cluster,
        is_alone: bool,
    ) -> Result<(), Error> {
        let nodes = self.disks().among(&cluster.ids());
        let term = if is_alone && nodes == cluster.ids() { Some(self.term().await?) } else { None };
        let disks = &*self.disks();
        join_all(nodes.iter().map(|id| disks.of(*id).slow_down(SYNC_TAKES, SLOW_FOR))).await;
        if let Some(before) = term {
            let after = self.term().await?;
            if after != before {
                self.problems.push(format!("equally slow disks raised the term from {before} to {after}"));
            }
        }
        Ok(())
    }

    pub(super) async fn term(&self) -> Result<u64, Error> {
        Ok(self.client.cluster_info().await?.term)
    }
}
