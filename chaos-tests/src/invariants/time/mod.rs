//! Invariants of the replicated clock, scheduled events and expiry.

pub mod cancelled_never_happen;
pub mod clock_stays_right;
pub mod expired_unseen;
pub mod scheduled_happen_once;
