//! Invariants of boundaries whose schemas change.

pub mod apply_never_validates;
pub mod current_schemas_judge;
pub mod repeats_outlast_schemas;

use super::Verdict;
use crate::history::{History, Judged};

fn none(history: &History, violates: impl Fn(&&Judged) -> bool) -> Verdict {
    history.judged.iter().find(violates).map_or(Ok(()), |append| Err(format!("{append:?}")))
}
