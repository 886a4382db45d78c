//! Formats an event as one line of JSON.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Map, Value, json, map::Entry, value::RawValue};

use super::times::timestamp;
pub use crate::is_json;
use crate::{
    query_text::observation_text,
    v1::{self, Event, EventToSave, event_to_save::Delivery},
};

/// The event as one line: what `tidemark append` takes, and what the store set.
pub fn ndjson(event: &Event) -> String {
    let mut line = format!(
        "{{\"position\":{},\"event_id\":{},{}",
        json!(
            event
                .position
                .map(|at| format!("{}/{}", at.commit_position, at.prepare_position))
                .unwrap_or_default()
        ),
        json!(event.event_id),
        content_fields(event)
    );
    if let (Some(created), Some(expires)) = (&event.date_created, &event.expires_at) {
        let ttl_ms = milliseconds(expires) - milliseconds(created);
        line.push_str(&format!(",\"ttl_ms\":{ttl_ms},\"expires_at\":{}", json!(timestamp(expires))));
    }
    for (name, text) in
        [("erasure", &event.erasure), ("traceparent", &event.traceparent), ("tracestate", &event.tracestate)]
    {
        if !text.is_empty() {
            line.push_str(&format!(",\"{name}\":{}", json!(text)));
        }
    }
    if let Some(condition) = &event.condition {
        let fire_if: Vec<_> = condition.fire_if.iter().map(observation_text).collect();
        line.push_str(&format!(",\"handle\":{},\"fire_if\":{}", condition.handle, json!(fire_if)));
        if condition.next_index > 0 {
            line.push_str(",\"fire_if_is_truncated\":true");
        }
    }
    line.push_str(&format!(",\"write_id\":{},\"date\":{}", json!(event.write_id), json!(date(event))));
    if let Some(position) = event.position {
        line.push_str(&format!(",\"sort_key\":\"{}\"", sort_key(position)));
    }
    line + "}"
}

/// An event that has not happened yet, as one line from which `tidemark append` schedules a copy for the same time.
pub fn scheduled_ndjson(event: &Event) -> String {
    let mut line = ndjson(event);
    line.pop();
    format!("{line},\"deliver_at_ms\":{}}}", event.date_created.as_ref().map_or(0, milliseconds))
}

/// Since 1970.
pub fn milliseconds(at: &prost_types::Timestamp) -> i128 {
    i128::from(at.seconds) * 1_000 + i128::from(at.nanos / 1_000_000)
}

/// The position with leading zeros, so that strings sort as the log does. It still parses as a position.
pub fn sort_key(position: v1::Position) -> String {
    format!("{:019}/{:019}", position.commit_position, position.prepare_position)
}

/// An event that is yet to be saved, as one line that `tidemark append` takes.
pub fn unsaved_ndjson(event: &EventToSave) -> String {
    let EventToSave {
        event_id,
        event_type,
        data,
        metadata,
        content_type,
        attributes,
        delivery,
        ttl_ms,
        fire_if,
    } = event.clone();
    let content = Event { event_type, data, metadata, content_type, attributes, ..Event::default() };
    let fire_if: Vec<_> = fire_if.iter().map(observation_text).collect();
    let fields = [
        (!event_id.is_empty()).then(|| format!("\"event_id\":{}", json!(event_id))),
        Some(content_fields(&content)),
        delivery.map(|delivery| match delivery {
            Delivery::DelayMs(ms) => format!("\"delay_ms\":{ms}"),
            Delivery::DeliverAtMs(ms) => format!("\"deliver_at_ms\":{ms}"),
        }),
        ttl_ms.map(|ms| format!("\"ttl_ms\":{ms}")),
        (!fire_if.is_empty()).then(|| format!("\"fire_if\":{}", json!(fire_if))),
    ];
    format!("{{{}}}", fields.into_iter().flatten().collect::<Vec<_>>().join(","))
}

/// Type, data, metadata and attributes.
fn content_fields(event: &Event) -> String {
    let attributes = attributes_to_json(&event.attributes);
    let mut line = format!("\"event_type\":{}{}", json!(event.event_type), data_fields(event));
    if !event.metadata.is_empty() {
        line.push_str(&format!(",\"metadata\":{}", payload(&event.metadata)));
    }
    if !attributes.is_empty() {
        line.push_str(&format!(",\"attributes\":{}", Value::Object(attributes)));
    }
    line
}

/// The fields that hold the data, each after a comma. Other content types than JSON keep every byte in `data_base64`, and have
/// `data` too if they are text.
fn data_fields(event: &Event) -> String {
    let is_json = is_json(&event.content_type);
    let mut fields = String::new();
    if is_json || str::from_utf8(&event.data).is_ok() {
        fields = format!(",\"data\":{}", payload(&event.data));
    }
    if !is_json {
        let (content_type, encoded) = (json!(event.content_type), BASE64_STANDARD.encode(&event.data));
        fields.push_str(&format!(",\"content_type\":{content_type},\"data_base64\":\"{encoded}\""));
    }
    fields
}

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

/// JSON on one line with its numbers as they are stored; payloads of other content types as a text.
pub fn payload(data: &[u8]) -> String {
    match serde_json::from_slice::<&RawValue>(data) {
        // Line breaks in JSON can stand between tokens only, where a blank means the same.
        Ok(raw) => raw.get().replace(['\n', '\r'], " "),
        Err(_) => json!(String::from_utf8_lossy(data)).to_string(),
    }
}

/// When the event happens.
pub fn date(event: &Event) -> String {
    event.date_created.as_ref().map_or_else(String::new, timestamp)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::{Attribute, Position, attribute};

    fn event() -> Event {
        Event {
            position: Some(Position { commit_position: 3, prepare_position: 7 }),
            event_id: "e\"1".to_owned(),
            event_type: "T".to_owned(),
            data: (&b"{\"b\":1.50,\n\"a\":1e3}"[..]).into(),
            attributes: vec![Attribute { key: "n".to_owned(), value: Some(attribute::Value::Integer(-7)) }],
            write_id: "w".to_owned(),
            date_created: Some(prost_types::Timestamp { seconds: 1_356_998_400, nanos: 5_000_000 }),
            ..Event::default()
        }
    }

    #[test]
    fn a_line_has_position_write_id_and_date_and_keeps_numbers() {
        let expected = r#"{"position":"3/7","event_id":"e\"1","event_type":"T","data":{"b":1.50, "a":1e3},"attributes":{"n":-7},"write_id":"w","date":"2013-01-01T00:00:00.005Z","sort_key":"0000000000000000003/0000000000000000007"}"#;
        assert_eq!(ndjson(&event()), expected);
    }

    #[test]
    fn opaque_data_is_shown_as_text() {
        let opaque = Event { data: (&b"\xff\x00x"[..]).into(), ..event() };
        assert!(ndjson(&opaque).contains(r#""data":"\ufffd"#) || ndjson(&opaque).contains("\u{fffd}"));
    }
}
