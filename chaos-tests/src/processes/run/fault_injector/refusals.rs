//! Refused connections, from which followers conclude that their leader has died.

use std::{io::ErrorKind, time::Duration};

use tidemark_local_cluster::Cluster;
use tokio::{net::TcpStream, time::sleep};

use super::FaultInjector;
use crate::processes::Error;

/// Several election timeouts.
const REJECTS_FOR: Duration = Duration::from_secs(10);

/// A follower could also depose its leader when it returns.
const RETURNS_WITHIN: Duration = Duration::from_secs(1);

impl FaultInjector {
    /// Without a refusal, a kill would test only the election timeout.
    pub(super) async fn expect_refusal(&mut self, cluster: &Cluster, killed: u64) {
        let dialed = TcpStream::connect(cluster.peer_address(killed)).await;
        if !dialed.as_ref().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused) {
            self.problems.push(format!("the port of the killed node {killed} does not refuse: {dialed:?}"));
        }
    }

    /// If nothing else is broken, the leader keeps its majority, so the term must stay.
    pub(super) async fn reject_one(
        &mut self,
        follower: u64,
        leader: u64,
        is_alone: bool,
    ) -> Result<(), Error> {
        let term = if is_alone || self.nemeses.len() == 1 { Some(self.term().await?) } else { None };
        self.hosts().reject(follower, leader)?;
        sleep(REJECTS_FOR).await;
        self.hosts().accept(follower, leader)?;
        if let Some(before) = term {
            sleep(RETURNS_WITHIN).await;
            let after = self.term().await?;
            if after != before {
                self.problems.push(format!("one rejected follower raised the term from {before} to {after}"));
            }
        }
        Ok(())
    }
}
