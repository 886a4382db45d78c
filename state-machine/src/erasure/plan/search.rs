//! Decides for each row of one snapshot whether the erasure changes it, and fills the report.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use tidemark_storage::{EventId, EventKey, KeyRange, Position, Snapshot, tables};
use xxhash_rust::xxh64::xxh64;

use super::{MATCHES_MAX, NAME_BYTES_MAX, PlanError, Planner, VALUES_MAX, visit, visit_with_budget};
use crate::{
    boundary::Boundary,
    command::Target,
    conditional::{self, PendingEvent},
    consumer_group::{self, GROUPS_MAX, definition::Ordering},
    context::WriteContext,
    cross_check,
    erasure::{
        KEPT_CONDITION, Report,
        changed::ChangedEvents,
        indexed::IndexedEvents,
        kept::Kept,
        report::{LISTED_MAX, shortened},
        selection::overlap,
        unmatched::MetCriteria,
    },
    fault::Fault,
    query::{Comparison, Operator, Query, Tag},
    read::{self, Budget},
    stored_event::Event,
    write_contexts::{self, StoredContext},
};

pub(super) struct Search<'a> {
    pub(super) planner: &'a mut Planner,
    pub(super) view: &'a dyn Snapshot,
    pub(super) boundary: &'a Boundary,
    pub(super) found: Found,
}

#[derive(Default)]
pub(super) struct Found {
    pub(super) report: Report,
    pub(super) name_bytes: usize,
    /// Nothing if the report lists no unmatched values.
    pub(super) met: Option<MetCriteria>,
    pub(super) matches: BTreeSet<Target>,
    /// With the bytes of their rows, and their part of the scope.
    pub(super) targets: BTreeMap<Target, (usize, usize)>,
    /// Saves from this event id on came after the erasure's time.
    pub(super) spared_from: Option<EventId>,
    /// Only in the first plan, once the values are known.
    pub(super) kept: Option<Kept>,
}

impl Search<'_> {
    pub(super) fn indexed_events(
        &mut self,
        indexed: IndexedEvents,
        budget: &mut dyn Budget,
    ) -> Result<(), PlanError> {
        let (view, hash) = (self.view, self.boundary.hash());
        if cross_check::is_enabled() {
            let between =
                KeyRange { lower: indexed.before_cut.upper.clone(), upper: indexed.recent.lower.clone() };
            visit((view, between), &mut read::Unlimited, |key, value| {
                let event = Event::decode(tables::parse_event_key(key).map_err(Fault::from)?, value)?;
                let is_needed = self.planner.scope.matches(&event)
                    || event.stored.appended_at_ms > self.planner.request.until_ms;
                assert!(
                    !is_needed || indexed.proposed.contains(&event.position()),
                    "an indexed erasure misses an event"
                );
                Ok(())
            })?;
        }
        visit((view, indexed.before_cut), budget, |key, value| self.event(key, value))?;
        for position in indexed.proposed {
            let key = tables::event_key(&EventKey::at(hash, position));
            if !budget.spend() {
                return Err(PlanError::Cancelled);
            } else if let Some(value) = view.get(&key).map_err(Fault::from)? {
                self.event(&key, value)?;
            }
        }
        visit((view, indexed.recent), budget, |key, value| self.event(key, value))
    }

    pub(super) fn event(&mut self, key: &[u8], value: Bytes) -> Result<(), PlanError> {
        let event = Event::decode(tables::parse_event_key(key).map_err(Fault::from)?, value.clone())?;
        let (save, target) = (event.write_id()?.first_event().event_id, Target::Event(event.position()));
        self.take(event, save, target, value.len())
    }

    pub(super) fn pending(&mut self, key: &[u8], value: Bytes) -> Result<(), PlanError> {
        let Some(pending) = conditional::decode_pending(key, &value)? else { return Ok(()) };
        let target = Target::Pending(pending.key.handle);
        self.take(pending.to_event(self.boundary)?, pending.save_id()?, target, value.len())
    }

    fn take(
        &mut self,
        mut event: Event,
        save: EventId,
        target: Target,
        bytes: usize,
    ) -> Result<(), PlanError> {
        let (Planner { request, scope, values, saves, is_first, .. }, found) =
            (&mut *self.planner, &mut self.found);
        let (is_match, selection) = (scope.matches(&event), scope.selection(&event.stored.event_type));
        if event.stored.appended_at_ms > request.until_ms {
            found.spared_from = Some(found.spared_from.map_or(save, |from| from.min(save)));
            found.report.spared += u64::from(is_match && selection.erase(&mut event.stored, &mut |_, _| {}));
            return Ok(());
        }
        let is_marked = !request.id.is_empty() && event.stored.erasure == request.id;
        if !is_match && !is_marked {
            return Ok(());
        }
        if is_marked {
            // An earlier attempt may have erased the fields that the query asks for.
            found.met = None;
        } else if let Some(met) = &mut found.met {
            met.add(scope, &event);
        }
        // An event that has fired is a save of its own.
        let origin = match target {
            Target::Event(position) if event.is_scheduled() || !*is_first => {
                write_contexts::scheduled_by(self.view, self.boundary.hash(), position)?.unwrap_or(save)
            }
            _ => save,
        };
        let is_placed = matches!(target, Target::Event(_));
        let id = if is_placed && !event.is_scheduled() { event.key.event_id } else { origin };
        let witness = (is_placed && event.stored.happened_at_ms <= request.until_ms)
            .then(|| (event.stored.expires_at_ms.unwrap_or(u64::MAX), event.position()));
        if is_marked {
            found.report.reach.add_event(id, witness);
        }
        // What has become a match since the first plan was not confirmed.
        if !is_match || !*is_first && !saves.contains(&origin) {
            return Ok(());
        }
        let (mut has_several, mut leaves) = (BTreeMap::<String, bool>::new(), BTreeSet::new());
        let is_changed = selection.erase(&mut event.stored, &mut |name, removed| {
            if found.name_bytes > NAME_BYTES_MAX {
                return;
            }
            let name = shortened(name);
            let several = has_several.entry(name.to_owned()).or_insert_with(|| {
                found.name_bytes += if found.report.removed.contains_key(name) { 0 } else { name.len() };
                false
            });
            removed.visit_values(name, &mut |leaf, value| {
                *several = *several || !leaves.insert(xxh64(shortened(leaf).as_bytes(), 0));
                values.add(leaf, &value);
            });
        });
        for (name, several) in has_several {
            if found.report.removed_from.len() < LISTED_MAX {
                found.report.removed_from.insert((event.stored.event_type.clone(), name.clone()));
            }
            let counted = found.report.removed.entry(name).or_default();
            counted.events += 1;
            counted.events_with_several += u64::from(several);
        }
        if is_changed && !is_marked {
            found.report.reach.add_event(id, witness);
        }
        saves.extend([save, origin]);
        found
            .targets
            .extend(is_changed.then(|| (target.clone(), (bytes, scope.part_of(&event.stored.event_type)))));
        found.matches.insert(target);
        found.report.matches += 1;
        let limits = [
            (found.report.matches, MATCHES_MAX, "matching events"),
            (values.count() as u64, VALUES_MAX as u64, "different values"),
            (found.name_bytes as u64, NAME_BYTES_MAX as u64, "bytes of different names"),
        ];
        limits
            .into_iter()
            .find(|(count, most, _)| count > most)
            .map_or(Ok(()), |(_, most, what)| Err(PlanError::TooMany(most, what)))
    }

    /// Drops the pending events that match and compare an erased name, and those whose `fire_if` would match other events.
    pub(super) fn fire_ifs(&mut self, budget: &mut dyn Budget) -> Result<(), PlanError> {
        let (view, boundary, mut changed) = (self.view, self.boundary, None);
        let all_changed = Vec::from_iter(self.found.targets.keys().cloned());
        let rows = (view, tables::boundary_range(tables::CONDITIONAL_EVENTS, boundary.hash()));
        visit_with_budget(rows, budget, |key, value, budget| {
            let Some(pending) = conditional::decode_pending(key, &value)? else { return Ok(()) };
            let is_match = self.found.matches.contains(&Target::Pending(pending.key.handle));
            let mut dropped_by = None;
            let missed =
                self.planner.others.find_missed.as_ref().map_or_else(Vec::new, |find| find(&pending.fire_if));
            for (index, (observation, kind)) in (0..).zip(pending.fire_if.with_missed(&missed).iter()) {
                let mut drops = pending.appended_at_ms <= self.planner.request.until_ms
                    && observation.query.tags().any(|tag| self.is_erased(tag));
                if drops && !is_match {
                    let changed = match &mut changed {
                        Some(changed) => changed,
                        None => {
                            let scope = Arc::clone(&self.planner.scope);
                            changed.insert(ChangedEvents::new(view, boundary, scope, &all_changed)?)
                        }
                    };
                    drops = changed.affect((observation, kind), budget)?;
                }
                for tag in observation.query.tags() {
                    self.guard(tag, drops && self.is_erased(tag), "the fire_if of a pending event");
                }
                dropped_by = dropped_by.or(drops.then(|| pending.fire_if.own_index(index, &missed)));
            }
            match dropped_by {
                Some(observation_index) => self.drop_pending(&pending, observation_index, value.len())?,
                None => tags_of(&pending.fire_if).for_each(|tag| self.keep("fire_if on", tag)),
            }
            Ok(())
        })
    }

    fn drop_pending(
        &mut self,
        pending: &PendingEvent,
        observation_index: u32,
        bytes: usize,
    ) -> Result<(), Fault> {
        let (handle, save) = (pending.key.handle, pending.save_id()?);
        self.planner.saves.insert(save);
        if self.found.targets.remove(&Target::Pending(handle)).is_none() {
            self.found.report.reach.add_event(save, None);
        }
        self.found.targets.insert(Target::Dropped { handle, observation_index }, (bytes, 0));
        Ok(())
    }

    pub(super) fn context(&mut self, stored: &StoredContext) -> Result<(), Fault> {
        let (mut erased, id) = (Vec::new(), stored.save.parts().1);
        for (index, tag) in (0..).zip(tags_of(&stored.context)) {
            self.guard(tag, false, "the condition of an append");
            if tag.operator.predicate().comparison != Comparison::Exists && self.is_erased(tag) {
                erased.push((index, tag));
            }
        }
        let mut is_by_query = !erased.is_empty();
        if is_by_query && !self.planner.saves.contains(&id) {
            is_by_query = erased.iter().any(|(_, tag)| self.has_removed_value(tag));
            if self.found.spared_from.is_some_and(|from| from <= stored.scheduled_by.unwrap_or(id)) {
                erased.clear();
            } else if !(self.planner.is_first && stored.has_lost_event(self.view, self.boundary.hash())?) {
                // A lost event may have been a match. The first plan has seen all events that are lost after it.
                erased.retain(|(_, tag)| self.has_removed_value(tag));
            }
        }
        let tags = Vec::from_iter(erased.into_iter().map(|(index, _)| index));
        for (_, tag) in (0..).zip(tags_of(&stored.context)).filter(|(at, _)| tags.binary_search(at).is_err())
        {
            self.keep(KEPT_CONDITION, tag);
        }
        if !tags.is_empty() {
            if is_by_query && stored.scheduled_by.is_none() {
                self.found.report.reach.add_context(id);
            }
            let target = Target::Context { save: stored.save, tags };
            self.found.targets.insert(target, (stored.context.encoded().len(), 0));
        }
        Ok(())
    }

    pub(super) fn groups(&mut self) -> Result<(), Fault> {
        let hash = self.boundary.hash();
        for group in consumer_group::groups(self.view, hash, "", GROUPS_MAX)?.groups {
            let order = match &group.definition.ordering {
                // Like `ne`, the order depends on every value.
                Ordering::ByKey(key) => {
                    Some(Tag { key: key.clone(), operator: Operator::Ne, value: String::new() })
                }
                Ordering::Unordered => None,
            };
            for tag in group
                .definition
                .query
                .iter()
                .flat_map(Query::tags)
                .chain(&order)
                .filter(|_| !group.is_deleted)
            {
                self.guard(tag, false, &format!("the group {}", group.life.name));
            }
            let parked = consumer_group::parked(self.view, &group.life, Position::START, usize::MAX)?.parked;
            for parked in parked.iter().filter(|parked| !parked.reason.is_empty()) {
                let is_meant = self.found.matches.contains(&Target::Event(parked.position))
                    || match Event::read(self.view, EventKey::at(hash, parked.position))? {
                        Some((event, _)) => !event.stored.erasure.is_empty(),
                        None => self.planner.is_first,
                    };
                let target = Target::Parked { epoch: group.life.epoch, position: parked.position };
                if is_meant {
                    self.found.targets.insert(target, (parked.reason.len(), 0));
                } else if let Some(kept) = &mut self.found.kept {
                    kept.search_words("parking reason in group", &group.life.name, &parked.reason);
                }
            }
        }
        Ok(())
    }

    fn is_erased(&self, tag: &Tag) -> bool {
        match self.planner.scope.joint.affects(tag) {
            [true, true] => true,
            // Some types keep it as another name of what stays, and the others do not.
            [false, false] => {
                !self.planner.others.of_types.is_empty()
                    && self.planner.request.selection.affects(tag).contains(&true)
                    && self.found.report.touches(&tag.key)
            }
            // `@data` is named, so the matches tell where the name is.
            _ => {
                self.found.report.touches(&tag.key)
                    || self.planner.values.has(&tag.value) && !self.planner.query_values.has(&tag.value)
            }
        }
    }

    fn has_removed_value(&self, tag: &Tag) -> bool {
        self.planner.values.is_repeated_by(tag) || self.planner.query_values.is_repeated_by(tag)
    }

    /// Reports a tag that stays if it has a removed value.
    fn keep(&mut self, kind: &'static str, tag: &Tag) {
        match &mut self.found.kept {
            Some(kept) if self.planner.values.is_repeated_by(tag) => kept.add(kind, &tag.key),
            Some(kept) => kept.search_words(kind, &tag.key, &tag.value),
            None => {}
        }
    }

    /// Reports the name of `tag` if the erasure changes what `user` sees, or `drops` it.
    fn guard(&mut self, tag: &Tag, drops: bool, user: &str) {
        let report = &self.found.report;
        if report.in_use.len() < LISTED_MAX
            && !report.in_use.contains_key(&tag.key)
            && !self
                .planner
                .request
                .release
                .iter()
                .chain(&self.planner.others.released)
                .any(|name| overlap(name, &tag.key))
            && (drops || self.is_erased(tag) && report.touches(&tag.key))
        {
            self.found.report.in_use.insert(tag.key.clone(), user.to_owned());
        }
    }
}

fn tags_of(context: &WriteContext) -> impl Iterator<Item = &Tag> {
    context.observations().iter().flat_map(|observation| observation.query.tags())
}
