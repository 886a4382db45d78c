//! The outcomes of commands, which are the same on every replica.
//!
//! A rejection is a value here and nothing is written for it; a [`crate::Fault`] is something else, it stops the
//! node.

mod groups;

use tidemark_storage::{EventId, Position};

use crate::{
    boundary::BoundaryState,
    index::{CreatedIndex, definition::DefinitionError},
    lease::Lease,
};

pub use groups::{
    CreateGroupOutcome, DeleteGroupOutcome, FloorOutcome, GroupRejection, GroupSettled, ParkedOutcome,
    RemoveSettledOutcome, SettleOutcome, SettleRejection,
};

/// The answer to one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// One answer per request of the batch, in its order.
    AppendBatch(Vec<AppendOutcome>),
    /// The command's ids are not above the last assigned one, so nothing of it was written. Its leader proposes
    /// it again with ids from `last_id + 1`.
    StaleBatch {
        /// The last assigned id.
        last_id: EventId,
    },
    /// The clock was moved, unless it was already further on.
    Ticked {
        /// The replicated clock, milliseconds since 1970.
        clock_ms: u64,
    },
    /// The catalog has its boundary.
    Bootstrapped,
    /// The answer to the removal of rows.
    EraseBoundary(EraseOutcome),
    /// The answer to the creation of an index.
    CreateIndex(CreateIndexOutcome),
    /// The answer to the dropping of an index.
    DropIndex(DropIndexOutcome),
    /// The answer to the acquisition of a lease.
    AcquireLease(AcquireLeaseOutcome),
    /// For each lease that was to be renewed, in order: whether it is still held.
    RenewLeases(Vec<bool>),
    /// Whether the lease was held until now.
    ReleaseLease(bool),
    /// For each position that was to be committed, in order.
    CommitPositions(Vec<PositionOutcome>),
    /// The answer to the change of a scheduled event.
    ChangeScheduled(ChangeScheduledOutcome),
    /// Rows were removed that time had made useless.
    Swept {
        /// Whether there may be more.
        more: bool,
    },
    /// The answer to the creation of a consumer group.
    CreateGroup(CreateGroupOutcome),
    /// The answer to the deletion of a consumer group.
    DeleteGroup(DeleteGroupOutcome),
    /// For each group whose events were to be settled, in order.
    Settle(Vec<GroupSettled>),
    /// For each floor that was to be advanced, in order.
    AdvanceFloors(Vec<FloorOutcome>),
    /// The answer to the replay of parked events.
    ReplayParked(ParkedOutcome),
    /// The answer to the purge of parked events.
    PurgeParked(ParkedOutcome),
    /// The answer to the removal of settled events.
    RemoveSettled(RemoveSettledOutcome),
    /// For each conditional event whose time had come, in order.
    ResolveConditional(Vec<ResolutionOutcome>),
    /// Node ids were given, up to the largest one ever.
    GaveNodeIds {
        /// That one.
        last_id: u64,
    },
    /// Every member supports commands up to this level.
    RaisedFeatureLevel {
        /// The level.
        level: u32,
    },
    /// The answer to a part of an import.
    Import(ImportOutcome),
    /// The state at this entry is to be digested and reported under this id. The chunk ends with this entry.
    Digest {
        /// Chosen by the proposer.
        digest_id: u64,
    },
    /// The cluster has a nonce: this one, or an earlier one.
    ClusterNonceSet,
}

impl Outcome {
    /// Whether the chunk must be committed before another entry is applied.
    pub fn ends_chunk(&self) -> bool {
        match self {
            Self::Digest { .. } => true,
            Self::AppendBatch(_)
            | Self::StaleBatch { .. }
            | Self::Ticked { .. }
            | Self::Bootstrapped
            | Self::EraseBoundary(_)
            | Self::CreateIndex(_)
            | Self::DropIndex(_)
            | Self::AcquireLease(_)
            | Self::RenewLeases(_)
            | Self::ReleaseLease(_)
            | Self::CommitPositions(_)
            | Self::ChangeScheduled(_)
            | Self::Swept { .. }
            | Self::CreateGroup(_)
            | Self::DeleteGroup(_)
            | Self::Settle(_)
            | Self::AdvanceFloors(_)
            | Self::ReplayParked(_)
            | Self::PurgeParked(_)
            | Self::RemoveSettled(_)
            | Self::ResolveConditional(_)
            | Self::GaveNodeIds { .. }
            | Self::RaisedFeatureLevel { .. }
            | Self::ClusterNonceSet
            | Self::Import(_) => false,
        }
    }
}

/// The answer to a part of an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImportOutcome {
    /// All rows are there.
    Done,
    /// The boundary is not being imported, or in another life.
    Outdated,
    /// Nothing of the command was written.
    Rejected {
        /// Index of the first row that cannot be taken.
        row: u32,
        /// Why.
        why: ImportRejection,
    },
}

/// Why a row cannot be imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImportRejection {
    /// No boundary of this name can have it.
    Malformed,
    /// There is another one with its key.
    Conflict,
}

/// The answer to one position that was to be committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PositionOutcome {
    /// This is stored now: the position of the request, or the one of before if it would have moved the other way.
    Committed(Position),
    /// Nothing was written.
    Rejected(PositionRejection),
}

/// Why a position was not committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PositionRejection {
    /// The boundary is gone, or it is another one of the same name by now.
    BoundaryGone,
    /// The position is after the end of the boundary.
    Beyond {
        /// Bucket of the clock and last event id.
        frontier: Position,
    },
    /// The committing duty no longer holds its lease.
    LeaseLost,
    /// There is no position to rewind or delete.
    NotStored,
    /// The target of a rewind is before the cut.
    Removed {
        /// The cut.
        removed_to: Position,
    },
}

/// The answer to the change of a scheduled event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeScheduledOutcome {
    /// It is gone and never happens.
    Cancelled,
    /// It happens at this position, and nowhere else.
    Moved(Position),
    /// A conditional event: it is looked at at the new time, under the same handle.
    Postponed,
    /// Nothing was changed.
    Rejected(ScheduleRejection),
}

/// The result for a conditional event that was due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResolutionOutcome {
    /// It happened at this position.
    Happened(Position),
    /// It never happens: one of its observations does not hold.
    Dropped,
    /// Nothing was changed: it is decided already, or was moved to a later time.
    Ignored,
    /// Nothing was changed: what the leader found is not so any more. It is to look again.
    Undecided,
}

/// Why a scheduled event was not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduleRejection {
    /// The boundary is gone, or it is another one of the same name by now.
    BoundaryGone,
    /// There is no event at this position, or none with this handle that could still happen.
    NotFound,
    /// The event has happened.
    Happened,
    /// The new time is further ahead than [`DELAY_MS_MAX`].
    TooFarAhead,
}

/// The answer to one save.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppendOutcome {
    /// All events were written.
    Written(WrittenEvents),
    /// An earlier save under the same idempotency key wrote them.
    AlreadyApplied(WrittenEvents),
    /// Nothing was written.
    Rejected(AppendRejection),
}

/// Where the events of a save are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrittenEvents {
    /// Position of the first event of the save; with the boundary, the write id.
    pub first: Position,
    /// Position of the last event of the save: its log position. A scheduled event may lie anywhere else.
    pub last: Position,
}

/// Why a save was not written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppendRejection {
    /// The save holds no event.
    NoEvents,
    /// No boundary has this hash.
    BoundaryUnknown,
    /// The boundary takes no events in its present state.
    BoundaryNotActive {
        /// The state.
        state: BoundaryState,
    },
    /// The boundary was deleted and created again since the request was checked.
    BoundaryRecreated {
        /// The incarnation that exists now.
        incarnation: EventId,
    },
    /// The idempotency key was used for a different request.
    IdempotencyKeyReused,
    /// A fact that the save depends on does not hold.
    ContextConflict {
        /// Index of the observation within the context.
        observation_index: u32,
        /// The position that was observed.
        expected: Position,
        /// The position of the latest match now.
        actual: Position,
    },
    /// An observed event has expired, or was removed, since the leader checked the context: what is the latest match now, only a check
    /// of the history can tell.
    ContextOutdated,
    /// The position of a tracked source is not larger than the last one.
    TrackingNotAdvanced {
        /// Name of the source.
        source: String,
        /// The position that the save carries.
        given: u64,
        /// The last one.
        current: u64,
    },
    /// The duty that made the request does not hold its lease any more.
    LeaseLost,
    /// The catalog cannot be changed so.
    Catalog(CatalogRejection),
    /// An event is scheduled further ahead than [`DELAY_MS_MAX`].
    DueTooFarAhead {
        /// Index of the event within the save.
        event_index: u32,
    },
    /// The boundary removes events, and its owner has not accepted conditions on a partial history.
    ConditionsRefused {
        /// The cut.
        removed_to: Position,
    },
    /// A `fire_if` names a removed position.
    FireIfRemoved {
        /// The cut.
        removed_to: Position,
    },
}

/// The furthest that an event can be scheduled ahead of the replicated clock, in milliseconds: 100 years of
/// 365.25 days.
pub const DELAY_MS_MAX: u64 = 3_155_760_000_000;

/// Why the catalog was not changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CatalogRejection {
    /// It is not one event of the catalog that happens at once.
    Malformed,
    /// The name does not match `^[A-Za-z_][A-Za-z0-9_]{0,62}$`.
    InvalidName,
    /// A boundary of this name exists.
    BoundaryExists,
    /// The name has the same hash as the name of a boundary that exists or existed; choose another name.
    HashCollision {
        /// The other boundary's name.
        existing: String,
    },
    /// A deleted boundary of this name had buckets of another width, which a name keeps.
    TimeBucketKept {
        /// That width in milliseconds.
        time_bucket_ms: u64,
    },
    /// The boundary is not in a state that the change begins with, or has another incarnation.
    Outdated,
    /// There is still data of the boundary.
    NotErased,
    /// The clock has yet to reach that of the cluster that the boundary comes from.
    TooEarly,
    /// The boundary of the catalog stays.
    Reserved,
    /// The boundary has conditions, which a limit without a partial history would refuse.
    HasConditions,
}

/// The answer to the removal of the next rows of a deleted boundary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EraseOutcome {
    /// Rows were removed.
    Erased {
        /// Whether there may be more.
        more: bool,
    },
    /// The boundary is not one whose data is to be removed, or has another incarnation.
    Outdated,
    /// The duty that asked does not hold its lease any more.
    LeaseLost,
}

/// The answer to the creation of an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CreateIndexOutcome {
    /// The index was created; the history gets its entries in the background.
    Created(CreatedIndex),
    /// An index of this name and definition was there already.
    AlreadyExists(CreatedIndex),
    /// Nothing was created.
    Rejected(IndexRejection),
}

/// The answer to the dropping of an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DropIndexOutcome {
    /// It is gone.
    Dropped,
    /// Nothing was dropped.
    Rejected(IndexRejection),
}

/// Why an index was not created or dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IndexRejection {
    /// The definition is invalid.
    Definition(DefinitionError),
    /// No boundary has this hash.
    BoundaryUnknown,
    /// The boundary was deleted and created again since the request was checked.
    BoundaryRecreated {
        /// The incarnation that exists now.
        incarnation: EventId,
    },
    /// The boundary cannot be changed in its present state.
    BoundaryNotActive {
        /// The state.
        state: BoundaryState,
    },
    /// An index of this name exists with another definition.
    IndexExists,
    /// The boundary has [`crate::index::definition::CREATED_MAX`] indexes.
    TooManyIndexes,
    /// No index has this name.
    IndexUnknown,
}

/// The answer to the acquisition of a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcquireLeaseOutcome {
    /// It is granted. A holder that asks again gets a new grant with a new epoch.
    Granted(Lease),
    /// Another node holds it.
    Held {
        /// That grant.
        lease: Lease,
        /// Time until it expires unless it is renewed, in milliseconds.
        remaining_ms: u64,
    },
    /// It cannot be granted.
    Rejected(LeaseRejection),
}

/// Why a lease cannot be granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseRejection {
    /// The boundary that it belongs to does not exist, is not active, or has another incarnation.
    BoundaryGone,
    /// The duration is below [`crate::lease::DURATION_MS_MIN`] or above [`crate::lease::DURATION_MS_MAX`].
    Duration,
    /// There are [`crate::lease::LEASES_MAX`] leases.
    TooMany,
}
