//! The two rules of liveness: a cluster makes [`progress`], or tells the [`truth`] about why it does not.
//!
//! Both are pure functions of what was [`Observed`], on real processes or in a simulation. All times are on one clock.

mod alerts;
mod link;
mod poll;
pub mod progress;
#[cfg(test)]
mod tests;
pub mod truth;

use std::{ops::Range, time::Duration};

pub use self::{
    alerts::raised_alerts,
    link::Link,
    poll::{Account, Poll, Status},
};
use super::Violation;

/// What happened while clients appended without a pause.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// From the first append until the clients stopped.
    pub during: Range<Duration>,
    /// When appends were acknowledged, in any order.
    pub acknowledged: Vec<Duration>,
    /// What was broken.
    pub troubles: Vec<Trouble>,
    /// Large appends, catch-ups and snapshots that somebody waited for.
    pub transfers: Vec<Transfer>,
    /// What the nodes said about the cluster, oldest first. About one a second.
    pub polls: Vec<Poll>,
    /// The parts that were broken at any time, and that status may therefore blame.
    pub unsound: Vec<Part>,
}

/// A fault, from its beginning until its repair.
#[derive(Clone, Debug)]
pub struct Trouble {
    /// For people.
    pub what: String,
    /// When it held.
    pub during: Range<Duration>,
    /// What it means for appends.
    pub effect: Effect,
}

/// What a [`Trouble`] means for appends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// A majority can exchange data, but an append may wait this long for the bytes before it: see [`Link::time_for`].
    Delays(Duration),
    /// There may be no majority that can exchange data, so no append needs to commit.
    Stops,
}

/// Bytes that had to get somewhere over a link that could carry them.
#[derive(Clone, Debug)]
pub struct Transfer {
    /// For people: "the catch-up of node 2".
    pub what: String,
    /// The time that the link needs for the bytes: see [`Link::time_for`].
    pub needs: Duration,
    /// How long it took, or how long it was waited for in vain.
    pub took: Duration,
    /// Whether it came to a good end.
    pub is_done: bool,
}

/// A part of a node that status can blame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Its disk.
    Disk,
    /// Its clock.
    Clock,
}

/// How much the rules leave to the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tolerance {
    /// For elections, restarts and new connections.
    grace: Duration,
    /// A transfer may take this many times what its link needs.
    factor: u32,
    /// A false report counts once it has been repeated for this long.
    falsehood_lasts: Duration,
}

impl Tolerance {
    /// For simulated time, or a machine that does nothing else.
    pub const STRICT: Self =
        Self { grace: Duration::from_secs(10), factor: 2, falsehood_lasts: Duration::ZERO };

    /// For a machine on which any process may stand still for seconds.
    pub const BUSY_MACHINE: Self =
        Self { grace: Duration::from_secs(20), factor: 3, falsehood_lasts: Duration::from_secs(4) };

    /// The longest wait for something for which the link `needs` this long.
    pub fn limit(self, needs: Duration) -> Duration {
        self.grace + needs * self.factor
    }
}

/// Every violation, at most one per rule.
pub fn violations(observed: &Observed, tolerance: Tolerance) -> Vec<Violation> {
    let verdicts =
        [("progress", progress::check(observed, tolerance)), ("truth", truth::check(observed, tolerance))];
    let violated = |(invariant, verdict): (_, super::Verdict)| {
        verdict.err().map(|evidence| Violation { invariant, evidence })
    };
    verdicts.into_iter().filter_map(violated).collect()
}

/// The verdict of a rule that has collected these findings.
fn verdict(findings: Vec<String>) -> super::Verdict {
    if findings.is_empty() { Ok(()) } else { Err(findings.join("; and ")) }
}

fn overlap(one: &Range<Duration>, other: &Range<Duration>) -> bool {
    one.start < other.end && other.start < one.end
}
