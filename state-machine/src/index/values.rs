//! The entries of one event in one index: one for each combination of its different values in the index's fields.
//!
//! The values at the root always have their entry, as in releases that knew no others. So such a release can still use
//! the index, and a search by keys need not care about arrays.

use smallvec::SmallVec;

use super::{
    ValueType,
    entry::{MANY, put_value},
};
use crate::query::names::{Leaf, Source};

/// An event with more combinations has one entry under [`MANY`] instead, which every search reads.
const COMBINATIONS_MAX: usize = 64;

/// What a search must know about the events of an index. Once true, each stays so.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Multiplicity {
    /// Some event has several values in a field: two bounds may be met by two values.
    pub(crate) has_several: bool,
    /// Some event has its entry under [`MANY`].
    pub(crate) has_many: bool,
    /// Some event has several values at the root, so the others concern keys as well as names.
    pub(crate) has_repeated_attribute: bool,
}

impl Multiplicity {
    /// What is true of either.
    pub(crate) fn or(self, other: Self) -> Self {
        Self {
            has_several: self.has_several || other.has_several,
            has_many: self.has_many || other.has_many,
            has_repeated_attribute: self.has_repeated_attribute || other.has_repeated_attribute,
        }
    }
}

/// The entries of one event.
#[derive(Debug, Default)]
pub(crate) struct Entries {
    /// Index and values of those for the values at the root.
    pub(crate) of_keys: SmallVec<[Vec<u8>; 4]>,
    /// Index and values of all others.
    pub(crate) of_names: Vec<Vec<u8>>,
    /// The indexes in which the event has several values, by their prefixes.
    pub(crate) multiple: Vec<(Vec<u8>, Multiplicity)>,
}

impl Entries {
    /// Index and values of each; all differ.
    pub(crate) fn beginnings(self) -> impl Iterator<Item = Vec<u8>> {
        self.of_keys.into_iter().chain(self.of_names)
    }

    /// Removes those in the index with `prefix`, and gives their index and values.
    pub(super) fn take(&mut self, prefix: &[u8]) -> Vec<Vec<u8>> {
        let mut taken =
            Vec::from_iter(self.of_names.extract_if(.., |beginning| beginning.starts_with(prefix)));
        // An index has at most one entry for the values at the root.
        if let Some(at) = self.of_keys.iter().position(|beginning| beginning.starts_with(prefix)) {
            taken.push(self.of_keys.swap_remove(at));
        }
        taken
    }

    /// Adds those in the index with `prefix`; none if its first field has no value. `is_for_keys`: the event matches the
    /// index's condition as it was given.
    pub(super) fn add<'l, 'a: 'l>(
        &mut self,
        (prefix, is_for_keys): (Vec<u8>, bool),
        fields: impl Iterator<Item = (&'l [Leaf<'a>], ValueType)> + Clone,
    ) {
        let Some((first, _)) = fields.clone().next().filter(|(first, _)| !first.is_empty()) else { return };
        let of_root = |mut beginning: Vec<u8>| {
            for (leaves, value_type) in fields.clone() {
                put_value(
                    leaves.iter().rfind(is_at_root).map(|leaf| &leaf.value),
                    value_type,
                    &mut beginning,
                );
            }
            beginning
        };
        if is_for_keys
            && fields
                .clone()
                .all(|(leaves, _)| leaves.len() <= 1 && leaves.iter().all(|leaf| is_at_root(&leaf)))
        {
            return self.of_keys.push(of_root(prefix));
        }
        let values: Vec<_> =
            fields.clone().map(|(leaves, value_type)| different(leaves, value_type)).collect();
        let multiplicity = Multiplicity {
            has_several: fields.clone().any(|(leaves, _)| leaves.len() > 1),
            has_many: values.iter().map(Vec::len).fold(1, usize::saturating_mul) > COMBINATIONS_MAX,
            has_repeated_attribute: fields
                .clone()
                .any(|(leaves, _)| leaves.iter().filter(is_at_root).count() > 1),
        };
        let mut beginnings = if multiplicity.has_many {
            vec![[&prefix[..], &[MANY]].concat()]
        } else {
            values.iter().fold(vec![prefix.clone()], |places, values| followed_by(&places, values))
        };
        if is_for_keys && first.iter().any(|leaf| is_at_root(&leaf)) {
            let root = of_root(prefix.clone());
            beginnings.retain(|beginning| *beginning != root);
            self.of_keys.push(root);
        }
        self.of_names.append(&mut beginnings);
        if multiplicity.has_several {
            self.multiple.push((prefix, multiplicity));
        }
    }
}

fn is_at_root(leaf: &&Leaf<'_>) -> bool {
    leaf.source == Source::Root
}

/// The different encodings of a field's values, but no more than show that they are too many. A missing field has one.
fn different(leaves: &[Leaf<'_>], value_type: ValueType) -> Vec<Vec<u8>> {
    let mut found: Vec<Vec<u8>> = Vec::new();
    for value in leaves.iter().map(|leaf| Some(&leaf.value)).chain(leaves.is_empty().then_some(None)) {
        let mut encoded = Vec::new();
        put_value(value, value_type, &mut encoded);
        if let Err(at) = found.binary_search(&encoded) {
            found.insert(at, encoded);
        }
        if found.len() > COMBINATIONS_MAX {
            break;
        }
    }
    found
}

/// Each of `places` followed by each of `values`.
pub(super) fn followed_by(places: &[Vec<u8>], values: &[Vec<u8>]) -> Vec<Vec<u8>> {
    places.iter().flat_map(|place| values.iter().map(move |value| [&place[..], value].concat())).collect()
}
