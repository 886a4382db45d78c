//! Counts the events that subscribers and relays have yet to get.

use std::{sync::Arc, time::Duration};

use tidemark_raft::environment::Clock;
use tidemark_state_machine::{
    BoundaryState, Fault, PositionReader, positions,
    read::{self, PageRequest, PreparedQuery},
};
use tidemark_storage::{BoundaryHash, Direction, Position, Snapshot, contract::Db};

use crate::{
    consumer_groups::{just_after, upper_bound},
    scan_budget::ScanBudget,
};

/// After this time a list only estimates, because another member may be waiting for it.
const LIST_TIME: Duration = Duration::from_millis(300);
const COUNT_MS: u64 = 100;
const COUNT_KEYS: u64 = 100_000;

#[derive(Clone, Copy, Default)]
pub(super) struct Lag {
    pub(super) events: u64,
    /// Of the oldest one.
    pub(super) age_ms: u64,
    /// Otherwise `events` is an upper bound.
    pub(super) is_exact: bool,
}

/// Counts for one list, in one view.
pub(super) struct Lags {
    pub(super) snapshot: Arc<dyn Snapshot>,
    clock: Arc<dyn Clock>,
    count_until: Duration,
}

impl Lags {
    pub(super) fn new(db: &dyn Db, clock: &Arc<dyn Clock>) -> Result<Self, Fault> {
        Ok(Self {
            snapshot: db.snapshot()?,
            clock: Arc::clone(clock),
            count_until: clock.monotonic() + LIST_TIME,
        })
    }

    /// The position that the subscriber has stored.
    pub(super) fn committed(&self, boundary: &str, subscriber: &str) -> Result<Option<Position>, Fault> {
        let reader = PositionReader::Subscriber(subscriber.to_owned());
        let committed = positions::committed(&*self.snapshot, BoundaryHash::of(boundary), &reader)?;
        Ok(committed.map(|committed| committed.position))
    }

    pub(super) fn after(
        &self,
        boundary: &str,
        position: Option<Position>,
        asked: Option<&PreparedQuery>,
    ) -> Result<Lag, Fault> {
        let source = &*self.snapshot;
        let boundary =
            read::boundary_by_name(source, boundary)?.filter(|found| found.state == BoundaryState::Active);
        let Some((boundary, position)) = boundary.zip(position) else { return Ok(Lag::default()) };
        let keys = if self.clock.monotonic() < self.count_until { COUNT_KEYS } else { 1 };
        let mut budget = ScanBudget::new(Arc::clone(&self.clock), keys, COUNT_MS);
        let from = Some(just_after(position.max(Position::START)));
        let request =
            PageRequest { from, until: None, direction: Direction::Ascending, count_max: 1, bytes_max: 0 };
        let page = read::read_events(source, &boundary, &request, asked, &mut budget)?;
        let Some(oldest) = page.events.first().map(|(key, _)| key.position()).or(page.next) else {
            return Ok(Lag { is_exact: true, ..Lag::default() });
        };
        let (counted, next) =
            read::count_events(source, &boundary, (Some(oldest), None), asked, &mut budget)?;
        let events = next.map_or(Ok(counted), |next| upper_bound(source, &boundary, counted, next))?;
        // The replicated clock stands still while nothing is written.
        let now_ms = self.clock.wall_ms().max(read::clock_ms(source)?);
        let since_ms = read::happened_at_ms(source, &boundary, oldest)?;
        let age_ms = if events == 0 { 0 } else { now_ms.saturating_sub(since_ms).max(1) };
        Ok(Lag { events, age_ms, is_exact: next.is_none() })
    }
}
