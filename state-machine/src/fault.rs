//! Faults: what stops the node, as opposed to a rejection, which is an outcome.

use thiserror::Error;
use tidemark_storage::error::Error as StorageError;

/// Why the state cannot be read or advanced. The node stops writing and says so; nothing is retried here.
#[derive(Debug, Error)]
pub enum Fault {
    /// The database failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The log holds a command of a newer feature level than this build supports.
    #[error(
        "the log holds a command of feature level {level_needed}, but this build supports level \
         {level_supported}: start a release that supports level {level_needed}"
    )]
    UnknownCommand {
        /// The level that a release must support to apply the command.
        level_needed: u32,
        /// The newest level that this build supports.
        level_supported: u32,
    },
    /// The state has come from commands of a newer feature level than this node supports.
    #[error(
        "the cluster has agreed on feature level {level_needed}, but this node supports level {level_supported}: \
         start a release that supports level {level_needed}, or raise cluster.feature_level"
    )]
    NewerState {
        /// The level that every member must support.
        level_needed: u32,
        /// The newest one that this node supports.
        level_supported: u32,
    },
    /// The entry is no protobuf message of a command.
    #[error("decoding a command of the log failed: {source}")]
    Undecodable {
        /// Where decoding stopped.
        #[source]
        source: prost::DecodeError,
    },
    /// The entry decodes, and holds what no leader may propose.
    #[error("a command of the log is malformed: {0}")]
    Malformed(#[from] Malformed),
    /// The entry belongs to the log of another group.
    #[error("the log of group {expected} holds a command of group {found}")]
    ForeignGroup {
        /// The group whose log is read.
        expected: u32,
        /// The group that the command names.
        found: u32,
    },
    /// A row of the database does not have the form that its table prescribes.
    #[error("a row of table {table} is corrupt, its key is {}", hex::encode(.key))]
    CorruptRow {
        /// The table's name.
        table: &'static str,
        /// The physical key.
        key: Vec<u8>,
        /// What the value's decoder says, if it was the decoder that refused it.
        #[source]
        source: Option<prost::DecodeError>,
    },
}

/// What no leader may propose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Malformed {
    /// The command is of a supported level, yet of no known kind.
    #[error("a command of feature level {feature_level} is of no kind known at that level")]
    NoKind {
        /// The level that it names.
        feature_level: u32,
    },
    /// The entry's time is above [`crate::command::TIME_MS_MAX`].
    #[error("the time {time_ms} ms is out of range")]
    TimeTooLarge {
        /// The time.
        time_ms: u64,
    },
    /// An event id would exceed `i64::MAX`.
    #[error("an event id exceeds the largest signed 64-bit number")]
    EventIdTooLarge,
    /// An event has both a delay and a time of delivery.
    #[error("an event has both a delay and a time of delivery")]
    DelayAndDeliverAt,
    /// An event that happens at once depends on facts of later.
    #[error("an event that happens at once has conditions for later")]
    ConditionalNow,
    /// The verdict on a conditional event is not as a leader writes it.
    #[error("the verdict on a conditional event is not well formed")]
    Resolution,
    /// A lifetime of 0 ms.
    #[error("an event has a lifetime of 0 ms")]
    TtlZero,
    /// The hash of an idempotency key is not 16 bytes long.
    #[error("the hash of an idempotency key is not 16 bytes long")]
    KeyHashLength,
    /// The digest of a request is not 32 bytes long.
    #[error("the digest of a request is not 32 bytes long")]
    RequestDigestLength,
    /// The context of a save, or what was found about it, is not as a leader writes it.
    #[error("the condition of an append is not well formed")]
    Context,
    /// The definition of an index is not as a leader writes it.
    #[error("the definition of an index is not well formed")]
    IndexDefinition,
    /// The name of a lease, or its holder, is not as a leader writes it.
    #[error("a lease is not well formed")]
    Lease,
    /// A reader, or the position that it commits, is not as a leader writes it.
    #[error("a position of a reader is not well formed")]
    Reader,
    /// A consumer group, or what is said of its events, is not as a leader writes it.
    #[error("a consumer group, or a settlement of its events, is not well formed")]
    Group,
    /// A save in the log has a context that no leader checked.
    #[error("the condition of an append was not checked against the history")]
    ContextUnchecked,
    /// A step of an erasure is not as a node writes it.
    #[error("a step of an erasure is not well formed")]
    Erasure,
}
