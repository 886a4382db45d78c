//! Says once for each column that its times are stored in another spelling. A query in the file's own spelling finds none of them.

use std::collections::{BTreeMap, BTreeSet};

use super::Input;

/// Further columns are not named.
const COLUMNS_MAX: usize = 20;

#[derive(Default)]
pub struct Spellings {
    /// The columns that were named so far.
    told: BTreeSet<String>,
    /// The latest cell of CSV for each field that a flag converts to a time.
    cells: BTreeMap<String, String>,
}

impl Spellings {
    /// Whether a time of `column` would still be reported.
    pub fn is_untold(&self, column: &str) -> bool {
        self.told.len() < COLUMNS_MAX && !self.told.contains(column)
    }

    /// Remembers how a cell of CSV is `written`. Its date is respelt once before a flag converts `field`.
    pub fn remember_cell(&mut self, field: &str, written: &str) {
        if self.is_untold(field) {
            self.cells.insert(field.to_owned(), written.to_owned());
        }
    }

    /// As [`note`](Self::note), for a `value` that a flag has converted. Quotes the cell of CSV instead, if there was one.
    pub fn note_converted(&mut self, input: &Input, field: &str, value: &str, stored: &str) {
        let cell = self.cells.remove(field);
        self.note(input, field, cell.as_deref().unwrap_or(value), stored);
    }

    /// Reports the first time of `column` that is not `stored` as it is `written`.
    pub fn note(&mut self, input: &Input, column: &str, written: &str, stored: &str) {
        if written != stored && self.is_untold(column) {
            self.told.insert(column.to_owned());
            input.warn(format!(
                "{column:.100}: {written:.60} is stored as {stored:.60}; queries must use that spelling"
            ));
        }
    }
}
