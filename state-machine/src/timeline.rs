//! Which positions belong to a history that a restore has lost (ADR 046).
//!
//! **Invariant**: no position of this cluster's own history has an id strictly inside a skipped range. The ends of a range are valid,
//! because a head has the last id, whether or not an event has it.

use prost::Message;
use tidemark_proto::record::{Ancestor, ImportedHistory, TimelineRow};
use tidemark_storage::{EventId, EventKey, Position, Read, contract::Batch, metadata, tables};

use crate::{
    boundary::Boundary, catalog::archive, command::IMPORTED_ID_MAX, fault::Fault, read, state::State,
};

/// A restored cluster skips this many event ids, which the old one may have assigned: at a million per second, those of 19 hours.
pub const SKIPPED_EVENT_IDS: u64 = 1 << 36;

/// No range of an ancestor is shorter. So while the last id has advanced by less, there is no new one.
pub const SKIPPED_EVENT_IDS_MIN: u64 = 1 << 20;

/// More than any cluster assigns.
const EVENT_IDS_PER_MS: u64 = 1 << 10;

/// The breaks in the history of a cluster and of its imported boundaries.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Timeline(TimelineRow);

impl Timeline {
    /// It is empty if nothing was restored or imported.
    pub fn read(source: &(impl Read + ?Sized)) -> Result<Self, Fault> {
        let key = tables::timeline_key();
        let corrupt =
            |source| Fault::CorruptRow { table: "metadata", key: key.to_vec(), source: Some(source) };
        source
            .get(&key)?
            .map_or(Ok(Self::default()), |row| TimelineRow::decode(row).map(Self).map_err(corrupt))
    }

    /// The clusters whose state this one began with, the oldest first.
    pub fn ancestors(&self) -> &[Ancestor] {
        &self.0.ancestors
    }

    /// The last position that has survived, if `position` is lost. `head` is that of the boundary, in any state of this cluster.
    pub fn lost(&self, boundary: &Boundary, position: Position, head: Position) -> Option<Position> {
        let (id, incarnation) = (u64::try_from(position.prepare_position).ok()?, boundary.incarnation.get());
        let is_between = |after, before| after < id && id < before;
        let end = |clock_ms, id| {
            Position::new(boundary.clock_bucket(clock_ms), EventId::new(id).unwrap_or(EventId::MAX))
        };
        let import = self.0.imports.iter().find(|import| import.incarnation == incarnation);
        if let Some(import) = import
            && import.last_event_id > 0
            && is_between(import.last_event_id, import.finished_id)
        {
            return Some(end(import.clock_ms, import.last_event_id));
        }
        // A later import has ids of another cluster. Imports are known only from the second skip on.
        let mut ancestors = self.0.ancestors.iter().filter(|ancestor| match import {
            Some(import) => import.finished_id <= ancestor.last_event_id,
            None => {
                incarnation <= ancestor.last_event_id || (1..incarnation).contains(&ancestor.second_skip_to)
            }
        });
        let skipping = ancestors.clone().find(|ancestor| {
            is_between(ancestor.last_event_id, ancestor.skipped_to)
                || is_between(ancestor.second_skip_after, ancestor.second_skip_to)
        });
        let ancestor =
            skipping.or_else(|| ancestors.next_back().filter(|_| was_never_assigned(position, head)))?;
        Some(end(ancestor.clock_ms, ancestor.last_event_id))
    }

    /// The last position that has survived, if `position` may be a head that an idle ancestor has reached after its successor began.
    /// A reader would pass the successor's first events from there.
    pub fn outlived(&self, boundary: &Boundary, position: Position) -> Option<Position> {
        let id = EventId::new(u64::try_from(position.prepare_position).ok()?).ok()?;
        let ancestor = self
            .0
            .ancestors
            .iter()
            .find(|ancestor| ancestor.last_event_id == id.get() && boundary.incarnation <= id)?;
        let age_ms = ancestor.second_skip_to.checked_sub(ancestor.skipped_to + SKIPPED_EVENT_IDS_MIN)?
            / EVENT_IDS_PER_MS;
        let at = |clock_ms| Position::new(boundary.clock_bucket(clock_ms), id);
        let is_later = position > at(ancestor.clock_ms + age_ms).max(boundary.removed_to);
        (is_later && position.commit_position != ancestor.expired_bucket).then(|| at(ancestor.clock_ms))
    }

    /// The head that an imported boundary had in its source.
    pub fn imported_to(&self, boundary: &Boundary) -> Option<Position> {
        let import = self.0.imports.iter().find(|import| import.incarnation == boundary.incarnation.get())?;
        let id = if import.last_event_id > 0 { import.last_event_id } else { import.finished_id };
        Some(Position::new(boundary.clock_bucket(import.clock_ms), EventId::new(id).ok()?))
    }

    /// Whether the second skip after the latest restore is still to come.
    pub(crate) fn is_new(&self) -> bool {
        self.0.ancestors.last().is_some_and(|latest| latest.second_skip_to == 0)
    }

    fn store(&self, state: &mut State<'_>) {
        if self.0 == TimelineRow::default() {
            state.overlay.delete(tables::timeline_key());
        } else {
            state.overlay.put(tables::timeline_key(), self.0.encode_to_vec());
        }
    }
}

/// The last position that has survived, if `position` is lost.
pub fn lost(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    position: Position,
) -> Result<Option<Position>, Fault> {
    if position <= Position::START {
        return Ok(None);
    }
    let (timeline, has_taken_over) = (Timeline::read(source)?, archive::read(source)?.timeline > 1);
    if timeline == Timeline::default() && !has_taken_over {
        return Ok(None);
    }
    // A scheduled event with the ancestor's last id has such a position, too.
    if let Some(last) = timeline.outlived(boundary, position)
        && source.get(&tables::event_key(&EventKey::at(boundary.hash(), position)))?.is_none()
    {
        return Ok(Some(last));
    }
    let head = read::head(source, boundary)?;
    // A cluster that has undone a promotion has no ancestor, and does not know where the other history began.
    let undone = (has_taken_over && was_never_assigned(position, head)).then_some(Position::START);
    Ok(timeline.lost(boundary, position, head).or(undone))
}

/// Whether the clock of `head` has passed `position`, but its ids have not. The largest ids only stand for the end of a bucket.
pub fn was_never_assigned(position: Position, head: Position) -> bool {
    (1..head.commit_position).contains(&position.commit_position)
        && position.prepare_position > head.prepare_position
        && position.prepare_position.unsigned_abs() < IMPORTED_ID_MAX
}

/// As [`lost`], for the first position of a read. A reader that continues after a valid position asks for the next id, which may be
/// inside a range. In a bucket after the end of the surviving history, that id is taken for the first lost event.
pub fn lost_from(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    from: Position,
) -> Result<Option<Position>, Fault> {
    let Some(last) = lost(source, boundary, from)? else { return Ok(None) };
    let before = from.just_before();
    if before.prepare_position == last.prepare_position {
        return Ok((before > last).then_some(last));
    }
    lost(source, boundary, before)
}

/// Adds to `batch` what makes the state of the cluster `cluster_id` the beginning of a new one, and returns the new last event id. It
/// adds nothing if the state is that already.
pub fn branch(source: &(impl Read + ?Sized), cluster_id: &[u8], batch: &mut Batch) -> Result<EventId, Fault> {
    branch_above(source, cluster_id, EventId::ZERO, batch)
}

/// As [`branch`], if the old cluster is known to have assigned ids up to `highest`.
pub fn branch_above(
    source: &(impl Read + ?Sized),
    cluster_id: &[u8],
    highest: EventId,
    batch: &mut Batch,
) -> Result<EventId, Fault> {
    let (Timeline(mut row), last_id) = (Timeline::read(source)?, read::last_event_id(source)?);
    if row
        .ancestors
        .last()
        .is_some_and(|latest| latest.cluster_id == cluster_id && latest.skipped_to == last_id.get())
    {
        return Ok(last_id);
    }
    let skipped_to = last_id.max(highest).checked_add(SKIPPED_EVENT_IDS).unwrap_or(last_id);
    row.ancestors.push(Ancestor {
        cluster_id: cluster_id.to_vec().into(),
        nonce: read::cluster_nonce(source)?,
        clock_ms: read::clock_ms(source)?,
        last_event_id: last_id.get(),
        skipped_to: skipped_to.get(),
        ..Ancestor::default()
    });
    batch.delete(tables::archive_key());
    batch.put(tables::timeline_key(), row.encode_to_vec());
    batch.put(tables::last_id_key(), metadata::encode_last_id(skipped_to));
    Ok(skipped_to)
}

/// Skips ids in proportion to the age of the restored state. So a cluster that is restored from the same state later skips all ids
/// of this one. A restore cannot do that itself, because all founders must get the same rows.
pub(crate) fn skip_again(state: &mut State<'_>) -> Result<(), Fault> {
    let (mut timeline, last_id) = (Timeline::read(&state.overlay)?, state.cache.last_id.get());
    let Some(latest) = timeline.0.ancestors.last_mut() else { return Ok(()) };
    let by_age = state.cache.clock.0.saturating_sub(latest.clock_ms).saturating_mul(EVENT_IDS_PER_MS);
    let to = latest.skipped_to.saturating_add(by_age).max(last_id).saturating_add(SKIPPED_EVENT_IDS_MIN);
    if let Ok(to) = EventId::new(to) {
        (latest.second_skip_after, latest.second_skip_to) = (last_id, to.get());
        timeline.store(state);
        state.observe_id(to);
    }
    Ok(())
}

/// Notes that a boundary has all its rows of another cluster.
pub(crate) fn note_import(state: &mut State<'_>, import: ImportedHistory) -> Result<(), Fault> {
    let mut timeline = Timeline::read(&state.overlay)?;
    timeline.0.imports.push(import);
    timeline.store(state);
    Ok(())
}

/// Keeps the position of an expired scheduled event from counting as [outlived](Timeline::outlived).
pub(crate) fn note_expiry(state: &mut State<'_>, position: Position) -> Result<(), Fault> {
    let (mut timeline, id) = (Timeline::read(&state.overlay)?, position.prepare_position.unsigned_abs());
    if let Some(ancestor) = timeline.0.ancestors.iter_mut().find(|ancestor| ancestor.last_event_id == id) {
        ancestor.expired_bucket = position.commit_position;
        timeline.store(state);
    }
    Ok(())
}

/// Removes what is known of a deleted boundary.
pub(crate) fn forget(state: &mut State<'_>, incarnation: EventId) -> Result<(), Fault> {
    let mut timeline = Timeline::read(&state.overlay)?;
    if let Some(at) = timeline.0.imports.iter().position(|import| import.incarnation == incarnation.get()) {
        timeline.0.imports.remove(at);
        timeline.store(state);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::boundary::{BoundaryDefinition, BoundaryState};

    fn at(commit_position: i64, prepare_position: i64) -> Position {
        Position { commit_position, prepare_position }
    }

    /// Restored at 10/100 and at 30/400. The boundaries 310 and 520 are imported.
    fn lost_in(incarnation: u64, position: Position) -> Option<Position> {
        let ancestor = |clock_ms, last_event_id| Ancestor {
            clock_ms,
            last_event_id,
            skipped_to: last_event_id + 50,
            second_skip_after: last_event_id + 60,
            second_skip_to: last_event_id + 100,
            ..Ancestor::default()
        };
        let import = |incarnation, last_event_id| ImportedHistory {
            incarnation,
            clock_ms: 20,
            last_event_id,
            finished_id: incarnation + 5,
        };
        let row = TimelineRow {
            ancestors: vec![ancestor(10, 100), ancestor(30, 400)],
            imports: vec![import(310, 130), import(520, 0)],
        };
        let definition = BoundaryDefinition { time_bucket_ms: 1, ..BoundaryDefinition::default() };
        let boundary =
            Boundary::new(definition, EventId::new(incarnation).expect("small"), 0, BoundaryState::Active);
        Timeline(row).lost(&boundary, position, at(50, 600))
    }

    #[test]
    fn a_position_is_lost_strictly_inside_a_range_of_any_ancestor() {
        for id in [-1, 0, 100, 150, 155, 160, 200, 400, 450, 500, 600] {
            assert_eq!(lost_in(1, at(40, id)), None, "{id}");
        }
        for (id, last) in [(101, at(10, 100)), (149, at(10, 100)), (161, at(10, 100)), (499, at(30, 400))] {
            assert_eq!(lost_in(1, at(40, id)), Some(last), "{id}");
        }
    }

    #[test]
    fn an_id_that_the_clock_has_passed_without_assigning_it_is_lost() {
        assert_eq!(lost_in(1, at(49, 601)), Some(at(30, 400)));
        for position in [at(50, 601), at(0, 601), at(49, i64::MAX)] {
            assert_eq!(lost_in(1, position), None, "{position}");
        }
    }

    #[test]
    fn a_boundary_that_is_created_again_has_the_ranges_and_an_imported_one_has_its_own() {
        assert_eq!(lost_in(510, at(40, 120)), Some(at(10, 100)));
        assert_eq!([lost_in(310, at(15, 120)), lost_in(310, at(25, 315))], [None; 2]);
        assert_eq!(lost_in(310, at(25, 131)), Some(at(20, 130)));
        assert_eq!(lost_in(310, at(35, 401)), Some(at(30, 400)));
        assert_eq!([lost_in(520, at(15, 120)), lost_in(520, at(35, 401))], [None; 2]);
        // It may be an import, because the feature level was too low to note that.
        assert_eq!(lost_in(155, at(15, 120)), None);
    }
}
