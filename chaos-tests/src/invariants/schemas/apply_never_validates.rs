//! What a node has validated is stored, although the events have a number that other parsers refuse.

use crate::{
    history::{History, SchemaResponse},
    invariants::Verdict,
};

pub fn check(history: &History) -> Verdict {
    super::none(history, |append| append.response == SchemaResponse::Rejected)
}
