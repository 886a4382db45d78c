//! Reads of consumer groups: what people ask for, and what a leader needs to go on with deliveries.

use std::ops::ControlFlow;

use tidemark_storage::{
    BoundaryHash, KeyRange, Position, Read,
    tables::{self, GroupPlace},
};

use super::{
    GroupLife,
    rows::{Group, GroupProgress, Parked, Retry, SettledRange, places_from, visit},
};
use crate::{fault::Fault, seeded};

/// The group of this name; also one whose rows are being removed.
pub fn group(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    name: &str,
) -> Result<Option<Group>, Fault> {
    let physical = tables::group_key(boundary, name);
    source.get(&physical)?.map(|row| Group::decode(&physical, &row)).transpose()
}

/// Some of the groups of a boundary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupPage {
    /// The groups, ascending by name.
    pub groups: Vec<Group>,
    /// The name that the next page begins with; `None` if there is none.
    pub next: Option<String>,
}

/// At most `count_max` groups of `boundary`, those included whose rows are being removed, from the name `from` on.
pub fn groups(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    from: &str,
    count_max: usize,
) -> Result<GroupPage, Fault> {
    let range = KeyRange {
        lower: Some(tables::group_key(boundary, from)),
        upper: tables::groups_range(boundary).upper,
    };
    let (groups, next) = page(source, &range, Group::decode, count_max)?;
    Ok(GroupPage { groups, next: next.map(|group| group.life.name) })
}

/// How far a group has come; nothing if this life of it is over.
pub fn progress(source: &(impl Read + ?Sized), group: &GroupLife) -> Result<Option<GroupProgress>, Fault> {
    let physical = tables::group_progress_key(group.boundary, group.epoch);
    source.get(&physical)?.map(|row| GroupProgress::decode(&physical, &row)).transpose()
}

/// Some of the settled ranges of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettledPage {
    /// The ranges above the floor, ascending; they do not overlap.
    pub ranges: Vec<SettledRange>,
    /// Where the next page begins; `None` if there is none.
    pub next: Option<Position>,
}

/// At most `count_max` settled ranges of a group, from the one on that holds `from` or lies after it.
pub fn settled(
    source: &(impl Read + ?Sized),
    group: &GroupLife,
    from: Position,
    count_max: usize,
) -> Result<SettledPage, Fault> {
    let range = places_from(group.boundary, GroupPlace::Settled, group.epoch, from);
    let (ranges, next) = page(source, &range, SettledRange::decode, count_max)?;
    Ok(SettledPage { ranges, next: next.map(|range| range.to) })
}

/// All events of a group that wait for another delivery, in the order of positions: at most twice `max_in_flight`.
pub fn retries(source: &(impl Read + ?Sized), group: &GroupLife) -> Result<Vec<Retry>, Fault> {
    let range = tables::group_places_range(group.boundary, GroupPlace::Retry, group.epoch);
    Ok(page(source, &range, Retry::decode, usize::MAX)?.0)
}

/// Those of [`retries`] whose time has come at `now_ms`.
pub fn retries_due(
    source: &(impl Read + ?Sized),
    group: &GroupLife,
    now_ms: u64,
) -> Result<Vec<Retry>, Fault> {
    let mut due = retries(source, group)?;
    due.retain(|retry| retry.not_before_ms <= now_ms);
    Ok(due)
}

/// Some of the parked events of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParkedPage {
    /// The events, in the order of positions.
    pub parked: Vec<Parked>,
    /// Where the next page begins; `None` if there is none.
    pub next: Option<Position>,
}

/// At most `count_max` parked events of a group, from `from` on.
pub fn parked(
    source: &(impl Read + ?Sized),
    group: &GroupLife,
    from: Position,
    count_max: usize,
) -> Result<ParkedPage, Fault> {
    let range = places_from(group.boundary, GroupPlace::Parked, group.epoch, from);
    let (parked, next) = page(source, &range, Parked::decode, count_max)?;
    Ok(ParkedPage { parked, next: next.map(|parked| parked.position) })
}

/// Why a group is not done with an event that it has delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unfinished {
    /// The event is parked.
    Parked,
    /// It waits for another delivery.
    Retrying,
}

/// What a group keeps about the event at `position`; nothing if the event neither is parked nor waits.
pub fn unfinished(
    source: &(impl Read + ?Sized),
    group: &GroupLife,
    position: Position,
) -> Result<Option<Unfinished>, Fault> {
    let row = |place| source.get(&tables::group_place_key(group.boundary, place, group.epoch, position));
    if row(GroupPlace::Parked)?.is_some() && !seeded!(LateAckConfirmed) {
        return Ok(Some(Unfinished::Parked));
    }
    Ok(row(GroupPlace::Retry)?.map(|_| Unfinished::Retrying))
}

/// At most `count_max` rows, and the one after them.
pub(super) fn page<T>(
    source: &(impl Read + ?Sized),
    range: &KeyRange,
    decode: impl Fn(&[u8], &[u8]) -> Result<T, Fault>,
    count_max: usize,
) -> Result<(Vec<T>, Option<T>), Fault> {
    let (mut rows, mut next) = (Vec::new(), None);
    visit(source, range, decode, |row| {
        if rows.len() < count_max {
            rows.push(row);
            return ControlFlow::Continue(());
        }
        next = Some(row);
        ControlFlow::Break(())
    })?;
    Ok((rows, next))
}
