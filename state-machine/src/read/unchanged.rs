//! A shortcut of the history check for its usual result: nothing has matched since the observed position.
//!
//! A search for the latest match plans the query and seeks backwards. Here one forward seek shows that a list of an index
//! has no later entry. Anything else is left to the search.

use std::ops::ControlFlow;

use bytes::Bytes;
use tidemark_storage::{Direction, EventId, EventKey, ListRange, Position, Read, tables};

use super::{Budget, PreparedQuery, latest};
use crate::{
    boundary::Boundary,
    fault::Fault,
    index::{entry, held, plan::Planner, search::step},
    seeded,
    stored_event::{self, Event},
};

/// The position of an event, and when it expires.
pub(super) type Match = (Position, Option<u64>);

/// The latest match after `after`, if it is the one at `observed`, or if there is none and `observed` is not after `after`.
/// `None`: a search has to tell.
pub(super) fn latest_match(
    source: &(impl Read + ?Sized),
    planner: &Planner,
    boundary: &Boundary,
    asked: &PreparedQuery,
    (after, observed): (Position, Position),
    clock_ms: u64,
    budget: &mut dyn Budget,
) -> Result<Option<Option<Match>>, Fault> {
    let last = Position::new(boundary.clock_bucket(clock_ms), EventId::MAX);
    let first = if observed > after {
        Some(observed)
    } else {
        step(after.max(Position::START).max(boundary.removed_to), Direction::Ascending)
    };
    let Some(first) =
        first.filter(|first| (Position::START..=last).contains(first) && boundary.allows_shortcuts())
    else {
        return Ok(None);
    };
    let mut is_proven = false;
    let mut copy = None;
    for criterion in &asked.query().criteria {
        let Some(lists) = planner.covering_lists(criterion) else { return Ok(None) };
        for (list, is_exact) in lists.take(if seeded!(FirstListOnly) { 1 } else { usize::MAX }) {
            // The key of a row names the last of its events, which share a bucket.
            let rows = ListRange { first: entry::key(&list, first), last: entry::key(&list, last) };
            let mut has_later = false;
            source.scan_list(&rows, Direction::Ascending, &mut |key, value| {
                if observed > after && key == rows.first {
                    is_proven |= is_exact;
                    copy = held::copy_in(value).map(Bytes::copy_from_slice);
                    return ControlFlow::Continue(());
                }
                has_later = true;
                ControlFlow::Break(())
            })?;
            if has_later {
                return Ok(None);
            }
        }
    }
    if observed <= after {
        return Ok(Some(None));
    }
    if !budget.spend() {
        return Ok(None);
    }
    let key = EventKey::at(boundary.hash(), observed);
    let physical = tables::event_key(&key);
    let row = if copy.is_some() { copy } else { source.get(&physical)? };
    let Some(value) = row else { return Ok(None) };
    let expires_at_ms = stored_event::expires_at_ms(&physical, &value)?;
    let is_match = !latest::is_over(expires_at_ms, clock_ms)
        && (is_proven || asked.confirms(&Event::decode(key, value)?));
    Ok((is_match || seeded!(ObservedUnverified)).then_some(Some((key.position(), expires_at_ms))))
}
