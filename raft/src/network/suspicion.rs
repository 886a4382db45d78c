//! Whether a follower takes its leader for dead, and which pre-votes it therefore denies (ADR 058).

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::types::Vote;

#[derive(Default)]
pub(crate) struct Suspicion {
    /// There is a reason to dial the leader.
    pub(crate) raised: Notify,
    pub(crate) stance: Mutex<Stance>,
}

#[derive(Clone, Copy, Default)]
pub(crate) enum Stance {
    /// openraft decides alone.
    #[default]
    Neutral,
    /// This member asks for pre-votes for this term. Of two such members with equal logs, the lower id goes first.
    Campaigning(u64),
    /// The leader with this vote has outlasted a campaign. openraft has dropped its lease for the rest of the term.
    Reassured(Vote),
}
