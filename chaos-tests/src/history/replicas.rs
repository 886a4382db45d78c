//! What the harness observed inside the nodes: elections, logs, clocks and final states.

use super::events::SeenEvent;

/// The replicated clock of a node when it had just moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockSeen {
    /// The node.
    pub node: u64,
    /// Its offset from the true time in milliseconds; negative if it lagged.
    pub ahead_ms: i64,
}

/// All events of one node at the end, when nothing is under way any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinalState {
    /// The node.
    pub node: u64,
    /// Its events, ascending.
    pub events: Vec<SeenEvent>,
    /// Its digest, if it was asked for.
    pub digest: Vec<u8>,
}

/// A leadership that the harness observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Election {
    /// The term.
    pub term: u64,
    /// Who leads in it.
    pub node: u64,
}

/// An entry that a node applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppliedEntry {
    /// The node.
    pub node: u64,
    /// Index of the entry.
    pub index: u64,
    /// Its term.
    pub term: u64,
}

/// An entry in the log of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedEntry {
    /// Its index.
    pub index: u64,
    /// Its term.
    pub term: u64,
    /// A hash of its payload.
    pub payload: [u8; 32],
    /// Hashes of the idempotency keys of the saves that it carries.
    pub keys: Vec<[u8; 16]>,
}

/// The log of a node at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogView {
    /// The node.
    pub node: u64,
    /// Its entries, ascending and without gaps; the first ones may be purged.
    pub entries: Vec<LoggedEntry>,
}
