//! Turns a cell of a spreadsheet into a JSON value. A cell with two readings is refused unless a flag chooses one.

use std::net::Ipv4Addr;

use clap::ValueEnum;
use prost_types::Timestamp;

use super::doubts::Reading;

/// What stands between thousands besides point and comma.
pub const OTHER_THOUSANDS: [char; 5] = [' ', '\u{a0}', '\u{202f}', '\'', '’'];

/// The character before the decimals of a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DecimalMark {
    /// 1,234.5
    Point,
    /// 1.234,5
    Comma,
}

/// The order of the parts of a date that ends with its year.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DateOrder {
    /// 24/12/2026
    Dmy,
    /// 12/24/2026
    Mdy,
}

/// What is known about the way in which a file writes its values.
#[derive(Clone, Copy, Debug)]
pub struct Conventions {
    pub decimal: Option<DecimalMark>,
    pub dates: Option<DateOrder>,
    /// Spreadsheets separate cells by semicolons where the comma marks decimals.
    pub has_semicolons: bool,
}

/// A cell has two readings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Ambiguity {
    #[error("can be read as two numbers: give --decimal point or --decimal comma")]
    Number,
    #[error("can be read as two dates: give --dates dmy or --dates mdy")]
    Date,
    #[error(
        "can be read as two numbers: give --percent fraction (12% is 0.12) or --percent points (12% is 12)"
    )]
    Percent,
    #[error(
        "has a different unit from the values before it, and --number drops units: move them to a column of their own"
    )]
    Unit,
}

/// The JSON text of a cell that is neither empty nor padded, its kind, and the convention that it follows.
pub fn read(cell: &str, conventions: Conventions) -> Result<(String, Reading, Option<Reading>), Ambiguity> {
    if let Some(boolean) = ["true", "false"].into_iter().find(|name| cell.eq_ignore_ascii_case(name)) {
        return Ok((boolean.to_owned(), Reading::Boolean, None));
    }
    if let Some(date) = date(cell, conventions.dates)? {
        let kind = if date == cell { Reading::IsoDate } else { Reading::Date };
        return Ok((super::line::string(&date), kind, date_order(cell, conventions.dates)));
    }
    Ok(match number(cell, conventions)? {
        Some(number) => {
            let mark = decimal_mark(cell, &number);
            (number, Reading::Number, mark)
        }
        None => (super::line::string(cell), Reading::Text, None),
    })
}

/// The decimal mark by which `digits` became `number`, if that made a difference.
pub fn decimal_mark(digits: &str, number: &str) -> Option<Reading> {
    let last = digits.chars().rfind(|character| matches!(character, '.' | ','))?;
    Some(if (last == '.') == number.contains('.') { Reading::Point } else { Reading::Comma })
}

/// The order in which [`date`] takes day and month from the start of `text`, if that makes a difference.
pub fn date_order(text: &str, order: Option<DateOrder>) -> Option<Reading> {
    let written = text.split([' ', 'T']).next()?;
    let first = two_digits(written.split(['.', '/', '-']).next()?)?;
    let read = date(written, order).ok()??;
    let (month, day) = (two_digits(&read[5..7])?, two_digits(&read[8..])?);
    (month != day).then_some(if first == day { Reading::DayFirst } else { Reading::MonthFirst })
}

pub fn number(cell: &str, conventions: Conventions) -> Result<Option<String>, Ambiguity> {
    if cell.parse::<Ipv4Addr>().is_ok() {
        return Ok(None);
    }
    // Without decimals such groups may be those of a phone number.
    if let Some(thousands) = cell.chars().find(|character| OTHER_THOUSANDS.contains(character)) {
        let decimal = ['.', ','].into_iter().find(|mark| cell.contains(*mark));
        return Ok(decimal.and_then(|decimal| read_number(cell, decimal, thousands)));
    }
    let (by_point, by_comma) = (read_number(cell, '.', ','), read_number(cell, ',', '.'));
    match (conventions.decimal, by_point, by_comma) {
        (Some(DecimalMark::Point), by_point, _) => Ok(by_point),
        (Some(DecimalMark::Comma), by_point, by_comma) => Ok(by_comma.or(by_point)),
        (None, None, None) => Ok(None),
        (None, Some(plain), by_comma)
            if plain == cell
                && (!conventions.has_semicolons || by_comma.as_ref().is_none_or(|it| it == cell)) =>
        {
            Ok(Some(plain))
        }
        (None, Some(number), None) | (None, None, Some(number))
            if cell.contains('.') && cell.contains(',') =>
        {
            Ok(Some(number))
        }
        (None, None, Some(number)) if conventions.has_semicolons && cell.contains(',') => Ok(Some(number)),
        (None, ..) => Err(Ambiguity::Number),
    }
}

/// The number as JSON writes it, with every digit. Leading zeros and exponents without a sign are those of codes.
pub fn read_number(cell: &str, decimal: char, thousands: char) -> Option<String> {
    let (sign, rest) = cell.strip_prefix('-').map_or(("", cell), |rest| ("-", rest));
    let (mantissa, exponent) = rest.split_at(rest.find(['e', 'E']).unwrap_or(rest.len()));
    if !exponent.is_empty() && !exponent[1..].strip_prefix(['+', '-']).is_some_and(is_digits) {
        return None;
    }
    let (whole, decimals) =
        mantissa.split_once(decimal).map_or((mantissa, None), |(whole, it)| (whole, Some(it)));
    let mut groups = whole.split(thousands);
    let first = groups.next()?;
    let is_whole = is_digits(first)
        && (whole == "0" || !first.starts_with('0'))
        && groups.all(|group| first.len() <= 3 && group.len() == 3 && is_digits(group));
    (is_whole && decimals.is_none_or(is_digits)).then(|| {
        let decimals = decimals.map_or_else(String::new, |decimals| format!(".{decimals}"));
        format!("{sign}{}{decimals}{exponent}", whole.replace(thousands, ""))
    })
}

/// The date in the form of ISO 8601, which sorts by time. A time has no zone, because the cell names none.
pub fn date(cell: &str, order: Option<DateOrder>) -> Result<Option<String>, Ambiguity> {
    let (day, time) = match cell.split_once(' ') {
        None => (cell, String::new()),
        Some((day, time)) => match time_of_day(time) {
            Some(time) => (day, format!("T{time}")),
            None => return Ok(None),
        },
    };
    let Some(separator) = day.chars().find(|character| matches!(character, '.' | '/' | '-')) else {
        return Ok(None);
    };
    let [first, second, third] = day.splitn(4, separator).collect::<Vec<_>>()[..] else { return Ok(None) };
    let has_short_year = third.len() == 2 && (separator == '/' || (first.len(), second.len()) == (2, 2));
    let found = match third.len() {
        _ if first.len() == 4 => calendar_day(first, second, third),
        4 => day_before_year(first, second, third, order.or((separator == '.').then_some(DateOrder::Dmy)))?,
        _ if has_short_year => {
            // Spreadsheets take 00 to 29 for this century.
            let year = format!("{}{third}", if third < "30" { "20" } else { "19" });
            match day_before_year(first, second, &year, order)? {
                // It may as well begin with its year, or be a version.
                Some(_) if order.is_none() => return Err(Ambiguity::Date),
                found => found,
            }
        }
        _ => None,
    };
    Ok(found.map(|day| day + &time))
}

fn day_before_year(
    first: &str,
    second: &str,
    year: &str,
    order: Option<DateOrder>,
) -> Result<Option<String>, Ambiguity> {
    match (order, calendar_day(year, second, first), calendar_day(year, first, second)) {
        (None, Some(one), Some(other)) if one != other => Err(Ambiguity::Date),
        (Some(DateOrder::Mdy), day_first, month_first) => Ok(month_first.or(day_first)),
        (Some(DateOrder::Dmy) | None, day_first, month_first) => Ok(day_first.or(month_first)),
    }
}

fn calendar_day(year: &str, month: &str, day: &str) -> Option<String> {
    let (year, month, day) =
        (is_digits(year).then(|| year.parse().ok())??, two_digits(month)?, two_digits(day)?);
    Timestamp::date(year, month, day).ok().map(|_| format!("{year:04}-{month:02}-{day:02}"))
}

fn time_of_day(text: &str) -> Option<String> {
    let (clock, half) = text.split_once([' ', '\u{202f}']).unwrap_or((text, ""));
    let (clock, fraction) = clock.split_at(clock.find('.').unwrap_or(clock.len()));
    let (hour, minute, second) = match clock.split(':').map(two_digits).collect::<Option<Vec<_>>>()?[..] {
        [hour, minute] if fraction.is_empty() => (hour, minute, 0),
        [hour, minute, second] if fraction.is_empty() || is_digits(&fraction[1..]) => (hour, minute, second),
        _ => return None,
    };
    let hour = match half.to_ascii_uppercase().as_str() {
        "" => hour,
        "AM" if hour <= 12 => hour % 12,
        "PM" if hour <= 12 => hour % 12 + 12,
        _ => return None,
    };
    (hour < 24 && minute < 60 && second < 60).then(|| format!("{hour:02}:{minute:02}:{second:02}{fraction}"))
}

fn two_digits(text: &str) -> Option<u8> {
    (text.len() <= 2 && is_digits(text)).then(|| text.parse().ok())?
}

pub fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, test_runner::RngSeed};

    use super::*;

    const COMMAS: Conventions = Conventions { decimal: None, dates: None, has_semicolons: false };
    const SEMICOLONS: Conventions = Conventions { has_semicolons: true, ..COMMAS };

    fn json(cell: &str, conventions: Conventions) -> Result<String, Ambiguity> {
        read(cell, conventions).map(|(json, ..)| json)
    }

    #[test]
    fn numbers_keep_every_digit_and_codes_stay_texts() {
        for (cell, conventions, expected) in [
            ("12345678901234567890123.50", COMMAS, Ok("12345678901234567890123.50")),
            ("-0.5", SEMICOLONS, Ok("-0.5")),
            ("1.234", COMMAS, Ok("1.234")),
            ("1,234.5", COMMAS, Ok("1234.5")),
            ("1.234,5", COMMAS, Ok("1234.5")),
            ("1\u{a0}234,50", COMMAS, Ok("1234.50")),
            ("555 123 456", COMMAS, Ok("\"555 123 456\"")),
            ("12,5", SEMICOLONS, Ok("12.5")),
            ("1,5E+15", SEMICOLONS, Ok("1.5E+15")),
            ("1.234", Conventions { decimal: Some(DecimalMark::Comma), ..COMMAS }, Ok("1234")),
            ("1,234", Conventions { decimal: Some(DecimalMark::Point), ..COMMAS }, Ok("1234")),
            ("1.234", SEMICOLONS, Err(Ambiguity::Number)),
            ("1,234", COMMAS, Err(Ambiguity::Number)),
            ("1,2", COMMAS, Err(Ambiguity::Number)),
            ("01234", COMMAS, Ok("\"01234\"")),
            ("12E3", COMMAS, Ok("\"12E3\"")),
            ("192.168.100.200", SEMICOLONS, Ok("\"192.168.100.200\"")),
            ("TRUE", COMMAS, Ok("true")),
        ] {
            assert_eq!(json(cell, conventions), expected.map(str::to_owned), "{cell}");
        }
    }

    #[test]
    fn dates_sort_by_time_afterwards_and_are_never_guessed() {
        for (cell, dates, expected) in [
            ("1.2.2026", None, Ok("2026-02-01")),
            ("12/24/2026 6:05 PM", None, Ok("2026-12-24T18:05:00")),
            ("24/12/2026 00:05:09.250", None, Ok("2026-12-24T00:05:09.250")),
            ("2026/1/2 12:00 AM", None, Ok("2026-01-02T00:00:00")),
            ("2026-12-24T18:00:00Z", None, Ok("2026-12-24T18:00:00Z")),
            ("01/02/2026", None, Err(Ambiguity::Date)),
            ("01/02/2026", Some(DateOrder::Mdy), Ok("2026-01-02")),
            ("24.12.26", None, Err(Ambiguity::Date)),
            ("1/2/99", Some(DateOrder::Dmy), Ok("1999-02-01")),
            ("31.02.2026", None, Ok("31.02.2026")),
            ("1.2.26", None, Ok("1.2.26")),
            ("1.2.2026 or later", None, Ok("1.2.2026 or later")),
        ] {
            let expected = expected.map(|text| format!("\"{text}\""));
            assert_eq!(json(cell, Conventions { dates, ..COMMAS }), expected, "{cell}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 2_000, ..ProptestConfig::default() })]
        #[test]
        fn every_cell_is_json_or_refused(cell in "[-0-9.,/: eE+ä\"]{1,12}", has_semicolons: bool) {
            if let Ok(text) = json(&cell, Conventions { has_semicolons, ..COMMAS }) {
                prop_assert!(serde_json::from_str::<&serde_json::value::RawValue>(&text).is_ok(), "{text}");
            }
        }
    }
}
