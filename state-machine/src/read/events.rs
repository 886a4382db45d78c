//! Pages of visible events, with or without a query.

use std::ops::ControlFlow;

use bytes::Bytes;
use tidemark_storage::{BoundaryHash, Direction, EventKey, KeyRange, Position, Read, key, tables};

use crate::{
    boundary::Boundary,
    fault::Fault,
    index::plan::Planner,
    read::{
        Budget, PreparedQuery, clock_ms,
        indexed::{Found, IndexedSearch},
        last_event_id, latest,
    },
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
    let clock_ms = clock_ms(source)?;
    let clock_bucket = boundary.clock_bucket(clock_ms);
    let frontier = Position::new(clock_bucket, last_event_id(source)?);
    let mut page = PageBuilder::new(request, asked, budget, (clock_ms, frontier));
    if let Some(asked) = asked
        && let Some(search) = IndexedSearch::open(
            source,
            &Planner::load(source, boundary)?,
            boundary,
            asked,
            clock_ms,
            (request.from, request.direction),
            page.budget,
        )?
    {
        page.fill(search)?;
        return Ok(page.page);
    }
    let shown = if seeded!(ShowsAhead) { boundary.clock_bucket(clock_ms + 1_000) } else { clock_bucket };
    let range = visible_range(boundary.hash(), request, key::due_upper(boundary.hash(), shown));
    page.scan(source, &range)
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
    PageBuilder::new(&request, None, budget, (clock_ms, frontier)).scan(source, &range)
}

/// The rows of the boundary that are not in a future bucket, from the page's first position on.
fn visible_range(boundary: BoundaryHash, request: &PageRequest, due_upper: Bytes) -> KeyRange {
    let lower = key::boundary_lower(boundary);
    let upper = match request.until {
        Some(until) => key::position_upper(boundary, until).min(due_upper.clone()),
        None => due_upper.clone(),
    };
    match (request.direction, request.from) {
        (Direction::Ascending, None) => KeyRange::new(lower, upper),
        (Direction::Descending, None) => KeyRange::new(lower, due_upper),
        (Direction::Ascending, Some(from)) => KeyRange::new(key::position_lower(boundary, from), upper),
        (Direction::Descending, Some(from)) => {
            KeyRange::new(lower, key::position_upper(boundary, from).min(due_upper))
        }
    }
}

struct PageBuilder<'a> {
    page: Page,
    request: &'a PageRequest,
    asked: Option<&'a PreparedQuery>,
    budget: &'a mut dyn Budget,
    clock_ms: u64,
    bytes: usize,
    is_first_row: bool,
}

impl<'a> PageBuilder<'a> {
    fn new(
        request: &'a PageRequest,
        asked: Option<&'a PreparedQuery>,
        budget: &'a mut dyn Budget,
        (clock_ms, frontier): (u64, Position),
    ) -> Self {
        let page = Page { events: Vec::new(), next: None, frontier };
        Self { page, request, asked, budget, clock_ms, bytes: 0, is_first_row: true }
    }

    /// Takes what the rows of `range` hold, one after another.
    fn scan(mut self, source: &(impl Read + ?Sized), range: &KeyRange) -> Result<Page, Fault> {
        let mut fault = None;
        if !range.is_empty() {
            source.scan(range, self.request.direction, &mut |key, value| {
                self.visit(key, value).unwrap_or_else(|error| {
                    fault = Some(error);
                    ControlFlow::Break(())
                })
            })?;
        }
        fault.map_or(Ok(self.page), Err)
    }

    fn visit(&mut self, physical_key: &[u8], value: &[u8]) -> Result<ControlFlow<()>, Fault> {
        let key = tables::parse_event_key(physical_key)?;
        if !self.budget.spend() && !self.is_first_row {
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
        if !self.has_room_for(&value) {
            return Ok(self.end_before(key));
        }
        self.bytes += value.len();
        self.page.events.push((key, value));
        Ok(ControlFlow::Continue(()))
    }

    /// Takes what a search through indexes finds.
    fn fill<R: Read + ?Sized>(&mut self, mut search: IndexedSearch<'_, R>) -> Result<(), Fault> {
        loop {
            match search.next(self.budget)? {
                Found::End => return Ok(()),
                Found::OverBudget(at) => {
                    self.page.next = Some(at);
                    return Ok(());
                }
                Found::Event(key, ..) if self.request.until.is_some_and(|until| key.position() > until) => {
                    return Ok(());
                }
                Found::Event(key, value, _) => {
                    if !self.has_room_for(&value) {
                        let _ = self.end_before(key);
                        return Ok(());
                    }
                    self.bytes += value.len();
                    self.page.events.push((key, value));
                }
            }
        }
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
