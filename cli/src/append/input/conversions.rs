//! Converts fields of data to numbers, dates and times on request.
//!
//! **Invariant**: a file is known by its events, so a value that some flags have kept or refused is converted only with a further flag.

use std::collections::BTreeMap;

use clap::{ArgGroup, Args};
use serde_json::value::RawValue;
use tidemark_proto::v1::EventToSave;

use super::{
    Input, LineError,
    amount::{Amount, Percent},
    cell::{self, Ambiguity, DateOrder, DecimalMark},
    doubts::{Cell, Reading, Readings},
    line::{self, string},
    members::{MEMBERS_MAX, Members, below, unquoted},
    spellings::Spellings,
    times::{self, Epoch, Zone},
};
use crate::output::event_lines::is_json;

/// How values are written, and what they become.
#[derive(Args, Clone, Debug, Default)]
#[command(
    next_help_heading = "Values",
    group(ArgGroup::new("reads_numbers").args(["csv", "number"]).multiple(true)),
    group(ArgGroup::new("reads_dates").args(["csv", "iso_date", "zone"]).multiple(true)),
    group(ArgGroup::new("converts_times").args(["utc", "iso_date"]).multiple(true)),
)]
pub struct ValueArgs {
    /// Converts these fields of data to numbers, from strings such as $1,250.50, (42.00), 12% or "7".
    #[arg(long, value_name = "FIELD,…", value_delimiter = ',')]
    pub number: Vec<String>,
    /// Converts dates such as 15 Jan 2026 in these fields of data to 2026-01-15.
    #[arg(long, value_name = "FIELD,…", value_delimiter = ',')]
    pub iso_date: Vec<String>,
    /// Converts the times in these fields of data to UTC with nine decimals, so that queries compare them correctly.
    /// They are root fields, unless the input is JSON with --type or a flag that names a column.
    #[arg(long, value_name = "FIELD,…", value_delimiter = ',')]
    pub utc: Vec<String>,
    /// Keeps these columns exactly as they are written, without a warning. Cells of CSV become strings.
    #[arg(long, value_name = "COLUMN,…", value_delimiter = ',')]
    pub text: Vec<String>,
    /// Reads each value of these columns by itself, so that numbers may stand beside text, or 1.5 beside 1,5.
    #[arg(long, value_name = "COLUMN,…", value_delimiter = ',')]
    pub mixed: Vec<String>,
    /// The character before decimals; needed for values such as 1,234.
    #[arg(long, value_name = "MARK", requires = "reads_numbers")]
    pub decimal: Option<DecimalMark>,
    /// What --number makes of a percentage.
    #[arg(long, value_name = "FORM", requires = "number")]
    pub percent: Option<Percent>,
    /// The order of day and month; needed for values such as 01/02/2026.
    #[arg(long, value_name = "ORDER", requires = "reads_dates")]
    pub dates: Option<DateOrder>,
    /// What the numbers in the fields of --utc and --iso-date count.
    #[arg(long, value_name = "UNIT", requires = "converts_times")]
    pub epoch: Option<Epoch>,
    /// The zone of the times in the fields of --utc that name none: UTC, a name such as Europe/Berlin, or an offset
    /// such as +01:00.
    #[arg(long, value_name = "ZONE", requires = "utc", allow_hyphen_values = true, value_parser = times::zone)]
    pub zone: Option<Zone>,
    /// Times that end with `UTC` are invalid, because an earlier release has left them out of this file.
    #[arg(skip)]
    pub refuses_utc_suffix: bool,
}

impl ValueArgs {
    fn targets(&self) -> impl Iterator<Item = (&str, Target)> {
        [(&self.number, Target::Number), (&self.iso_date, Target::Date), (&self.utc, Target::Utc)]
            .into_iter()
            .flat_map(|(fields, target)| fields.iter().map(move |field| (field.as_str(), target)))
    }

    /// Whether a flag says what becomes of this field.
    pub fn decides(&self, field: &str) -> bool {
        lists(&self.text, field) || self.targets().any(|(named, _)| named == field)
    }

    pub fn is_mixed(&self, column: &str) -> bool {
        lists(&self.mixed, column)
    }
}

/// Whether a flag names this column. A title may contain commas, at which the flag was split.
pub fn lists(names: &[String], title: &str) -> bool {
    names.windows(title.split(',').count()).any(|parts| parts.iter().eq(title.split(',')))
}

/// Why a value is not converted.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    #[error(transparent)]
    Ambiguous(#[from] Ambiguity),
    #[error("is not a number, an amount of money or a percentage")]
    NoNumber,
    #[error("is not a date such as 15 Jan 2026 or 2026-01-15")]
    NoDate,
    #[error("is not a time with a zone, such as 2026-03-01T11:30:00+02:00")]
    NoTime,
    #[error(
        "is not a time with a zone: give --zone UTC, a name such as --zone Europe/Berlin, or an offset such as --zone +01:00"
    )]
    NoZone,
    #[error("occurs twice in that zone, because its clocks were set back: write the time with its offset")]
    RepeatedTime,
    #[error("does not occur in that zone, because its clocks were set forward: check --zone")]
    SkippedTime,
    #[error(
        "is a number: give --epoch excel for a date serial of Excel, or --epoch s, ms, us or ns for Unix time"
    )]
    NoEpoch,
    #[error("is not in the years 1 to 9999: check --epoch")]
    OutOfRange,
    #[error("is before 1 March 1900, where spreadsheets count days differently: write it as a date")]
    EarlySerial,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Number,
    Date,
    Utc,
}

/// Converts the events of one input.
pub struct Conversions<'a> {
    input: &'a Input,
    fields: BTreeMap<&'a str, Field>,
    /// Has been shown the values that were converted.
    pub readings: Readings<'a>,
    spellings: Spellings,
}

struct Field {
    target: Target,
    may_be_nested: bool,
    is_seen: bool,
    /// Of the amounts so far.
    unit: Option<String>,
    has_warned: bool,
}

impl<'a> Conversions<'a> {
    pub fn new(input: &'a Input) -> Self {
        let (args, is_plain) = (&input.values, input.csv.is_none() && input.mapping.is_plain());
        // In other formats, stored marks stand for events in which `--utc` has left nested fields alone.
        let field = |target| Field {
            target,
            may_be_nested: is_plain || target != Target::Utc,
            is_seen: false,
            unit: None,
            has_warned: false,
        };
        let fields = args.targets().map(|(name, target)| (name, field(target))).collect();
        Self { input, fields, readings: Readings::new(args), spellings: Spellings::default() }
    }

    /// Notes how a cell of CSV was read, before its event is converted.
    pub fn note_cell(&mut self, cell: Cell<'_>) {
        if let Some(field) = cell.converted_field {
            let is_time = self.fields.get(field).is_some_and(|field| field.target != Target::Number);
            if is_time {
                self.spellings.remember_cell(field, cell.text);
            }
            return;
        }
        self.readings.note(cell);
        if cell.reading == Reading::Date
            && self.spellings.is_untold(cell.column)
            && let Ok(Some(stored)) = cell::date(cell.text, self.input.values.dates)
        {
            self.spellings.note(self.input, cell.column, cell.text, &stored);
        }
    }

    pub fn convert(&mut self, event: EventToSave) -> Result<EventToSave, LineError> {
        if self.fields.is_empty() || !is_json(&event.content_type) {
            return Ok(event);
        }
        let members: Members<'_> = match line::deserialize(&event.data) {
            Ok(members) => members,
            Err(too_many @ LineError::Field { .. }) => return Err(too_many.without_column()),
            // The server judges data that is no object.
            Err(_) => return Ok(event),
        };
        Ok(EventToSave { data: self.object("", members)?.into(), ..event })
    }

    fn object(&mut self, prefix: &str, members: Members<'_>) -> Result<String, LineError> {
        let mut converted = Vec::new();
        for (name, json) in members.0 {
            let (path, is_root) = (format!("{prefix}{name}"), prefix.is_empty());
            let is_named = self.fields.iter().any(|(named, field)| match field.may_be_nested {
                true => *named == path || below(named, &path).is_some(),
                false => *named == path && is_root,
            });
            let json = if is_named { self.member(&path, json)? } else { json.to_owned() };
            converted.push(format!("{}:{json}", string(&name)));
        }
        Ok(format!("{{{}}}", converted.join(",")))
    }

    /// As in queries, the name of a list stands for each of its elements.
    fn member(&mut self, path: &str, json: &str) -> Result<String, LineError> {
        if !json.starts_with('[') || self.fields.get(path).is_some_and(|field| !field.may_be_nested) {
            return self.value(path, json);
        }
        let list: Vec<&RawValue> =
            line::list(json, MEMBERS_MAX).map_err(|error| LineError::Broken(line::reason(&error)))?;
        let converted = list.iter().map(|element| self.value(path, element.get()));
        Ok(format!("[{}]", converted.collect::<Result<Vec<_>, _>>()?.join(",")))
    }

    fn value(&mut self, path: &str, json: &str) -> Result<String, LineError> {
        let wrong = |why| LineError::Value { field: path.to_owned(), value: format!("{json:.60}"), why };
        match self.fields.get_mut(path).filter(|_| json != "null") {
            Some(field) => {
                field.convert(path, json, self.input, &mut self.readings, &mut self.spellings).map_err(wrong)
            }
            None if json.starts_with('{') => {
                let members = line::deserialize(json.as_bytes()).map_err(LineError::without_column)?;
                self.object(&format!("{path}."), members)
            }
            None => Ok(json.to_owned()),
        }
    }

    pub fn warn_of_unseen(&self) {
        for (name, field) in self.fields.iter().filter(|(_, field)| !field.is_seen) {
            let flag = match field.target {
                Target::Number => "--number",
                Target::Date => "--iso-date",
                Target::Utc => "--utc",
            };
            let kind = if field.may_be_nested { "field" } else { "root field" };
            self.input.warn(format!(
                "{flag} names {name:?}, but no event that was read has this {kind} in its data; --copy FIELD=COLUMN makes one"
            ));
        }
    }
}

impl Field {
    fn convert(
        &mut self,
        name: &str,
        json: &str,
        input: &Input,
        readings: &mut Readings<'_>,
        spellings: &mut Spellings,
    ) -> Result<String, ValueError> {
        self.is_seen = true;
        let (args, unquoted) = (&input.values, unquoted(json));
        let text = unquoted.as_deref().unwrap_or(json);
        let mut note = |reading: Option<_>| {
            reading.into_iter().for_each(|reading| {
                readings.note(Cell { column: name, text, reading, converted_field: None })
            })
        };
        let time = match self.target {
            Target::Number | Target::Date if text.trim().is_empty() => return Ok("null".to_owned()),
            Target::Number if json.parse::<f64>().is_ok() => {
                return self.check_unit("").map(|()| json.to_owned());
            }
            Target::Number => {
                let amount = Amount::parse(text).ok_or(ValueError::NoNumber)?;
                let number = amount.json(args.decimal, args.percent)?.ok_or(ValueError::NoNumber)?;
                note(amount.decimal_mark(args.decimal));
                return self.check_unit(amount.unit).map(|()| number);
            }
            Target::Date => times::iso_date(text, args)?,
            Target::Utc => times::utc(text, args)?,
        };
        note(cell::date_order(text.trim(), args.dates));
        // A unit that is a thousand times too small turns any time of this century into one of 1970.
        if time.starts_with("1970-")
            && text.parse::<f64>().is_ok_and(|number| number != 0.0)
            && !std::mem::replace(&mut self.has_warned, true)
        {
            input.warn(format!("{name}: {text:.60} becomes {time}: check --epoch"));
        }
        spellings.note_converted(input, name, text, &time);
        Ok(string(&time))
    }

    /// The unit is dropped, so a field can have only one. A bare number fits any currency, but 0.5 may be 50% or 0.5%.
    fn check_unit(&mut self, unit: &str) -> Result<(), ValueError> {
        let earlier = self.unit.get_or_insert_with(|| unit.to_owned());
        if earlier.is_empty() && unit != "%" {
            unit.clone_into(earlier);
        }
        let fits = earlier == unit || (unit.is_empty() && earlier != "%");
        if fits { Ok(()) } else { Err(Ambiguity::Unit.into()) }
    }
}
