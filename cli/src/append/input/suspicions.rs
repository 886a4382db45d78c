//! Notices cells and rows of a table that are valid, but probably not what their author means.
//!
//! These only cause warnings: a file is known by its events, so reading a cell differently would import it again.

use std::collections::BTreeMap;

use super::members::Members;
use crate::output::{counted, warn};

const TOTALS: [&str; 8] = ["total", "totals", "grand total", "subtotal", "sum", "summe", "gesamt", "totale"];

#[derive(Default)]
pub struct Suspicions {
    columns: BTreeMap<String, Values>,
    line: u64,
    is_totals_row: bool,
    /// Rows that begin with a word for a total. If many do, it is data.
    labelled_rows: u64,
    has_gaps: bool,
}

#[derive(Default)]
struct Values {
    numbers: u64,
    sum: f64,
    strings: u64,
    first_string: Option<(u64, String)>,
}

impl Suspicions {
    pub fn begin_row(&mut self, line: u64, cells: &[&str]) {
        let first = cells.iter().map(|cell| cell.trim()).find(|cell| !cell.is_empty()).unwrap_or_default();
        let is_labelled = TOTALS.iter().any(|word| first.trim_end_matches(':').eq_ignore_ascii_case(word));
        self.labelled_rows += u64::from(is_labelled);
        (self.line, self.is_totals_row) = (line, is_labelled && self.labelled_rows == 1);
        self.has_gaps = cells.iter().any(|cell| cell.trim().is_empty());
    }

    pub fn cell(&mut self, column: &str, cell: &str, json: &str) {
        let values = self.columns.entry(column.to_owned()).or_default();
        if let Ok(number) = json.parse::<f64>() {
            self.is_totals_row |=
                self.has_gaps && values.numbers >= 3 && (number / values.sum - 1.0).abs() < 1e-9;
            (values.numbers, values.sum) = (values.numbers + 1, values.sum + number);
            return;
        }
        values.strings += 1;
        if values.first_string.is_none() && Members::parse(cell.as_bytes()).is_some() {
            warn(format!(
                "column {column:?} has JSON, which is stored as a string: give --data-column {column:?} to query its fields"
            ));
        }
        values.first_string.get_or_insert_with(|| (self.line, format!("{cell:.40}")));
    }

    /// At the end of the input.
    pub fn warn(&self) {
        for (column, values) in self.columns.iter().filter(|(_, values)| values.numbers >= values.strings) {
            let Some((line, cell)) = &values.first_string else { continue };
            warn(format!(
                "column {column:?} has {} and {}, first {cell:?} in line {line}, which queries do not compare as a number",
                counted(values.numbers, "number"),
                counted(values.strings, "other value")
            ));
        }
        if self.is_totals_row {
            warn(format!("line {} looks like a totals row, but is read as an event", self.line));
        }
    }
}
