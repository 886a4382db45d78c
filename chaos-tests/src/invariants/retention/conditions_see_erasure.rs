//! A save does not commit after an erasure has made an old event match its condition.

use crate::{
    history::{Forgotten, History},
    invariants::Verdict,
};

/// Looks for a save that comes after that step.
pub fn check(history: &History) -> Verdict {
    let violates =
        |person: &&Forgotten| person.saves.iter().any(|save| save.prepare_position > person.erased_by_id);
    history.forgotten.iter().find(violates).map_or(Ok(()), |person| Err(format!("{person:?}")))
}
