//! Stores the contexts that saves checked. All saves of one log entry to one boundary share a row, so a context
//! costs bytes but rarely a row.
//!
//! A row is found by the event ids of an entry, which follow each other: the context of a save stands in the last row that
//! begins no later than the save.

mod entry;
mod erasure;
mod removal;

use std::{collections::BTreeMap, ops::ControlFlow};

use bytes::{Bytes, BytesMut};
use tidemark_storage::{BoundaryHash, Direction, EventId, KeyRange, Position, Read, tables};

pub(crate) use entry::Usage;
pub(crate) use erasure::{StoredContext, erase_tags, scheduled_by, stored};
pub(crate) use removal::{GoneEvents, count_gone, remove_uncounted};

use self::entry::Entry;
use crate::{context::WriteContext, fault::Fault, scan::first_rows, state::State};

/// A row of this size takes no further context, because reading one context reads its whole row.
const ROW_BYTES_MAX: usize = 16 << 10;

/// From feature level 14 on, a save is at most this many event ids after the key of its row.
const ROW_IDS_MAX: u64 = 1_024;

/// Rows and bytes that a search holds at a time.
const SCAN: (usize, usize) = (64, 64 * ROW_BYTES_MAX);

/// The contexts that one entry adds.
#[derive(Debug, Default)]
pub(crate) struct NewContexts(BTreeMap<BoundaryHash, Row>);

#[derive(Debug)]
struct Row {
    first: EventId,
    contexts: BytesMut,
}

impl Row {
    fn store(self, state: &mut State<'_>, boundary: BoundaryHash) -> Result<(), Fault> {
        state.count_other(boundary, 0, self.contexts.len())?;
        state.overlay.put(tables::write_contexts_key(boundary, self.first), self.contexts.freeze());
        Ok(())
    }
}

impl NewContexts {
    /// Notes the context of the save whose first event is at `first`; event ids ascend.
    pub(crate) fn add(
        &mut self,
        state: &mut State<'_>,
        boundary: BoundaryHash,
        first: Position,
        context: &WriteContext,
        usage: Usage,
    ) -> Result<(), Fault> {
        let usage = state.has_retention().then_some(usage);
        let is_full = |row: &Row| {
            row.contexts.len() >= ROW_BYTES_MAX
                || usage.is_some() && first.parts().1.get() - row.first.get() > ROW_IDS_MAX
        };
        if self.0.get(&boundary).is_some_and(is_full)
            && let Some(full) = self.0.remove(&boundary)
        {
            full.store(state, boundary)?;
        }
        let row = self
            .0
            .entry(boundary)
            .or_insert_with(|| Row { first: first.parts().1, contexts: BytesMut::new() });
        Entry { position: first, usage, context: context.encoded() }.put(&mut row.contexts);
        Ok(())
    }

    /// Writes the rows.
    pub(crate) fn store(self, state: &mut State<'_>) -> Result<(), Fault> {
        self.0.into_iter().try_for_each(|(boundary, row)| row.store(state, boundary))
    }
}

/// The contexts in the value of a row; nothing unless it is well formed.
pub(crate) fn decode_all(row: &Bytes) -> Option<Vec<WriteContext>> {
    entry::split(row.clone())?.into_iter().map(|entry| WriteContext::decode(entry.context).ok()).collect()
}

/// Whether a row counts the events of its saves, as rows do from feature level 14 on.
fn has_counts(row: &Bytes) -> bool {
    entry::split(row.clone()).is_some_and(|entries| entries.iter().any(|entry| entry.usage.is_some()))
}

/// The context of the save of `boundary` whose first event is at `first`; nothing if it had none, or if there was no such
/// save.
pub(crate) fn find(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    first: Position,
) -> Result<Option<WriteContext>, Fault> {
    let Some((key, row)) = row_of(source, boundary, first.parts().1)? else { return Ok(None) };
    let found = entries(&key, row)?.into_iter().find(|entry| entry.position == first);
    found.map(|entry| WriteContext::decode(entry.context).map_err(|_| corrupt(&key))).transpose()
}

/// Visits the contexts of `boundary` with the positions of their saves, in the order of event ids from `from` on. `visit` may read
/// from `source`.
pub(crate) fn visit_from(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    from: EventId,
    mut visit: impl FnMut(Position, WriteContext) -> Result<ControlFlow<()>, Fault>,
) -> Result<(), Fault> {
    let upper = tables::just_after(&tables::write_contexts_key(boundary, EventId::MAX));
    let first_row = row_of(source, boundary, from)?;
    let mut lower = first_row.map_or_else(|| tables::write_contexts_key(boundary, from), |(key, _)| key);
    loop {
        let rows = first_rows(source, &KeyRange::new(lower, upper.clone()), Direction::Ascending, SCAN)?;
        let Some((last, _)) = rows.last() else { return Ok(()) };
        lower = tables::just_after(last);
        for (key, row) in rows {
            for Entry { position, context: encoded, .. } in entries(&key, row)? {
                let context = || WriteContext::decode(encoded).map_err(|_| corrupt(&key));
                if position.parts().1 >= from && visit(position, context()?)?.is_break() {
                    return Ok(());
                }
            }
        }
    }
}

/// The row that has the context of the save with this first event id, if any has it.
fn row_of(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    first: EventId,
) -> Result<Option<(Bytes, Bytes)>, Fault> {
    Ok(first_rows(source, &ids_range(boundary, 0, first.get())?, Direction::Descending, (1, usize::MAX))?
        .pop())
}

/// The rows that begin at these event ids or between them.
fn ids_range(boundary: BoundaryHash, first: u64, last: u64) -> Result<KeyRange, Fault> {
    let key = |id| EventId::new(id).map(|id| tables::write_contexts_key(boundary, id));
    Ok(KeyRange::new(key(first)?, tables::just_after(&key(last)?)))
}

fn entries(key: &[u8], row: Bytes) -> Result<Vec<Entry>, Fault> {
    entry::split(row).ok_or_else(|| corrupt(key))
}

fn corrupt(key: &[u8]) -> Fault {
    Fault::CorruptRow { table: "write contexts", key: key.to_vec(), source: None }
}
