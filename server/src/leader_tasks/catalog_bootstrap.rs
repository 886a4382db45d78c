//! The first leader creates the boundary that holds the catalog.

use std::{ops::ControlFlow, time::Duration};

use tidemark_raft::{Handle, environment::Environment};
use tidemark_state_machine::{catalog::admin_hash, read};
use tokio::time::Instant;

use super::{LeaderTask, Term, while_leading};
use crate::write_path::{UnstampedCommand, WritePath, WriteRequest};

/// How long one attempt may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

pub(crate) fn start(raft: Handle, environment: &Environment, write_path: WritePath) {
    let leadership = raft.leadership();
    let task = CatalogBootstrap { raft, environment: environment.clone(), write_path };
    environment.executor.spawn(Box::pin(while_leading(leadership, task)));
}

struct CatalogBootstrap {
    raft: Handle,
    environment: Environment,
    write_path: WritePath,
}

impl LeaderTask for CatalogBootstrap {
    async fn round(&mut self, _: &mut Term) -> ControlFlow<()> {
        let db = self.raft.database();
        match self.environment.blocking(move || read::boundary(&*db, admin_hash())).await {
            // The row of a boundary is never removed.
            Ok(Some(_)) => return ControlFlow::Break(()),
            Ok(None) => {
                let request = WriteRequest::Single(UnstampedCommand::Bootstrap);
                if let Err(error) = self.write_path.submit(request, Instant::now() + STEP_TIMEOUT).await {
                    tracing::debug!(%error, "could not create the catalog");
                }
            }
            Err(fault) => tracing::error!(%fault, "cannot read the catalog"),
        }
        tokio::time::sleep(PAUSE).await;
        ControlFlow::Continue(())
    }
}
