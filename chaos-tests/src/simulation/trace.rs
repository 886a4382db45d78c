//! Everything that happened, in order, with its simulated time. Two runs of one seed have equal traces.

use std::{fmt, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tidemark_storage::Position;
use tokio::time::Instant;

use crate::history::{AppliedEntry, Election, Held, LeaseChange};

/// One step of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Simulated time since the start.
    pub at: Duration,
    /// What happened.
    pub what: What,
}

/// What a step is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// A message reached its target.
    Delivered {
        /// The sender.
        from: u64,
        /// The receiver.
        to: u64,
        /// What kind of message.
        kind: &'static str,
    },
    /// A message was lost, with the connection that it was sent on.
    Lost {
        /// The sender.
        from: u64,
        /// The receiver.
        to: u64,
        /// What kind of message.
        kind: &'static str,
    },
    /// A node leads.
    Elected(Election),
    /// A node applied entries up to this one.
    Applied(AppliedEntry),
    /// A client was told that its append is at this position.
    Acknowledged {
        /// The append's last event.
        event_id: String,
        /// Its position.
        position: Position,
    },
    /// A client gave an append up, or was refused.
    NotAcknowledged {
        /// The append's last event.
        event_id: String,
        /// The cause.
        why: String,
    },
    /// A client read events.
    Read {
        /// From this node.
        node: u64,
        /// How many.
        events: usize,
    },
    /// A node believes that it holds the lease of the duty.
    Holds(Held),
    /// The log refused what the duty sent under an epoch that was over.
    Refused(Held),
    /// A replica has learnt of a change of the duty's lease.
    Lease(LeaseChange),
    /// A node sends something to the subscriber that has a name.
    Serves(Held),
    /// A leader sends an event to a consumer of a group.
    Sent {
        /// The consumer's stream.
        stream: String,
        /// The event.
        event_id: String,
        /// Which attempt it is.
        attempt: u32,
    },
    /// Something was broken or repaired.
    Fault(String),
    /// The digest of a node at the end.
    Digest {
        /// The node.
        node: u64,
        /// Its digest.
        digest: Vec<u8>,
    },
}

/// Where steps are noted. Clones are the same trace.
#[derive(Clone, Debug)]
pub struct Trace {
    start: Instant,
    steps: Arc<Mutex<Vec<Step>>>,
}

impl Trace {
    /// A trace that begins now.
    pub fn begin() -> Self {
        Self { start: Instant::now(), steps: Arc::default() }
    }

    /// Simulated time since the start.
    pub fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Notes a step that happens now.
    pub fn note(&self, what: What) {
        let step = Step { at: self.now(), what };
        self.steps.lock().push(step);
    }

    /// When something was noted last.
    pub fn last(&self, wanted: &What) -> Option<Duration> {
        self.steps.lock().iter().rev().find(|step| step.what == *wanted).map(|step| step.at)
    }

    /// The last entry that any node had applied when `node` last received a part of a snapshot; 0 if it never has.
    pub(super) fn applied_before_snapshot(&self, node: u64) -> u64 {
        let (mut applied, mut before_snapshot) = (0, 0);
        for step in &*self.steps.lock() {
            if let What::Applied(entry) = step.what {
                applied = entry.index.max(applied);
            } else if matches!(step.what, What::Delivered { kind: "snapshot", to, .. } if to == node) {
                before_snapshot = applied;
            }
        }
        before_snapshot
    }

    /// All steps so far.
    pub fn steps(&self) -> Vec<Step> {
        self.steps.lock().clone()
    }
}

/// The hash of a trace, to compare runs of different processes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct TraceHash([u8; 32]);

impl TraceHash {
    /// The hash of these steps.
    pub fn of(steps: &[Step]) -> Self {
        let mut hasher = blake3::Hasher::new();
        for step in steps {
            hasher.update(format!("{step:?}\n").as_bytes());
        }
        Self(*hasher.finalize().as_bytes())
    }
}

impl fmt::Display for TraceHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(&self.0[..8]))
    }
}

impl fmt::Debug for TraceHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
