//! Invariants of callers and their rights.

pub mod rights_hold;
