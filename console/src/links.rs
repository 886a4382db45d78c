//! The addresses of pages. Each is complete, so that a link shows a colleague the same.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tidemark_proto::{query_text::name_text, v1::Position};

pub(crate) const HOME: &str = "/console/";
pub(crate) const GROUPS: &str = "/console/groups";
pub(crate) const CLUSTER: &str = "/console/cluster";
pub(crate) const CONNECTIONS: &str = "/console/cluster/connections";
pub(crate) const SUBSCRIBERS: &str = "/console/subscribers";
pub(crate) const LEASES: &str = "/console/leases";
pub(crate) const ACCESS: &str = "/console/access";
pub(crate) const LOGIN: &str = "/console/login";
pub(crate) const LOGOUT: &str = "/console/logout";

const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.').remove(b'~');

/// Stands before the names `.` and `..`, which browsers remove from a path even if they are encoded.
const MARK: char = '~';

/// A name as one part of a path.
fn segment(name: &str) -> String {
    let mark = (matches!(name, "." | "..") || name.starts_with(MARK)).then_some(MARK);
    mark.into_iter().chain(utf8_percent_encode(name, ENCODED).flat_map(str::chars)).collect()
}

/// The name in a decoded part of a path.
pub(crate) fn name_in(segment: &str) -> &str {
    segment.strip_prefix(MARK).unwrap_or(segment)
}

/// The events of a boundary.
pub(crate) fn boundary(name: &str) -> String {
    format!("/console/b/{}", segment(name))
}

/// Another page of a boundary.
pub(crate) fn tab(name: &str, tab: &str) -> String {
    format!("{}/{tab}", boundary(name))
}

pub(crate) fn event(name: &str, position: Position) -> String {
    tab(name, &format!("e/{}-{}", position.commit_position, position.prepare_position))
}

pub(crate) fn group(boundary: &str, name: &str) -> String {
    tab(boundary, &format!("groups/{}", segment(name)))
}

/// The form for an index on these fields.
pub(crate) fn new_index(boundary: &str, fields: &[String]) -> String {
    let fields: Vec<_> = fields.iter().map(|field| name_text(field)).collect();
    with(&tab(boundary, "settings"), &[("fields", &fields.join("\n"))])
}

pub(crate) fn user(name: &str) -> String {
    format!("{ACCESS}/users/{}", segment(name))
}

pub(crate) fn role(name: &str) -> String {
    format!("{ACCESS}/roles/{}", segment(name))
}

/// `path` with those pairs as its query that have a value.
pub(crate) fn with(path: &str, pairs: &[(&str, &str)]) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    match query.extend_pairs(pairs.iter().filter(|(_, value)| !value.is_empty())).finish() {
        query if query.is_empty() => path.to_owned(),
        query => format!("{path}?{query}"),
    }
}

#[cfg(test)]
mod tests {
    use percent_encoding::percent_decode_str;

    use super::*;

    #[test]
    fn every_name_is_one_part_of_a_path_that_browsers_keep() {
        for name in ["billing", ".", "..", "~", "~.", "a/b?c#d", "%2e%2e", "größe 1"] {
            let part = segment(name);
            assert!(!part.contains(['/', '?', '#', ' ']) && !matches!(&*part, "." | ".."), "{part}");
            assert_eq!(name_in(&percent_decode_str(&part).decode_utf8().unwrap()), name);
        }
    }
}
