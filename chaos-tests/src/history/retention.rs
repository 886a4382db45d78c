//! What the only client of a boundary with limits did and saw, and what erasures and scrubs have left.

use tidemark_storage::Position;

/// No limit that the client sets is lower.
pub const KEPT_EVENTS_MIN: u64 = 3;

/// One step of that client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Retained {
    /// A save was acknowledged.
    Saved {
        /// Of its event.
        position: Position,
        /// What its event is about.
        seat: u32,
        /// Its condition was that no event after this position is about the seat.
        after: Option<Position>,
    },
    /// A subscriber's position is stored, and is at most this; nothing: it may be deleted.
    Holds(Option<Position>),
    /// A linearizable read or a subscription got all events after a position without an error.
    Read {
        /// Nothing: from the oldest remaining event on.
        after: Option<Position>,
        /// What it got.
        events: Vec<Position>,
        /// The cut that the node reported.
        cut: Position,
    },
}

/// The log of one node after a scrub was finished.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scrubbed {
    /// The node.
    pub node: u64,
    /// An entry that was applied before the request.
    pub before_request: u64,
    /// The node's log was purged up to here.
    pub purged: Option<u64>,
}

/// An address is this, a number and a dot.
pub const ADDRESS_PREFIX: &str = "address-";

/// A person whose address was erased, and what a linearizable read of their events returned afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forgotten {
    /// It stood in their events and conditions.
    pub address: String,
    /// The positions of their events before the erasure.
    pub before: Vec<Position>,
    /// The positions afterwards, each with whether the event has the address.
    pub after: Vec<(Position, bool)>,
    /// Whether the address of a neighbour in the same save is still found.
    pub has_neighbour: bool,
    /// An event id by which one of their events had lost it.
    pub erased_by_id: i64,
    /// Acknowledged saves whose condition was that all their events have an address.
    pub saves: Vec<Position>,
}
