//! Chooses the events that an erasure reads if indexes serve its query.

use std::collections::BTreeSet;

use tidemark_storage::{Direction, EventId, KeyRange, Position, Snapshot, key};

use super::{MATCHES_MAX, PlanError};
use crate::{
    boundary::Boundary,
    counters::counters,
    index::{
        plan::Planner,
        search::{Proposed, Search, step},
    },
    query::Query,
    read::Budget,
};

/// A lookup costs about as much as scanning this many events.
const LOOKUP_COST: u64 = 8;

/// So few lookups are cheap in any boundary.
const LOOKUPS_MIN: u64 = 1_000;

/// In the order of positions. Together they have all matches, also the expired ones.
pub(super) struct IndexedEvents {
    /// Retention removes these events and their entries in its own steps.
    pub(super) before_cut: KeyRange,
    pub(super) proposed: BTreeSet<Position>,
    /// The scheduled events, and all that were saved after the erasure's time. The plan needs the first such save, match or not.
    pub(super) recent: KeyRange,
}

/// Nothing if a query needs a scan, or a scan is quicker.
pub(super) fn find<'q>(
    view: &dyn Snapshot,
    boundary: &Boundary,
    queries: impl Iterator<Item = &'q Query>,
    until_ms: u64,
    budget: &mut dyn Budget,
) -> Result<Option<IndexedEvents>, PlanError> {
    let (hash, planner) = (boundary.hash(), Planner::load(view, boundary)?);
    let cut = boundary.removed_to.max(Position::START);
    let recent = Position::new(boundary.clock_bucket(until_ms), EventId::ZERO);
    let (Some(first), Some(last)) = (step(cut, Direction::Ascending), step(recent, Direction::Descending))
    else {
        return Ok(None);
    };
    let plans: Option<Vec<_>> = queries.flat_map(|query| planner.plan(query)).collect();
    let Some(plans) = plans.filter(|plans| !plans.is_empty() && first <= last) else { return Ok(None) };
    let Some(mut search) = Search::open(view, plans, Direction::Ascending, budget)? else { return Ok(None) };
    let lookups_max =
        (counters(view, hash)?.events / LOOKUP_COST).clamp(LOOKUPS_MIN, LOOKUP_COST * MATCHES_MAX);
    let (mut proposed, mut from) = (BTreeSet::new(), Some(first));
    while let Some(next) = from.filter(|from| *from <= last) {
        from = match search.seek(next, &(first..=last), budget)? {
            Proposed::At(_) if proposed.len() as u64 >= lookups_max => return Ok(None),
            Proposed::At(position) => {
                proposed.insert(position);
                step(position, Direction::Ascending)
            }
            Proposed::End => None,
            Proposed::OverBudget(_) => return Err(PlanError::Cancelled),
        };
    }
    Ok(Some(IndexedEvents {
        before_cut: KeyRange::new(key::boundary_lower(hash), key::position_upper(hash, cut)),
        proposed,
        recent: KeyRange::new(key::position_lower(hash, recent), key::boundary_upper(hash)),
    }))
}
