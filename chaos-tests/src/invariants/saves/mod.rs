//! Invariants of saves, their outcomes and their positions.

pub mod acknowledged_once;
pub mod idempotent_repeats;
pub mod nothing_unasked;
pub mod one_attempt_per_entry;
pub mod positions_increase;
pub mod real_time_order;
pub mod rejected_absent;
pub mod unknown_at_most_once;
