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

/// The contexts in the value of a row; nothing unless it is well formed.
pub(crate) fn decode_all(row: &Bytes) -> Option<Vec<WriteContext>> {
    let (mut rest, mut contexts) = (row.clone(), Vec::new());
    while rest.len() >= HEAD_LENGTH {
        rest.advance(POSITION_LENGTH);
        let length = Some(rest.get_u32() as usize).filter(|length| *length <= rest.len())?;
        contexts.push(WriteContext::decode(rest.split_to(length)).ok()?);
    }
    rest.is_empty().then_some(contexts)
}

/// The context of the save of `boundary` whose first event is at `first`; nothing if it had none, or if there was no such
/// save.
pub(crate) fn find(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    first: Position,
) -> Result<Option<WriteContext>, Fault> {
    let upper = tables::just_after(&tables::write_contexts_key(boundary, first.parts().1));
    let range = KeyRange::new(tables::write_contexts_key(boundary, EventId::ZERO), upper);
    let wanted = tables::encode_position(first);
    let mut found = None;
    source.scan(&range, Direction::Descending, &mut |key, value| {
        found = Some((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        ControlFlow::Break(())
    })?;
    let Some((key, mut contexts)) = found else { return Ok(None) };
    let corrupt = || Fault::CorruptRow { table: "write contexts", key: key.to_vec(), source: None };
    while !contexts.is_empty() {
        if contexts.len() < HEAD_LENGTH {
            return Err(corrupt());
        }
        let of = contexts.split_to(POSITION_LENGTH);
        let length = contexts.get_u32() as usize;
        if length > contexts.len() {
            return Err(corrupt());
        }
        let encoded = contexts.split_to(length);
        if of[..] == wanted {
            return WriteContext::decode(encoded).map(Some).map_err(|_| corrupt());
        }
    }
    Ok(None)
}
