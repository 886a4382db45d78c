//! Until its number is retired, a record keeps its content.

use crate::{history::History, invariants::Verdict};

pub fn check(history: &History) -> Verdict {
    let mut hashes = std::collections::BTreeMap::new();
    super::none(&history.archive.records, |record| {
        *hashes.entry(record.number).or_insert(record.hash) != record.hash
    })
}
