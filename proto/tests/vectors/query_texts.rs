//! Reads `query-texts.json`, or the file that `TIDEMARK_QUERY_TEXTS` names, for the tests of several crates.

use std::collections::BTreeSet;

use serde::Deserialize;

#[derive(Deserialize)]
struct Vectors {
    sets: Vec<Set>,
}

#[derive(Deserialize)]
pub(crate) struct Set {
    pub(crate) events: Vec<SetEvent>,
    pub(crate) cases: Vec<Case>,
}

#[derive(Deserialize)]
pub(crate) struct SetEvent {
    pub(crate) r#type: String,
    pub(crate) id: String,
    pub(crate) attributes: Vec<(String, serde_json::Value)>,
    pub(crate) data: String,
}

/// Either `criteria` and `matches`, or `error`.
#[derive(Deserialize)]
pub(crate) struct Case {
    pub(crate) text: String,
    #[serde(default)]
    pub(crate) criteria: BTreeSet<BTreeSet<(String, String, String)>>,
    #[serde(default)]
    pub(crate) matches: Vec<usize>,
    pub(crate) error: Option<Place>,
}

#[derive(Deserialize)]
pub(crate) struct Place {
    pub(crate) at: usize,
    pub(crate) kind: String,
}

pub(crate) fn sets() -> Vec<Set> {
    let own = concat!(env!("CARGO_MANIFEST_DIR"), "/../proto/tests/vectors/query-texts.json");
    #[allow(clippy::disallowed_methods, reason = "a test is no replica")]
    let text = std::fs::read_to_string(std::env::var("TIDEMARK_QUERY_TEXTS").unwrap_or(own.to_owned()));
    serde_json::from_str::<Vectors>(&text.expect("readable")).expect("well formed").sets
}
