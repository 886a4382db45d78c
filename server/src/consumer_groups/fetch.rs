//! One bounded fetch for a group, from one snapshot: whether the group still exists, the open events after a cursor,
//! and the bodies of the events to deliver.

mod order;

use std::{collections::BTreeMap, sync::Arc};

use prost::Message;
use tidemark_proto::v1;
use tidemark_raft::environment::Clock;
use tidemark_state_machine::{
    Boundary, BoundaryState, Event, Fault, Group, GroupLife, GroupProgress,
    consumer_group::{self, Retry},
    read::{self, AwaitedValues, Budget, PageRequest, PreparedQuery},
};
use tidemark_storage::{Direction, EventId, Position, Read};

pub(super) use self::order::Order;
use super::deliveries::{Key, just_after};
use crate::{convert::event, scan_budget::ScanBudget};

/// Events that one fetch finds.
pub(super) const CANDIDATES_MAX: usize = 64;

/// Keys that one fetch reads while it searches.
pub(super) const KEYS_MAX: u64 = 256;

/// Time that one fetch may take to search, in milliseconds.
const SCAN_MS_MAX: u64 = 5;

/// Bytes of events that one fetch returns, unless one event has more.
const BYTES_MAX: usize = 256 << 10;

/// Settled ranges that one fetch passes.
const RANGES_MAX: usize = 256;

/// What to look for.
pub(super) struct FetchRequest {
    pub(super) life: GroupLife,
    /// The incarnation of the group's boundary.
    pub(super) incarnation: EventId,
    pub(super) asked: Option<Arc<PreparedQuery>>,
    /// The field that orders the group.
    pub(super) ordered_by: Option<Arc<Order>>,
    /// The fetch searches for open events after this position and after the floor; none: it does not search.
    pub(super) after: Option<Position>,
    /// Events that are to be delivered.
    pub(super) wanted: Vec<Position>,
    /// All events that wait by the state are asked for.
    pub(super) with_retries: bool,
    /// It is asked whether the group has lost sight of an unsettled event.
    pub(super) with_losses: bool,
}

/// An event that can be sent, and what its value orders it by.
pub(super) struct Body {
    pub(super) event: v1::Event,
    pub(super) key: Option<Key>,
    pub(super) expires_at_ms: Option<u64>,
}

/// What was found.
pub(super) struct FetchResult {
    pub(super) progress: GroupProgress,
    /// Events by their positions; nothing for one that was wanted and is there no more.
    pub(super) bodies: BTreeMap<Position, Option<Body>>,
    /// Those of them that are open after the cursor.
    pub(super) open: Vec<Position>,
    /// Everything up to here was looked at.
    pub(super) cursor: Position,
    /// Where settled ranges end that were passed.
    pub(super) passed: Vec<Position>,
    /// Whether there may be more.
    pub(super) more: bool,
    pub(super) retries: Option<Vec<Retry>>,
    pub(super) may_have_lost: bool,
    /// What to wait for after a search that reached the end, if not for every event.
    pub(super) awaited: Option<AwaitedValues>,
}

/// Looks at `source`; nothing if this incarnation of the group is over.
pub(super) fn fetch(
    source: &(impl Read + ?Sized),
    request: &FetchRequest,
    clock: &Arc<dyn Clock>,
) -> Result<Option<FetchResult>, Fault> {
    let Some((boundary, group, progress)) = living(source, &request.life, request.incarnation)? else {
        return Ok(None);
    };
    request.ordered_by.iter().try_for_each(|order| order.follow_renames(source, &boundary))?;
    // The group's previous dispatcher may have moved the floor since this search was planned. No range says any more
    // that what lies below it is settled.
    let after = request.after.map(|after| after.max(progress.floor));
    let mut found = FetchResult {
        progress,
        bodies: BTreeMap::new(),
        open: Vec::new(),
        cursor: after.unwrap_or(Position::START),
        passed: Vec::new(),
        more: false,
        retries: None,
        may_have_lost: request.with_losses
            && consumer_group::may_have_lost(source, &boundary, group, &progress)?,
        awaited: None,
    };
    if request.with_retries {
        found.retries = Some(consumer_group::retries(source, &request.life)?);
    }
    let mut bytes = 0;
    for position in &request.wanted {
        if bytes >= BYTES_MAX {
            break;
        }
        let body = body_at(source, &boundary, *position, request.ordered_by.as_deref())?;
        bytes += body.as_ref().map_or(0, |body| body.event.encoded_len());
        found.bodies.insert(*position, body);
    }
    if after.is_some() && bytes < BYTES_MAX {
        let mut budget = ScanBudget::new(Arc::clone(clock), KEYS_MAX, SCAN_MS_MAX);
        search(source, &boundary, request, BYTES_MAX - bytes, &mut budget, &mut found)?;
        if let Some(asked) = request.asked.as_ref().filter(|_| !found.more) {
            found.awaited = AwaitedValues::of(source, &boundary, asked.query())?;
        }
    } else {
        found.more = after.is_some();
    }
    Ok(Some(found))
}

/// The group with its boundary and progress, unless its incarnation is over.
pub(super) fn living(
    source: &(impl Read + ?Sized),
    life: &GroupLife,
    incarnation: EventId,
) -> Result<Option<(Boundary, Group, GroupProgress)>, Fault> {
    let boundary = read::boundary(source, life.boundary)?;
    let Some(boundary) =
        boundary.filter(|known| known.state == BoundaryState::Active && known.incarnation == incarnation)
    else {
        return Ok(None);
    };
    let group = consumer_group::group(source, life.boundary, &life.name)?;
    let Some(group) = group.filter(|known| known.life == *life && !known.is_deleted) else {
        return Ok(None);
    };
    Ok(consumer_group::progress(source, life)?.map(|progress| (boundary, group, progress)))
}

/// Looks for open events between the settled ranges after the cursor.
fn search(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    request: &FetchRequest,
    bytes_max: usize,
    budget: &mut dyn Budget,
    found: &mut FetchResult,
) -> Result<(), Fault> {
    let mut bytes = 0;
    for _ in 0..RANGES_MAX {
        let range = consumer_group::settled(source, &request.life, just_after(found.cursor), 1)?
            .ranges
            .first()
            .copied();
        if let Some(range) = range.filter(|range| range.after <= found.cursor) {
            found.cursor = range.to;
            found.passed.push(range.to);
            continue;
        }
        let page = PageRequest {
            from: Some(just_after(found.cursor)),
            until: range.map(|range| range.after),
            direction: Direction::Ascending,
            count_max: CANDIDATES_MAX - found.open.len(),
            bytes_max: bytes_max.saturating_sub(bytes),
        };
        let page = read::read_events(source, boundary, &page, request.asked.as_deref(), budget)?;
        for (key, value) in page.events {
            bytes += value.len();
            let event = Event::decode(key, value)?;
            let position = event.position();
            found.open.push(position);
            found.bodies.insert(position, Some(to_body(event, request.ordered_by.as_deref())?));
        }
        if let Some(next) = page.next {
            found.cursor = found.cursor.max(next.just_before());
            found.more = true;
            return Ok(());
        }
        let Some(range) = range else {
            found.cursor = found.cursor.max(page.frontier);
            return Ok(());
        };
        found.cursor = found.cursor.max(range.after);
        if found.open.len() >= CANDIDATES_MAX || bytes >= bytes_max {
            break;
        }
    }
    found.more = true;
    Ok(())
}

fn body_at(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    position: Position,
    ordered_by: Option<&Order>,
) -> Result<Option<Body>, Fault> {
    let only = PageRequest {
        from: Some(position),
        until: Some(position),
        direction: Direction::Ascending,
        count_max: 1,
        bytes_max: BYTES_MAX,
    };
    let page = read::read_events(source, boundary, &only, None, &mut OneEvent)?;
    let event = page.events.into_iter().next();
    event.map(|(key, value)| to_body(Event::decode(key, value)?, ordered_by)).transpose()
}

/// The range of a point read has one key.
struct OneEvent;

impl Budget for OneEvent {
    fn spend(&mut self) -> bool {
        true
    }
}

fn to_body(event: Event, ordered_by: Option<&Order>) -> Result<Body, Fault> {
    let key = ordered_by.and_then(|order| order.key_of(&event));
    Ok(Body { expires_at_ms: event.stored.expires_at_ms, event: event::to_message(event)?, key })
}

/// The event at `position` as clients see it; nothing if it has expired.
pub(crate) fn event_at(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    position: Position,
) -> Result<Option<v1::Event>, Fault> {
    Ok(body_at(source, boundary, position, None)?.map(|body| body.event))
}

#[cfg(test)]
mod tests;
