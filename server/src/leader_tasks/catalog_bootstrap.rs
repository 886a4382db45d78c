//! Whoever leads first gives the catalog its boundary.

use std::time::Duration;

use tidemark_raft::{Handle, Leadership, environment::Environment};
use tidemark_state_machine::{catalog::admin_hash, read};
use tokio::time::Instant;

use crate::write_path::{Checker, Single, Work};

/// How long one attempt may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// Between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

pub(crate) fn start(raft: Handle, environment: &Environment, checker: Checker) {
    let own = environment.clone();
    environment.executor.spawn(Box::pin(async move {
        let mut leadership = raft.leadership();
        loop {
            if !matches!(*leadership.borrow_and_update(), Leadership::Ready { .. }) {
                if leadership.changed().await.is_err() {
                    return;
                }
                continue;
            }
            let db = raft.database();
            match own.blocking(move || read::boundary(&*db, admin_hash())).await {
                // A boundary is never without a row again.
                Ok(Some(_)) => return,
                Ok(None) => {
                    if let Err(error) =
                        checker.submit(Work::Single(Single::Bootstrap), Instant::now() + PATIENCE).await
                    {
                        tracing::debug!(%error, "could not begin the catalog");
                    }
                }
                Err(fault) => tracing::error!(%fault, "cannot read the catalog"),
            }
            tokio::time::sleep(PAUSE).await;
        }
    }));
}
