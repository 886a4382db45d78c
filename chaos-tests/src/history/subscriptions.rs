//! What subscribers received and committed.

use std::time::Duration;

use tidemark_storage::Position;

use super::events::{Query, SeenEvent};

/// One subscriber over all its streams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscribed {
    /// Only what matches; absent: everything.
    pub query: Option<Query>,
    /// What it was told, in the order in which it was.
    pub told: Vec<Told>,
}

/// What a subscriber was told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Told {
    /// A stream begins.
    Opened {
        /// When it was asked for.
        asked: Duration,
        /// Its first look has everything acknowledged before that.
        is_fresh: bool,
        /// It starts after this position; `None`: at the latest match.
        after: Option<Position>,
        /// That is what the store keeps for the subscriber.
        is_resumed: bool,
    },
    /// An event.
    Event(SeenEvent),
    /// Everything up to here was told, or does not match.
    Reached(Position),
    /// The same, and it is everything that there was at that look.
    CaughtUp(Position),
    /// A position that it committed was acknowledged.
    Committed {
        /// That position.
        position: Position,
        /// What is kept.
        kept: Position,
        /// When the answer was there.
        ended: Duration,
    },
}
