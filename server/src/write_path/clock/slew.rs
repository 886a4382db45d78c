//! Which time a leader stamps: a function of its monotonic clock and of what the clocks of the members showed.

use std::time::Duration;

use tidemark_raft::clocks::Clocks;

/// How fast a clock runs, compared with the monotonic one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SlewRate {
    Even,
    /// A tenth faster. Holders of leases stop a fifth before their time, so that two holders never overlap.
    Faster,
    /// Half as fast: stamps must not go back, and need not stand still.
    Slower,
}

impl SlewRate {
    fn moves(self, passed: Duration) -> Duration {
        match self {
            Self::Even => passed,
            Self::Faster | Self::Slower => passed * self.percent() / 100,
        }
    }

    /// In percent of the monotonic clock.
    pub(super) fn percent(self) -> u32 {
        match self {
            Self::Even => 100,
            Self::Faster => 110,
            Self::Slower => 50,
        }
    }

    /// How long a clock takes to move by `distance`.
    pub(super) fn takes(self, distance: Duration) -> Duration {
        match self {
            Self::Even => distance,
            Self::Faster if distance.is_zero() => distance,
            // Rounded up, so that a task that sleeps for this time does not wake too early.
            Self::Faster => distance * 10 / 11 + Duration::from_nanos(1),
            Self::Slower => distance * 2,
        }
    }
}

/// A clock that runs by the monotonic one.
#[derive(Clone, Copy, Debug)]
pub(super) struct SlewedClock {
    /// Since 1970.
    from: Duration,
    /// By the monotonic clock.
    since: Duration,
    pace: SlewRate,
}

/// The first time that a leadership stamps: that of the own clock, or the right one if the own one is wrong, but never before
/// the replicated clock.
pub(super) fn first_ms(own_ms: u64, applied_ms: u64, clocks: &Clocks, offset_max_ms: u64) -> u64 {
    let is_wrong = clocks.ahead_ms(own_ms).is_some_and(|ahead_ms| ahead_ms.unsigned_abs() > offset_max_ms);
    clocks.reference_ms().filter(|_| is_wrong).unwrap_or(own_ms).max(applied_ms)
}

impl SlewedClock {
    /// A clock that shows `start_ms` at `now`.
    pub(super) fn new(start_ms: u64, now: Duration) -> Self {
        Self { from: Duration::from_millis(start_ms), since: now, pace: SlewRate::Even }
    }

    pub(super) fn pace(&self) -> SlewRate {
        self.pace
    }

    fn at(&self, now: Duration) -> Duration {
        self.from.saturating_add(self.pace.moves(now.saturating_sub(self.since)))
    }

    /// The time at `now`, in milliseconds since 1970.
    pub(super) fn at_ms(&self, now: Duration) -> u64 {
        u64::try_from(self.at(now).as_millis()).unwrap_or(u64::MAX / 4)
    }

    /// Changes the pace if the clock is too far from the right time, until it is well within the bound again. Clocks that
    /// contradict each other change nothing: half of the voters may be right or wrong. By how many milliseconds the clock is
    /// ahead.
    pub(super) fn steer(&mut self, now: Duration, clocks: &Clocks, offset_max_ms: u64) -> Option<i64> {
        let ahead_ms = clocks.ahead_ms(self.at_ms(now))?;
        let pace = match ahead_ms.unsigned_abs() {
            _ if !clocks.agree(offset_max_ms) => SlewRate::Even,
            far if far > offset_max_ms && ahead_ms > 0 => SlewRate::Slower,
            far if far > offset_max_ms => SlewRate::Faster,
            far if far * 2 <= offset_max_ms => SlewRate::Even,
            _ => self.pace,
        };
        if pace != self.pace {
            *self = Self { from: self.at(now), since: now, pace };
        }
        Some(ahead_ms)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const OFFSET_MAX_MS: u64 = 500;

    /// All of three voters.
    fn three(clocks_ms: [u64; 3]) -> Clocks {
        Clocks::new((1..).zip(clocks_ms).collect(), [1, 2, 3].into())
    }

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn a_leadership_begins_with_its_own_clock_if_others_agree_about() {
        assert_eq!(first_ms(10_400, 0, &three([10_400, 10_000, 9_000]), OFFSET_MAX_MS), 10_400);
        assert_eq!(first_ms(10_400, 20_000, &three([10_400, 10_000, 9_000]), OFFSET_MAX_MS), 20_000);
    }

    #[test]
    fn a_leadership_whose_own_clock_is_wrong_begins_with_the_right_time() {
        assert_eq!(first_ms(610_000, 0, &three([610_000, 10_000, 10_007]), OFFSET_MAX_MS), 10_007);
        assert_eq!(first_ms(10, 9_000, &three([10, 10_000, 10_007]), OFFSET_MAX_MS), 10_000);
        assert_eq!(first_ms(10, 11_000, &three([10, 10_000, 10_007]), OFFSET_MAX_MS), 11_000);
    }

    #[test]
    fn without_a_majority_the_own_clock_is_all_there_is() {
        let alone = Clocks::new([(1, 610_000)].into(), [1, 2, 3].into());
        assert_eq!(first_ms(610_000, 5, &alone, OFFSET_MAX_MS), 610_000);
    }

    #[test]
    fn a_clock_that_is_ahead_runs_at_half_speed_until_it_is_right() {
        let mut slewed = SlewedClock::new(12_000, ms(0));
        assert_eq!(slewed.steer(ms(0), &three([10_000; 3]), OFFSET_MAX_MS), Some(2_000));
        assert_eq!(slewed.at_ms(ms(1_000)), 12_500);
        assert_eq!(slewed.steer(ms(3_200), &three([13_200; 3]), OFFSET_MAX_MS), Some(400));
        assert_eq!(slewed.pace(), SlewRate::Slower, "it would soon be wrong again");
        assert_eq!(slewed.steer(ms(3_600), &three([13_600; 3]), OFFSET_MAX_MS), Some(200));
        assert_eq!(slewed.at_ms(ms(4_600)), 14_800);
    }

    #[test]
    fn a_clock_that_is_behind_runs_a_tenth_faster() {
        let mut slewed = SlewedClock::new(8_000, ms(0));
        assert_eq!(slewed.steer(ms(0), &three([10_000; 3]), OFFSET_MAX_MS), Some(-2_000));
        assert_eq!(slewed.at_ms(ms(1_000)), 9_100);
        assert_eq!(slewed.pace().takes(ms(1_100)), ms(1_000) + Duration::from_nanos(1));
        assert_eq!(slewed.pace().takes(Duration::ZERO), Duration::ZERO);
    }

    #[test]
    fn clocks_that_contradict_each_other_change_nothing() {
        let mut slewed = SlewedClock::new(10_000, ms(0));
        let two = Clocks::new([(1, 10_000), (2, 2_000)].into(), [1, 2, 3].into());
        assert_eq!(slewed.steer(ms(0), &two, OFFSET_MAX_MS), Some(8_000));
        assert_eq!(slewed.pace(), SlewRate::Even);
        let all = three([10_000, 2_000, 2_001]);
        slewed.steer(ms(0), &all, OFFSET_MAX_MS);
        assert_eq!(slewed.pace(), SlewRate::Slower, "the third one decides");
    }

    proptest! {
        /// While two of three clocks are right, whatever the third shows and whichever node leads, the replicated clock
        /// is right.
        #[test]
        fn one_wrong_clock_never_moves_the_replicated_one(
            wrong in -600_000_i64..600_000,
            steps in prop::collection::vec((1_u64..5_000, 0_usize..3, any::<bool>()), 1..40),
        ) {
            let epoch_ms = 1_750_000_000_000_u64;
            let (mut now_ms, mut applied_ms) = (0, 0);
            let mut slewed = SlewedClock::new(epoch_ms, ms(0));
            for (passes_ms, leader, is_new) in steps {
                now_ms += passes_ms;
                let right_ms = epoch_ms + now_ms;
                let clocks = [right_ms.saturating_add_signed(wrong), right_ms - 100, right_ms + 100];
                if is_new {
                    let first = first_ms(clocks[leader], applied_ms, &three(clocks), OFFSET_MAX_MS);
                    slewed = SlewedClock::new(first, ms(now_ms));
                }
                slewed.steer(ms(now_ms), &three(clocks), OFFSET_MAX_MS);
                let stamp_ms = slewed.at_ms(ms(now_ms));
                prop_assert!(stamp_ms >= applied_ms, "the clock went back");
                // The two that are right differ from the true time, too.
                prop_assert!(stamp_ms.abs_diff(right_ms) <= OFFSET_MAX_MS + 100);
                applied_ms = stamp_ms;
            }
        }

        /// Whatever clocks show, stamps never go back.
        #[test]
        fn stamps_never_go_back(
            steps in prop::collection::vec((0_u64..5_000, prop::array::uniform3(0_u64..100_000)), 1..40),
        ) {
            let (mut now, mut last_ms) = (ms(0), 0);
            let mut slewed = SlewedClock::new(50_000, now);
            for (passes_ms, clocks) in steps {
                now += ms(passes_ms);
                slewed.steer(now, &three(clocks), OFFSET_MAX_MS);
                prop_assert!(slewed.at_ms(now) >= last_ms);
                last_ms = slewed.at_ms(now);
            }
        }
    }
}
