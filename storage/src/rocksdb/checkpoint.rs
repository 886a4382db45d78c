//! Checkpoints: a second database whose table files are hard links.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use rocksdb::checkpoint::Checkpoint;

use super::{MARKER, database::Shared, fault, rewrite::RocksDbRewrite};
use crate::{
    directory,
    error::{Error, Result},
    files::{Files, Rewrite},
};

/// RocksDB removes files with this ending when it opens a database.
const PROBE: &str = "000001.dbtmp";

/// Where RocksDB builds the checkpoint `dir`. A crash leaves links there.
pub(super) fn staged(dir: &Path) -> PathBuf {
    dir.with_added_extension("tmp")
}

/// Without hard links, a checkpoint would fail or copy every file.
pub(super) fn can_link(dir: &Path) -> bool {
    fs::hard_link(dir.join(MARKER), dir.join(PROBE)).and_then(|()| fs::remove_file(dir.join(PROBE))).is_ok()
}

pub(super) struct TableFiles(pub(super) Arc<Shared>);

impl Files for TableFiles {
    fn checkpoint(&self, dir: &Path) -> Result<()> {
        let parent = dir.parent().unwrap_or(Path::new("."));
        crate::create_private_directory(parent).map_err(|error| Error::io("create", parent, error))?;
        // The checkpoint would flush, too, but a failure there would not be final.
        self.0.flush()?;
        let made = Checkpoint::new(self.0.db()).and_then(|checkpoint| checkpoint.create_checkpoint(dir));
        made.map_err(|error| fault("make a checkpoint in", dir, error))?;
        fs::set_permissions(dir, fs::Permissions::from_mode(0o700))
            .map_err(|error| Error::io("restrict", dir, error))?;
        directory::sync(parent)
    }

    fn rewrite(&self) -> Box<dyn Rewrite> {
        Box::new(RocksDbRewrite::begin(Arc::clone(&self.0)))
    }
}
