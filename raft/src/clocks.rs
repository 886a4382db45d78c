//! Collects readings of the members' wall clocks and derives the reference time from them.
//!
//! A member reports its wall clock in each answer. It read the clock between request and answer, so the caller
//! dates the reading to the middle of the round trip, which is wrong by at most half of it. From then on the caller
//! advances the reading by its own monotonic clock. Two clocks differ only by as much as they do beyond these errors.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::types::NodeId;

/// A reading from a longer round trip says too little. No member that slow takes part in elections.
pub const ROUND_TRIP_MAX: Duration = Duration::from_secs(5);

/// A reading is forgotten after this: the member may be gone, and its clock may have been set.
pub const READING_AGE_MAX: Duration = Duration::from_secs(5);

/// What a clock shows, in milliseconds since 1970, and by how much that may be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Estimate {
    wall_ms: u64,
    error_ms: u64,
}

impl Estimate {
    pub(crate) fn exact(wall_ms: u64) -> Self {
        Self { wall_ms, error_ms: 0 }
    }

    /// By how many milliseconds this clock is certainly ahead of `other`; negative if it lags.
    fn ahead_of(self, other: Self) -> i64 {
        let far_ms = self.wall_ms.abs_diff(other.wall_ms).saturating_sub(self.error_ms + other.error_ms);
        let far_ms = i64::try_from(far_ms).unwrap_or(i64::MAX);
        if self.wall_ms < other.wall_ms { -far_ms } else { far_ms }
    }
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    estimate: Estimate,
    /// By the monotonic clock of this member.
    at: Duration,
}

impl Reading {
    /// What the clock shows at `now`; nothing if the reading is too old.
    fn at(self, now: Duration) -> Option<Estimate> {
        let age = now.saturating_sub(self.at);
        let wall_ms = self.estimate.wall_ms.saturating_add(u64::try_from(age.as_millis()).ok()?);
        (age <= READING_AGE_MAX).then_some(Estimate { wall_ms, ..self.estimate })
    }
}

/// The best recent reading of each other member.
#[derive(Clone, Debug, Default)]
pub(crate) struct Readings(BTreeMap<NodeId, Reading>);

impl Readings {
    /// Notes what the clock of `node` showed at some time between `asked` and `answered`.
    pub(crate) fn note(&mut self, node: NodeId, asked: Duration, answered: Duration, wall_ms: u64) {
        let round_trip = answered.saturating_sub(asked);
        if round_trip >= ROUND_TRIP_MAX {
            return;
        }
        let error_ms = u64::try_from(round_trip.as_millis() / 2).unwrap_or(u64::MAX);
        let reading = Reading { estimate: Estimate { wall_ms, error_ms }, at: asked + round_trip / 2 };
        // A response that was held up does not replace a better reading, unless it shows that the clock was set.
        let recent =
            self.0.get(&node).filter(|known| reading.at.saturating_sub(known.at) < READING_AGE_MAX / 2);
        let is_better = |known: Estimate| known.error_ms < error_ms && known.ahead_of(reading.estimate) == 0;
        if !recent.and_then(|known| known.at(reading.at)).is_some_and(is_better) {
            self.0.insert(node, reading);
        }
    }

    /// What the clocks that were heard show at `now`.
    pub(crate) fn at(&self, now: Duration) -> BTreeMap<NodeId, Estimate> {
        self.0.iter().filter_map(|(node, reading)| Some((*node, reading.at(now)?))).collect()
    }
}

/// What the wall clocks of the members show at one moment, as far as they were heard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Clocks {
    estimates: BTreeMap<NodeId, Estimate>,
    voters: BTreeSet<NodeId>,
}

impl Clocks {
    /// The clocks of members, milliseconds since 1970, and who of all members votes.
    pub fn new(wall_ms: BTreeMap<NodeId, u64>, voters: BTreeSet<NodeId>) -> Self {
        let exact = wall_ms.into_iter().map(|(node, wall_ms)| (node, Estimate::exact(wall_ms)));
        Self::estimated(exact.collect(), voters)
    }

    pub(crate) fn estimated(estimates: BTreeMap<NodeId, Estimate>, voters: BTreeSet<NodeId>) -> Self {
        Self { estimates, voters }
    }

    fn voting(&self) -> Vec<Estimate> {
        self.voters.iter().filter_map(|voter| self.estimates.get(voter).copied()).collect()
    }

    fn reference(&self) -> Option<Estimate> {
        let mut heard = self.voting();
        heard.sort_unstable();
        (heard.len() * 2 > self.voters.len()).then(|| heard[(heard.len() - 1) / 2])
    }

    /// The right time, in milliseconds since 1970, if a majority of the voters was heard: the lower median of their clocks. So
    /// one that is ahead does not count, also if it is one of two.
    pub fn reference_ms(&self) -> Option<u64> {
        self.reference().map(|reference| reference.wall_ms)
    }

    /// Whether voters that were not heard can change little: all were heard, or a majority is within `offset_ms` of
    /// the reference. Two clocks that differ do not show which one is right.
    pub fn agree(&self, offset_ms: u64) -> bool {
        let Some(reference) = self.reference() else { return false };
        let heard = self.voting();
        let near = heard.iter().filter(|clock| clock.ahead_of(reference).unsigned_abs() <= offset_ms).count();
        heard.len() == self.voters.len() || near * 2 > self.voters.len()
    }

    /// Whether there is no other voter to compare clocks with.
    pub fn is_alone(&self) -> bool {
        self.voters.len() <= 1
    }

    /// By how many milliseconds `wall_ms` is certainly ahead of the reference; negative if it lags.
    pub fn ahead_ms(&self, wall_ms: u64) -> Option<i64> {
        self.reference().map(|reference| Estimate::exact(wall_ms).ahead_of(reference))
    }

    /// By how many milliseconds the clock of each member that was heard is certainly ahead of the reference.
    pub fn offsets_ms(&self) -> BTreeMap<NodeId, i64> {
        let Some(reference) = self.reference() else { return BTreeMap::new() };
        self.estimates.iter().map(|(node, clock)| (*node, clock.ahead_of(reference))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn clocks(heard: &[(NodeId, u64)], voters: u64) -> Clocks {
        Clocks::new(heard.iter().copied().collect(), (1..=voters).collect())
    }

    #[test]
    fn a_reading_is_taken_for_the_middle_of_its_round_trip_and_continued() {
        let mut readings = Readings::default();
        readings.note(2, ms(1_000), ms(1_040), 500_000);
        assert_eq!(readings.at(ms(1_040)), [(2, Estimate { wall_ms: 500_020, error_ms: 20 })].into());
        assert_eq!(readings.at(ms(3_020)), [(2, Estimate { wall_ms: 502_000, error_ms: 20 })].into());
    }

    #[test]
    fn a_slow_answer_counts_only_if_it_contradicts_a_better_one_and_an_old_one_is_forgotten() {
        let mut readings = Readings::default();
        readings.note(2, ms(1_000), ms(1_000), 500_000);
        readings.note(2, ms(2_000), ms(2_600), 501_100);
        assert_eq!(readings.at(ms(6_000)), [(2, Estimate::exact(505_000))].into());
        assert_eq!(readings.at(ms(6_001)), BTreeMap::new());
        readings.note(2, ms(2_000), ms(2_600), 900_000);
        assert_eq!(readings.at(ms(2_300)), [(2, Estimate { wall_ms: 900_000, error_ms: 300 })].into());
    }

    /// Readings from round trips above 100 ms were once discarded, so a distant leader trusted a clock that was a day ahead.
    #[test]
    fn distant_clocks_show_a_wrong_one_and_are_not_blamed_for_their_distance() {
        let day_ms = 86_400_000;
        let mut readings = Readings::default();
        readings.note(2, ms(0), ms(1_200), 1_000_000);
        readings.note(3, ms(0), ms(1_200), 1_001_200);
        let mut estimates = readings.at(ms(600));
        estimates.insert(1, Estimate::exact(1_000_600 + day_ms));
        let clocks = Clocks::estimated(estimates, [1, 2, 3].into());
        assert_eq!(clocks.offsets_ms(), [(1, 86_398_800), (2, 0), (3, 0)].into());
    }

    #[test]
    fn the_reference_is_the_lower_median_of_a_majority_of_the_voters() {
        assert_eq!(clocks(&[(1, 10)], 1).reference_ms(), Some(10));
        assert_eq!(clocks(&[(1, 10)], 3).reference_ms(), None);
        assert_eq!(clocks(&[(1, 700), (3, 10)], 3).reference_ms(), Some(10));
        assert_eq!(clocks(&[(1, 700), (2, 10), (3, 12)], 3).reference_ms(), Some(12));
        assert_eq!(clocks(&[(1, 5), (2, 1), (3, 12), (4, 7)], 5).reference_ms(), Some(5));
        assert_eq!(
            clocks(&[(1, 10), (7, 900), (8, 900)], 1).reference_ms(),
            Some(10),
            "learners do not count"
        );
    }

    #[test]
    fn a_majority_that_agrees_needs_no_other_voter() {
        assert!(clocks(&[(1, 10), (2, 500)], 3).agree(500));
        assert!(!clocks(&[(1, 10), (2, 600)], 3).agree(500), "the third one decides");
        assert!(clocks(&[(1, 10), (2, 600), (3, 9_000)], 3).agree(500), "all voters were heard");
        assert!(!clocks(&[(1, 10)], 3).agree(500));
    }

    #[test]
    fn offsets_have_a_direction() {
        let clocks = clocks(&[(1, 1_000), (2, 400), (3, 1_250), (9, 1_001)], 3);
        assert_eq!(clocks.offsets_ms(), [(1, 0), (2, -600), (3, 250), (9, 1)].into());
        assert_eq!(clocks.ahead_ms(0), Some(-1_000));
    }
}
