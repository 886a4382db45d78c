//! The commands of consumer groups on their way into the log, and what they answer.

use prost::Message;
use tidemark_state_machine::{
    Command, CreateGroupOutcome, DeleteGroupOutcome, FloorOutcome, GroupSettled, Outcome, ParkedOutcome,
    RemoveSettledOutcome,
    command::{
        AdvanceFloors, ChangeGroups, CreateGroup, DeleteGroup, GroupChange, ParkedRange, Settle, Trim,
    },
};
use tidemark_storage::EventId;

/// A change of consumer groups; stamped when it enters the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupRequest {
    /// The creation of a group.
    Create(CreateGroup),
    /// The deletion of a group, or of its next rows.
    Delete(DeleteGroup),
    /// Parked events that are delivered again.
    Replay(ParkedRange),
    /// Parked events that are forgotten.
    Purge(ParkedRange),
    /// A step of retention. It is never forwarded.
    RemoveSettled(Trim),
    /// The outcome of deliveries. It is never forwarded.
    Settle {
        /// The term of the leadership that delivered: under another one it says nothing.
        term: u64,
        /// The settlements.
        settle: Settle,
    },
    /// How far nothing is left to deliver. It is never forwarded.
    Advance {
        /// The term of the leadership that knows: another one may have something in flight there.
        term: u64,
        /// The floors.
        advance: AdvanceFloors,
    },
    /// An update, deletion, replay, purge, settlement or advance that names the incarnations of its boundaries.
    Change {
        /// The only term under which it may enter the log; none: any.
        term: Option<u64>,
        /// The change.
        change: ChangeGroups,
    },
}

/// The outcome of a [`GroupRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupAnswer {
    /// Of a creation or an update.
    Created(CreateGroupOutcome),
    /// Of a deletion.
    Deleted(DeleteGroupOutcome),
    /// Of a replay or a purge.
    Parked(ParkedOutcome),
    /// Of a step of retention.
    RemovedSettled(RemoveSettledOutcome),
    /// Of settlements, one for each group, in order.
    Settled(Vec<GroupSettled>),
    /// Of floors, in order.
    Advanced(Vec<FloorOutcome>),
}

impl GroupRequest {
    /// Limits the request to these incarnations, one for each group that it names.
    pub(crate) fn within(self, incarnations: Vec<EventId>) -> Self {
        let term = self.term();
        let change = match self {
            Self::Delete(delete) => GroupChange::Delete(delete),
            Self::Replay(range) => GroupChange::Replay(range),
            Self::Purge(range) => GroupChange::Purge(range),
            Self::Settle { settle, .. } => GroupChange::Settle(settle),
            Self::Advance { advance, .. } => GroupChange::Advance(advance),
            Self::Create(_) | Self::RemoveSettled(_) | Self::Change { .. } => return self,
        };
        Self::Change { term, change: ChangeGroups { change, incarnations } }
    }

    /// The only term under which it may enter the log; none: any.
    pub(super) fn term(&self) -> Option<u64> {
        match self {
            Self::Settle { term, .. } | Self::Advance { term, .. } => Some(*term),
            Self::Change { term, .. } => *term,
            Self::Create(_) | Self::Delete(_) | Self::Replay(_) | Self::Purge(_) | Self::RemoveSettled(_) => {
                None
            }
        }
    }

    /// Its part in the budget of the queue, in bytes.
    pub(super) fn size(&self) -> usize {
        match self {
            Self::Create(create) => create.to_record().encoded_len(),
            Self::Delete(delete) => delete.group.name.len() + 64,
            Self::Replay(range) | Self::Purge(range) => range.group.name.len() + 128,
            Self::RemoveSettled(_) => 32,
            Self::Change { change, .. } => change.to_record().encoded_len(),
            Self::Settle { settle, .. } => settle.to_record().encoded_len(),
            Self::Advance { advance, .. } => advance.to_record().encoded_len(),
        }
    }

    /// The stamped command. Only a creation takes an event id.
    pub(super) fn command(&self, time_ms: u64, take_id: impl FnOnce() -> EventId) -> Command {
        match self {
            Self::Create(create) => {
                Command::CreateGroup(CreateGroup { time_ms, event_id: take_id(), ..create.clone() })
            }
            Self::Change { change, .. } => Command::ChangeGroups(change.clone().stamped(time_ms)),
            Self::Delete(delete) => Command::DeleteGroup(DeleteGroup { time_ms, ..delete.clone() }),
            Self::Replay(range) => Command::ReplayParked(ParkedRange { time_ms, ..range.clone() }),
            Self::Purge(range) => Command::PurgeParked(ParkedRange { time_ms, ..range.clone() }),
            Self::RemoveSettled(remove) => Command::RemoveSettled(Trim { time_ms, ..*remove }),
            Self::Settle { settle, .. } => Command::Settle(Settle { time_ms, ..settle.clone() }),
            Self::Advance { advance, .. } => {
                Command::AdvanceFloors(AdvanceFloors { time_ms, ..advance.clone() })
            }
        }
    }
}

impl GroupAnswer {
    /// The answer that an outcome is; nothing if it is not about groups.
    pub(super) fn from_outcome(outcome: Outcome) -> Option<Self> {
        Some(match outcome {
            Outcome::CreateGroup(outcome) => Self::Created(outcome),
            Outcome::DeleteGroup(outcome) => Self::Deleted(outcome),
            Outcome::ReplayParked(outcome) | Outcome::PurgeParked(outcome) => Self::Parked(outcome),
            Outcome::RemoveSettled(outcome) => Self::RemovedSettled(outcome),
            Outcome::Settle(outcomes) => Self::Settled(outcomes),
            Outcome::AdvanceFloors(outcomes) => Self::Advanced(outcomes),
            Outcome::AppendBatch(_)
            | Outcome::StaleBatch { .. }
            | Outcome::Ticked { .. }
            | Outcome::Bootstrapped
            | Outcome::EraseBoundary(_)
            | Outcome::CreateIndex(_)
            | Outcome::DropIndex(_)
            | Outcome::AcquireLease(_)
            | Outcome::RenewLeases(_)
            | Outcome::ReleaseLease(_)
            | Outcome::CommitPositions(_)
            | Outcome::ChangeScheduled(_)
            | Outcome::Swept { .. }
            | Outcome::ResolveConditional(_)
            | Outcome::GaveNodeIds { .. }
            | Outcome::RaisedFeatureLevel { .. }
            | Outcome::ClusterNonceSet
            | Outcome::Import(_)
            | Outcome::Digest { .. } => return None,
        })
    }
}
