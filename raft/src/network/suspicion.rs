//! Whether a follower takes its leader for dead, and which pre-votes it therefore denies (ADRs 058 and 065).

use std::{
    sync::atomic::{AtomicBool, AtomicU32},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::types::Vote;

#[derive(Default)]
pub(crate) struct Suspicion {
    /// There is a reason to dial the leader.
    pub(crate) raised: Notify,
    pub(crate) stance: Mutex<Stance>,
    /// The stance rests on the leader's silence alone, so its next message voids it.
    pub(crate) rests_on_silence: AtomicBool,
    /// The latest leader that has said how long it may be silent, and that time.
    pub(crate) announced: Mutex<Option<(Vote, Duration)>>,
    /// The leader sends no heartbeat while it waits for this member's response to the last one.
    pub(crate) unanswered_heartbeats: AtomicU32,
}

impl Suspicion {
    /// How long the latest leader may be silent.
    pub(crate) fn patience(&self) -> Option<Duration> {
        self.announced.lock().map(|(_, patience)| patience)
    }

    /// How long the leader with `vote` may be silent.
    pub(crate) fn patience_with(&self, vote: Vote) -> Option<Duration> {
        self.announced.lock().filter(|(leader, _)| *leader == vote).map(|(_, patience)| patience)
    }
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
