//! Times: pages have them in UTC, and the script shows them in the visitor's zone.

use maud::{Markup, html};
use prost_types::Timestamp;
use tidemark_proto::ApiError;

use crate::params::Params;

/// `2013-01-05T11:58:03`.
const SECONDS_LENGTH: usize = 19;

/// The end of the year 9999. A later time has a text that sorts before all others.
const LAST_MS: u64 = 253_402_300_799_999;

pub(crate) fn of(time: Option<Timestamp>) -> Markup {
    let Some(time) = time.map(|time| time.to_string()) else { return html! {} };
    html! { time datetime=(time) { (time.get(..SECONDS_LENGTH).unwrap_or(&time).replace('T', " ")) " UTC" } }
}

pub(crate) fn of_ms(time_ms: u64) -> Markup {
    of(Some(timestamp(time_ms)))
}

pub(crate) fn timestamp(time_ms: u64) -> Timestamp {
    Timestamp { seconds: (time_ms / 1_000) as i64, nanos: (time_ms % 1_000) as i32 * 1_000_000 }
}

/// Milliseconds since 1970; 0 for an earlier time.
pub(crate) fn to_ms(time: Timestamp) -> u64 {
    u64::try_from(time.seconds)
        .map_or(0, |seconds| seconds.saturating_mul(1_000) + u64::from(time.nanos.unsigned_abs()) / 1_000_000)
}

/// The fields `at` and `zone` of a form. The script changes both to the visitor's zone.
pub(crate) fn input(label: &str, time_ms: Option<u64>) -> Markup {
    let text = time_ms.map(|time_ms| timestamp(time_ms).to_string()).unwrap_or_default();
    html! {
        label.moment {
            span { (label) " " span.zone { "(UTC)" } }
            input type="datetime-local" name="at" step="1" max="9999-12-31T23:59:59" value=[text.get(..SECONDS_LENGTH)];
            input type="hidden" name="zone" value="";
        }
    }
}

/// What was sent with an [`input`], in milliseconds since 1970.
pub(crate) fn sent(params: &Params) -> Result<Option<u64>, ApiError> {
    let at = params.trimmed("at").replace(' ', "T");
    let rest = match at.len() {
        0 => return Ok(None),
        10 => "T00:00:00",
        16 => ":00",
        _ => "",
    };
    let zone = Some(params.trimmed("zone")).filter(|zone| !zone.is_empty()).unwrap_or("Z");
    let time =
        Some(format!("{at}{rest}{zone}")).filter(|text| text.is_ascii()).and_then(|text| text.parse().ok());
    time.map(|time| Some(to_ms(time).min(LAST_MS)))
        .ok_or_else(|| ApiError::invalid("time", "must be like 2013-01-05 12:00"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_read_as_browsers_and_people_write_it() {
        let read = |query: &str| {
            let mut params = Params::default();
            params.add_encoded(query.as_bytes());
            sent(&params)
        };
        for noon in
            ["at=2013-01-05T12:00", "at=2013-01-05+12:00:00&zone=", "at=2013-01-05T13:30&zone=%2B01:30"]
        {
            assert_eq!(read(noon), Ok(Some(1_357_387_200_000)), "{noon}");
        }
        assert_eq!((read("at=2013-01-05"), read("at=&zone=-05:00")), (Ok(Some(1_357_344_000_000)), Ok(None)));
        assert_eq!(read("at=9999-12-31T23:59&zone=-12:00"), Ok(Some(LAST_MS)));
        for wrong in ["at=noon", "at=2013-02-30", "at=2013-01-05T12:00&zone=CET", "at=%C3%A4"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }
}
