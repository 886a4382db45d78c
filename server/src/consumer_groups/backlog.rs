//! How much a group has left to do, and since when.

use std::sync::Arc;

use tidemark_raft::environment::Clock;
use tidemark_state_machine::{
    Boundary, Fault, Group, GroupProgress, consumer_group,
    counters::counters,
    read::{self, Budget, PreparedQuery},
};
use tidemark_storage::{Position, Read};

use super::{
    deliveries::just_after,
    fetch::{FetchRequest, KEYS_MAX, fetch},
};

/// What the state says of a group.
pub(crate) struct Described {
    pub(crate) progress: GroupProgress,
    /// The matching events after the floor that are not settled.
    pub(crate) backlog: u64,
    /// Otherwise `backlog` is an upper bound.
    pub(crate) backlog_is_exact: bool,
    /// How long the oldest event has waited that is not settled, in milliseconds; 0: there is none.
    pub(crate) oldest_unsettled_ms: u64,
}

/// Describes `group`; nothing if this incarnation of it is over. The backlog is counted as far as `budget` allows, and the rest
/// is estimated from above.
pub(crate) fn describe(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    group: &Group,
    clock: &Arc<dyn Clock>,
    budget: &mut dyn Budget,
) -> Result<Option<Described>, Fault> {
    let asked = group.definition.query.clone().map(|query| Arc::new(PreparedQuery::new(query)));
    let mut request = FetchRequest {
        life: group.life.clone(),
        incarnation: boundary.incarnation,
        asked: asked.clone(),
        ordered_by: None,
        after: Some(Position::START),
        wanted: Vec::new(),
        with_retries: false,
        with_losses: false,
    };
    // The first open event says how long the group has waited.
    let found = loop {
        let Some(found) = fetch(source, &request, clock)? else { return Ok(None) };
        if !found.open.is_empty() || !found.more || !(0..KEYS_MAX).all(|_| budget.spend()) {
            break found;
        }
        request.after = Some(found.cursor);
    };
    let (mut backlog, mut uncounted) = (found.open.len() as u64, None);
    if found.more {
        let further;
        (further, uncounted) = count_open(source, boundary, group, (found.cursor, asked.as_deref()), budget)?;
        backlog += further;
    }
    if let Some(next) = uncounted {
        backlog = upper_bound(source, boundary, backlog, next)?;
    }
    let retry = match found.progress.retries {
        0 => None,
        _ => consumer_group::retries(source, &group.life)?.first().map(|retry| retry.position),
    };
    let first = found.open.first().copied().or((backlog > 0).then_some(found.cursor));
    let oldest = [first, retry].into_iter().flatten().min();
    let now_ms = clock.wall_ms().max(read::clock_ms(source)?);
    let since_ms = oldest.map(|position| read::happened_at_ms(source, boundary, position)).transpose()?;
    let oldest_unsettled_ms = since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms).max(1));
    Ok(Some(Described {
        progress: found.progress,
        backlog,
        backlog_is_exact: uncounted.is_none(),
        oldest_unsettled_ms,
    }))
}

/// What a backlog can be at most, of which `counted` events are before `next`.
pub(crate) fn upper_bound(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    counted: u64,
    next: Position,
) -> Result<u64, Fault> {
    let last = read::last(source, boundary)?.map_or(0, |last| last.prepare_position);
    let ids = u64::try_from(last.saturating_sub(next.prepare_position)).unwrap_or(0) + 1;
    Ok(counters(source, boundary.hash())?.events.min(counted + ids).max(counted))
}

/// Counts the matches after `cursor` between the settled ranges; also gives where the budget ended that.
fn count_open(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    group: &Group,
    (mut cursor, asked): (Position, Option<&PreparedQuery>),
    budget: &mut dyn Budget,
) -> Result<(u64, Option<Position>), Fault> {
    let mut count = 0;
    while budget.spend() {
        let from = just_after(cursor);
        let range = consumer_group::settled(source, &group.life, from, 1)?.ranges.first().copied();
        let (open, next) = read::count_events(
            source,
            boundary,
            (Some(from), range.map(|range| range.after)),
            asked,
            budget,
        )?;
        count += open;
        match range {
            Some(range) if next.is_none() => cursor = range.to,
            _ => return Ok((count, next)),
        }
    }
    Ok((count, Some(just_after(cursor))))
}
