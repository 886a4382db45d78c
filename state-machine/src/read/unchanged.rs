//! A shortcut of the history check for its usual result: nothing has matched since the observed position.
//!
//! A search for the latest match plans the query and seeks backwards. Here one forward seek shows that a list of an index
//! has no later entry. Anything else is left to the search.

use std::ops::ControlFlow;

use tidemark_storage::{Direction, EventId, EventKey, ListRange, Position, Read, tables};

use super::{Budget, Latest, PreparedQuery, latest};
use crate::{
    boundary::Boundary,
    fault::Fault,
    index::{entry, plan::Planner, search::step},
    seeded,
    stored_event::Event,
};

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
) -> Result<Option<Latest>, Fault> {
    let last = Position::new(boundary.clock_bucket(clock_ms), EventId::MAX);
    let first = step(after.max(observed).max(Position::START), Direction::Ascending);
    let Some(first) = first.filter(|first| *first <= last && boundary.allows_shortcuts()) else {
        return Ok(None);
    };
    for criterion in &asked.query().criteria {
        let Some(lists) = planner.covering_lists(criterion) else { return Ok(None) };
        for list in lists.take(if seeded!(FirstListOnly) { 1 } else { usize::MAX }) {
            // The key of a row names the last of its events, which share a bucket.
            let later = ListRange { first: entry::key(&list, first), last: entry::key(&list, last) };
            let mut has_later = false;
            source.scan_list(&later, Direction::Ascending, &mut |_, _| {
                has_later = true;
                ControlFlow::Break(())
            })?;
            if has_later {
                return Ok(None);
            }
        }
    }
    if observed <= after {
        return Ok(Some(Latest::Nothing));
    }
    if !budget.spend() {
        return Ok(None);
    }
    let key = EventKey::at(boundary.hash(), observed);
    let Some(value) = source.get(&tables::event_key(&key))? else { return Ok(None) };
    let event = Event::decode(key, value)?;
    let is_match = !latest::is_over(event.stored.expires_at_ms, clock_ms) && asked.confirms(&event);
    Ok((is_match || seeded!(ObservedUnverified)).then(|| Latest::Found(Box::new(event))))
}
