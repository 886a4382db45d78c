//! The errors of the client.

use tidemark_proto::ApiError;

/// The error of one call. An immediate retry does not help: the client has already retried.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A node refused the request permanently. For a save: nothing was written.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// The deadline passed, and the save may or may not have been written. Saving the same request again, with its
    /// conditions and this key, returns the first result if it was, and writes it if it was not. Only
    /// [`Decide::try_run`](crate::Decide::try_run) returns the conditions of a decision.
    #[error(
        "the outcome is unknown: repeat the append with the idempotency key {idempotency_key:?} and the same conditions to find out, \
         or repeat the decision with that key"
    )]
    OutcomeUnknown {
        /// The key of the save, the caller's or the generated one.
        idempotency_key: String,
    },
    /// No node could serve the call before the deadline. For a save: nothing was written.
    #[error("no node could serve the call in time{}", Because(.last))]
    Unavailable {
        /// The error of the last attempt, or of the one before it if the deadline cut the last one short. Absent if there
        /// was no time for an attempt.
        last: Option<ApiError>,
    },
    /// An address is not of the form `host:port`, with or without `http://` or `https://` before it.
    #[error("{address:?} is not a valid address: give host:port")]
    InvalidAddress {
        /// As given.
        address: String,
    },
    /// The options name no address at all.
    #[error("no address to connect to: give at least one")]
    NoAddress,
}

impl Error {
    /// A fact that the save was based on has changed: read again and decide again.
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Api(ApiError::ContextConflict { .. }))
    }
}

struct Because<'a>(&'a Option<ApiError>);

impl std::fmt::Display for Because<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            Some(last) => write!(f, ": {last}"),
            None => f.write_str(
                ": the time ran out before one was asked, so check the timeout and `max_in_flight`",
            ),
        }
    }
}
