//! The sentences about schemas. They quote names and the constants of schemas, but no value of an event or a condition.

use std::{collections::BTreeSet, fmt::Display};

use tidemark_proto::{ApiError, query_text::name_text, text::figures::grouped, v1};
use tidemark_schema::{Disagreement, Disagreements, Gap, InvalidSchema, Slip, SlipKind};

use crate::config::most_similar;

/// Comparing two names takes the product of their lengths.
const COMPARED_BYTES_MAX: usize = 256;

const LISTED_MAX: usize = 8;

pub(super) const TOO_MANY_SPELLINGS: &str = "with the other names of its renamed types and fields it has too many alternatives: name its types, or split it";

/// What people call the fields of the store, in lower case and without `_`.
pub(crate) const STORE_NAMES: [(&[&str], &str); 4] = [
    (&["type", "eventtype"], "__eventType"),
    (&["id", "eventid"], "__eventId"),
    (&["writeid"], "__writeId"),
    (&["time", "date", "timestamp", "datecreated"], "__dateCreated"),
];

/// The name that `name` may be a misspelling of.
pub(crate) fn nearest(
    name: &str,
    known: &BTreeSet<String>,
    store_names: &[(&[&str], &str)],
) -> Option<String> {
    let plain = |name: &str| name.to_lowercase().replace('_', "");
    let (plain_name, ending) = (plain(name), format!(".{name}"));
    let others =
        || known.iter().filter(|known| *known != name && known.len().max(name.len()) <= COMPARED_BYTES_MAX);
    let of_store = store_names.iter().find(|(habits, _)| habits.contains(&plain_name.as_str()));
    let same = others().find(|known| plain(known) == plain_name).cloned();
    same.or_else(|| of_store.map(|(_, key)| (*key).to_owned()))
        .or_else(|| others().find(|known| known.ends_with(&ending)).cloned())
        .or_else(|| most_similar(name, others().cloned()))
}

pub(crate) fn listed(names: impl ExactSizeIterator<Item = impl Display>) -> String {
    let more = names.len().saturating_sub(LISTED_MAX);
    let first = Vec::from_iter(names.take(LISTED_MAX).map(|name| format!("{name:.60}"))).join(", ");
    if more == 0 { first } else { format!("{first} and {more} more") }
}

/// Ends a sentence with the nearest name, or else with the right ones.
fn advice(nearest: Option<String>, what: &str, known: &BTreeSet<String>) -> String {
    match nearest {
        Some(nearest) => format!("; did you mean {nearest}?"),
        None if known.is_empty() => ".".to_owned(),
        None => format!("; the declared {what} are {}.", listed(known.iter())),
    }
}

pub(crate) fn unknown_type(boundary: &str, name: &str, known: &BTreeSet<String>) -> String {
    format!("{boundary} has no type {name:.100}{}", advice(nearest(name, known, &[]), "types", known))
}

pub(super) fn slip(boundary: &str, Slip { tag, kind, types, known, .. }: &Slip<'_>) -> String {
    let name = format!("{:.100}", name_text(&tag.key));
    let shown = |name: String| if tag.operator.predicate().by_name { name_text(&name) } else { name };
    match kind {
        SlipKind::UnknownType => unknown_type(boundary, &tag.value, known),
        SlipKind::UnknownName(others) => {
            let have = |types: &[String]| {
                format!("{} {}", listed(types.iter()), if types.len() == 1 { "has" } else { "have" })
            };
            let elsewhere = if others.is_empty() { String::new() } else { format!(" ({})", have(others)) };
            let advice = advice(nearest(&tag.key, known, &STORE_NAMES).map(shown), "fields", known);
            format!("{} no field {name}{elsewhere}{advice}", have(types))
        }
        SlipKind::Apart(others) => {
            format!(
                "no selected type has {name} together with {}, so this matches no event.",
                listed(others.iter().map(|other| name_text(other)))
            )
        }
        SlipKind::Object => {
            let likely = known.get(&format!("{}.id", tag.key)).or(known.first().filter(|_| known.len() == 1));
            format!(
                "{name} is an object, which equals no value{}",
                advice(likely.cloned().map(shown), "fields", known)
            )
        }
        SlipKind::Nested if tag.operator.as_str() == "exists" => {
            format!("{name} is in an object or an array, which a key does not enter.")
        }
        SlipKind::Nested => {
            format!("{name} is in an object or an array, which a key does not enter; compare it as a field.")
        }
        SlipKind::Value(types) if known.is_empty() && !types.is_empty() => {
            format!("{name} is {types}, so this comparison matches no value of it.")
        }
        SlipKind::Value(_) => format!(
            "{name} cannot have this value{}",
            advice(nearest(&tag.value, known, &[]), "values", known)
        ),
    }
}

/// A predicate for a reader that lacks `names`.
pub(crate) fn misses(names: &BTreeSet<String>) -> Option<String> {
    (!names.is_empty()).then(|| {
        format!("misses the events with {}, because a type or a field was renamed", listed(names.iter()))
    })
}

pub(crate) fn invalid_schema(event_type: &str, why: &InvalidSchema) -> ApiError {
    ApiError::invalid("schemas", format!("{event_type}: {why}"))
}

pub(crate) fn finding(Gap { event_type, field, json_type, events, .. }: Gap) -> v1::QueryFinding {
    let (name, (lack, have)) =
        (name_text(&field), if events == 1 { ("lacks", "has") } else { ("lack", "have") });
    let problem = match json_type {
        "" => format!("{lack} {name}, which the query compares"),
        _ => format!("{have} {name} as a {json_type}, which the query does not expect"),
    };
    let message = format!("{} {event_type} {problem}", grouped(events));
    v1::QueryFinding { event_type, field, json_type: json_type.to_owned(), events, message }
}

pub(crate) fn narrowed(boundary: &str, event_type: &str, names: BTreeSet<String>) -> String {
    let names = listed(
        names.into_iter().map(|name| if name.is_empty() { "the whole event".to_owned() } else { name }),
    );
    format!(
        "the new schema of {event_type} in {boundary} has an x-stored-as for {names}, which also binds older releases. \
         If their appends are refused, take it back with `tidemark type withdraw`"
    )
}

/// One sentence for each field, so that none is cut off a list.
pub(crate) fn disagreements(
    boundary: &str,
    event_type: &str,
    found: Disagreements,
) -> impl Iterator<Item = String> {
    found.into_iter().map(move |(field, kinds)| {
        let words = kinds.into_iter().map(|kind| match kind {
            Disagreement::Null => "null",
            Disagreement::Enum => "the allowed values",
            Disagreement::Range => "the range",
            Disagreement::Form => "the stored form",
            Disagreement::Precision => "the precision",
            _ => "the JSON type",
        });
        format!(
            "the schemas of {event_type} in {boundary} disagree about {} in {field:.256}, so an append of one release may be \
             refused, or be unreadable for another: let their types agree, or retire the schemas that no running release has",
            Vec::from_iter(words).join(" and ")
        )
    })
}
