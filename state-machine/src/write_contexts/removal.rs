//! Removes a context with the last event of its save, because it repeats values of the events.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use tidemark_storage::{BoundaryHash, Direction, EventId, Position};

use super::{ROW_IDS_MAX, SCAN, entries, entry::Entry, ids_range};
use crate::{
    boundary::Boundary,
    fault::Fault,
    scan::{first_rows, is_full},
    state::State,
};

/// How many events each save has lost, by its first event id.
#[derive(Debug, Default)]
pub(crate) struct GoneEvents(BTreeMap<(BoundaryHash, u64), u32>);

impl GoneEvents {
    pub(crate) fn add(&mut self, boundary: BoundaryHash, first_id: EventId) {
        *self.0.entry((boundary, first_id.get())).or_default() += 1;
    }
}

/// Updates the contexts of the events that a command has removed, with one search for each row.
pub(crate) fn count_gone(state: &mut State<'_>) -> Result<(), Fault> {
    let mut gone = std::mem::take(&mut state.gone);
    while state.has_retention()
        && let Some((&(boundary, last), _)) = gone.0.last_key_value()
    {
        // The lower bound keeps the search out of the deletion markers of older rows.
        let range = ids_range(boundary, last.saturating_sub(2 * ROW_IDS_MAX), last)?;
        let Some((key, value)) =
            first_rows(&state.overlay, &range, Direction::Descending, (1, usize::MAX))?.pop()
        else {
            gone.0.split_off(&(boundary, last.saturating_sub(ROW_IDS_MAX)));
            continue;
        };
        let of_row = gone.0.split_off(&(boundary, first_id(&key)));
        let cut = state.boundary(boundary)?.map_or(Position::NONE, |known| known.removed_to);
        rewrite(state, boundary, key, value, |entry| {
            let Some(usage) = &mut entry.usage else { return entry.position > cut };
            let Some(count) = of_row.get(&(boundary, entry.position.parts().1.get())) else { return true };
            usage.gone = usage.gone.saturating_add(*count);
            if let Some(save) = usage.scheduled_by.filter(|_| usage.gone >= usage.events) {
                gone.add(boundary, save);
            }
            usage.gone < usage.events
        })?;
    }
    Ok(())
}

/// Removes the next contexts without counts that the cut has passed; whether there may be more.
pub(crate) fn remove_uncounted(state: &mut State<'_>, boundary: &mut Boundary) -> Result<bool, Fault> {
    let (cut, from) = (boundary.removed_to, boundary.trim.uncounted_contexts_from);
    let range = ids_range(boundary.hash(), from, cut.parts().1.get())?;
    let rows = first_rows(&state.overlay, &range, Direction::Ascending, SCAN)?;
    let more = is_full(&rows, SCAN);
    for (key, value) in rows {
        // The last row before the cut may continue after it, so the next trim reads it again.
        boundary.trim.uncounted_contexts_from = first_id(&key) + u64::from(more);
        if super::has_counts(&value) {
            // So have all later rows.
            boundary.trim.uncounted_contexts_from = EventId::MAX.get();
            return Ok(false);
        }
        rewrite(state, boundary.hash(), key, value, |entry| entry.position > cut)?;
    }
    Ok(more)
}

pub(super) fn rewrite(
    state: &mut State<'_>,
    boundary: BoundaryHash,
    key: Bytes,
    value: Bytes,
    mut keeps: impl FnMut(&mut Entry) -> bool,
) -> Result<(), Fault> {
    let mut row = BytesMut::new();
    for mut entry in entries(&key, value.clone())? {
        if keeps(&mut entry) {
            entry.put(&mut row);
        }
    }
    state.count_other(boundary, value.len(), row.len())?;
    if row.is_empty() {
        state.overlay.delete(key);
    } else if row != value {
        state.overlay.put(key, row.freeze());
    }
    Ok(())
}

/// The event id that ends the key of a row.
fn first_id(key: &[u8]) -> u64 {
    key.last_chunk().copied().map_or(0, u64::from_be_bytes)
}
