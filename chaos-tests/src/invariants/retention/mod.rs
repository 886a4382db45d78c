//! Invariants of boundaries that remove their oldest events, and of scrubs.

pub mod after_covers_removed;
pub mod cut_within_bounds;
pub mod no_silent_gap;
pub mod scrub_leaves_no_log;
