//! The requests that a leader takes, with their answers and errors.

use std::sync::Arc;

use tidemark_proto::{ApiError, UnknownCause};
use tidemark_raft::types::LogId;
use tidemark_state_machine::{
    AcquireLeaseOutcome, AppendOutcome, ChangeScheduledOutcome, CreateIndexOutcome, DropIndexOutcome,
    EraseOutcome, ImportOutcome, PositionOutcome, ResolutionOutcome, command::AppendRequest,
};

use super::{group_request::GroupAnswer, sequencer::UnstampedCommand};

/// A request to the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteRequest {
    /// A validated save. Many share an entry. It is never copied on its way into the log: the caller keeps it for
    /// another leader.
    Append(Arc<AppendRequest>),
    /// Anything else.
    Single(UnstampedCommand),
}

/// The answer to a request.
#[derive(Clone, Debug, PartialEq)]
pub enum WriteAnswer {
    /// Of a save.
    Append(AppendOutcome),
    /// The catalog has its boundary.
    Bootstrapped,
    /// Rows were removed that time had made useless.
    Swept {
        /// Whether there may be more.
        more: bool,
    },
    /// Of conditional events whose time had come, in order.
    Resolved(Vec<ResolutionOutcome>),
    /// Of the change of an event that had not happened.
    ChangeScheduled(ChangeScheduledOutcome),
    /// Of the removal of rows.
    EraseBoundary(EraseOutcome),
    /// Of the creation of an index.
    CreateIndex(CreateIndexOutcome),
    /// Of the dropping of an index.
    DropIndex(DropIndexOutcome),
    /// Of the acquisition of a lease.
    AcquireLease(AcquireLeaseOutcome),
    /// Of the renewal of leases: whether each one is still held, in order.
    RenewLeases(Vec<bool>),
    /// Of the end of a lease: whether it was held until then.
    ReleaseLease(bool),
    /// Of positions, in the order of the request.
    CommitPositions(Vec<PositionOutcome>),
    /// Of a change of consumer groups.
    Group(GroupAnswer),
    /// Of ids for nodes that join.
    GaveNodeIds {
        /// The largest one ever given.
        last_id: u64,
    },
    /// Every member supports commands up to this level.
    RaisedFeatureLevel(u32),
    /// Of rows of another cluster.
    Import(ImportOutcome),
    /// Of a digest: the entry at which every replica digests its state.
    Digest(LogId),
    /// The leader answered a forwarded request with an error.
    Refused(ApiError),
}

/// Why there is no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// This node, or the node that it asked, does not lead. Nothing was written.
    #[error("the node asked does not lead")]
    NotLeader,
    /// The node asked leads, but no quorum follows it; another one may lead by now. Nothing was written.
    #[error("no quorum follows the node asked")]
    NoQuorum,
    /// A bound of the queue was reached and stayed so until the deadline. Nothing was written.
    #[error("{limit} is {maximum}, and {actual} exceeds it")]
    QueueFull {
        /// The limit's name.
        limit: &'static str,
        /// Its value.
        maximum: u64,
        /// What it would have been.
        actual: u64,
    },
    /// The request does not fit into an entry of the log. Nothing was written.
    #[error("{limit} is {maximum}, and {actual} exceeds it")]
    TooLarge {
        /// The limit's name.
        limit: &'static str,
        /// Its value.
        maximum: u64,
        /// The size found.
        actual: u64,
    },
    /// Too much has happened since the context was checked: check it again. Nothing was written.
    #[error("the condition has to be checked again")]
    TailTooLong,
    /// The check of a context would have to look at more than it may. Nothing was written.
    #[error("the check of condition {index} exceeds {limit} ({maximum})")]
    OverBudget {
        /// The limit's name.
        limit: &'static str,
        /// Its value.
        maximum: u64,
        /// Index of the observation within the context.
        index: u32,
        /// Fields of which an index would help.
        fields: Vec<String>,
    },
    /// A member does not know such commands. Nothing was written.
    #[error("node {node_id} supports feature level {level}, and level {needed} is needed")]
    MemberOutdated {
        /// The member.
        node_id: u64,
        /// What it supports; 0: it has not said.
        level: u32,
        /// What is needed.
        needed: u32,
    },
    /// The deadline passed while the request was queued. Nothing was written.
    #[error("the deadline passed in the queue")]
    Expired,
    /// The request entered the log, or may have.
    #[error("the outcome is unknown: {0}")]
    Unknown(UnknownCause),
    /// The node is stopping. Nothing was written.
    #[error("the node is stopping")]
    Stopping,
}
