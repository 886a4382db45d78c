//! The values of a window's events in the fields that queries bound with `gt`, `gte`, `lt`, `lte` or `prefix`.
//!
//! A column holds an order-preserving prefix of each value's encoding, and is much faster to scan than the events.
//! Values with the same prefix look equal, so the evaluator checks each candidate. A field gets a column when a
//! query first bounds it.

use std::collections::{BTreeMap, VecDeque};

use crate::{
    index::{ValueType, encoding, spans},
    query::{
        Criterion, LazyFields, Tag,
        names::{Leaf, Names},
    },
    stored_event::Event,
};

/// Fields with a column. Bounds of others do not narrow a search.
const KEYS_MAX: usize = 16;

/// The first bytes of an encoding, as big-endian numbers, filled up with zeros. Long enough for a time or a number.
pub(super) type Beginning = [u64; BEGINNING_WORDS];

const BEGINNING_WORDS: usize = 4;

/// Stands for several values, and passes every bound. No encoding begins so.
const SEVERAL: Beginning = [u64::MAX; BEGINNING_WORDS];

/// Columns of a window. Events are known by their numbers, which ascend by one.
#[derive(Debug, Default)]
pub(super) struct Columns {
    by_key: BTreeMap<Box<str>, VecDeque<Beginning>>,
    /// The same keys.
    names: Names,
    /// The number of the first event in each column.
    first_number: u64,
}

/// What one criterion leaves of the events.
#[derive(Debug)]
pub(super) struct Bounded<'c> {
    columns: Vec<(&'c VecDeque<Beginning>, Ends)>,
    first_number: u64,
}

/// The first and the last value of each span; both are in it.
type Ends = Vec<(Beginning, Beginning)>;

impl Bounded<'_> {
    /// Whether nothing is bounded.
    pub(super) fn is_empty(&self) -> bool {
        self.columns.is_empty()
    }

    /// Whether the event `number` may be within all bounds.
    pub(super) fn may_hold(&self, number: u64) -> bool {
        let at = (number - self.first_number) as usize;
        self.columns.iter().all(|(column, spans)| {
            let value = &column[at];
            *value == SEVERAL || spans.iter().any(|(from, to)| from <= value && value <= to)
        })
    }
}

impl Columns {
    /// What an event has in each column.
    pub(super) fn beginnings(&self, fields: &mut LazyFields<'_>) -> Vec<Beginning> {
        if self.by_key.is_empty() {
            return Vec::new();
        }
        let leaves = self.names.select(fields);
        (0..self.by_key.len()).map(|name| beginning_of(leaves.of(name))).collect()
    }

    /// Adds the newest event, whose values are given.
    pub(super) fn add(&mut self, beginnings: Vec<Beginning>) {
        for (column, beginning) in self.by_key.values_mut().zip(beginnings) {
            column.push_back(beginning);
        }
    }

    /// Forgets the oldest event, whose number is `number`.
    pub(super) fn forget(&mut self, number: u64) {
        self.first_number = number + 1;
        for column in self.by_key.values_mut() {
            super::pop_oldest(column);
        }
    }

    /// What the bounds of `criterion` leave. `events` are all events that are known.
    pub(super) fn of_criterion<'a>(
        &mut self,
        criterion: &Criterion,
        events: impl Iterator<Item = &'a Event> + Clone,
    ) -> Bounded<'_> {
        let mut by_key: BTreeMap<&str, Vec<&Tag>> = BTreeMap::new();
        for tag in criterion.tags.iter().filter(|tag| spans::is_bound(tag)) {
            by_key.entry(&tag.key).or_default().push(tag);
        }
        let mut bounds = Vec::new();
        for (key, tags) in by_key {
            let Some(spans) = spans::spans(&tags, ValueType::Any) else { continue };
            if self.by_key.contains_key(key) || self.by_key.len() < KEYS_MAX {
                if !self.by_key.contains_key(key) {
                    let alone = Names::new([key]);
                    let column = events
                        .clone()
                        .map(|event| beginning_of(alone.select(&mut LazyFields::of(event)).of(0)));
                    self.by_key.insert(key.into(), column.collect());
                    self.names = Names::new(self.by_key.keys().map(|key| &**key));
                }
                let ends = |span: spans::Span| (beginning(&span.from, 0), beginning(&span.to, u8::MAX));
                bounds.push((key, spans.spans.into_iter().map(ends).collect()));
            }
        }
        let columns = bounds.into_iter().map(|(key, spans)| (&self.by_key[key], spans)).collect();
        Bounded { columns, first_number: self.first_number }
    }
}

fn beginning_of(leaves: &[Leaf<'_>]) -> Beginning {
    let mut encoded = Vec::with_capacity(64);
    match leaves {
        [] => {}
        [only] => encoding::encode(&only.value, &mut encoded),
        _ => return SEVERAL,
    }
    beginning(&encoded, 0)
}

fn beginning(encoded: &[u8], fill: u8) -> Beginning {
    let mut bytes = [fill; BEGINNING_WORDS * 8];
    let length = encoded.len().min(bytes.len());
    bytes[..length].copy_from_slice(&encoded[..length]);
    let mut words = [0; BEGINNING_WORDS];
    for (word, bytes) in words.iter_mut().zip(bytes.as_chunks::<8>().0) {
        *word = u64::from_be_bytes(*bytes);
    }
    words
}
