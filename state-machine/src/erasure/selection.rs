//! Which parts of an event an erasure removes. Apply runs this, so its results are a stored format.

use bytes::Bytes;
use tidemark_proto::record::StoredEvent;

use super::json;
use crate::query::{
    Comparison, Tag, Value,
    fields::{STORE_PREFIX, from_attribute},
};

/// The name of `@id`.
pub const ID: &str = "__eventId";
/// The name of `@metadata`.
pub const METADATA: &str = "__metadata";
/// The name of `@data`.
pub const DATA: &str = "__data";

/// A name with everything below it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// As in queries, or [`ID`], [`METADATA`] or [`DATA`].
    pub name: String,
    /// Only the strings that begin with it.
    pub prefix: Option<String>,
}

impl Field {
    /// `text`: the value, if it is a string.
    fn selects(&self, name: &str, text: Option<&str>) -> bool {
        covers(&self.name, name)
            && self.prefix.as_ref().is_none_or(|prefix| text.is_some_and(|text| text.starts_with(prefix)))
    }
}

/// What an erasure removes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// These are removed.
    pub fields: Vec<Field>,
    /// If there are any, all other data, attributes and metadata are removed, too.
    pub all_except: Vec<Field>,
}

/// How much is removed at a name and below it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    Nothing,
    Part,
    All,
}

/// Something that was removed from an event.
pub(super) enum Removed<'a> {
    Value(Value<'a>),
    Json(&'a str),
    /// Data of another content type, or metadata.
    Payload(&'a [u8]),
}

impl Selection {
    /// Removes the selected parts, and passes each with its name to `visit`. Returns whether there were any.
    pub(super) fn erase(&self, event: &mut StoredEvent, visit: &mut dyn FnMut(&str, Removed<'_>)) -> bool {
        let mut is_changed = false;
        let mut visit = |name: &str, removed: Removed<'_>| {
            is_changed = true;
            visit(name, removed);
        };
        if self.names(ID) && !event.event_id.is_empty() {
            visit(ID, Removed::Value(Value::Text(std::mem::take(&mut event.event_id).into())));
        }
        if self.removes(METADATA, None) && !event.metadata.is_empty() {
            visit(METADATA, Removed::Payload(&std::mem::take(&mut event.metadata)));
        }
        event.attributes.retain(|attribute| {
            let value = attribute.value.as_ref().map_or(Value::Other, from_attribute);
            let is_removed = self.removes(&attribute.key, text_of(&value));
            if is_removed {
                visit(&attribute.key, Removed::Value(value));
            }
            !is_removed
        });
        let is_json = matches!(event.content_type.as_str(), "" | "application/json");
        if let Some(object) = json::object(&event.data).filter(|_| is_json) {
            if let Some(rest) = json::erase(object, &self.within_data(), &mut visit) {
                event.data = rest.into();
            }
        } else if self.removes(DATA, None) && !event.data.is_empty() {
            let empty = Bytes::from_static(if is_json { b"{}" } else { b"" });
            visit(DATA, Removed::Payload(&std::mem::replace(&mut event.data, empty)));
        }
        is_changed
    }

    /// Visits each value that an erasure could remove, with the name at the root and its full name.
    pub(super) fn visit_all(mut event: StoredEvent, visit: &mut dyn FnMut(&str, &str, Value<'_>)) {
        let id = vec![Field { name: ID.to_owned(), prefix: None }];
        Self { fields: id.clone(), all_except: id }.erase(&mut event, &mut |name, part| {
            part.visit_values(name, &mut |leaf, value| visit(name, leaf, value));
        });
    }

    /// The same selection without [`DATA`], for the names in the data.
    fn within_data(&self) -> Self {
        let all_except = if self.names(DATA) {
            // No key in the data has this name.
            vec![Field { name: DATA.to_owned(), prefix: None }]
        } else if self.all_except.iter().any(|field| field.name == DATA) {
            Vec::new()
        } else {
            self.all_except.clone()
        };
        Self { fields: self.fields.clone(), all_except }
    }

    fn names(&self, name: &str) -> bool {
        self.fields.iter().any(|field| field.name == name)
    }

    /// Whether it depends on the event what happens to a name: as an attribute one thing, in the data another.
    fn depends_on_place(&self) -> bool {
        self.fields.iter().chain(&self.all_except).any(|field| field.name == DATA)
    }

    pub(super) fn removes(&self, name: &str, text: Option<&str>) -> bool {
        let selects = |field: &Field| field.selects(name, text);
        self.fields.iter().any(selects) || !self.all_except.is_empty() && !self.all_except.iter().any(selects)
    }

    pub(super) fn extent(&self, name: &str) -> Extent {
        let touches = |field: &Field| overlap(&field.name, name);
        if self.fields.iter().any(|field| field.selects(name, None))
            || !self.all_except.is_empty() && !self.all_except.iter().any(touches)
        {
            Extent::All
        } else if self.fields.iter().any(touches) || self.removes(name, None) {
            Extent::Part
        } else {
            Extent::Nothing
        }
    }

    /// Whether erasing can change what `tag` says of an event: if its name is an attribute, and if it is in the data.
    pub(super) fn affects(&self, tag: &Tag) -> [bool; 2] {
        if tag.key.starts_with(STORE_PREFIX) {
            return [tag.key == ID && self.names(ID); 2];
        }
        let of_attribute = self.affects_name(tag);
        [
            of_attribute,
            if self.depends_on_place() { self.within_data().affects_name(tag) } else { of_attribute },
        ]
    }

    fn affects_name(&self, tag: &Tag) -> bool {
        let Tag { key, value, .. } = tag;
        let extends = |field: &Field| {
            covers(&field.name, key) && field.prefix.as_ref().is_some_and(|prefix| prefix.starts_with(value))
        };
        let is_above = || self.fields.iter().any(|field| field.name != *key && covers(key, &field.name));
        match tag.operator.predicate().comparison {
            Comparison::Eq => {
                is_above() || Value::equal_to(value).any(|equal| self.removes(key, text_of(&equal)))
            }
            Comparison::Prefix => {
                is_above() || self.removes(key, Some(value)) || self.fields.iter().any(extends)
            }
            _ => self.extent(key) != Extent::Nothing,
        }
    }
}

/// Whether `name` is `outer` or lies below it.
pub fn covers(outer: &str, name: &str) -> bool {
    name.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Whether one of the names [`covers`] the other.
pub fn overlap(one: &str, other: &str) -> bool {
    covers(one, other) || covers(other, one)
}

pub(super) fn text_of<'v>(value: &'v Value<'_>) -> Option<&'v str> {
    if let Value::Text(text) = value { Some(text) } else { None }
}
