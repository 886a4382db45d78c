//! The values that an erasure removes. They exist only in the memory of its planner.

use std::collections::BTreeSet;

use aho_corasick::AhoCorasick;
use xxhash_rust::xxh64::xxh64;

use crate::query::Value;

/// Shorter values occur in other strings by chance, and longer ones are hardly copied whole.
const SEARCHED_LENGTHS: std::ops::RangeInclusive<usize> = 4..=256;
const SEARCHED_MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct RemovedValues {
    hashes: BTreeSet<u64>,
    searched: BTreeSet<String>,
}

impl RemovedValues {
    pub(super) fn add(&mut self, value: &Value<'_>) {
        self.hashes.extend(hash(value));
        if let Value::Text(text) | Value::Number(text) = value
            && SEARCHED_LENGTHS.contains(&text.len())
            && self.searched.len() < SEARCHED_MAX
        {
            self.searched.insert(text.to_string());
        }
    }

    pub(super) fn count(&self) -> usize {
        self.hashes.len()
    }

    /// Whether the value of a tag equals one of them.
    pub(super) fn has(&self, operand: &str) -> bool {
        Value::equal_to(operand).filter_map(|value| hash(&value)).any(|hash| self.hashes.contains(&hash))
    }

    /// Finds them within other strings.
    pub(super) fn searcher(&self) -> AhoCorasick {
        AhoCorasick::builder()
            .ascii_case_insensitive(true)
            .build(&self.searched)
            .expect("their size is far below its limits")
    }
}

fn hash(value: &Value<'_>) -> Option<u64> {
    value.identity().map(|identity| xxh64(identity.as_bytes(), 0))
}
