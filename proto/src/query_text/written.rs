//! Formats a query as a text that parses to the same query.

use super::{
    STORE_FIELDS, mistakes,
    reader::{OPERATORS, in_word},
};
use crate::v1;

/// The query as [`parse_query`](super::parse_query) reads it.
pub fn query_text(query: &v1::Query) -> String {
    let criteria: Vec<String> = query.criteria.iter().map(criterion_text).collect();
    criteria.join(" or ")
}

/// As [`query_text`].
pub fn criterion_text(criterion: &v1::Criterion) -> String {
    let tags: Vec<String> = criterion.tags.iter().map(tag_text).collect();
    tags.join(" and ")
}

fn tag_text(tag: &v1::Tag) -> String {
    let operator = OPERATORS.iter().find(|(_, sent)| *sent == tag.operator);
    // Empty on the wire means eq.
    let (written, sent) = operator.copied().unwrap_or(("=", "eq"));
    format!("{}{written}{}", name(&tag.key), value(&tag.value, &tag.key, sent))
}

fn name(key: &str) -> String {
    if let Some((written, _)) = STORE_FIELDS.iter().find(|(_, sent)| *sent == key) {
        // The time is written in one way only where it is compared with another one.
        return if *written == "@time" { key.to_owned() } else { (*written).to_owned() };
    }
    let is_word = !key.is_empty() && !key.starts_with(['@', '\'']) && key.chars().all(in_word);
    if is_word && !key.contains('.') && mistakes::in_name(key).is_none() {
        key.to_owned()
    } else {
        quoted(key)
    }
}

fn value(value: &str, key: &str, operator: &str) -> String {
    let is_word = !value.is_empty() && !value.starts_with('\'') && value.chars().all(in_word);
    if is_word && mistakes::in_value(value, key, operator).is_none() {
        value.to_owned()
    } else {
        quoted(value)
    }
}

/// The text as a string of JSON.
pub(super) fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => out.extend(['\\', character]),
            '\0'..='\x1f' => out.push_str(&format!("\\u{:04x}", u32::from(character))),
            other => out.push(other),
        }
    }
    out.push('"');
    out
}
