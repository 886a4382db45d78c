//! Finds the values that an event has under a set of names, in one walk that enters only what a name leads to.
//!
//! The evaluator, the indexes and the window all get their values here, so they agree on what a name means.

use std::{collections::BTreeSet, ops::Range};

use smallvec::SmallVec;

use crate::{
    query::{
        LazyFields, Value,
        fields::{STORE_PREFIX, StoreField, from_attribute, from_json},
        nested::{self, Visitor},
    },
    stored_event::Event,
};

/// Names of fields, known by their places in ascending order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    names: Vec<Name>,
    /// The length of the longest name that asks for what is below it; 0: none does.
    below_length: usize,
}

#[derive(Clone, Debug)]
struct Name {
    text: Box<str>,
    of_store: Option<StoreField>,
    wants_below: bool,
}

/// A text, a number or a boolean of an event.
#[derive(Clone, Debug)]
pub(crate) struct Leaf<'a> {
    /// The place of the name.
    name: usize,
    pub(crate) source: Source,
    pub(crate) value: Value<'a>,
}

impl Leaf<'_> {
    fn below(name: usize) -> Self {
        Self { name, source: Source::Below, value: Value::Other }
    }
}

/// Where a value stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// In an attribute, at the root of the data, or in a field of the store: a key finds it, too.
    Root,
    /// In an object or an array.
    Nested,
    /// Under a longer name that begins with this one and a dot. The value is left out.
    Below,
}

/// What an event has under some [`Names`].
#[derive(Debug, Default)]
pub(crate) struct Leaves<'a>(Vec<Leaf<'a>>);

impl<'a> Leaves<'a> {
    /// Those of the name at this place.
    pub(crate) fn of(&self, name: usize) -> &[Leaf<'a>] {
        let from = self.0.partition_point(|leaf| leaf.name < name);
        &self.0[from..self.0.partition_point(|leaf| leaf.name <= name)]
    }
}

impl Names {
    /// The set of `names`.
    pub(crate) fn new<'n>(names: impl IntoIterator<Item = &'n str>) -> Self {
        let name =
            |text: &str| Name { text: text.into(), of_store: StoreField::of_key(text), wants_below: false };
        let mut texts: Vec<&str> = names.into_iter().collect();
        texts.sort_unstable();
        texts.dedup();
        Self { names: texts.into_iter().map(name).collect(), below_length: 0 }
    }

    /// From now on the name at this place also gets [`Source::Below`].
    pub(crate) fn want_below(&mut self, name: usize) {
        self.names[name].wants_below = true;
        self.below_length = self.below_length.max(self.names[name].text.len());
    }

    /// The place of `name`.
    pub(crate) fn find(&self, name: &str) -> Option<usize> {
        self.names.binary_search_by(|known| (*known.text).cmp(name)).ok()
    }

    /// Everything that the event has under these names.
    pub(crate) fn select<'a>(&self, fields: &mut LazyFields<'a>) -> Leaves<'a> {
        let mut leaves = self.select_outside_data(fields.event());
        self.add_data(fields, &mut leaves);
        leaves
    }

    /// The values that [`Self::select`] found, with their names.
    pub(crate) fn values<'s, 'a>(
        &'s self,
        leaves: &'s Leaves<'a>,
    ) -> impl Iterator<Item = (&'s str, &'s Value<'a>)> {
        leaves.0.iter().map(|leaf| (&*self.names[leaf.name].text, &leaf.value))
    }

    /// The values in the attributes and in the fields of the store.
    pub(super) fn select_outside_data<'a>(&self, event: &'a Event) -> Leaves<'a> {
        let mut selection = Selection { names: self, leaves: Vec::new(), source: Source::Root };
        for (name, field) in self.names.iter().enumerate().filter_map(|(at, name)| Some((at, name.of_store?)))
        {
            selection.leaves.extend(field.value(event).map(|value| Leaf {
                name,
                source: Source::Root,
                value,
            }));
        }
        for attribute in
            event.attributes().iter().filter(|attribute| !attribute.key.starts_with(STORE_PREFIX))
        {
            if let Some(value) = attribute.value.as_ref().filter(|_| selection.enters(&attribute.key)) {
                selection.take(&attribute.key, from_attribute(value));
            }
        }
        selection.into_leaves()
    }

    /// Whether the data can add nothing to what [`Self::select_outside_data`] found for the name at this place. A save
    /// with a root key that is also an attribute is refused, so only a name with a dot can be in both places.
    pub(super) fn is_complete(&self, name: usize, outside_data: &Leaves<'_>) -> bool {
        let text = &self.names[name].text;
        text.starts_with(STORE_PREFIX) || has_root(outside_data.of(name)) && !text.contains('.')
    }

    /// Adds the values in the data to those outside of it.
    pub(super) fn add_data<'a>(&self, fields: &mut LazyFields<'a>, leaves: &mut Leaves<'a>) {
        if (0..self.names.len()).all(|name| self.is_complete(name, leaves)) {
            return;
        }
        let mut selection = Selection { names: self, leaves: Vec::new(), source: Source::Root };
        let members = fields.members().iter().rev();
        let mut wanted: SmallVec<[_; 8]> = members.filter(|(key, _)| selection.enters(key)).collect();
        // Of equal keys the last one counts.
        wanted.sort_by(|(left, _), (right, _)| left.cmp(right));
        wanted.dedup_by(|(left, _), (right, _)| left == right);
        for (key, json) in wanted {
            if json.starts_with(['{', '[']) {
                selection.source = Source::Nested;
                nested::walk(key, json, &mut selection);
            } else {
                selection.source = Source::Root;
                selection.take(key, from_json(json));
            }
        }
        if !leaves.0.is_empty() {
            // Should an event have a key in both places nevertheless, the attribute counts.
            selection.leaves.retain(|leaf| {
                let is_hidden = leaf.source == Source::Root && has_root(leaves.of(leaf.name));
                !is_hidden && (leaf.name == WITHDRAWN || !self.is_complete(leaf.name, leaves))
            });
            selection.leaves.append(&mut leaves.0);
        }
        *leaves = selection.into_leaves();
    }

    /// The places of the names that `name` lies below, and that ask for that; the longest first.
    fn above<'s>(&'s self, name: &'s str) -> impl Iterator<Item = usize> + 's {
        let length = if self.below_length == 0 { 0 } else { name.len().min(self.below_length + 1) };
        let dots = memchr::memrchr_iter(b'.', &name.as_bytes()[..length]);
        dots.filter_map(|dot| self.find(&name[..dot])).filter(|at| self.names[*at].wants_below)
    }
}

fn has_root(leaves: &[Leaf<'_>]) -> bool {
    leaves.iter().any(|leaf| leaf.source == Source::Root)
}

/// Stands for the name of a leaf that was taken back.
const WITHDRAWN: usize = usize::MAX;

/// Collects the leaves of one event.
struct Selection<'n, 'a> {
    names: &'n Names,
    leaves: Vec<Leaf<'a>>,
    source: Source,
}

impl<'a> Selection<'_, 'a> {
    fn into_leaves(mut self) -> Leaves<'a> {
        self.leaves.retain(|leaf| leaf.name != WITHDRAWN);
        let below = self.leaves.iter().filter(|leaf| leaf.source == Source::Below);
        for name in below.map(|leaf| leaf.name).collect::<BTreeSet<_>>() {
            self.leaves.extend(self.names.above(&self.names.names[name].text).map(Leaf::below));
        }
        self.leaves.sort_by_key(|leaf| leaf.name);
        Leaves(self.leaves)
    }
}

impl<'a> Visitor<'a> for Selection<'_, 'a> {
    fn enters(&self, name: &str) -> bool {
        let names = &self.names.names;
        let following = &names[names.partition_point(|known| *known.text < *name)..];
        // Those that begin with `name` stand together, ordered by what comes next.
        let next = |known: &Name| known.text.strip_prefix(name).map(|rest| rest.bytes().next());
        let first_below =
            following.partition_point(|known| next(known).is_some_and(|next| next < Some(b'.')));
        following.first().is_some_and(|known| next(known) == Some(None))
            || following.get(first_below).is_some_and(|known| next(known) == Some(Some(b'.')))
            || self.names.above(name).next().is_some()
    }

    fn take(&mut self, name: &str, value: Value<'a>) {
        if value == Value::Other {
            return;
        }
        // The shorter names learn of it at the end, once for all leaves.
        self.leaves.extend(self.names.above(name).next().map(Leaf::below));
        self.leaves.extend(self.names.find(name).map(|name| Leaf { name, source: self.source, value }));
    }

    fn kept(&self) -> usize {
        self.leaves.len()
    }

    fn withdraw(&mut self, kept: Range<usize>) {
        self.leaves[kept].iter_mut().for_each(|leaf| leaf.name = WITHDRAWN);
    }
}
