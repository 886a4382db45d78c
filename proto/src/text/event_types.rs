//! Describes the fields of event types, and what a list of them leaves out.

use super::figures::{counted, grouped};
use crate::v1;

/// The JSON types of a field among `events` events: `string`, `string (in 61 %)`, or `number (97,309) or string (1)`.
pub fn json_types(field: &v1::FieldSummary, events: u64) -> String {
    let mut kinds = vec![
        ("string", field.strings),
        ("number", field.numbers),
        ("boolean", field.booleans),
        ("null", field.nulls),
    ];
    kinds.retain(|(_, count)| *count > 0);
    kinds.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    match kinds[..] {
        [(kind, count)] if count >= events => kind.to_owned(),
        [(kind, count)] if count * 100 >= events => format!("{kind} (in {} %)", count * 100 / events),
        _ => Vec::from_iter(kinds.iter().map(|(kind, count)| format!("{kind} ({})", grouped(*count))))
            .join(" or "),
    }
}

/// The mode as `--schemas` takes it.
pub fn mode_name(mode: v1::SchemaMode) -> String {
    mode.as_str_name().trim_start_matches("SCHEMA_MODE_").to_lowercase()
}

/// The mode and what it does.
pub fn mode_text(mode: v1::SchemaMode) -> String {
    let effect = match mode {
        v1::SchemaMode::Off => "events are not validated",
        v1::SchemaMode::Report => "an event that fits no schema of its type is stored and counted",
        v1::SchemaMode::Enforce => "an event that fits no schema of its type is refused",
        v1::SchemaMode::Strict => "events and conditions must fit the declared types",
    };
    format!("{}: {effect}", mode_name(mode))
}

/// The number of a schema, and whether it is retired.
pub fn schema_label(schema: &v1::EventTypeSchema) -> String {
    format!("{}{}", schema.number, if schema.retired { " (retired)" } else { "" })
}

/// The number of events, such as `12 (2 scheduled)`.
pub fn events(summary: &v1::EventTypeSummary) -> String {
    match summary.scheduled {
        0 => grouped(summary.events),
        scheduled => format!("{} ({} scheduled)", grouped(summary.events), grouped(scheduled)),
    }
}

/// Says that there are more types or scheduled events than `list` has.
pub fn unlisted(list: &v1::ListEventTypesResponse) -> Option<String> {
    (list.events_unlisted > 0)
        .then(|| {
            format!(
                "the boundary has too many types: the list leaves out {}",
                counted(list.events_unlisted, "event")
            )
        })
        .or_else(|| {
            list.has_more_scheduled.then(|| {
                "the list has only the first scheduled events; `tidemark type check` reads all".to_owned()
            })
        })
}

/// Whether `list` is known to include events that the boundary no longer has.
pub fn is_outdated(list: &v1::ListEventTypesResponse) -> bool {
    list.complete && list.read_state.is_some_and(|state| state.removed_to != list.counted_after)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_never_rounded_to_all_or_to_none() {
        let text = |(strings, numbers)| {
            json_types(&v1::FieldSummary { strings, numbers, ..Default::default() }, 2_000)
        };
        assert_eq!(
            [(2_000, 0), (1_999, 0), (19, 0), (1, 1_999)].map(text),
            ["string", "string (in 99 %)", "string (19)", "number (1,999) or string (1)"]
        );
    }
}
