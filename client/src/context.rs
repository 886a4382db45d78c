//! The events that one attempt at a decision has read.

use tidemark_proto::v1;

/// The events that a decision is based on, as they were read for one attempt, all as of one position.
#[derive(Debug, Clone, PartialEq)]
pub struct Context {
    attempt: u32,
    found: Vec<Found>,
    /// For each event, in log order, the index of its facts and its index among their events.
    in_order: Vec<(usize, usize)>,
}

/// The result of reading one of the facts.
#[derive(Debug, Clone, PartialEq)]
pub struct Found {
    events: Vec<v1::Event>,
    /// For each criterion the index among the events, if it has a match; empty if all events were read.
    latest: Vec<Option<usize>>,
    position: v1::Position,
}

impl Context {
    pub(crate) fn new(attempt: u32, found: Vec<Found>) -> Self {
        let indexes = found
            .iter()
            .enumerate()
            .flat_map(|(facts, found)| (0..found.events.len()).map(move |event| (facts, event)));
        let mut in_order = Vec::from_iter(indexes);
        let position =
            |(facts, event): (usize, usize)| found[facts].events[event].position.as_ref().map(order);
        in_order.sort_by_key(|index| position(*index));
        in_order.dedup_by_key(|index| position(*index));
        Self { attempt, found, in_order }
    }

    pub(crate) fn positions(&self) -> impl Iterator<Item = v1::Position> {
        self.found.iter().map(|found| found.position)
    }

    pub(crate) fn into_events(self) -> impl Iterator<Item = Vec<v1::Event>> {
        self.found.into_iter().map(|found| found.events)
    }

    /// 1 for the first attempt, and one more after each conflict.
    pub fn attempt(&self) -> u32 {
        self.attempt
    }

    /// The events of all facts, each once and in log order.
    pub fn events(&self) -> impl Iterator<Item = &v1::Event> {
        self.in_order.iter().map(|(facts, event)| &self.found[*facts].events[*event])
    }

    /// Nothing matches any of the facts.
    pub fn is_empty(&self) -> bool {
        self.events().next().is_none()
    }

    /// The result for each of the facts, in the order in which they were added.
    pub fn found(&self) -> &[Found] {
        &self.found
    }
}

impl Found {
    pub(crate) fn all(events: Vec<v1::Event>, position: v1::Position) -> Self {
        Self { events, latest: Vec::new(), position }
    }

    pub(crate) fn latest_of_each(latest: Vec<Option<v1::Event>>, position: v1::Position) -> Self {
        let mut events = Vec::new();
        let latest = latest
            .into_iter()
            .map(|event| {
                events.push(event?);
                Some(events.len() - 1)
            })
            .collect();
        Self { events, latest, position }
    }

    /// All matching events in ascending order. For [`Facts::latest`](crate::Facts::latest): the latest match of each
    /// criterion that has one, in the order of the criteria.
    pub fn events(&self) -> &[v1::Event] {
        &self.events
    }

    /// The latest match of a criterion, by its index in the query, if the facts are
    /// [`Facts::latest`](crate::Facts::latest). Absent if nothing matches.
    pub fn latest(&self, criterion: usize) -> Option<&v1::Event> {
        self.latest.get(criterion).copied().flatten().and_then(|index| self.events.get(index))
    }

    /// The position that the save observes; [`NOTHING`](crate::NOTHING) if nothing matches.
    pub fn position(&self) -> v1::Position {
        self.position
    }
}

/// The `from_position` of a read that continues after `position`.
pub(crate) fn following(position: v1::Position) -> Option<v1::Position> {
    let prepare_position = position.prepare_position.saturating_add(1);
    (order(&position) > (0, 0)).then_some(v1::Position { prepare_position, ..position })
}

/// Positions compare pairwise.
pub(crate) fn order(position: &v1::Position) -> (i64, i64) {
    (position.commit_position, position.prepare_position)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::NOTHING;

    fn event(event_id: &str) -> v1::Event {
        v1::Event { event_id: event_id.to_owned(), ..Default::default() }
    }

    #[test]
    fn the_latest_matches_keep_the_order_of_their_criteria() {
        let found = Found::latest_of_each(vec![None, Some(event("b")), Some(event("a"))], NOTHING);
        assert_eq!(found.events(), [event("b"), event("a")]);
        let latest: Vec<_> = (0..4).map(|criterion| found.latest(criterion)).collect();
        assert_eq!(latest, [None, Some(&event("b")), Some(&event("a")), None]);
    }
}
