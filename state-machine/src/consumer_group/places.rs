//! Updates a consumer group's floor, settled ranges, retries and parked events during one command.

use std::ops::ControlFlow;

use bytes::Bytes;
use tidemark_storage::{
    BoundaryHash, EventId, EventKey, Overlay, Position,
    tables::{self, GroupPlace},
};

use super::{
    PARKED_MAX, SETTLED_MAX,
    definition::Ordering,
    ranges::Ranges,
    read::page,
    rows::{Group, GroupProgress, Parked, Retry, SettledRange, places_from},
};
use crate::{fault::Fault, scan::some_keys, seeded};

/// The places of one group over pending writes. [`Self::store`] writes floor and counts.
pub(crate) struct GroupPlaces<'o, 'b> {
    pub(crate) overlay: &'o mut Overlay<'b>,
    boundary: BoundaryHash,
    epoch: EventId,
    pub(crate) progress: GroupProgress,
    ranges: Ranges,
    settled_max: u32,
}

/// The result of joining ranges.
pub(crate) enum Joined {
    /// Everything that was asked for.
    All,
    /// A first part: there were too many ranges for one step.
    Part,
    /// Nothing: there is no room for another range.
    Nothing,
}

impl<'o, 'b> GroupPlaces<'o, 'b> {
    /// Writes the rows of a new group whose deliveries begin after `start`.
    pub(crate) fn begin(overlay: &'o mut Overlay<'b>, group: &Group, start: Position) {
        group.store(overlay);
        let progress = GroupProgress {
            floor: start,
            settled: 0,
            retries: 0,
            parked: 0,
            lost_to: None,
            held_until_ms: 0,
        };
        let (boundary, epoch) = (group.life.boundary, group.life.epoch);
        Self {
            overlay,
            boundary,
            epoch,
            progress,
            ranges: Ranges::new(boundary, epoch),
            settled_max: SETTLED_MAX,
        }
        .store();
    }

    pub(crate) fn load(overlay: &'o mut Overlay<'b>, group: &Group) -> Result<Self, Fault> {
        let physical = tables::group_progress_key(group.life.boundary, group.life.epoch);
        let corrupt = || Fault::CorruptRow { table: "consumer groups", key: physical.to_vec(), source: None };
        let progress = super::progress(overlay, &group.life)?.ok_or_else(corrupt)?;
        let (boundary, epoch) = (group.life.boundary, group.life.epoch);
        Ok(Self {
            overlay,
            boundary,
            epoch,
            progress,
            ranges: Ranges::new(boundary, epoch),
            settled_max: SETTLED_MAX,
        })
    }

    /// In an ordered group each waiting event of a key splits the settled ranges, so only the number of events
    /// bounds them. Commands below feature level 10 keep [`SETTLED_MAX`], because earlier releases apply them too.
    pub(crate) fn allow_gaps(&mut self, ordering: &Ordering) {
        if matches!(ordering, Ordering::ByKey(_)) {
            // A replay splits ranges without checking the limit, and the count must not overflow.
            self.settled_max = u32::MAX / 2;
        }
    }

    pub(crate) fn store(mut self) {
        self.progress.lost_to = self.progress.lost_to.filter(|to| *to > self.progress.floor);
        self.ranges.write(self.overlay);
        self.overlay.put(tables::group_progress_key(self.boundary, self.epoch), self.progress.encode());
    }

    /// Moves the floor back, forgets all places after it, and stores that.
    pub(crate) fn rewind(mut self, floor: Position) -> Result<(), Fault> {
        let GroupProgress { settled, retries, parked, .. } = &mut self.progress;
        for (place, count) in
            [(GroupPlace::Settled, settled), (GroupPlace::Retry, retries), (GroupPlace::Parked, parked)]
        {
            let mut range = places_from(self.boundary, place, self.epoch, floor);
            range.lower = range.lower.as_deref().map(tables::just_after);
            for row in some_keys(self.overlay, &range, usize::MAX)? {
                *count = count.saturating_sub(1);
                self.overlay.delete(row);
            }
        }
        self.progress.floor = floor;
        self.store();
        Ok(())
    }

    /// Forgets the retries up to `to`, moves the floor there or over `room` ranges on the way, and stores that.
    pub(crate) fn skip(mut self, to: Position, mut room: usize) -> Result<(), Fault> {
        let mut range = tables::group_places_range(self.boundary, GroupPlace::Retry, self.epoch);
        range.upper = Some(tables::just_after(&self.key(GroupPlace::Retry, to)));
        for row in some_keys(self.overlay, &range, usize::MAX)? {
            self.progress.retries = self.progress.retries.saturating_sub(1);
            self.overlay.delete(row);
        }
        if to > self.progress.floor {
            self.join(self.progress.floor, to, &mut room)?;
        }
        self.store();
        Ok(())
    }

    /// The value of an event. It is read whole: that costs less than another iterator, and nothing beside its delivery.
    pub(crate) fn event(&self, position: Position) -> Result<Option<Bytes>, Fault> {
        Ok(self.overlay.get(&tables::event_key(&EventKey::at(self.boundary, position)))?)
    }

    /// The retry of the event at `position`.
    pub(crate) fn retry(&self, position: Position) -> Result<Option<Retry>, Fault> {
        if self.progress.retries == 0 {
            return Ok(None);
        }
        let physical = self.key(GroupPlace::Retry, position);
        self.overlay.get(&physical)?.map(|row| Retry::decode(&physical, &row)).transpose()
    }

    /// The first event in `(after, to]` that waits for another delivery.
    pub(crate) fn first_retry(&self, after: Position, to: Position) -> Result<Option<Position>, Fault> {
        let mut range = tables::group_places_range(self.boundary, GroupPlace::Retry, self.epoch);
        range.lower = Some(tables::just_after(&self.key(GroupPlace::Retry, after)));
        let (first, _) = page(&*self.overlay, &range, Retry::decode, 1)?;
        Ok(first.first().map(|retry| retry.position).filter(|position| *position <= to))
    }

    /// Whether floor or ranges say that the event at `position` is settled. A retry says otherwise.
    pub(crate) fn is_settled(&mut self, position: Position) -> Result<bool, Fault> {
        Ok(position <= self.progress.floor || self.ranges.with(self.overlay, position)?.is_some())
    }

    /// Whether the event at `position` can be settled: its range has room.
    pub(crate) fn can_settle(&self, position: Position) -> bool {
        position <= self.progress.floor || self.progress.settled < self.settled_max
    }

    pub(crate) fn can_park(&self, position: Position) -> bool {
        self.can_settle(position) && self.progress.parked < PARKED_MAX
    }

    /// Settles an event that is not settled.
    pub(crate) fn settle(&mut self, position: Position) -> Result<(), Fault> {
        self.remove_retry(position)?;
        if position > self.progress.floor && !seeded!(SettledForgotten) {
            let more = self.ranges.settle(self.overlay, position)?;
            self.progress.settled = self.progress.settled.saturating_add_signed(more);
        }
        Ok(())
    }

    pub(crate) fn put_retry(&mut self, retry: &Retry) -> Result<(), Fault> {
        let physical = self.key(GroupPlace::Retry, retry.position);
        self.progress.retries += u32::from(self.overlay.get(&physical)?.is_none());
        self.overlay.put(physical, retry.encode());
        Ok(())
    }

    pub(crate) fn remove_retry(&mut self, position: Position) -> Result<(), Fault> {
        if self.retry(position)?.is_some() {
            self.progress.retries -= 1;
            self.overlay.delete(self.key(GroupPlace::Retry, position));
        }
        Ok(())
    }

    /// Settles an event that is not settled, and remembers it.
    pub(crate) fn park(&mut self, parked: &Parked) -> Result<(), Fault> {
        self.settle(parked.position)?;
        self.progress.parked += 1;
        self.overlay.put(self.key(GroupPlace::Parked, parked.position), parked.encode());
        Ok(())
    }

    /// The first `count_max` parked events between two positions, both included, and where the next one is.
    pub(crate) fn parked(
        &self,
        first: Position,
        last: Position,
        count_max: usize,
    ) -> Result<(Vec<Position>, Option<Position>), Fault> {
        let mut range = places_from(self.boundary, GroupPlace::Parked, self.epoch, first);
        range.upper = Some(tables::just_after(&self.key(GroupPlace::Parked, last)));
        let position = |physical: &[u8], _: &[u8]| Ok(tables::parse_group_place(physical)?);
        page(&*self.overlay, &range, position, count_max)
    }

    /// Forgets a parked event; it stays settled.
    pub(crate) fn purge(&mut self, position: Position) {
        self.progress.parked -= 1;
        self.overlay.delete(self.key(GroupPlace::Parked, position));
    }

    /// Takes a settled event out of its range.
    pub(crate) fn unsettle(&mut self, position: Position) -> Result<(), Fault> {
        let Some(range) = self.ranges.with(self.overlay, position)? else { return Ok(()) };
        self.remove_range(range);
        let parts =
            [SettledRange { to: position.just_before(), ..range }, SettledRange { after: position, ..range }];
        parts.into_iter().filter(|part| part.after < part.to).for_each(|part| self.put_range(part));
        Ok(())
    }

    /// Marks `(after, to]` as settled; `after` is not below the floor. It merges with all ranges that it touches,
    /// or the floor moves. Each merged range uses up one of `room`.
    pub(crate) fn join(&mut self, after: Position, to: Position, room: &mut usize) -> Result<Joined, Fault> {
        self.ranges.write(self.overlay);
        let range = places_from(self.boundary, GroupPlace::Settled, self.epoch, after);
        let mut touched = Vec::new();
        super::rows::visit(&*self.overlay, &range, SettledRange::decode, |range| {
            if range.after > to || touched.len() >= *room {
                return ControlFlow::Break(());
            }
            touched.push(range);
            ControlFlow::Continue(())
        })?;
        let is_part = touched.len() == *room && touched.last().is_none_or(|last| last.to < to);
        *room -= touched.len();
        let mut joined = SettledRange { after, to };
        if let (Some(first), Some(last)) = (touched.first(), touched.last()) {
            joined.after = after.min(first.after);
            joined.to = if is_part { last.to } else { to.max(last.to) };
        } else if is_part {
            return Ok(Joined::Part);
        } else if after > self.progress.floor && self.progress.settled >= self.settled_max {
            return Ok(Joined::Nothing);
        }
        touched.into_iter().for_each(|range| self.remove_range(range));
        if joined.after <= self.progress.floor {
            self.progress.floor = joined.to;
        } else {
            self.put_range(joined);
        }
        Ok(if is_part { Joined::Part } else { Joined::All })
    }

    fn put_range(&mut self, range: SettledRange) {
        self.progress.settled += 1;
        self.ranges.put(range);
    }

    fn remove_range(&mut self, range: SettledRange) {
        self.progress.settled -= 1;
        self.ranges.remove(range);
    }

    fn key(&self, place: GroupPlace, position: Position) -> Bytes {
        tables::group_place_key(self.boundary, place, self.epoch, position)
    }
}
