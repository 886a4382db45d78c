//! Parses the JSON of one event, and puts such JSON together from fields.

use std::{
    collections::BTreeMap,
    time::{Duration, SystemTime},
};

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use prost::Message;
use prost_types::Timestamp;
use serde::{
    Deserialize, Deserializer,
    de::{Error, IgnoredAny},
};
use serde_json::{error::Category, value::RawValue};
use tidemark_proto::v1::{Attribute, EventToSave, attribute, event_to_save::Delivery};

use super::{
    CsvError, Doubts, MAX_LINE_BYTES, causes,
    conversions::ValueError,
    members::{MEMBERS_MAX, Members},
};
use crate::arguments::query::{Expectation, TextError};

/// Each condition takes many times its text in memory.
const CONDITIONS_MAX: usize = 1 << 16;

/// A node's clock may be this far ahead of ours.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(60);

/// Why a line is not a valid event.
#[derive(Debug, thiserror::Error)]
pub enum LineError {
    /// It is not JSON.
    #[error("column {column}: {expected}, found {found}")]
    NotJson {
        /// Where, in characters from 1.
        column: usize,
        /// What the parser says.
        expected: String,
        /// The text found there.
        found: String,
    },
    /// A missing or unknown field, or a field of the wrong type.
    #[error("column {column}: {reason}")]
    Field {
        /// Where that was noticed, in characters from 1.
        column: usize,
        /// What is wrong.
        reason: String,
    },
    /// As the two before, where the text that was parsed is not the line of the input.
    #[error("{0}")]
    Broken(String),
    /// The line does not even begin like an event.
    #[error(
        "an event is a JSON object and begins with {{, but the line begins with {0}; for CSV, give --csv, and --type TYPE \
         unless a column is called event_type"
    )]
    NoObject(String),
    /// The text has another encoding.
    #[error(
        "the text is not UTF-8: save it as UTF-8, or name its encoding, for example --encoding windows-1252"
    )]
    NotUtf8,
    /// The input is the own format of a spreadsheet.
    #[error("the input is a workbook or a ZIP archive: save the sheet as CSV, and give --csv")]
    Workbook,
    /// The compressed input ends before its end.
    #[error("the compressed input is cut off here: get the whole file")]
    Cut,
    /// The input cannot be read.
    #[error("cannot read it: {0}")]
    Io(std::io::Error),
    /// The header or a row of CSV.
    #[error(transparent)]
    Csv(#[from] CsvError),
    /// The input is valid, but would probably become wrong events.
    #[error(transparent)]
    Doubtful(#[from] Doubts),
    /// An earlier release has listed a scheduled event.
    #[error(
        "its date is in the future, but the event would happen at once: give it a deliver_at_ms, or remove its date"
    )]
    Unscheduled,
    /// A listed event has a condition that means something else in a copy.
    #[error(
        "fire_if names a position in the boundary that listed this event: to append it to that boundary, remove its handle"
    )]
    ForeignPosition,
    /// A value cannot be converted as a flag asks.
    #[error("{field}: {value} {why}")]
    Value {
        /// The field of data.
        field: String,
        /// The beginning of its JSON.
        value: String,
        /// What is wrong with it.
        why: ValueError,
    },
    /// A copy would replace this field.
    #[error("the data already has a field {0:?}: give --copy another name")]
    FieldExists(String),
    /// Data or metadata is JSON, but no object.
    #[error("{0} is not a JSON object")]
    NotAnObject(&'static str),
    /// This attribute has another kind of value.
    #[error("attributes.{0:.300}: an attribute is a string or an integer, or a list of those")]
    Attribute(String),
    /// The bytes cannot be read.
    #[error("data_base64 is not base64 with padding: {0}")]
    Base64(#[from] base64::DecodeError),
    /// `data` and `data_base64` differ.
    #[error("data and data_base64 differ: give only one of them")]
    TwoPayloads,
    /// An event cannot happen at two times.
    #[error("delay_ms and deliver_at_ms exclude each other")]
    TwoTimes,
    /// A condition in `fire_if` cannot be parsed.
    #[error("fire_if: {0}")]
    FireIf(#[from] TextError),
    /// The line is too long to be an event.
    #[error("the line is longer than {0} bytes")]
    TooLong(usize),
    /// The event is too large, although its line is not.
    #[error("written out, its attributes and conditions have more than {MAX_LINE_BYTES} bytes")]
    Expands,
}

impl LineError {
    /// Whether the flags do not fit the input. Such a line is no invalid one that may be left out.
    pub fn is_ambiguous(&self) -> bool {
        matches!(
            self,
            Self::Unscheduled
                | Self::Csv(CsvError::Ambiguous { .. } | CsvError::OneColumn)
                | Self::Value { why: ValueError::Ambiguous(_), .. }
        )
    }

    /// For JSON that does not stand in the input as it was parsed.
    pub(super) fn without_column(self) -> Self {
        match self {
            Self::Field { reason, .. } => Self::Broken(reason),
            Self::NoObject(_) => Self::NotAnObject("the event"),
            other => other,
        }
    }
}

/// The fields in the order in which `tidemark read` prints them. Fields that the store sets are accepted, so that
/// what was read can be appended elsewhere, and not used.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Line<'a> {
    #[serde(default, alias = "eventId")]
    event_id: String,
    #[serde(alias = "eventType")]
    event_type: String,
    #[serde(borrow)]
    data: Option<&'a RawValue>,
    #[serde(default, alias = "contentType")]
    content_type: String,
    /// The data byte for byte, of any content type.
    #[serde(alias = "dataBase64")]
    data_base64: Option<String>,
    #[serde(borrow)]
    metadata: Option<&'a RawValue>,
    #[serde(default, borrow)]
    attributes: Members<'a>,
    /// The event happens this many milliseconds after it is appended.
    #[serde(alias = "delayMs")]
    delay_ms: Option<u64>,
    /// It happens then, in milliseconds since 1970.
    #[serde(alias = "deliverAtMs")]
    deliver_at_ms: Option<i64>,
    /// The event expires this many milliseconds after it happens.
    #[serde(alias = "ttlMs")]
    ttl_ms: Option<u64>,
    /// It happens only if all of these hold when its time has come; as `--expect` takes them.
    #[serde(default, alias = "fireIf", deserialize_with = "conditions")]
    fire_if: Vec<String>,
    #[serde(rename = "expires_at", alias = "expiresAt")]
    _expires_at: Option<IgnoredAny>,
    #[serde(rename = "erasure")]
    _erasure: Option<IgnoredAny>,
    #[serde(rename = "traceparent")]
    _traceparent: Option<IgnoredAny>,
    #[serde(rename = "tracestate")]
    _tracestate: Option<IgnoredAny>,
    handle: Option<IgnoredAny>,
    position: Option<IgnoredAny>,
    #[serde(rename = "sort_key")]
    _sort_key: Option<IgnoredAny>,
    #[serde(rename = "write_id", alias = "writeId")]
    _write_id: Option<IgnoredAny>,
    #[serde(borrow, alias = "dateCreated")]
    date: Option<&'a RawValue>,
}

impl Line<'_> {
    /// Whether a command has printed it before its time.
    fn is_upcoming(&self) -> bool {
        let date = self
            .position
            .and(self.date)
            .and_then(|date| date.get().trim_matches('"').parse::<Timestamp>().ok());
        date.and_then(|date| SystemTime::try_from(date).ok())
            .is_some_and(|date| date > SystemTime::now() + CLOCK_TOLERANCE)
    }
}

fn conditions<'de, D: Deserializer<'de>>(parser: D) -> Result<Vec<String>, D::Error> {
    list(<&RawValue>::deserialize(parser)?.get(), CONDITIONS_MAX)
        .map_err(|error| D::Error::custom(reason(&error)))
}

/// Counts the elements before it takes memory for them.
pub(super) fn list<'j, T: Deserialize<'j>>(json: &'j str, length_max: usize) -> serde_json::Result<Vec<T>> {
    if serde_json::from_str::<Vec<IgnoredAny>>(json)?.len() > length_max {
        return Err(Error::custom(format!("a list has more than {length_max} elements")));
    }
    serde_json::from_str(json)
}

/// The value of an attribute, if `json` is a string or an integer. An untagged enum would first build a tree of any value.
pub fn parse_attribute(json: &RawValue) -> Option<attribute::Value> {
    let integer = json.get().parse().map(attribute::Value::Integer);
    integer.or_else(|_| serde_json::from_str(json.get()).map(attribute::Value::Text)).ok()
}

/// Parses a line that must be a JSON object.
pub(super) fn deserialize<'j, T: Deserialize<'j>>(line: &'j [u8]) -> Result<T, LineError> {
    if line.starts_with(b"PK\x03\x04") {
        return Err(LineError::Workbook);
    }
    if str::from_utf8(line).is_err() {
        return Err(LineError::NotUtf8);
    }
    if line.trim_ascii() == b"null" {
        return Err(LineError::Broken(
            "null is not an event: leave tombstones out with --skip-invalid".to_owned(),
        ));
    }
    if let Some(cause) = causes::at(line.trim_ascii_start()) {
        return Err(LineError::Broken(cause.to_owned()));
    }
    // serde would also take the fields from a list.
    if !line.trim_ascii_start().starts_with(b"{") {
        return Err(LineError::NoObject(found_at(line.trim_ascii_start())));
    }
    serde_json::from_slice(line).map_err(|error| explain(&error, line))
}

/// The event that a line describes; `data` and `metadata` keep their bytes.
pub fn parse(line: &[u8]) -> Result<EventToSave, LineError> {
    let parsed: Line<'_> = deserialize(line)?;
    let data = data(&parsed)?;
    if parsed.delay_ms.is_none() && parsed.deliver_at_ms.is_none() && parsed.is_upcoming() {
        return Err(LineError::Unscheduled);
    }
    // Each value gets a copy of its key, and a condition is multiplied out, so an event can be far larger than its line.
    let mut room = MAX_LINE_BYTES;
    let mut reserve =
        |bytes: usize| room.checked_sub(bytes).map(|left| room = left).ok_or(LineError::Expands);
    let mut attributes = Vec::new();
    for (key, json) in BTreeMap::from_iter(parsed.attributes.0) {
        let values = if json.starts_with('[') {
            list(json, MEMBERS_MAX)
        } else {
            serde_json::from_str(json).map(|value| vec![value])
        };
        for value in values.map_err(|_| LineError::Expands)? {
            reserve(key.len() + size_of::<Attribute>())?;
            let value = parse_attribute(value).ok_or_else(|| LineError::Attribute(key.clone()))?;
            attributes.push(Attribute { key: key.clone(), value: Some(value) });
        }
    }
    let delivery = match (parsed.delay_ms, parsed.deliver_at_ms) {
        (None, None) => None,
        (Some(delay_ms), None) => Some(Delivery::DelayMs(delay_ms)),
        (None, Some(deliver_at_ms)) => Some(Delivery::DeliverAtMs(deliver_at_ms)),
        (Some(_), Some(_)) => return Err(LineError::TwoTimes),
    };
    let fire_if = parsed.fire_if.iter().map(|text| {
        let Expectation(fact) = text.parse()?;
        if parsed.handle.is_some() && !text.starts_with("none:") {
            return Err(LineError::ForeignPosition);
        }
        reserve(fact.encoded_len()).map(|()| fact)
    });
    Ok(EventToSave {
        event_id: parsed.event_id,
        event_type: parsed.event_type,
        data,
        content_type: parsed.content_type,
        metadata: object("metadata", parsed.metadata)?.unwrap_or_default(),
        attributes,
        delivery,
        ttl_ms: parsed.ttl_ms,
        fire_if: fire_if.collect::<Result<_, _>>()?,
    })
}

fn data(line: &Line<'_>) -> Result<Bytes, LineError> {
    let text = || line.data.and_then(|data| serde_json::from_str::<String>(data.get()).ok());
    if let Some(encoded) = &line.data_base64 {
        let bytes = BASE64_STANDARD.decode(encoded)?;
        let agrees = line.data.is_none_or(|data| {
            text().is_some_and(|text| text.as_bytes() == bytes) || is_same_json(data.get().as_bytes(), &bytes)
        });
        return if agrees { Ok(bytes.into()) } else { Err(LineError::TwoPayloads) };
    }
    if !line.content_type.is_empty()
        && let Some(text) = text()
    {
        return Ok(text.into());
    }
    Ok(object("data", line.data)?.unwrap_or_else(|| Bytes::from_static(b"{}")))
}

/// Puts the parser's words into the terms of one line of an input.
fn explain(error: &serde_json::Error, line: &[u8]) -> LineError {
    let reason = reason(error);
    // The parser counts bytes, and those that it has consumed.
    let at = error.column().saturating_sub(1).min(line.len());
    let column = String::from_utf8_lossy(&line[..at]).chars().count() + 1;
    match error.classify() {
        Category::Data => LineError::Field { column, reason },
        Category::Syntax if line[..at].ends_with(b"}\r") => {
            LineError::Broken("lines end with CR alone: save the file with LF or CRLF".to_owned())
        }
        Category::Syntax if let Some(cause) = causes::at(&line[at..]) => {
            LineError::Broken(format!("column {column}: {cause}"))
        }
        Category::Syntax | Category::Eof | Category::Io => {
            let expected = match reason.as_str() {
                // The parser has seen the first letter of one of them.
                "expected ident" => "expected null, true or false".to_owned(),
                reason => reason.replace("the input ends inside", "the line ends inside"),
            };
            LineError::NotJson { column, expected, found: found_at(&line[at..]) }
        }
    }
}

/// The parser's words without its place.
pub(super) fn reason(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let reason = text.rsplit_once(" at line ").map_or(&*text, |(reason, _)| reason);
    reason.replace("EOF while parsing", "the input ends inside")
}

fn is_same_json(one: &[u8], other: &[u8]) -> bool {
    // A tree of values can take a hundred times the memory of its text.
    const TREE_BYTES_MAX: usize = 4 << 20;
    let tree = |json: &[u8]| {
        (json.len() <= TREE_BYTES_MAX)
            .then(|| serde_json::from_slice::<serde_json::Value>(json).ok())
            .flatten()
    };
    (compact(one) == compact(other) && serde_json::from_slice::<IgnoredAny>(other).is_ok())
        || tree(one).is_some_and(|one| Some(one) == tree(other))
}

fn found_at(rest: &[u8]) -> String {
    let rest = rest.trim_ascii_end();
    // A few bytes hold the character; the rest of the line need not be text.
    match String::from_utf8_lossy(&rest[..rest.len().min(8)]).chars().next() {
        Some(character) => format!("{character:?}"),
        None => "the end of the line".to_owned(),
    }
}

fn object(field: &'static str, raw: Option<&RawValue>) -> Result<Option<Bytes>, LineError> {
    match raw.map(RawValue::get) {
        None | Some("null") => Ok(None),
        Some(text) if text.starts_with('{') => Ok(Some(Bytes::copy_from_slice(text.as_bytes()))),
        Some(_) => Err(LineError::NotAnObject(field)),
    }
}

/// Valid JSON without the blanks between its tokens.
pub fn compact(json: &[u8]) -> Vec<u8> {
    let (mut in_string, mut is_escaped) = (false, false);
    let keeps = |byte: &u8| {
        in_string ^= *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        in_string || !byte.is_ascii_whitespace()
    };
    json.iter().copied().filter(keeps).collect()
}

/// `text` as a JSON string.
pub fn string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// An integer if `text` is exactly one, and otherwise a string.
pub fn attribute_value(text: &str) -> String {
    let is_integer = text.parse::<i64>().is_ok_and(|number| number.to_string() == text);
    if is_integer { text.to_owned() } else { string(text) }
}

/// Where a field belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Section {
    /// Beside `event_type`.
    Event,
    /// In `data`.
    Data,
    /// In `metadata`.
    Metadata,
    /// In `attributes`.
    Attributes,
}

/// An event that is given field by field.
#[derive(Debug, Default)]
pub struct Draft {
    members: [Vec<String>; 4],
}

impl Draft {
    /// Adds a field; `json` is one valid JSON value.
    pub fn set(&mut self, section: Section, name: &str, json: &str) {
        self.members[section as usize].push(format!("{}:{json}", string(name)));
    }

    /// The event, as [`parse`] makes it of a line with these fields.
    pub fn finish(self) -> Result<EventToSave, LineError> {
        let [mut event, data, metadata, attributes] = self.members;
        for (name, members) in [("data", data), ("metadata", metadata), ("attributes", attributes)] {
            if !members.is_empty() {
                event.push(format!("\"{name}\":{{{}}}", members.join(",")));
            }
        }
        parse(format!("{{{}}}", event.join(",")).as_bytes()).map_err(LineError::without_column)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_and_metadata_keep_their_bytes() {
        let line = br#" {"event_id":"e1","event_type":"Happened","data":{"b" : 1.50, "a":1e3},"metadata":{"x":null},"attributes":{"k":"v","n":-7}} "#;
        let event = parse(line).unwrap();
        assert_eq!((event.event_id.as_str(), event.event_type.as_str()), ("e1", "Happened"));
        assert_eq!(event.data, &br#"{"b" : 1.50, "a":1e3}"#[..]);
        assert_eq!(event.metadata, &br#"{"x":null}"#[..]);
        let values: Vec<_> = event.attributes.into_iter().map(|a| (a.key, a.value.unwrap())).collect();
        let expected = [
            ("k".to_owned(), attribute::Value::Text("v".to_owned())),
            ("n".to_owned(), attribute::Value::Integer(-7)),
        ];
        assert_eq!(values, expected);
    }

    #[test]
    fn compact_json_keeps_the_blanks_in_its_strings() {
        assert_eq!(compact(br#" { "a b" : [ "\\" , "\" x" ] } "#), br#"{"a b":["\\","\" x"]}"#);
    }

    #[test]
    fn only_the_type_is_required() {
        let event = parse(br#"{"event_type":"Happened"}"#).unwrap();
        assert_eq!(
            (event.event_id.as_str(), &event.data[..], &event.metadata[..]),
            ("", &b"{}"[..], &b""[..])
        );
    }

    #[test]
    fn an_event_may_happen_later_and_expire() {
        let event = parse(br#"{"event_type":"T","delay_ms":5,"ttl_ms":7}"#).unwrap();
        assert_eq!((event.delivery, event.ttl_ms), (Some(Delivery::DelayMs(5)), Some(7)));
        let event = parse(br#"{"event_type":"T","deliver_at_ms":9}"#).unwrap();
        assert_eq!((event.delivery, event.ttl_ms), (Some(Delivery::DeliverAtMs(9)), None));
        let error = parse(br#"{"event_type":"T","deliver_at_ms":9,"delay_ms":1}"#).unwrap_err();
        assert_eq!(error.to_string(), "delay_ms and deliver_at_ms exclude each other");
    }

    #[test]
    fn an_event_may_depend_on_facts_of_later() {
        let line = br#"{"event_type":"T","delay_ms":5,"fire_if":["none: a=1","3/7: @type=Paid"]}"#;
        let fire_if = parse(line).unwrap().fire_if;
        let told: Vec<_> = fire_if.iter().map(crate::arguments::query::expectation_text).collect();
        assert_eq!(told, ["none: a=1", "3/7: @type=Paid"]);
        let error = parse(br#"{"event_type":"T","delay_ms":5,"fire_if":["a=1"]}"#).unwrap_err();
        assert!(error.to_string().starts_with("fire_if: \"a=1\" does not begin with a position"), "{error}");
    }

    #[test]
    fn what_was_read_can_be_appended_again() {
        let line = br#"{"position":"3/7","sort_key":"3","event_id":"e","event_type":"T","data":{},"write_id":"w","date":"2013-01-01T00:00:00Z"}"#;
        assert_eq!(parse(line).unwrap().event_id, "e");
    }

    #[test]
    fn a_printed_event_keeps_its_bytes_its_content_type_and_its_lifetime() {
        let at = |seconds, nanos| Some(prost_types::Timestamp { seconds, nanos });
        for data in [&b"\x89PNG\0"[..], b"two\nlines", b"\"quoted\"", b" {\"a\":\n1.50}", b"null", b""] {
            let event = tidemark_proto::v1::Event {
                data: data.into(),
                content_type: "application/x-scan".to_owned(),
                date_created: at(5, 900_000_000),
                expires_at: at(7, 0),
                ..Default::default()
            };
            let copy = parse(crate::output::event_lines::ndjson(&event).as_bytes()).unwrap();
            assert_eq!(
                (copy.data, copy.content_type, copy.ttl_ms),
                (event.data, event.content_type, Some(1_100))
            );
        }
        assert_eq!(
            parse(br#"{"event_type":"T","content_type":"text/plain","data":"hi"}"#).unwrap().data,
            "hi"
        );
    }

    #[test]
    fn wrong_lines_say_what_is_wrong() {
        for (line, reason) in [
            (&br#"{"event_type":"T""#[..], "column 17: the line ends inside an object, found '\"'"),
            (b"{\"data\":not json\n", "column 10: expected null, true or false, found 'o'"),
            (b"{\"event_type\":\"T\"}\r{", "lines end with CR alone"),
            (b"id,type\n", "begins with 'i'; for CSV, give --csv"),
            (b"{\"event_type\":\"\xe4\"}", "--encoding windows-1252"),
            ("{\"event_type\":\"ä\",}".as_bytes(), "column 19: trailing comma, found '}'"),
            (b"{\"event_type\":\"T\"} x", "column 20: trailing characters, found 'x'"),
            (br#"{"event_id":"e"}"#, "missing field `event_type`"),
            (br#"{"event_type":"T","metdata":{}}"#, "unknown field `metdata`"),
            (br#"{"event_type":"T","data":[1]}"#, "data is not a JSON object"),
            (br#"{"event_type":"T","metadata":"x"}"#, "metadata is not a JSON object"),
            (br#"{"event_type":"T","attributes":{"a":1.5}}"#, "an attribute is a string or an integer"),
            (br#"{"event_type":"T","data_base64":"?"}"#, "not base64"),
            (br#"{"event_type":"T","data":"ho","data_base64":"aGk="}"#, "differ"),
            (br#"{"event_type":"T","data":{"a":1e999},"data_base64":"aGk="}"#, "differ"),
            (br#"{"event_type":1}"#, "invalid type"),
        ] {
            let error = parse(line).expect_err(reason).to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
