//! Derives a schema that all given events fit. It has names and JSON types, and no values.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::{json::Json, model::Types};

/// An object with more keys is taken for a map, whose keys are data.
const KEYS_MAX: usize = 500;
const DEPTH_MAX: usize = 16;

/// An upper estimate of what a subschema adds to the text. All of them stay within the 64 KiB of a schema.
const SHAPE_BYTES: usize = 96;
const BYTES_MAX: usize = 63 << 10;

/// What the events of one type have had so far, in bounded memory.
#[derive(Default)]
pub struct Inference {
    data: Shape,
    attributes: BTreeSet<String>,
    bytes: usize,
}

#[derive(Default)]
struct Shape {
    types: Types,
    /// In events that no erasure has changed: the values here, and the objects among them.
    values: u64,
    objects: u64,
    properties: BTreeMap<String, Shape>,
    items: Option<Box<Shape>>,
    /// It found no room, so anything may be below it.
    is_open: bool,
    /// Of its name and its subschema, without those below it.
    bytes: usize,
}

impl Inference {
    /// Adds an event, and says whether its data is JSON. What an erased event lacks stays required.
    pub fn add<'a>(
        &mut self,
        content_type: &str,
        data: &[u8],
        attributes: impl Iterator<Item = &'a str>,
        is_erased: bool,
    ) -> bool {
        for name in attributes {
            if !self.attributes.contains(name) && self.bytes + quoted_length(name) <= BYTES_MAX {
                self.bytes += quoted_length(name);
                self.attributes.insert(name.to_owned());
            }
        }
        let value = Json::parse(data).filter(|_| tidemark_proto::is_json(content_type));
        value.map(|value| self.data.add(&value, (!is_erased).into(), DEPTH_MAX, &mut self.bytes)).is_some()
    }

    /// The schema.
    pub fn schema(&self) -> Value {
        let mut schema = self.data.schema();
        if !self.attributes.is_empty() {
            schema["x-attributes"] = json!(self.attributes);
        }
        schema
    }
}

fn quoted_length(name: &str) -> usize {
    Value::from(name).to_string().len() + 1
}

impl Shape {
    fn new(bytes: usize, used: &mut usize) -> Self {
        *used += bytes;
        Self { bytes, ..Self::default() }
    }

    fn add(&mut self, value: &Json<'_>, count: u64, levels: usize, used: &mut usize) {
        self.types = self.types.with(Types::of(value));
        self.values += count;
        match value {
            _ if self.is_open => {}
            Json::Array(_) | Json::Object(_) if levels == 0 => self.open(used),
            Json::Array(items) => {
                for item in items {
                    if self.items.is_none() && *used + SHAPE_BYTES > BYTES_MAX {
                        return self.open(used);
                    }
                    self.items.get_or_insert_with(|| Box::new(Self::new(SHAPE_BYTES, used))).add(
                        item,
                        count,
                        levels - 1,
                        used,
                    );
                }
            }
            Json::Object(members) => {
                self.objects += count;
                for (key, value) in members {
                    if let Some(known) = self.properties.get_mut(&**key) {
                        known.add(value, count, levels - 1, used);
                        continue;
                    }
                    let bytes = SHAPE_BYTES + 2 * quoted_length(key);
                    if self.properties.len() == KEYS_MAX || *used + bytes > BYTES_MAX {
                        return self.open(used);
                    }
                    self.properties.entry(key.to_string()).or_insert(Self::new(bytes, used)).add(
                        value,
                        count,
                        levels - 1,
                        used,
                    );
                }
            }
            _ => {}
        }
    }

    fn open(&mut self, used: &mut usize) {
        self.is_open = true;
        for mut child in
            std::mem::take(&mut self.properties).into_values().chain(self.items.take().map(|items| *items))
        {
            child.open(used);
            *used -= child.bytes;
        }
    }

    fn schema(&self) -> Value {
        let mut schema = match Vec::from_iter(self.types.names())[..] {
            // A field that was always null will get values of some type.
            [] | ["null"] => json!({}),
            [name] => json!({"type": name}),
            ref names => json!({"type": names}),
        };
        if self.types.has(Types::OBJECT) && !self.is_open {
            schema["properties"] =
                Value::from_iter(self.properties.iter().map(|(key, shape)| (key.clone(), shape.schema())));
        }
        let required = self.properties.iter().filter(|(_, shape)| shape.values == self.objects.max(1));
        if let required @ [_, ..] = &Vec::from_iter(required.map(|(key, _)| key))[..] {
            schema["required"] = json!(required);
        }
        if let Some(items) = &self.items {
            schema["items"] = items.schema();
        }
        schema
    }
}
