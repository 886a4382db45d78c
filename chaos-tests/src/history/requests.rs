//! The saves and reads of clients, with their outcomes.

use std::time::Duration;

use tidemark_storage::Position;

use super::events::{Observation, Query, SeenEvent};

/// What a client may conclude about an append.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was acknowledged.
    Acknowledged {
        /// Position of its last event.
        position: Position,
    },
    /// It was refused: nothing of it was written.
    Rejected {
        /// The cause.
        why: String,
    },
    /// It was refused because an observation did not hold: nothing of it was written, by no attempt.
    Conflict {
        /// Which observation.
        observation: u32,
        /// What was observed, according to the answer.
        expected: Position,
        /// Where the latest match was.
        actual: Position,
        /// When the attempt began that got this answer.
        asked: Duration,
    },
    /// The client does not know.
    Unknown,
}

/// One append with all its attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Append {
    /// Who appended.
    pub client: u64,
    /// Present if attempts were repeated under it.
    pub idempotency_key: Option<String>,
    /// Its events in order.
    pub event_ids: Vec<String>,
    /// The facts that it depends on; none: it is unconditional.
    pub context: Vec<Observation>,
    /// Saves of one race observed one state, and each writes what changes it for all of them.
    pub race: Option<u64>,
    /// When the first attempt began.
    pub began: Duration,
    /// When the outcome was there.
    pub ended: Duration,
    /// The outcome.
    pub outcome: Outcome,
}

impl Append {
    /// Whether the client was told that it is written.
    pub fn is_acknowledged(&self) -> bool {
        matches!(self.outcome, Outcome::Acknowledged { .. })
    }
}

/// How fresh a read had to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// It sees everything acknowledged before it began.
    Linearizable,
    /// It sees this position and everything before it.
    AtLeast(Position),
    /// It sees what its node has.
    Local,
}

/// One answered read of all events from the oldest on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    /// Who read.
    pub client: u64,
    /// From which node.
    pub node: u64,
    /// How fresh.
    pub level: Level,
    /// When it began.
    pub began: Duration,
    /// When the answer was there.
    pub ended: Duration,
    /// What it saw.
    pub events: Vec<SeenEvent>,
}

/// One answered look for the latest match of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lookup {
    /// What was asked.
    pub query: Query,
    /// How fresh.
    pub level: Level,
    /// When it began.
    pub began: Duration,
    /// When the answer was there.
    pub ended: Duration,
    /// Where the match is; [`Position::NONE`]: there is none.
    pub position: Position,
}
