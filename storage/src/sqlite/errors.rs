//! Converts SQLite's errors into this crate's.
//!
//! The binding does not pass on the operating system's error. It is still in `errno` when SQLite returns, so these functions
//! must see an error before the thread makes another system call.

use std::{io, path::Path};

use rusqlite::{ErrorCode, ffi};
use rustix::io::Errno;

use crate::error::{Damage, Error, Source};

/// Maximum number of retries of an operation that signals interrupt.
const REPEATS_MAX: usize = 16;

pub(super) fn fault(action: &'static str, path: &Path, error: rusqlite::Error) -> Error {
    let system = io::Error::last_os_error();
    let is_short_read = error.sqlite_extended_error_code() == Some(ffi::SQLITE_IOERR_SHORT_READ);
    match error.sqlite_error_code() {
        Some(ErrorCode::DiskFull) => Error::no_space(action, path, error),
        Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => damage(path, error.into()),
        Some(ErrorCode::SystemIoFailure | ErrorCode::CannotOpen)
            if !is_short_read && system.raw_os_error() != Some(0) =>
        {
            Error::io(action, path, system)
        }
        // SQLite opens a file for reading if it cannot open it for writing.
        Some(ErrorCode::ReadOnly) => {
            Error::io(action, path, io::Error::other("one of its files could not be opened for writing"))
        }
        _ => Error::Io { action, path: path.to_path_buf(), source: error.into() },
    }
}

/// SQLite also calls a database corrupt if the disk fails a read (`unixRead`), although the file may be whole.
pub(super) fn damage(path: &Path, complaint: Source) -> Error {
    let system = io::Error::last_os_error();
    if matches!(Errno::from_io_error(&system), Some(Errno::IO | Errno::NXIO)) {
        return Error::io("read", path, system);
    }
    Error::Corruption {
        damage: Damage::Structure("SQLite"),
        path: path.to_path_buf(),
        source: Some(complaint),
    }
}

/// Repeats `operation` if a signal interrupted its sync, which loses no page. SQLite repeats other calls itself.
pub(super) fn uninterrupted<T>(mut operation: impl FnMut() -> rusqlite::Result<T>) -> rusqlite::Result<T> {
    for _ in 0..REPEATS_MAX {
        match operation() {
            Err(error) if is_interrupted(&error) => {}
            result => return result,
        }
    }
    operation()
}

pub(super) fn is_interrupted(error: &rusqlite::Error) -> bool {
    error.sqlite_extended_error_code() == Some(ffi::SQLITE_IOERR_FSYNC)
        && io::Error::last_os_error().kind() == io::ErrorKind::Interrupted
}
