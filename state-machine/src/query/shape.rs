//! All names of an event, as queries write them, and the JSON types of their values.

use std::{collections::BTreeMap, ops::Range};

use crate::query::{
    LazyFields, Value,
    fields::{from_attribute, from_json, is_field},
    nested::{self, Visitor},
};

/// Longer names are left out. Keys may be data, and each level of nesting repeats those above it.
const NAME_BYTES_MAX: usize = 256;

/// What an event has under one name.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Kinds {
    pub(crate) string: bool,
    pub(crate) number: bool,
    pub(crate) boolean: bool,
    pub(crate) null: bool,
    pub(crate) attribute: bool,
}

impl Kinds {
    /// Whether a query finds a value.
    pub(crate) fn has_value(self) -> bool {
        self.string || self.number || self.boolean
    }
}

#[derive(Clone, Copy)]
enum Kind {
    String,
    Number,
    Boolean,
    Null,
    Withdrawn,
}

/// The values of one event, reduced to their names and types.
#[derive(Default)]
pub(crate) struct Shape {
    text: String,
    /// With the place of each name in `text`.
    leaves: Vec<(Range<usize>, Kind)>,
    /// The number of attributes, which are the first leaves.
    attributes: usize,
    pub(crate) has_long_names: bool,
}

impl Shape {
    pub(crate) fn of(fields: &mut LazyFields<'_>) -> Self {
        let mut shape = Self::default();
        for attribute in fields.event().attributes().iter().filter(|attribute| is_field(&attribute.key)) {
            if let Some(value) = &attribute.value {
                shape.take(&attribute.key, from_attribute(value));
            }
        }
        shape.attributes = shape.leaves.len();
        // Of equal keys the last one counts.
        for (key, json) in BTreeMap::from_iter(fields.members().iter().map(|(key, json)| (&**key, *json))) {
            if json.starts_with(['{', '[']) {
                nested::walk(key, json, &mut shape);
            } else {
                shape.take(key, from_json(json));
            }
        }
        shape
    }

    pub(crate) fn names(&self) -> BTreeMap<&str, Kinds> {
        let mut names = BTreeMap::<_, Kinds>::new();
        let kept = self.leaves.iter().enumerate().filter(|(_, (_, kind))| !matches!(kind, Kind::Withdrawn));
        for (index, (name, kind)) in kept {
            let kinds = names.entry(&self.text[name.clone()]).or_default();
            kinds.string |= matches!(kind, Kind::String);
            kinds.number |= matches!(kind, Kind::Number);
            kinds.boolean |= matches!(kind, Kind::Boolean);
            kinds.null |= matches!(kind, Kind::Null);
            kinds.attribute |= index < self.attributes;
        }
        names
    }
}

impl<'a> Visitor<'a> for Shape {
    fn enters(&self, _: &str) -> bool {
        true
    }

    fn take(&mut self, name: &str, value: Value<'a>) {
        if name.len() > NAME_BYTES_MAX {
            self.has_long_names = true;
            return;
        }
        // The elements of an array share their name.
        if !self.text.ends_with(name) {
            self.text.push_str(name);
        }
        let kind = match value {
            Value::Text(_) => Kind::String,
            Value::Number(_) => Kind::Number,
            Value::Boolean(_) => Kind::Boolean,
            Value::Other => Kind::Null,
        };
        self.leaves.push((self.text.len() - name.len()..self.text.len(), kind));
    }

    fn kept(&self) -> usize {
        self.leaves.len()
    }

    fn withdraw(&mut self, kept: Range<usize>) {
        self.leaves[kept].iter_mut().for_each(|(_, kind)| *kind = Kind::Withdrawn);
    }
}
