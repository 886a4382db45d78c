//! Every entry that a manifest covers can be restored, with the digest that the replicas had there.

use crate::{history::History, invariants::Verdict};

pub fn check(history: &History) -> Verdict {
    super::none(&history.archive.restores, |restore| restore.restored != Ok(restore.replica))?;
    super::none(&history.archive.problems, |_| true)
}
