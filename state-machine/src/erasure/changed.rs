//! Tells whether an erasure changes which events a `fire_if` matches.

use std::{collections::BTreeMap, sync::Arc};

use tidemark_storage::{Position, Snapshot};

use super::{
    ID, PlanError, Selection,
    plan::{VALUES_MAX, event_of},
    scope::Scope,
    values::{hash, hashes_of},
};
use crate::{
    boundary::Boundary,
    command::Target,
    context::{Observation, ObservationKind},
    query::{Comparison, Criterion, Matcher, Query, Tag, fields::STORE_PREFIX},
    read::{self, Budget},
    retention,
};

/// The result for a query is remembered if it took more events than this.
const REMEMBERED_FROM: usize = 16;

/// The events that lose something, by their values: each of many pending events must look only at a few of them.
pub(super) struct ChangedEvents<'a> {
    view: &'a dyn Snapshot,
    boundary: &'a Boundary,
    scope: Arc<Scope>,
    /// Without the expired ones. Pending events come first, then the others from the latest to the earliest.
    events: Vec<Target>,
    /// The hash of a value and the index of an event that has it, sorted.
    by_value: Vec<(u64, usize)>,
    /// How many events `by_value` had room for.
    indexed: usize,
    remembered: BTreeMap<Query, Option<usize>>,
}

impl<'a> ChangedEvents<'a> {
    pub(super) fn new(
        view: &'a dyn Snapshot,
        boundary: &'a Boundary,
        scope: Arc<Scope>,
        changed: &[Target],
    ) -> Result<Self, PlanError> {
        let (mut events, mut by_value, mut indexed) = (Vec::new(), Vec::new(), 0);
        let now_ms = read::clock_ms(view)?;
        let (pending, placed): (Vec<_>, Vec<_>) =
            changed.iter().partition(|target| matches!(target, Target::Pending(_)));
        for target in pending.into_iter().chain(placed.into_iter().rev()) {
            let Some(event) = event_of(view, boundary, target)? else { continue };
            if matches!(target, Target::Event(_)) && event.stored.expires_at_ms.is_some_and(|at| at <= now_ms)
            {
                continue;
            }
            if by_value.len() < VALUES_MAX {
                Selection::visit_all(event.stored, &mut |_, _, value| {
                    by_value.extend(hash(&value).map(|hash| (hash, indexed)));
                });
                indexed += 1;
            }
            events.push(target.clone());
        }
        by_value.sort_unstable();
        by_value.dedup();
        Ok(Self { view, boundary, scope, events, by_value, indexed, remembered: BTreeMap::new() })
    }

    /// Whether an event that the observation depends on matches it only before the erasure, or only afterwards.
    pub(super) fn affect(
        &mut self,
        (observation, kind): (&Observation, ObservationKind),
        budget: &mut dyn Budget,
    ) -> Result<bool, PlanError> {
        let after = retention::needs_events_after(observation, kind).unwrap_or(Position::NONE);
        let latest = self.latest_affecting(&observation.query, budget)?;
        Ok(latest.is_some_and(|index| !matches!(self.events[index], Target::Event(at) if at <= after)))
    }

    fn latest_affecting(
        &mut self,
        query: &Query,
        budget: &mut dyn Budget,
    ) -> Result<Option<usize>, PlanError> {
        if let Some(known) = self.remembered.get(query) {
            return Ok(*known);
        }
        let mut candidates = Vec::from_iter(query.criteria.iter().flat_map(|one| self.candidates(one)));
        if candidates.is_empty() {
            return Ok(None);
        }
        candidates.sort_unstable();
        candidates.dedup();
        let (matcher, mut latest) = (Matcher::new(query), None);
        for &index in &candidates {
            if !budget.spend() {
                return Err(PlanError::Cancelled);
            }
            let Some(mut event) = event_of(self.view, self.boundary, &self.events[index])? else { continue };
            let matched = matcher.matches(&event);
            self.scope.selection(&event.stored.event_type).erase(&mut event.stored, &mut |_, _| {});
            if matcher.matches(&event) != matched {
                latest = Some(index);
                break;
            }
        }
        if candidates.len() > REMEMBERED_FROM {
            self.remembered.insert(query.clone(), latest);
        }
        Ok(latest)
    }

    /// An event that matches, before or afterwards, has the value of each `=`. The rarest of those selects.
    fn candidates(&self, criterion: &Criterion) -> Vec<usize> {
        let with_value = |hash: u64| {
            let from = &self.by_value[self.by_value.partition_point(|(other, _)| *other < hash)..];
            &from[..from.partition_point(|(other, _)| *other == hash)]
        };
        let selects = |tag: &&Tag| {
            tag.operator.narrowing() == Some(Comparison::Eq)
                && (tag.key == ID || !tag.key.starts_with(STORE_PREFIX))
        };
        let count = |tag: &&Tag| hashes_of(&tag.value).map(|hash| with_value(hash).len()).sum::<usize>();
        match criterion.tags.iter().filter(selects).min_by_key(count) {
            Some(tag) => {
                let indexed = hashes_of(&tag.value).flat_map(with_value).map(|(_, index)| *index);
                indexed.chain(self.indexed..self.events.len()).collect()
            }
            None => (0..self.events.len()).collect(),
        }
    }
}
