//! Collects readings of the members' wall clocks and derives the reference time from them.
//!
//! A member reports its wall clock in each answer. It read the clock between request and answer, so the caller
//! dates the reading to the middle of the round trip, which is wrong by at most half of it. From then on the caller
//! advances the reading by its own monotonic clock.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::types::NodeId;

/// A reading from a longer round trip says too little.
pub const ROUND_TRIP_MAX: Duration = Duration::from_millis(100);

/// A reading is forgotten after this: the member may be gone, and its clock may have been set.
pub const READING_AGE_MAX: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug)]
struct Reading {
    wall_ms: u64,
    /// By the monotonic clock of this member.
    at: Duration,
}

/// The latest reading of each other member.
#[derive(Clone, Debug, Default)]
pub(crate) struct Readings(BTreeMap<NodeId, Reading>);

impl Readings {
    /// Notes what the clock of `node` showed at some time between `asked` and `answered`. An older release says nothing, which
    /// reads as 0.
    pub(crate) fn note(&mut self, node: NodeId, asked: Duration, answered: Duration, wall_ms: u64) {
        let round_trip = answered.saturating_sub(asked);
        if wall_ms > 0 && round_trip < ROUND_TRIP_MAX {
            self.0.insert(node, Reading { wall_ms, at: asked + round_trip / 2 });
        }
    }

    /// What the clocks that were heard show at `now`, in milliseconds since 1970.
    pub(crate) fn at(&self, now: Duration) -> BTreeMap<NodeId, u64> {
        let continued = self.0.iter().filter_map(|(node, reading)| {
            let age = now.saturating_sub(reading.at);
            let passed_ms = u64::try_from(age.as_millis()).ok()?;
            (age <= READING_AGE_MAX).then_some((*node, reading.wall_ms.saturating_add(passed_ms)))
        });
        continued.collect()
    }
}

/// What the wall clocks of the members show at one moment, as far as they were heard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Clocks {
    wall_ms: BTreeMap<NodeId, u64>,
    voters: BTreeSet<NodeId>,
}

impl Clocks {
    /// The clocks of members, milliseconds since 1970, and who of all members votes.
    pub fn new(wall_ms: BTreeMap<NodeId, u64>, voters: BTreeSet<NodeId>) -> Self {
        Self { wall_ms, voters }
    }

    fn voting(&self) -> Vec<u64> {
        self.voters.iter().filter_map(|voter| self.wall_ms.get(voter).copied()).collect()
    }

    /// The right time, in milliseconds since 1970, if a majority of the voters was heard: the lower median of their clocks. So
    /// one that is ahead does not count, also if it is one of two.
    pub fn reference_ms(&self) -> Option<u64> {
        let mut heard = self.voting();
        heard.sort_unstable();
        (heard.len() * 2 > self.voters.len()).then(|| heard[(heard.len() - 1) / 2])
    }

    /// Whether voters that were not heard can change little: all were heard, or a majority is within `offset_ms` of
    /// the reference. Two clocks that differ do not show which one is right.
    pub fn agree(&self, offset_ms: u64) -> bool {
        let Some(reference_ms) = self.reference_ms() else { return false };
        let heard = self.voting();
        let near = heard.iter().filter(|wall_ms| wall_ms.abs_diff(reference_ms) <= offset_ms).count();
        heard.len() == self.voters.len() || near * 2 > self.voters.len()
    }

    /// Whether there is no other voter to compare clocks with.
    pub fn is_alone(&self) -> bool {
        self.voters.len() <= 1
    }

    /// By how many milliseconds `wall_ms` is ahead of the reference; negative if it lags.
    pub fn ahead_ms(&self, wall_ms: u64) -> Option<i64> {
        self.reference_ms().map(|reference_ms| difference(wall_ms, reference_ms))
    }

    /// By how many milliseconds the clock of each member that was heard is ahead of the reference.
    pub fn offsets_ms(&self) -> BTreeMap<NodeId, i64> {
        let Some(reference_ms) = self.reference_ms() else { return BTreeMap::new() };
        self.wall_ms.iter().map(|(node, wall_ms)| (*node, difference(*wall_ms, reference_ms))).collect()
    }
}

fn difference(one_ms: u64, other_ms: u64) -> i64 {
    let far = i64::try_from(one_ms.abs_diff(other_ms)).unwrap_or(i64::MAX);
    if one_ms < other_ms { -far } else { far }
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
        assert_eq!(readings.at(ms(1_040)), [(2, 500_020)].into());
        assert_eq!(readings.at(ms(3_020)), [(2, 502_000)].into());
    }

    #[test]
    fn a_slow_answer_says_nothing_and_an_old_one_is_forgotten() {
        let mut readings = Readings::default();
        readings.note(2, ms(1_000), ms(1_000), 500_000);
        readings.note(2, ms(2_000), ms(2_100), 900_000);
        readings.note(2, ms(2_000), ms(2_001), 0);
        assert_eq!(readings.at(ms(6_000)), [(2, 505_000)].into());
        assert_eq!(readings.at(ms(6_001)), BTreeMap::new());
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
