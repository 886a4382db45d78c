//! Converts times in a query to the format in which the store writes event times.

use prost_types::Timestamp;

/// A date, which is midnight UTC, or a time of RFC 3339 with a zone and at most milliseconds, in the form of `__dateCreated`;
/// nothing if the text is neither.
pub(super) fn as_stored(text: &str) -> Option<String> {
    let shape: String = text.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
    let (date, time) = text.split_at_checked(10)?;
    if !shape.starts_with("0000-00-00") {
        return None;
    }
    let (time, zone) = match time {
        "" => ("T00:00:00", "Z"),
        _ => time.split_at_checked(time.find(['Z', '+', '-'])?)?,
    };
    let zone_shape = &shape[shape.len() - zone.len().min(shape.len())..];
    let is_zone =
        zone == "Z" || matches!(zone_shape, "+00:00" | "-00:00") && zone[1..3] < *"24" && zone[4..] < *"60";
    let (clock, fraction) = time.split_once('.').unwrap_or((time, "0"));
    let clock_shape: String = clock.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
    let is_clock =
        clock_shape == "T00:00:00" && clock[1..3] < *"24" && clock[4..6] < *"60" && clock[7..] < *"60";
    let is_fraction =
        (1..=3).contains(&fraction.len()) && fraction.bytes().all(|digit| digit.is_ascii_digit());
    if !(is_zone && is_clock && is_fraction) {
        return None;
    }
    let seconds: Timestamp = format!("{date}{clock}{zone}").parse().ok()?;
    let written = seconds.to_string();
    // A zone offset may move the time outside the years that the store can write.
    let whole = written.strip_suffix('Z').filter(|whole| whole.len() == 19 && !whole.starts_with("0000"))?;
    Some(format!("{whole}.{fraction:0<3}Z"))
}
