//! Times: pages have them in UTC, and the script shows them in the visitor's zone.

use maud::{Html, html};
use prost_types::Timestamp;
use tidemark_proto::{ApiError, text::times};

pub(crate) use times::from_ms as timestamp;

use crate::params::Params;

/// The end of the year 9999. A later time has a text that sorts before all others.
const LAST_MS: u64 = 253_402_300_799_999;

pub(crate) fn of(time: Option<Timestamp>) -> Html {
    let Some(time) = time else { return html! {} };
    html! { time datetime=(time.to_string()) { (times::in_utc(&time).strftime("%F %T UTC").to_string()) } }
}

pub(crate) fn of_ms(time_ms: u64) -> Html {
    of(Some(timestamp(time_ms)))
}

/// Milliseconds since 1970; 0 for an earlier time.
pub(crate) fn to_ms(time: Timestamp) -> u64 {
    times::to_ms(&time).try_into().unwrap_or(0)
}

/// The fields `at` and `zone` of a form. The script changes both to the visitor's zone.
pub(crate) fn input(label: &str, time_ms: Option<u64>) -> Html {
    let text = time_ms.map(|time_ms| format!("{:.0}", times::in_utc(&timestamp(time_ms))));
    html! {
        label.moment {
            span { (label) " " span.zone { "(UTC)" } }
            input type="datetime-local" name="at" step="1" max="9999-12-31T23:59:59" value=[text];
            input type="hidden" name="zone" value="";
        }
    }
}

/// What was sent with an [`input`], in milliseconds since 1970.
pub(crate) fn sent(params: &Params) -> Result<Option<u64>, ApiError> {
    let at = params.trimmed("at");
    if at.is_empty() {
        return Ok(None);
    }
    let midnight = if at.contains(':') { "" } else { "T00:00" };
    let zone = Some(params.trimmed("zone")).filter(|zone| !zone.is_empty()).unwrap_or("Z");
    let time_ms = times::parse_moment(&format!("{at}{midnight}{zone}"))
        .ok_or_else(|| ApiError::invalid("time", "must be like 2013-01-05 12:00"))?;
    Ok(Some(u64::try_from(time_ms).unwrap_or(0).min(LAST_MS)))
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
