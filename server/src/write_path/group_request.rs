//! The commands of consumer groups on their way into the log, and what they answer.

use prost::Message;
use tidemark_proto::{
    ApiError,
    peer::{
        DeleteGroupResult, GroupResult, ParkedDone, ParkedResult, delete_group_result, forward_request,
        forward_response, parked_result,
    },
    record,
};
use tidemark_raft::Handle;
use tidemark_state_machine::{
    Command, CreateGroupOutcome, DeleteGroupOutcome, FloorOutcome, Group, GroupSettled, Outcome,
    ParkedOutcome, RemoveSettledOutcome,
    command::{
        AdvanceFloors, ChangeGroups, CreateGroup, DeleteGroup, FEATURE_LEVEL_INCARNATIONS, GroupChange,
        ParkedRange, RemoveSettled, Settle,
    },
    context::{position_from_record, position_to_record},
    fault::Malformed,
};
use tidemark_storage::{BoundaryHash, EventId};

use crate::convert::errors;

/// A change of consumer groups; stamped when it enters the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupWork {
    /// The creation of a group.
    Create(CreateGroup),
    /// The deletion of a group, or of its next rows.
    Delete(DeleteGroup),
    /// Parked events that are delivered again.
    Replay(ParkedRange),
    /// Parked events that are forgotten.
    Purge(ParkedRange),
    /// The removal of events that all groups are done with. Only a leader asks itself for it.
    RemoveSettled(RemoveSettled),
    /// What became of deliveries. Only a leader asks itself for it.
    Settle {
        /// The term of the leadership that delivered: under another one it says nothing.
        term: u64,
        /// The settlements.
        settle: Settle,
    },
    /// How far nothing is left to deliver. Only a leader asks itself for it.
    Advance {
        /// The term of the leadership that knows: another one may have something in flight there.
        term: u64,
        /// The floors.
        advance: AdvanceFloors,
    },
    /// A deletion, replay, purge, settlement or advance that names the incarnations of its boundaries.
    Change {
        /// The only term under which it may enter the log; none: any.
        term: Option<u64>,
        /// The change.
        change: ChangeGroups,
    },
}

/// What became of a [`GroupWork`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupAnswer {
    /// Of a creation.
    Created(CreateGroupOutcome),
    /// Of a deletion.
    Deleted(DeleteGroupOutcome),
    /// Of a replay or a purge.
    Parked(ParkedOutcome),
    /// Of the removal of settled events.
    RemovedSettled(RemoveSettledOutcome),
    /// Of settlements, one for each group, in order.
    Settled(Vec<GroupSettled>),
    /// Of floors, in order.
    Advanced(Vec<FloorOutcome>),
}

impl GroupWork {
    /// Limits the work to these incarnations, one for each group that it names, if all members can apply that.
    pub(crate) fn within(self, incarnations: Vec<EventId>, raft: &Handle) -> Self {
        if raft.progress().borrow().feature_level < FEATURE_LEVEL_INCARNATIONS {
            return self;
        }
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
            Self::RemoveSettled(remove) => Command::RemoveSettled(RemoveSettled { time_ms, ..*remove }),
            Self::Settle { settle, .. } => Command::Settle(Settle { time_ms, ..settle.clone() }),
            Self::Advance { advance, .. } => {
                Command::AdvanceFloors(AdvanceFloors { time_ms, ..advance.clone() })
            }
        }
    }

    /// Reads a change that another node has forwarded.
    pub(super) fn forwarded(change: record::ChangeGroups) -> Result<Self, Malformed> {
        let change = ChangeGroups::from_record(change)?;
        match change.change {
            GroupChange::Delete(_) | GroupChange::Replay(_) | GroupChange::Purge(_) => {
                Ok(Self::Change { term: None, change })
            }
            // Only the leader that delivered knows these.
            GroupChange::Settle(_) | GroupChange::Advance(_) => Err(Malformed::Group),
        }
    }

    /// The work as it is forwarded; nothing for what a leader does by itself.
    pub(super) fn into_request(self) -> Option<forward_request::Kind> {
        Some(match self {
            Self::Create(create) => forward_request::Kind::CreateGroup(create.to_record()),
            Self::Delete(delete) => forward_request::Kind::DeleteGroup(delete.to_record()),
            Self::Replay(range) => forward_request::Kind::ReplayParked(range.to_record()),
            Self::Purge(range) => forward_request::Kind::PurgeParked(range.to_record()),
            Self::Change { term: None, change } => forward_request::Kind::ChangeGroups(change.to_record()),
            Self::RemoveSettled(_) | Self::Settle { .. } | Self::Advance { .. } | Self::Change { .. } => {
                return None;
            }
        })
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
            | Outcome::Import(_)
            | Outcome::Digest { .. } => return None,
        })
    }

    /// The answer as it is sent to the node that forwarded the work.
    pub(super) fn into_response(self) -> Result<forward_response::Result, ApiError> {
        match self {
            Self::Created(CreateGroupOutcome::Created(group) | CreateGroupOutcome::AlreadyExists(group)) => {
                Ok(forward_response::Result::Group(GroupResult {
                    boundary_hash: group.life.boundary.0,
                    name: group.life.name.clone(),
                    row: Some(group.to_record()),
                }))
            }
            // The node that asked knows the names and fills them in.
            Self::Created(CreateGroupOutcome::Rejected(rejection)) => {
                Err(errors::group_rejection(rejection, "", ""))
            }
            Self::Deleted(outcome) => {
                let result = match outcome {
                    DeleteGroupOutcome::Deleted { more } => delete_group_result::Result::Deleted(more),
                    DeleteGroupOutcome::GroupGone => delete_group_result::Result::Gone(true),
                };
                Ok(forward_response::Result::DeleteGroup(DeleteGroupResult { result: Some(result) }))
            }
            Self::Parked(outcome) => {
                let result = match outcome {
                    ParkedOutcome::Done { count, next } => {
                        parked_result::Result::Done(ParkedDone { count, next: next.map(position_to_record) })
                    }
                    ParkedOutcome::GroupGone => parked_result::Result::Gone(true),
                };
                Ok(forward_response::Result::Parked(ParkedResult { result: Some(result) }))
            }
            Self::RemovedSettled(_) | Self::Settled(_) | Self::Advanced(_) => {
                Err(ApiError::Internal { what: "answer what nobody can forward".to_owned() })
            }
        }
    }

    /// Reads the group that was created or existed.
    pub(super) fn created(result: GroupResult) -> Option<Self> {
        let group = Group::from_record(BoundaryHash(result.boundary_hash), &result.name, result.row?)?;
        Some(Self::Created(CreateGroupOutcome::AlreadyExists(group)))
    }

    /// Reads the answer to a deletion.
    pub(super) fn deleted(result: DeleteGroupResult) -> Option<Self> {
        Some(Self::Deleted(match result.result? {
            delete_group_result::Result::Deleted(more) => DeleteGroupOutcome::Deleted { more },
            delete_group_result::Result::Gone(_) => DeleteGroupOutcome::GroupGone,
        }))
    }

    /// Reads the answer to a replay or a purge.
    pub(super) fn parked(result: ParkedResult) -> Option<Self> {
        Some(Self::Parked(match result.result? {
            parked_result::Result::Done(ParkedDone { count, next }) => {
                ParkedOutcome::Done { count, next: next.map(position_from_record) }
            }
            parked_result::Result::Gone(_) => ParkedOutcome::GroupGone,
        }))
    }
}
