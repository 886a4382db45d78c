//! Warnings about the query and the backlog of a consumer group.

use std::collections::BTreeSet;

use super::figures::counted;
use crate::v1::Group;

/// How the group differs from what its connected consumers expect, each text once.
pub fn differences(group: &Group) -> impl Iterator<Item = &str> {
    let texts = group.consumers.iter().map(|consumer| consumer.difference.as_str());
    BTreeSet::from_iter(texts.filter(|text| !text.is_empty())).into_iter()
}

/// A number of events that may be a lower bound.
pub fn at_least(events: u64, is_exact: bool) -> String {
    match (is_exact, events) {
        (true, _) => counted(events, "event"),
        (false, 0) => "an unknown number of events".to_owned(),
        (false, _) => format!("at least {}", counted(events, "event")),
    }
}

/// The warning after a change of a query that matches events which the group has passed; nothing if there are none.
pub fn passed(boundary: &str, group: &str, events: u64, is_exact: bool) -> Option<String> {
    (events > 0 || !is_exact).then(|| {
        format!(
            "the group {group} of {boundary} had already passed {} that only its new query matches; \
             `tidemark group rewind` delivers them, and the others of that time again",
            at_least(events, is_exact)
        )
    })
}
