//! Finds the values of a query that match nobody. In an erasure of many people, a misspelt one would otherwise go unnoticed.

use std::collections::BTreeSet;

use super::scope::Scope;
use crate::{
    query::{Comparison, Criterion, Query, Tag, fields::StoreField},
    stored_event::Event,
};

/// Which criteria of each part of a scope some event has met.
pub(super) struct MetCriteria(Vec<Vec<bool>>);

impl MetCriteria {
    /// `queries` are those of the scope's parts, in their order.
    pub(super) fn none_of(queries: &[&Query]) -> Self {
        Self(queries.iter().map(|query| vec![false; query.criteria.len()]).collect())
    }

    /// Notes all criteria that `event` meets. Each is found once, so this costs little more than a second match of each event.
    pub(super) fn add(&mut self, scope: &Scope, event: &Event) {
        let part = scope.part_of(&event.stored.event_type);
        let (Some(matcher), _) = &scope.parts[part] else { return };
        let met = &mut self.0[part];
        while let Some(criterion) = matcher.met_criterion(event, met) {
            met[criterion] = true;
        }
    }

    /// The values that the request asks for, and that no met criterion has. Renames change names, but no values.
    pub(super) fn unmatched_values(&self, queries: &[&Query]) -> Vec<String> {
        let criteria = queries.iter().zip(&self.0).flat_map(|(query, met)| query.criteria.iter().zip(met));
        let met = criteria.filter(|(_, is_met)| **is_met);
        let matched: BTreeSet<&str> = met.flat_map(|(criterion, _)| values_of(criterion)).collect();
        let requested: BTreeSet<&str> = queries[0].criteria.iter().flat_map(values_of).collect();
        requested.difference(&matched).map(ToString::to_string).collect()
    }
}

/// The values that fields must be equal to. Types are left out, because those are renamed.
fn values_of(criterion: &Criterion) -> impl Iterator<Item = &str> {
    let is_wanted = |tag: &&Tag| {
        let predicate = tag.operator.predicate();
        let is_type = StoreField::of_key(&tag.key) == Some(StoreField::EventType);
        predicate.comparison == Comparison::Eq && !predicate.negated && !is_type
    };
    criterion.tags.iter().filter(is_wanted).map(|tag| tag.value.as_str())
}
