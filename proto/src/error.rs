//! `ApiError`: every error that a client can get, typed.
//!
//! The node makes one of these out of outcomes and faults, the mapping in `status.rs` carries it over the wire, and
//! the client gets the same value back.

mod wording;

use tonic::Code;

use self::wording::{HintShown, Outdated, Shown, conflict, exceeded, index_advice};
pub use crate::v1::LeaderHint;
use crate::{
    ClusterIdentity,
    query_text::QueryMistake,
    v1::{Position, Reason},
};

/// The `limit` of [`ApiError::LimitExceeded`] when the disks are nearly full; `actual` is the free bytes.
pub const MIN_FREE_BYTES_LIMIT: &str = "min_free_bytes";

/// The `limit` when a node accepts no more connections.
const CONNECTIONS_LIMIT: &str = "connections";

/// The name of the limit when a boundary holds as much as its quota allows.
pub const QUOTA_STORED_BYTES_LIMIT: &str = "quota.stored_bytes";

/// The name of the limit when one address has tried too many wrong passwords for one user.
pub const WRONG_PASSWORDS_LIMIT: &str = "wrong passwords in a row; then one attempt in 10 s";

/// The name of the limit when too many logins from one address have failed, whatever their users.
pub const FAILED_LOGINS_LIMIT: &str = "failed logins from this address; wait 2 s";

/// An error of the public API.
///
/// The texts in `why`, `failure`, `what` and `message` are cut to 1 KiB on the wire.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum ApiError {
    /// The request is malformed; nothing was written.
    #[error("invalid {field}: {why}")]
    InvalidRequest {
        /// Path of the field, for example `events[3].data`.
        field: String,
        /// What is wrong with it.
        why: String,
        /// The place and the kind of the mistake, if the field is a query text.
        mistake: Option<Box<QueryMistake>>,
    },
    /// The idempotency key was used with another request within its retention; nothing was written.
    #[error(
        "the idempotency key was used with another request, and that one is stored: if this is a repeat, do not send it \
         under a new key; otherwise give each request its own"
    )]
    IdempotencyKeyReused,
    /// A fact that the save was based on has changed; nothing was written. Read again and decide again.
    #[error("condition {observation_index} no longer holds: {}", conflict(.expected, .actual))]
    ContextConflict {
        /// Index of the observation in the request.
        observation_index: u32,
        /// The position that the request named.
        expected: Position,
        /// Position of the latest visible event that matches; `(-1,-1)` if nothing does. `(0,0)`: retention has removed
        /// the events at `expected`.
        actual: Position,
    },
    /// No boundary has this name.
    #[error("boundary {boundary:?} does not exist: create it first")]
    BoundaryUnknown {
        /// The name.
        boundary: String,
    },
    /// The boundary is being prepared and will soon take events.
    #[error("boundary {boundary:?} is being provisioned")]
    BoundaryProvisioning {
        /// The name.
        boundary: String,
    },
    /// The boundary could not be prepared.
    #[error("boundary {boundary:?} could not be provisioned: {failure}")]
    BoundaryFailed {
        /// The name.
        boundary: String,
        /// What failed.
        failure: String,
    },
    /// The boundary was deleted, and its data is being removed; its name can be used again afterwards.
    #[error("boundary {boundary:?} is being deleted")]
    BoundaryInactive {
        /// The name.
        boundary: String,
    },
    /// The boundary exists, and this node has not opened it yet.
    #[error("boundary {boundary:?} is not installed on this node yet")]
    BoundaryNotInstalled {
        /// The name.
        boundary: String,
    },
    /// The name is taken by a boundary with another definition.
    #[error("boundary {boundary:?} exists with another definition")]
    BoundaryExists {
        /// The name.
        boundary: String,
    },
    /// Another boundary's name has the same hash.
    #[error("the names {boundary:?} and {other:?} have the same hash: choose another name")]
    BoundaryHashCollision {
        /// The name asked for.
        boundary: String,
        /// The boundary that exists.
        other: String,
    },
    /// This node does not lead and could not pass the request on; nothing was written.
    #[error("this node does not lead{}", HintShown(.leader))]
    NotLeader {
        /// The leader as far as this node knows.
        leader: Option<LeaderHint>,
    },
    /// No majority of the voters can be reached; nothing was written.
    #[error("no quorum can be reached")]
    NoQuorum,
    /// The node is stopping and takes no requests; nothing was written.
    #[error("the node is stopping")]
    Stopping,
    /// The node has started and is not ready yet; nothing was written.
    #[error("the node is recovering")]
    Recovering,
    /// The save may or may not have been written. Repeat it with the same idempotency key to find out.
    #[error("the outcome is unknown ({cause}): repeat with the same idempotency key to find out")]
    OutcomeUnknown {
        /// Why the node could not learn the outcome.
        cause: UnknownCause,
    },
    /// A limit was exceeded; nothing was written.
    #[error("{}", exceeded(.limit, .field.as_deref(), *.maximum, *.actual))]
    LimitExceeded {
        /// Name of the limit as in the configuration, for example `max_event_bytes`.
        limit: String,
        /// The path of the field that exceeds it, for example `events[3].event_type`, if the limit is about one field.
        field: Option<String>,
        /// The value of the limit.
        maximum: u64,
        /// The value found.
        actual: u64,
        /// Whether the same request can ever succeed.
        kind: LimitKind,
    },
    /// The node did not apply the position asked for before the deadline.
    #[error("the node has applied event id {applied_event_id}, but the read needs {wanted_event_id}")]
    NotCaughtUp {
        /// The last event id that the node has applied.
        applied_event_id: u64,
        /// The event id that the read needs.
        wanted_event_id: u64,
    },
    /// The deadline passed before anything was done; nothing was written.
    #[error("the deadline passed before anything was done")]
    DeadlineExceeded,
    /// This release does not support the request.
    #[error("{what} is not supported by this release")]
    NotSupported {
        /// The unsupported feature.
        what: String,
    },
    /// A fault of the node; its log says more.
    #[error("internal fault: {what}")]
    Internal {
        /// What the node was doing.
        what: String,
    },
    /// The requested item does not exist.
    #[error("{what} not found")]
    NotFound {
        /// The missing item.
        what: String,
    },
    /// The position of a tracked source is not larger than the one that the boundary has; nothing was written.
    #[error(
        "source {tracked:?} is at {current} already, but the append carries {given}: continue after {current}"
    )]
    TrackingNotAdvanced {
        /// Name of the source.
        tracked: String,
        /// The position that the save carried.
        given: u64,
        /// The position that the boundary has.
        current: u64,
    },
    /// The name is taken by an index with another definition.
    #[error("index {index:?} exists with another definition: choose another name, or drop it first")]
    IndexExists {
        /// Name of the index.
        index: String,
    },
    /// The name is taken by a consumer group with another definition.
    #[error(
        "consumer group {group:?} exists with another definition: choose another name, or change it with \
         `tidemark group change`, which keeps its progress"
    )]
    GroupExists {
        /// Name of the group.
        group: String,
    },
    /// The search for a latest match exceeded its scan budget; nothing was written.
    #[error(
        "the search for the latest match of query {index} exceeds {limit} ({maximum}): {}",
        index_advice(.fields, .unfinished_index.as_deref())
    )]
    ScanBudgetExceeded {
        /// Name of the limit as in the configuration: `check_scan_keys` or `check_scan_ms` for a save,
        /// `read_scan_keys` or `read_scan_ms` for a read.
        limit: String,
        /// The value of the limit.
        maximum: u64,
        /// Index of the observation of a save, or of the criterion of a read.
        index: u32,
        /// Fields that an index should cover; none: no index can help.
        fields: Vec<String>,
        /// The index that will serve the search once it is built.
        unfinished_index: Option<String>,
    },
    /// The event has happened: it can be neither cancelled nor moved any more; nothing was changed.
    #[error("{what} has happened already")]
    EventHappened {
        /// Which event.
        what: String,
    },
    /// Credentials are missing, have expired or are not valid; nothing was written.
    #[error("{why}")]
    Unauthenticated {
        /// Which of these.
        why: String,
    },
    /// The caller may not make this request; nothing was written.
    #[error("{what} is not permitted")]
    PermissionDenied {
        /// The refused action.
        what: String,
    },
    /// The caller no longer holds its lease; nothing was written.
    #[error("the lease is not held any more")]
    LeaseLost,
    /// The boundary was deleted while it was read.
    #[error("boundary {boundary:?} was deleted")]
    BoundaryDeleted {
        /// The name.
        boundary: String,
    },
    /// Another subscriber uses this name.
    #[error(
        "subscriber {subscriber:?} is connected to node {node_id} already (its lease runs for another {remaining_ms} ms \
         unless it is renewed): end that one, or choose another name"
    )]
    SubscriberBusy {
        /// The name.
        subscriber: String,
        /// The node that serves the other subscriber.
        node_id: u64,
        /// Milliseconds until the other subscriber's lease expires, unless it is renewed.
        remaining_ms: u64,
    },
    /// The membership change was refused; nothing was changed.
    #[error("the members were not changed: {why}")]
    MembersUnchanged {
        /// The reason, and what to do.
        why: String,
    },
    /// A member's release does not support the request; nothing was written.
    #[error("{}: upgrade every member first", Outdated(*.node_id, *.feature_level, *.needed_level))]
    MemberOutdated {
        /// The member.
        node_id: u64,
        /// The newest feature level that it can apply; 0: it has not answered the leader yet.
        feature_level: u32,
        /// The level that the request needs.
        needed_level: u32,
    },
    /// The call was meant for another cluster than that of the node; nothing was done.
    #[error(
        "the node belongs to another cluster, {found}: check the client's addresses, and those that the nodes advertise"
    )]
    OtherCluster {
        /// The cluster of the node.
        found: ClusterIdentity,
    },
    /// The request needs events that retention has removed, or may remove; nothing was written.
    #[error("{message}")]
    HistoryRemoved {
        /// All events up to here are removed; none: no event yet.
        removed_to: Option<Position>,
        /// What happened, and what to do.
        message: String,
    },
    /// The request names a position that a restore has lost; nothing was written.
    #[error("{message}")]
    HistoryLost {
        /// Everything up to here has survived.
        last_position: Position,
        /// What happened, and what to do.
        message: String,
    },
    /// An error without a known reason. It comes from the connection, a proxy, or a node of a later release, and
    /// [`is_lost`](Self::is_lost) says whether an append may have been written.
    #[error("{message} ({code:?})")]
    Transport {
        /// The gRPC code.
        code: Code,
        /// The message that came with it.
        message: String,
    },
}

/// Whether the same request can succeed later or elsewhere ([`ApiError::LimitExceeded`]).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LimitKind {
    /// The request itself is too large and can never succeed.
    Size,
    /// A queue or quota is full at the moment.
    Queue,
}

/// Why a node could not learn an outcome ([`ApiError::OutcomeUnknown`]).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum UnknownCause {
    /// The leader that took the request lost its leadership or could not be reached any more.
    #[error("the leader was replaced, or could not be reached")]
    LeadershipLost,
    /// The deadline passed while the entry was in flight.
    #[error("deadline passed")]
    Deadline,
    /// The node stopped while the entry was in flight.
    #[error("node stopping")]
    Stopping,
}

/// What a caller may do with the same request after an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Retry {
    /// Repeating the request unchanged does not help.
    Never,
    /// At once, on another node if there is one: nothing was written.
    AtOnce,
    /// After a pause: nothing was written.
    AfterBackoff,
    /// Repeat a save only with the same idempotency key, because it may have been written. A read is always safe to
    /// repeat.
    WithIdempotencyKey,
}

impl ApiError {
    /// What a caller may do with the same request.
    pub fn retryable(&self) -> Retry {
        match self {
            Self::InvalidRequest { .. }
            | Self::IdempotencyKeyReused
            | Self::ContextConflict { .. }
            | Self::BoundaryUnknown { .. }
            | Self::BoundaryFailed { .. }
            | Self::BoundaryExists { .. }
            | Self::BoundaryHashCollision { .. }
            | Self::NotSupported { .. }
            | Self::Internal { .. }
            | Self::NotFound { .. }
            | Self::EventHappened { .. }
            | Self::TrackingNotAdvanced { .. }
            | Self::IndexExists { .. }
            | Self::GroupExists { .. }
            | Self::ScanBudgetExceeded { .. }
            | Self::BoundaryInactive { .. }
            | Self::Unauthenticated { .. }
            | Self::PermissionDenied { .. }
            | Self::LeaseLost
            | Self::BoundaryDeleted { .. }
            | Self::SubscriberBusy { .. }
            | Self::HistoryRemoved { .. }
            | Self::HistoryLost { .. }
            | Self::MembersUnchanged { .. } => Retry::Never,
            // The member has not reported its level yet, and may report a sufficient one in a moment.
            Self::MemberOutdated { feature_level: 0, .. } => Retry::AfterBackoff,
            Self::MemberOutdated { .. } => Retry::Never,
            Self::NotLeader { .. } | Self::Stopping | Self::OtherCluster { .. } => Retry::AtOnce,
            Self::BoundaryProvisioning { .. }
            | Self::BoundaryNotInstalled { .. }
            | Self::NoQuorum
            | Self::Recovering
            | Self::NotCaughtUp { .. }
            | Self::DeadlineExceeded => Retry::AfterBackoff,
            Self::LimitExceeded { kind, .. } => match kind {
                LimitKind::Size => Retry::Never,
                LimitKind::Queue => Retry::AfterBackoff,
            },
            Self::OutcomeUnknown { .. } => Retry::WithIdempotencyKey,
            Self::Transport { code, .. } => retry_of_code(*code),
        }
    }

    /// Whether the answer was lost: the error comes from the transport, and the request may have reached the node.
    pub fn is_lost(&self) -> bool {
        matches!(self, Self::Transport { .. }) && self.retryable() == Retry::WithIdempotencyKey
    }

    /// Whether the disks are nearly full, or the boundary holds what its quota allows. That lasts until an operator acts.
    pub fn is_out_of_space(&self) -> bool {
        matches!(self, Self::LimitExceeded { limit, .. } if limit == MIN_FREE_BYTES_LIMIT || limit == QUOTA_STORED_BYTES_LIMIT)
    }

    /// Whether the request was refused because of who made it. That says nothing about earlier attempts.
    pub fn is_about_caller(&self) -> bool {
        matches!(self, Self::Unauthenticated { .. } | Self::PermissionDenied { .. })
    }

    /// Whether the node accepts no more connections. Another node may.
    pub fn is_out_of_connections(&self) -> bool {
        matches!(self, Self::LimitExceeded { limit, .. } if limit == CONNECTIONS_LIMIT)
    }

    /// The reason that is sent on the wire; [`Reason::Unspecified`] for a failure of the transport.
    pub fn reason(&self) -> Reason {
        match self {
            Self::InvalidRequest { .. } => Reason::InvalidRequest,
            Self::IdempotencyKeyReused => Reason::IdempotencyKeyReused,
            Self::ContextConflict { .. } => Reason::ContextConflict,
            Self::BoundaryUnknown { .. } => Reason::BoundaryUnknown,
            Self::BoundaryProvisioning { .. } => Reason::BoundaryProvisioning,
            Self::BoundaryFailed { .. } => Reason::BoundaryFailed,
            Self::BoundaryNotInstalled { .. } => Reason::BoundaryNotInstalled,
            Self::BoundaryExists { .. } => Reason::BoundaryExists,
            Self::BoundaryHashCollision { .. } => Reason::BoundaryHashCollision,
            Self::NotLeader { .. } => Reason::NotLeader,
            Self::NoQuorum => Reason::NoQuorum,
            Self::Stopping => Reason::Stopping,
            Self::Recovering => Reason::Recovering,
            Self::OutcomeUnknown { .. } => Reason::OutcomeUnknown,
            Self::LimitExceeded { .. } => Reason::LimitExceeded,
            Self::NotCaughtUp { .. } => Reason::NotCaughtUp,
            Self::DeadlineExceeded => Reason::DeadlineExceeded,
            Self::NotSupported { .. } => Reason::NotSupported,
            Self::Internal { .. } => Reason::Internal,
            Self::NotFound { .. } => Reason::NotFound,
            Self::EventHappened { .. } => Reason::EventHappened,
            Self::TrackingNotAdvanced { .. } => Reason::TrackingNotAdvanced,
            Self::IndexExists { .. } => Reason::IndexExists,
            Self::GroupExists { .. } => Reason::GroupExists,
            Self::MembersUnchanged { .. } => Reason::MembersUnchanged,
            Self::MemberOutdated { .. } => Reason::MemberOutdated,
            Self::ScanBudgetExceeded { .. } => Reason::ScanBudgetExceeded,
            Self::BoundaryInactive { .. } => Reason::BoundaryInactive,
            Self::Unauthenticated { .. } => Reason::Unauthenticated,
            Self::PermissionDenied { .. } => Reason::PermissionDenied,
            Self::LeaseLost => Reason::LeaseLost,
            Self::BoundaryDeleted { .. } => Reason::BoundaryDeleted,
            Self::SubscriberBusy { .. } => Reason::SubscriberBusy,
            Self::OtherCluster { .. } => Reason::OtherCluster,
            Self::HistoryRemoved { .. } => Reason::HistoryRemoved,
            Self::HistoryLost { .. } => Reason::HistoryLost,
            Self::Transport { .. } => Reason::Unspecified,
        }
    }

    /// The path of the request's field that was refused, for example `events[3].data`.
    pub fn field(&self) -> Option<&str> {
        match self {
            Self::InvalidRequest { field, .. } => Some(field),
            Self::LimitExceeded { field, .. } => field.as_deref(),
            _ => None,
        }
    }

    /// An [`ApiError::LimitExceeded`] for a request that can never succeed.
    pub fn too_large(limit: impl Into<String>, maximum: u64, actual: u64) -> Self {
        Self::LimitExceeded { limit: limit.into(), field: None, maximum, actual, kind: LimitKind::Size }
    }

    /// An [`ApiError::LimitExceeded`] for a queue or a quota that is full at the moment.
    pub fn full(limit: impl Into<String>, maximum: u64, actual: u64) -> Self {
        Self::LimitExceeded { limit: limit.into(), field: None, maximum, actual, kind: LimitKind::Queue }
    }

    /// As [`too_large`](Self::too_large), for one field of the request.
    pub fn field_too_large(field: impl std::fmt::Display, limit: &str, maximum: u64, actual: u64) -> Self {
        let field = Some(field.to_string());
        Self::LimitExceeded { limit: limit.to_owned(), field, maximum, actual, kind: LimitKind::Size }
    }

    /// An [`ApiError::InvalidRequest`].
    pub fn invalid(field: impl Into<String>, why: impl Into<String>) -> Self {
        Self::InvalidRequest { field: field.into(), why: why.into(), mistake: None }
    }

    /// An [`ApiError::HistoryRemoved`] whose message ends with `advice`.
    pub fn history_removed(removed_to: Option<Position>, advice: &str) -> Self {
        let cut = removed_to.map(|cut| format!(" up to {}", Shown(&cut))).unwrap_or_default();
        Self::HistoryRemoved { removed_to, message: format!("old events are removed{cut}: {advice}") }
    }

    /// An [`ApiError::HistoryLost`] with the usual advice.
    pub fn history_lost(last_position: Position) -> Self {
        let Position { commit_position, prepare_position } = last_position;
        let message = format!(
            "the position belongs to a history that a restore has lost after {commit_position}/{prepare_position}: discard what \
             was derived from later events, and read again from there"
        );
        Self::HistoryLost { last_position, message }
    }
}

/// Codes that libraries and proxies also use for broken connections are read as "may have been written".
fn retry_of_code(code: Code) -> Retry {
    match code {
        Code::Ok
        | Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::FailedPrecondition
        | Code::OutOfRange
        | Code::Unimplemented
        | Code::DataLoss
        | Code::Unauthenticated => Retry::Never,
        // gRPC uses this code for an oversized answer, and for a connection that ended with ENHANCE_YOUR_CALM.
        Code::ResourceExhausted
        | Code::Cancelled
        | Code::Unknown
        | Code::DeadlineExceeded
        | Code::Aborted
        | Code::Internal
        | Code::Unavailable => Retry::WithIdempotencyKey,
    }
}
