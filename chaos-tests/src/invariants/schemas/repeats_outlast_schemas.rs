//! A repeat gets its first result, also if its events would be refused by now.

use crate::{
    history::{History, SchemaResponse},
    invariants::Verdict,
};

pub fn check(history: &History) -> Verdict {
    super::none(history, |append| append.is_repeat && append.response != SchemaResponse::AlreadyApplied)
}
