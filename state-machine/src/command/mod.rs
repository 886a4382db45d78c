//! The commands of the replicated log, typed, and their conversion from and to `record::Command`.
//!
//! The leader encodes a command once; log, peers and apply use those bytes. Decoding copies no payload: the
//! stored bytes of an event point into the entry. What a command must not hold is refused here, so that apply
//! finds valid values only.

mod append;
mod change_groups;
mod conditional;
mod create_boundary;
mod erase_rows;
mod groups;
mod import;
mod indexes;
mod levels;
mod positions;
mod proposed;
mod trim;

use bytes::Bytes;
use prost::Message;
use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, EventId, Position};

use crate::{
    context::position_to_record,
    fault::{Fault, Malformed},
    lease::{Fence, Holder, LeaseName},
    positions::place_from_record,
};

pub use append::{AppendBatch, AppendRequest, Due, EventToAppend, Idempotency, Tracking};
pub use change_groups::{ChangeGroups, GroupChange, UpdateGroup};
pub use conditional::{FireOrDrop, Resolution, ResolveConditional};
pub use create_boundary::CreateBoundary;
pub use erase_rows::{EraseRows, Target};
pub use groups::{
    AdvanceFloors, CreateGroup, DeleteGroup, FloorAdvance, GroupSettlements, ParkedRange, Settle, Settlement,
    Verdict,
};
pub use import::{IMPORTED_ID_MAX, ImportRows};
pub use indexes::{CreateIndex, DropIndex};
pub use levels::*;
pub use positions::{CommitPositions, PositionAction, PositionCommit, ReportedHealth};
pub use proposed::ProposedBatch;
pub use trim::{Trim, TrimStep};

/// Largest time that an entry may carry, in milliseconds. Far above every real clock; it leaves room for delays
/// and retentions to be added without overflow.
pub const TIME_MS_MAX: u64 = i64::MAX as u64 / 2;

/// One command of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Saves under one stamp of the leader.
    AppendBatch(AppendBatch),
    /// Moves the replicated clock.
    Tick(Tick),
    /// Creates a boundary, as it was done before there was a catalog.
    CreateBoundary(CreateBoundary),
    /// Creates the boundary of the catalog.
    Bootstrap(Bootstrap),
    /// Removes the next rows of a deleted boundary, or fields from rows of an active one.
    EraseBoundary(EraseBoundary),
    /// Makes every replica digest its state at this entry.
    Digest(Digest),
    /// Creates an index of a boundary.
    CreateIndex(CreateIndex),
    /// Drops an index of a boundary.
    DropIndex(DropIndex),
    /// Grants a lease that is free.
    AcquireLease(AcquireLease),
    /// Renews leases of one holder.
    RenewLeases(RenewLeases),
    /// Ends a lease before its time.
    ReleaseLease(ReleaseLease),
    /// Stores how far readers have come.
    CommitPositions(CommitPositions),
    /// Cancels or moves an event that has not happened.
    ChangeScheduled(ChangeScheduled),
    /// Removes rows that time has made useless.
    Sweep(Sweep),
    /// Creates a consumer group.
    CreateGroup(CreateGroup),
    /// Deletes a consumer group and removes its next rows.
    DeleteGroup(DeleteGroup),
    /// Settles deliveries: ack, nack or park.
    Settle(Settle),
    /// Says that nothing is left to deliver in parts of boundaries.
    AdvanceFloors(AdvanceFloors),
    /// Delivers parked events again, as if for the first time.
    ReplayParked(ParkedRange),
    /// Forgets parked events.
    PurgeParked(ParkedRange),
    /// Removes the oldest events of a boundary.
    RemoveSettled(Trim),
    /// Lets conditional events happen, or says why they never do.
    ResolveConditional(ResolveConditional),
    /// Gives ids to nodes that join.
    GiveNodeIds(GiveNodeIds),
    /// Lets newer commands into the log.
    RaiseFeatureLevel(RaiseFeatureLevel),
    /// Puts rows of another cluster into a boundary.
    ImportRows(ImportRows),
    /// Changes consumer groups, in the named incarnations of their boundaries only.
    ChangeGroups(ChangeGroups),
    /// Stores the random part of the cluster's identity, unless there is one.
    SetClusterNonce(u64),
}

/// Moves the replicated clock when something waits for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tick {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`].
    pub time_ms: u64,
}

/// Cancels or moves an event that has not happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChangeScheduled {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`].
    pub time_ms: u64,
    /// The boundary.
    pub boundary: BoundaryHash,
    /// The incarnation of the boundary that the request was checked against.
    pub incarnation: EventId,
    /// The event.
    pub event: ScheduledEvent,
    /// When it is to happen instead, milliseconds since 1970; `None`: not at all.
    pub deliver_at_ms: Option<u64>,
}

/// Names an event that has not happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduledEvent {
    /// By the position at which it is to happen.
    At(Position),
    /// By its handle: a conditional event has no position.
    Conditional(EventId),
}

/// Removes the next rows that time has made useless: of events that happened from the schedule, and events that expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sweep {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`].
    pub time_ms: u64,
}

/// Creates the boundary of the catalog, unless it is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bootstrap {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`].
    pub time_ms: u64,
    /// Consumed in any case; the incarnation of the boundary.
    pub event_id: EventId,
}

/// Removes the next rows of a deleted boundary, or fields from rows of an active one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EraseBoundary {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`].
    pub time_ms: u64,
    /// The boundary.
    pub boundary: BoundaryHash,
    /// Its incarnation.
    pub incarnation: EventId,
    /// What the duty that asks for it holds.
    pub fence: Fence,
    /// Present if fields are erased.
    pub rows: Option<Box<EraseRows>>,
}

/// Makes every replica digest its state at this entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digest {
    /// Chosen by the proposer; names the report.
    pub digest_id: u64,
}

/// Gives ids to nodes that join, above the largest one ever given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GiveNodeIds {
    /// The largest id that the proposer knows of: initial members have chosen theirs themselves.
    pub above: u64,
    /// Number of ids to give; 0 only records `above`.
    pub count: u32,
}

/// Lets commands up to this feature level into the log. Above the baseline, every member has said that it can apply them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaiseFeatureLevel {
    /// The level; a lower one than before changes nothing.
    pub level: u32,
}

/// Grants a lease that is free.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcquireLease {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`].
    pub time_ms: u64,
    /// Consumed whether or not the lease is granted; the epoch of the grant.
    pub event_id: EventId,
    /// The lease.
    pub lease: LeaseName,
    /// Who wants it.
    pub holder: Holder,
    /// How long it runs, from this entry and from each renewal, in milliseconds.
    pub duration_ms: u64,
}

/// Renews leases of one holder, each of them unless it was lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenewLeases {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`].
    pub time_ms: u64,
    /// Who has them.
    pub holder: Holder,
    /// The leases and their epochs.
    pub leases: Vec<Fence>,
}

/// Ends a lease before its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseLease {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`].
    pub time_ms: u64,
    /// Who has it.
    pub holder: Holder,
    /// The lease and its epoch.
    pub lease: Fence,
}

impl Command {
    /// The feature level that a replica must support to apply this command.
    pub fn feature_level(&self) -> u32 {
        match self {
            // A member that lacks the level must stop here, because it would apply later entries by its own rules.
            Self::RaiseFeatureLevel(raise) => raise.level.max(FEATURE_LEVEL_BASELINE),
            _ => FEATURE_LEVEL_BASELINE,
        }
    }

    /// Encodes the command for the log of group `group_id`.
    pub fn encode(&self, group_id: u32) -> Bytes {
        let kind = match self {
            Self::AppendBatch(batch) => record::command::Kind::AppendBatch(batch.to_record()),
            Self::Tick(tick) => record::command::Kind::Tick(record::Tick { time_ms: tick.time_ms }),
            Self::CreateBoundary(create) => record::command::Kind::CreateBoundary(create.to_record()),
            Self::Bootstrap(bootstrap) => record::command::Kind::Bootstrap(record::Bootstrap {
                time_ms: bootstrap.time_ms,
                event_id: bootstrap.event_id.get(),
            }),
            Self::EraseBoundary(erase) => record::command::Kind::EraseBoundary(erase.to_record()),
            Self::Digest(digest) => {
                record::command::Kind::Digest(record::Digest { digest_id: digest.digest_id })
            }
            Self::CreateIndex(create) => record::command::Kind::CreateIndex(create.to_record()),
            Self::DropIndex(drop) => record::command::Kind::DropIndex(drop.to_record()),
            Self::AcquireLease(acquire) => record::command::Kind::AcquireLease(acquire.to_record()),
            Self::RenewLeases(renew) => record::command::Kind::RenewLeases(renew.to_record()),
            Self::ReleaseLease(release) => record::command::Kind::ReleaseLease(release.to_record()),
            Self::CommitPositions(commit) => record::command::Kind::CommitPositions(commit.to_record()),
            Self::ChangeScheduled(change) => record::command::Kind::ChangeScheduled(change.to_record()),
            Self::Sweep(sweep) => record::command::Kind::Sweep(record::Sweep { time_ms: sweep.time_ms }),
            Self::CreateGroup(create) => record::command::Kind::CreateGroup(create.to_record()),
            Self::DeleteGroup(delete) => record::command::Kind::DeleteGroup(delete.to_record()),
            Self::Settle(settle) => record::command::Kind::Settle(settle.to_record()),
            Self::AdvanceFloors(advance) => record::command::Kind::AdvanceFloors(advance.to_record()),
            Self::ReplayParked(range) => record::command::Kind::ReplayParked(range.to_record()),
            Self::PurgeParked(range) => record::command::Kind::PurgeParked(range.to_record()),
            Self::RemoveSettled(remove) => record::command::Kind::RemoveSettled(remove.to_record()),
            Self::ResolveConditional(resolve) => {
                record::command::Kind::ResolveConditional(resolve.to_record())
            }
            Self::GiveNodeIds(give) => record::command::Kind::GiveNodeIds(record::GiveNodeIds {
                above: give.above,
                count: give.count,
            }),
            Self::RaiseFeatureLevel(raise) => {
                record::command::Kind::RaiseFeatureLevel(record::RaiseFeatureLevel { level: raise.level })
            }
            Self::ImportRows(import) => record::command::Kind::ImportRows(import.to_record()),
            Self::ChangeGroups(change) => record::command::Kind::ChangeGroups(change.to_record()),
            Self::SetClusterNonce(nonce) => {
                record::command::Kind::SetClusterNonce(record::SetClusterNonce { nonce: *nonce })
            }
        };
        encode(kind, self.feature_level(), group_id)
    }

    /// Decodes an entry of the log of group `group_id`. Payloads point into `entry`.
    ///
    /// Every error is a fault: an entry that this build cannot apply must stop it, for skipping the entry would
    /// make the replicas differ.
    pub fn decode(entry: Bytes, group_id: u32) -> Result<Self, Fault> {
        let command = record::Command::decode(entry).map_err(|source| Fault::Undecodable { source })?;
        if command.feature_level > FEATURE_LEVEL_MAX {
            return Err(Fault::UnknownCommand {
                level_needed: command.feature_level,
                level_supported: FEATURE_LEVEL_MAX,
            });
        }
        if command.group_id != group_id {
            return Err(Fault::ForeignGroup { expected: group_id, found: command.group_id });
        }
        Self::from_kind(command.kind.ok_or(Malformed::NoKind { feature_level: command.feature_level })?)
    }

    fn from_kind(kind: record::command::Kind) -> Result<Self, Fault> {
        Ok(match kind {
            record::command::Kind::AppendBatch(batch) => Self::AppendBatch(AppendBatch::from_record(batch)?),
            record::command::Kind::Tick(tick) => Self::Tick(Tick { time_ms: checked_time(tick.time_ms)? }),
            record::command::Kind::CreateBoundary(create) => {
                Self::CreateBoundary(CreateBoundary::from_record(create)?)
            }
            record::command::Kind::Bootstrap(bootstrap) => Self::Bootstrap(Bootstrap {
                time_ms: checked_time(bootstrap.time_ms)?,
                event_id: checked_id(bootstrap.event_id)?,
            }),
            record::command::Kind::EraseBoundary(erase) => {
                Self::EraseBoundary(EraseBoundary::from_record(erase)?)
            }
            record::command::Kind::Digest(digest) => Self::Digest(Digest { digest_id: digest.digest_id }),
            record::command::Kind::CreateIndex(create) => {
                Self::CreateIndex(CreateIndex::from_record(create)?)
            }
            record::command::Kind::DropIndex(drop) => Self::DropIndex(DropIndex::from_record(drop)?),
            record::command::Kind::AcquireLease(acquire) => {
                Self::AcquireLease(AcquireLease::from_record(acquire)?)
            }
            record::command::Kind::RenewLeases(renew) => Self::RenewLeases(RenewLeases::from_record(renew)?),
            record::command::Kind::ReleaseLease(release) => {
                Self::ReleaseLease(ReleaseLease::from_record(release)?)
            }
            record::command::Kind::CommitPositions(commit) => {
                Self::CommitPositions(CommitPositions::from_record(commit)?)
            }
            record::command::Kind::ChangeScheduled(change) => {
                Self::ChangeScheduled(ChangeScheduled::from_record(change)?)
            }
            record::command::Kind::Sweep(sweep) => {
                Self::Sweep(Sweep { time_ms: checked_time(sweep.time_ms)? })
            }
            record::command::Kind::CreateGroup(create) => {
                Self::CreateGroup(CreateGroup::from_record(create)?)
            }
            record::command::Kind::DeleteGroup(delete) => {
                Self::DeleteGroup(DeleteGroup::from_record(delete)?)
            }
            record::command::Kind::Settle(settle) => Self::Settle(Settle::from_record(settle)?),
            record::command::Kind::AdvanceFloors(advance) => {
                Self::AdvanceFloors(AdvanceFloors::from_record(advance)?)
            }
            record::command::Kind::ReplayParked(range) => {
                Self::ReplayParked(ParkedRange::from_record(range)?)
            }
            record::command::Kind::PurgeParked(range) => Self::PurgeParked(ParkedRange::from_record(range)?),
            record::command::Kind::RemoveSettled(remove) => Self::RemoveSettled(Trim::from_record(remove)?),
            record::command::Kind::ResolveConditional(resolve) => {
                Self::ResolveConditional(ResolveConditional::from_record(resolve)?)
            }
            record::command::Kind::GiveNodeIds(give) => {
                Self::GiveNodeIds(GiveNodeIds { above: give.above, count: give.count })
            }
            record::command::Kind::RaiseFeatureLevel(raise) => {
                Self::RaiseFeatureLevel(RaiseFeatureLevel { level: raise.level })
            }
            record::command::Kind::ImportRows(import) => Self::ImportRows(ImportRows::from_record(import)?),
            record::command::Kind::ChangeGroups(change) => {
                Self::ChangeGroups(ChangeGroups::from_record(change)?)
            }
            record::command::Kind::SetClusterNonce(set) => Self::SetClusterNonce(set.nonce),
        })
    }
}

impl EraseBoundary {
    /// The command as it is forwarded and logged.
    pub fn to_record(&self) -> record::EraseBoundary {
        record::EraseBoundary {
            time_ms: self.time_ms,
            boundary_hash: self.boundary.0,
            incarnation: self.incarnation.get(),
            fence: Some(self.fence.to_record()),
            rows: self.rows.as_deref().map(EraseRows::to_record),
        }
    }

    /// Reads a forwarded or logged command.
    pub fn from_record(erase: record::EraseBoundary) -> Result<Self, Malformed> {
        Ok(Self {
            time_ms: checked_time(erase.time_ms)?,
            boundary: BoundaryHash(erase.boundary_hash),
            incarnation: checked_id(erase.incarnation)?,
            fence: Fence::from_record(erase.fence.ok_or(Malformed::Lease)?)?,
            rows: erase.rows.map(EraseRows::from_record).transpose()?.map(Box::new),
        })
    }
}

impl ChangeScheduled {
    /// The command as it is forwarded and logged.
    pub fn to_record(&self) -> record::ChangeScheduled {
        let (position, handle) = match self.event {
            ScheduledEvent::At(position) => (Some(position_to_record(position)), None),
            ScheduledEvent::Conditional(handle) => (None, Some(handle.get())),
        };
        record::ChangeScheduled {
            time_ms: self.time_ms,
            boundary_hash: self.boundary.0,
            incarnation: self.incarnation.get(),
            position,
            deliver_at_ms: self.deliver_at_ms,
            handle,
        }
    }

    /// Reads a forwarded or logged command.
    pub fn from_record(change: record::ChangeScheduled) -> Result<Self, Malformed> {
        Ok(Self {
            time_ms: checked_time(change.time_ms)?,
            boundary: BoundaryHash(change.boundary_hash),
            incarnation: checked_id(change.incarnation)?,
            event: match change.handle {
                Some(handle) => ScheduledEvent::Conditional(checked_id(handle)?),
                None => ScheduledEvent::At(place_from_record(change.position)?),
            },
            deliver_at_ms: change.deliver_at_ms,
        })
    }
}

fn encode(kind: record::command::Kind, feature_level: u32, group_id: u32) -> Bytes {
    record::Command { feature_level, group_id, kind: Some(kind) }.encode_to_vec().into()
}

pub(crate) fn checked_time(time_ms: u64) -> Result<u64, Malformed> {
    if time_ms <= TIME_MS_MAX { Ok(time_ms) } else { Err(Malformed::TimeTooLarge { time_ms }) }
}

pub(crate) fn checked_id(event_id: u64) -> Result<EventId, Malformed> {
    EventId::new(event_id).map_err(|_| Malformed::EventIdTooLarge)
}
