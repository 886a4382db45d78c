//! Builds indexes over the history, and removes the entries of dropped ones, in bounded steps between chunks of the
//! log: so nothing that is removed meanwhile comes back, and a crash leaves a step done or not.
//!
//! A pass skips the events that were saved after its first step, because apply has indexed them. Otherwise it would not
//! end while saves are faster than it.

use std::{collections::BTreeSet, num::NonZeroU64, ops::ControlFlow};

use bytes::Bytes;
use tidemark_storage::{
    Batch, BoundaryHash, Direction, EventId, EventKey, KeyRange, Read, key,
    overlay::Base,
    tables::{self, INDEX_ENTRIES},
};

use super::{
    BoundaryIndexes, entry, held,
    progress::{Cursor, Progress},
};
use crate::{
    boundary::{Boundary, BoundaryState},
    command::FEATURE_LEVEL_NAMES,
    counters::counters,
    fault::Fault,
    first_format::is_first_format,
    query::LazyFields,
    read, seeded,
    stored_event::Event,
};

/// Bytes of events that one step reads, and of copies of events that it writes.
const STEP_BYTES_MAX: usize = 2 << 20;

/// Boundaries that one step looks at, a multiple of a page: thousands without work would hold up the log for as long as some
/// with a lot of it.
const STEP_BOUNDARIES_MAX: usize = 256;

/// Boundaries that are read together.
const PAGE_BOUNDARIES: usize = 64;

/// Goes through the boundaries, step by step.
#[derive(Clone, Debug, Default)]
pub struct IndexBackfill {
    /// The boundaries of this round; nothing: all.
    among: Option<BTreeSet<BoundaryHash>>,
    from: Option<BoundaryHash>,
    /// The last removed entry. Its index has nothing left before it, so the next step starts here. Skipping the
    /// deletion markers again would make each step slower than the last.
    removed: Option<Bytes>,
    removes_only: bool,
    /// The number of the database that the places above are in.
    database: u64,
}

impl IndexBackfill {
    /// Limits the next round to these boundaries, because the others have not changed since the last one.
    pub fn limit_to(&mut self, boundaries: Option<BTreeSet<BoundaryHash>>) {
        self.among = boundaries;
    }

    /// While this is set, steps remove the entries of dropped indexes and deleted boundaries, and build nothing.
    pub fn set_removes_only(&mut self, removes_only: bool) {
        if self.removes_only != removes_only {
            // Boundaries that this round has passed may have something to build.
            self.removes_only = removes_only;
            self.begin_round();
        }
    }

    /// Says which database the next step is for. In another one than before, the work begins again with all boundaries: its
    /// rows come from a replica that may have been at an earlier place.
    pub fn set_database(&mut self, number: u64) {
        if self.database != number && !seeded!(CursorOutlivesDatabase) {
            self.database = number;
            self.begin_round();
        }
    }

    fn begin_round(&mut self) {
        *self = Self { removes_only: self.removes_only, database: self.database, ..Self::default() };
    }

    /// The next step over the newest state, looking at no more than `rows_max` events or entries; nothing once no
    /// boundary needs one. Its batch, which is empty if there was nothing to do for the boundaries of this step, must be
    /// committed before anything else is.
    pub fn step<'a>(&mut self, base: impl Into<Base<'a>>, rows_max: usize) -> Result<Option<Batch>, Fault> {
        let source = tidemark_storage::Overlay::new(base);
        if is_first_format(&source)? {
            // Its log knows no indexes: what it adds would be missing in them.
            return Ok(None);
        }
        for _ in 0..STEP_BOUNDARIES_MAX / PAGE_BOUNDARIES {
            let page = read::boundaries_among(&source, self.among.as_ref(), self.from, PAGE_BOUNDARIES)?;
            for boundary in &page.boundaries {
                if let Some(batch) = step_of(&source, boundary, self, rows_max)? {
                    self.from = Some(boundary.hash());
                    return Ok(Some(batch));
                }
            }
            match page.next {
                Some(next) => self.from = Some(next),
                None => {
                    self.begin_round();
                    return Ok(None);
                }
            }
        }
        Ok(Some(Batch::new()))
    }
}

fn step_of(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    backfill: &mut IndexBackfill,
    rows_max: usize,
) -> Result<Option<Batch>, Fault> {
    let hash = boundary.hash();
    let indexes = BoundaryIndexes::load(source, hash, boundary.incarnation)?;
    let mut progress = Progress::load(source, hash)?;
    let prefixes = living_prefixes(boundary, &indexes);
    if let Some(dropped) = first_dropped(&progress, &prefixes) {
        return remove(source, hash, &dropped, progress, &mut backfill.removed, rows_max).map(Some);
    }
    if backfill.removes_only {
        return Ok(None);
    }
    begin_names(source, &indexes, &mut progress)?;
    // Those that are equally far are built together: after a snapshot that is all of them.
    let unfinished = |prefix: &Vec<u8>| progress.of(prefix).cursor.map(|cursor| (cursor, prefix.clone()));
    let unfinished: Vec<_> = prefixes.iter().filter_map(unfinished).collect();
    let Some(first) = unfinished.iter().map(|(cursor, _)| *cursor).min() else { return Ok(None) };
    let together: Vec<_> =
        unfinished.into_iter().filter(|(cursor, _)| *cursor == first).map(|(_, prefix)| prefix).collect();
    let mut batch = Batch::new();
    let cursor = build(source, hash, &indexes, &together, first, rows_max, (&mut batch, &mut progress))?;
    together.iter().for_each(|prefix| progress.set(prefix, cursor));
    batch.put(tables::local_indexes_key(hash), progress.encode());
    Ok(Some(batch))
}

/// Of a life that is over only what is to be removed is left.
pub(super) fn living_prefixes(boundary: &Boundary, indexes: &BoundaryIndexes) -> Vec<Vec<u8>> {
    if boundary.state == BoundaryState::Deleted { Vec::new() } else { indexes.prefixes() }
}

fn first_dropped(progress: &Progress, living: &[Vec<u8>]) -> Option<Vec<u8>> {
    progress.prefixes().find(|known| !living.iter().any(|prefix| prefix == known)).map(<[u8]>::to_vec)
}

/// Whether this replica still has entries of a dropped index or of a deleted life of `boundary`.
pub(crate) fn has_dropped(source: &(impl Read + ?Sized), boundary: &Boundary) -> Result<bool, Fault> {
    let indexes = BoundaryIndexes::load(source, boundary.hash(), boundary.incarnation)?;
    Ok(first_dropped(&Progress::load(source, boundary.hash())?, &living_prefixes(boundary, &indexes))
        .is_some())
}

/// Once the members have agreed on names, each index needs a pass that begins after that. Types have no names.
fn begin_names(
    source: &(impl Read + ?Sized),
    indexes: &BoundaryIndexes,
    progress: &mut Progress,
) -> Result<(), Fault> {
    if !indexes.has_only_type() && read::feature_level(source)? >= FEATURE_LEVEL_NAMES {
        let others = indexes.prefixes().into_iter().filter(|prefix| *prefix != indexes.type_prefix());
        others.for_each(|prefix| progress.of_mut(&prefix).begin_names());
    }
    Ok(())
}

/// Writes the entries of the next events; gives where it got, nothing at the end.
fn build(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    indexes: &BoundaryIndexes,
    together: &[Vec<u8>],
    mut cursor: Cursor,
    rows_max: usize,
    (batch, progress): (&mut Batch, &mut Progress),
) -> Result<Option<Cursor>, Fault> {
    if cursor.until.is_none() {
        cursor.until = NonZeroU64::new(read::last_event_id(source)?.get());
    }
    let until = cursor.until.map_or(0, NonZeroU64::get);
    let (mut rows, mut bytes) = (0, 0);
    loop {
        let lower = cursor.last.map_or_else(
            || key::boundary_lower(boundary),
            |last| key::position_upper(boundary, last.position()),
        );
        let range = KeyRange::new(lower, key::boundary_upper(boundary));
        if range.is_empty() {
            return Ok(None);
        }
        let mut visit = |physical_key: &[u8], value: &[u8]| -> Result<Option<Stop>, Fault> {
            if rows >= rows_max.max(1) || bytes >= STEP_BYTES_MAX {
                return Ok(Some(Stop::StepIsFull));
            }
            rows += 1;
            bytes += value.len();
            let key = tables::parse_event_key(physical_key)?;
            if key.event_id.get() > until {
                // The rest of its bucket is newer still. A later bucket may have older events that were scheduled.
                cursor.last = Some(EventKey { event_id: EventId::MAX, ..key });
                return Ok(Some(Stop::SkipsBucket));
            }
            let event = Event::decode(key, Bytes::copy_from_slice(value))?;
            bytes += index_event((&event, value), indexes, together, batch, progress);
            (cursor.last, cursor.events) = (Some(key), cursor.events + 1);
            Ok(None)
        };
        let mut stop = Ok(None);
        source.scan(&range, Direction::Ascending, &mut |physical_key, value| {
            stop = visit(physical_key, value);
            if matches!(stop, Ok(None)) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        match stop? {
            None => return Ok(None),
            Some(Stop::StepIsFull) => return Ok(Some(cursor)),
            Some(Stop::SkipsBucket) => {}
        }
    }
}

/// Why a scan of events ends before their end.
enum Stop {
    StepIsFull,
    SkipsBucket,
}

/// Writes the entries of `event` in the indexes `together`. Gives the bytes of the copies of its row that they hold.
fn index_event(
    (event, event_row): (&Event, &[u8]),
    indexes: &BoundaryIndexes,
    together: &[Vec<u8>],
    batch: &mut Batch,
    progress: &mut Progress,
) -> usize {
    let wanted = |prefix: &[u8]| together.iter().any(|building| building == prefix);
    let mut entries = indexes.entries(&mut LazyFields::of(event), wanted);
    for (prefix, multiplicity) in &entries.multiple {
        progress.note(prefix, *multiplicity);
    }
    let mut copied_bytes = 0;
    for (beginning, value) in held::take_rows(indexes, &mut entries, event_row) {
        copied_bytes += value.len();
        batch.put(entry::key(&beginning, event.position()), value);
    }
    // Each has a row of its own, which takes the place of one that names several events once its last one is looked at.
    entries
        .beginnings()
        .for_each(|beginning| batch.put(entry::key(&beginning, event.position()), Bytes::new()));
    copied_bytes
}

/// Removes the next entries of a dropped index.
fn remove(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    dropped: &[u8],
    mut progress: Progress,
    removed: &mut Option<Bytes>,
    rows_max: usize,
) -> Result<Batch, Fault> {
    let mut batch = Batch::new();
    let mut range = tables::prefix_range(&tables::prefixed(INDEX_ENTRIES, dropped));
    if let Some(last) = removed.as_ref().filter(|last| range.contains(last)) {
        range.lower = Some(last.clone());
    }
    let mut at_end = true;
    source.scan(&range, Direction::Ascending, &mut |physical_key, _| {
        if batch.len() >= rows_max.max(1) {
            at_end = false;
            return ControlFlow::Break(());
        }
        let key = Bytes::copy_from_slice(physical_key);
        *removed = Some(key.clone());
        batch.delete(key);
        ControlFlow::Continue(())
    })?;
    if at_end {
        progress.forget(dropped);
        let row = tables::local_indexes_key(boundary);
        match progress.prefixes().next() {
            Some(_) => batch.put(row, progress.encode()),
            None => batch.delete(row),
        }
    }
    Ok(batch)
}

/// How much of the history of a boundary an index of this replica has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackfillProgress {
    /// All of it: queries use the index.
    Ready,
    /// A part.
    Building {
        /// Events that were looked at.
        events_scanned: u64,
        /// The part, in percent of the stored events.
        percent: u8,
    },
}

/// How far each index of `boundary` is on this replica, in the order of [`BoundaryIndexes`]: on the event type, on the
/// attributes, created ones.
pub fn built(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
) -> Result<(BoundaryIndexes, Vec<BackfillProgress>), Fault> {
    let hash = boundary.hash();
    let indexes = BoundaryIndexes::load(source, hash, boundary.incarnation)?;
    let mut progress = Progress::load(source, hash)?;
    begin_names(source, &indexes, &mut progress)?;
    let stored = counters(source, hash)?.events;
    let of = |cursor: Cursor| BackfillProgress::Building {
        events_scanned: cursor.events,
        percent: percent(cursor.events, stored),
    };
    let prefixes = indexes.prefixes();
    let all = prefixes
        .iter()
        .map(|prefix| progress.of(prefix).cursor.map_or(BackfillProgress::Ready, of))
        .collect();
    Ok((indexes, all))
}

/// The share of all events that are in all indexes of their boundary on this replica; at most 99.
pub fn indexed_percent(source: &(impl Read + ?Sized)) -> Result<u8, Fault> {
    let (mut indexed, mut all) = (0, 0);
    for boundary in read::boundaries(source, None, usize::MAX)?.boundaries {
        let stored = counters(source, boundary.hash())?.events;
        all += stored;
        indexed += built(source, &boundary)?.1.into_iter().fold(stored, |least, progress| match progress {
            BackfillProgress::Ready => least,
            BackfillProgress::Building { events_scanned, .. } => least.min(events_scanned),
        });
    }
    Ok(percent(indexed, all))
}

/// 100 % is only what is ready.
fn percent(done: u64, all: u64) -> u8 {
    (done.saturating_mul(100) / all.max(1)).min(99) as u8
}

/// Whether this replica got events without their index entries, and has not built them all yet. The index on the event type shows
/// that: apply keeps it complete from a boundary's first event on, and it is rebuilt together with the others.
pub fn has_lost_indexes(source: &(impl Read + ?Sized)) -> Result<bool, Fault> {
    if is_first_format(source)? {
        return Ok(false);
    }
    for boundary in read::boundaries(source, None, usize::MAX)?.boundaries {
        let of_type = Progress::load(source, boundary.hash())?.of(&entry::type_prefix(boundary.incarnation));
        if !of_type.serves_keys()
            && boundary.state != BoundaryState::Deleted
            && counters(source, boundary.hash())?.events > 0
        {
            return Ok(true);
        }
    }
    Ok(false)
}
