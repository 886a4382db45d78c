//! Compiles a query and evaluates it against events.
//!
//! Tests are grouped by key, so that each field is looked for, unescaped and parsed once however many tags name it.
//! What costs nothing is asked first: the store's own fields, then attributes, then whether the data has in it what it
//! must have. The data is scanned at most once, and not at all when the answer is known before.

use std::{borrow::Cow, collections::BTreeMap};

use tidemark_proto::record::attribute;

use crate::{
    query::{
        Operator, Query,
        fields::{self, Fields, STORE_PREFIX, StoreField},
        needle::{self, Needle},
        value::{Operand, Scalar, Value},
    },
    stored_event::Event,
};

/// With at most this many criteria and keys, matching does not allocate.
const FEW: usize = 8;

/// With at most this many tags, needles are searched for before the data is scanned. More of them could cost more
/// than the scan.
const NEEDLE_TAGS_MAX: u32 = 16;

/// A compiled query.
#[derive(Clone, Debug)]
pub struct Matcher {
    /// The tests of the store's own fields, cheapest field first.
    of_store: Vec<(StoreField, Vec<Test>)>,
    /// All other fields, sorted by key.
    names: Vec<Name>,
    /// How many tests each criterion has.
    test_counts: Vec<u32>,
}

/// A field of the data or an attribute.
#[derive(Clone, Debug)]
struct Name {
    key: Box<str>,
    needle: Option<Needle>,
    tests: Vec<Test>,
}

/// One tag of one criterion, without its key.
#[derive(Clone, Debug)]
struct Test {
    criterion: usize,
    operator: Operator,
    operand: Operand,
    needle: Option<Needle>,
}

impl Matcher {
    /// Compiles `query`, which has passed [`Query::check`].
    pub fn new(query: &Query) -> Self {
        // A criterion that names a field which no event has is never met.
        let possible = query
            .criteria
            .iter()
            .filter(|criterion| criterion.tags.iter().all(|tag| Source::of(&tag.key).is_some()));
        let mut of_store: BTreeMap<StoreField, Vec<Test>> = BTreeMap::new();
        let mut of_names: BTreeMap<Box<str>, Vec<Test>> = BTreeMap::new();
        let mut test_counts = Vec::new();
        for (index, criterion) in possible.enumerate() {
            for tag in &criterion.tags {
                let operand = Operand::new(&tag.value);
                let test = Test { criterion: index, operator: tag.operator, operand, needle: None };
                match Source::of(&tag.key) {
                    Some(Source::Store(field)) => of_store.entry(field).or_default().push(test),
                    Some(Source::Name) => of_names.entry(tag.key.as_str().into()).or_default().push(test),
                    None => {}
                }
            }
            test_counts.push(criterion.tags.len() as u32);
        }
        let names = of_names.into_iter().map(|(key, tests)| Name { key, needle: None, tests });
        let mut names: Vec<Name> = names.collect();
        if test_counts.iter().sum::<u32>() <= NEEDLE_TAGS_MAX {
            names.iter_mut().for_each(Name::add_needles);
        }
        Self { of_store: of_store.into_iter().collect(), names, test_counts }
    }

    /// Whether `event` matches the query.
    pub fn matches(&self, event: &Event) -> bool {
        self.with_progress(|progress| {
            self.of_store
                .iter()
                .find_map(|(field, tests)| progress.take(tests, field.value(event).as_ref()))
                .unwrap_or_else(|| self.names_match(event, progress))
        })
    }

    /// Whether an event with these fields matches the query.
    pub fn matches_fields(&self, fields: &Fields<'_>) -> bool {
        self.with_progress(|progress| {
            let of_store = self.of_store.iter().map(|(field, tests)| (field.key(), tests));
            let of_names = self.names.iter().map(|name| (&*name.key, &name.tests));
            of_store
                .chain(of_names)
                .find_map(|(key, tests)| progress.take(tests, fields.get(key)))
                .unwrap_or(false)
        })
    }

    /// Goes on with attributes and data.
    fn names_match(&self, event: &Event, progress: &mut Progress<'_>) -> bool {
        let mut few = [Slot::Empty; FEW];
        let mut many = Vec::new();
        let slots = room(&mut few, &mut many, self.names.len(), Slot::Empty);
        for attribute in event.attributes() {
            if let Some(value) = &attribute.value
                && let Some(at) = self.name_at(&attribute.key)
            {
                slots[at] = Slot::Attribute(value);
            }
        }
        let in_attributes = slots.iter().zip(&self.names).filter(|(slot, _)| slot.is_attribute());
        for (slot, name) in in_attributes {
            if let Some(answer) = progress.take(&name.tests, slot.value().as_ref()) {
                return answer;
            }
        }
        // All criteria that are left have a test of a field that no attribute has given.
        fields::has_json(event)
            && self.data_can_match(event, slots, progress)
            && self.data_matches(event, slots, progress)
    }

    /// Fails tests of fields in the data as far as that can be told without a scan; gives whether any criterion is
    /// left.
    fn data_can_match(&self, event: &Event, slots: &[Slot<'_>], progress: &mut Progress<'_>) -> bool {
        if !needle::can_be_searched(&event.stored.data) {
            return true;
        }
        let elsewhere = slots.iter().zip(&self.names).filter(|(slot, _)| !slot.is_attribute());
        for (_, name) in elsewhere {
            let is_lacking = |needle: &Option<Needle>| {
                needle.as_ref().is_some_and(|needle| !needle.is_in(&event.stored.data))
            };
            let key_is_lacking = is_lacking(&name.needle);
            for test in &name.tests {
                if key_is_lacking || is_lacking(&test.needle) {
                    progress.fail(test.criterion);
                }
            }
        }
        progress.alive > 0
    }

    /// Scans the data and runs the tests of the fields that are no attributes.
    fn data_matches<'e>(
        &self,
        event: &'e Event,
        slots: &mut [Slot<'e>],
        progress: &mut Progress<'_>,
    ) -> bool {
        let wanted = |key: Cow<'_, str>| self.name_at(&key);
        let has_fields = fields::scan_data(event, wanted, |at, raw| {
            if !slots[at].is_attribute() {
                slots[at] = Slot::Json(raw);
            }
        });
        // Fields that are in neither place fail their tests.
        let elsewhere = slots.iter().zip(&self.names).filter(|(slot, _)| !slot.is_attribute());
        has_fields
            && elsewhere
                .map(|(slot, name)| progress.take(&name.tests, slot.value().as_ref()))
                .find_map(|answer| answer)
                .unwrap_or(false)
    }

    fn name_at(&self, key: &str) -> Option<usize> {
        self.names.binary_search_by(|name| (*name.key).cmp(key)).ok()
    }

    fn with_progress(&self, run: impl FnOnce(&mut Progress<'_>) -> bool) -> bool {
        let mut few = [0; FEW];
        let mut many = Vec::new();
        let unmet = room(&mut few, &mut many, self.test_counts.len(), 0);
        unmet.copy_from_slice(&self.test_counts);
        let alive = unmet.len();
        alive > 0 && run(&mut Progress { unmet, alive })
    }
}

impl Name {
    fn add_needles(&mut self) {
        self.needle = Some(Needle::of_string(&self.key));
        for test in &mut self.tests {
            if test.operator == Operator::Eq {
                test.needle = test.operand.only_text().map(Needle::of_string);
            }
        }
    }
}

/// Where the field of a key is.
enum Source {
    Store(StoreField),
    Name,
}

impl Source {
    fn of(key: &str) -> Option<Self> {
        if key.starts_with(STORE_PREFIX) {
            StoreField::ALL.into_iter().find(|field| field.key() == key).map(Self::Store)
        } else {
            Some(Self::Name)
        }
    }
}

/// A field before it is looked at.
#[derive(Clone, Copy, Debug)]
enum Slot<'a> {
    Empty,
    Attribute(&'a attribute::Value),
    Json(&'a str),
}

impl<'a> Slot<'a> {
    fn is_attribute(&self) -> bool {
        matches!(self, Self::Attribute(_))
    }

    fn value(self) -> Option<Value<'a>> {
        match self {
            Self::Empty => None,
            Self::Attribute(value) => Some(fields::from_attribute(value)),
            Self::Json(raw) => Some(fields::from_json(raw)),
        }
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
    /// Runs all tests of one field; gives the answer once it is known.
    fn take(&mut self, tests: &[Test], value: Option<&Value<'_>>) -> Option<bool> {
        // A missing field fails like one that is null.
        let scalar = value.map_or(Scalar::Other, Value::scalar);
        for test in tests {
            let unmet = &mut self.unmet[test.criterion];
            if *unmet == FAILED {
                continue;
            }
            if scalar.holds(test.operator, &test.operand) {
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

/// The first `count` of `few`, or as many new elements in `many` if there are not enough.
fn room<'r, T: Clone, const N: usize>(
    few: &'r mut [T; N],
    many: &'r mut Vec<T>,
    count: usize,
    element: T,
) -> &'r mut [T] {
    if count <= N {
        &mut few[..count]
    } else {
        many.resize(count, element);
        many
    }
}
