//! An erasure changes no answer of a query without erased names, and nobody else's events.

use crate::{
    history::{Forgotten, History},
    invariants::Verdict,
};

/// Looks for a lost event or a lost address of a neighbour.
pub fn check(history: &History) -> Verdict {
    let violates = |person: &&Forgotten| {
        !person.has_neighbour
            || !person.after.iter().map(|(position, _)| position).take(person.before.len()).eq(&person.before)
    };
    history.forgotten.iter().find(violates).map_or(Ok(()), |person| Err(format!("{person:?}")))
}
