//! Durations and moments on the command line.

use std::time::Duration;

pub use tidemark_proto::text::times::moment;
pub use tidemark_proto::text::times::timestamp;

/// The text is not a duration.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("use a number above 0 with ms, s, m, h or d, for example 12h")]
pub struct DurationError;

/// A duration such as `12h`.
///
/// # Errors
/// The text is not a duration.
pub fn parse_duration(text: &str) -> Result<Duration, DurationError> {
    tidemark_proto::text::times::parse_duration(text).ok_or(DurationError)
}

/// The text is not a date and time.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "use an RFC 3339 date and time with its zone, for example 2026-12-24T18:00:00Z or 2026-12-24T19:00:00+01:00"
)]
pub struct MomentError;

/// A moment such as `2026-12-24T18:00:00Z`, in milliseconds since 1970. A date alone is midnight UTC, as in queries.
///
/// # Errors
/// The text is not a date and time.
pub fn parse_moment(text: &str) -> Result<i64, MomentError> {
    tidemark_proto::text::times::parse_moment(text).ok_or(MomentError)
}

#[cfg(test)]
mod tests {
    use prost_types::Timestamp;

    use super::*;

    #[test]
    fn durations_need_a_unit() {
        assert_eq!(parse_duration("12h"), Ok(Duration::from_secs(12 * 3600)));
        assert_eq!(parse_duration("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(parse_duration("1h 30m"), Ok(Duration::from_secs(5_400)));
        for wrong in
            ["", "12", "h", "0s", "5M", "1month", "500us", "-1s", "1h ago", "18446744073709551615s 1000ms"]
        {
            assert_eq!(parse_duration(wrong), Err(DurationError), "{wrong:?}");
        }
    }

    #[test]
    fn moments_are_dates_with_a_zone() {
        assert_eq!(parse_moment("1970-01-01T00:00:01.5Z"), Ok(1_500));
        assert_eq!(parse_moment("1970-01-01T01:00:00+01:00"), Ok(0));
        assert_eq!(parse_moment("1970-01-01"), Ok(0));
        assert_eq!(parse_moment("1970-01-01 02:00:00 +0100"), Ok(3_600_000));
        assert!(parse_moment("2030-12-24T18:00:00+05:00[Europe/Berlin]").is_err());
        assert_eq!(parse_moment("9999-12-31 23:59:59.999Z"), Ok(253_402_300_799_999));
        for wrong in
            ["", "tomorrow", "12:00", "2026-12-24T18:00:00", "2026-12-24 18:00:00.5", "2026-13-01T00:00:00Z"]
        {
            assert_eq!(parse_moment(wrong), Err(MomentError), "{wrong:?}");
        }
        let moment = parse_moment("2026-12-24T18:00:00.250Z").unwrap();
        let shown = timestamp(&Timestamp { seconds: moment / 1_000, nanos: 250_000_000 });
        assert_eq!(shown, "2026-12-24T18:00:00.250Z");
    }

    #[test]
    fn dates_are_right_around_leap_days_and_before_1970() {
        for (seconds, expected) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_400, "2000-02-29T00:00:00.000Z"),
            (1_709_251_199, "2024-02-29T23:59:59.000Z"),
            (4_107_542_400, "2100-03-01T00:00:00.000Z"),
            (253_402_300_799, "9999-12-31T23:59:59.000Z"),
            (i64::MAX, "9999-12-31T23:59:59.999Z"),
            (-1, "1969-12-31T23:59:59.000Z"),
        ] {
            assert_eq!(timestamp(&Timestamp { seconds, nanos: 0 }), expected);
        }
    }
}
