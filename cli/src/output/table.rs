//! Tables for people: aligned by the width of characters, and no wider than their terminal.
//!
//! `comfy-table` keeps widths in 16 bits, so it would cut or wrap a large event even in a pipe. `tabled` ends a cell
//! with U+FFFD where it cuts a wide character, which looks like damaged text.

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use super::{Output, Tone, printable};
use crate::exit::CliError;

const GAP: &str = "  ";

/// A column of up to this width is never cut: positions, dates and numbers fit.
const WHOLE_WIDTH: usize = 24;

/// A column that is cut keeps this width.
const CUT_WIDTH_MIN: usize = 8;

/// Rows under headings, each column as wide as its widest cell.
#[derive(Debug, Default)]
pub struct Table {
    numeric: Vec<bool>,
    /// The headings first.
    rows: Vec<Vec<String>>,
}

impl Table {
    /// A table without rows.
    pub fn new(headings: impl IntoIterator<Item = &'static str>) -> Self {
        let headings: Vec<_> = headings.into_iter().map(str::to_owned).collect();
        Self { numeric: vec![false; headings.len()], rows: vec![headings] }
    }

    /// Aligns these columns to the right.
    #[must_use]
    pub fn numeric(mut self, columns: impl IntoIterator<Item = usize>) -> Self {
        for column in columns {
            self.numeric[column] = true;
        }
        self
    }

    /// Adds a row with one cell per heading.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        let row: Vec<_> = cells.into_iter().map(|cell| printable(&cell)).collect();
        assert_eq!(row.len(), self.numeric.len(), "a row has one cell per heading");
        self.rows.push(row);
    }

    /// The lines, the headings first. The widest columns are cut until the lines fit into `width`.
    pub fn lines(&self, width: Option<usize>) -> Vec<String> {
        let widest = |column: usize| self.rows.iter().map(|row| row[column].width()).max().unwrap_or(0);
        let mut widths: Vec<usize> = (0..self.numeric.len()).map(widest).collect();
        if let Some(width) = width {
            let cut_to = |cap: usize| {
                widths.iter().map(move |&own| if own > WHOLE_WIDTH { own.min(cap) } else { own })
            };
            let fits =
                |cap: &usize| cut_to(*cap).map(|own| own + GAP.len()).sum::<usize>() <= width + GAP.len();
            widths = cut_to((CUT_WIDTH_MIN..=width).rev().find(fits).unwrap_or(CUT_WIDTH_MIN)).collect();
        }
        self.rows.iter().map(|row| self.laid_out(row, &widths)).collect()
    }

    fn laid_out(&self, row: &[String], widths: &[usize]) -> String {
        let cells = row.iter().enumerate().map(|(column, cell)| {
            let cell = cut(cell, widths[column]);
            // A width in a format string has at most 16 bits.
            let padding = " ".repeat(widths[column].saturating_sub(cell.width()));
            if self.numeric[column] { padding + &cell } else { cell + &padding }
        });
        cells.collect::<Vec<_>>().join(GAP).trim_end().to_owned()
    }

    /// Prints the table, headings strong.
    pub fn print(&self, output: &Output) -> Result<(), CliError> {
        for (index, line) in self.lines(output.width()).into_iter().enumerate() {
            if index == 0 { output.line_in(Tone::Strong, &line) } else { output.line(line) }?;
        }
        Ok(())
    }
}

fn cut(cell: &str, width: usize) -> String {
    if cell.width() <= width {
        return cell.to_owned();
    }
    let mut used = 0;
    let fits = |character: &char| {
        used += character.width().unwrap_or(0);
        used < width
    };
    cell.chars().take_while(fits).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_align_columns_and_leave_no_trailing_blanks() {
        let mut table = Table::new(["id", "role", "lag"]).numeric([2]);
        table.row(["1".to_owned(), "leader".to_owned(), "0".to_owned()]);
        table.row(["22".to_owned(), "東京".to_owned(), "1,234".to_owned()]);
        assert_eq!(table.lines(None), ["id  role      lag", "1   leader      0", "22  東京    1,234"]);
    }

    #[test]
    fn a_cell_may_be_as_wide_as_an_event_and_is_cut_on_a_terminal() {
        let mut table = Table::new(["position", "data"]);
        table.row(["1357000000000/42".to_owned(), "東".repeat(1 << 16)]);
        assert_eq!(table.lines(None)[1], format!("1357000000000/42  {}", "東".repeat(1 << 16)));
        assert_eq!(table.lines(Some(30))[1], "1357000000000/42  東東東東東…");
        assert_eq!(table.lines(Some(5))[1], "1357000000000/42  東東東…");
    }

    #[test]
    fn a_cell_sends_no_commands_to_the_terminal() {
        let mut table = Table::new(["type"]);
        table.row(["a\n\u{1b}[2Jb\u{202e}".to_owned()]);
        assert_eq!(table.lines(None)[1], "a\\n\\u{1b}[2Jb\\u{202e}");
    }
}
