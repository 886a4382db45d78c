//! Invariants of the archive.

pub mod flushed_is_restorable;
pub mod only_applied_shipped;
pub mod only_retired_deleted;
pub mod records_form_a_chain;
pub mod records_never_replaced;
pub mod restorable_restores;
pub mod restores_equal_replicas;
pub mod restores_exact_or_fail;
pub mod unshipped_are_held;

use std::fmt::Debug;

use super::{Check, Verdict};

/// The simulator also checks these while it runs.
pub(crate) const ALL: &[(&str, Check)] = &[
    ("flushed_is_restorable", flushed_is_restorable::check),
    ("only_applied_shipped", only_applied_shipped::check),
    ("only_retired_deleted", only_retired_deleted::check),
    ("records_form_a_chain", records_form_a_chain::check),
    ("records_never_replaced", records_never_replaced::check),
    ("restorable_restores", restorable_restores::check),
    ("restores_equal_replicas", restores_equal_replicas::check),
    ("restores_exact_or_fail", restores_exact_or_fail::check),
    ("unshipped_are_held", unshipped_are_held::check),
];

fn none<T: Debug>(seen: impl IntoIterator<Item = T>, violates: impl FnMut(&T) -> bool) -> Verdict {
    seen.into_iter().find(violates).map_or(Ok(()), |found| Err(format!("{found:?}")))
}
