//! The attributes of an event as JSON.

use serde_json::{Map, Value, map::Entry};
use tidemark_proto::v1;

/// An object with a member for each key. A key with several values has a list.
pub fn attributes_to_json(attributes: &[v1::Attribute]) -> Map<String, Value> {
    let mut object = Map::new();
    for attribute in attributes {
        let value = match &attribute.value {
            Some(v1::attribute::Value::Text(text)) => Value::from(text.as_str()),
            Some(v1::attribute::Value::Integer(integer)) => Value::from(*integer),
            None => Value::Null,
        };
        match object.entry(&attribute.key) {
            Entry::Vacant(member) => drop(member.insert(value)),
            Entry::Occupied(member) => match member.into_mut() {
                Value::Array(values) => values.push(value),
                first => *first = Value::Array(vec![first.take(), value]),
            },
        }
    }
    object
}
