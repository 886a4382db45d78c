//! Decimals, times, durations and bytes in the forms that queries compare correctly, and that the other clients use.

use std::{
    fmt,
    str::FromStr,
    time::{Duration, SystemTime},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::value::RawValue;
use time::{OffsetDateTime, UtcOffset, format_description::well_known::Rfc3339};

/// Stores a decimal or a large integer as a JSON number with all its digits: `Exact<rust_decimal::Decimal>`.
///
/// Such types usually serialize as strings, which queries compare byte by byte. A stored number that `T` would round is an error.
/// It cannot be used inside serde's `flatten`, `tag` or `untagged`. Compare a field with its `to_string()`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Exact<T>(pub T);

impl<T: fmt::Display> fmt::Display for Exact<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<T: fmt::Display> Serialize for Exact<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match RawValue::from_string(self.to_string()) {
            Ok(json) if json.get().ends_with(|c: char| c.is_ascii_digit()) => json.serialize(serializer),
            _ => Err(ser::Error::custom(format!("{self} is not a JSON number"))),
        }
    }
}

impl<'de, T: fmt::Display + FromStr<Err: fmt::Display>> Deserialize<'de> for Exact<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Box::<RawValue>::deserialize(deserializer)?;
        // Earlier events may have the number in a string.
        let stored = json.get().trim_matches('"');
        let value: T = stored.parse().map_err(de::Error::custom)?;
        let read = value.to_string();
        if read != stored && significant_digits(&read) != significant_digits(stored) {
            return Err(de::Error::custom(format!("{stored} would be rounded to {read}")));
        }
        Ok(Self(value))
    }
}

fn significant_digits(number: &str) -> String {
    let mantissa = number.chars().take_while(|c| !matches!(c, 'e' | 'E'));
    String::from_iter(mantissa.filter(char::is_ascii_digit)).trim_matches('0').to_owned()
}

/// A time that is stored in UTC with nine decimals, such as `2026-01-31T10:15:00.000000000Z`, so that it sorts as a string.
///
/// It reads any time of RFC 3339. chrono, jiff and time convert to and from [`SystemTime`]. Compare a field with its `to_string()`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(OffsetDateTime);

impl Timestamp {
    /// The time by this machine's clock.
    pub fn now() -> Self {
        Self(OffsetDateTime::now_utc())
    }

    /// Milliseconds since 1970, rounded down, as [`deliver_at_ms`](tidemark_client::EventToSave::deliver_at_ms) takes them.
    pub fn unix_ms(self) -> i64 {
        self.0.unix_timestamp() * 1_000 + i64::from(self.0.millisecond())
    }

    fn checked(time: Option<OffsetDateTime>) -> Result<Self, crate::BoxError> {
        let time = time.filter(|time| (1..=9_999).contains(&time.year()));
        time.map(Self).ok_or_else(|| "a time must be in the years 1 to 9999".into())
    }
}

impl TryFrom<SystemTime> for Timestamp {
    type Error = crate::BoxError;

    fn try_from(time: SystemTime) -> Result<Self, Self::Error> {
        Self::checked(match time.duration_since(SystemTime::UNIX_EPOCH) {
            Ok(after) => OffsetDateTime::UNIX_EPOCH.checked_add(after.try_into()?),
            Err(before) => OffsetDateTime::UNIX_EPOCH.checked_sub(before.duration().try_into()?),
        })
    }
}

impl From<Timestamp> for SystemTime {
    fn from(time: Timestamp) -> Self {
        time.0.into()
    }
}

impl FromStr for Timestamp {
    type Err = crate::BoxError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let time = OffsetDateTime::parse(text, &Rfc3339)
            .map_err(|_| format!("{text:?} is not a time with a zone, like 2026-01-31T10:15:00Z"))?;
        Self::checked(time.checked_to_offset(UtcOffset::UTC))
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (hour, minute, second, nanosecond) = self.0.to_hms_nano();
        write!(f, "{}T{hour:02}:{minute:02}:{second:02}.{nanosecond:09}Z", self.0.date())
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

/// A duration that is stored as a whole number of nanoseconds, as Go stores a `time.Duration`. It may have up to 292 years.
///
/// serde stores a plain [`Duration`] as an object, which no other client reads. Compare a field with `with_value`, or with nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Timespan(pub Duration);

impl From<Duration> for Timespan {
    fn from(duration: Duration) -> Self {
        Self(duration)
    }
}

impl Serialize for Timespan {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let nanoseconds = i64::try_from(self.0.as_nanos());
        nanoseconds
            .map_err(|_| ser::Error::custom("a Timespan may have up to 292 years"))?
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Timespan {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let nanoseconds = u64::try_from(i64::deserialize(deserializer)?);
        Ok(Self(Duration::from_nanos(
            nanoseconds.map_err(|_| de::Error::custom("a Timespan cannot be negative"))?,
        )))
    }
}

/// Bytes that are stored as a string of base64, as the other clients store them. serde stores a plain `Vec<u8>` as a list of numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Base64(pub Vec<u8>);

impl From<Vec<u8>> for Base64 {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }
}

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        STANDARD.decode(String::deserialize(deserializer)?).map(Self).map_err(de::Error::custom)
    }
}
