//! Events and queries as the invariants see them.

use std::collections::BTreeMap;

use tidemark_proto::v1;
use tidemark_storage::Position;

/// What queries can ask of an event.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Facts {
    /// Its type.
    pub event_type: String,
    /// The texts among the root fields of its data, without the padding.
    pub fields: BTreeMap<String, String>,
}

/// One event as a client reads it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeenEvent {
    /// Its place.
    pub position: Position,
    /// The label that its writer gave it; unique in a run.
    pub event_id: String,
    /// What it says.
    pub facts: Facts,
}

/// The key that asks for the type of an event.
pub const TYPE_KEY: &str = "__eventType";

/// A key and the text that it must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tag {
    /// [`TYPE_KEY`] or a field.
    pub key: String,
    /// What it must be equal to.
    pub value: String,
}

/// Any of these must match, with all of its tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query(pub Vec<Vec<Tag>>);

/// A fact that a save depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation {
    /// What was asked.
    pub query: Query,
    /// The latest match; [`Position::NONE`]: there was none.
    pub position: Position,
}

/// A position from the wire.
pub fn position(position: v1::Position) -> Position {
    Position { commit_position: position.commit_position, prepare_position: position.prepare_position }
}

/// The events of a page.
pub fn seen(events: Vec<v1::Event>) -> Vec<SeenEvent> {
    let seen = |event: v1::Event| SeenEvent {
        position: position(event.position.unwrap_or_default()),
        facts: Facts { event_type: event.event_type, fields: texts(&event.data) },
        event_id: event.event_id,
    };
    events.into_iter().map(seen).collect()
}

/// The field that only makes an event larger.
pub const PADDING: &str = "padding";

fn texts(data: &[u8]) -> BTreeMap<String, String> {
    let fields: serde_json::Map<String, serde_json::Value> = serde_json::from_slice(data).unwrap_or_default();
    let text = |(key, value): (String, serde_json::Value)| match value {
        serde_json::Value::String(text) if key != PADDING => Some((key, text)),
        _ => None,
    };
    fields.into_iter().filter_map(text).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_facts_and_padding_is_not() {
        let data = br#"{"account":"a1","number":7,"padding":"xxx"}"#;
        let event = v1::Event { data: data.as_slice().into(), ..v1::Event::default() };
        let facts = &seen(vec![event])[0].facts;
        assert_eq!(facts.fields, BTreeMap::from([("account".to_owned(), "a1".to_owned())]));
    }
}
