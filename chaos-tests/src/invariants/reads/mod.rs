//! Invariants of reads at each consistency level.

pub mod at_least_reads;
pub mod latest_linearizable;
pub mod linearizable_reads;
pub mod reads_are_prefixes;
