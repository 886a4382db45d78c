//! An optimistic decision commits only if every event that it has read is still there, unchanged.

use crate::{history::History, invariants::Verdict};

/// Looks for an acknowledged decision whose view was stale.
pub fn check(history: &History) -> Verdict {
    let lost = history.lost_before_decision.first();
    lost.map_or(Ok(()), |lost| Err(format!("a decision committed after its view had lost {lost}")))
}
