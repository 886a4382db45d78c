//! Lets newer commands into the log once every member can apply them, while this node leads.
//!
//! **Invariant**: a command enters the log only if the members have agreed on its feature level. The agreement stands in the
//! log itself, in front of that command, so a leader needs nobody's answer to rely on it.

use std::time::Duration;

use tidemark_raft::{Handle, Leadership, environment::Environment};
use tokio::time::Instant;

use crate::write_path::{Checker, Single, Work, feature_levels::levels};

/// A leader looks this often whether all members have been upgraded.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// How long the entry may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// Starts the duty of a node.
pub fn start(raft: Handle, environment: &Environment, checker: Checker) {
    environment.executor.spawn(Box::pin(run(raft, checker)));
}

async fn run(raft: Handle, checker: Checker) {
    let mut leadership = raft.leadership();
    // What this node does not support itself it can never propose.
    while raft.progress().borrow().feature_level < raft.contacts().own_feature_level() {
        if leadership.wait_for(|now| matches!(now, Leadership::Ready { .. })).await.is_err() {
            return;
        }
        let agreed = raft.progress().borrow().feature_level;
        let common = levels(&raft).map(|(_, level)| level).min().unwrap_or(0);
        if common > agreed {
            let work = Work::Single(Single::RaiseFeatureLevel(common));
            match checker.submit(work, Instant::now() + PATIENCE).await {
                Ok(_) => tracing::info!(level = common, "all members support a new feature level"),
                Err(error) => tracing::debug!(%error, "could not raise the feature level"),
            }
        }
        tokio::time::sleep(LOOK_AGAIN).await;
    }
}
