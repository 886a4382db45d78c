//! Limits one search by the keys that it scans and by monotonic time.

use std::{sync::Arc, time::Duration};

use tidemark_raft::environment::Clock;
use tidemark_state_machine::read::Budget;

/// Keys that a search may look at while others wait for its thread: this number takes about a millisecond.
pub(crate) const SHORT_SEARCH_KEYS: u64 = 1_000;

/// Keys between two readings of the clock.
const KEYS_PER_LOOK: u64 = 64;

/// A number of keys and a span of time, whichever ends first.
pub(crate) struct ScanBudget {
    clock: Arc<dyn Clock>,
    keys_max: u64,
    time_max: Duration,
    began: Duration,
    keys: u64,
    ended_by: Option<Bound>,
}

/// Which bound ended a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bound {
    /// The number of keys.
    Keys,
    /// The time.
    Time,
}

impl ScanBudget {
    /// A budget that begins now.
    pub fn new(clock: Arc<dyn Clock>, keys_max: u64, milliseconds_max: u64) -> Self {
        let began = clock.monotonic();
        let time_max = Duration::from_millis(milliseconds_max);
        Self { clock, keys_max, time_max, began, keys: 0, ended_by: None }
    }

    /// Which bound ended the search; none if it went on to its end.
    pub(crate) fn ended_by(&self) -> Option<Bound> {
        self.ended_by
    }

    /// Whether the time ended the search.
    pub(crate) fn is_out_of_time(&self) -> bool {
        self.ended_by == Some(Bound::Time)
    }

    /// Milliseconds since it began.
    pub fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.clock.monotonic().saturating_sub(self.began).as_millis()).unwrap_or(u64::MAX)
    }

    /// How much is used of the keys or of the time, whichever is more, in percent and rounded up.
    pub(crate) fn used_percent(&self) -> u32 {
        let percent =
            |used: u64, allowed: u128| (u128::from(used) * 100).div_ceil(allowed.max(1)).min(100) as u32;
        percent(self.keys, self.keys_max.into()).max(percent(self.elapsed_ms(), self.time_max.as_millis()))
    }

    /// Keys looked at so far.
    pub fn keys(&self) -> u64 {
        self.keys
    }
}

impl Budget for ScanBudget {
    fn spend(&mut self) -> bool {
        if self.ended_by.is_none() {
            if self.keys >= self.keys_max {
                self.ended_by = Some(Bound::Keys);
            } else if self.keys % KEYS_PER_LOOK == KEYS_PER_LOOK - 1
                && self.clock.monotonic().saturating_sub(self.began) >= self.time_max
            {
                self.ended_by = Some(Bound::Time);
            }
        }
        if self.ended_by.is_some() {
            return false;
        }
        self.keys += 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    #[derive(Default)]
    struct ManualClock(AtomicU64);

    impl Clock for ManualClock {
        fn wall_ms(&self) -> u64 {
            0
        }

        fn monotonic(&self) -> Duration {
            Duration::from_millis(self.0.load(Ordering::Relaxed))
        }
    }

    fn spend_all(budget: &mut ScanBudget) -> u64 {
        (0..).take_while(|_| budget.spend()).count() as u64
    }

    #[test]
    fn keys_end_a_search() {
        let mut budget = ScanBudget::new(Arc::<ManualClock>::default(), 1_000, 1);
        assert_eq!(spend_all(&mut budget), 1_000);
        assert_eq!((budget.ended_by(), budget.keys()), (Some(Bound::Keys), 1_000));
        assert!(!budget.spend(), "what has ended does not go on");
    }

    #[test]
    fn time_ends_a_search_at_the_next_look() {
        let clock = Arc::<ManualClock>::default();
        let mut budget = ScanBudget::new(clock.clone(), 1_000, 5);
        assert!(budget.spend());
        clock.0.store(5, Ordering::Relaxed);
        assert_eq!(spend_all(&mut budget), KEYS_PER_LOOK - 2);
        assert_eq!(budget.ended_by(), Some(Bound::Time));
    }
}
