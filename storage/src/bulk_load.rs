//! The checks that every engine's bulk load makes.

use std::path::{Path, PathBuf};

use bytes::Bytes;

use crate::{
    contract::{Direction, KeyRange, Snapshot},
    error::{Result, Usage},
    tables,
};

/// Checks that loaded rows ascend and have a format that this build can open.
pub(crate) struct LoadChecks {
    dir: PathBuf,
    last: Option<Bytes>,
    rows: u64,
}

impl LoadChecks {
    /// Fails unless `now`, a view of the database in `dir`, holds only the format row.
    pub(crate) fn begin(dir: &Path, now: &dyn Snapshot) -> Result<Self> {
        let format_key = tables::format_key();
        for row in now.rows(&KeyRange::ALL, Direction::Ascending)?.take(2) {
            if row?.0 != format_key {
                return Err(Usage::LoadIntoRows(dir.to_path_buf()).into());
            }
        }
        Ok(Self { dir: dir.to_path_buf(), last: None, rows: 0 })
    }

    /// Fails unless the row may follow those before it.
    pub(crate) fn check(&mut self, key: &Bytes, value: &[u8]) -> Result<()> {
        if self.last.as_ref().is_some_and(|last| last >= key) {
            return Err(Usage::LoadUnsorted { path: self.dir.clone(), index: self.rows }.into());
        }
        if *key == tables::format_key() {
            tables::check_format(&self.dir, Some(value))?;
        }
        self.rows += 1;
        self.last = Some(key.clone());
        Ok(())
    }
}
