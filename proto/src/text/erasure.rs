//! Erasures in words.

use super::figures::counted;
use crate::{
    query_text::{parse_field, parse_query},
    v1::{Erasure, ErasureReport, ErasureState, Warning, WarningCode},
};

/// How far it is.
pub fn state(erasure: &Erasure) -> &'static str {
    match erasure.state() {
        ErasureState::Unspecified => "unknown",
        ErasureState::Planned => "planned",
        ErasureState::Running => "running",
        ErasureState::Interrupted => "interrupted",
        ErasureState::Finished => "waits for a scrub",
        ErasureState::Scrubbing => "scrubbing",
        ErasureState::Scrubbed => "scrubbed",
    }
}

/// What it removes.
pub fn fields(erasure: &Erasure) -> String {
    let others =
        (!erasure.all_except.is_empty()).then(|| format!("all except {}", erasure.all_except.join(", ")));
    Vec::from_iter(erasure.fields.iter().cloned().chain(others)).join(", ")
}

/// Warns of the parts of an erasure that find nothing, which may be misspelt. `fields` are those of its request.
pub fn misses(fields: &[String], report: &ErasureReport) -> Vec<Warning> {
    if report.matches == 0 {
        return vec![Warning::new(WarningCode::NoMatch, "no event matches the query")];
    }
    if report.removed.is_empty() {
        let events = counted(report.matches, "matching event");
        let names =
            if fields.is_empty() { String::new() } else { format!(": none has {}", fields.join(", ")) };
        return vec![Warning::new(
            WarningCode::NothingToRemove,
            format!("found nothing to remove in {events}{names}"),
        )];
    }
    // The report has quotes around the same names as a query.
    let name_in = |text: &str| name_and_prefix(text.trim()).map(|(name, _)| name);
    let removed = Vec::from_iter(report.removed.iter().filter_map(|removed| name_in(&removed.name)));
    let is_below = |inner: &str, outer: &str| {
        inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let is_seen =
        |name: &str| removed.iter().any(|removed| is_below(removed, name) || is_below(name, removed));
    let is_part = |field: &str| field.trim_start().starts_with('@');
    let is_unseen = |field: &&String| !is_part(field) && name_in(field).is_some_and(|name| !is_seen(&name));
    let under = if report.other_names.is_empty() { "" } else { " under this name" };
    fields
        .iter()
        .filter(is_unseen)
        .map(|name| {
            Warning::new(WarningCode::FieldNotFound, format!("no matching event has the field {name}{under}"))
                .about(name)
        })
        .collect()
}

/// Reads `NAME` or `NAME^=PREFIX` among the fields of an erasure. Nothing for any other text, such as `@metadata`.
pub fn name_and_prefix(text: &str) -> Option<(String, Option<String>)> {
    if let Ok((name, None)) = parse_field(text) {
        return Some((name, None));
    }
    let query = parse_query(text).or_else(|_| parse_query(&format!("{text} exists"))).ok()?;
    match Vec::from_iter(query.criteria.iter().flat_map(|criterion| &criterion.tags))[..] {
        [tag] if tag.operator == "prefix" => Some((tag.name().to_owned(), Some(tag.value.clone()))),
        [tag] if tag.operator == "exists" => Some((tag.name().to_owned(), None)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_finds_nothing_is_reported_with_or_without_quotes() {
        let mut report =
            ErasureReport { matches: 1, removed: vec![Default::default()], ..Default::default() };
        report.removed[0].name = r#""e mail""#.to_owned();
        let fields = [r#""e mail""#, r#""_mail"^=a"#, "phone", "@metadata"].map(str::to_owned);
        let found = misses(&fields, &report);
        let subjects = Vec::from_iter(found.iter().map(|warning| (warning.code(), &warning.subject)));
        assert_eq!(subjects, [&fields[1], &fields[2]].map(|field| (WarningCode::FieldNotFound, field)));
        assert_eq!(
            Warning::messages(&found),
            [r#"no matching event has the field "_mail"^=a"#, "no matching event has the field phone"]
        );
    }
}
