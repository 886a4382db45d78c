//! Notices that this node has stood still. Its clients have then closed their connections, although their handlers go on.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tidemark_raft::environment::Executor;
use tokio::time::{Instant, sleep};

const TICK: Duration = Duration::from_millis(500);

/// Clients give a node up if it does not respond to a ping for this long.
const STALL: Duration = Duration::from_millis(1_500);

/// The node has seen those connections close within this time after a stall.
const AFTERMATH: Duration = Duration::from_secs(2);

/// The last tick, and the end of the last aftermath.
#[derive(Clone)]
pub(crate) struct Stalls(Arc<Mutex<(Instant, Instant)>>);

impl Stalls {
    pub(super) fn start(executor: &dyn Executor) -> Self {
        let stalls = Self::new();
        executor.spawn(Box::pin(stalls.clone().tick()));
        stalls
    }

    fn new() -> Self {
        Self(Arc::new(Mutex::new((Instant::now(), Instant::now()))))
    }

    async fn tick(self) {
        loop {
            sleep(TICK).await;
            self.is_recent();
        }
    }

    /// Whether a stall has just ended. The call counts as a tick, because it may come before the timer's.
    pub(crate) fn is_recent(&self) -> bool {
        let ((ticked_at, until), now) = (&mut *self.0.lock(), Instant::now());
        if now - std::mem::replace(ticked_at, now) >= STALL {
            *until = now + AFTERMATH;
        }
        now < *until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stall_is_recent_for_a_moment_and_idleness_is_none() {
        let stalls = Stalls::new();
        tokio::spawn(stalls.clone().tick());
        sleep(10 * STALL).await;
        assert!(!stalls.is_recent());
        tokio::time::advance(STALL).await;
        for is_recent in [true, true, false] {
            assert_eq!(stalls.is_recent(), is_recent);
            sleep(AFTERMATH / 2).await;
        }
    }
}
