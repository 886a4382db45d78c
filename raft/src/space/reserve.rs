//! A ballast file: it reserves space that the node releases when another program fills the disk, as in CockroachDB.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::vfs::{Access, Vfs};

/// The file `reserve` of a data directory. It has no content, and needs no sync. All methods block.
#[derive(Clone, Debug)]
pub struct Reserve {
    vfs: Arc<dyn Vfs>,
    path: PathBuf,
    pub(super) bytes: u64,
}

impl Reserve {
    /// The reserve of `bytes` in `data_dir`, whether it exists or not.
    pub fn new(vfs: Arc<dyn Vfs>, data_dir: &Path, bytes: u64) -> Self {
        Self { vfs, path: data_dir.join("reserve"), bytes }
    }

    pub(super) fn hold(&self) -> io::Result<()> {
        let file = self.vfs.open(&self.path, Access::ReadWrite).or_else(|_| self.vfs.create(&self.path))?;
        file.preallocate(self.bytes)
    }

    /// Gives the space to the file system, if it is held.
    pub fn release(&self) {
        match self.vfs.unlink(&self.path) {
            Ok(()) => tracing::warn!("the disk is full: removed {} to go on", self.path.display()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => tracing::warn!(%error, "cannot remove {}", self.path.display()),
        }
    }
}
