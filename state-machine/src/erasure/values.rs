//! The values that an erasure removes. They exist only in the memory of its planner.

use std::collections::BTreeSet;

use aho_corasick::{AhoCorasick, AhoCorasickKind};
use xxhash_rust::xxh64::xxh64;

use super::report::shortened;
use crate::query::{Comparison, Decimal, Tag, Value, date::milliseconds};

/// Shorter values occur in other strings by chance, and longer ones are hardly copied whole.
const SEARCHED_LENGTHS: std::ops::RangeInclusive<usize> = 4..=256;

/// How many values a report searches for.
pub const SEARCHED_MAX: usize = 10_000;

/// Up to this many bytes of values get the fastest automaton, which takes up to 1 KiB for each.
const DFA_BYTES_MAX: usize = 64 << 10;

/// Shorter numbers are equal by chance: one person's quantity is another's order.
const DISTINCTIVE_NUMBER_BYTES: usize = 8;

#[derive(Default)]
pub(super) struct RemovedValues {
    hashes: BTreeSet<u64>,
    /// Of name and value, unless the value is a distinctive string.
    named: BTreeSet<u64>,
    /// The values that are times, in milliseconds.
    times: BTreeSet<i64>,
    searched: BTreeSet<String>,
    /// A value was not added to `searched`, because that was full.
    has_unsearched: bool,
}

impl RemovedValues {
    pub(super) fn add(&mut self, name: &str, value: &Value<'_>) {
        let Some(hash) = hash(value) else { return };
        self.hashes.insert(hash);
        if !matches!(value, Value::Text(text) if is_distinctive(text)) {
            self.named.insert(with_name(name, hash));
        }
        if let Value::Text(text) = value {
            self.times.extend(milliseconds(text));
        }
        if let Value::Text(text) | Value::Number(text) = value
            && SEARCHED_LENGTHS.contains(&text.len())
        {
            if self.searched.len() < SEARCHED_MAX {
                self.searched.insert(text.to_string());
            } else if !self.searched.contains(&**text) {
                self.has_unsearched = true;
            }
        }
    }

    /// Whether there are more values than the [searcher](Self::searcher) finds.
    pub(super) fn has_unsearched(&self) -> bool {
        self.has_unsearched
    }

    pub(super) fn count(&self) -> usize {
        self.hashes.len().max(self.named.len())
    }

    /// Whether the value of a tag equals one of them.
    pub(super) fn has(&self, operand: &str) -> bool {
        hashes_of(operand).any(|hash| self.hashes.contains(&hash))
    }

    /// Whether `tag` repeats one of them. Under another name, only a distinctive value counts.
    pub(super) fn is_repeated_by(&self, tag: &Tag) -> bool {
        is_distinctive(&tag.value) && self.has(&tag.value)
            || self.is_bounded_by(tag)
            || !tag.value.is_empty()
                && hashes_of(&tag.value).any(|hash| self.named.contains(&with_name(&tag.key, hash)))
    }

    /// Whether `tag` is a bound or a prefix that is at most a millisecond from one of them. Python and TypeScript compare a time in
    /// that way (ADR 071), so their conditions give it away without repeating it.
    fn is_bounded_by(&self, tag: &Tag) -> bool {
        let is_exact = matches!(tag.operator.predicate().comparison, Comparison::Eq | Comparison::Ne);
        let is_near = |time: i64| self.times.range(time - 1..=time + 1).next().is_some();
        !is_exact && !self.times.is_empty() && milliseconds(&tag.value).is_some_and(is_near)
    }

    /// Finds them within other strings.
    pub(super) fn searcher(&self) -> AhoCorasick {
        let bytes: usize = self.searched.iter().map(String::len).sum();
        let kind = if bytes <= DFA_BYTES_MAX { AhoCorasickKind::DFA } else { AhoCorasickKind::ContiguousNFA };
        AhoCorasick::builder()
            .ascii_case_insensitive(true)
            .kind(Some(kind))
            // It looks for rare bytes, and those of an id or a number are in every event.
            .prefilter(false)
            .build(&self.searched)
            .expect("their size is far below its limits")
    }
}

fn is_distinctive(text: &str) -> bool {
    let least =
        if Decimal::parse(text).is_some() { DISTINCTIVE_NUMBER_BYTES } else { *SEARCHED_LENGTHS.start() };
    text.len() >= least && text.parse::<bool>().is_err()
}

fn with_name(name: &str, hash: u64) -> u64 {
    xxh64(shortened(name).as_bytes(), hash)
}

pub(super) fn hash(value: &Value<'_>) -> Option<u64> {
    value.identity().map(|identity| xxh64(identity.as_bytes(), 0))
}

/// Of all values that the value of a tag equals.
pub(super) fn hashes_of(operand: &str) -> impl Iterator<Item = u64> {
    Value::equal_to(operand).filter_map(|value| hash(&value))
}
