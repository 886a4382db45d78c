//! The features that a seed draws, and how often they met.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use rand::{RngExt, SeedableRng, rngs::SmallRng};

/// A feature. Each variant says when it has touched an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// Its append had a condition.
    Conditions,
    /// It was stored while its customer's field had an index.
    Indexes,
    /// It was validated.
    Schemas,
    /// It was stored while one of its names had another name.
    Renames,
    /// It was scheduled.
    Delays,
    /// It had a `fire_if`.
    FireIf,
    /// It had a time to live.
    Expiry,
    /// A consumer got it.
    Groups,
    /// A change of a group changed whether that group needs it.
    GroupChanges,
    /// Retention removed it.
    Retention,
    /// It was stored when its customer was erased.
    Erasure,
    /// It was stored when a caller without `READ` asked for it.
    Grants,
    /// It was in a snapshot that a node installed.
    Snapshots,
    /// It was stored when its boundary was exported and imported.
    Transfers,
    /// It was in a backup that was restored.
    Restores,
    /// It was stored while its customer's field had an index that holds its events.
    HeldEvents,
}

impl Feature {
    /// All of them, each with its share of the seeds.
    const ALL: [(Self, f64); 16] = [
        (Self::Conditions, 0.8),
        (Self::Indexes, 0.6),
        (Self::Schemas, 0.7),
        (Self::Renames, 0.7),
        (Self::Delays, 0.7),
        (Self::FireIf, 0.6),
        (Self::Expiry, 0.5),
        (Self::Groups, 0.8),
        (Self::GroupChanges, 0.8),
        (Self::Retention, 0.7),
        (Self::Erasure, 0.7),
        (Self::Grants, 0.5),
        (Self::Snapshots, 0.2),
        (Self::Transfers, 0.4),
        (Self::Restores, 0.4),
        (Self::HeldEvents, 0.5),
    ];

    /// The features of one history.
    pub fn draw(random: &mut SmallRng) -> BTreeSet<Self> {
        let mut drawn = BTreeSet::new();
        for (feature, share) in Self::ALL {
            let is_drawn = match feature {
                // It changes no answer. So it takes no number from the history, and tests keep the histories of their seeds.
                Self::HeldEvents => SmallRng::seed_from_u64(random.clone().random()).random_bool(share),
                _ => random.random_bool(share),
            };
            if is_drawn {
                drawn.insert(feature);
            }
        }
        drawn
    }
}

/// For each pair of features, the number of events that both have touched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Meetings(BTreeMap<(Feature, Feature), u64>);

fn pairs(features: &BTreeSet<Feature>) -> impl Iterator<Item = (Feature, Feature)> {
    features.iter().flat_map(|later| features.range(..later).map(|earlier| (*earlier, *later)))
}

impl Meetings {
    pub(super) fn count_event(&mut self, touched_by: &BTreeSet<Feature>) {
        pairs(touched_by).for_each(|pair| *self.0.entry(pair).or_default() += 1);
    }

    /// Adds those of another history.
    pub fn add(&mut self, other: &Self) {
        other.0.iter().for_each(|(pair, events)| *self.0.entry(*pair).or_default() += events);
    }

    /// The pairs that never met.
    pub fn unmet(&self) -> Vec<(Feature, Feature)> {
        pairs(&Feature::ALL.map(|(feature, _)| feature).into())
            .filter(|pair| !self.0.contains_key(pair))
            .collect()
    }
}

/// A triangle in which each name heads its row and the column below it.
impl fmt::Display for Meetings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (row, (later, _)) in Feature::ALL.into_iter().enumerate() {
            for (earlier, _) in &Feature::ALL[..row] {
                write!(f, "{:<6} ", self.0.get(&(*earlier, later)).unwrap_or(&0))?;
            }
            writeln!(f, "{later:?}")?;
        }
        Ok(())
    }
}
