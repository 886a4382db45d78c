//! Invariants of boundaries that remove their oldest events.

pub mod after_covers_removed;
pub mod cut_within_bounds;
pub mod no_silent_gap;
