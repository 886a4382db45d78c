//! Stores the contexts that saves checked. All saves of one log entry to one boundary share a row, so a context
//! costs bytes but rarely a row.
//!
//! A row is found by the event ids of an entry, which follow each other: the context of a save stands in the last row that
//! begins no later than the save.

use std::{collections::BTreeMap, ops::ControlFlow};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tidemark_storage::{
    BoundaryHash, Direction, EventId, KeyRange, Position, Read,
    tables::{self, POSITION_LENGTH},
};

use crate::{context::WriteContext, fault::Fault, state::State};

/// A row of this size takes no further context, because reading one context reads its whole row.
const ROW_BYTES_MAX: usize = 16 << 10;

/// Rows that a search holds at a time.
const ROWS_PER_SCAN: usize = 64;

/// Position and length before each context.
const HEAD_LENGTH: usize = POSITION_LENGTH + 4;

/// The contexts that one entry adds.
#[derive(Debug, Default)]
pub(crate) struct NewContexts(BTreeMap<BoundaryHash, Row>);

#[derive(Debug)]
struct Row {
    first: EventId,
    contexts: BytesMut,
}

impl Row {
    fn store(self, state: &mut State<'_>, boundary: BoundaryHash) {
        state.overlay.put(tables::write_contexts_key(boundary, self.first), self.contexts.freeze());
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
    ) {
        let is_full = |row: &Row| row.contexts.len() >= ROW_BYTES_MAX;
        if self.0.get(&boundary).is_some_and(is_full)
            && let Some(full) = self.0.remove(&boundary)
        {
            full.store(state, boundary);
        }
        let row = self
            .0
            .entry(boundary)
            .or_insert_with(|| Row { first: first.parts().1, contexts: BytesMut::new() });
        let encoded = context.encoded();
        row.contexts.reserve(HEAD_LENGTH + encoded.len());
        row.contexts.put_slice(&tables::encode_position(first));
        row.contexts.put_u32(u32::try_from(encoded.len()).expect("an entry of the log is smaller"));
        row.contexts.put_slice(encoded);
    }

    /// Writes the rows.
    pub(crate) fn store(self, state: &mut State<'_>) {
        self.0.into_iter().for_each(|(boundary, row)| row.store(state, boundary));
    }
}

/// Takes the next context from the rest of a row: the position of its save, and its encoded form. Nothing if it is malformed.
fn take_next(rest: &mut Bytes) -> Option<(Bytes, Bytes)> {
    let position = (rest.len() >= HEAD_LENGTH).then(|| rest.split_to(POSITION_LENGTH))?;
    let length = Some(rest.get_u32() as usize).filter(|length| *length <= rest.len())?;
    Some((position, rest.split_to(length)))
}

/// The contexts in the value of a row; nothing unless it is well formed.
pub(crate) fn decode_all(row: &Bytes) -> Option<Vec<WriteContext>> {
    let (mut rest, mut contexts) = (row.clone(), Vec::new());
    while !rest.is_empty() {
        contexts.push(WriteContext::decode(take_next(&mut rest)?.1).ok()?);
    }
    Some(contexts)
}

/// The context of the save of `boundary` whose first event is at `first`; nothing if it had none, or if there was no such
/// save.
pub(crate) fn find(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    first: Position,
) -> Result<Option<WriteContext>, Fault> {
    let Some((key, mut rest)) = row_of(source, boundary, first.parts().1)? else { return Ok(None) };
    let wanted = tables::encode_position(first);
    while !rest.is_empty() {
        let (position, encoded) = take_next(&mut rest).ok_or_else(|| corrupt(&key))?;
        if position[..] == wanted {
            return WriteContext::decode(encoded).map(Some).map_err(|_| corrupt(&key));
        }
    }
    Ok(None)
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
        let rows = rows(source, &KeyRange::new(lower, upper.clone()), Direction::Ascending, ROWS_PER_SCAN)?;
        let Some((last, _)) = rows.last() else { return Ok(()) };
        lower = tables::just_after(last);
        for (key, mut rest) in rows {
            while !rest.is_empty() {
                let (position, encoded) = take_next(&mut rest).ok_or_else(|| corrupt(&key))?;
                let position = tables::decode_position(&position)?;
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
    let upper = tables::just_after(&tables::write_contexts_key(boundary, first));
    let range = KeyRange::new(tables::write_contexts_key(boundary, EventId::ZERO), upper);
    Ok(rows(source, &range, Direction::Descending, 1)?.pop())
}

/// At most `count` rows; fewer if they are large.
fn rows(
    source: &(impl Read + ?Sized),
    range: &KeyRange,
    direction: Direction,
    count: usize,
) -> Result<Vec<(Bytes, Bytes)>, Fault> {
    let (mut rows, mut bytes) = (Vec::new(), 0);
    source.scan(range, direction, &mut |key, value| {
        rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        bytes += value.len();
        if rows.len() < count && bytes < count * ROW_BYTES_MAX {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })?;
    Ok(rows)
}

fn corrupt(key: &[u8]) -> Fault {
    Fault::CorruptRow { table: "write contexts", key: key.to_vec(), source: None }
}
