//! No entry carries two saves under one idempotency key: a repeat waits for the attempt before it, and apply tells it
//! what that one wrote.
//!
//! Otherwise a repeat could be refused for its context while the attempt before it, still on its way, is accepted. An
//! entry of its own, after the attempt, is fine: the repeat may have been checked before the attempt was applied.

use std::collections::BTreeSet;

use crate::{history::History, invariants::Verdict};

/// Looks for keys that stand twice in one entry.
pub fn check(history: &History) -> Verdict {
    for entry in history.logs.iter().flatten().flat_map(|log| &log.entries) {
        let mut keys = BTreeSet::new();
        if let Some(key) = entry.keys.iter().find(|key| !keys.insert(**key)) {
            return Err(format!(
                "entry {} of term {} carries two saves under key {key:02x?}",
                entry.index, entry.term
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture;

    #[test]
    fn a_repeat_that_did_not_wait_is_found() {
        let mut history = fixture::good();
        history.logs[0][0].entries[1].keys.push([2; 16]);
        assert!(check(&history).unwrap_err().contains("entry 2 of term 1"));
    }

    #[test]
    fn a_later_entry_may_carry_the_repeat() {
        let mut history = fixture::good();
        history.logs[0][0].entries[1].keys.push([1; 16]);
        assert_eq!(check(&history), Ok(()));
    }
}
