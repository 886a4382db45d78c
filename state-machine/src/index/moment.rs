//! Recognises bounds that stand for one time. Python and TypeScript compare a time so, to find its finer spellings too (ADR 071).

use super::spans::is_prefix;
use crate::query::{Comparison, Tag};

/// The length of `2031-03-02T10:00:00.000`.
const MILLISECOND_LENGTH: usize = 23;

/// Whether only times within two adjacent milliseconds meet `bounds`. Few events have such a time, as with `eq`.
pub(super) fn is_one_moment(bounds: &[&Tag]) -> bool {
    let first_of = |comparison| {
        let tag = bounds.iter().find(|tag| tag.operator.predicate().comparison == comparison)?;
        milliseconds(&tag.value)
    };
    let has_prefix = bounds.iter().any(|tag| is_prefix(tag) && milliseconds(&tag.value).is_some());
    let range = first_of(Comparison::Gte).zip(first_of(Comparison::Lte));
    has_prefix || range.is_some_and(|(first, last)| last - first <= 1)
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
}
