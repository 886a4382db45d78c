//! Whatever a command calls restorable restores, also after damage.

use crate::{history::History, invariants::Verdict};

pub fn check(history: &History) -> Verdict {
    super::none(&history.archive.claims, |claim| claim.restored.is_err())
}
