//! The hint for queries that compare times in data.

use std::time::Duration;

use crate::{query_text::NOT, v1::Query};

/// Stored conditions must keep their meaning, so the comparison itself cannot change.
pub const HINT: &str = "times in data are compared as strings, which is right only if all have the same zone and the same number of \
    decimals; `tidemark append --utc FIELD` stores them so";

/// A duration such as `12h`: a whole number above 0 with ms, s, m, h or d.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let split = text.find(|c: char| !c.is_ascii_digit())?;
    let (number, unit) = text.split_at(split);
    let unit_ms = match unit {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return None,
    };
    let ms = number.parse::<u64>().ok().and_then(|number| number.checked_mul(unit_ms));
    ms.filter(|ms| *ms > 0).map(Duration::from_millis)
}

/// RFC 3339 in UTC with milliseconds.
pub fn timestamp(at: &prost_types::Timestamp) -> String {
    let second = prost_types::Timestamp { nanos: 0, ..*at }.to_string();
    format!("{}.{:03}Z", second.trim_matches(['+', 'Z']), at.nanos / 1_000_000)
}

/// As [`timestamp`], of milliseconds since 1970.
pub fn moment(ms: u64) -> String {
    let ms = i64::try_from(ms).unwrap_or(i64::MAX);
    // Less than a second in nanoseconds.
    timestamp(&prost_types::Timestamp { seconds: ms / 1_000, nanos: (ms % 1_000) as i32 * 1_000_000 })
}

/// Whether `query` orders a field of the event by a date with a time of day.
pub fn orders_by_time(query: &Query) -> bool {
    query.criteria.iter().flat_map(|criterion| &criterion.tags).any(|tag| {
        let shape: String =
            tag.value.chars().take(16).map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
        matches!(&*shape, "0000-00-00T00:00" | "0000-00-00 00:00")
            && matches!(tag.operator.trim_start_matches(NOT), "gt" | "gte" | "lt" | "lte")
            && !tag.name().starts_with("__")
    })
}
