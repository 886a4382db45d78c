//! Invariants of leases and fencing.

pub mod fenced_effects;
pub mod lease_linearizable;
pub mod leases_run_their_time;
pub mod one_holder;
