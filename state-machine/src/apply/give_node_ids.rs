//! Assigns node ids. The state keeps the largest id ever assigned, so that none is reused after its member is gone.

use tidemark_storage::{
    metadata::{decode_u64, encode_u64},
    tables,
};

use crate::{command::GiveNodeIds, fault::Fault, outcome::Outcome, state::State};

pub(super) fn apply(state: &mut State<'_>, give: &GiveNodeIds) -> Result<Outcome, Fault> {
    let key = tables::last_node_id_key();
    let given = state.overlay.get(&key)?.map(|row| decode_u64("metadata", &row)).transpose()?;
    // At one id in a nanosecond the end is centuries away.
    let last_id = given.unwrap_or(0).max(give.above).saturating_add(give.count.into());
    if given != Some(last_id) {
        state.overlay.put(key, encode_u64(last_id));
    }
    Ok(Outcome::GaveNodeIds { last_id })
}
