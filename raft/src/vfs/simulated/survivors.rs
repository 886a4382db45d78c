//! Chooses which unsynced changes survive a power cut.

use rand::{RngExt, rngs::SmallRng};

/// Which changes survive. Besides a coin per change there are the patterns that disks produce and that break wrong
/// orderings of writes: one lost, only the later ones kept, only the earlier ones kept.
#[derive(Clone, Copy, Debug)]
pub enum Survivors {
    /// Each one with this probability.
    Each(f64),
    /// All but the one at this place.
    AllBut(usize),
    /// Those from this place on.
    From(usize),
    /// Those before this place.
    Before(usize),
}

impl Survivors {
    /// Chooses a pattern for the given number of changes.
    pub fn choose(random: &mut SmallRng, changes: usize) -> Self {
        let at = random.random_range(0..=changes);
        match random.random_range(0..8) {
            0 => Self::Each(0.0),
            1 => Self::Each(0.1),
            2 => Self::Each(0.5),
            3 => Self::Each(0.9),
            4 => Self::Each(1.0),
            5 => Self::AllBut(at),
            6 => Self::From(at),
            _ => Self::Before(at),
        }
    }

    /// Whether the change at this place survives.
    pub fn include(&self, random: &mut SmallRng, place: usize) -> bool {
        match self {
            Self::Each(probability) => random.random_bool(*probability),
            Self::AllBut(lost) => place != *lost,
            Self::From(first) => place >= *first,
            Self::Before(end) => place < *end,
        }
    }
}
