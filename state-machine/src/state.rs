//! The state that a chunk advances: pending writes over the applied state, and a cache of it.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map},
    sync::Arc,
};

use bytes::Bytes;
use tidemark_storage::{
    BoundaryHash, EventId, Overlay,
    metadata::{self, ClockMs},
    tables,
};

use crate::{
    boundary::Boundary,
    command::{FEATURE_LEVEL_PREVIEWS, FEATURE_LEVEL_QUOTAS, FEATURE_LEVEL_RETENTION},
    counters::{self, Counters},
    fault::Fault,
    first_format,
    idempotency::{expiry, recent::RecentKeys},
    index::{
        BoundaryIndexes,
        entry::{self, NewEntries},
        held,
        progress::{Cursor, Progress},
        values::Multiplicity,
    },
    lease::{Fence, LeaseRows, LeaseTime, Leases},
    query::LazyFields,
    read,
    recent_values::RecentValues,
    schedule::{SweepProgress, Upcoming},
    seeded,
    stored_event::Event,
    timeline::{self, Timeline},
    window::Windows,
    write_contexts::GoneEvents,
};

/// At most this many boundaries are remembered; beyond it the cache is cleared.
const REMEMBERED_BOUNDARIES_MAX: usize = 16_384;

/// What a replica remembers between chunks so that it need not read it again.
///
/// **Invariant**: all of it can be derived from the state whose applied log id is `applied`, and no outcome or
/// written byte depends on whether something is remembered.
#[derive(Debug)]
pub(crate) struct ApplyCache {
    /// The row `raft/applied` of the state that this describes.
    pub(crate) applied: Option<Bytes>,
    pub(crate) clock: ClockMs,
    pub(crate) last_id: EventId,
    /// What every member supports.
    pub(crate) feature_level: u32,
    /// The state is from before there was a catalog.
    pub(crate) is_first_format: bool,
    /// The state is restored, and has yet to skip ids again.
    is_new_timeline: bool,
    boundaries: BTreeMap<BoundaryHash, Arc<Boundary>>,
    /// The expiry table has no row below this time.
    pub(crate) nothing_expires_before_ms: u64,
    /// As the row says.
    pub(crate) expiry_removed: Option<expiry::Removed>,
    pub(crate) recent_keys: RecentKeys,
    pub(crate) recent_values: RecentValues,
    pub(crate) windows: Windows,
    indexes: BTreeMap<(BoundaryHash, EventId), Arc<BoundaryIndexes>>,
    /// By the prefix of an index: no more than its row says.
    multiplicities: BTreeMap<Vec<u8>, Multiplicity>,
    /// Indexes were added or dropped, so the history is to be gone through.
    pub(crate) indexes_changed: bool,
    pub(crate) lease_time: LeaseTime,
    /// Loaded when they are asked for first.
    leases: Option<Leases>,
    /// A lease was granted, renewed or ended.
    pub(crate) leases_changed: bool,
    /// A boundary was created, or changed its state.
    pub(crate) catalog_changed: bool,
    pub(crate) upcoming: Upcoming,
    pub(crate) swept: SweepProgress,
    counters: BTreeMap<BoundaryHash, Counters>,
}

impl ApplyCache {
    fn load(overlay: &Overlay<'_>, applied: Option<Bytes>) -> Result<Self, Fault> {
        let (clock, last_id) = (metadata::read_clock(overlay)?, metadata::read_last_id(overlay)?);
        Ok(Self {
            applied,
            clock,
            last_id,
            feature_level: read::feature_level(overlay)?,
            is_first_format: first_format::is_first_format(overlay)?,
            is_new_timeline: Timeline::read(overlay)?.is_new(),
            boundaries: BTreeMap::new(),
            nothing_expires_before_ms: 0,
            expiry_removed: expiry::Removed::read(overlay)?,
            recent_keys: RecentKeys::default(),
            recent_values: RecentValues::new(last_id, clock.0),
            windows: Windows::default(),
            indexes: BTreeMap::new(),
            multiplicities: BTreeMap::new(),
            indexes_changed: false,
            lease_time: LeaseTime::read(overlay)?,
            leases: None,
            leases_changed: false,
            catalog_changed: false,
            upcoming: Upcoming::default(),
            swept: SweepProgress::default(),
            counters: BTreeMap::new(),
        })
    }
}

/// Pending writes over the applied state. Reads see the writes of the commands before.
pub(crate) struct State<'a> {
    pub(crate) overlay: Overlay<'a>,
    pub(crate) cache: ApplyCache,
    /// The leadership that proposed the entry being applied.
    pub(crate) term: u64,
    /// Clock and last id as the rows hold them.
    stored: (ClockMs, EventId),
    /// Boundaries whose counters are not written yet.
    counted: BTreeSet<BoundaryHash>,
    /// How much of the events that came due was read for their values, in bytes.
    pub(crate) due_bytes: usize,
    /// Boundaries that events were written to, or in which events came due.
    pub(crate) appended: BTreeSet<BoundaryHash>,
    /// Boundaries that have changed in another way.
    pub(crate) touched: BTreeSet<BoundaryHash>,
    /// Whether the readers of all boundaries may see something new.
    pub(crate) all_touched: bool,
    pub(crate) archive_changed: bool,
    /// The event that was indexed last. The next one reuses its allocations.
    pub(crate) spare_event: tidemark_proto::record::StoredEvent,
    /// The events that the current command has removed for good.
    pub(crate) gone: GoneEvents,
}

impl<'a> State<'a> {
    /// The state that `overlay` lies on. `cache` is used if it describes exactly that state.
    pub(crate) fn open(overlay: Overlay<'a>, cache: Option<ApplyCache>) -> Result<Self, Fault> {
        let applied = overlay.get(&tables::raft_applied_key())?;
        let cache = match cache {
            // A state without an applied entry has no name to be recognised by.
            Some(cache) if applied.is_some() && cache.applied == applied => cache,
            Some(_) | None => ApplyCache::load(&overlay, applied)?,
        };
        let stored = (cache.clock, cache.last_id);
        Ok(Self {
            overlay,
            cache,
            term: 0,
            stored,
            counted: BTreeSet::new(),
            due_bytes: 0,
            appended: BTreeSet::new(),
            touched: BTreeSet::new(),
            all_touched: false,
            archive_changed: false,
            spare_event: Default::default(),
            gone: GoneEvents::default(),
        })
    }

    /// Whether the rules and rows of retention apply. Earlier entries replay without them.
    pub(crate) fn has_retention(&self) -> bool {
        self.cache.feature_level >= FEATURE_LEVEL_RETENTION
    }

    /// The clock before the commands of the chunk, milliseconds since 1970.
    pub(crate) fn chunk_began_at_ms(&self) -> u64 {
        self.stored.0.0
    }

    /// When the first lease ends unless it is renewed, by the replicated clock.
    pub(crate) fn next_lease_end(&mut self) -> Result<Option<u64>, Fault> {
        let end_ms = self.leases()?.first_end();
        Ok(end_ms.map(|end_ms| self.cache.lease_time.clock_at(end_ms)))
    }

    /// Applies an entry's stamp and gives the time that everything in the entry goes by. Leases that it ends are
    /// removed, a few in each entry: contenders for a lease read its row.
    pub(crate) fn advance_clock(&mut self, entry_time_ms: u64) -> Result<u64, Fault> {
        let before_ms = self.cache.clock.0;
        self.cache.clock = self.cache.clock.observe(entry_time_ms);
        let now_ms = self.cache.clock.0;
        if self.cache.feature_level >= FEATURE_LEVEL_PREVIEWS
            && std::mem::take(&mut self.cache.is_new_timeline)
        {
            timeline::skip_again(self)?;
        }
        self.observe_lease_time(now_ms - before_ms);
        let lease_now_ms = self.cache.lease_time.at(now_ms);
        if self.leases()?.first_end().is_some_and(|end_ms| end_ms <= lease_now_ms) {
            self.change_leases(|leases, rows| leases.remove_expired(lease_now_ms, rows))?;
        }
        Ok(now_ms)
    }

    /// Notes how far an entry moved the clock. A state of the first format has no lease time before it is adopted.
    fn observe_lease_time(&mut self, moved_ms: u64) {
        if !self.cache.is_first_format && self.cache.lease_time.observe(self.term, moved_ms) {
            self.overlay.put(tables::lease_time_key(), self.cache.lease_time.encode());
        }
    }

    /// Changes leases and writes the rows of those that changed.
    pub(crate) fn change_leases<T>(
        &mut self,
        change: impl FnOnce(&mut Leases, &mut LeaseRows) -> T,
    ) -> Result<T, Fault> {
        let mut rows = LeaseRows::new();
        let changed = change(self.leases()?, &mut rows);
        self.cache.leases_changed |= !rows.is_empty();
        for (key, value) in rows {
            match value {
                Some(value) => self.overlay.put(key, value),
                None => self.overlay.delete(key),
            }
        }
        Ok(changed)
    }

    /// Whether a duty still holds its lease.
    pub(crate) fn holds(&mut self, fence: &Fence, now_ms: u64) -> Result<bool, Fault> {
        let now_ms = self.cache.lease_time.at(now_ms);
        Ok(seeded!(NoFence) || self.leases()?.holds(fence, now_ms))
    }

    fn leases(&mut self) -> Result<&mut Leases, Fault> {
        if self.cache.leases.is_none() {
            self.cache.leases = Some(Leases::load(&self.overlay)?);
        }
        Ok(self.cache.leases.as_mut().expect("it was just loaded"))
    }

    /// Forgets all that a state of the first format did not have; now it has.
    pub(crate) fn forget_first_format(&mut self) {
        let cache = &mut self.cache;
        cache.is_first_format = false;
        cache.nothing_expires_before_ms = 0;
        cache.windows = Windows::default();
        cache.indexes.clear();
        cache.multiplicities.clear();
        cache.indexes_changed = true;
        cache.upcoming = Upcoming::default();
        cache.swept = SweepProgress::default();
        cache.catalog_changed = true;
        self.all_touched = true;
        self.observe_lease_time(0);
    }

    /// Notes that all ids up to `last_id` are taken.
    pub(crate) fn observe_id(&mut self, last_id: EventId) {
        if seeded!(IdsUnchecked) {
            self.cache.last_id = self.cache.last_id.max(last_id);
            return;
        }
        assert!(last_id > self.cache.last_id, "event ids never go back: readers page by them");
        self.cache.last_id = last_id;
    }

    /// The boundary with this hash.
    pub(crate) fn boundary(&mut self, hash: BoundaryHash) -> Result<Option<&Arc<Boundary>>, Fault> {
        let cache = &mut self.cache;
        if cache.boundaries.len() >= REMEMBERED_BOUNDARIES_MAX && !cache.boundaries.contains_key(&hash) {
            cache.boundaries.clear();
        }
        match cache.boundaries.entry(hash) {
            btree_map::Entry::Occupied(known) => Ok(Some(&*known.into_mut())),
            btree_map::Entry::Vacant(unknown) => {
                let stored = read::boundary(&self.overlay, hash)?;
                Ok(stored.map(|boundary| &*unknown.insert(Arc::new(boundary))))
            }
        }
    }

    /// Stores a boundary under `hash`.
    pub(crate) fn put_boundary(&mut self, hash: BoundaryHash, boundary: Boundary) {
        self.overlay.put(tables::boundary_key(hash), boundary.encode());
        self.touched.insert(hash);
        self.cache.boundaries.insert(hash, Arc::new(boundary));
    }

    /// The indexes of a boundary.
    pub(crate) fn indexes(
        &mut self,
        boundary: BoundaryHash,
        incarnation: EventId,
    ) -> Result<Arc<BoundaryIndexes>, Fault> {
        let id = (boundary, incarnation);
        if let Some(known) = self.cache.indexes.get(&id) {
            return Ok(Arc::clone(known));
        }
        if self.cache.indexes.len() >= REMEMBERED_BOUNDARIES_MAX {
            self.cache.indexes.clear();
        }
        let loaded = Arc::new(BoundaryIndexes::load(&self.overlay, boundary, incarnation)?);
        self.cache.indexes.insert(id, Arc::clone(&loaded));
        Ok(loaded)
    }

    /// Stores the indexes of a boundary, and how far they are on this replica.
    pub(crate) fn put_indexes(
        &mut self,
        boundary: BoundaryHash,
        indexes: BoundaryIndexes,
        progress: &Progress,
    ) {
        self.overlay.put(tables::indexes_key(boundary), indexes.encode());
        self.overlay.put(tables::local_indexes_key(boundary), progress.encode());
        self.cache.indexes.insert((boundary, indexes.incarnation()), Arc::new(indexes));
        self.touched.insert(boundary);
        self.cache.indexes_changed = true;
    }

    /// Forgets what is remembered of the indexes of a life that is over.
    pub(crate) fn forget_indexes(&mut self, boundary: BoundaryHash, incarnation: EventId) {
        self.cache.indexes.remove(&(boundary, incarnation));
    }

    /// Counts a new event of `boundary` and the bytes of its value.
    pub(crate) fn count(
        &mut self,
        boundary: BoundaryHash,
        value_bytes: usize,
        is_scheduled: bool,
    ) -> Result<(), Fault> {
        let counters = self.counters_of(boundary)?;
        counters.events += 1;
        counters.bytes += value_bytes as u64;
        counters.scheduled += u64::from(is_scheduled);
        self.appended.insert(boundary);
        Ok(())
    }

    /// Takes an event back that was counted.
    pub(crate) fn uncount(&mut self, boundary: BoundaryHash, value_bytes: usize) -> Result<(), Fault> {
        let counters = self.counters_of(boundary)?;
        counters.events -= 1;
        counters.bytes -= value_bytes as u64;
        Ok(())
    }

    /// An event's row has another size now. `is_scheduled`: its bytes are counted as scheduled, too.
    pub(crate) fn recount(
        &mut self,
        boundary: BoundaryHash,
        (before, after): (usize, usize),
        is_scheduled: bool,
    ) -> Result<(), Fault> {
        let counters = self.counters_of(boundary)?;
        counters.bytes = counters.bytes + after as u64 - before as u64;
        if is_scheduled {
            counters.scheduled_bytes = counters.scheduled_bytes + after as u64 - before as u64;
        }
        Ok(())
    }

    /// Counts a row of `boundary` that is no event, and whose size changes. A row that does not exist has the size 0.
    ///
    /// The row may be older than this count, or its boundary may have lost its counters already, so the count stops at 0 and is not written then.
    pub(crate) fn count_other(
        &mut self,
        boundary: BoundaryHash,
        before: usize,
        after: usize,
    ) -> Result<(), Fault> {
        if self.cache.feature_level < FEATURE_LEVEL_QUOTAS {
            return Ok(());
        }
        let counted = self.counters(boundary)?.other_bytes;
        let changed = (counted + after as u64).saturating_sub(before as u64);
        if changed != counted {
            self.counters_of(boundary)?.other_bytes = changed;
        }
        Ok(())
    }

    /// An event of `boundary` has left the schedule, where its row had the value `size`.
    pub(crate) fn uncount_scheduled(&mut self, boundary: BoundaryHash, size: &[u8]) -> Result<(), Fault> {
        self.counters_of(boundary)?.unschedule(size)
    }

    /// The counters of a boundary, with the changes of this chunk.
    pub(crate) fn counters(&self, boundary: BoundaryHash) -> Result<Counters, Fault> {
        self.cache
            .counters
            .get(&boundary)
            .map_or_else(|| counters::counters(&self.overlay, boundary), |known| Ok(*known))
    }

    /// The same, to be changed and written with the chunk.
    pub(crate) fn counters_of(&mut self, boundary: BoundaryHash) -> Result<&mut Counters, Fault> {
        let cache = &mut self.cache.counters;
        if cache.len() >= REMEMBERED_BOUNDARIES_MAX && !cache.contains_key(&boundary) {
            self.store_counters();
            self.cache.counters.clear();
        }
        self.counted.insert(boundary);
        Ok(match self.cache.counters.entry(boundary) {
            btree_map::Entry::Occupied(known) => known.into_mut(),
            btree_map::Entry::Vacant(unknown) => unknown.insert(counters::counters(&self.overlay, boundary)?),
        })
    }

    /// Forgets the counters of a boundary whose rows are about to be removed; those that changed must be stored.
    pub(crate) fn forget_counters(&mut self, boundary: BoundaryHash) {
        assert!(!self.counted.contains(&boundary), "counters are written before they are forgotten");
        self.cache.counters.remove(&boundary);
    }

    /// Writes the counters that changed.
    pub(crate) fn store_counters(&mut self) {
        for boundary in std::mem::take(&mut self.counted) {
            let counters = self.cache.counters[&boundary];
            self.overlay.put(tables::counters_key(boundary), counters.encode());
        }
    }

    /// Writes the entries of a new event into all indexes; an attribute that appears for the first time gets one.
    pub(crate) fn index_fields(
        &mut self,
        boundary: &Boundary,
        (event, event_row): (&Event, &[u8]),
        fields: &mut LazyFields<'_>,
        now_ms: u64,
        entries: &mut NewEntries,
    ) -> Result<(), Fault> {
        let hash = event.key.boundary;
        let mut indexes = self.indexes(hash, boundary.incarnation)?;
        if !indexes.knows_attributes_of(event) {
            let mut more = (*indexes).clone();
            let mut progress = Progress::load(&self.overlay, hash)?;
            for prefix in more.add_attributes(event, now_ms) {
                // The history may have fields of this name.
                progress.set(&prefix, Some(Cursor::default()));
            }
            self.put_indexes(hash, more, &progress);
            indexes = self.indexes(hash, boundary.incarnation)?;
        }
        let recent = &mut self.cache.recent_values;
        recent.add_type(event.key, &event.stored.event_type);
        let mut own =
            indexes.entries_and_values(fields, |_| true, |name, value| recent.add(event.key, name, value));
        for (prefix, multiplicity) in own.multiple.drain(..) {
            self.note_multiplicity(hash, prefix, multiplicity)?;
        }
        for (beginning, value) in held::take_rows(&indexes, &mut own, event_row) {
            self.overlay.put(entry::key(&beginning, event.position()), value);
        }
        own.beginnings().for_each(|beginning| entries.add(beginning, event.position()));
        Ok(())
    }

    /// Tells searches that an event has several values in the index with `prefix`.
    pub(crate) fn note_multiplicity(
        &mut self,
        boundary: BoundaryHash,
        prefix: Vec<u8>,
        new: Multiplicity,
    ) -> Result<(), Fault> {
        let noted = &mut self.cache.multiplicities;
        if noted.get(&prefix).is_some_and(|known| known.or(new) == *known) {
            return Ok(());
        }
        let mut progress = Progress::load(&self.overlay, boundary)?;
        if progress.note(&prefix, new) {
            self.overlay.put(tables::local_indexes_key(boundary), progress.encode());
        }
        if noted.len() >= REMEMBERED_BOUNDARIES_MAX {
            noted.clear();
        }
        let known = progress.of(&prefix).multiplicity;
        noted.insert(prefix, known);
        Ok(())
    }

    /// Writes the rows of clock and last id, if they changed.
    pub(crate) fn store_clock_and_last_id(&mut self) {
        let (clock, last_id) = self.stored;
        assert!(self.cache.clock >= clock, "the replicated clock never goes back");
        assert!(self.cache.last_id >= last_id, "event ids never go back");
        if self.cache.clock != clock {
            self.overlay.put(tables::clock_key(), metadata::encode_clock(self.cache.clock));
        }
        if self.cache.last_id != last_id {
            self.overlay.put(tables::last_id_key(), metadata::encode_last_id(self.cache.last_id));
        }
        self.stored = (self.cache.clock, self.cache.last_id);
    }
}
