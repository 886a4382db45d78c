//! Times as text, such as `__dateCreated`.

use jiff::{SignedDuration, civil::Date};

/// Days are counted from here, because jiff's timestamps end before the year 9999 does.
const EPOCH: Date = Date::constant(1970, 1, 1);

/// The first millisecond of the year 10000, since 1970.
const YEAR_10000_MS: u64 = 253_402_300_800_000;

const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

/// The length of `2031-03-02T10:00:00.000`.
const MILLISECOND_LENGTH: usize = 23;

/// `time_ms`, milliseconds since 1970, by RFC 3339 in UTC: `2013-01-01T05:15:00.000Z`. All texts have this width,
/// so byte order is time order. Times after the year 9999 have the text of its last millisecond.
pub(crate) fn rfc3339(time_ms: u64) -> String {
    let time_ms = time_ms.min(YEAR_10000_MS - 1) as i64;
    let date = EPOCH.saturating_add(SignedDuration::from_millis(time_ms));
    let of_day = time_ms % DAY_MS;
    let (second, millisecond) = (of_day / 1_000, of_day % 1_000);
    let (hour, minute, second) = (second / 3_600, second / 60 % 60, second % 60);
    // Four times as fast as `format!`, and a query over times does this for every event.
    let mut text = *b"0000-00-00T00:00:00.000Z";
    let parts =
        [date.year().into(), date.month().into(), date.day().into(), hour, minute, second, millisecond];
    for (part, place) in parts.into_iter().zip([0..4, 5..7, 8..10, 11..13, 14..16, 17..19, 20..23]) {
        write_digits(part, &mut text[place]);
    }
    text.map(char::from).iter().collect()
}

/// The first millisecond whose text is `late_enough`; nothing if none is. A tag may compare times with any text, so the
/// text is searched for instead of parsed.
pub(super) fn first_time(late_enough: impl Fn(&str) -> bool) -> Option<u64> {
    let (mut low, mut high) = (0, YEAR_10000_MS);
    while low < high {
        let middle = low.midpoint(high);
        if late_enough(&rfc3339(middle)) { high = middle } else { low = middle + 1 }
    }
    (low < YEAR_10000_MS).then_some(low)
}

/// The time with which `text` begins, counted from some day long ago.
pub(crate) fn milliseconds(text: &str) -> Option<i64> {
    let time = text.get(..MILLISECOND_LENGTH).filter(|time| time.as_bytes()[10] == b'T')?;
    let parts = time.split(['-', 'T', ':', '.']).map(|part| part.parse::<u16>().ok().map(i64::from));
    let [year, month, day, hour, minute, second, millisecond] = parts.collect::<Option<Vec<_>>>()?[..] else {
        return None;
    };
    // In a year that begins with March, the leap day comes last.
    let year = year - i64::from(month <= 2);
    let month = (month + 9) % 12;
    let days = 365 * year + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day;
    Some((((days * 24 + hour) * 60 + minute) * 60 + second) * 1_000 + millisecond)
}

/// Writes `number` over all of `place`, with leading zeros.
fn write_digits(mut number: i64, place: &mut [u8]) {
    for digit in place.iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_each_month_is_next_to_the_beginning_of_the_following_one() {
        let ends = ["2027-12-31", "2028-01-31", "2028-02-29", "2100-02-28", "2028-04-30"];
        let beginnings = ["2028-01-01", "2028-02-01", "2028-03-01", "2100-03-01", "2028-05-01"];
        for (end, beginning) in ends.into_iter().zip(beginnings) {
            let last = milliseconds(&format!("{end}T23:59:59.999999500Z")).unwrap();
            assert_eq!(milliseconds(&format!("{beginning}T00:00:00.000")), Some(last + 1), "{end}");
        }
        assert_eq!(milliseconds("2028-01-01T00:00:00Z"), None);
    }

    #[test]
    fn times_are_written_in_utc_with_milliseconds() {
        for (time_ms, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_399_999, "2000-02-28T23:59:59.999Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (1_357_017_300_000, "2013-01-01T05:15:00.000Z"),
            (4_107_542_400_001, "2100-03-01T00:00:00.001Z"),
            (YEAR_10000_MS - 1, "9999-12-31T23:59:59.999Z"),
            (YEAR_10000_MS, "9999-12-31T23:59:59.999Z"),
            (u64::MAX, "9999-12-31T23:59:59.999Z"),
        ] {
            assert_eq!(rfc3339(time_ms), text);
        }
    }
}
