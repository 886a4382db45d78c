//! Events found through indexes: an entry proposes, and the evaluator decides unless the list is exact.

use std::ops::{
    ControlFlow::{self, Break, Continue},
    RangeInclusive,
};

use bytes::Bytes;
use tidemark_storage::{BoundaryHash, Direction, EventId, EventKey, KeyRange, Position, Read, key, tables};

use super::{Budget, Latest, PreparedQuery, latest};
use crate::{
    boundary::Boundary,
    cross_check,
    fault::Fault,
    index::{
        plan::{CriterionPlan, Planner},
        search::{LAST, Proposed, Search, step},
    },
    seeded,
    stored_event::Event,
};

/// A cursor is quicker than lookups for events whose ids are at most this far apart.
const NEIGHBOUR_IDS_MAX: u64 = 3;

/// Opening a cursor costs about as much as this many lookups.
const CURSOR_COST: usize = 4;

/// A cursor ends at a larger row that it does not need.
const SKIPPED_BYTES_MAX: usize = 4 << 10;

/// Events that are looked up at once while the disk is slow.
const OVERLAPPED_MAX: usize = 16;

type Take<'t> = &'t mut dyn FnMut(EventKey, Bytes) -> ControlFlow<()>;

/// The next proposal, or the end of the search with the position at which it can go on.
type Next = ControlFlow<Option<Position>, Position>;

/// A search for the events of a boundary that match a query.
pub(super) struct IndexedSearch<'s, R: Read + ?Sized> {
    source: &'s R,
    hash: BoundaryHash,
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
    /// So many neighbours in a row open a cursor. More after each cursor that did not pay.
    neighbours_min: usize,
    /// Matches that the caller is expected to look at yet. No more events than that are looked up ahead.
    wanted: usize,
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
            hash: boundary.hash(),
            asked,
            clock_ms,
            direction,
            search,
            positions,
            next,
            is_first: true,
            is_by_all_tags,
            is_exact,
            neighbours_min: 2,
            wanted: 1,
        }))
    }

    /// Says that the caller looks at up to `matches`, and not only at the first one.
    pub(super) fn wanting(self, matches: usize) -> Self {
        Self { wanted: matches, ..self }
    }

    /// Gives `take` the visible matches in the direction of the search. Returns the position of the match at which `take` broke, or
    /// at which the budget ended.
    pub(super) fn run(&mut self, budget: &mut dyn Budget, take: Take<'_>) -> Result<Option<Position>, Fault> {
        let (mut next, mut neighbours) = (self.propose(budget)?, 0);
        loop {
            let position = match next {
                Continue(position) => position,
                Break(end) => return Ok(end),
            };
            if let Some(copy) = self.search.copy_of(position).cloned() {
                assert!(
                    !cross_check::is_enabled() || self.get(position)?.as_ref() == Some(&copy),
                    "the copy in an index differs from its event"
                );
                (next, neighbours) = (self.offer(position, Some(copy), budget, take)?, 0);
            } else if neighbours >= self.neighbours_min {
                (next, neighbours) = (self.follow_neighbours(position, budget, take)?, 0);
            } else {
                let last;
                (last, next) = if self.wanted > 1 && self.source.waits_for_disk() {
                    self.overlap_lookups(position, budget, take)?
                } else {
                    (position, self.offer(position, self.get(position)?, budget, take)?)
                };
                neighbours = if is_neighbour(last, next) { neighbours + 1 } else { 0 };
            }
        }
    }

    /// Looks up the event at `first` and the next proposed ones at once, up to one that is cheaper to get: a neighbour, or a copy.
    /// Gives the last position that was looked up, and what follows it. The proposals spend the budget in their usual order, so
    /// pages end where they would with single lookups.
    fn overlap_lookups(
        &mut self,
        first: Position,
        budget: &mut dyn Budget,
        take: Take<'_>,
    ) -> Result<(Position, Next), Fault> {
        let mut positions = vec![first];
        let mut last = first;
        let mut next = self.propose(budget)?;
        while let Continue(position) = next
            && positions.len() < self.wanted.min(OVERLAPPED_MAX)
            && !is_neighbour(last, next)
            && self.search.copy_of(position).is_none()
        {
            positions.push(position);
            last = position;
            next = self.propose(budget)?;
        }
        let key_at = |position: &Position| tables::event_key(&EventKey::at(self.hash, *position));
        let rows = self.source.get_many(&Vec::from_iter(positions.iter().map(key_at)))?;
        for (position, row) in positions.into_iter().zip(rows) {
            if self.give(position, row, take)?.is_break() {
                return Ok((position, Break(Some(position))));
            }
        }
        Ok((last, next))
    }

    /// Reads the events from `first` on with one cursor, while the proposals lie close together. The few rows between them spend no
    /// budget, so pages end where they would with lookups.
    fn follow_neighbours(
        &mut self,
        first: Position,
        budget: &mut dyn Budget,
        take: Take<'_>,
    ) -> Result<Next, Fault> {
        let (source, hash) = (self.source, self.hash);
        let (lowest, highest) = match self.direction {
            Direction::Ascending => (first, *self.positions.end()),
            Direction::Descending => (*self.positions.start(), first),
        };
        let range = KeyRange::new(key::position_lower(hash, lowest), key::position_upper(hash, highest));
        let (mut next, mut skipped, mut taken, direction) = (Continue(first), 0, 0, self.direction);
        let mut goes_on = |physical_key: &[u8], value: &[u8]| {
            let (Continue(wanted), row) = (next, tables::parse_event_key(physical_key)?) else {
                return Ok(false);
            };
            if row.position() != wanted && !seeded!(CursorTakesAnyRow) {
                // The wanted event may be gone, or scheduled ones may lie before it.
                skipped += 1;
                return Ok(skipped < NEIGHBOUR_IDS_MAX && value.len() <= SKIPPED_BYTES_MAX);
            }
            let value = Some(Bytes::copy_from_slice(value));
            assert!(
                !cross_check::is_enabled() || value == self.get(wanted)?,
                "the cursor differs from a lookup"
            );
            (next, skipped, taken) = (self.offer(wanted, value, budget, take)?, 0, taken + 1);
            Ok::<_, Fault>(is_neighbour(wanted, next))
        };
        let mut last = Ok(true);
        source.scan(&range, direction, &mut |physical_key, value| {
            last = goes_on(physical_key, value);
            if matches!(last, Ok(true)) { Continue(()) } else { Break(()) }
        })?;
        if taken < CURSOR_COST {
            self.neighbours_min *= 2;
        }
        last.map(|_| next)
    }

    fn get(&self, position: Position) -> Result<Option<Bytes>, Fault> {
        Ok(self.source.get(&tables::event_key(&EventKey::at(self.hash, position)))?)
    }

    /// Gives `take` the proposed event if it is a visible match, and proposes the next one.
    fn offer(
        &mut self,
        position: Position,
        row: Option<Bytes>,
        budget: &mut dyn Budget,
        take: Take<'_>,
    ) -> Result<Next, Fault> {
        match self.give(position, row, take)? {
            Break(()) => Ok(Break(Some(position))),
            Continue(()) => self.propose(budget),
        }
    }

    /// Gives `take` the proposed event if it is a visible match.
    fn give(
        &mut self,
        position: Position,
        row: Option<Bytes>,
        take: Take<'_>,
    ) -> Result<ControlFlow<()>, Fault> {
        let key = EventKey::at(self.hash, position);
        if let Some(value) = row
            && !latest::is_expired(&tables::event_key(&key), &value, self.clock_ms)?
            && self.matches(key, &value)?
        {
            self.wanted = self.wanted.saturating_sub(1);
            return Ok(take(key, value));
        }
        Ok(Continue(()))
    }

    fn propose(&mut self, budget: &mut dyn Budget) -> Result<Next, Fault> {
        let Some(from) = self.next.filter(|from| self.positions.contains(from)) else {
            return Ok(Break(None));
        };
        Ok(match self.search.seek(from, &self.positions, budget)? {
            Proposed::At(position) if budget.spend() || self.is_first => {
                (self.is_first, self.next) = (false, step(position, self.direction));
                Continue(position)
            }
            Proposed::At(position) | Proposed::OverBudget(position) => Break(Some(position)),
            Proposed::End => Break(None),
        })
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
    let mut found = None;
    let end = search.run(budget, &mut |key, value| {
        found = Some((key, value));
        Break(())
    })?;
    Ok(Some(match (found, end) {
        (Some((key, value)), _) => Latest::Found(Box::new(Event::decode(key, value)?)),
        (None, None) => Latest::Nothing,
        (None, Some(_)) => Latest::OverBudget,
    }))
}

fn is_neighbour(position: Position, next: Next) -> bool {
    matches!(next, Continue(next) if next.prepare_position.abs_diff(position.prepare_position) <= NEIGHBOUR_IDS_MAX)
}
