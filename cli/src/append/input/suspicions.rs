//! Notices values and rows that are valid, but probably not what their author means.
//!
//! These only cause warnings: a file is known by its events, so reading a cell differently would import it again.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use tidemark_proto::v1::EventToSave;

use super::{
    Doubt, Purpose,
    amount::{Amount, is_currency_sign},
    cell::{self, is_digits},
    conversions::ValueArgs,
    line,
    members::{MEMBERS_MAX, Members, unquoted},
    times::NamedDate,
};
use crate::output::{counted, event_lines::is_json, note, warn};

const TOTALS: [&str; 8] = ["total", "totals", "grand total", "subtotal", "sum", "summe", "gesamt", "totale"];

/// Each JSON object can bring new names.
const NAMES_BYTES_MAX: usize = 1 << 18;
const WARNINGS_MAX: usize = 50;
const NAME_BYTES_MAX: usize = 1 << 10;

/// Each level of nesting is parsed once more.
const LEVELS_MAX: usize = 4;

/// Longer strings are not taken for numbers or dates.
const LOOKALIKE_BYTES_MAX: usize = 100;

pub struct Suspicions<'a> {
    args: &'a ValueArgs,
    is_wanted: bool,
    columns: BTreeMap<String, Values>,
    names_bytes: usize,
    line: u64,
    is_table: bool,
    is_totals_row: bool,
    /// Rows that begin with a word for a total. If many do, it is data.
    labelled_rows: u64,
    has_gaps: bool,
    has_quoted_rows: bool,
}

#[derive(Default)]
struct Values {
    numbers: u64,
    sum: f64,
    strings: u64,
    first_string: Option<String>,
    lookalikes: u64,
    /// A string of digits begins with a zero, so the others are codes too.
    has_codes: bool,
    first_lookalike: Option<(Lookalike, String)>,
}

/// What a string seems to be.
#[derive(Clone, Copy)]
enum Lookalike {
    Number,
    Date,
    /// A number with something that `--number` does not drop.
    Quantity,
}

impl<'a> Suspicions<'a> {
    pub fn new(args: &'a ValueArgs, purpose: Purpose) -> Self {
        Self {
            args,
            is_wanted: purpose == Purpose::Import,
            columns: BTreeMap::new(),
            names_bytes: 0,
            line: 0,
            is_table: false,
            is_totals_row: false,
            labelled_rows: 0,
            has_gaps: false,
            has_quoted_rows: false,
        }
    }

    pub fn begin_row(&mut self, line: u64, cells: &[&str]) {
        if !self.is_wanted {
            return;
        }
        let first = cells.iter().map(|cell| cell.trim()).find(|cell| !cell.is_empty()).unwrap_or_default();
        let is_labelled = TOTALS.iter().any(|word| first.trim_end_matches(':').eq_ignore_ascii_case(word));
        self.labelled_rows += u64::from(is_labelled);
        (self.line, self.is_totals_row) = (line, is_labelled && self.labelled_rows == 1);
        self.has_gaps = cells.iter().any(|cell| cell.trim().is_empty());
        self.is_table = true;
    }

    pub fn quoted_rows(&mut self, line: u64, last_line: u64) {
        if self.is_wanted && !std::mem::replace(&mut self.has_quoted_rows, true) {
            warn(format!("line {line} begins one event, although {}", Doubt::QuotedRows(last_line)));
        }
    }

    /// Inspects the fields of the event's data.
    pub fn data(&mut self, line: u64, event: &EventToSave) {
        self.line = line;
        if self.is_wanted && is_json(&event.content_type) {
            self.object("", &event.data, 1);
        }
    }

    fn object(&mut self, prefix: &str, json: &[u8], level: usize) {
        for (name, json) in Members::parse(json).unwrap_or_default().0 {
            let path = format!("{prefix}{name}");
            if path.len() <= NAME_BYTES_MAX && !self.args.decides(&path) {
                self.member(&path, json, level);
            }
        }
    }

    fn member(&mut self, path: &str, json: &str, level: usize) {
        match json.as_bytes() {
            [b'{', ..] if level < LEVELS_MAX => self.object(&format!("{path}."), json.as_bytes(), level + 1),
            [b'[', ..] if level < LEVELS_MAX => {
                let list: Vec<&RawValue> = line::list(json, MEMBERS_MAX).unwrap_or_default();
                list.iter().for_each(|element| self.member(path, element.get(), level + 1));
            }
            [b'{' | b'[', ..] | b"null" => {}
            _ => self.value(path, json),
        }
    }

    fn value(&mut self, column: &str, json: &str) {
        if !self.columns.contains_key(column) && self.names_bytes + column.len() <= NAMES_BYTES_MAX {
            self.names_bytes += column.len();
            self.columns.insert(column.to_owned(), Values::default());
        }
        let Some(values) = self.columns.get_mut(column) else { return };
        if let Ok(number) = json.parse::<f64>() {
            self.is_totals_row |=
                self.has_gaps && values.numbers >= 3 && (number / values.sum - 1.0).abs() < 1e-9;
            (values.numbers, values.sum) = (values.numbers + 1, values.sum + number);
            return;
        }
        let text = || unquoted(json).unwrap_or_default();
        if self.is_table && values.strings == 0 && Members::parse(text().as_bytes()).is_some() {
            warn(format!(
                "column {column:?} has JSON, which is stored as a string: give --data-column {column:?} to query its fields"
            ));
        }
        let example = || format!("{json:.42} in line {}", self.line);
        values.strings += 1;
        values.first_string.get_or_insert_with(example);
        values.has_codes |= json.starts_with("\"0") && json.len() > 3 && is_digits(json.trim_matches('"'));
        if json.len() <= LOOKALIKE_BYTES_MAX
            && json.bytes().any(|byte| byte.is_ascii_digit())
            && let Some(kind) = Lookalike::of(text().trim())
        {
            values.lookalikes += 1;
            values.first_lookalike.get_or_insert_with(|| (kind, example()));
        }
    }

    /// At the end of the input.
    pub fn warn(&self) {
        let noun = if self.is_table { "column" } else { "field" };
        let warning = |(name, values): (&String, &Values)| {
            Some(format!(
                "{noun} {name:?} has {}",
                values.finding(name).filter(|_| !self.args.is_mixed(name))?
            ))
        };
        let warnings: Vec<_> = self.columns.iter().filter_map(warning).collect();
        warnings.iter().take(WARNINGS_MAX).for_each(warn);
        if warnings.len() > WARNINGS_MAX {
            warn(format!("and {} more like these", warnings.len() - WARNINGS_MAX));
        }
        if !warnings.is_empty() {
            note("converted values make other events, so choose the flags before the import, with --dry-run");
        }
        if self.is_totals_row {
            warn(format!("line {} looks like a totals row, but is read as an event", self.line));
        }
    }
}

impl Values {
    fn finding(&self, name: &str) -> Option<String> {
        // In free text, a few are chance.
        if let Some((kind, example)) =
            self.first_lookalike.as_ref().filter(|_| self.lookalikes * 10 >= self.strings && !self.has_codes)
        {
            let (what, advice) = match kind {
                Lookalike::Number => ("number", format!("convert with --number {name:?}")),
                Lookalike::Date => ("date", format!("convert with --iso-date {name:?}")),
                Lookalike::Quantity => ("number", "remove the unit".to_owned()),
            };
            return Some(format!(
                "{} that queries do not compare as a {what}, first {example}: {advice}, or keep with --text {name:?}",
                counted(self.lookalikes, "string")
            ));
        }
        let example = self.first_string.as_ref()?;
        (self.numbers >= self.strings).then(|| {
            format!(
                "{} and {}, first {example}, which queries do not compare as a number",
                counted(self.numbers, "number"),
                counted(self.strings, "other value"),
            )
        })
    }
}

/// The flag that would convert this string of a column, if that is advisable.
pub fn conversion_flag(text: &str) -> Option<&'static str> {
    match Lookalike::of(text)? {
        Lookalike::Number => Some("--number"),
        Lookalike::Date => Some("--iso-date"),
        Lookalike::Quantity => None,
    }
}

impl Lookalike {
    fn of(text: &str) -> Option<Self> {
        // Digits alone are as likely an id.
        let is_code = is_digits(text);
        let is_phone = text.strip_prefix('+').is_some_and(|digits| digits.len() >= 8 && is_digits(digits));
        let is_iso_date = text
            .split_once('-')
            .is_some_and(|(year, rest)| year.len() == 4 && is_digits(year) && rest.starts_with(['0', '1']));
        let is_number = |text| Amount::parse(text).is_some_and(|amount| amount.json(None, None) != Ok(None));
        let has_unit = |(number, unit): (_, &str)| {
            unit.len() <= 4 && !unit.contains(char::is_numeric) && is_number(number)
        };
        if is_code || is_phone || is_iso_date {
            None
        } else if is_number(text) {
            Some(Self::Number)
        } else if NamedDate::parse(text).is_some() || cell::date(text, None) != Ok(None) {
            Some(Self::Date)
        } else {
            let is_money = text.contains(is_currency_sign) && text.matches(char::is_alphabetic).count() <= 3;
            (is_money || text.rsplit_once(char::is_whitespace).is_some_and(has_unit))
                .then_some(Self::Quantity)
        }
    }
}
