//! Invariants of subscriptions and their committed positions.

pub mod caught_up_is_fresh;
pub mod one_subscriber;
pub mod positions_are_kept;
pub mod subscriptions_complete;
