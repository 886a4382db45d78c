//! Events found through indexes: an entry proposes, and the evaluator decides unless the list is exact.

use std::ops::RangeInclusive;

use bytes::Bytes;
use tidemark_storage::{Direction, EventId, EventKey, Position, Read, tables};

use super::{Budget, Latest, PreparedQuery, latest};
use crate::{
    boundary::Boundary,
    cross_check,
    fault::Fault,
    index::{
        plan::{CriterionPlan, Planner},
        search::{LAST, Proposed, Search, step},
    },
    stored_event::Event,
};

/// A search for the events of a boundary that match a query.
pub(super) struct IndexedSearch<'s, R: Read + ?Sized> {
    source: &'s R,
    boundary: &'s Boundary,
    asked: &'s PreparedQuery,
    clock_ms: u64,
    direction: Direction,
    search: Search<'s, R>,
    /// Matches outside of these are not looked for.
    positions: RangeInclusive<Position>,
    next: Option<Position>,
    /// The first event is looked at whatever the budget says.
    is_first: bool,
    /// All tags lead to the entries, so nearly every event that is proposed matches.
    is_by_all_tags: bool,
    /// Every event that is proposed matches.
    is_exact: bool,
}

/// What is found next.
pub(super) enum Found {
    Event(EventKey, Bytes),
    End,
    /// The budget ended the search; it goes on at this position.
    OverBudget(Position),
}

impl<'s, R: Read + ?Sized> IndexedSearch<'s, R> {
    /// A search of `positions`; nothing if a scan answers sooner, or there is no other way.
    pub(super) fn open(
        source: &'s R,
        planner: &Planner,
        boundary: &'s Boundary,
        asked: &'s PreparedQuery,
        clock_ms: u64,
        (positions, direction): (RangeInclusive<Position>, Direction),
        budget: &mut dyn Budget,
    ) -> Result<Option<Self>, Fault> {
        let plans: Option<Vec<_>> = planner.plan(asked.query()).into_iter().collect();
        let Some(plans) = plans else { return Ok(None) };
        let is_by_all_tags =
            plans.iter().map(CriterionPlan::tag_count).sum::<usize>() >= asked.query().tags().count();
        let is_exact = boundary.allows_shortcuts()
            && plans.iter().zip(&asked.query().criteria).all(|(plan, criterion)| plan.is_exact(criterion));
        let Some(search) = Search::open(source, plans, direction, budget)? else { return Ok(None) };
        let newest = Position::new(boundary.clock_bucket(clock_ms), EventId::MAX);
        let (first, last) = asked.positions(source, boundary)?;
        let positions = first.max(*positions.start())..=last.min(newest).min(*positions.end());
        let next = Some(match direction {
            Direction::Ascending => *positions.start(),
            Direction::Descending => *positions.end(),
        });
        Ok(Some(Self {
            source,
            boundary,
            asked,
            clock_ms,
            direction,
            search,
            positions,
            next,
            is_first: true,
            is_by_all_tags,
            is_exact,
        }))
    }

    /// The next visible match, in the direction of the search.
    pub(super) fn next(&mut self, budget: &mut dyn Budget) -> Result<Found, Fault> {
        loop {
            let Some(from) = self.next.filter(|from| self.positions.contains(from)) else {
                return Ok(Found::End);
            };
            let position = match self.search.seek(from, &self.positions, budget)? {
                Proposed::At(position) => position,
                Proposed::End => return Ok(Found::End),
                Proposed::OverBudget(at) => return Ok(Found::OverBudget(at)),
            };
            if !budget.spend() && !self.is_first {
                return Ok(Found::OverBudget(position));
            }
            self.is_first = false;
            self.next = step(position, self.direction);
            let key = EventKey::at(self.boundary.hash(), position);
            let physical_key = tables::event_key(&key);
            let Some(value) = self.source.get(&physical_key)? else { continue };
            if !latest::is_expired(&physical_key, &value, self.clock_ms)? && self.matches(key, &value)? {
                return Ok(Found::Event(key, value));
            }
        }
    }

    fn matches(&self, key: EventKey, value: &Bytes) -> Result<bool, Fault> {
        if self.is_exact && !cross_check::is_enabled() {
            return Ok(true);
        }
        let event = Event::decode(key, value.clone())?;
        let matches =
            if self.is_by_all_tags { self.asked.confirms(&event) } else { self.asked.matches(&event) };
        assert!(matches || !self.is_exact, "an exact list names an event that does not match");
        Ok(matches)
    }
}

/// The latest match after `after`; nothing if a scan has to tell.
pub(super) fn latest_match(
    source: &(impl Read + ?Sized),
    planner: &Planner,
    boundary: &Boundary,
    asked: &PreparedQuery,
    after: Position,
    clock_ms: u64,
    budget: &mut dyn Budget,
) -> Result<Option<Latest>, Fault> {
    let Some(first) = step(after.max(Position::START), Direction::Ascending) else {
        return Ok(Some(Latest::Nothing));
    };
    let searched = (first..=LAST, Direction::Descending);
    let Some(mut search) = IndexedSearch::open(source, planner, boundary, asked, clock_ms, searched, budget)?
    else {
        return Ok(None);
    };
    Ok(Some(match search.next(budget)? {
        Found::Event(key, value) => Latest::Found(Box::new(Event::decode(key, value)?)),
        Found::End => Latest::Nothing,
        Found::OverBudget(_) => Latest::OverBudget,
    }))
}
