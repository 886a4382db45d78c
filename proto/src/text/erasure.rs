//! Erasures in words.

use crate::v1::{Erasure, ErasureState};

/// How far it is.
pub fn state(erasure: &Erasure) -> &'static str {
    match erasure.state() {
        ErasureState::Unspecified => "unknown",
        ErasureState::Planned => "planned",
        ErasureState::Running => "running",
        ErasureState::Interrupted => "interrupted",
        ErasureState::Finished => "waits for a scrub",
        ErasureState::Scrubbing => "scrubbing",
        ErasureState::Scrubbed => "scrubbed",
    }
}

/// What it removes.
pub fn fields(erasure: &Erasure) -> String {
    let others =
        (!erasure.all_except.is_empty()).then(|| format!("all except {}", erasure.all_except.join(", ")));
    Vec::from_iter(erasure.fields.iter().cloned().chain(others)).join(", ")
}
