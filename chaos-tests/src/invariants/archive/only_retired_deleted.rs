//! All objects that the newest manifest needs exist, and it retires nothing that the policy keeps.

use crate::{history::History, invariants::Verdict};

pub fn check(history: &History) -> Verdict {
    super::none(&history.archive.missing, |_| true)?;
    super::none(&history.archive.expiries, |expiry| expiry.oldest_ms > expiry.keep_from_ms)
}
