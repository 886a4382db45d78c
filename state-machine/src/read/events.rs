//! Pages of visible events, with or without a query.

use std::ops::{ControlFlow, RangeInclusive};

use bytes::Bytes;
use tidemark_storage::{Direction, EventKey, KeyRange, Position, Read, key, tables};

use crate::{
    boundary::Boundary,
    fault::Fault,
    index::{plan::Planner, search::LAST},
    read::{Budget, PreparedQuery, clock_ms, indexed::IndexedSearch, last_event_id, latest},
    seeded,
    stored_event::Event,
};

/// Which events to read, and how many at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageRequest {
    /// The first position of the page, itself included; it need not be an event's. `None` is the oldest event
    /// when ascending, the newest visible one when descending.
    pub from: Option<Position>,
    /// The last position that an ascending page may include; `None`: the newest visible event.
    pub until: Option<Position>,
    /// Ascending is oldest first.
    pub direction: Direction,
    /// At most this many events.
    pub count_max: usize,
    /// At most this many bytes of values, except that one event always fits.
    pub bytes_max: usize,
}

/// Some of the visible events of a boundary, in the direction that was asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// Keys and values; [`crate::Event::decode`] reads them.
    pub events: Vec<(EventKey, Bytes)>,
    /// Where the next page begins, itself included; `None` if nothing more is visible in this view. A page that
    /// ended at its scan limit has a next one even if it holds no event.
    pub next: Option<Position>,
    /// Bucket of the clock and last event id of the view. Whatever becomes visible later sorts after it, so an
    /// ascending reader whose `next` is `None` goes on right after it.
    pub frontier: Position,
}

/// Reads a page of the visible events of `boundary` that match `asked`; without a query, of all of them. One row is
/// looked at whatever the budget says, so that pages advance.
pub fn read_events(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    request: &PageRequest,
    asked: Option<&PreparedQuery>,
    budget: &mut dyn Budget,
) -> Result<Page, Fault> {
    search(source, boundary, request, asked, budget, None)
}

/// Counts what [`read_events`] would read from `from` to `until`, both included, as far as the budget allows. Gives the
/// number, and where the count goes on if it is not complete.
pub fn count_events(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    (from, until): (Option<Position>, Option<Position>),
    asked: Option<&PreparedQuery>,
    budget: &mut dyn Budget,
) -> Result<(u64, Option<Position>), Fault> {
    let request = PageRequest { from, until, direction: Direction::Ascending, count_max: 0, bytes_max: 0 };
    let mut count = 0;
    let next = search(source, boundary, &request, asked, budget, Some(&mut count))?.next;
    Ok((count, next))
}

/// With a `counter`, matches are counted in it instead of being put into the page.
fn search(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    request: &PageRequest,
    asked: Option<&PreparedQuery>,
    budget: &mut dyn Budget,
    counter: Option<&mut u64>,
) -> Result<Page, Fault> {
    let clock_ms = clock_ms(source)?;
    let clock_bucket = boundary.clock_bucket(clock_ms);
    let frontier = Position::new(clock_bucket, last_event_id(source)?);
    let mut page = PageBuilder { counter, ..PageBuilder::new(request, asked, (clock_ms, frontier)) };
    if let Some(asked) = asked
        && let Some(search) = IndexedSearch::open(
            source,
            &*Planner::load(source, boundary)?,
            boundary,
            asked,
            clock_ms,
            (request.positions(), request.direction),
            budget,
        )?
    {
        // The match after a full page says where the next page begins.
        let wanted = if page.counter.is_some() { usize::MAX } else { request.count_max.saturating_add(1) };
        page.page.next = search.wanting(wanted).run(budget, &mut |key, value| page.take(key, value))?;
        return Ok(page.page);
    }
    let shown = if seeded!(ShowsAhead) { boundary.clock_bucket(clock_ms + 1_000) } else { clock_bucket };
    let (hash, wanted) = (boundary.hash(), request.positions());
    let (first, last) =
        asked.map_or(Ok((boundary.removed_to, LAST)), |asked| asked.positions(source, boundary))?;
    let range = KeyRange::new(
        key::position_lower(hash, first.max(*wanted.start())),
        key::position_upper(hash, last.min(*wanted.end())).min(key::due_upper(hash, shown)),
    );
    page.scan(source, &range, budget)
}

/// Reads a page of the events of `boundary` that have not happened yet, the next one first. `from` is where it begins,
/// itself included.
pub fn read_scheduled(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    from: Option<Position>,
    (count_max, bytes_max): (usize, usize),
    budget: &mut dyn Budget,
) -> Result<Page, Fault> {
    let clock_ms = clock_ms(source)?;
    let clock_bucket = boundary.clock_bucket(clock_ms);
    let hash = boundary.hash();
    let begin = key::due_upper(hash, clock_bucket);
    let lower = from.map_or(begin.clone(), |from| key::position_lower(hash, from).max(begin));
    let range = KeyRange::new(lower, key::boundary_upper(hash));
    let request = PageRequest { from, until: None, direction: Direction::Ascending, count_max, bytes_max };
    let frontier = Position::new(clock_bucket, last_event_id(source)?);
    PageBuilder::new(&request, None, (clock_ms, frontier)).scan(source, &range, budget)
}

impl PageRequest {
    /// The positions that the page may include.
    fn positions(&self) -> RangeInclusive<Position> {
        match self.direction {
            Direction::Ascending => self.from.unwrap_or(Position::START)..=self.until.unwrap_or(LAST),
            Direction::Descending => Position::START..=self.from.unwrap_or(LAST),
        }
    }
}

struct PageBuilder<'a> {
    page: Page,
    request: &'a PageRequest,
    asked: Option<&'a PreparedQuery>,
    clock_ms: u64,
    bytes: usize,
    is_first_row: bool,
    counter: Option<&'a mut u64>,
}

impl<'a> PageBuilder<'a> {
    fn new(
        request: &'a PageRequest,
        asked: Option<&'a PreparedQuery>,
        (clock_ms, frontier): (u64, Position),
    ) -> Self {
        let page = Page { events: Vec::new(), next: None, frontier };
        Self { page, request, asked, clock_ms, bytes: 0, is_first_row: true, counter: None }
    }

    /// Takes what the rows of `range` hold, one after another.
    fn scan(
        mut self,
        source: &(impl Read + ?Sized),
        range: &KeyRange,
        budget: &mut dyn Budget,
    ) -> Result<Page, Fault> {
        let mut fault = None;
        if !range.is_empty() {
            source.scan(range, self.request.direction, &mut |key, value| {
                self.visit(key, value, budget).unwrap_or_else(|error| {
                    fault = Some(error);
                    ControlFlow::Break(())
                })
            })?;
        }
        fault.map_or(Ok(self.page), Err)
    }

    fn visit(
        &mut self,
        physical_key: &[u8],
        value: &[u8],
        budget: &mut dyn Budget,
    ) -> Result<ControlFlow<()>, Fault> {
        let key = tables::parse_event_key(physical_key)?;
        if !budget.spend() && !self.is_first_row {
            return Ok(self.end_before(key));
        }
        self.is_first_row = false;
        if latest::is_expired(physical_key, value, self.clock_ms)? {
            return Ok(ControlFlow::Continue(()));
        }
        let value = Bytes::copy_from_slice(value);
        if let Some(asked) = self.asked
            && !asked.matches(&Event::decode(key, value.clone())?)
        {
            return Ok(ControlFlow::Continue(()));
        }
        Ok(self.take(key, value))
    }

    fn take(&mut self, key: EventKey, value: Bytes) -> ControlFlow<()> {
        if let Some(counter) = &mut self.counter {
            **counter += 1;
        } else if self.has_room_for(&value) {
            self.bytes += value.len();
            self.page.events.push((key, value));
        } else {
            return self.end_before(key);
        }
        ControlFlow::Continue(())
    }

    fn has_room_for(&self, value: &[u8]) -> bool {
        let count = self.page.events.len();
        count < self.request.count_max && (count == 0 || self.bytes + value.len() <= self.request.bytes_max)
    }

    fn end_before(&mut self, key: EventKey) -> ControlFlow<()> {
        self.page.next = Some(key.position());
        ControlFlow::Break(())
    }
}
