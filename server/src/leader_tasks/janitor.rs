//! Removes expired events and idempotency keys, and the schedule rows of events that have happened, while this node leads. Readers see
//! none of them, so the removal is not urgent.

use std::{ops::ControlFlow, time::Duration};

use tidemark_raft::{Handle, environment::Environment};
use tidemark_state_machine::{schedule::first_key_expiry_ms, seeded};
use tokio::time::Instant;

use super::{LeaderTask, Term, while_leading};
use crate::write_path::{
    ActiveLeadership, SubmitError, UnstampedCommand, WriteAnswer, WritePath, WriteRequest,
};

/// How long one step may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Between two rounds: what comes due one by one is removed together.
const ROUND_PAUSE: Duration = Duration::from_secs(1);

/// Saves remove expired idempotency keys. This often the janitor looks for those that no save came for.
const KEYS_INTERVAL: Duration = Duration::from_secs(60);

/// Starts the janitor of a node.
pub fn start(raft: Handle, environment: &Environment, write_path: WritePath) {
    let janitor = Janitor { raft, environment: environment.clone(), write_path };
    environment.executor.spawn(Box::pin(while_leading(janitor.raft.leadership(), janitor)));
}

struct Janitor {
    raft: Handle,
    environment: Environment,
    write_path: WritePath,
}

impl LeaderTask for Janitor {
    async fn round(&mut self, term: &mut Term) -> ControlFlow<()> {
        tokio::time::sleep(ROUND_PAUSE).await;
        if !term.may_decide(&self.write_path).await {
            return ControlFlow::Continue(());
        }
        let (mut leading, mut left_rows) = (self.write_path.leading(), self.raft.left_rows());
        left_rows.mark_unchanged();
        // Events go for good only after other members have confirmed the time that this node stamps.
        let may_remove =
            |leading: &Option<ActiveLeadership>| leading.as_ref().is_some_and(|leading| leading.may_remove);
        tokio::select! {
            biased;
            () = term.ended() => return ControlFlow::Continue(()),
            confirmed = leading.wait_for(may_remove) => if confirmed.is_err() { return ControlFlow::Break(()) },
        }
        // A new leader sweeps once, because it does not know what its predecessor left. A sweep moves the clock, which would
        // hide the seeded fault.
        if seeded!(LeaseTimeSleeps) || self.sweep().await {
            tokio::select! {
                () = term.ended() => {}
                () = self.keys_expired() => {}
                changed = left_rows.changed() => if changed.is_err() { return ControlFlow::Break(()) },
            }
        }
        ControlFlow::Continue(())
    }
}

impl Janitor {
    async fn keys_expired(&self) {
        loop {
            tokio::time::sleep(KEYS_INTERVAL).await;
            let db = self.raft.database();
            let first_ms = self.environment.blocking(move || first_key_expiry_ms(&*db.snapshot()?)).await;
            if first_ms.is_ok_and(|first_ms| first_ms <= self.environment.clock.wall_ms()) {
                return;
            }
        }
    }

    /// Sweeps until nothing is left, as apply says: it alone knows how far it has come without a search through what is
    /// gone. Whether that succeeded.
    async fn sweep(&self) -> bool {
        loop {
            let step = self
                .write_path
                .submit(WriteRequest::Single(UnstampedCommand::Sweep), Instant::now() + STEP_TIMEOUT);
            match self.environment.in_turn(step).await {
                Ok(WriteAnswer::Swept { more: true }) => {}
                Ok(_) => return true,
                Err(SubmitError::Stopping) => return true,
                Err(error) => {
                    tracing::debug!(%error, "could not remove what has expired");
                    return false;
                }
            }
        }
    }
}
