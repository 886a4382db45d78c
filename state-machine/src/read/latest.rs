//! The latest visible event that matches a query: what an observation is about.

use std::{
    collections::BTreeSet,
    ops::ControlFlow,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use tidemark_storage::{Direction, KeyRange, Position, Read, key, tables};

use crate::{
    boundary::Boundary,
    context::Observation,
    fault::Fault,
    index::plan::Planner,
    query::{Matcher, Query, Tag, fields::StoreField, times::Times},
    read::{Budget, indexed},
    seeded,
    stored_event::{self, Event},
};

/// A query together with its compiled matcher.
#[derive(Clone, Debug)]
pub struct PreparedQuery {
    query: HeldQuery,
    /// Compiled for the first event: the search of a new context finds none.
    matcher: OnceLock<Matcher>,
    /// The same, for events that are expected to match.
    confirmer: OnceLock<Matcher>,
    times: Times,
    /// Later events are not looked for.
    until: Option<Position>,
}

#[derive(Clone, Debug)]
enum HeldQuery {
    Own(Query),
    /// That of one of these observations.
    Observed(Arc<[Observation]>, usize),
}

impl HeldQuery {
    fn get(&self) -> &Query {
        match self {
            Self::Own(query) => query,
            Self::Observed(observations, index) => &observations[*index].query,
        }
    }
}

impl PreparedQuery {
    /// Makes `query` ready; it has passed [`Query::check`].
    pub fn new(query: Query) -> Self {
        Self::of(HeldQuery::Own(query))
    }

    pub(crate) fn observed(observations: Arc<[Observation]>, index: usize) -> Self {
        Self::of(HeldQuery::Observed(observations, index))
    }

    fn of(query: HeldQuery) -> Self {
        Self {
            matcher: OnceLock::new(),
            confirmer: OnceLock::new(),
            times: Times::of(query.get()),
            until: None,
            query,
        }
    }

    /// Searches end at `until`, inclusive, if there is one.
    #[must_use]
    pub fn until(self, until: Option<Position>) -> Self {
        Self { until, ..self }
    }

    /// Whether searches end before the newest event.
    pub(super) fn ends_early(&self) -> bool {
        self.until.is_some()
    }

    /// The query.
    pub fn query(&self) -> &Query {
        self.query.get()
    }

    /// The time at which the query begins, milliseconds since 1970; nothing unless each criterion has one.
    pub fn since_ms(&self) -> Option<u64> {
        Some(self.times.first_ms).filter(|first_ms| *first_ms > 0)
    }

    /// Whether `event` matches.
    pub fn matches(&self, event: &Event) -> bool {
        self.matcher.get_or_init(|| Matcher::new(self.query())).matches(event)
    }

    /// As [`matches`](Self::matches), and faster for an event that does.
    pub(super) fn confirms(&self, event: &Event) -> bool {
        self.confirmer.get_or_init(|| Matcher::without_needles(self.query())).matches(event)
    }

    /// The first and the last position that a match can have in `boundary`.
    pub(super) fn positions(
        &self,
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
    ) -> Result<(Position, Position), Fault> {
        let first = super::first_since(source, boundary, self.times.first_ms)?;
        let last = Position::new(boundary.clock_bucket(self.times.last_ms), tidemark_storage::EventId::MAX);
        Ok((first.max(boundary.removed_to), self.until.map_or(last, |until| until.min(last))))
    }
}

/// The fields that `query` compares and that only an index on request makes fast, ascending. None if a criterion has only
/// tags that filter: no index can help then.
pub fn fields_to_index(query: &Query) -> Vec<String> {
    // Times bound the positions of a search without an index.
    let can_find = |tag: &&Tag| !tag.only_filters() && tag.key != StoreField::DateCreated.key();
    if !query.criteria.iter().all(|criterion| criterion.tags.iter().any(|tag| can_find(&tag))) {
        return Vec::new();
    }
    let keys = query.tags().filter(can_find).map(|tag| tag.key.as_str());
    let keys: BTreeSet<&str> = keys.filter(|key| *key != StoreField::EventType.key()).collect();
    keys.into_iter().map(str::to_owned).collect()
}

/// The result of a search for the latest match.
#[derive(Clone, Debug, PartialEq)]
pub enum Latest {
    /// This event is it.
    Found(Box<Event>),
    /// Nothing matches.
    Nothing,
    /// The budget ended the search.
    OverBudget,
}

impl Latest {
    /// The position found; nothing if the budget ended the search.
    pub fn position(&self) -> Option<Position> {
        match self {
            Self::Found(event) => Some(event.position()),
            Self::Nothing => Some(Position::NONE),
            Self::OverBudget => None,
        }
    }
}

/// The latest match of each of `asked` in `boundary` that is visible at `clock_ms`, all on one budget. Ends with the
/// first one that the budget does not allow.
pub fn latest_matches(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    asked: &[PreparedQuery],
    clock_ms: u64,
    budget: &mut dyn Budget,
) -> Result<Vec<Latest>, Fault> {
    let planner = Planner::load(source, boundary)?;
    let mut found = Vec::with_capacity(asked.len());
    for asked in asked {
        found.push(latest_planned(source, &planner, boundary, asked, Position::NONE, clock_ms, budget)?);
        if let Some(Latest::OverBudget) = found.last() {
            break;
        }
    }
    Ok(found)
}

/// The latest event of `boundary` after `after` that is visible at `clock_ms` and matches `asked`.
pub fn latest_match(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    asked: &PreparedQuery,
    after: Position,
    clock_ms: u64,
    budget: &mut dyn Budget,
) -> Result<Latest, Fault> {
    latest_planned(source, &*Planner::load(source, boundary)?, boundary, asked, after, clock_ms, budget)
}

/// As [`latest_match`], with a planner that was loaded from the same view.
pub(crate) fn latest_planned(
    source: &(impl Read + ?Sized),
    planner: &Planner,
    boundary: &Boundary,
    asked: &PreparedQuery,
    after: Position,
    clock_ms: u64,
    budget: &mut dyn Budget,
) -> Result<Latest, Fault> {
    if let Some(found) = indexed::latest_match(source, planner, boundary, asked, after, clock_ms, budget)? {
        return Ok(found);
    }
    let hash = boundary.hash();
    let (first, last) = asked.positions(source, boundary)?;
    let range = KeyRange::new(
        key::position_upper(hash, after).max(key::position_lower(hash, first)),
        key::due_upper(hash, boundary.clock_bucket(clock_ms)).min(key::position_upper(hash, last)),
    );
    scan_latest(source, &range, asked, clock_ms, budget)
}

/// Looks at every event of `range`, from the newest on.
pub(crate) fn scan_latest(
    source: &(impl Read + ?Sized),
    range: &KeyRange,
    asked: &PreparedQuery,
    clock_ms: u64,
    budget: &mut dyn Budget,
) -> Result<Latest, Fault> {
    let mut found = Ok(Latest::Nothing);
    if range.is_empty() {
        return found;
    }
    source.scan(range, Direction::Descending, &mut |physical_key, value| {
        if !budget.spend() {
            found = Ok(Latest::OverBudget);
            return ControlFlow::Break(());
        }
        match visible_match(physical_key, value, asked, clock_ms) {
            Ok(None) => ControlFlow::Continue(()),
            Ok(Some(event)) => {
                found = Ok(Latest::Found(Box::new(event)));
                ControlFlow::Break(())
            }
            Err(fault) => {
                found = Err(fault);
                ControlFlow::Break(())
            }
        }
    })?;
    found
}

/// The event in a row, if it has not expired and matches.
pub(crate) fn visible_match(
    physical_key: &[u8],
    value: &[u8],
    asked: &PreparedQuery,
    clock_ms: u64,
) -> Result<Option<Event>, Fault> {
    if is_expired(physical_key, value, clock_ms)? {
        return Ok(None);
    }
    let key = tables::parse_event_key(physical_key)?;
    let event = Event::decode(key, Bytes::copy_from_slice(value))?;
    Ok(asked.matches(&event).then_some(event))
}

pub(crate) fn is_expired(physical_key: &[u8], value: &[u8], clock_ms: u64) -> Result<bool, Fault> {
    let expires_at_ms = stored_event::expires_at_ms(physical_key, value)?;
    Ok(is_over(expires_at_ms, clock_ms))
}

pub(super) fn is_over(expires_at_ms: Option<u64>, clock_ms: u64) -> bool {
    expires_at_ms.is_some_and(|expires_at_ms| expires_at_ms <= clock_ms) && !seeded!(ShowsExpired)
}
