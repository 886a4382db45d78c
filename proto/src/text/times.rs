//! Reads and writes times and durations, and has the hint for queries that compare times in data.

use std::time::Duration;

use jiff::{
    SignedDuration, SpanRelativeTo,
    civil::DateTime,
    fmt::{friendly::SpanParser, temporal::Pieces},
};
use prost_types::Timestamp;

use crate::{query_text::NOT, v1::Query};

/// Stored conditions must keep their meaning, so the comparison itself cannot change.
pub const HINT: &str = "times in data are compared as strings, which is right only if all have the same zone and the same number of \
    decimals; `tidemark append --utc FIELD` stores them so";

/// Times are counted from here as civil ones, because jiff's own timestamps end before the year 9999 does.
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// Reads a duration such as `12h` or `1h 30m`: a whole number of milliseconds above 0.
pub fn parse_duration(text: &str) -> Option<Duration> {
    // Months and years have no fixed length, and are refused.
    let span = SpanParser::new().parse_span(text).ok()?;
    let duration = Duration::try_from(span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?).ok()?;
    let ms = u64::try_from(duration.as_millis()).ok()?;
    (ms > 0 && duration == Duration::from_millis(ms)).then_some(duration)
}

/// Reads a time with its zone as milliseconds since 1970. A date alone is midnight UTC.
pub fn parse_moment(text: &str) -> Option<i64> {
    // `git log --date=iso` writes a space before the zone.
    let text = match text.rsplit_once(' ') {
        Some((time, zone)) if zone.starts_with(['+', '-', 'Z', 'z']) => &format!("{time}{zone}"),
        _ => text,
    };
    // A zone's name is not looked up, so it could contradict the offset.
    let pieces = Pieces::parse(text).ok().filter(|pieces| pieces.time_zone_annotation().is_none())?;
    let offset = match (pieces.time(), pieces.to_numeric_offset()) {
        (_, Some(offset)) => SignedDuration::from_secs(offset.seconds().into()),
        (None, None) => SignedDuration::ZERO,
        (Some(_), None) => return None,
    };
    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    (local.duration_since(EPOCH) - offset).as_millis().try_into().ok()
}

fn since_epoch(at: &Timestamp) -> SignedDuration {
    SignedDuration::from_secs(at.seconds).saturating_add(SignedDuration::from_nanos(at.nanos.into()))
}

/// Milliseconds since 1970, as far as they fit.
pub fn to_ms(at: &Timestamp) -> i64 {
    since_epoch(at).as_millis().clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

/// The timestamp of milliseconds since 1970.
pub fn from_ms(ms: u64) -> Timestamp {
    let since = Duration::from_millis(ms);
    Timestamp { seconds: since.as_secs().cast_signed(), nanos: since.subsec_nanos().cast_signed() }
}

/// The date and time in UTC, at most the end of the year 9999.
pub fn in_utc(at: &Timestamp) -> DateTime {
    EPOCH.saturating_add(since_epoch(at))
}

/// RFC 3339 in UTC with milliseconds.
pub fn timestamp(at: &Timestamp) -> String {
    format!("{:.3}Z", in_utc(at))
}

/// As [`timestamp`], of milliseconds since 1970.
pub fn moment(ms: u64) -> String {
    timestamp(&from_ms(ms))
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
