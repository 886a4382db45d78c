//! Formats a query as a text that parses to the same query.

use super::{NOT, STORE_POSITIONS, in_word, mistakes, moment, name_text, quoted, reader::OPERATORS};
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

fn value(value: &str, key: &str, operator: &str) -> String {
    let is_word = !value.is_empty() && !value.starts_with('\'') && value.chars().all(in_word);
    if is_word && mistakes::in_value(value, key, operator).is_none() {
        value.to_owned()
    } else {
        quoted(value)
    }
}
