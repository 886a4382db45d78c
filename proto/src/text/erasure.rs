//! Erasures in words.

use super::figures::counted;
use crate::{
    query_text::parse_field,
    v1::{Erasure, ErasureReport, ErasureState},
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

/// Sentences about the parts of an erasure that find nothing, which may be misspelt. `fields` are those of its request.
pub fn misses(fields: &[String], report: &ErasureReport) -> Vec<String> {
    if report.matches == 0 {
        return vec!["no event matches the query".to_owned()];
    }
    if report.removed.is_empty() {
        let events = counted(report.matches, "matching event");
        let names =
            if fields.is_empty() { String::new() } else { format!(": none has {}", fields.join(", ")) };
        return vec![format!("found nothing to remove in {events}{names}")];
    }
    let is_unseen = |field: &&String| {
        let Some(name) = name_in(field) else { return false };
        let is_below = |inner: &str, outer: &str| {
            inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        // The report has quotes around the same names as a query.
        let mut removed = report
            .removed
            .iter()
            .map(|removed| name_in(&removed.name).unwrap_or_else(|| removed.name.clone()));
        !removed.any(|removed| is_below(&removed, &name) || is_below(&name, &removed))
    };
    let under = if report.other_names.is_empty() { "" } else { " under this name" };
    fields
        .iter()
        .filter(is_unseen)
        .map(|name| format!("no matching event has the field {name}{under}"))
        .collect()
}

/// The name in an entry of an erasure's fields, without its quotes and its `^=PREFIX`. Nothing for a part such as `@metadata`.
fn name_in(field: &str) -> Option<String> {
    let name = field.split_once("^=").map_or(field, |(name, _)| name).trim();
    if name.starts_with(['"', '\'']) {
        return parse_field(name).ok().map(|(name, _)| name);
    }
    let is_plain = name.chars().all(|c| c.is_alphanumeric() || "._-".contains(c));
    is_plain.then(|| name.to_owned())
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
        assert_eq!(
            misses(&fields, &report),
            [r#"no matching event has the field "_mail"^=a"#, "no matching event has the field phone"]
        );
    }
}
