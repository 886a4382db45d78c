//! After an erasure was acknowledged, no read and no row of any node has the value.

use crate::{
    history::{Forgotten, History},
    invariants::Verdict,
};

/// Looks for a person whose address remains.
pub fn check(history: &History) -> Verdict {
    let violates = |person: &&Forgotten| {
        person.after.iter().any(|(_, has_address)| *has_address)
            || history.stored_addresses.contains(&person.address)
    };
    history.forgotten.iter().find(violates).map_or(Ok(()), |person| Err(format!("{person:?}")))
}
