//! Compiles a query and evaluates it against events.
//!
//! Tests are grouped by name, so that each field is looked for, unescaped and parsed once however many tags name it.
//! What costs nothing is asked first: the store's own fields, then attributes, then whether the data has in it what it
//! must have. The data is scanned at most once, and not at all when the answer is known before.

use std::collections::BTreeMap;

use crate::{
    query::{
        Comparison, LazyFields, Predicate, Query,
        fields::{Fields, StoreField},
        names::{Leaf, Leaves, Names, Source},
        needle::{self, Needle},
        value::{Operand, Value},
        values::Values,
    },
    stored_event::Event,
};

/// With at most this many criteria, their progress is not allocated.
const FEW: usize = 8;

/// With at most this many tags, needles are searched for before the data is scanned. More of them could cost more
/// than the scan.
const NEEDLE_TAGS_MAX: usize = 16;

/// A compiled query.
#[derive(Clone, Debug)]
pub struct Matcher {
    /// The tests of the store's own fields, cheapest field first.
    of_store: Vec<(StoreField, Vec<Test>)>,
    /// All other fields.
    names: Names,
    /// The tests of each of `names`: those of its key, and those by name.
    of_names: Vec<[Vec<Test>; 2]>,
    /// How many tests each criterion has.
    test_counts: Vec<u32>,
}

/// One tag of one criterion, without its key.
#[derive(Clone, Debug)]
struct Test {
    criterion: usize,
    predicate: Predicate,
    operand: Operand,
    /// Strings that the data must have for the test to hold: the key and the value.
    needles: [Option<Needle>; 2],
}

impl Matcher {
    /// Compiles `query`, which has passed [`Query::check`].
    pub fn new(query: &Query) -> Self {
        Self::compile(query, query.tags().count() <= NEEDLE_TAGS_MAX)
    }

    /// For events that are expected to match: needles only tell quickly that one does not.
    pub(crate) fn without_needles(query: &Query) -> Self {
        Self::compile(query, false)
    }

    fn compile(query: &Query, has_needles: bool) -> Self {
        let mut of_store: BTreeMap<StoreField, Vec<Test>> = BTreeMap::new();
        let mut of_names: BTreeMap<&str, [Vec<Test>; 2]> = BTreeMap::new();
        for (criterion, tags) in query.criteria.iter().map(|criterion| &criterion.tags).enumerate() {
            for tag in tags {
                let (predicate, operand) = (tag.operator.predicate(), Operand::new(&tag.value));
                let mut test = Test { criterion, predicate, operand, needles: [None, None] };
                if let Some(field) = StoreField::of_key(&tag.key) {
                    of_store.entry(field).or_default().push(test);
                    continue;
                }
                if has_needles {
                    test.add_needles(&tag.key);
                }
                of_names.entry(&tag.key).or_default()[usize::from(predicate.by_name)].push(test);
            }
        }
        let mut names = Names::new(of_names.keys().copied());
        for (name, [_, by_name]) in of_names.values().enumerate() {
            if by_name.iter().any(|test| test.predicate.comparison == Comparison::Exists) {
                names.want_below(name);
            }
        }
        Self {
            of_store: of_store.into_iter().collect(),
            names,
            of_names: of_names.into_values().collect(),
            test_counts: query.criteria.iter().map(|criterion| criterion.tags.len() as u32).collect(),
        }
    }

    /// Whether `event` matches the query.
    pub fn matches(&self, event: &Event) -> bool {
        self.matches_lazily(&mut LazyFields::of(event))
    }

    /// Whether the event with these fields matches the query.
    pub fn matches_fields(&self, fields: &Fields<'_>) -> bool {
        self.matches(fields.event)
    }

    /// As [`Self::matches`], for a caller that reads the fields for other purposes, too.
    pub(crate) fn matches_lazily(&self, fields: &mut LazyFields<'_>) -> bool {
        let (mut few, mut many) = ([0; FEW], Vec::new());
        let unmet = few.get_mut(..self.test_counts.len()).unwrap_or_else(|| {
            many.resize(self.test_counts.len(), 0);
            &mut many
        });
        unmet.copy_from_slice(&self.test_counts);
        self.decide(fields, &mut Progress { alive: unmet.len(), unmet })
    }

    /// The index of a criterion that `event` meets, among those that are not `skipped`.
    pub(crate) fn met_criterion(&self, event: &Event, skipped: &[bool]) -> Option<usize> {
        let counts = self.test_counts.iter().zip(skipped);
        let mut unmet =
            Vec::from_iter(counts.map(|(count, is_skipped)| if *is_skipped { FAILED } else { *count }));
        let alive = unmet.iter().filter(|count| **count != FAILED).count();
        if alive == 0 || !self.decide(&mut LazyFields::of(event), &mut Progress { alive, unmet: &mut unmet })
        {
            return None;
        }
        unmet.iter().position(|count| *count == 0)
    }

    /// Runs tests until one criterion is met, or all have failed.
    #[inline]
    fn decide(&self, fields: &mut LazyFields<'_>, progress: &mut Progress<'_>) -> bool {
        let of_store = self.of_store.iter().find_map(|(field, tests)| {
            let value = field.value(fields.event());
            progress.take(tests, &Values::of(value.iter().map(Value::scalar)), false)
        });
        of_store.or_else(|| self.names_match(fields, progress)).unwrap_or(false)
    }

    /// Goes on with attributes and data.
    fn names_match(&self, fields: &mut LazyFields<'_>, progress: &mut Progress<'_>) -> Option<bool> {
        let event = fields.event();
        let mut leaves = self.names.select_outside_data(event);
        let complete: Vec<usize> =
            (0..self.of_names.len()).filter(|name| self.names.is_complete(*name, &leaves)).collect();
        if let Some(answer) = complete.iter().find_map(|name| self.test(*name, &leaves, progress)) {
            return Some(answer);
        }
        self.fail_by_needles(&event.stored.data, &leaves, progress);
        if progress.alive == 0 {
            return Some(false);
        }
        self.names.add_data(fields, &mut leaves);
        let mut open = (0..self.of_names.len()).filter(|name| complete.binary_search(name).is_err());
        open.find_map(|name| self.test(name, &leaves, progress))
    }

    /// Fails tests of fields in the data as far as that can be told without a scan.
    fn fail_by_needles(&self, data: &[u8], outside_data: &Leaves<'_>, progress: &mut Progress<'_>) {
        if !needle::can_be_searched(data) {
            return;
        }
        for (_, tests) in
            self.of_names.iter().enumerate().filter(|(name, _)| outside_data.of(*name).is_empty())
        {
            for test in tests.iter().flatten() {
                if test.needles.iter().flatten().any(|needle| !needle.is_in(data)) {
                    progress.fail(test.criterion);
                }
            }
        }
    }

    /// Runs all tests of the name at this place; gives the answer once it is known.
    fn test(&self, name: usize, leaves: &Leaves<'_>, progress: &mut Progress<'_>) -> Option<bool> {
        let ([of_key, by_name], leaves) = (&self.of_names[name], leaves.of(name));
        let mut run = |tests: &[Test], counts: fn(&&Leaf<'_>) -> bool| {
            if tests.is_empty() {
                return None;
            }
            let values = Values::of(leaves.iter().filter(counts).map(|leaf| leaf.value.scalar()));
            progress.take(
                tests,
                &values,
                leaves.iter().filter(counts).any(|leaf| leaf.source == Source::Below),
            )
        };
        run(of_key, |leaf| leaf.source == Source::Root).or_else(|| run(by_name, |_| true))
    }
}

impl Test {
    fn add_needles(&mut self, key: &str) {
        let Predicate { comparison, by_name, negated } = self.predicate;
        if negated {
            return;
        }
        // A name may be made of several keys, and what exists below a name may have a longer key.
        let is_one_key = !by_name || !key.contains('.') && comparison != Comparison::Exists;
        let text = self.operand.only_text().filter(|_| comparison == Comparison::Eq);
        self.needles = [is_one_key.then_some(key), text].map(|text| text.map(Needle::of_string));
    }
}

/// What is known about an event so far.
struct Progress<'a> {
    /// How many tests each criterion has left; [`FAILED`] once one has failed.
    unmet: &'a mut [u32],
    /// How many criteria have not failed.
    alive: usize,
}

const FAILED: u32 = u32::MAX;

impl Progress<'_> {
    /// Runs tests of one field, which may have values below it; gives the answer once it is known.
    fn take(&mut self, tests: &[Test], values: &Values<'_>, has_below: bool) -> Option<bool> {
        for test in tests {
            let unmet = &mut self.unmet[test.criterion];
            if *unmet == FAILED {
                continue;
            }
            let Predicate { comparison, negated, .. } = test.predicate;
            let compares =
                values.compare(comparison, &test.operand) || has_below && comparison == Comparison::Exists;
            if compares != negated {
                *unmet -= 1;
                if *unmet == 0 {
                    return Some(true);
                }
            } else {
                self.fail(test.criterion);
                if self.alive == 0 {
                    return Some(false);
                }
            }
        }
        None
    }

    fn fail(&mut self, criterion: usize) {
        let unmet = &mut self.unmet[criterion];
        if *unmet != FAILED {
            *unmet = FAILED;
            self.alive -= 1;
        }
    }
}
