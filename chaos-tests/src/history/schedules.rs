//! What a client did with scheduled and expiring events.

use tidemark_storage::Position;

/// What the only client of the boundary with schedules did and saw.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Planned {
    /// An event was saved, to happen later.
    Saved {
        /// Its label.
        event_id: String,
        /// How much later.
        delay_ms: u64,
        /// How long it is to be visible; nothing: for ever.
        ttl_ms: Option<u64>,
        /// Its future position; `None` if the outcome of the save is unknown.
        position: Option<Position>,
    },
    /// Its cancellation was acknowledged.
    Cancelled {
        /// Its label.
        event_id: String,
    },
    /// It is to happen at another time: that was acknowledged.
    Moved {
        /// Its label.
        event_id: String,
        /// Where it will be.
        position: Position,
    },
    /// It may have been taken back, or moved.
    Unclear {
        /// Its label.
        event_id: String,
    },
    /// A linearizable read of everything was answered.
    Read {
        /// The replicated clock.
        clock_ms: u64,
        /// What it saw.
        events: Vec<Shown>,
    },
}

/// An event that was saved to happen later, as it is read. The buckets of its boundary are milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shown {
    /// Its label.
    pub event_id: String,
    /// Its place.
    pub position: Position,
    /// When it was saved, by the replicated clock.
    pub appended_ms: u64,
    /// When it expires.
    pub expires_at_ms: Option<u64>,
}
