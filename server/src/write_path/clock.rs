//! The leader's clock: one wall reading at the start of a leadership, advanced by the monotonic clock.
//!
//! A jump of the wall clock on a running leader changes nothing, and stamps never go back. Other members' clocks tell whether
//! the reading was right, and afterwards whether the clock still is: if not, it runs a little faster or slower until it is
//! ([`monitor`]).

pub(super) mod monitor;
mod slew;

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tidemark_raft::{Progress, clocks::Clocks, environment::Clock};
use tidemark_state_machine::seeded;

use self::slew::{SlewedClock, first_ms};

/// How far clocks are trusted; see `raft` in the configuration.
#[derive(Clone, Debug)]
pub struct ClockOptions {
    /// A clock that is further from those of the others is wrong.
    pub offset_max: Duration,
    /// How long a new leader waits for the clocks of others before it stamps.
    pub patience: Duration,
    /// The only voter has no member to compare clocks with: whether its clock may let events expire that would have
    /// lived for another seven days or more by the time of the last entry.
    pub is_trusted_alone: bool,
}

impl ClockOptions {
    /// [`offset_max`](Self::offset_max) in milliseconds.
    pub fn offset_max_ms(&self) -> u64 {
        u64::try_from(self.offset_max.as_millis()).unwrap_or(u64::MAX)
    }
}

/// A leadership of this node that stamps.
#[derive(Clone)]
pub(crate) struct ActiveLeadership {
    pub(crate) term: u64,
    pub(crate) clock: LeaderClock,
    /// The state before its first stamp.
    pub(crate) began_with: Progress,
    /// Nothing speaks against removing what has expired by this clock.
    pub(crate) may_remove: bool,
}

/// Clones show the same time.
#[derive(Clone)]
pub(crate) struct LeaderClock {
    clock: Arc<dyn Clock>,
    slewed: Arc<Mutex<SlewedClock>>,
    last_ms: u64,
}

impl LeaderClock {
    /// A clock for a new leadership, not before the applied clock.
    pub(crate) fn start(
        clock: Arc<dyn Clock>,
        applied_ms: u64,
        clocks: &Clocks,
        options: &ClockOptions,
    ) -> Self {
        let own_ms = clock.wall_ms();
        let start_ms = if seeded!(TrustsOwnClock) {
            own_ms.max(applied_ms)
        } else {
            first_ms(own_ms, applied_ms, clocks, options.offset_max_ms())
        };
        let slewed = SlewedClock::new(start_ms, clock.monotonic());
        Self { slewed: Arc::new(Mutex::new(slewed)), last_ms: start_ms, clock }
    }

    /// The stamp of the next entry, milliseconds since 1970.
    pub(crate) fn stamp(&mut self) -> u64 {
        self.last_ms = self.last_ms.max(self.now_ms());
        self.last_ms
    }

    /// The last stamp.
    pub(crate) fn last_stamp(&self) -> u64 {
        self.last_ms
    }

    /// How long it takes until stamps have reached `moment_ms`.
    pub(crate) fn until(&self, moment_ms: u64) -> Duration {
        let left = Duration::from_millis(moment_ms.saturating_sub(self.now_ms()));
        self.slewed.lock().pace().takes(left)
    }

    /// The time by this clock.
    pub(crate) fn now_ms(&self) -> u64 {
        if seeded!(StampsWallTime) {
            return self.clock.wall_ms();
        }
        self.slewed.lock().at_ms(self.clock.monotonic())
    }

    /// How fast it runs, in percent of the monotonic clock.
    pub(crate) fn speed_percent(&self) -> u32 {
        self.slewed.lock().pace().percent()
    }

    /// Makes the clock run towards those of the others, if it is too far from them. By how many milliseconds it is ahead.
    fn steer(&self, clocks: &Clocks, offset_max_ms: u64) -> Option<i64> {
        self.slewed.lock().steer(self.clock.monotonic(), clocks, offset_max_ms)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    const OPTIONS: ClockOptions = ClockOptions {
        offset_max: Duration::from_millis(500),
        patience: Duration::ZERO,
        is_trusted_alone: false,
    };

    #[derive(Default)]
    struct TestClock {
        wall: AtomicU64,
        monotonic: AtomicU64,
    }

    impl Clock for TestClock {
        fn wall_ms(&self) -> u64 {
            self.wall.load(Ordering::Relaxed)
        }

        fn monotonic(&self) -> Duration {
            Duration::from_millis(self.monotonic.load(Ordering::Relaxed))
        }
    }

    #[test]
    fn the_first_stamp_is_not_before_the_applied_clock() {
        let clock = Arc::new(TestClock::default());
        clock.wall.store(1_000, Ordering::Relaxed);
        let start =
            |applied_ms| LeaderClock::start(clock.clone(), applied_ms, &Clocks::default(), &OPTIONS).stamp();
        assert_eq!(start(5_000), 5_000);
        assert_eq!(start(500), 1_000);
    }

    #[test]
    fn a_jump_of_the_wall_clock_changes_nothing_while_leading() {
        let clock = Arc::new(TestClock::default());
        clock.wall.store(1_000, Ordering::Relaxed);
        let mut leader = LeaderClock::start(clock.clone(), 0, &Clocks::default(), &OPTIONS);
        clock.wall.store(999_999, Ordering::Relaxed);
        clock.monotonic.store(7, Ordering::Relaxed);
        assert_eq!(leader.stamp(), 1_007);
        clock.wall.store(1, Ordering::Relaxed);
        assert_eq!(leader.stamp(), 1_007);
        assert_eq!(leader.until(1_010), Duration::from_millis(3));
        assert_eq!(leader.until(1_000), Duration::ZERO);
    }
}
