//! Applies a change of consumer groups in the incarnations that it names.

use tidemark_storage::tables;

use super::{advance_floors, delete_group, purge_parked, replay_parked, settle, update_group};
use crate::{
    command::{ChangeGroups, GroupChange},
    fault::Fault,
    outcome::Outcome,
    state::State,
};

pub(crate) fn apply(state: &mut State<'_>, command: &ChangeGroups) -> Result<Outcome, Fault> {
    let (all, only) = (&command.incarnations, command.incarnations.first().copied());
    match &command.change {
        GroupChange::Delete(delete) => delete_group::apply(state, delete, only),
        GroupChange::Settle(settle) => settle::apply(state, settle, all),
        GroupChange::Advance(advance) => advance_floors::apply(state, advance, all),
        GroupChange::Replay(range) => replay_parked::apply(state, range, only),
        GroupChange::Purge(range) => purge_parked::apply(state, range, only),
        GroupChange::Update(update) => update_group::apply(state, update, only),
        GroupChange::HandOver(handover) => {
            state.advance_clock(handover.time_ms)?;
            if handover.row.is_empty() {
                state.overlay.delete(tables::handover_key());
            } else {
                state.overlay.put(tables::handover_key(), handover.row.to_vec());
            }
            Ok(Outcome::Settle(Vec::new()))
        }
    }
}
