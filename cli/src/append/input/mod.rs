//! Reads events from lines of JSON, from JSON lists and from CSV, in order and with bounded memory.

mod amount;
mod causes;
mod cell;
mod conversions;
#[cfg(test)]
mod copies;
mod counted;
mod csv;
mod doubts;
mod foreign;
mod json;
pub mod line;
mod list_start;
mod mapping;
mod members;
mod row_bounds;
mod source;
mod spellings;
mod suspicions;
#[cfg(test)]
mod tests;
mod times;

use std::io;

use encoding_rs::Encoding;
use tidemark_proto::v1::EventToSave;

pub use self::{
    conversions::{Conversions, ValueArgs},
    csv::{CsvArgs, CsvError},
    doubts::{Doubt, Doubts},
    json::{Prefix, prefix},
    line::LineError,
    list_start::list_start,
    mapping::Mapping,
    source::Source,
};
use crate::{exit::CliError, output};

/// Longer lines cannot be events of any sensible configuration; a bound keeps a file that holds no events from filling
/// the memory.
const MAX_LINE_BYTES: usize = 64 << 20;

/// Editors on Windows start UTF-8 files with these bytes.
pub const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// An input, and how to read it.
#[derive(Clone, Debug)]
pub struct Input {
    /// Where it comes from.
    pub source: Source,
    /// Its encoding, unless it is UTF-16.
    pub encoding: &'static Encoding,
    /// Absent: it is JSON.
    pub csv: Option<CsvArgs>,
    /// Where its rows or objects have the parts of an event.
    pub mapping: Mapping,
    /// How its values are read and converted.
    pub values: ValueArgs,
    /// Why it is read.
    pub purpose: Purpose,
    /// An earlier import has stored the events up to this line, so doubts about them stop nothing.
    pub imported_lines: u64,
}

/// A file is read more than once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// To find all that would stop its import. The events get no digests.
    Check,
    /// To ask the cluster about its events.
    Lookup,
    /// To write or show its events. Only this prints warnings.
    Import,
}

/// One event of the input, or what stands in its place.
#[derive(Debug)]
pub struct Record<'a> {
    /// The line in which it begins, from 1.
    pub line: u64,
    /// An error here leaves the following records readable.
    pub event: Result<EventToSave, LineError>,
    /// The input up to and including this record, if that has a line of its own.
    pub prefix: Option<Prefix>,
    /// How the cells of a row were read.
    pub cells: &'a [doubts::Cell<'a>],
    /// About a whole row.
    pub doubt: Option<Doubt>,
}

/// Takes the next record, and says whether it wants more.
pub type Take<'a> = &'a mut dyn FnMut(Record<'_>) -> bool;

/// The input cannot be read beyond this line.
#[derive(Debug)]
struct Unreadable {
    line: u64,
    reason: LineError,
}

impl Input {
    /// JSON in UTF-8 or UTF-16.
    pub fn json(source: Source) -> Self {
        Self {
            source,
            encoding: encoding_rs::UTF_8,
            csv: None,
            mapping: Mapping::default(),
            values: ValueArgs::default(),
            purpose: Purpose::Import,
            imported_lines: 0,
        }
    }

    /// The same input, read for another purpose.
    #[must_use]
    pub fn to(&self, purpose: Purpose) -> Self {
        Self { purpose, ..self.clone() }
    }

    /// Prints a warning, unless the input is read again later.
    pub fn warn(&self, text: impl AsRef<str>) {
        if self.purpose == Purpose::Import {
            output::warn(text);
        }
    }

    /// Hands the records to `take`, before any [`Conversions`]. Blocks on the input.
    ///
    /// # Errors
    /// The input cannot be opened, or is damaged so that its remaining events cannot be told apart.
    pub fn read(&self, take: Take<'_>) -> Result<(), CliError> {
        let text = self.source.open_text(self.encoding)?;
        let read = match &self.csv {
            Some(options) => csv::read(text, self, options, take),
            None => json::read(text, self, take),
        };
        read.map_err(|unreadable| unreadable.of(&self.source))
    }
}

impl Unreadable {
    fn io(line: u64, error: io::Error) -> Self {
        let reason = match error.kind() {
            io::ErrorKind::UnexpectedEof => LineError::Cut,
            io::ErrorKind::FileTooLarge => LineError::TooLong(MAX_LINE_BYTES),
            _ => error.downcast().map_or_else(LineError::Io, LineError::Csv),
        };
        Self { line, reason }
    }

    fn of(self, source: &Source) -> CliError {
        CliError::Line { place: format!("{}:{}", source.label(), self.line), reason: self.reason.into() }
    }
}
