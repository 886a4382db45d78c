//! Invariants of Raft and the replicas.

pub mod applied_never_changes;
pub mod election_safety;
pub mod log_matching;
pub mod replicas_equal;
