//! What a subscriber asks for.

use std::time::Duration;

use tidemark_state_machine::query::Query;
use tidemark_storage::Position;

use crate::reads::ReadLevel;

/// A subscription that can begin once its boundary is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidSubscription {
    /// The boundary's name.
    pub boundary: String,
    /// Which events; none: all of them.
    pub query: Option<Query>,
    /// It begins after this; none: at the latest match.
    pub after: Option<Position>,
    /// No other subscriber has this name at the same time.
    pub subscriber: Option<String>,
    /// How fresh the first read must be.
    pub level: ReadLevel,
    /// It begins after what the store keeps for the name.
    pub resume: bool,
    /// The idle time after which a heartbeat is sent.
    pub heartbeat: Duration,
}
