//! What an erasure reads and changes in stored contexts.

use bytes::Bytes;
use prost::Message;
use tidemark_proto::record;
use tidemark_storage::{
    BoundaryHash, EventId, EventKey, Position, Read,
    tables::{self, ConditionalKey},
};

use super::{corrupt, entries, removal::rewrite, row_of};
use crate::{conditional, context::WriteContext, fault::Fault, state::State};

pub(crate) struct StoredContext {
    /// The position of the save's first event.
    pub(crate) save: Position,
    pub(crate) context: WriteContext,
    /// Of a conditional event that happened: the first event id of the save that scheduled it.
    pub(crate) scheduled_by: Option<EventId>,
    gone: u32,
}

impl StoredContext {
    /// Old and imported contexts have not counted their losses, so a missing first event counts too, even if it only has moved.
    pub(crate) fn has_lost_event(
        &self,
        source: &(impl Read + ?Sized),
        boundary: BoundaryHash,
    ) -> Result<bool, Fault> {
        let first = EventKey::at(boundary, self.save);
        Ok(self.gone > 0
            || source.get(&tables::event_key(&first))?.is_none()
                && conditional::pending(source, &ConditionalKey { boundary, handle: first.event_id })?
                    .is_none())
    }
}

/// The contexts in a row.
pub(crate) fn stored(key: &[u8], row: Bytes) -> Result<Vec<StoredContext>, Fault> {
    let contexts = entries(key, row)?.into_iter().map(|entry| {
        let (scheduled_by, gone) = entry.usage.map_or((None, 0), |usage| (usage.scheduled_by, usage.gone));
        let context = WriteContext::decode(entry.context).map_err(|_| corrupt(key))?;
        Ok(StoredContext { save: entry.position, context, scheduled_by, gone })
    });
    contexts.collect()
}

/// As [`StoredContext::scheduled_by`], of the event at `position`.
pub(crate) fn scheduled_by(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    position: Position,
) -> Result<Option<EventId>, Fault> {
    let Some((key, row)) = row_of(source, boundary, position.parts().1)? else { return Ok(None) };
    Ok(entries(&key, row)?
        .into_iter()
        .find(|entry| entry.position == position)
        .and_then(|entry| entry.usage?.scheduled_by))
}

/// Replaces tags in the context of `save` by `exists`; whether any was not yet. `indexes` ascend.
pub(crate) fn erase_tags(
    state: &mut State<'_>,
    boundary: BoundaryHash,
    save: Position,
    indexes: &[u32],
) -> Result<bool, Fault> {
    let Some((key, row)) = row_of(&state.overlay, boundary, save.parts().1)? else { return Ok(false) };
    let Some(entry) = entries(&key, row.clone())?.into_iter().find(|entry| entry.position == save) else {
        return Ok(false);
    };
    let mut context = record::WriteContext::decode(entry.context.clone()).map_err(|_| corrupt(&key))?;
    let queries = context.observations.iter_mut().flat_map(|observation| &mut observation.query);
    let tags = queries.flat_map(|query| &mut query.criteria).flat_map(|criterion| &mut criterion.tags);
    for (_, tag) in (0..).zip(tags).filter(|(index, _)| indexes.binary_search(index).is_ok()) {
        tag.set_operator(record::Operator::Exists);
        (tag.value, tag.negated, tag.erased) = (String::new(), false, true);
    }
    let erased = Bytes::from(context.encode_to_vec());
    rewrite(state, boundary, key, row, |entry| {
        if entry.position == save {
            entry.context = erased.clone();
        }
        true
    })?;
    Ok(erased != entry.context)
}
