//! How far a replica has applied the log. Apply publishes it; snapshots, reads and duties watch it.

pub(crate) mod operations;

use tidemark_state_machine::schedule::NextMoments;

use crate::types::LogId;

/// How far this replica's state is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The last applied entry.
    pub log_id: Option<LogId>,
    /// The replicated clock, milliseconds since 1970.
    pub clock_ms: u64,
    /// The last assigned event id.
    pub last_event_id: u64,
    /// The newest feature level that every member supports.
    pub feature_level: u32,
    /// What time alone will change next.
    pub next: NextMoments,
    /// The clock after the last chunk in which more events came due than a tail check should look at; 0 if there
    /// was none since the start.
    pub flooded_at_ms: u64,
}

impl Progress {
    /// Index of the last applied entry; 0 if there is none.
    pub fn index(&self) -> u64 {
        self.log_id.map_or(0, |log_id| log_id.index)
    }
}
