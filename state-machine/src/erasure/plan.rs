//! Finds the rows that an erasure has to change, on one snapshot.

mod search;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    sync::Arc,
};

use bytes::Bytes;
use tidemark_storage::{
    EventId, EventKey, KeyRange, Snapshot,
    tables::{self, ConditionalKey},
};

use self::search::{Found, Search};
use super::{
    Reach, Report, Selection,
    indexed::{self, IndexedEvents},
    kept::Kept,
    report::LISTED_MAX,
    scope::{OtherNames, Scope},
    unmatched::MetCriteria,
    values::RemovedValues,
};
use crate::{
    boundary::Boundary,
    command::{EraseRows, Target},
    conditional,
    counters::counters,
    fault::Fault,
    positions,
    query::{Query, Value, fields::STORE_PREFIX},
    read::{self, Budget},
    seeded,
    stored_event::Event,
    write_contexts,
};

/// An erasure with more matches needs a narrower query.
pub const MATCHES_MAX: u64 = 100_000;

/// These bound the memory of a plan.
pub(super) const VALUES_MAX: usize = 4_000_000;
const NAME_BYTES_MAX: usize = 8 << 20;

/// Rows of one step and their bytes, unless one row has more.
const STEP: (usize, usize) = (128, 1 << 20);

/// What to erase in a boundary. It has no `Debug`, because the query is personal data.
#[derive(Clone)]
pub struct Request {
    /// The id of the erasure.
    pub id: String,
    /// Which events.
    pub query: Query,
    /// Which of their parts.
    pub selection: Selection,
    /// Names that may be removed although they are in use.
    pub release: Vec<String>,
    /// Free text that the catalog keeps.
    pub reference: String,
    /// Only what was saved up to this time counts, in milliseconds since 1970.
    pub until_ms: u64,
}

/// Why there is no plan.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// The query is too wide.
    #[error(
        "an erasure takes at most {0} {1}: narrow the query, for example by @time, and erase in several parts"
    )]
    TooMany(u64, &'static str),
    /// The budget has ended it.
    #[error("the search was cancelled")]
    Cancelled,
    /// The state cannot be read.
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// The next steps of an erasure.
#[derive(Debug, Default)]
pub struct Plan {
    /// To be applied in this order. None: the erasure is complete.
    pub steps: Vec<EraseRows>,
    /// What the snapshot has.
    pub report: Report,
}

/// Which events a planner has to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Pass {
    /// All of them, because no index finds those that an earlier attempt has changed.
    Repeat,
    /// The matches, through indexes if possible, and then the others for copies of their values.
    DryRun,
    /// Only the matches if indexes find them. The dry run has searched the others.
    Confirmation,
}

/// Plans one erasure until nothing is left, since events move and fire meanwhile.
pub struct Planner {
    request: Request,
    others: OtherNames,
    scope: Arc<Scope>,
    values: RemovedValues,
    query_values: RemovedValues,
    /// The first event ids of the saves of all matches so far.
    saves: BTreeSet<EventId>,
    is_first: bool,
    pass: Pass,
}

impl Planner {
    /// A planner that has seen no event.
    pub fn new(request: Request) -> Self {
        Self::with_other_names(request, OtherNames::default())
    }

    /// As [`new`](Self::new), in a boundary that has renames.
    pub fn with_other_names(request: Request, others: OtherNames) -> Self {
        let mut query_values = RemovedValues::default();
        let spelt = others.of_types.values().flat_map(|(query, _)| query.tags());
        for tag in request.query.tags().chain(spelt.filter(|tag| !tag.key.starts_with(STORE_PREFIX))) {
            Value::equal_to(&tag.value).for_each(|value| query_values.add(&tag.key, &value));
        }
        Self {
            scope: Arc::new(Scope::new(&request, &others)),
            others,
            request,
            query_values,
            values: RemovedValues::default(),
            saves: BTreeSet::new(),
            is_first: true,
            pass: Pass::Repeat,
        }
    }

    /// The same planner for another pass than a repeat.
    #[must_use]
    pub fn for_pass(self, pass: Pass) -> Self {
        Self { pass, ..self }
    }

    /// The query of each part of the scope.
    fn queries(&self) -> Vec<&Query> {
        [&self.request.query]
            .into_iter()
            .chain(self.others.of_types.values().map(|(query, _)| query))
            .collect()
    }

    fn indexed(
        &self,
        view: &dyn Snapshot,
        boundary: &Boundary,
        budget: &mut dyn Budget,
    ) -> Result<Option<IndexedEvents>, PlanError> {
        if self.pass == Pass::Repeat || self.request.query.criteria.is_empty() {
            return Ok(None);
        }
        indexed::find(view, boundary, self.queries().into_iter(), self.request.until_ms, budget)
    }

    /// Reads the events and all contexts of `boundary`. The view must have all steps of the previous plan.
    pub fn plan(
        &mut self,
        view: &dyn Snapshot,
        boundary: &Boundary,
        budget: &mut dyn Budget,
    ) -> Result<Plan, PlanError> {
        if !self.is_first && seeded!(OnePlanOnly) {
            return Ok(Plan::default());
        }
        // With a time in the future, new saves could keep it from ending.
        self.request.until_ms = self.request.until_ms.min(read::clock_ms(view)?);
        let reach = Reach::new(&boundary.definition.name, &self.scope.joint);
        let [other_names, ambiguous] = [&self.others.listed, &self.others.ambiguous]
            .map(|all| all.iter().take(LISTED_MAX).cloned().collect());
        let found = Found {
            report: Report { reach, other_names, ambiguous, ..Report::default() },
            met: self.is_first.then(|| MetCriteria::none_of(&self.queries())),
            ..Found::default()
        };
        let indexed = self.indexed(view, boundary, budget)?;
        let searches_others = self.is_first && (indexed.is_none() || self.pass == Pass::DryRun);
        // An event has at most one context.
        let passes = 1 + u64::from(indexed.is_none()) + u64::from(searches_others);
        budget.expect(passes * counters(view, boundary.hash())?.events);
        let mut search = Search { planner: self, view, boundary, found };
        let rows = |table| (view, tables::boundary_range(table, boundary.hash()));
        match indexed {
            Some(indexed) => search.indexed_events(indexed, budget)?,
            None => visit(rows(tables::EVENTS), budget, |key, value| search.event(key, value))?,
        }
        visit(rows(tables::CONDITIONAL_EVENTS), budget, |key, value| search.pending(key, value))?;
        search.found.kept = search.planner.is_first.then(|| Kept::new(search.planner.values.searcher()));
        search.fire_ifs(budget)?;
        visit_with_budget(rows(tables::WRITE_CONTEXTS), budget, |key, value, budget| {
            let contexts = write_contexts::stored(key, value)?;
            contexts.iter().skip(1).for_each(|_| _ = budget.spend());
            Ok(contexts.iter().try_for_each(|stored| search.context(stored))?)
        })?;
        search.groups()?;

        let Found { mut report, matches, targets, kept, met, .. } = search.found;
        report.unmatched_values = met.map(|met| met.unmatched_values(&self.queries())).unwrap_or_default();
        let is_first = std::mem::take(&mut self.is_first);
        if let Some(mut kept) = kept {
            report.would_store = kept.search_request(&self.request);
            kept.search_matches(view, boundary, &self.scope, &matches)?;
            kept.search_names(view, boundary)?;
            report.skips_other_events = kept.has_values() && !searches_others;
            report.skips_values = self.values.has_unsearched();
            if kept.has_values() && searches_others {
                kept.search_other_events(view, boundary, &matches, budget)?;
            }
            report.kept = kept.places;
            report.ambiguous.extend(kept.other_cases);
        }
        targets.keys().for_each(|target| report.counts.add(target));
        report.removed = report.removed.into_iter().take(LISTED_MAX).collect();
        let mut steps = self.steps(targets, report.counts.dropped_events > 0);
        if is_first && steps.is_empty() && self.leaves_failures(view, boundary)? {
            steps.push(self.step(&self.request.selection, Vec::new()));
        }
        Ok(Plan { steps, report })
    }

    /// Any step empties the failures of subscribers, which may quote a match that has expired.
    fn leaves_failures(&self, view: &dyn Snapshot, boundary: &Boundary) -> Result<bool, Fault> {
        let is_in_effect = super::is_in_effect(view, &self.request.id)?;
        let readers = positions::first_stored(view, boundary.hash(), usize::MAX)?;
        let mut failures = readers.into_iter().filter_map(|(_, _, failure)| failure);
        Ok(!is_in_effect && failures.any(|failure| !failure.message.is_empty()))
    }

    fn step(&self, selection: &Selection, targets: Vec<Target>) -> EraseRows {
        let (erasure, selection) = (self.request.id.clone(), selection.clone());
        EraseRows { event_id: EventId::ZERO, erasure, selection, targets }
    }

    /// Events come last, because a repeat needs their values. After drops they wait for the next plan: an event may fire before
    /// its drop, and its `fire_if` is then a new context.
    fn steps(&self, targets: BTreeMap<Target, (usize, usize)>, drops: bool) -> Vec<EraseRows> {
        let is_event = |target: &Target| matches!(target, Target::Pending(_) | Target::Event(_));
        let mut targets =
            Vec::from_iter(targets.into_iter().filter(|(target, _)| !(drops && is_event(target))));
        targets.sort_by_key(|(_, (_, part))| *part);
        if seeded!(EventsBeforeContexts) {
            targets.reverse();
        }
        let (mut steps, mut step_bytes) = (Vec::<EraseRows>::new(), 0);
        for (target, (bytes, part)) in targets {
            let selection = &self.scope.parts[part].1;
            step_bytes += bytes;
            // Steps with events make running checks start again, so other rows are kept apart from them.
            let fits = |step: &&mut EraseRows| {
                step.targets.len() < STEP.0
                    && step_bytes <= STEP.1
                    && step.selection == *selection
                    && is_event(&step.targets[0]) == is_event(&target)
            };
            if let Some(step) = steps.last_mut().filter(fits) {
                step.targets.push(target);
            } else {
                steps.push(self.step(selection, vec![target]));
                step_bytes = bytes;
            }
        }
        steps
    }
}

pub(super) fn event_of(
    view: &dyn Snapshot,
    boundary: &Boundary,
    target: &Target,
) -> Result<Option<Event>, Fault> {
    match *target {
        Target::Event(position) => {
            Ok(Event::read(view, EventKey::at(boundary.hash(), position))?.map(|(event, _)| event))
        }
        Target::Pending(handle) => {
            let pending = conditional::pending(view, &ConditionalKey { boundary: boundary.hash(), handle })?;
            pending.map(|(event, _)| event.to_event(boundary)).transpose()
        }
        Target::Context { .. } | Target::Parked { .. } | Target::Dropped { .. } => Ok(None),
    }
}

pub(super) fn visit(
    rows: (&dyn Snapshot, KeyRange),
    budget: &mut dyn Budget,
    mut visit: impl FnMut(&[u8], Bytes) -> Result<(), PlanError>,
) -> Result<(), PlanError> {
    visit_with_budget(rows, budget, |key, value, _| visit(key, value))
}

fn visit_with_budget(
    (view, range): (&dyn Snapshot, KeyRange),
    budget: &mut dyn Budget,
    mut visit: impl FnMut(&[u8], Bytes, &mut dyn Budget) -> Result<(), PlanError>,
) -> Result<(), PlanError> {
    let mut result = Ok(());
    let scanned = view.copy(&range, &mut |key, value| {
        result = if budget.spend() {
            visit(key, Bytes::copy_from_slice(value), &mut *budget)
        } else {
            Err(PlanError::Cancelled)
        };
        if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    scanned.map_err(Fault::from)?;
    result
}
