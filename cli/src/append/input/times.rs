//! Converts dates and times to forms whose order as strings is their order in time.

use clap::ValueEnum;
use jiff::tz::{AmbiguousOffset, TimeZone};
use prost_types::Timestamp;

use super::{
    cell::{self, Ambiguity, DateOrder, is_digits},
    conversions::{ValueArgs, ValueError},
};

const MONTHS: &str = "january february march april may june july august september october november december";
const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";

const SECOND_NS: i128 = 1_000_000_000;
const DAY_NS: i128 = 86_400 * SECOND_NS;

/// The years 1 to 9999, in seconds since 1970.
const YEARS: std::ops::Range<i64> = -62_135_596_800..253_402_300_800;

/// 1 March 1900. Excel counts a 29 February before it, which other spreadsheets and the calendar do not have.
const FIRST_SERIAL: i128 = 61;

/// What a number that stands for a time counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Epoch {
    /// Seconds since 1970
    S,
    /// Milliseconds since 1970
    Ms,
    /// Microseconds since 1970
    Us,
    /// Nanoseconds since 1970
    Ns,
    /// Days as spreadsheets count them: 46037 is 2026-01-15
    Excel,
    /// Days in a workbook with the 1904 date system
    #[value(name = "excel-1904")]
    Excel1904,
}

/// The value of `--zone`.
#[derive(Clone, Debug)]
pub enum Zone {
    /// As RFC 3339 writes it.
    Offset(String),
    Named(TimeZone),
}

impl Zone {
    pub fn name(&self) -> &str {
        match self {
            Self::Offset(offset) => offset,
            Self::Named(zone) => zone.iana_name().unwrap_or_default(),
        }
    }

    /// `local` is what [`iso_date`] gives.
    fn place(&self, local: &str) -> Result<String, ValueError> {
        let is_day = !local.contains('T');
        let (time, fraction) = local.split_at(local.find('.').unwrap_or(local.len()));
        let zone = match self {
            Self::Offset(offset) => {
                return Ok(format!("{local}{}{offset}", if is_day { "T00:00:00" } else { "" }));
            }
            Self::Named(zone) => zone,
        };
        let found = zone.to_ambiguous_timestamp(time.parse().map_err(|_| ValueError::NoTime)?);
        match found.offset() {
            // A day has one beginning, even if the clocks change at midnight.
            AmbiguousOffset::Fold { .. } if !is_day => Err(ValueError::RepeatedTime),
            AmbiguousOffset::Gap { .. } if !is_day => Err(ValueError::SkippedTime),
            _ => {
                let instant = found.compatible().map_err(|_| ValueError::NoTime)?;
                Ok(format!("{}{fraction}Z", instant.to_string().trim_end_matches('Z')))
            }
        }
    }
}

pub fn zone(text: &str) -> Result<Zone, &'static str> {
    let offset = if text.eq_ignore_ascii_case("utc") { "Z" } else { text };
    if offset.starts_with(['Z', '+', '-']) && with_zone(&format!("2000-01-01T00:00:00{offset}")).is_some() {
        return Ok(Zone::Offset(offset.to_owned()));
    }
    let named = TimeZone::get(text).ok().filter(|zone| !zone.is_unknown());
    named.map(Zone::Named).ok_or("use UTC, a name such as Europe/Berlin, or an offset such as +01:00")
}

/// The time in UTC with nine decimals.
pub fn utc(text: &str, args: &ValueArgs) -> Result<String, ValueError> {
    let in_utc = ["UTC", "GMT", "utc"].into_iter().find_map(|name| text.trim_end().strip_suffix(name));
    let in_utc = in_utc.filter(|_| !args.refuses_utc_suffix);
    let (text, own_zone) = (in_utc.map_or(text, str::trim_end), in_utc.map(|_| Zone::Offset("Z".to_owned())));
    if let Some(time) = with_zone(text) {
        return Ok(time);
    }
    let time = match (iso_date(text, args), own_zone.as_ref().or(args.zone.as_ref())) {
        (Err(ValueError::NoDate), _) => return Err(ValueError::NoTime),
        (Ok(unix_time), _) if unix_time.ends_with('Z') => unix_time,
        (Ok(_) | Err(ValueError::Ambiguous(_)), None) => return Err(ValueError::NoZone),
        (Ok(local), Some(zone)) => zone.place(&local)?,
        (Err(error), _) => return Err(error),
    };
    with_zone(&time).ok_or(ValueError::NoTime)
}

/// The date, and its time of day if it has one, as ISO 8601 writes them.
pub fn iso_date(text: &str, args: &ValueArgs) -> Result<String, ValueError> {
    if with_zone(text).is_some() {
        return Ok(text.to_owned());
    }
    let text = text.trim();
    let (whole, decimals) = text.split_once('.').unwrap_or((text, "0"));
    if is_digits(whole.strip_prefix('-').unwrap_or(whole)) && is_digits(decimals) {
        return counted(whole, decimals, args.epoch.ok_or(ValueError::NoEpoch)?);
    }
    let date = match NamedDate::parse(text) {
        // 15-Jan-26 may as well begin with its year.
        Some(date) if date.year.len() == 2 && args.dates.is_none() => Err(Ambiguity::Date),
        Some(NamedDate { day, month, year, time }) => {
            cell::date(format!("{day}/{month}/{year} {time}").trim_end(), Some(DateOrder::Dmy))
        }
        None => cell::date(&text.replacen('T', " ", 1), args.dates),
    };
    date?.ok_or(ValueError::NoDate)
}

fn with_zone(text: &str) -> Option<String> {
    // The parser would take a time without a zone for UTC.
    let has_zone = text.is_ascii() && text.get("2026-03-01T".len()..)?.contains(['Z', 'z', '+', '-']);
    let time: Timestamp = has_zone.then(|| text.parse().ok())??;
    let seconds = Timestamp { nanos: 0, ..time }.to_string();
    let seconds = seconds.strip_suffix('Z').filter(|seconds| seconds.len() == "2026-03-01T09:30:00".len())?;
    Some(format!("{seconds}.{:09}Z", time.nanos))
}

/// Unix time is in UTC. A serial has no zone.
fn counted(whole: &str, decimals: &str, epoch: Epoch) -> Result<String, ValueError> {
    let (unit_ns, serial_of_1970) = match epoch {
        Epoch::S => (SECOND_NS, None),
        Epoch::Ms => (1_000_000, None),
        Epoch::Us => (1_000, None),
        Epoch::Ns => (1, None),
        Epoch::Excel => (DAY_NS, Some(25_569)),
        Epoch::Excel1904 => (DAY_NS, Some(24_107)),
    };
    let scaled = format!("{whole}{decimals:0<12.12}").parse::<i128>().ok();
    let ns = scaled.and_then(|it| it.checked_mul(unit_ns)).ok_or(ValueError::OutOfRange)? / 10_i128.pow(12);
    let Some(serial_of_1970) = serial_of_1970 else { return since_1970(ns) };
    if epoch == Epoch::Excel && ns < FIRST_SERIAL * DAY_NS {
        return Err(ValueError::EarlySerial);
    }
    // A serial is rounded, and only eight decimals of a day tell milliseconds apart.
    let step = if decimals.len() < 8 { SECOND_NS } else { SECOND_NS / 1_000 };
    let time = since_1970((ns + step / 2).div_euclid(step) * step - serial_of_1970 * DAY_NS)?;
    Ok(time.trim_end_matches('Z').trim_end_matches("T00:00:00").to_owned())
}

fn since_1970(ns: i128) -> Result<String, ValueError> {
    let seconds = i64::try_from(ns.div_euclid(SECOND_NS)).ok().filter(|seconds| YEARS.contains(seconds));
    let nanos = ns.rem_euclid(SECOND_NS) as i32;
    Ok(Timestamp { seconds: seconds.ok_or(ValueError::OutOfRange)?, nanos }.to_string())
}

/// A date with the English name of its month: `15 Jan 2026`, `15-JAN-26`, `Thursday, January 15th, 2026 6:05 PM`.
pub struct NamedDate<'t> {
    day: &'t str,
    month: usize,
    year: &'t str,
    /// Whatever follows.
    time: &'t str,
}

impl<'t> NamedDate<'t> {
    pub fn parse(mut text: &'t str) -> Option<Self> {
        const GAPS: [char; 6] = [' ', '\u{a0}', ',', '.', '-', '/'];
        let mut word = || {
            let (word, rest) = text.split_once(GAPS).unwrap_or((text, ""));
            text = rest.trim_start_matches(GAPS);
            word
        };
        let first =
            Some(word()).filter(|first| number_in(WEEKDAYS, first).is_none()).unwrap_or_else(&mut word);
        let (second, third) = (word(), word());
        let (day, month, year) = match number_in(MONTHS, first) {
            Some(month) => (second, month, third),
            None if first.len() == 4 && is_digits(first) => (third, number_in(MONTHS, second)?, first),
            None => (first, number_in(MONTHS, second)?, third),
        };
        let day = ["st", "nd", "rd", "th"].iter().find_map(|suffix| day.strip_suffix(suffix)).unwrap_or(day);
        let is_date = is_digits(day) && day.len() <= 2 && is_digits(year) && matches!(year.len(), 2 | 4);
        is_date.then_some(Self { day, month, year, time: text })
    }
}

/// Which of the `names`, from 1, the word is or abbreviates.
fn number_in(names: &str, word: &str) -> Option<usize> {
    let fits =
        |name: &str| name.get(..word.len().max(3)).is_some_and(|start| start.eq_ignore_ascii_case(word));
    names.split(' ').position(fits).map(|index| index + 1)
}
