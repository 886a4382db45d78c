//! Posting lists of a window: its events by value, for the fields that queries compare with `eq`.
//!
//! A posting is under the hash of the value's encoding: values of the same hash share one, so the evaluator checks
//! each event. A field gets postings when a query asks for it first.

use std::collections::{BTreeMap, VecDeque};

use xxhash_rust::xxh64::xxh64;

use crate::{
    index::encoding,
    query::{Criterion, Decimal, LazyFields, Operator, Value},
    stored_event::Event,
    window::candidates::with_value,
};

/// Fields with postings. Tags of others do not narrow a search.
const KEYS_MAX: usize = 64;

/// Postings of a window. Events are known by their numbers, which ascend.
#[derive(Debug, Default)]
pub(super) struct Postings {
    by_key: BTreeMap<Box<str>, BTreeMap<u64, VecDeque<u64>>>,
    /// The hashes of each event under each key, so that the oldest event can be forgotten.
    hashes: VecDeque<Vec<u64>>,
}

impl Postings {
    /// The hashes of `event` under each key that has postings.
    pub(super) fn hashes(&self, event: &Event, fields: &mut LazyFields<'_>) -> Vec<u64> {
        self.by_key.keys().map(|key| hash_of(key, event, fields)).collect()
    }

    /// Adds the newest event, whose hashes are given.
    pub(super) fn add(&mut self, number: u64, hashes: Vec<u64>) {
        for (postings, hash) in self.by_key.values_mut().zip(&hashes) {
            post(postings, *hash, number);
        }
        self.hashes.push_back(hashes);
    }

    /// Forgets the oldest event, whose number is `number`.
    pub(super) fn forget(&mut self, number: u64) {
        let hashes = self.hashes.pop_front().unwrap_or_default();
        for (postings, hash) in self.by_key.values_mut().zip(hashes) {
            if let Some(numbers) = postings.get_mut(&hash) {
                if numbers.front() == Some(&number) {
                    numbers.pop_front();
                }
                if numbers.is_empty() {
                    postings.remove(&hash);
                }
            }
        }
    }

    /// Events from the number `from` on that may match `criterion`, ascending: those of the tag with `eq` that has the
    /// fewest. Nothing: there is no such tag. `events` are all events that are known.
    pub(super) fn of_criterion<'a>(
        &mut self,
        criterion: &Criterion,
        from: u64,
        events: impl Iterator<Item = (u64, &'a Event)> + Clone,
    ) -> Option<Vec<u64>> {
        let mut fewest: Option<Vec<u64>> = None;
        for tag in criterion.tags.iter().filter(|tag| tag.operator == Operator::Eq) {
            let Some(postings) = self.of_key(&tag.key, events.clone()) else { continue };
            let mut numbers = Vec::new();
            for hash in hashes_of_operand(&tag.value) {
                if let Some(posted) = postings.get(&hash) {
                    let start = posted.partition_point(|number| *number < from);
                    numbers.extend(posted.range(start..));
                }
            }
            numbers.sort_unstable();
            if numbers.is_empty() {
                return Some(numbers);
            }
            if fewest.as_ref().is_none_or(|fewest| numbers.len() < fewest.len()) {
                fewest = Some(numbers);
            }
        }
        fewest
    }

    fn of_key<'a>(
        &mut self,
        key: &str,
        events: impl Iterator<Item = (u64, &'a Event)>,
    ) -> Option<&BTreeMap<u64, VecDeque<u64>>> {
        if !self.by_key.contains_key(key) {
            if self.by_key.len() >= KEYS_MAX {
                return None;
            }
            self.add_key(key, events);
        }
        self.by_key.get(key)
    }

    fn add_key<'a>(&mut self, key: &str, events: impl Iterator<Item = (u64, &'a Event)>) {
        let mut postings = BTreeMap::new();
        // Hashes stand in the order of the keys.
        let at = self.by_key.keys().take_while(|known| &***known < key).count();
        for ((number, event), hashes) in events.zip(&mut self.hashes) {
            let hash = hash_of(key, event, &mut LazyFields::of(event));
            hashes.insert(at, hash);
            post(&mut postings, hash, number);
        }
        self.by_key.insert(key.into(), postings);
    }
}

/// Stands for events without a value that could be equal to something; they are not posted.
const NO_VALUE: u64 = 0;

fn post(postings: &mut BTreeMap<u64, VecDeque<u64>>, hash: u64, number: u64) {
    if hash != NO_VALUE {
        postings.entry(hash).or_default().push_back(number);
    }
}

fn hash_of(key: &str, event: &Event, fields: &mut LazyFields<'_>) -> u64 {
    with_value(key, event, fields, |value| value.map_or(NO_VALUE, hash_of_value))
}

fn hash_of_value(value: &Value<'_>) -> u64 {
    if matches!(value, Value::Other) {
        return NO_VALUE;
    }
    let mut encoded = Vec::with_capacity(64);
    encoding::encode(value, &mut encoded);
    // A hash that happens to be the mark for nothing is moved to another one.
    xxh64(&encoded, 0).max(NO_VALUE + 1)
}

/// The hashes of all values that are equal to `operand`: a text, and a number or a boolean if it reads like one.
fn hashes_of_operand(operand: &str) -> impl Iterator<Item = u64> {
    let text = Value::Text(operand.into());
    let number = Decimal::parse(operand).map(|_| Value::Number(operand.into()));
    let boolean = match operand {
        "true" => Some(Value::Boolean(true)),
        "false" => Some(Value::Boolean(false)),
        _ => None,
    };
    [Some(text), number, boolean].into_iter().flatten().map(|value| hash_of_value(&value))
}
