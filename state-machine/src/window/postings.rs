//! Posting lists of a window: its events by value, for the fields that queries compare with `eq`.
//!
//! A posting is under the hash of the value's encoding: values of the same hash share one, so the evaluator checks
//! each event. An event is posted under each of its values. A field gets postings when a query asks for it first.

use std::collections::{BTreeMap, VecDeque, btree_map::Entry};

use xxhash_rust::xxh64::xxh64;

use crate::{
    index::encoding,
    query::{
        Comparison, Criterion, LazyFields, Value,
        names::{Leaf, Names},
    },
    stored_event::Event,
};

/// Fields with postings. Tags of others do not narrow a search.
const KEYS_MAX: usize = 64;

/// An event with more values in a field is posted under [`MANY`] alone.
const VALUES_MAX: usize = 64;

/// Stands for all values of an event that has too many. Every search reads it.
const MANY: u64 = 0;

/// A field, by the order in which fields got postings, and the hash of a value in it.
pub(super) type Hash = (usize, u64);

/// Postings of a window. Events are known by their numbers, which ascend.
#[derive(Debug, Default)]
pub(super) struct Postings {
    keys: Vec<Box<str>>,
    names: Names,
    by_hash: BTreeMap<Hash, Posted>,
    /// Where each event is posted, so that the oldest event can be forgotten.
    hashes: VecDeque<Vec<Hash>>,
    /// For the encodings of values and operands.
    buffer: Vec<u8>,
}

/// The numbers under one hash, ascending. Most hashes have one, which needs no allocation.
#[derive(Debug)]
struct Posted {
    older: VecDeque<u64>,
    newest: u64,
}

impl Postings {
    /// Where an event is to be posted.
    pub(super) fn hashes(&mut self, fields: &mut LazyFields<'_>) -> Vec<Hash> {
        let leaves = self.names.select(fields);
        let mut hashes = Vec::with_capacity(self.keys.len());
        for (field, name) in self.keys.iter().filter_map(|key| self.names.find(key)).enumerate() {
            add_hashes(field, leaves.of(name), &mut hashes, &mut self.buffer);
        }
        hashes
    }

    /// Adds the newest event, whose hashes are given.
    pub(super) fn add(&mut self, number: u64, hashes: Vec<Hash>) {
        hashes.iter().for_each(|hash| post(&mut self.by_hash, *hash, number));
        self.hashes.push_back(hashes);
    }

    /// Forgets the oldest event, whose number is `number`.
    pub(super) fn forget(&mut self, number: u64) {
        for hash in super::pop_oldest(&mut self.hashes).unwrap_or_default() {
            if let Entry::Occupied(mut posted) = self.by_hash.entry(hash) {
                posted.get_mut().older.pop_front_if(|oldest| *oldest == number);
                if posted.get().newest == number {
                    posted.remove();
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
        for tag in criterion.tags.iter().filter(|tag| tag.operator.narrowing() == Some(Comparison::Eq)) {
            let Some(field) = self.field(&tag.key, events.clone()) else { continue };
            let mut numbers = Vec::new();
            for hash in hashes_of_operand(&tag.value, &mut self.buffer).chain([MANY]) {
                if let Some(Posted { older, newest }) =
                    self.by_hash.get(&(field, hash)).filter(|posted| posted.newest >= from)
                {
                    let start = older.partition_point(|number| *number < from);
                    numbers.extend(older.range(start..).chain([newest]));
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

    /// The number of the field `key`, which gets postings if it has none; nothing if too many have.
    fn field<'a>(&mut self, key: &str, events: impl Iterator<Item = (u64, &'a Event)>) -> Option<usize> {
        let field = self.keys.iter().position(|known| **known == *key).unwrap_or(self.keys.len());
        if field == self.keys.len() && field < KEYS_MAX {
            self.keys.push(key.into());
            self.names = Names::new(self.keys.iter().map(|key| &**key));
            let alone = Names::new([key]);
            for ((number, event), hashes) in events.zip(&mut self.hashes) {
                let before = hashes.len();
                add_hashes(field, alone.select(&mut LazyFields::of(event)).of(0), hashes, &mut self.buffer);
                hashes[before..].iter().for_each(|hash| post(&mut self.by_hash, *hash, number));
            }
        }
        (field < KEYS_MAX).then_some(field)
    }
}

fn post(by_hash: &mut BTreeMap<Hash, Posted>, hash: Hash, number: u64) {
    by_hash
        .entry(hash)
        .and_modify(|posted| posted.older.push_back(std::mem::replace(&mut posted.newest, number)))
        .or_insert(Posted { older: VecDeque::new(), newest: number });
}

/// Adds the different hashes of the values of one field.
fn add_hashes(field: usize, leaves: &[Leaf<'_>], hashes: &mut Vec<Hash>, buffer: &mut Vec<u8>) {
    if leaves.len() > VALUES_MAX {
        return hashes.push((field, MANY));
    }
    let before = hashes.len();
    for hash in leaves.iter().map(|leaf| (field, hash_of_value(&leaf.value, buffer))) {
        if !hashes[before..].contains(&hash) {
            hashes.push(hash);
        }
    }
}

fn hash_of_value(value: &Value<'_>, buffer: &mut Vec<u8>) -> u64 {
    buffer.clear();
    encoding::encode(value, buffer);
    xxh64(buffer, 0)
}

/// The hashes of all values that are equal to `operand`.
fn hashes_of_operand<'a>(operand: &'a str, buffer: &'a mut Vec<u8>) -> impl Iterator<Item = u64> {
    Value::equal_to(operand).map(|value| hash_of_value(&value, buffer))
}
