//! Invariants of saves with a context, and the workloads that rely on them.

pub mod balances_continue;
pub mod conflicts_true;
pub mod contexts_held;
pub mod money_conserved;
pub mod one_registration;
pub mod one_winner;
pub mod views_current;
