//! Finds the values that contradict their column, and the rows that are valid CSV but would become wrong events (ADR 061).
//!
//! **Invariant**: a doubt stops an import, and changes no event. So the marks of earlier imports still match.

use std::{collections::BTreeMap, fmt, mem::discriminant};

use super::{LineError, conversions::ValueArgs, suspicions::conversion_flag};
use crate::exit::CliError;

/// How a value was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    Number,
    Boolean,
    Date,
    /// It is stored as it is written, so it is text as well.
    IsoDate,
    Text,
    Point,
    Comma,
    DayFirst,
    MonthFirst,
}

impl Reading {
    /// The flag that chooses between this reading and its opposite; nothing for a kind of value.
    fn flag(self) -> Option<&'static str> {
        match self {
            Self::Point | Self::Comma => Some("--decimal"),
            Self::DayFirst | Self::MonthFirst => Some("--dates"),
            Self::Number | Self::Boolean | Self::Date | Self::IsoDate | Self::Text => None,
        }
    }

    fn contradicts(self, other: Self) -> bool {
        let fits = |one, other| matches!((one, other), (Self::IsoDate, Self::Date | Self::Text));
        self != other && self.flag() == other.flag() && !fits(self, other) && !fits(other, self)
    }
}

impl fmt::Display for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Number => "a number",
            Self::Boolean => "a boolean",
            Self::Date | Self::IsoDate => "a date",
            Self::Text => "text",
            Self::Point => "a number with a decimal point",
            Self::Comma => "a number with a decimal comma",
            Self::DayFirst => "a date with the day first",
            Self::MonthFirst => "a date with the month first",
        })
    }
}

/// A value of a row, and one thing about its reading.
#[derive(Clone, Copy, Debug)]
pub struct Cell<'a> {
    pub column: &'a str,
    pub text: &'a str,
    pub reading: Reading,
    /// The field of data that it becomes, if a flag will convert that. The flag then decides how the value is read.
    pub converted_field: Option<&'a str>,
}

/// The first value of a column with some reading.
#[derive(Clone, Debug)]
pub struct Example {
    line: u64,
    text: String,
    reading: Reading,
}

#[derive(Clone, Debug, thiserror::Error)]
pub enum Doubt {
    #[error(
        "column {column:?}: {:?} is read as {}, but {:?} in line {} as {}: {advice}",
        found.text, found.reading, earlier.text, earlier.line, earlier.reading
    )]
    Contradiction { column: String, found: Example, earlier: Example, advice: String },
    #[error(
        "a quoted cell has text after its closing quote in line {0}: double the quotes inside it, or give --quoting none if the \
         file does not quote its cells"
    )]
    StrayQuote(u64),
    #[error(
        "a quoted cell goes on to line {0}, and each of its lines looks like a row: give --quoting none if the file does not quote \
         its cells, otherwise --quoting double"
    )]
    QuotedRows(u64),
    #[error(
        "column {column:?} would label the JSON of the other columns as {label:?}, which hides it from queries: call the column \
         \"data.{column}\""
    )]
    Label { column: String, label: String },
    #[error(
        "this table is from `tidemark read --format csv`, which leaves parts of events out: copy them as lines of JSON instead. To \
         import it anyway, give --data-column data, or --text sort_key"
    )]
    OwnTable,
}

/// The first doubt of each column and of each other cause, with its line.
#[derive(Debug, Default, thiserror::Error)]
pub struct Doubts(pub Vec<(u64, Doubt)>);

impl Doubts {
    /// The doubts that have stopped an import with `error`.
    pub fn of(error: &CliError) -> Option<&Self> {
        let CliError::Line { reason, .. } = error else { return None };
        let LineError::Doubtful(doubts) = reason.downcast_ref()? else { return None };
        Some(doubts)
    }

    /// Says whether it is a new one.
    pub fn add(&mut self, line: u64, doubt: Doubt) -> bool {
        // `Readings` reports each column only once.
        let is_new = matches!(doubt, Doubt::Contradiction { .. })
            || self.0.iter().all(|(_, known)| discriminant(known) != discriminant(&doubt));
        self.0.extend(is_new.then_some((line, doubt)));
        is_new
    }
}

impl fmt::Display for Doubts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const NAMED_MAX: usize = 20;
        let Some(((_, first), others)) = self.0.split_first() else { return Ok(()) };
        write!(f, "{first}")?;
        let columns = others.iter().filter_map(|(line, doubt)| match doubt {
            Doubt::Contradiction { column, .. } => Some(format!("{column:?} in line {line}")),
            _ => None,
        });
        let columns = Vec::from_iter(columns.take(NAMED_MAX));
        if columns.is_empty() {
            Ok(())
        } else {
            write!(f, "; other columns with two readings: {}", columns.join(", "))
        }
    }
}

/// The readings of each column so far.
pub struct Readings<'a> {
    args: &'a ValueArgs,
    /// Nothing for a column that may have any.
    columns: BTreeMap<String, Option<Vec<Example>>>,
    /// What the current row would add.
    pending: Vec<(String, Example)>,
    first_line: Option<u64>,
}

impl<'a> Readings<'a> {
    pub fn new(args: &'a ValueArgs) -> Self {
        Self { args, columns: BTreeMap::new(), pending: Vec::new(), first_line: None }
    }

    pub fn note(&mut self, Cell { column, text, reading, .. }: Cell<'_>) {
        let is_known = |examples: &Vec<Example>| examples.iter().any(|example| example.reading == reading);
        // A list has many values of one column in a row.
        let is_pending =
            || self.pending.iter().rev().take(4).any(|(name, it)| name == column && it.reading == reading);
        if !self.columns.get(column).is_some_and(|known| known.as_ref().is_none_or(is_known)) && !is_pending()
        {
            self.pending.push((column.to_owned(), Example { line: 0, text: format!("{text:.60}"), reading }));
        }
    }

    /// An invalid row says nothing about its columns.
    pub fn end_row(&mut self, line: u64, is_valid: bool) -> Vec<Doubt> {
        let (pending, mut doubts) = (std::mem::take(&mut self.pending), Vec::new());
        if !is_valid {
            return doubts;
        }
        let first_line = *self.first_line.get_or_insert(line);
        for (column, found) in pending {
            let known = self
                .columns
                .entry(column.clone())
                .or_insert_with(|| (!self.args.is_mixed(&column)).then(Vec::new));
            let (Some(examples), found) = (&mut *known, Example { line, ..found }) else { continue };
            match examples.iter().find(|example| example.reading.contradicts(found.reading)).cloned() {
                None => examples.push(found),
                Some(earlier) => {
                    *known = None;
                    let advice = advice(&column, &found, &earlier, first_line);
                    doubts.push(Doubt::Contradiction { column, found, earlier, advice });
                }
            }
        }
        doubts
    }
}

fn advice(column: &str, found: &Example, earlier: &Example, first_line: u64) -> String {
    let mixed = format!("read each value by itself with --mixed {column:?}");
    if let Some(flag) = found.reading.flag() {
        return format!("correct one of them, check {flag}, or {mixed}");
    }
    let text = [found, earlier].into_iter().find(|example| example.reading == Reading::Text);
    let flag = text.and_then(|example| conversion_flag(&example.text));
    let convert = flag.map(|flag| format!("convert the column with {flag} {column:?}, ")).unwrap_or_default();
    let may_be_title =
        earlier.reading == Reading::Text && earlier.line == first_line && found.line == first_line + 1;
    let title = if may_be_title {
        format!("; if line {first_line} is the header below a title, give --header-line {first_line}")
    } else {
        String::new()
    };
    format!("correct one of them, {convert}keep the column as text with --text {column:?}, or {mixed}{title}")
}
