//! Dispatches a command to the function that applies it.
//!
//! **Invariant**: each of these is total and deterministic. What a request can do wrong is an outcome; an error
//! means that the state or the log is damaged.

mod acquire_lease;
mod append_batch;
mod bootstrap;
mod change_scheduled;
mod commit_positions;
mod consumer_groups;
mod create_index;
mod digest;
mod drop_index;
mod erase_boundary;
mod erase_rows;
mod give_node_ids;
mod import_rows;
mod raise_feature_level;
mod release_lease;
mod renew_leases;
mod resolve_conditional;
mod set_cluster_nonce;
mod sweep;
mod tail_check;
mod tick;
mod trim;

use tidemark_storage::{BoundaryHash, EventId};

use self::consumer_groups::{
    advance_floors, change_groups, create_group, delete_group, purge_parked, replay_parked, settle,
};
use crate::{
    boundary::BoundaryState,
    command::{Command, ProposedBatch},
    fault::Fault,
    first_format,
    outcome::{IndexRejection, Outcome},
    state::State,
};

/// Applies `command` to `state`.
pub(crate) fn apply(state: &mut State<'_>, command: &Command) -> Result<Outcome, Fault> {
    match command {
        Command::AppendBatch(batch) if state.cache.is_first_format => {
            first_format::log::append_batch(state, batch)
        }
        Command::AppendBatch(batch) => {
            append_batch::apply(state, batch.time_ms, batch.first_event_id, &batch.requests)
        }
        Command::CreateBoundary(create) => first_format::log::create_boundary(state, create),
        Command::Tick(tick) => tick::apply(state, tick),
        Command::Bootstrap(bootstrap) => bootstrap::apply(state, bootstrap),
        Command::EraseBoundary(erase) => match &erase.rows {
            Some(step) => erase_rows::apply(state, erase, step),
            None => erase_boundary::apply(state, erase),
        },
        Command::Digest(digest) => Ok(digest::apply(digest)),
        Command::CreateIndex(create) => create_index::apply(state, create),
        Command::DropIndex(drop) => drop_index::apply(state, drop),
        Command::AcquireLease(acquire) => acquire_lease::apply(state, acquire),
        Command::RenewLeases(renew) => renew_leases::apply(state, renew),
        Command::ReleaseLease(release) => release_lease::apply(state, release),
        Command::CommitPositions(commit) => commit_positions::apply(state, commit),
        Command::ChangeScheduled(change) => change_scheduled::apply(state, change),
        Command::Sweep(sweep) => sweep::apply(state, sweep),
        Command::CreateGroup(create) => create_group::apply(state, create),
        Command::DeleteGroup(delete) => delete_group::apply(state, delete, None),
        Command::Settle(settle) => settle::apply(state, settle, &[]),
        Command::AdvanceFloors(advance) => advance_floors::apply(state, advance, &[]),
        Command::ReplayParked(range) => replay_parked::apply(state, range, None),
        Command::PurgeParked(range) => purge_parked::apply(state, range, None),
        Command::RemoveSettled(trim) => trim::apply(state, trim),
        Command::ResolveConditional(resolve) => resolve_conditional::apply(state, resolve),
        Command::GiveNodeIds(give) => give_node_ids::apply(state, give),
        Command::RaiseFeatureLevel(raise) => Ok(raise_feature_level::apply(state, raise)),
        Command::ImportRows(import) => import_rows::apply(state, import),
        Command::ChangeGroups(change) => change_groups::apply(state, change),
        Command::SetClusterNonce(nonce) => set_cluster_nonce::apply(state, *nonce),
    }
}

/// Applies a batch that this replica has encoded itself.
pub(crate) fn apply_proposed(state: &mut State<'_>, batch: &ProposedBatch) -> Result<Outcome, Fault> {
    if state.cache.is_first_format {
        return apply(state, &batch.decode()?);
    }
    batch.check()?;
    append_batch::apply(state, batch.time_ms, batch.first_event_id, &batch.requests)
}

/// Why the indexes of `boundary` cannot be changed.
fn index_rejection(
    state: &mut State<'_>,
    boundary: BoundaryHash,
    incarnation: EventId,
) -> Result<Option<IndexRejection>, Fault> {
    let Some(known) = state.boundary(boundary)? else { return Ok(Some(IndexRejection::BoundaryUnknown)) };
    Ok(if known.incarnation != incarnation {
        Some(IndexRejection::BoundaryRecreated { incarnation: known.incarnation })
    } else if !matches!(known.state, BoundaryState::Active | BoundaryState::Importing) {
        Some(IndexRejection::BoundaryNotActive { state: known.state })
    } else {
        None
    })
}
