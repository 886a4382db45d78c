//! Invariants of boundaries that remove their oldest events, of erasures and of scrubs.

pub mod after_covers_removed;
pub mod conditions_see_erasure;
pub mod cut_within_bounds;
pub mod erased_is_gone;
pub mod erasure_keeps_the_rest;
pub mod no_silent_gap;
pub mod removed_leaves_no_rows;
pub mod scrub_leaves_no_log;
