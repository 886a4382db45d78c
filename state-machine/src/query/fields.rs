//! The fields of an event that queries can name.
//!
//! They are the root fields of the data if that is JSON, the attributes, and what the store itself knows, under
//! keys that start with `__`. A request with a name in two of these places is refused before it is stored; should
//! an event have one nevertheless, the attribute counts.
//!
//! JSON was checked before it was stored. Should it be damaged nevertheless, it has no fields: a query over it has
//! an answer, and replicas have the same one.

use std::{borrow::Cow, fmt, str};

use serde::{
    Deserialize, Deserializer,
    de::{Error, MapAccess, Visitor},
};
use serde_json::value::RawValue;
use tidemark_proto::record::attribute;

use crate::{
    query::{date, value::Value},
    stored_event::Event,
};

/// Keys that start so belong to the store.
pub const STORE_PREFIX: &str = "__";

/// Room for the root keys of most events.
const TYPICAL_MEMBERS: usize = 16;

/// A field that the store itself gives every event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoreField {
    /// `__eventType`, a text.
    EventType,
    /// `__eventId`, the client's label, a text.
    EventId,
    /// `__commitPosition`, a number.
    CommitPosition,
    /// `__preparePosition`, a number.
    PreparePosition,
    /// `__dateCreated`, the time at which the event happens, a text of fixed width, so that byte order is time order.
    DateCreated,
    /// `__writeId`, a text.
    WriteId,
}

/// Whether an event can have a field of this name.
pub(crate) fn is_field(key: &str) -> bool {
    let is_of_store = StoreField::of_key(key).is_some();
    !key.is_empty() && !key.contains('\0') && (is_of_store || !key.starts_with(STORE_PREFIX))
}

impl StoreField {
    /// All of them, those first that cost the least to look at.
    pub const ALL: [Self; 6] = [
        Self::EventType,
        Self::EventId,
        Self::CommitPosition,
        Self::PreparePosition,
        Self::DateCreated,
        Self::WriteId,
    ];

    /// The one with this key.
    pub(crate) fn of_key(key: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|field| field.key() == key)
    }

    /// The key in queries.
    pub fn key(self) -> &'static str {
        match self {
            Self::EventType => "__eventType",
            Self::EventId => "__eventId",
            Self::CommitPosition => "__commitPosition",
            Self::PreparePosition => "__preparePosition",
            Self::DateCreated => "__dateCreated",
            Self::WriteId => "__writeId",
        }
    }

    /// The value for `event`; nothing where a damaged row leaves no write id.
    pub fn value(self, event: &Event) -> Option<Value<'_>> {
        let value = match self {
            Self::EventType => Value::Text(Cow::Borrowed(&event.stored.event_type)),
            Self::EventId => Value::Text(Cow::Borrowed(&event.stored.event_id)),
            Self::CommitPosition => integer(event.position().commit_position),
            Self::PreparePosition => integer(event.position().prepare_position),
            Self::DateCreated => Value::Text(Cow::Owned(date::rfc3339(event.stored.happened_at_ms))),
            Self::WriteId => Value::Text(Cow::Owned(event.write_id().ok()?.to_string())),
        };
        Some(value)
    }
}

/// Every root field of an event, once. Of an attribute with several values it has the last one.
#[derive(Clone, Debug)]
pub struct Fields<'a> {
    pub(super) event: &'a Event,
    /// Sorted by key, each key once.
    entries: Vec<(Cow<'a, str>, Value<'a>)>,
}

impl<'a> Fields<'a> {
    /// The fields of `event`.
    pub fn of(event: &'a Event) -> Self {
        let mut entries: Vec<_> =
            members(event).into_iter().map(|(key, json)| (key, from_json(json))).collect();
        for attribute in event.attributes() {
            if let Some(value) = &attribute.value
                && !attribute.key.starts_with(STORE_PREFIX)
            {
                entries.push((Cow::Borrowed(&*attribute.key), from_attribute(value)));
            }
        }
        for field in StoreField::ALL {
            entries.extend(field.value(event).map(|value| (Cow::Borrowed(field.key()), value)));
        }
        // Stable, and the last of equal keys is kept, where two neighbours change places on the way.
        entries.sort_by(|(left, _), (right, _)| left.cmp(right));
        entries.dedup_by(|later, earlier| {
            let same = later.0 == earlier.0;
            if same {
                std::mem::swap(later, earlier);
            }
            same
        });
        Self { event, entries }
    }

    /// The value of the field `key`.
    pub fn get(&self, key: &str) -> Option<&Value<'a>> {
        let at = self.entries.binary_search_by(|(candidate, _)| (**candidate).cmp(key)).ok()?;
        Some(&self.entries[at].1)
    }

    /// All keys and values in the order of the keys.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Value<'a>)> {
        self.entries.iter().map(|(key, value)| (&**key, value))
    }
}

impl PartialEq for Fields<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl Eq for Fields<'_> {}

/// A root key of the data, and the JSON text of its value.
pub(super) type Member<'a> = (Cow<'a, str>, &'a str);

/// The fields of an event, parsed on first use.
#[derive(Debug)]
pub struct LazyFields<'a> {
    event: &'a Event,
    fields: Option<Fields<'a>>,
    members: Option<Vec<Member<'a>>>,
}

impl<'a> LazyFields<'a> {
    /// The fields of `event`, not looked for yet.
    pub fn of(event: &'a Event) -> Self {
        Self { event, fields: None, members: None }
    }

    /// The fields.
    pub fn get(&mut self) -> &Fields<'a> {
        self.fields.get_or_insert_with(|| Fields::of(self.event))
    }

    pub(crate) fn event(&self) -> &'a Event {
        self.event
    }

    /// As [`members`].
    pub(super) fn members(&mut self) -> &[Member<'a>] {
        self.members.get_or_insert_with(|| members(self.event))
    }
}

/// Whether the data of `event` is to be read as JSON. All other data is opaque.
pub(crate) fn has_json(event: &Event) -> bool {
    event.content_type() == "application/json"
}

/// The members of the root object in their order, with repetitions, without those that have the store's prefix. Values
/// are not expanded, and only keys with escapes are copied.
fn members(event: &Event) -> Vec<Member<'_>> {
    if !has_json(event) {
        return Vec::new();
    }
    // Text that is known to be UTF-8 is parsed without checking that again string by string.
    let Ok(text) = str::from_utf8(&event.stored.data) else { return Vec::new() };
    let mut parser = serde_json::Deserializer::from_str(text);
    parser.deserialize_map(Root).and_then(|members| parser.end().map(|()| members)).unwrap_or_default()
}

/// The value of an attribute.
pub(crate) fn from_attribute(value: &attribute::Value) -> Value<'_> {
    match value {
        attribute::Value::Text(text) => Value::Text(Cow::Borrowed(text)),
        attribute::Value::Integer(number) => integer(*number),
    }
}

/// The value that the JSON text `raw` stands for. A string that is none in Unicode is nothing that could be matched.
pub(crate) fn from_json(raw: &str) -> Value<'_> {
    match raw.as_bytes() {
        [b'"', text @ .., b'"'] if memchr::memchr(b'\\', text).is_none() => {
            Value::Text(Cow::Borrowed(&raw[1..raw.len() - 1]))
        }
        [b'"', ..] => match serde_json::from_str(raw) {
            Ok(Text(text)) => Value::Text(text),
            Err(_) => Value::Other,
        },
        b"true" => Value::Boolean(true),
        b"false" => Value::Boolean(false),
        [b'-' | b'0'..=b'9', ..] => Value::Number(Cow::Borrowed(raw)),
        _ => Value::Other,
    }
}

fn integer(number: i64) -> Value<'static> {
    Value::Number(Cow::Owned(number.to_string()))
}

/// A JSON string, copied only if it has escapes.
struct Text<'a>(Cow<'a, str>);

impl<'de> Deserialize<'de> for Text<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(TextVisitor)
    }
}

struct TextVisitor;

impl<'de> Visitor<'de> for TextVisitor {
    type Value = Text<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_borrowed_str<E: Error>(self, text: &'de str) -> Result<Self::Value, E> {
        Ok(Text(Cow::Borrowed(text)))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        Ok(Text(Cow::Owned(text.to_owned())))
    }
}

/// The walk of [`members`].
struct Root;

impl<'de> Visitor<'de> for Root {
    type Value = Vec<Member<'de>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut members = Vec::with_capacity(TYPICAL_MEMBERS);
        while let Some((Text(key), value)) = map.next_entry::<_, &RawValue>()? {
            if !key.starts_with(STORE_PREFIX) {
                members.push((key, value.get()));
            }
        }
        Ok(members)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tidemark_proto::record::{Attribute, StoredEvent};
    use tidemark_storage::{BoundaryHash, Bucket, EventId, EventKey};

    use super::*;

    fn event(content_type: &str, data: &str, attributes: Vec<Attribute>) -> Event {
        let key = EventKey {
            boundary: BoundaryHash(5),
            bucket: Bucket::new(40).expect("in range"),
            event_id: EventId::new(12).expect("in range"),
        };
        let stored = StoredEvent {
            event_id: "e-1".into(),
            event_type: "Opened".into(),
            data: Bytes::copy_from_slice(data.as_bytes()),
            content_type: content_type.into(),
            attributes,
            write_index: 2,
            happened_at_ms: 1_357_017_300_000,
            write_commit_position: 39,
            ..StoredEvent::default()
        };
        Event { key, stored }
    }

    /// Fields other than the store's own.
    fn own(event: &Event) -> Vec<(String, Value<'static>)> {
        let fields = Fields::of(event);
        let own = fields.iter().filter(|(key, _)| StoreField::ALL.iter().all(|field| field.key() != *key));
        own.map(|(key, value)| (key.to_owned(), value.clone().into_owned())).collect()
    }

    fn text(text: &str) -> Value<'static> {
        Value::Text(Cow::Owned(text.into()))
    }

    fn number(text: &str) -> Value<'static> {
        Value::Number(Cow::Owned(text.into()))
    }

    #[test]
    fn root_fields_have_the_value_of_their_json() {
        let data = r#" {"t":"a\"\u00e9\ud83d\ude00","n" : -1.50e+3 ,"b":true,"c":false,"z":null,"o":{"t":"inner"},
                        "a":[1,"x"],"a.b":"dot","":"empty","é":"x"} "#;
        let expected = [
            ("", text("empty")),
            ("a", Value::Other),
            ("a.b", text("dot")),
            ("b", Value::Boolean(true)),
            ("c", Value::Boolean(false)),
            ("n", number("-1.50e+3")),
            ("o", Value::Other),
            ("t", text("a\"é😀")),
            ("z", Value::Other),
            ("é", text("x")),
        ];
        for content_type in ["", "application/json"] {
            let event = event(content_type, data, vec![]);
            assert_eq!(own(&event), expected.clone().map(|(key, value)| (key.to_owned(), value)));
        }
    }

    #[test]
    fn the_last_of_duplicate_keys_counts_also_if_they_are_written_differently() {
        let event = event("", r#"{"a":1,"b":"x","\u0061":2,"\u0062":3,"a":[],"b":"y"}"#, vec![]);
        assert_eq!(own(&event), [("a".to_owned(), Value::Other), ("b".to_owned(), text("y"))]);
    }

    #[test]
    fn attributes_are_fields_also_beside_opaque_data() {
        let attribute = |key: &str, value| Attribute { key: key.into(), value };
        let attributes = vec![
            attribute("n", Some(attribute::Value::Integer(i64::MIN))),
            attribute("t", Some(attribute::Value::Text("10".into()))),
            attribute("nothing", None),
            attribute("__eventType", Some(attribute::Value::Text("forged".into()))),
        ];
        let opaque = event("text/plain", r#"{"a":1}"#, attributes.clone());
        let expected = [("n".to_owned(), number("-9223372036854775808")), ("t".to_owned(), text("10"))];
        assert_eq!(own(&opaque), expected);
        let both = event("", r#"{"a":1,"n":5}"#, attributes);
        assert_eq!(own(&both)[1..], expected);
        assert_eq!(Fields::of(&both).get("__eventType"), Some(&text("Opened")));
    }

    #[test]
    fn the_store_adds_its_own_fields_and_nothing_else_has_their_prefix() {
        let event = event("", r#"{"__eventId":"forged","\u005f_x":1,"__":2,"_a":3}"#, vec![]);
        let fields = Fields::of(&event);
        let expected = [
            ("__commitPosition", number("40")),
            ("__dateCreated", text("2013-01-01T05:15:00.000Z")),
            ("__eventId", text("e-1")),
            ("__eventType", text("Opened")),
            ("__preparePosition", number("12")),
            ("__writeId", text("00000000000000050000000000000027000000000000000a")),
            ("_a", number("3")),
        ];
        assert_eq!(fields.iter().map(|(key, value)| (key, value.clone())).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn damaged_json_and_other_roots_have_no_fields() {
        for data in [
            "",
            " ",
            "[]",
            "1",
            "null",
            "\"a\"",
            "{",
            "{\"a\":1",
            "{\"a\":1}}",
            "{\"a\":1} x",
            "{\"a\":01}",
            "{\"a\":1,}",
            "{\"a\":\"\u{1}\"}",
            "{a:1}",
            "{\"a\":1,\"\\ud800\":2}",
            "{\"a\":1,\"b\":[}",
            "{\"a\":1,\"b\":NaN}",
        ] {
            assert_eq!(own(&event("", data, vec![])), [], "{data}");
        }
        let mut not_text = event("", "", vec![]);
        not_text.stored.data = Bytes::from_static(b"{\"a\":1,\"b\":\"\xff\"}");
        assert_eq!(own(&not_text), []);
    }

    #[test]
    fn depth_and_length_do_not_matter() {
        let deep = format!("{{\"a\":{}{},\"b\":1}}", "[".repeat(100_000), "]".repeat(100_000));
        assert_eq!(
            own(&event("", &deep, vec![])),
            [("a".to_owned(), Value::Other), ("b".to_owned(), number("1"))]
        );
        let digits = "9".repeat(100_000);
        let long = format!("{{\"a\":{digits}.{digits}e-1000000000}}");
        let expected = format!("{digits}.{digits}e-1000000000");
        assert_eq!(own(&event("", &long, vec![])), [("a".to_owned(), number(&expected))]);
    }
}
