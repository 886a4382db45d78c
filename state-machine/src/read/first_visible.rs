//! Caches the first visible position of each boundary, as reads discover it.
//!
//! Expired and removed events stay invisible, and every event that becomes visible sorts after the frontier of all
//! earlier views. So a range that one reader found empty is not read again. That matters because a removed row
//! costs an engine as much time as a live one, until it is compacted away.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;
use tidemark_storage::{BoundaryHash, Direction, EventId, Position, Read};

use super::{Budget, Page, PageRequest, PreparedQuery, applied, clock_ms, end, head, read_events};
use crate::{boundary::Boundary, fault::Fault};

/// At most this many boundaries are remembered; beyond it the cache is cleared.
const REMEMBERED_BOUNDARIES_MAX: usize = 16_384;

/// What the readers of one database share.
#[derive(Debug, Default)]
pub struct FirstVisiblePositions {
    /// By boundary and incarnation.
    known: Mutex<BTreeMap<(BoundaryHash, EventId), Beginning>>,
}

/// No event before `position` is visible in the view that this was found in, nor in any later one.
#[derive(Clone, Debug)]
struct Beginning {
    position: Position,
    clock_ms: u64,
    applied: Option<Bytes>,
}

impl FirstVisiblePositions {
    /// As [`read_events`], without passing again what is gone.
    pub fn read_events(
        &self,
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
        request: &PageRequest,
        asked: Option<&PreparedQuery>,
        budget: &mut dyn Budget,
    ) -> Result<Page, Fault> {
        if request.direction == Direction::Descending {
            return read_events(source, boundary, request, asked, budget);
        }
        let beginning = self.of(source, boundary)?;
        if request.from.is_some_and(|from| from > beginning) {
            return read_events(source, boundary, request, asked, budget);
        }
        let request = PageRequest { from: Some(beginning), ..*request };
        let page = read_events(source, boundary, &request, asked, budget)?;
        // What does not match is not gone.
        if asked.is_none() {
            let first = page.events.first().map(|(key, _)| key.position()).or(page.next);
            let first = first.or(request.until.is_none().then_some(page.frontier));
            self.learn(source, boundary, beginning, first)?;
        }
        Ok(page)
    }

    /// Positions of the first and of the last event of `boundary` that has happened; nothing if there is none. Events that
    /// have expired may count until they are removed.
    pub fn ends(
        &self,
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
    ) -> Result<Option<(Position, Position)>, Fault> {
        let beginning = self.of(source, boundary)?;
        let first = end(source, boundary, beginning, Direction::Ascending)?;
        let Some(first) = first else {
            self.learn(source, boundary, beginning, Some(head(source, boundary)?))?;
            return Ok(None);
        };
        self.learn(source, boundary, beginning, Some(first))?;
        Ok(end(source, boundary, first, Direction::Descending)?.map(|last| (first, last)))
    }

    /// Where the visible events of `boundary` begin at the earliest.
    pub fn of(&self, source: &(impl Read + ?Sized), boundary: &Boundary) -> Result<Position, Fault> {
        let life = (boundary.hash(), boundary.incarnation);
        let Some(known) = self.known.lock().get(&life).cloned() else { return Ok(Position::START) };
        // Snapshots may be older than what others have read since.
        let is_later = known.clock_ms < clock_ms(source)? || known.applied == applied(source)?;
        Ok(if is_later { known.position } else { Position::START })
    }

    fn learn(
        &self,
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
        before: Position,
        found: Option<Position>,
    ) -> Result<(), Fault> {
        let Some(position) = found.filter(|found| *found > before) else { return Ok(()) };
        let beginning = Beginning { position, clock_ms: clock_ms(source)?, applied: applied(source)? };
        let life = (boundary.hash(), boundary.incarnation);
        let mut known = self.known.lock();
        if known.len() >= REMEMBERED_BOUNDARIES_MAX && !known.contains_key(&life) {
            known.clear();
        }
        let entry = known.entry(life).or_insert_with(|| beginning.clone());
        if entry.position < position {
            *entry = beginning;
        }
        Ok(())
    }
}
