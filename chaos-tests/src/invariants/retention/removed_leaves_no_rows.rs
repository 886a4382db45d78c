//! A save whose events retention has removed leaves no index entry and no write context.

use crate::{history::History, invariants::Verdict};

/// Looks for a save that has left one.
pub fn check(history: &History) -> Verdict {
    history.left_before_cut.first().map_or(Ok(()), |save| Err(format!("rows of the save at {save} remain")))
}
