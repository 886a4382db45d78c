//! The WAL as a file. SQLite holds no lock on it, so opening and closing it here is harmless.

use std::{
    fs::File,
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use crate::error::{Error, Result};

const PIECE_BYTES: usize = 1 << 20;

/// The WAL of the database `file`.
pub(super) fn path(file: &Path) -> PathBuf {
    file.with_extension("sqlite3-wal")
}

pub(super) fn sync(file: &Path) -> Result<()> {
    with_wal(file, "sync", File::sync_data)
}

/// Writes a WAL that an earlier process left again. If a sync of that process failed, the operating system still shows pages that
/// the disk lacks, and no sync would write them.
pub(super) fn rewrite(file: &Path) -> Result<()> {
    with_wal(file, "recover", |wal| {
        let length = wal.metadata()?.len();
        let mut buffer = vec![0; PIECE_BYTES];
        for offset in (0..length).step_by(PIECE_BYTES) {
            let piece = &mut buffer[..(length - offset).min(PIECE_BYTES as u64) as usize];
            wal.read_exact_at(piece, offset)?;
            wal.write_all_at(piece, offset)?;
        }
        wal.sync_data()
    })
}

fn with_wal(file: &Path, action: &'static str, work: impl FnOnce(&File) -> io::Result<()>) -> Result<()> {
    let path = path(file);
    match File::options().read(true).write(true).open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        opened => opened.and_then(|wal| work(&wal)).map_err(|error| Error::io(action, &path, error)),
    }
}
