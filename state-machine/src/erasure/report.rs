//! What an erasure would remove, and what speaks against it.

use std::collections::{BTreeMap, BTreeSet};

use super::Reach;
use crate::command::Target;

/// Entries in each list of a report.
pub(super) const LISTED_MAX: usize = 1_000;

/// A longer name is cut: each of its many values would cost its whole length.
const NAME_LENGTH_MAX: usize = 4_096;

pub(super) fn shortened(name: &str) -> &str {
    &name[..name.floor_char_boundary(NAME_LENGTH_MAX)]
}

/// What a plan has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Events that match, whether or not they have anything to remove.
    pub matches: u64,
    /// Matching events with something to remove that were saved after the erasure's time.
    pub spared: u64,
    /// What an id binds its confirmation to.
    pub reach: Reach,
    /// The rows to change.
    pub counts: Counts,
    /// The names at which something is removed.
    pub removed: BTreeMap<String, RemovedName>,
    /// The same names, each after an event type that loses it.
    pub removed_from: BTreeSet<(String, String)>,
    /// The names that renames have added, in words.
    pub other_names: Vec<String>,
    /// Sentences about the renames that it cannot follow, and about names that differ from an erased one only in case.
    pub ambiguous: Vec<String>,
    /// Removed names that are in use and not released, each with one of its users.
    pub in_use: BTreeMap<String, String>,
    /// Kind and name of the places that stay, and contain a removed value.
    pub kept: BTreeSet<(&'static str, String)>,
    /// The parts of the request that contain a removed value, and that the cluster would store.
    pub would_store: BTreeSet<&'static str>,
    /// The events that do not match were not searched, so `kept` lacks them.
    pub skips_other_events: bool,
    /// It removes more than [`SEARCHED_MAX`](super::SEARCHED_MAX) values, so `kept` lacks the places of the others.
    pub skips_values: bool,
    /// The values that the query compares with, and through which it matches no event. Empty once it has changed events.
    pub unmatched_values: Vec<String>,
}

impl Report {
    /// Whether something is removed at this name, above it or below it.
    pub(super) fn touches(&self, name: &str) -> bool {
        let name = shortened(name);
        let below = format!("{name}.");
        let mut above = name.match_indices('.').map(|(dot, _)| &name[..dot]).chain([name]);
        above.any(|name| self.removed.contains_key(name))
            || self.removed.range(below.clone()..).next().is_some_and(|(first, _)| first.starts_with(&below))
    }
}

/// How often something is removed at one name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RemovedName {
    /// Events that lose something there.
    pub events: u64,
    /// Those that lose several values of one name, which may be other people's.
    pub events_with_several: u64,
}

/// Changed rows by their kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Events, including scheduled and pending ones.
    pub events: u64,
    /// Write contexts.
    pub contexts: u64,
    /// Pending events that can no longer be decided as they were meant.
    pub dropped_events: u64,
    /// Reasons of parked events.
    pub parked_reasons: u64,
}

impl Counts {
    pub(super) fn add(&mut self, target: &Target) {
        *match target {
            Target::Context { .. } => &mut self.contexts,
            Target::Parked { .. } => &mut self.parked_reasons,
            Target::Dropped { .. } => &mut self.dropped_events,
            Target::Pending(_) | Target::Event(_) => &mut self.events,
        } += 1;
    }
}
