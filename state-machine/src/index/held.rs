//! Copies of events in the entries of an index, so that a context is read with one search (ADR 073).
//!
//! In an index that holds its events, each entry has a row of its own. The row's value is empty, or a zero byte followed by the
//! value of the event's row. The value of a shared row begins with a distance, which is never zero.
//!
//! **Invariant**: a copy is equal to the row of its event, and is written, replaced and removed in the same batch. A reader
//! takes a copy without looking for the event. An entry without a copy is always right: the reader then looks its event up.

use bytes::Bytes;

use super::{BoundaryIndexes, definition::HELD_BYTES_MAX, entry::created_prefix, values::Entries};

const MARKER: u8 = 0;

/// The value of the event's row, if the index row with this `value` has a copy of it.
pub(crate) fn copy_in(value: &[u8]) -> Option<&[u8]> {
    value.strip_prefix(&[MARKER]).filter(|copy| !copy.is_empty())
}

/// How the entries of each index that holds its events begin.
pub(crate) fn prefixes(indexes: &BoundaryIndexes) -> impl Iterator<Item = Vec<u8>> {
    let holding = indexes.created().iter().filter(|index| index.definition.holds_events);
    holding.map(|index| created_prefix(index.id))
}

/// Takes those of an event's `entries` that are in indexes which hold their events, and gives index and values of each.
pub(crate) fn take_entries(indexes: &BoundaryIndexes, entries: &mut Entries) -> Vec<Vec<u8>> {
    prefixes(indexes).flat_map(|prefix| entries.take(&prefix)).collect()
}

/// As [`take_entries`], each with the value of its row. `event_row` is the value of the event's row.
pub(crate) fn take_rows(
    indexes: &BoundaryIndexes,
    entries: &mut Entries,
    event_row: &[u8],
) -> Vec<(Vec<u8>, Bytes)> {
    let mut rows = Vec::new();
    for prefix in prefixes(indexes) {
        let beginnings = entries.take(&prefix);
        let copied_bytes = beginnings.len() * event_row.len();
        let value = if (1..=HELD_BYTES_MAX).contains(&copied_bytes) {
            Bytes::from([&[MARKER], event_row].concat())
        } else {
            Bytes::new()
        };
        rows.extend(beginnings.into_iter().map(|beginning| (beginning, value.clone())));
    }
    rows
}
