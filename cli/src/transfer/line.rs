//! Encodes and decodes the lines of an export. Each line is an object with one field, which names its kind.
//!
//! Bytes that JSON cannot hold exactly are written in hexadecimal. **Invariant**: a line decodes to exactly the row
//! that it was made from; the last line has the digest of all rows.

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::{
    from_str, json,
    value::{RawValue, to_raw_value},
};
use tidemark_proto::{
    TraceContext,
    record::{Attribute, StoredEvent, attribute::Value},
    v1,
};
use tidemark_state_machine::{
    StateDigest, boundary::NAME_BYTES_MAX, digest::DigestBuilder, retention::RetentionPolicy,
};
use tidemark_storage::{BoundaryHash, EventKey, Position, tables};

use super::{Batch, Head, Part};
use crate::{
    append::parse_attribute,
    arguments::position::{PositionText, shown},
};

/// Version of the lines.
const FORMAT: u32 = 1;

/// No line of an export is longer than this.
pub(super) const LINE_BYTES_MAX: usize = 256 << 20;

/// Attributes and index definitions take many times their text in memory, so they have their own bounds.
const ATTRIBUTES_MAX: usize = 1 << 22;
const INDEX_BYTES_MAX: usize = 16 << 20;

/// Why a line cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LineError {
    /// It is not JSON, or not of this form.
    #[error("this is not a line of an export: {:.300}", .0.to_string().replace(" at line 1 ", " at "))]
    Malformed(serde_json::Error),
    /// The named thing exceeds this bound.
    #[error("an export has at most {1} {0}: export the boundary again")]
    TooLarge(&'static str, usize),
    /// Another release wrote it.
    #[error("the export has format {0}, this release reads format {FORMAT}: use the release that wrote it")]
    Format(u32),
    /// The first line is missing, or stands there twice.
    #[error("an export must begin with exactly one line that describes the boundary")]
    Head,
    /// The named field cannot be decoded.
    #[error("{0} in this line is invalid: export the boundary again")]
    Text(&'static str),
    /// The rows are not those that were exported.
    #[error(
        "the events and rows before this line are not those that were exported ({found}, expected {wanted})"
    )]
    Digest {
        /// The digest of the lines that were read.
        found: StateDigest,
        /// The digest that the export records.
        wanted: StateDigest,
    },
    /// The last line is missing.
    #[error("the export is not complete: its last line is missing")]
    CutOff,
    /// More input follows the last line.
    #[error("the export ended in the previous line: remove what follows it")]
    Trailing,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line<'a> {
    Boundary(Definition),
    #[serde(borrow)]
    Event(Box<Event<'a>>),
    Row(Row),
    Index(Index),
    End(End),
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Definition {
    format: u32,
    name: String,
    description: String,
    time_bucket_ms: u64,
    idempotency_retention_ms: u64,
    until_settled: bool,
    #[serde(default, skip_serializing_if = "RetentionPolicy::is_default")]
    policy: RetentionPolicy,
    clock_ms: u64,
    last_event_id: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    removed_to: Option<String>,
}

/// The fields in the order in which `tidemark read` prints them, then those of the store's own.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Event<'a> {
    position: String,
    event_id: String,
    event_type: String,
    #[serde(default, borrow, skip_serializing_if = "Option::is_none")]
    data: Option<&'a RawValue>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    data_hex: Option<String>,
    #[serde(default, borrow, skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a RawValue>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    metadata_hex: Option<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    content_type: String,
    #[serde(default, borrow, skip_serializing_if = "Option::is_none")]
    attributes: Option<&'a RawValue>,
    #[serde(default, skip_serializing_if = "is_zero")]
    write_index: u32,
    write_commit_position: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    delay_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    deliver_at_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<u64>,
    appended_at_ms: u64,
    happened_at_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expires_at_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    erasure: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    traceparent: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    tracestate: String,
}

/// What only the store can read.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Row {
    table: String,
    /// The part of the key after the boundary hash.
    key: String,
    value: String,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Index {
    name: String,
    /// Encoded `tidemark.v1.IndexDefinition`.
    definition: String,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct End {
    /// Events and rows.
    rows: u64,
    digest: String,
    #[serde(default, skip_serializing_if = "is_zero")]
    conditional_events_left_out: u64,
}

fn is_zero<T: PartialEq + Default>(number: &T) -> bool {
    *number == T::default()
}

/// The lines of a part, each with its end.
pub fn encode(part: &Part) -> Vec<u8> {
    let mut lines = Vec::new();
    match part {
        Part::Head(head) => put(&mut lines, &Line::Boundary(definition(head))),
        Part::Rows(rows) => rows.iter().for_each(|(key, value)| put_row(&mut lines, key, value)),
        Part::Index(index) => {
            let definition = hex::encode(index.encode_to_vec());
            put(&mut lines, &Line::Index(Index { name: index.name.clone(), definition }));
        }
        Part::End { digest, left_out } => {
            let (rows, digest) = (digest.rows, hex::encode(digest.hash));
            put(&mut lines, &Line::End(End { rows, digest, conditional_events_left_out: *left_out }));
        }
    }
    lines
}

fn put(lines: &mut Vec<u8>, line: &Line<'_>) {
    serde_json::to_writer(&mut *lines, line).expect("texts and numbers are always JSON");
    lines.push(b'\n');
}

fn definition(head: &Head) -> Definition {
    let definition = &head.definition;
    let v1::Retention { max_age_ms, max_events, max_bytes, until_settled, partial_history, paused } =
        definition.retention.unwrap_or_default();
    Definition {
        format: FORMAT,
        name: definition.name.clone(),
        description: definition.description.clone(),
        time_bucket_ms: definition.time_bucket_ms,
        idempotency_retention_ms: definition.idempotency_retention_ms,
        until_settled,
        policy: RetentionPolicy { max_age_ms, max_events, max_bytes, partial_history, paused },
        clock_ms: head.clock_ms,
        last_event_id: head.last_event_id,
        removed_to: head.removed_to.as_ref().map(|position| shown(Some(position))),
    }
}

fn put_row(lines: &mut Vec<u8>, key: &Bytes, value: &Bytes) {
    if let Ok(key) = tables::parse_event_key(key)
        && let Ok(stored) = StoredEvent::decode(value.clone())
        // Unless another release has put something in that this one would lose.
        && stored.encode_to_vec() == *value
    {
        return put_event(lines, &key, &stored);
    }
    let table = tables::TABLES.iter().find(|(tag, _)| key.first() == Some(tag)).map_or("", |(_, name)| *name);
    let row = Row { table: table.to_owned(), key: hex::encode(&key[KEY_AT..]), value: hex::encode(value) };
    put(lines, &Line::Row(row));
}

/// Tag and boundary stand before the rest of a key.
const KEY_AT: usize = 9;

fn put_event(lines: &mut Vec<u8>, key: &EventKey, stored: &StoredEvent) {
    let (data, metadata) = (json_of(&stored.data), json_of(&stored.metadata));
    let in_digits = |bytes: &Bytes, json: Option<&RawValue>| {
        (json.is_none() && !bytes.is_empty()).then(|| hex::encode(bytes))
    };
    let attributes = stored.attributes.iter().map(|Attribute { key, value }| match value {
        Some(Value::Integer(number)) => json!([key, number]),
        Some(Value::Text(text)) => json!([key, text]),
        None => json!([key, ""]),
    });
    let attributes = (!stored.attributes.is_empty())
        .then(|| to_raw_value(&Vec::from_iter(attributes)).expect("strings and numbers are always JSON"));
    let (traceparent, tracestate) = TraceContext::headers_of(&stored.trace);
    let event = Event {
        position: key.position().to_string(),
        event_id: stored.event_id.clone(),
        event_type: stored.event_type.clone(),
        data,
        data_hex: in_digits(&stored.data, data),
        metadata,
        metadata_hex: in_digits(&stored.metadata, metadata),
        content_type: stored.content_type.clone(),
        attributes: attributes.as_deref(),
        write_index: stored.write_index,
        write_commit_position: stored.write_commit_position,
        delay_ms: stored.delay_ms,
        deliver_at_ms: stored.deliver_at_ms,
        ttl_ms: stored.ttl_ms,
        appended_at_ms: stored.appended_at_ms,
        happened_at_ms: stored.happened_at_ms,
        expires_at_ms: stored.expires_at_ms,
        erasure: stored.erasure.clone(),
        traceparent,
        tracestate,
    };
    put(lines, &Line::Event(Box::new(event)));
}

/// The bytes as JSON, if they can stand in a line as they are.
fn json_of(bytes: &Bytes) -> Option<&RawValue> {
    let raw = serde_json::from_slice::<&RawValue>(bytes).ok()?;
    let is_whole = raw.get().len() == bytes.len() && !bytes.contains(&b'\n');
    is_whole.then_some(raw)
}

/// Reads lines back.
#[derive(Default)]
pub struct Decoder {
    /// Of the boundary, once its line was read.
    name: Option<String>,
    batch: Batch,
    digest: DigestBuilder,
    index_bytes: usize,
    is_complete: bool,
}

impl Decoder {
    /// The parts that are complete with the next line.
    pub fn next(&mut self, line: &[u8]) -> Result<Vec<Part>, LineError> {
        if line.len() > LINE_BYTES_MAX {
            return Err(LineError::TooLarge("bytes in a line", LINE_BYTES_MAX));
        }
        let text = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line).trim_ascii_end();
        if text.is_empty() {
            return Ok(Vec::new());
        }
        if self.is_complete {
            return Err(LineError::Trailing);
        }
        let line: Line<'_> = serde_json::from_slice(text).map_err(LineError::Malformed)?;
        let Some(name) = &self.name else {
            let Line::Boundary(definition) = line else { return Err(LineError::Head) };
            let head = head(definition)?;
            self.name = Some(head.definition.name.clone());
            return Ok(vec![Part::Head(head)]);
        };
        let (key, value) = match line {
            Line::Event(event) => event_row(name, *event)?,
            Line::Row(row) => {
                let tag = tables::TABLES.iter().find(|(_, name)| *name == row.table);
                let tag = tag.ok_or(LineError::Text("the table"))?.0;
                let rest = unhex(&row.key).ok_or(LineError::Text("the key"))?;
                let own_key = [&BoundaryHash::of(name).0.to_be_bytes()[..], &rest[..]].concat();
                (tables::prefixed(tag, &own_key), unhex(&row.value).ok_or(LineError::Text("the value"))?)
            }
            Line::Index(index) => {
                self.index_bytes += text.len();
                if self.index_bytes > INDEX_BYTES_MAX {
                    return Err(LineError::TooLarge("bytes of index definitions", INDEX_BYTES_MAX));
                }
                let definition =
                    unhex(&index.definition).and_then(|bytes| v1::IndexDefinition::decode(bytes).ok());
                let definition = definition.ok_or(LineError::Text("the definition"))?;
                return Ok(self.batch.take().into_iter().chain([Part::Index(definition)]).collect());
            }
            Line::End(end) => return self.end(&end),
            Line::Boundary(_) => return Err(LineError::Head),
        };
        self.digest.add(&key, &value);
        Ok(self.batch.add(key, value).into_iter().collect())
    }

    fn end(&mut self, end: &End) -> Result<Vec<Part>, LineError> {
        let hash = unhex(&end.digest).and_then(|hash| hash.as_ref().try_into().ok());
        let hash = hash.ok_or(LineError::Text("the digest"))?;
        let (found, wanted) = (self.digest.finish(), StateDigest { hash, rows: end.rows });
        if found != wanted {
            return Err(LineError::Digest { found, wanted });
        }
        self.is_complete = true;
        let end = Part::End { digest: found, left_out: end.conditional_events_left_out };
        Ok(self.batch.take().into_iter().chain([end]).collect())
    }

    /// Checks that the last line was there.
    pub fn finish(&self) -> Result<(), LineError> {
        if self.is_complete { Ok(()) } else { Err(LineError::CutOff) }
    }
}

fn head(definition: Definition) -> Result<Head, LineError> {
    if definition.format != FORMAT {
        return Err(LineError::Format(definition.format));
    }
    // Each row hashes and copies it.
    if definition.name.len() > NAME_BYTES_MAX {
        return Err(LineError::Text("the name"));
    }
    let until_settled = definition.until_settled;
    let RetentionPolicy { max_age_ms, max_events, max_bytes, partial_history, paused } = definition.policy;
    let retention =
        v1::Retention { max_age_ms, max_events, max_bytes, until_settled, partial_history, paused };
    let removed_to = definition.removed_to.map(|text| position(&text)).transpose()?;
    Ok(Head {
        definition: v1::BoundaryDefinition {
            name: definition.name,
            description: definition.description,
            placement: None,
            time_bucket_ms: definition.time_bucket_ms,
            retention: (retention != v1::Retention::default()).then_some(retention),
            idempotency_retention_ms: definition.idempotency_retention_ms,
        },
        clock_ms: definition.clock_ms,
        last_event_id: definition.last_event_id,
        removed_to,
    })
}

fn position(text: &str) -> Result<v1::Position, LineError> {
    text.parse::<PositionText>().map(v1::Position::from).map_err(|_| LineError::Text("the position"))
}

fn event_row(boundary: &str, event: Event<'_>) -> Result<(Bytes, Bytes), LineError> {
    let bytes = |json: Option<&RawValue>, digits: Option<String>| match (json, digits) {
        (Some(json), None) => Some(Bytes::copy_from_slice(json.get().as_bytes())),
        (None, Some(digits)) => unhex(&digits),
        (None, None) => Some(Bytes::new()),
        (Some(_), Some(_)) => None,
    };
    let v1::Position { commit_position, prepare_position } = position(&event.position)?;
    let at = Position { commit_position, prepare_position };
    if at < Position::START {
        return Err(LineError::Text("the position"));
    }
    let stored = StoredEvent {
        boundary: boundary.to_owned(),
        event_id: event.event_id,
        event_type: event.event_type,
        data: bytes(event.data, event.data_hex).ok_or(LineError::Text("the data"))?,
        metadata: bytes(event.metadata, event.metadata_hex).ok_or(LineError::Text("the metadata"))?,
        content_type: event.content_type,
        attributes: event.attributes.map_or(Ok(Vec::new()), attributes)?,
        write_index: event.write_index,
        delay_ms: event.delay_ms,
        deliver_at_ms: event.deliver_at_ms,
        ttl_ms: event.ttl_ms,
        appended_at_ms: event.appended_at_ms,
        happened_at_ms: event.happened_at_ms,
        expires_at_ms: event.expires_at_ms,
        erasure: event.erasure,
        trace: match TraceContext::parse(&event.traceparent, &event.tracestate) {
            Some(context) => context.encode(),
            None if event.traceparent.is_empty() => Bytes::new(),
            None => return Err(LineError::Text("the traceparent")),
        },
        write_commit_position: event.write_commit_position,
    };
    let key = EventKey::at(BoundaryHash::of(boundary), at);
    Ok((tables::event_key(&key), stored.encode_to_vec().into()))
}

fn attributes(list: &RawValue) -> Result<Vec<Attribute>, LineError> {
    let invalid = |_| LineError::Text("an attribute");
    // This counts them without allocating.
    if from_str::<Vec<IgnoredAny>>(list.get()).map_err(invalid)?.len() > ATTRIBUTES_MAX {
        return Err(LineError::TooLarge("attributes in an event", ATTRIBUTES_MAX));
    }
    let pairs: Vec<(String, &RawValue)> = from_str(list.get()).map_err(invalid)?;
    let attributes = pairs.into_iter().map(|(key, json)| {
        let value = match parse_attribute(json)? {
            v1::attribute::Value::Integer(number) => Value::Integer(number),
            v1::attribute::Value::Text(text) => Value::Text(text),
        };
        Some(Attribute { key, value: Some(value) })
    });
    attributes.collect::<Option<_>>().ok_or(LineError::Text("an attribute"))
}

/// Reads hexadecimal digits.
fn unhex(digits: &str) -> Option<Bytes> {
    hex::decode(digits).ok().map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(data: &'static [u8]) -> StoredEvent {
        StoredEvent {
            boundary: "orders".to_owned(),
            event_id: "e\"1".to_owned(),
            event_type: "Ordered".to_owned(),
            data: Bytes::from_static(data),
            metadata: Bytes::from_static(b"{\"by\": \"me\"}"),
            attributes: vec![
                Attribute { key: "n".to_owned(), value: Some(Value::Integer(-7)) },
                Attribute { key: "a".to_owned(), value: Some(Value::Text("7".to_owned())) },
            ],
            write_index: 2,
            ttl_ms: Some(0),
            appended_at_ms: 40,
            happened_at_ms: 41,
            expires_at_ms: Some(u64::MAX),
            write_commit_position: 39,
            ..StoredEvent::default()
        }
    }

    fn parts() -> Vec<Part> {
        let hash = BoundaryHash::of("orders");
        let data: [&[u8]; 5] = [b"{\"a\":1.50, \"b\":1e2}", b"{\n}", b" {}", b"\xff\x00", b""];
        let event = |(id, data): (i64, &'static [u8])| {
            let at = Position { commit_position: 41, prepare_position: id };
            let key = tables::event_key(&EventKey::at(hash, at));
            (key, Bytes::from(stored(data).encode_to_vec()))
        };
        let mut rows: Vec<_> = (5..).zip(data).map(event).collect();
        // A field that this release does not know.
        let newer = [stored(b"{}").encode_to_vec(), vec![0xf8, 0x07, 0x01]].concat();
        let at = Position { commit_position: 41, prepare_position: 50 };
        rows.push((tables::event_key(&EventKey::at(hash, at)), newer.into()));
        rows.push((tables::tracking_key(hash, "shop"), Bytes::from_static(&[0, 0, 0, 0, 0, 0, 0, 9])));
        let mut digest = DigestBuilder::new();
        rows.iter().for_each(|(key, value)| digest.add(key, value));
        let head = Head {
            definition: v1::BoundaryDefinition {
                name: "orders".to_owned(),
                description: "all \"of\" them".to_owned(),
                time_bucket_ms: 1,
                idempotency_retention_ms: 5,
                retention: Some(v1::Retention {
                    until_settled: true,
                    max_events: Some(9),
                    paused: true,
                    ..Default::default()
                }),
                placement: None,
            },
            clock_ms: 99,
            last_event_id: 60,
            removed_to: Some(v1::Position { commit_position: 3, prepare_position: 4 }),
        };
        let field = v1::IndexField { json_key: "a".to_owned(), ..Default::default() };
        let index =
            v1::IndexDefinition { name: "by_a".to_owned(), fields: vec![field], ..Default::default() };
        let end = Part::End { digest: digest.finish(), left_out: 1 };
        vec![Part::Head(head), Part::Rows(rows), Part::Index(index), end]
    }

    fn decoded(lines: &[u8]) -> Result<Vec<Part>, LineError> {
        let mut decoder = Decoder::default();
        let lines = lines.split_inclusive(|byte| *byte == b'\n');
        let parts = lines.map(|line| decoder.next(line)).collect::<Result<Vec<_>, _>>()?;
        decoder.finish()?;
        Ok(parts.concat())
    }

    #[test]
    fn every_row_comes_back_byte_for_byte() {
        let lines = parts().iter().flat_map(encode).collect::<Vec<_>>();
        assert_eq!(decoded(&lines).expect("well formed"), parts());
        let text = String::from_utf8(lines).expect("JSON is UTF-8");
        assert_eq!(text.lines().count(), 10, "{text}");
        assert!(text.contains(r#""data":{"a":1.50, "b":1e2}"#), "data is readable where it can be: {text}");
    }

    #[test]
    fn what_is_missing_or_changed_is_noticed() {
        let lines = parts().iter().flat_map(encode).collect::<Vec<_>>();
        let text = String::from_utf8(lines).expect("JSON is UTF-8");
        let of = |text: &str| decoded(text.as_bytes()).expect_err("it is not as it was");
        assert!(matches!(of(&text.replace("1.50", "1.51")), LineError::Digest { .. }));
        let second = text.lines().nth(1).expect("there are events");
        assert!(matches!(of(&text.replace(&format!("{second}\n"), "")), LineError::Digest { .. }));
        let end = text.lines().last().expect("there is a last line");
        assert!(matches!(of(text.trim_end().trim_end_matches(end)), LineError::CutOff));
        assert!(matches!(of(&format!("{text}{end}\n")), LineError::Trailing));
        assert!(matches!(of(&format!("{second}\n{text}")), LineError::Head));
        assert!(matches!(of(&text.replace(r#""format":1"#, r#""format":2"#)), LineError::Format(2)));
        assert!(matches!(of("{}"), LineError::Malformed(_)));
    }

    #[test]
    fn what_an_editor_adds_is_ignored_and_what_would_fill_the_memory_is_refused() {
        let text = String::from_utf8(parts().iter().flat_map(encode).collect()).unwrap();
        let edited = format!("\u{feff}{}\r\n", text.replace('\n', "\r\n"));
        assert_eq!(decoded(edited.as_bytes()).unwrap(), parts());
        for (found, put, why) in [
            ("orders", "n".repeat(64), "the name"),
            (r#"["n",-7]"#, r#"["n",[0]]"#.to_owned(), "an attribute"),
            (r#"["n",-7],"#, "0,".repeat(ATTRIBUTES_MAX), "attributes in an event"),
            ("by_a", "a".repeat(INDEX_BYTES_MAX), "index definitions"),
            ("ttl_ms", "x".repeat(9_999), "unknown field"),
        ] {
            let error = decoded(text.replacen(found, &put, 1).as_bytes()).unwrap_err().to_string();
            assert!(error.contains(why) && error.len() < 400, "{error}");
        }
        assert!(matches!(
            Decoder::default().next(&vec![0; LINE_BYTES_MAX + 1]),
            Err(LineError::TooLarge(..))
        ));
    }

    #[test]
    fn digits_are_read_in_pairs() {
        assert_eq!(unhex("00ffA0").as_deref(), Some(&[0, 255, 160][..]));
        assert_eq!(unhex("0"), None);
        assert_eq!(unhex("0g"), None);
    }
}
