//! Queries and events as a model, and the naive evaluator over it: no JSON is scanned, numbers are expanded.

use std::{cmp::Ordering, collections::BTreeMap};

use bytes::Bytes;
use proptest::{collection::vec, prelude::*, sample::select};
use tidemark_proto::record::{Attribute, StoredEvent, attribute};
use tidemark_state_machine::{
    Event,
    query::{Criterion, Operator, Query, Tag},
};
use tidemark_storage::{BoundaryHash, Bucket, EventId, EventKey};

pub const OPERATORS: [Operator; 6] =
    [Operator::Eq, Operator::Ne, Operator::Gt, Operator::Gte, Operator::Lt, Operator::Lte];

/// A stored value before it is written as JSON.
#[derive(Clone, Debug, PartialEq)]
pub enum Model {
    Text(String),
    /// As it is written.
    Number(String),
    Boolean(bool),
    /// JSON of something that is never matched.
    Other(&'static str),
}

impl Model {
    fn json(&self, escaped: bool) -> String {
        match self {
            Self::Text(text) => json_string(text, escaped),
            Self::Number(text) => text.clone(),
            Self::Boolean(boolean) => boolean.to_string(),
            Self::Other(json) => (*json).to_owned(),
        }
    }

    /// The table of operators, written once more.
    pub fn holds(&self, operator: Operator, value: &str) -> bool {
        let order = match self {
            Self::Text(text) => Some(text.as_bytes().cmp(value.as_bytes())),
            Self::Number(text) => is_json_number(value).then(|| expanded_cmp(text, value)),
            Self::Boolean(boolean) if boolean.to_string() == value => Some(Ordering::Equal),
            Self::Boolean(_) => None,
            Self::Other(_) => return false,
        };
        let ranges = !matches!(self, Self::Boolean(_));
        match (operator, order) {
            (Operator::Eq, order) => order == Some(Ordering::Equal),
            (Operator::Ne, order) => order != Some(Ordering::Equal),
            (Operator::Extended(_), _) => panic!("`names` has the model of those"),
            (_, None) => false,
            (Operator::Gt, Some(order)) => ranges && order == Ordering::Greater,
            (Operator::Gte, Some(order)) => ranges && order != Ordering::Less,
            (Operator::Lt, Some(order)) => ranges && order == Ordering::Less,
            (Operator::Lte, Some(order)) => ranges && order != Ordering::Greater,
        }
    }
}

/// `text` as JSON: with every character as an escape, or only those that must be.
fn json_string(text: &str, escaped: bool) -> String {
    if !escaped {
        return serde_json::to_string(text).expect("a string is JSON");
    }
    let escapes: String = text.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect();
    format!("\"{escapes}\"")
}

fn is_json_number(text: &str) -> bool {
    let starts_well = text.starts_with(|first: char| first == '-' || first.is_ascii_digit());
    starts_well && text == text.trim() && serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
}

/// Room for digits on either side of the point; numbers that do not fit are no numbers for this reference.
const WIDTH: i64 = 200;

/// Compares two numbers by writing out all of their digits.
pub fn expanded_cmp(left: &str, right: &str) -> Ordering {
    let (left, right) = (expanded(left), expanded(right));
    match (left.0, right.0) {
        (false, false) => left.1.cmp(&right.1),
        (true, true) => right.1.cmp(&left.1),
        (left, right) => right.cmp(&left),
    }
}

/// Whether a number is below zero, and its digits from `10^WIDTH` to `10^-WIDTH`.
fn expanded(text: &str) -> (bool, String) {
    let (unsigned, negative) = text.strip_prefix('-').map_or((text, false), |unsigned| (unsigned, true));
    let lower = unsigned.to_lowercase();
    let (mantissa, exponent) = lower.split_once('e').unwrap_or((&lower, "0"));
    let exponent: i64 = exponent.parse().expect("moderate");
    let (integer, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let mut digits = vec![b'0'; 2 * WIDTH as usize];
    let first = WIDTH - exponent - integer.len() as i64;
    for (offset, digit) in integer.bytes().chain(fraction.bytes()).enumerate() {
        digits[usize::try_from(first + offset as i64).expect("moderate")] = digit;
    }
    let digits = String::from_utf8(digits).expect("ASCII");
    let zero = digits.bytes().all(|digit| digit == b'0');
    (negative && !zero, digits)
}

/// An event before it is stored. The data has its keys in order, with duplicates.
#[derive(Clone, Debug)]
pub struct ModelEvent {
    pub root: Vec<(&'static str, Model, bool)>,
    /// Names that are not in the data.
    pub attributes: Vec<(&'static str, Model)>,
    pub content_type: &'static str,
    pub event_type: &'static str,
    pub event_id: u64,
    pub happened_at: (u64, &'static str),
}

impl ModelEvent {
    pub fn event(&self) -> Event {
        let members: Vec<String> = self
            .root
            .iter()
            .map(|(key, value, escaped)| {
                format!("{} :\n{}", json_string(key, *escaped), value.json(*escaped))
            })
            .collect();
        let attributes = self.attributes.iter().map(|(key, value)| {
            let value = match value {
                Model::Text(text) => attribute::Value::Text(text.clone()),
                Model::Number(number) => attribute::Value::Integer(number.parse().expect("an i64")),
                Model::Boolean(_) | Model::Other(_) => unreachable!("attributes are texts and integers"),
            };
            Attribute { key: (*key).to_owned(), value: Some(value) }
        });
        let stored = StoredEvent {
            event_id: format!("e-{}", self.event_id),
            event_type: self.event_type.to_owned(),
            data: Bytes::from(format!("{{{}}}", members.join(" ,\t"))),
            content_type: self.content_type.to_owned(),
            attributes: attributes.collect(),
            happened_at_ms: self.happened_at.0,
            write_commit_position: 9,
            ..StoredEvent::default()
        };
        Event { key: key(10, self.event_id), stored }
    }

    fn fields(&self) -> BTreeMap<String, Model> {
        let is_json = self.content_type != "text/plain";
        let root = self.root.iter().filter(|_| is_json).map(|(key, value, _)| (*key, value.clone()));
        let attributes = self.attributes.iter().cloned();
        let store = [
            ("__eventType", Model::Text(self.event_type.to_owned())),
            ("__eventId", Model::Text(format!("e-{}", self.event_id))),
            ("__commitPosition", Model::Number("10".to_owned())),
            ("__preparePosition", Model::Number(self.event_id.to_string())),
            ("__writeId", Model::Text(format!("{:016x}{:016x}{:016x}", 1, 9, self.event_id))),
            ("__dateCreated", Model::Text(self.happened_at.1.to_owned())),
        ];
        root.chain(attributes).chain(store).map(|(key, value)| (key.to_owned(), value)).collect()
    }

    pub fn matches(&self, query: &Query) -> bool {
        let fields = self.fields();
        let tag_holds =
            |tag: &Tag| fields.get(&tag.key).is_some_and(|value| value.holds(tag.operator, &tag.value));
        query.criteria.iter().any(|criterion| criterion.tags.iter().all(tag_holds))
    }
}

fn key(bucket: u64, event_id: u64) -> EventKey {
    EventKey {
        boundary: BoundaryHash(1),
        bucket: Bucket::new(bucket).expect("in range"),
        event_id: EventId::new(event_id).expect("in range"),
    }
}

/// Numbers of moderate size in many forms; values repeat often.
pub fn number() -> impl Strategy<Value = String> {
    let integer = prop_oneof![3 => Just("0".to_owned()), 3 => "[1-9]0{0,2}", 1 => "[1-9][0-9]{0,40}"];
    let fraction = prop_oneof![3 => Just(String::new()), 2 => "\\.0{1,3}", 1 => "\\.[0-9]{1,40}"];
    let exponent = prop_oneof![3 => Just(String::new()), 1 => "[eE][+-]?0?[0-9]", 1 => "[eE][+-]?[1-4][0-9]"];
    (select(vec!["", "-"]), integer, fraction, exponent)
        .prop_map(|(sign, integer, fraction, exponent)| format!("{sign}{integer}{fraction}{exponent}"))
}

pub fn text() -> impl Strategy<Value = String> {
    let known =
        ["", "a", "A", "ab", "é", "z", "😀", "\u{ffff}", "10", "10.0", "true", "false", "null", "\"\\\n"];
    prop_oneof![select(known.map(str::to_owned).to_vec()), number(), any::<String>()]
}

pub fn model() -> impl Strategy<Value = Model> {
    let other = ["null", "[]", "{}", "[1,{\"a\":\"x\"}]", "{\"a\":1,\"b\":{\"a\":[]}}"];
    prop_oneof![
        4 => text().prop_map(Model::Text),
        4 => number().prop_map(Model::Number),
        1 => any::<bool>().prop_map(Model::Boolean),
        1 => select(other.to_vec()).prop_map(Model::Other),
    ]
}

/// The value of a tag: a text, often one that reads like something else or like no number although it is close.
pub fn tag_value() -> impl Strategy<Value = String> {
    let near = ["+1", "01", "1.", " 10", ".5", "NaN", "Infinity", "0x10", "1e", "--1", "True", "-"];
    prop_oneof![4 => text(), 4 => number(), 1 => select(near.map(str::to_owned).to_vec())]
}

const KEYS: [&str; 6] = ["a", "b", "a.b", "é", "", "Opened"];
const EVENT_TYPES: [&str; 3] = ["", "Opened", "Closed"];
const TIMES: [(u64, &str); 3] = [
    (0, "1970-01-01T00:00:00.000Z"),
    (1_357_017_300_000, "2013-01-01T05:15:00.000Z"),
    (1_709_251_199_999, "2024-02-29T23:59:59.999Z"),
];

pub fn events() -> impl Strategy<Value = ModelEvent> {
    let root = vec((select(KEYS.to_vec()), model(), any::<bool>()), 0..8);
    let attribute = prop_oneof![
        text().prop_map(Model::Text),
        prop_oneof![-20i64..20, any::<i64>()].prop_map(|number| Model::Number(number.to_string())),
    ];
    let attributes = vec((select(vec!["n", "m", "b"]), attribute), 0..3);
    let content_type = prop_oneof![3 => Just(""), 3 => Just("application/json"), 1 => Just("text/plain")];
    (root, attributes, content_type, select(EVENT_TYPES.to_vec()), 1u64..20, select(TIMES.to_vec())).prop_map(
        |(mut root, attributes, content_type, event_type, event_id, happened_at)| {
            let attributes: Vec<_> = attributes.into_iter().collect::<BTreeMap<_, _>>().into_iter().collect();
            root.retain(|(key, _, _)| attributes.iter().all(|(attribute, _)| attribute != key));
            ModelEvent { root, attributes, content_type, event_type, event_id, happened_at }
        },
    )
}

fn tag() -> impl Strategy<Value = Tag> {
    let of_data = (select(vec!["a", "b", "a.b", "é", "n", "m", "__x", "Opened"]), tag_value());
    let of_store = prop_oneof![
        (Just("__eventType"), select(EVENT_TYPES.map(str::to_owned).to_vec())),
        (Just("__eventId"), (1u64..20).prop_map(|id| format!("e-{id}"))),
        (Just("__commitPosition"), select(vec!["9", "10", "1e1", "11"]).prop_map(str::to_owned)),
        (Just("__preparePosition"), (1u64..20).prop_map(|id| id.to_string())),
        (Just("__writeId"), (1u64..20).prop_map(|id| format!("{:016x}{:016x}{id:016x}", 1, 9))),
        (Just("__dateCreated"), select(TIMES.map(|(_, text)| text.to_owned()).to_vec())),
    ];
    (prop_oneof![4 => of_data, 2 => of_store], select(OPERATORS.to_vec()))
        .prop_map(|((key, value), operator)| Tag { key: key.to_owned(), operator, value })
}

/// Queries over few tags, so that criteria repeat and contain each other; some with more keys and criteria than a
/// stack has room for.
pub fn queries() -> impl Strategy<Value = Query> {
    vec(tag(), 1..20).prop_flat_map(|tags| {
        let criterion = prop_oneof![3 => vec(select(tags.clone()), 1..3), 1 => vec(select(tags), 1..12)]
            .prop_map(|tags| Criterion { tags });
        prop_oneof![3 => vec(criterion.clone(), 1..4), 1 => vec(criterion, 1..30)]
            .prop_map(|criteria| Query { criteria })
    })
}
