//! When a flush has succeeded, a restore has everything that was applied before it.

use crate::{history::History, invariants::Verdict};

pub fn check(history: &History) -> Verdict {
    super::none(&history.archive.flushes, |flush| {
        !flush.restored.as_ref().is_ok_and(|index| *index >= flush.applied)
    })
}
