//! Stamps the requests that take an entry of their own, and turns their outcomes into answers.

use prost::Message;
use tidemark_raft::types::LogId;
use tidemark_state_machine::{
    Command, Outcome,
    command::{
        AcquireLease, Bootstrap, ChangeScheduled, CommitPositions, CreateIndex, Digest, DropIndex,
        EraseBoundary, GiveNodeIds, ImportRows, RaiseFeatureLevel, ReleaseLease, RenewLeases, Resolution,
        ResolveConditional, Sweep,
    },
};
use tidemark_storage::EventId;

use super::run::Stamp;
use crate::write_path::{
    group_request::{GroupAnswer, GroupRequest},
    request::WriteAnswer,
};

/// A request that takes an entry of its own: everything but saves. Commands get their time, and the ids that they need,
/// when they enter the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnstampedCommand {
    /// The beginning of the catalog. It is never forwarded.
    Bootstrap,
    /// The removal of the next rows that time has made useless. It is never forwarded.
    Sweep,
    /// The outcomes of conditional events that are due. It is never forwarded.
    Resolve(Vec<Resolution>),
    /// The cancelling or moving of an event that has not happened.
    ChangeScheduled(ChangeScheduled),
    /// The removal of the next rows of a deleted boundary, or a step of an erasure.
    EraseBoundary(EraseBoundary),
    /// A digest of every replica, under this id.
    Digest(u64),
    /// The creation of an index.
    CreateIndex(CreateIndex),
    /// The dropping of an index.
    DropIndex(DropIndex),
    /// The acquisition of a lease.
    AcquireLease(AcquireLease),
    /// The renewal of leases.
    RenewLeases(RenewLeases),
    /// The end of a lease.
    ReleaseLease(ReleaseLease),
    /// How far readers have come.
    CommitPositions(CommitPositions),
    /// A change of consumer groups.
    Group(GroupRequest),
    /// Ids for nodes that join. It is never forwarded.
    GiveNodeIds(GiveNodeIds),
    /// The agreement of all members on a feature level. It is never forwarded.
    RaiseFeatureLevel(u32),
    /// Rows of another cluster.
    ImportRows(ImportRows),
}

impl UnstampedCommand {
    /// The command, with the time and the ids that it takes from `stamp`.
    pub(super) fn command(&self, stamp: &mut Stamp) -> Command {
        match self {
            Self::Digest(digest_id) => Command::Digest(Digest { digest_id: *digest_id }),
            Self::Bootstrap => {
                Command::Bootstrap(Bootstrap { time_ms: stamp.time_ms(), event_id: stamp.take_ids(1) })
            }
            Self::Sweep => Command::Sweep(Sweep { time_ms: stamp.time_ms() }),
            Self::Resolve(resolutions) => {
                let (time_ms, resolutions) = (stamp.time_ms(), resolutions.clone());
                let resolve = ResolveConditional { time_ms, first_event_id: EventId::ZERO, resolutions };
                let first_event_id = stamp.take_ids(resolve.event_count());
                Command::ResolveConditional(ResolveConditional { first_event_id, ..resolve })
            }
            Self::ChangeScheduled(change) => {
                Command::ChangeScheduled(ChangeScheduled { time_ms: stamp.time_ms(), ..*change })
            }
            Self::EraseBoundary(erase) => {
                let mut erase = EraseBoundary { time_ms: stamp.time_ms(), ..erase.clone() };
                if let Some(step) = &mut erase.rows {
                    step.event_id = stamp.take_ids(1);
                }
                Command::EraseBoundary(erase)
            }
            Self::CreateIndex(create) => Command::CreateIndex(CreateIndex {
                time_ms: stamp.time_ms(),
                event_id: stamp.take_ids(1),
                ..create.clone()
            }),
            Self::DropIndex(drop) => {
                Command::DropIndex(DropIndex { time_ms: stamp.time_ms(), ..drop.clone() })
            }
            Self::AcquireLease(acquire) => Command::AcquireLease(AcquireLease {
                time_ms: stamp.time_ms(),
                event_id: stamp.take_ids(1),
                ..acquire.clone()
            }),
            Self::RenewLeases(renew) => {
                Command::RenewLeases(RenewLeases { time_ms: stamp.time_ms(), ..renew.clone() })
            }
            Self::ReleaseLease(release) => {
                Command::ReleaseLease(ReleaseLease { time_ms: stamp.time_ms(), ..release.clone() })
            }
            Self::CommitPositions(commit) => {
                Command::CommitPositions(CommitPositions { time_ms: stamp.time_ms(), ..commit.clone() })
            }
            Self::Group(work) => {
                let time_ms = stamp.time_ms();
                work.command(time_ms, || stamp.take_ids(1))
            }
            Self::GiveNodeIds(give) => Command::GiveNodeIds(*give),
            Self::ImportRows(import) => {
                Command::ImportRows(ImportRows { time_ms: stamp.time_ms(), ..import.clone() })
            }
            Self::RaiseFeatureLevel(level) => Command::RaiseFeatureLevel(RaiseFeatureLevel { level: *level }),
        }
    }

    /// About how many bytes it takes while it waits.
    pub(super) fn size(&self) -> usize {
        match self {
            Self::Resolve(resolutions) => {
                resolutions.iter().map(|resolution| resolution.to_record().encoded_len()).sum()
            }
            Self::Digest(_)
            | Self::Bootstrap
            | Self::Sweep
            | Self::GiveNodeIds(_)
            | Self::RaiseFeatureLevel(_) => 16,
            Self::ImportRows(import) => {
                import.rows.iter().map(|(key, value)| key.len() + value.len() + 16).sum::<usize>() + 64
            }
            Self::ChangeScheduled(_) => 64,
            Self::EraseBoundary(erase) => erase.to_record().encoded_len(),
            Self::CreateIndex(create) => create.to_record().encoded_len(),
            Self::DropIndex(drop) => drop.name.len() + 64,
            Self::AcquireLease(acquire) => acquire.lease.name().len() + 128,
            Self::RenewLeases(renew) => renew.leases.iter().map(|fence| fence.lease.name().len() + 48).sum(),
            Self::ReleaseLease(release) => release.lease.lease.name().len() + 128,
            Self::CommitPositions(commit) => commit.to_record().encoded_len(),
            Self::Group(work) => work.size(),
        }
    }

    /// What `outcome` of the entry `log_id` answers; nothing if it is of no such command.
    pub(super) fn answer(log_id: LogId, outcome: Outcome) -> Option<WriteAnswer> {
        Some(match outcome {
            Outcome::Bootstrapped => WriteAnswer::Bootstrapped,
            Outcome::Swept { more } => WriteAnswer::Swept { more },
            Outcome::ResolveConditional(outcomes) => WriteAnswer::Resolved(outcomes),
            Outcome::ChangeScheduled(outcome) => WriteAnswer::ChangeScheduled(outcome),
            Outcome::EraseBoundary(outcome) => WriteAnswer::EraseBoundary(outcome),
            Outcome::CreateIndex(outcome) => WriteAnswer::CreateIndex(outcome),
            Outcome::DropIndex(outcome) => WriteAnswer::DropIndex(outcome),
            Outcome::AcquireLease(outcome) => WriteAnswer::AcquireLease(outcome),
            Outcome::RenewLeases(renewed) => WriteAnswer::RenewLeases(renewed),
            Outcome::ReleaseLease(released) => WriteAnswer::ReleaseLease(released),
            Outcome::CommitPositions(outcomes) => WriteAnswer::CommitPositions(outcomes),
            Outcome::Digest { .. } => WriteAnswer::Digest(log_id),
            Outcome::GaveNodeIds { last_id } => WriteAnswer::GaveNodeIds { last_id },
            Outcome::RaisedFeatureLevel { level } => WriteAnswer::RaisedFeatureLevel(level),
            Outcome::Import(outcome) => WriteAnswer::Import(outcome),
            outcome => WriteAnswer::Group(GroupAnswer::from_outcome(outcome)?),
        })
    }
}
