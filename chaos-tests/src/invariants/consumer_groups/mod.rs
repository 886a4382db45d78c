//! Invariants of consumer groups.

pub mod all_settled;
pub mod attempts_counted;
pub mod keys_in_order;
pub mod one_consumer_per_key;
pub mod settled_for_good;
