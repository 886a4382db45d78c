//! Formats a query as a text that parses to the same query.

use super::{
    NOT, STORE_FIELDS, STORE_POSITIONS, mistakes, moment,
    reader::{OPERATORS, in_word},
};
use crate::v1;

/// The query as [`parse_query`](super::parse_query) reads it. A tag with a `key` comes back with a `field`.
pub fn query_text(query: &v1::Query) -> String {
    if !query.text.is_empty() {
        return query.text.clone();
    }
    let criteria: Vec<String> = query.criteria.iter().map(criterion_text).collect();
    match criteria.join(" or ") {
        all if all.strip_prefix(STORE_POSITIONS[0]) == Some(">=0") => "*".to_owned(),
        some => some,
    }
}

/// As [`query_text`].
pub fn criterion_text(criterion: &v1::Criterion) -> String {
    let tags: Vec<String> = criterion.tags.iter().map(tag_text).collect();
    tags.join(" and ")
}

fn tag_text(tag: &v1::Tag) -> String {
    let (not, operator) = tag.operator.strip_prefix(NOT).map_or(("", &*tag.operator), |rest| (NOT, rest));
    if operator == "exists" {
        // Alone, `not exists` would be read as the beginning of a negation.
        let is_keyword = tag.name().eq_ignore_ascii_case("not");
        return format!(
            "{not}{} exists",
            if is_keyword { quoted(tag.name()) } else { name_text(tag.name()) }
        );
    }
    // Empty on the wire means eq.
    let (written, sent) = OPERATORS.into_iter().find(|(_, sent)| *sent == operator).unwrap_or(("=", "eq"));
    let name = match name_text(tag.name()) {
        // `@time` takes less than its key does.
        time if time == "@time"
            && !(mistakes::compares_order(sent)
                && moment::as_stored(&tag.value).as_ref() == Some(&tag.value)) =>
        {
            tag.name().to_owned()
        }
        name => name,
    };
    format!("{not}{name}{written}{}", value(&tag.value, tag.name(), sent))
}

/// The name of a field as a text has it: `@type` for `__eventType`, and in quotes where it needs them.
pub fn name_text(name: &str) -> String {
    if let Some((written, _)) = STORE_FIELDS.iter().find(|(_, sent)| *sent == name) {
        return (*written).to_owned();
    }
    let is_word = !name.is_empty() && !name.starts_with(['@', '\'']) && name.chars().all(in_word);
    if is_word && mistakes::in_name(name).is_none() { name.to_owned() } else { quoted(name) }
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
