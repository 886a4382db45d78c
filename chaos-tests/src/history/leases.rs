//! The holders of leases, and the answers to lease requests.

use std::time::Duration;

/// A field of what a duty writes: the epoch of its lease.
pub const EPOCH_KEY: &str = "epoch";

/// A node believed that it held a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Held {
    /// The node.
    pub node: u64,
    /// The epoch of the grant.
    pub epoch: u64,
}

/// Something that decides until when the lease of the duty runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseStep {
    /// When it was seen.
    pub at: Duration,
    /// What it was.
    pub change: LeaseChange,
}

/// A change that affects when the lease expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseChange {
    /// A leadership began. Before its first entry, the time that leases run by stands still.
    Led,
    /// How fast the time runs that a node stamps; only that of a leader counts.
    Paced {
        /// Which node.
        node: u64,
        /// In percent: 100 unless the node corrects the replicated clock.
        percent: u32,
    },
    /// A replica has the lease like this: granted, or renewed.
    Runs {
        /// Whose it is.
        node: u64,
        /// The epoch of the grant.
        epoch: u64,
        /// How long it runs from each renewal.
        duration: Duration,
        /// Lease time at which it ends, milliseconds: a renewal moves it.
        expires_at_ms: u64,
    },
    /// It was given back before it ended.
    GivenBack {
        /// The epoch of the grant.
        epoch: u64,
    },
}

/// One request of a contender for a lease, and its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contended {
    /// The contender.
    pub holder: u64,
    /// How long the lease runs.
    pub duration: Duration,
    /// When it was asked for.
    pub began: Duration,
    /// When the answer arrived; `None` if there was none and the outcome is unknown.
    pub ended: Option<Duration>,
    /// The answer.
    pub answer: LeaseAnswer,
}

/// The result of a lease request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseAnswer {
    /// It is granted under this epoch.
    Granted {
        /// A later grant has a larger one.
        epoch: u64,
    },
    /// No answer arrived: the lease may be granted, unless another contender holds it.
    MayBeGranted,
    /// Another contender holds it.
    Held {
        /// Of that grant.
        epoch: u64,
    },
    /// It runs anew.
    Renewed {
        /// The epoch of the grant.
        epoch: u64,
    },
    /// It was given back.
    Released {
        /// The epoch of the grant.
        epoch: u64,
    },
    /// It was to be renewed or given back, and was not held any more.
    Lost {
        /// The epoch of the grant.
        epoch: u64,
    },
}
