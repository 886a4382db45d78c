//! A view of a closed database that leaves its files as they are.

use std::{
    fs,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use parking_lot::ReentrantMutex;
use rusqlite::Connection;

use crate::{
    contract::{Direction, KeyRange, Rows, Snapshot, Visit},
    directory::DirectoryLock,
    error::Result,
    tables,
};

use super::{FILE, connection, snapshot::pages, wal};

/// One read transaction on a database without a writer.
pub(super) struct Inspection {
    connection: ReentrantMutex<Connection>,
    file: PathBuf,
    _lock: DirectoryLock,
}

impl Inspection {
    pub(super) fn open(dir: &Path, cache_bytes: usize, lock: DirectoryLock) -> Result<Self> {
        let file = dir.join(FILE);
        // After a crash the newest commits are in the WAL. A connection that cannot write reads them there and leaves them
        // there; SQLite makes its index of the WAL anew, which is no data.
        let has_wal = fs::metadata(wal::path(&file)).is_ok_and(|wal| wal.len() > 0);
        let open = if has_wal { connection::reader } else { connection::immutable };
        let connection = open(&file, cache_bytes)?;
        let format = connection::get(&connection, &file, &tables::format_key())?;
        tables::check_format(dir, format.as_deref())?;
        connection::pin(&connection, &file)?;
        Ok(Self { connection: ReentrantMutex::new(connection), file, _lock: lock })
    }
}

impl Snapshot for Inspection {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        connection::get(&self.connection.lock(), &self.file, key)
    }

    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        connection::scan(&self.connection.lock(), &self.file, range, direction, visit)
    }

    fn rows<'a>(&'a self, range: &KeyRange, direction: Direction) -> Result<Rows<'a>> {
        pages(self, range, direction)
    }

    fn check_structure(&self) -> Result<()> {
        connection::check_integrity(&self.connection.lock(), &self.file)
    }
}
