//! Finds what keeps the events of a boundary from being removed.

use tidemark_storage::{
    Direction, EventId, KeyRange, Position, Read,
    tables::{self, ConditionalKey, GroupPlace},
};

use crate::{
    boundary::Boundary,
    consumer_group::{self, GROUPS_MAX},
    fault::Fault,
    index::search::LAST,
    positions::{self, PositionReader},
    scan::{first_key, first_rows},
    seeded,
};

/// Keeps all events after its position.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Hold {
    /// The cut does not pass it.
    pub position: Position,
    /// Who needs the events.
    pub kind: HoldKind,
    /// Of the group or subscriber; the handle of a conditional event.
    pub name: String,
}

/// Who needs events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HoldKind {
    /// A group's floor, or an event that it retries.
    Group,
    /// An event that a group has parked.
    Parked,
    /// A subscriber's stored position.
    Subscriber,
    /// The relay's checkpoint.
    Relay,
    /// The `fire_if` of a pending event.
    ConditionalEvent,
}

/// All holds, the earliest first; of pending events only the earliest. `has_relay`: an event relay is configured.
pub fn holds(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    has_relay: bool,
) -> Result<Vec<Hold>, Fault> {
    let mut holds = of_groups(source, boundary)?;
    holds.extend(of_readers(source, boundary, usize::MAX)?);
    holds.extend(pending_holds(source, boundary, LAST, 1)?);
    if has_relay && !holds.iter().any(|hold| hold.kind == HoldKind::Relay) {
        holds.push(Hold { position: Position::START, kind: HoldKind::Relay, name: String::new() });
    }
    holds.sort();
    Ok(holds)
}

/// The earliest hold of each group.
pub(crate) fn of_groups(source: &(impl Read + ?Sized), boundary: &Boundary) -> Result<Vec<Hold>, Fault> {
    let groups = consumer_group::groups(source, boundary.hash(), "", GROUPS_MAX)?.groups;
    let mut holds = Vec::new();
    for life in groups.into_iter().filter(|group| !group.is_deleted).map(|group| group.life) {
        let progress = consumer_group::progress(source, &life)?;
        let (floor, retries, parked) = progress
            .map_or((Position::START, 0, 0), |progress| (progress.floor, progress.retries, progress.parked));
        let mut earliest = (floor, HoldKind::Group);
        for (count, place, kind) in
            [(retries, GroupPlace::Retry, HoldKind::Group), (parked, GroupPlace::Parked, HoldKind::Parked)]
        {
            if count > 0
                && !seeded!(RemovesParked)
                && let Some(first) =
                    first_key(source, &tables::group_places_range(life.boundary, place, life.epoch))?
            {
                earliest = earliest.min((tables::parse_group_place(&first)?.just_before(), kind));
            }
        }
        holds.push(Hold { position: earliest.0, kind: earliest.1, name: life.name });
    }
    Ok(holds)
}

/// The holds among the first `count_max` stored positions.
pub(crate) fn of_readers(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    count_max: usize,
) -> Result<Vec<Hold>, Fault> {
    let stored = positions::first_committed(source, boundary.hash(), count_max)?;
    let holds = stored.into_iter().filter_map(|(reader, stored)| {
        let (kind, name) = match reader {
            // One that is before the cut cannot resume anyway.
            PositionReader::Subscriber(name) if !boundary.has_gap_after(stored.position) => {
                (HoldKind::Subscriber, name)
            }
            PositionReader::Relay => (HoldKind::Relay, String::new()),
            PositionReader::Subscriber(_) | PositionReader::Source(_) => return None,
        };
        (!seeded!(TrimsPastHold)).then_some(Hold { position: stored.position, kind, name })
    });
    Ok(holds.collect())
}

/// The `count_max` earliest holds of pending events from the cut on, and before `before`.
pub(crate) fn pending_holds(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    before: Position,
    count_max: usize,
) -> Result<Vec<Hold>, Fault> {
    let key = |position| {
        tables::hold_key(&ConditionalKey { boundary: boundary.hash(), handle: EventId::ZERO }, position)
    };
    let range = KeyRange::new(key(boundary.removed_to.max(Position::START)), key(before));
    let rows = first_rows(source, &range, Direction::Ascending, (count_max, usize::MAX))?;
    let holds = rows.iter().filter(|_| !seeded!(TrimsPastHold)).map(|(row, _)| {
        let (position, handle) = tables::parse_hold_key(row)?;
        Ok(Hold { position, kind: HoldKind::ConditionalEvent, name: handle.to_string() })
    });
    holds.collect()
}
