//! A wall clock that is wrong on purpose, to see that a cluster bears it.

use std::time::Duration;

use tidemark_raft::environment::{Clock, SystemClock};

/// The system's clocks, the wall clock off by a fixed time.
#[derive(Debug)]
pub(super) struct ShiftedClock {
    system: SystemClock,
    by_ms: i64,
}

impl ShiftedClock {
    pub(super) fn new(by_ms: i64) -> Self {
        Self { system: SystemClock::default(), by_ms }
    }
}

impl Clock for ShiftedClock {
    fn wall_ms(&self) -> u64 {
        self.system.wall_ms().saturating_add_signed(self.by_ms)
    }

    fn monotonic(&self) -> Duration {
        self.system.monotonic()
    }

    fn boot_time(&self) -> Duration {
        self.system.boot_time()
    }
}
