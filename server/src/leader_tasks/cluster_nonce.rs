//! The first leader draws the random part of the cluster's identity (ADR 029).

use std::{ops::ControlFlow, time::Duration};

use tidemark_raft::{Handle, environment::Environment};
use tidemark_state_machine::{Command, command::FEATURE_LEVEL_BASELINE, read};

use super::{LeaderTask, Term, while_leading};

/// Between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Starts the duty of a node.
pub fn start(raft: Handle, environment: &Environment) {
    let leadership = raft.leadership();
    let task = ClusterNonce { raft, environment: environment.clone() };
    environment.executor.spawn(Box::pin(while_leading(leadership, task)));
}

struct ClusterNonce {
    raft: Handle,
    environment: Environment,
}

impl LeaderTask for ClusterNonce {
    async fn round(&mut self, term: &mut Term) -> ControlFlow<()> {
        let mut progress = self.raft.progress();
        tokio::select! {
            biased;
            () = term.ended() => return ControlFlow::Continue(()),
            agreed = progress.wait_for(|progress| progress.feature_level >= FEATURE_LEVEL_BASELINE) => {
                if agreed.is_err() {
                    return ControlFlow::Break(());
                }
            }
        }
        let db = self.raft.database();
        match self.environment.blocking(move || read::cluster_nonce(&*db)).await {
            Ok(Some(_)) => return ControlFlow::Break(()),
            Ok(None) => {
                // It takes no time and no ids, so it need not pass the sequencer.
                let command = Command::SetClusterNonce(self.environment.random.next_u64());
                let proposal = self.raft.propose(command.encode(self.raft.group_id()), term.number);
                if let Err(error) = async { proposal.await?.await }.await {
                    tracing::debug!(%error, "could not store the cluster's nonce");
                }
            }
            Err(fault) => tracing::error!(%fault, "cannot read the cluster's nonce"),
        }
        tokio::time::sleep(PAUSE).await;
        ControlFlow::Continue(())
    }
}
