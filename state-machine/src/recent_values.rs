//! A shortcut of the tail check: shows from a table of fixed size that no event after a frontier has a value.
//!
//! The table works like a Bloom filter whose bits are event ids. Each event raises three slots for its type, and for each of
//! its values in an indexed field. If one slot of a value is not after a frontier, no newer event has that value.
//!
//! **Invariant**: the table only ever rules matches out, so no outcome depends on what a replica remembers. Events that
//! expire, are removed or lose fields need no update.

use tidemark_storage::{BoundaryHash, EventId, EventKey, Position};
use xxhash_rust::xxh64::xxh64;

use crate::{
    boundary::Boundary,
    fault::Fault,
    index::encoding,
    query::{Comparison, Query, Tag, Value, fields::StoreField},
    seeded,
    state::State,
};

/// A tail with 256 different values leaves one check in 80,000 to the window, and one with 4,096 values one in 30.
const SLOT_BITS: u32 = 15;

/// A chunk with more values wakes all readers of its boundaries.
const CHUNK_VALUES_MAX: usize = 16_384;

/// The newest event ids by the hashes of values, for all boundaries.
#[derive(Debug)]
pub(crate) struct RecentValues {
    slots: Vec<u64>,
    /// Events up to this id may be missing: they are older than the table, or than an index.
    complete_after: EventId,
    /// No scheduled event has come due after this time, up to the start of the chunk. Such events enter a tail with old ids.
    came_due_ms: u64,
    /// The hashes that the current chunk has added.
    of_chunk: Vec<u64>,
}

impl RecentValues {
    /// An empty table for the state with this last event id and clock.
    pub(crate) fn new(last_id: EventId, clock_ms: u64) -> Self {
        let complete_after = if seeded!(RecentValuesIgnoreStart) { EventId::ZERO } else { last_id };
        Self { slots: vec![0; 1 << SLOT_BITS], complete_after, came_due_ms: clock_ms, of_chunk: Vec::new() }
    }

    /// Records a value of an event that is being written.
    pub(crate) fn add(&mut self, event: EventKey, name: &str, value: &Value<'_>) {
        let hash = hash_of(event.boundary, name, value);
        if self.of_chunk.len() <= CHUNK_VALUES_MAX {
            self.of_chunk.push(hash);
        }
        for slot in slots(hash) {
            self.slots[slot] = self.slots[slot].max(event.event_id.get());
        }
    }

    pub(crate) fn add_type(&mut self, event: EventKey, event_type: &str) {
        self.add(event, StoreField::EventType.key(), &Value::Text(event_type.into()));
    }

    /// The hashes that were added since the last call, unless they are too many.
    pub(crate) fn take_added(&mut self) -> Option<Vec<u64>> {
        Some(std::mem::take(&mut self.of_chunk)).filter(|added| added.len() <= CHUNK_VALUES_MAX)
    }

    /// The indexed fields changed in the chunk that ends with `last_id`.
    pub(crate) fn note_new_fields(&mut self, last_id: EventId) {
        if !seeded!(RecentValuesIgnoreNewIndex) {
            self.complete_after = last_id;
        }
    }

    /// Scheduled events may have come due in the chunk that ends at `now_ms`.
    pub(crate) fn note_came_due(&mut self, now_ms: u64) {
        self.came_due_ms = now_ms;
    }

    fn is_absent_after(&self, id: EventId, boundary: BoundaryHash, tag: &Tag) -> bool {
        let is_old = |slot: usize| self.slots[slot] <= id.get();
        Value::equal_to(&tag.value)
            .all(|value| slots(hash_of(boundary, &tag.key, &value)).into_iter().any(is_old))
    }
}

impl State<'_> {
    /// Whether the table proves that no event after `frontier` that is visible now matches `query`.
    pub(crate) fn tail_cannot_match(
        &mut self,
        boundary: &Boundary,
        query: &Query,
        frontier: Position,
    ) -> Result<bool, Fault> {
        let hash = boundary.hash();
        let indexes = self.indexes(hash, boundary.incarnation)?;
        let (cache, (bucket, id)) = (&self.cache, frontier.parts());
        let table = &cache.recent_values;
        let has_old_ids = cache.upcoming.may_come_due_by(cache.clock.0)
            || boundary.clock_bucket(table.came_due_ms) > bucket;
        if !boundary.allows_shortcuts()
            || id < table.complete_after
            || cache.indexes_changed
            || has_old_ids && !seeded!(RecentValuesIgnoreDue)
        {
            return Ok(false);
        }
        let rules_out = |tag: &Tag| {
            tag.operator.narrowing() == Some(Comparison::Eq)
                && indexes.has_field(&tag.key)
                && table.is_absent_after(id, hash, tag)
        };
        Ok(query.criteria.iter().all(|criterion| criterion.tags.iter().any(rules_out)))
    }
}

pub(crate) fn hash_of(boundary: BoundaryHash, name: &str, value: &Value<'_>) -> u64 {
    let seed = xxh64(name.as_bytes(), boundary.0);
    if let Value::Text(text) = value {
        xxh64(text.as_bytes(), seed)
    } else {
        // Equal numbers have one encoding, however they are written.
        let mut encoded = Vec::new();
        encoding::encode(value, &mut encoded);
        xxh64(&encoded, seed)
    }
}

fn slots(hash: u64) -> [usize; 3] {
    [0, 1, 2].map(|part| (hash >> (part * SLOT_BITS)) as usize % (1 << SLOT_BITS))
}
