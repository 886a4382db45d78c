//! Invariants of creating and deleting boundaries.

pub mod catalog_in_order;
pub mod lives_apart;
