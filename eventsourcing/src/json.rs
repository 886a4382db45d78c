//! JSON whose numbers keep all their digits, and what a node finds in it.

use std::{cmp::Ordering, collections::BTreeMap, fmt};

use serde_json::value::RawValue;

/// As in serde_json.
const DEPTH_MAX: usize = 128;

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Json {
    Null,
    Bool(bool),
    Number(String),
    Text(String),
    List(Vec<Json>),
    Object(BTreeMap<String, Json>),
}

impl Json {
    pub(crate) const EMPTY: Self = Self::Object(BTreeMap::new());

    pub(crate) fn parse(json: &[u8]) -> Option<Self> {
        Self::of_raw(serde_json::from_slice(json).ok()?, DEPTH_MAX)
    }

    fn of_raw(raw: &RawValue, depth: usize) -> Option<Self> {
        let (text, depth) = (raw.get(), depth.checked_sub(1)?);
        Some(match text.as_bytes().first()? {
            b'{' => {
                let members: BTreeMap<String, &RawValue> = serde_json::from_str(text).ok()?;
                let members = members.into_iter().map(|(key, raw)| Some((key, Self::of_raw(raw, depth)?)));
                Self::Object(members.collect::<Option<_>>()?)
            }
            b'[' => {
                let elements: Vec<&RawValue> = serde_json::from_str(text).ok()?;
                Self::List(elements.into_iter().map(|raw| Self::of_raw(raw, depth)).collect::<Option<_>>()?)
            }
            b'"' => Self::Text(serde_json::from_str(text).ok()?),
            b'n' => Self::Null,
            b't' | b'f' => Self::Bool(text == "true"),
            _ => Self::Number(text.to_owned()),
        })
    }

    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "boolean",
            Self::Number(_) => "number",
            Self::Text(_) => "string",
            Self::List(_) => "array",
            Self::Object(_) => "object",
        }
    }

    /// The value of a comparison with it.
    pub(crate) fn text(&self) -> Option<String> {
        match self {
            Self::Bool(value) => Some(value.to_string()),
            Self::Number(text) | Self::Text(text) => Some(text.clone()),
            _ => None,
        }
    }

    /// The comparison `exists`.
    pub(crate) fn has_value(&self) -> bool {
        match self {
            Self::List(elements) => elements.iter().any(Self::has_value),
            Self::Object(members) => members.values().any(Self::has_value),
            other => *other != Self::Null,
        }
    }

    /// The values at these keys, without nulls. A list stands for its elements.
    pub(crate) fn values_at(&self, keys: &[impl AsRef<str>]) -> Vec<&Self> {
        match (self, keys) {
            (Self::List(elements), _) => elements.iter().flat_map(|one| one.values_at(keys)).collect(),
            (Self::Object(members), [key, rest @ ..]) => {
                members.get(key.as_ref()).map_or_else(Vec::new, |inner| inner.values_at(rest))
            }
            (Self::Null, _) | (_, [_, ..]) => Vec::new(),
            (_, []) => vec![self],
        }
    }

    /// The object at these keys. A list stands for its first element.
    pub(crate) fn object_at(&mut self, keys: &[impl AsRef<str>]) -> Option<&mut BTreeMap<String, Self>> {
        match (self, keys) {
            (Self::List(elements), _) => elements.first_mut()?.object_at(keys),
            (Self::Object(members), []) => Some(members),
            (Self::Object(members), [key, rest @ ..]) => members.get_mut(key.as_ref())?.object_at(rest),
            _ => None,
        }
    }

    /// A copy with this value at the last key, or without that key.
    pub(crate) fn with(&self, keys: &[impl AsRef<str>], value: Option<Self>) -> Option<Self> {
        let (mut copy, (key, parents)) = (self.clone(), keys.split_last()?);
        let (object, key) = (copy.object_at(parents)?, key.as_ref().to_owned());
        match value {
            Some(value) => object.insert(key, value),
            None => object.remove(&key),
        };
        Some(copy)
    }

    /// Compares one value as a node does.
    pub(crate) fn holds(&self, operator: &str, text: &str) -> bool {
        let order = match self {
            Self::Text(own) if operator == "prefix" => return own.starts_with(text),
            Self::Text(own) => Some(own.as_str().cmp(text)),
            Self::Bool(own) => return operator == "eq" && text.parse() == Ok(*own),
            Self::Number(own) => compare_numbers(own, text),
            _ => None,
        };
        order.is_some_and(|order| match operator {
            "gt" => order.is_gt(),
            "gte" => order.is_ge(),
            "lt" => order.is_lt(),
            "lte" => order.is_le(),
            other => other == "eq" && order.is_eq(),
        })
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quoted = |text: &str| serde_json::Value::from(text);
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(value) => value.fmt(f),
            Self::Number(text) => f.write_str(text),
            Self::Text(text) => quoted(text).fmt(f),
            Self::List(elements) => {
                write!(f, "[{}]", Vec::from_iter(elements.iter().map(Self::to_string)).join(","))
            }
            Self::Object(members) => {
                let members = members.iter().map(|(key, value)| format!("{}:{value}", quoted(key)));
                write!(f, "{{{}}}", Vec::from_iter(members).join(","))
            }
        }
    }
}

pub(crate) fn is_number(text: &str) -> bool {
    text.trim() == text && matches!(Json::parse(text.as_bytes()), Some(Json::Number(_)))
}

fn compare_numbers(left: &str, right: &str) -> Option<Ordering> {
    let ((sign, left), (other_sign, right)) = (decimal(left)?, decimal(right)?);
    Some(sign.cmp(&other_sign).then(if sign < 0 { right.cmp(&left) } else { left.cmp(&right) }))
}

/// The sign, and the magnitude as the place of its first digit and the significant digits.
fn decimal(number: &str) -> Option<(i8, (i64, String))> {
    let unsigned = is_number(number).then(|| number.trim_start_matches('-'))?;
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = format!("{whole}{fraction}");
    let digits = all.trim_start_matches('0');
    if digits.is_empty() {
        return Some((0, Default::default()));
    }
    let place = exponent.parse::<i64>().ok()?.checked_add(digits.len() as i64 - fraction.len() as i64)?;
    Some((if unsigned == number { 1 } else { -1 }, (place, digits.trim_end_matches('0').to_owned())))
}
