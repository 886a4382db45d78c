//! Positions that indexes propose for a query, in the order of positions and in either direction.

use std::ops::{ControlFlow, RangeInclusive};

use bytes::Bytes;
use tidemark_storage::{Direction, ListRange, Position, Read};

use super::{
    entry::{self, Named},
    held,
    plan::{CriterionPlan, INTERSECTED_MAX, Lists, PLACES_MAX, Ranges},
};
use crate::{fault::Fault, read::Budget};

/// A range with more entries is not used: a scan finds a match faster than they can be sorted.
const RANGE_ENTRIES_MAX: usize = 10_000;

/// Entries that are read at a time: a few at first, because the first one is often enough.
const READ_AHEAD: [usize; 2] = [4, 128];

/// What is read at first where no other index skips entries. An ascending search mostly wants a whole context, and a descending one
/// its latest event.
const READ_ALONE_ASCENDING: usize = 32;
const READ_ALONE_DESCENDING: usize = 1;

/// Bytes of the copies of events that one search keeps ahead, in all of its lists. Events beyond that are looked up.
const COPIES_BYTES_MAX: usize = 4 << 20;

/// After all events.
pub(crate) const LAST: Position = Position { commit_position: i64::MAX, prepare_position: i64::MAX };

/// What a search proposes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Proposed {
    At(Position),
    /// Nothing more.
    End,
    /// The budget ended the search. What is left begins at this position, or after it.
    OverBudget(Position),
}

/// The union of what is proposed for each criterion.
pub(crate) struct Search<'s, R: Read + ?Sized> {
    source: &'s R,
    direction: Direction,
    criteria: Vec<Criterion>,
}

/// What is proposed for one criterion.
struct Criterion {
    cursors: Vec<Cursor>,
    /// Proposed, and not yet passed.
    next: Option<Position>,
    at_end: bool,
}

impl<'s, R: Read + ?Sized> Search<'s, R> {
    /// A search over the whole of `plans`, none of which needs a scan; nothing if a range is too large to be sorted.
    pub(crate) fn open(
        source: &'s R,
        plans: Vec<CriterionPlan>,
        direction: Direction,
        budget: &mut dyn Budget,
    ) -> Result<Option<Self>, Fault> {
        let mut criteria = Vec::with_capacity(plans.len());
        let copies_bytes_max = COPIES_BYTES_MAX / plans.iter().map(list_count).sum::<usize>().max(1);
        for plan in plans {
            let cursors = match plan {
                CriterionPlan::Intersect(lists) => {
                    let first_count = match (&lists[..], direction) {
                        ([_], Direction::Descending) => READ_ALONE_DESCENDING,
                        ([only], Direction::Ascending) if only.beginnings.len() <= 2 => READ_ALONE_ASCENDING,
                        _ => READ_AHEAD[0],
                    };
                    lists
                        .into_iter()
                        .map(|lists| Cursor::of_lists(lists, first_count, copies_bytes_max))
                        .collect()
                }
                CriterionPlan::Ranges(ranges) => match sorted(source, &ranges, budget)? {
                    Some(positions) => vec![Cursor::Sorted(positions)],
                    None => return Ok(None),
                },
            };
            criteria.push(Criterion { cursors, next: None, at_end: false });
        }
        Ok(Some(Self { source, direction, criteria }))
    }

    /// The first position at `from` or after it, in the direction of the search, unless it is beyond `within`.
    ///
    /// Also over its budget a search gets further than `from`, unless that is what it proposes: so pages advance.
    pub(crate) fn seek(
        &mut self,
        from: Position,
        within: &RangeInclusive<Position>,
        budget: &mut dyn Budget,
    ) -> Result<Proposed, Fault> {
        let direction = self.direction;
        let mut first: Option<(Position, Reached)> = None;
        for criterion in self.criteria.iter_mut().filter(|criterion| !criterion.at_end) {
            let known = criterion.next.filter(|next| !is_before(*next, from, direction));
            let found = match known {
                Some(next) => Proposed::At(next),
                None => {
                    let mut budget = AtLeast { keys: KEYS_AT_LEAST, budget };
                    intersect(self.source, &mut criterion.cursors, (from, within), direction, &mut budget)?
                }
            };
            let (position, reached) = match found {
                Proposed::At(position) => {
                    criterion.next = Some(position);
                    (position, Reached::Proposal)
                }
                Proposed::OverBudget(position) => (position, Reached::EndOfBudget),
                Proposed::End => {
                    criterion.at_end = true;
                    continue;
                }
            };
            if first.is_none_or(|(first, _)| is_before(position, first, direction)) {
                first = Some((position, reached));
            }
        }
        Ok(match first {
            None => Proposed::End,
            Some((position, Reached::Proposal)) => Proposed::At(position),
            Some((position, Reached::EndOfBudget)) => Proposed::OverBudget(position),
        })
    }

    /// The value of the row of the event at `position`, which was proposed last, if an entry had a copy of it.
    pub(crate) fn copy_of(&self, position: Position) -> Option<&Bytes> {
        let proposing = self.criteria.iter().filter(|criterion| criterion.next == Some(position));
        proposing.flat_map(|criterion| &criterion.cursors).find_map(|cursor| match cursor {
            Cursor::Lists(lists) => lists.iter().find_map(|list| list.copy_of(position)),
            Cursor::Sorted(_) => None,
        })
    }
}

fn list_count(plan: &CriterionPlan) -> usize {
    match plan {
        CriterionPlan::Intersect(lists) => lists.iter().map(|lists| lists.beginnings.len()).sum(),
        CriterionPlan::Ranges(_) => 0,
    }
}

/// What a criterion reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reached {
    Proposal,
    EndOfBudget,
}

/// Enough for every list of one criterion to say where it goes on.
const KEYS_AT_LEAST: usize = READ_AHEAD[0] * (PLACES_MAX + 1) * INTERSECTED_MAX;

/// A budget that allows a few keys in any case.
struct AtLeast<'b> {
    keys: usize,
    budget: &'b mut dyn Budget,
}

impl Budget for AtLeast<'_> {
    fn spend(&mut self) -> bool {
        if self.budget.spend() {
            return true;
        }
        let is_left = self.keys > 0;
        self.keys = self.keys.saturating_sub(1);
        is_left
    }
}

fn is_before(left: Position, right: Position, direction: Direction) -> bool {
    match direction {
        Direction::Ascending => left < right,
        Direction::Descending => left > right,
    }
}

/// The position right after `position`; nothing after the last one.
pub(crate) fn step(position: Position, direction: Direction) -> Option<Position> {
    let Position { commit_position, prepare_position } = position;
    match direction {
        Direction::Ascending => match prepare_position.checked_add(1) {
            Some(prepare_position) => Some(Position { commit_position, prepare_position }),
            None => Some(Position { commit_position: commit_position.checked_add(1)?, prepare_position: 0 }),
        },
        Direction::Descending => match (commit_position, prepare_position) {
            (0, 0) => None,
            (_, 0) => Some(Position { commit_position: commit_position - 1, prepare_position: i64::MAX }),
            _ => Some(Position { commit_position, prepare_position: prepare_position - 1 }),
        },
    }
}

/// The first position at `from` or after it that all cursors have. Each one that lacks it says where it goes on, so
/// whatever lies between is passed by all of them.
fn intersect(
    source: &(impl Read + ?Sized),
    cursors: &mut [Cursor],
    (from, within): (Position, &RangeInclusive<Position>),
    direction: Direction,
    budget: &mut dyn Budget,
) -> Result<Proposed, Fault> {
    let mut wanted = from;
    let mut agreed = 0;
    let count = cursors.len();
    for turn in (0..count).cycle() {
        match cursors[turn].seek(source, wanted, direction, budget)? {
            Proposed::At(position) if !within.contains(&position) => return Ok(Proposed::End),
            Proposed::At(position) if position == wanted && agreed > 0 => agreed += 1,
            Proposed::At(position) => {
                wanted = position;
                agreed = 1;
            }
            Proposed::End => return Ok(Proposed::End),
            Proposed::OverBudget(_) => return Ok(Proposed::OverBudget(wanted)),
        }
        if agreed == count {
            break;
        }
    }
    Ok(Proposed::At(wanted))
}

/// Goes through the positions of one index.
enum Cursor {
    /// Entries of the same values: each list is in order.
    Lists(Vec<List>),
    /// Entries of different values, sorted.
    Sorted(Vec<Position>),
}

/// One list and what was read ahead of it.
#[derive(Default)]
struct List {
    beginning: Vec<u8>,
    /// In the direction of the search.
    ahead: Vec<Position>,
    /// The copies of events that the entries in `ahead` had, each with its place there, in the same order.
    copies: Vec<(usize, Bytes)>,
    copies_bytes: usize,
    copies_bytes_max: usize,
    /// Where in `ahead` the search is.
    at: usize,
    /// Entries that the next read takes.
    count: usize,
    /// No entries follow those in `ahead`.
    at_end: bool,
}

impl Cursor {
    fn of_lists(lists: Lists, count: usize, copies_bytes_max: usize) -> Self {
        let list = |beginning| List { beginning, count, copies_bytes_max, ..List::default() };
        Self::Lists(lists.beginnings.into_iter().map(list).collect())
    }

    fn seek(
        &mut self,
        source: &(impl Read + ?Sized),
        from: Position,
        direction: Direction,
        budget: &mut dyn Budget,
    ) -> Result<Proposed, Fault> {
        match self {
            Self::Lists(lists) => {
                let mut first: Option<Position> = None;
                for list in lists {
                    match list.seek(source, from, direction, budget)? {
                        Proposed::At(position) => {
                            if first.is_none_or(|first| is_before(position, first, direction)) {
                                first = Some(position);
                            }
                        }
                        Proposed::End => {}
                        Proposed::OverBudget(at) => return Ok(Proposed::OverBudget(at)),
                    }
                }
                Ok(first.map_or(Proposed::End, Proposed::At))
            }
            Self::Sorted(positions) => {
                let found = match direction {
                    Direction::Ascending => positions.get(positions.partition_point(|at| *at < from)),
                    Direction::Descending => {
                        positions.partition_point(|at| *at <= from).checked_sub(1).map(|at| &positions[at])
                    }
                };
                Ok(found.map_or(Proposed::End, |position| Proposed::At(*position)))
            }
        }
    }
}

impl List {
    fn seek(
        &mut self,
        source: &(impl Read + ?Sized),
        from: Position,
        direction: Direction,
        budget: &mut dyn Budget,
    ) -> Result<Proposed, Fault> {
        loop {
            while let Some(position) = self.ahead.get(self.at) {
                if !is_before(*position, from, direction) {
                    return Ok(Proposed::At(*position));
                }
                self.at += 1;
            }
            if self.at_end {
                return Ok(Proposed::End);
            }
            if !self.read_ahead(source, from, direction, budget)? {
                return Ok(Proposed::OverBudget(from));
            }
        }
    }

    /// The copy of the event at which the search is, if that is `position`.
    fn copy_of(&self, position: Position) -> Option<&Bytes> {
        let found = self.copies.binary_search_by_key(&self.at, |(at, _)| *at).ok()?;
        (self.ahead[self.at] == position).then(|| &self.copies[found].1)
    }

    /// Reads the next entries from `from` on; `false` if the budget did not allow it.
    fn read_ahead(
        &mut self,
        source: &(impl Read + ?Sized),
        from: Position,
        direction: Direction,
        budget: &mut dyn Budget,
    ) -> Result<bool, Fault> {
        let count = std::mem::replace(&mut self.count, READ_AHEAD[1]);
        // Then no row around `from` can name anything that the rows read so far did not.
        let goes_on = self.ahead.last().is_some_and(|last| Some(*last) == step(from, Direction::Ascending));
        self.ahead.clear();
        self.copies.clear();
        self.copies_bytes = 0;
        self.at = 0;
        let (mut ends, mut within, mut fault) = (true, true, None);
        if direction == Direction::Descending && !goes_on {
            self.read_around(source, from)?;
        }
        let range = match direction {
            Direction::Ascending => self.range(from, LAST),
            Direction::Descending => self.range(Position::START, from),
        };
        source.scan_list(&range, direction, &mut |physical_key, value| {
            if self.ahead.len() >= count {
                ends = false;
                return ControlFlow::Break(());
            }
            if !budget.spend() {
                (ends, within) = (false, false);
                return ControlFlow::Break(());
            }
            match self.take(physical_key, value, from, direction) {
                // A step backwards costs as much as a search, so none is made to see whether the list ends.
                Ok(()) if direction == Direction::Descending && self.ahead.len() >= count => {
                    ends = false;
                    ControlFlow::Break(())
                }
                Ok(()) => ControlFlow::Continue(()),
                Err(error) => {
                    fault = Some(error);
                    ControlFlow::Break(())
                }
            }
        })?;
        if let Some(fault) = fault {
            return Err(fault);
        }
        self.at_end = ends;
        Ok(within || !self.ahead.is_empty())
    }

    /// The rows whose last events are from `first` to `last`.
    fn range(&self, first: Position, last: Position) -> ListRange {
        ListRange { first: entry::key(&self.beginning, first), last: entry::key(&self.beginning, last) }
    }

    /// Adds what a row names at `from` or after it.
    fn take(
        &mut self,
        physical_key: &[u8],
        value: &[u8],
        from: Position,
        direction: Direction,
    ) -> Result<(), Fault> {
        let before = self.ahead.len();
        for position in Named::of(physical_key, value) {
            let position = position?;
            if !is_before(position, from, direction) {
                self.ahead.push(position);
            }
        }
        if direction == Direction::Ascending {
            self.ahead[before..].reverse();
        }
        if let Some(copy) = held::copy_in(value)
            && self.ahead.len() > before
            && self.copies_bytes + copy.len() <= self.copies_bytes_max
        {
            self.copies_bytes += copy.len();
            self.copies.push((before, Bytes::copy_from_slice(copy)));
        }
        Ok(())
    }

    /// Adds what the row around `from` names at `from` or before it: its last event is after `from`, in the same
    /// bucket.
    fn read_around(&mut self, source: &(impl Read + ?Sized), from: Position) -> Result<(), Fault> {
        let last = Position { prepare_position: i64::MAX, ..from };
        let Some(following) = step(from, Direction::Ascending).filter(|following| *following <= last) else {
            return Ok(());
        };
        let mut taken = Ok(());
        source.scan_list(
            &self.range(following, last),
            Direction::Ascending,
            &mut |physical_key, value| {
                taken = self.take(physical_key, value, from, Direction::Descending);
                ControlFlow::Break(())
            },
        )?;
        taken
    }
}

/// The positions in all of `ranges`, ascending; nothing if they are too many.
fn sorted(
    source: &(impl Read + ?Sized),
    ranges: &Ranges,
    budget: &mut dyn Budget,
) -> Result<Option<Vec<Position>>, Fault> {
    let mut positions = Vec::new();
    let (mut too_many, mut fault) = (false, None);
    for range in ranges.ranges.iter().filter(|range| !range.is_empty()) {
        source.scan(range, Direction::Ascending, &mut |physical_key, value| {
            if positions.len() >= RANGE_ENTRIES_MAX || !budget.spend() {
                too_many = true;
                return ControlFlow::Break(());
            }
            for position in Named::of(physical_key, value) {
                match position {
                    Ok(position) => positions.push(position),
                    Err(error) => fault = Some(error),
                }
            }
            if fault.is_none() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        if let Some(fault) = fault {
            return Err(fault);
        }
        if too_many {
            return Ok(None);
        }
    }
    positions.sort_unstable();
    positions.dedup();
    Ok(Some(positions))
}
