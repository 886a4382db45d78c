//! Which events an erasure matches and what they lose. Renames make both depend on the type.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{Request, Selection};
use crate::{
    context::{Missed, WriteContext},
    query::{Matcher, Query},
    stored_event::Event,
};

/// Returns what a `fire_if` misses.
pub type FindMissed = Arc<dyn Fn(&WriteContext) -> Vec<Missed> + Send + Sync>;

/// What the renames in a boundary's schemas add to a request.
#[derive(Default)]
#[non_exhaustive]
pub struct OtherNames {
    /// The query and the selection that these types have instead. A query without criteria matches nothing.
    pub of_types: BTreeMap<String, (Query, Selection)>,
    /// All names of the released fields.
    pub released: BTreeSet<String>,
    /// The added names, in words.
    pub listed: BTreeSet<String>,
    /// Sentences about the names that also mean something else.
    pub ambiguous: BTreeSet<String>,
    /// A pending event also depends on the events that its `fire_if` misses.
    pub find_missed: Option<FindMissed>,
}

pub(super) struct Scope {
    /// That of the request comes first.
    pub(super) parts: Vec<(Option<Matcher>, Selection)>,
    by_type: BTreeMap<String, usize>,
    /// Has the names of all parts.
    pub(super) joint: Selection,
}

impl Scope {
    pub(super) fn new(request: &Request, others: &OtherNames) -> Self {
        let mut joint = request.selection.clone();
        let mut parts = vec![(Some(Matcher::new(&request.query)), joint.clone())];
        for (query, selection) in others.of_types.values() {
            parts.push(((!query.criteria.is_empty()).then(|| Matcher::new(query)), selection.clone()));
            for (all, own) in
                [(&mut joint.fields, &selection.fields), (&mut joint.all_except, &selection.all_except)]
            {
                all.extend(Vec::from_iter(own.iter().filter(|field| !all.contains(field)).cloned()));
            }
        }
        Self { parts, by_type: others.of_types.keys().cloned().zip(1..).collect(), joint }
    }

    pub(super) fn part_of(&self, event_type: &str) -> usize {
        self.by_type.get(event_type).copied().unwrap_or(0)
    }

    pub(super) fn matches(&self, event: &Event) -> bool {
        self.parts[self.part_of(&event.stored.event_type)]
            .0
            .as_ref()
            .is_some_and(|matcher| matcher.matches(event))
    }

    pub(super) fn selection(&self, event_type: &str) -> &Selection {
        &self.parts[self.part_of(event_type)].1
    }
}
