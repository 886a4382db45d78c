//! When a scrub is finished, no member's log has an entry from before its request.

use crate::{history::History, invariants::Verdict};

/// Looks for a log that begins too early.
pub fn check(history: &History) -> Verdict {
    history
        .scrubbed
        .iter()
        .find(|log| log.purged < Some(log.before_request))
        .map_or(Ok(()), |log| Err(format!("{log:?}")))
}
