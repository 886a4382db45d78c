//! An append that begins after a change has returned is judged by it.

use crate::{
    history::{History, SchemaResponse},
    invariants::Verdict,
};

pub fn check(history: &History) -> Verdict {
    super::none(history, |append| {
        append.response == if append.passes { SchemaResponse::Refused } else { SchemaResponse::Written }
    })
}
