//! Removes what time has made useless, while this node leads: rows of the schedule whose events have happened, and
//! events that have expired. Nobody sees either, so it takes its time.

use std::time::Duration;

use tidemark_raft::{Handle, Leadership, environment::Environment};
use tidemark_state_machine::seeded;
use tokio::{sync::watch, time::Instant};

use crate::write_path::{Answer, Checker, Leading, Single, SubmitError, Work};

/// How long one step may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// Between two rounds: what comes due one by one is removed together.
const ROUND_PAUSE: Duration = Duration::from_secs(1);

/// Starts the janitor of a node.
pub fn start(raft: Handle, environment: &Environment, checker: Checker) {
    let janitor = Janitor { raft, environment: environment.clone(), checker };
    environment.executor.spawn(Box::pin(janitor.run()));
}

struct Janitor {
    raft: Handle,
    environment: Environment,
    checker: Checker,
}

impl Janitor {
    async fn run(self) {
        let (mut leadership, mut left_rows) = (self.raft.leadership(), self.raft.left_rows());
        let mut leading = self.checker.leading();
        loop {
            left_rows.mark_unchanged();
            let leads = matches!(*leadership.borrow_and_update(), Leadership::Ready { .. });
            if leads && !may_remove(&mut leading, &mut leadership).await {
                continue;
            }
            // A new leader does not know what the one before has left. Its look moves the clock, which hides a leader that does
            // not do so by itself.
            let is_done = !leads || seeded!(LeaseTimeSleeps) || self.sweep().await;
            if is_done && !woken(&mut leadership, &mut left_rows, leads).await {
                return;
            }
            tokio::time::sleep(ROUND_PAUSE).await;
        }
    }

    /// Sweeps until nothing is left, as apply says: it alone knows how far it has come without a search through what is
    /// gone. Whether that succeeded.
    async fn sweep(&self) -> bool {
        loop {
            let step = self.checker.submit(Work::Single(Single::Sweep), Instant::now() + PATIENCE);
            match self.environment.in_turn(step).await {
                Ok(Answer::Swept { more: true }) => {}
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

/// Waits until the time that this node stamps may let events go for good; false if leadership has changed before.
async fn may_remove(
    leading: &mut watch::Receiver<Option<Leading>>,
    leadership: &mut watch::Receiver<Leadership>,
) -> bool {
    let is_certain = |leading: &Option<Leading>| leading.as_ref().is_some_and(|leading| leading.may_remove);
    tokio::select! {
        biased;
        certain = leading.wait_for(is_certain) => certain.is_ok(),
        _ = leadership.changed() => false,
    }
}

/// Waits for a reason to look again; whether there can still be one.
async fn woken(
    leadership: &mut watch::Receiver<Leadership>,
    left_rows: &mut watch::Receiver<u64>,
    leads: bool,
) -> bool {
    tokio::select! {
        changed = leadership.changed() => changed.is_ok(),
        changed = left_rows.changed(), if leads => changed.is_ok(),
    }
}
