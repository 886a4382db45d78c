//! Lets newer commands into the log once every member can apply them, while this node leads.
//!
//! **Invariant**: a command above the baseline enters the log only if the members have agreed on its feature level. The agreement stands
//! in the log itself, before that command, so a leader needs no member's answer to rely on it.

use std::{ops::ControlFlow, time::Duration};

use tidemark_raft::{Handle, environment::Environment};
use tidemark_state_machine::command::FEATURE_LEVEL_BASELINE;
use tokio::time::Instant;

use super::{LeaderTask, Term, while_leading};
use crate::write_path::{UnstampedCommand, WritePath, WriteRequest, feature_levels::levels};

/// A leader looks this often whether all members have been upgraded.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long the entry may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts the duty of a node.
pub fn start(raft: Handle, environment: &Environment, write_path: WritePath) {
    environment
        .executor
        .spawn(Box::pin(while_leading(raft.leadership(), LevelAgreement { raft, write_path })));
}

struct LevelAgreement {
    raft: Handle,
    write_path: WritePath,
}

impl LeaderTask for LevelAgreement {
    async fn round(&mut self, _: &mut Term) -> ControlFlow<()> {
        // The sequencer raises a lower state to the baseline by itself.
        let agreed = self.raft.progress().borrow().feature_level.max(FEATURE_LEVEL_BASELINE);
        // This node can never propose a level that it does not support itself.
        if agreed >= self.raft.contacts().own_feature_level() {
            return ControlFlow::Break(());
        }
        let common = levels(&self.raft).map(|(_, level)| level).min().unwrap_or(0);
        if common > agreed {
            let request = WriteRequest::Single(UnstampedCommand::RaiseFeatureLevel(common));
            match self.write_path.submit(request, Instant::now() + STEP_TIMEOUT).await {
                Ok(_) => tracing::info!(level = common, "all members support a new feature level"),
                Err(error) => tracing::debug!(%error, "could not raise the feature level"),
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        ControlFlow::Continue(())
    }
}
