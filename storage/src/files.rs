//! What an engine can do if it keeps its rows in files that never change: share them, and rewrite only some of them.

use std::path::Path;

use crate::error::Result;

/// The files of one open database. The functions block on disk.
pub trait Files: Send + Sync {
    /// Makes a closed database in the absent `dir`, durably and without copying rows. It has everything that was committed before the
    /// call, and perhaps the next commits. Its files all lie directly in `dir`, and a copy of them can be opened too.
    fn checkpoint(&self, dir: &Path) -> Result<()>;

    /// Begins to take everything out of the files that was removed or overwritten before the call. Old keys may stay in the engine's
    /// own records, but a database that is opened from a later checkpoint has none.
    fn rewrite(&self) -> Box<dyn Rewrite>;
}

/// Rewrites files beside commits and reads. It keeps its database open.
pub trait Rewrite: Send {
    /// Takes the next step, which may take seconds.
    fn step(&mut self) -> Result<RewriteStep>;
}

/// What a step of a [`Rewrite`] has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RewriteStep {
    /// Nothing, because a view still shows the old rows.
    WaitsForViews,
    /// Nothing, because the engine still writes files that may have them.
    WaitsForEngine,
    /// Nothing, because the step needs this many free bytes.
    WaitsForRoom(u64),
    /// It has rewritten a file.
    Rewrote {
        /// The size of that file.
        bytes: u64,
        /// The size of the other files that may have old rows.
        left_bytes: u64,
    },
    /// The engine cannot show that its files are clean, so the caller must copy the rows.
    Unclear,
    /// No file has the old rows.
    Done,
}
