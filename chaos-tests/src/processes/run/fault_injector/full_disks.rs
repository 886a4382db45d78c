//! All disks fill at the same moment.

use std::time::Duration;

use tidemark_client::{EventToSave, SaveRequest, v1};
use tidemark_local_cluster::Cluster;
use tokio::time::{Instant, sleep};

use super::{FaultInjector, PATIENCE, WELL_WITHIN};
use crate::processes::Error;

/// Far less than the nodes keep free, and enough for the saves that are on their way.
const LEFT_BYTES: u64 = 32 << 20;

/// The boundary of the saves that ask whether there is room.
const PROBED: &str = "full_disks";

impl FaultInjector {
    /// Gives the nodes whose disks it has filled. If nothing else is broken, saves must be refused and a node must start.
    pub(super) async fn fill_all_disks(
        &mut self,
        cluster: &mut Cluster,
        is_alone: bool,
    ) -> Result<Vec<u64>, Error> {
        let mut nodes = self.disks().among(&cluster.ids());
        nodes.retain(|id| !self.is_full(*id));
        for id in &nodes {
            self.disks().of(*id).disk().leave_free(LEFT_BYTES);
        }
        if is_alone && nodes == cluster.ids() {
            self.until_refused().await?;
            let victim = self.victim(cluster).await;
            cluster.kill(victim).await?;
            cluster.start(victim)?;
            cluster.wait_ready(victim, PATIENCE).await?;
        }
        Ok(nodes)
    }

    async fn until_refused(&self) -> Result<(), Error> {
        if self.client.get_boundary(PROBED).await.is_err() {
            self.client
                .create_boundary(v1::BoundaryDefinition { name: PROBED.to_owned(), ..Default::default() })
                .await?;
        }
        let give_up = Instant::now() + WELL_WITHIN;
        while Instant::now() < give_up {
            let saved =
                self.client.save(SaveRequest::new(PROBED).event(EventToSave::new("Probed", "{}"))).await;
            if matches!(saved, Err(tidemark_client::Error::Api(error)) if error.is_out_of_space()) {
                return Ok(());
            }
            sleep(Duration::from_millis(50)).await;
        }
        Err(Error::Late { what: "the refusal of saves on full disks".to_owned(), patience: WELL_WITHIN })
    }
}
