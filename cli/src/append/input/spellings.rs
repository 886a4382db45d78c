//! Says once for each column that its times are stored in another spelling. A query in the file's own spelling finds none of them.

use std::collections::BTreeSet;

use super::Input;

/// Further columns are not named.
const COLUMNS_MAX: usize = 20;

/// The columns that were named so far.
#[derive(Default)]
pub struct Spellings(BTreeSet<String>);

impl Spellings {
    /// Whether a time of `column` would still be reported.
    pub fn is_untold(&self, column: &str) -> bool {
        self.0.len() < COLUMNS_MAX && !self.0.contains(column)
    }

    /// Reports the first time of `column` that is not `stored` as it is `written`.
    pub fn note(&mut self, input: &Input, column: &str, written: &str, stored: &str) {
        if written != stored && self.is_untold(column) {
            self.0.insert(column.to_owned());
            input.warn(format!(
                "{column:.100}: {written:.60} is stored as {stored:.60}; queries must use that spelling"
            ));
        }
    }
}
