//! The first failure of an open database, which is final.
//!
//! After a failed sync Linux counts the pages as written, so the next sync succeeds and proves nothing.

use std::{
    path::{Path, PathBuf},
    sync::OnceLock,
};

use parking_lot::Mutex;

use crate::{
    contract::FailureListener,
    error::{Error, Result},
};

/// Remembers the first failure, and repeats it to every later writer.
pub(crate) struct Failure {
    dir: PathBuf,
    first: OnceLock<Error>,
    listeners: Mutex<Vec<FailureListener>>,
}

impl Failure {
    pub(crate) fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), first: OnceLock::new(), listeners: Mutex::default() }
    }

    pub(crate) fn check(&self) -> Result<()> {
        self.first.get().map_or(Ok(()), |first| Err(self.copy(first)))
    }

    /// Runs `work` unless the database has failed. An error of it is final.
    pub(crate) fn guard<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        self.check()?;
        work().inspect_err(|error| self.record(error))
    }

    pub(crate) fn record(&self, error: &Error) {
        let first = self.first.get_or_init(|| self.copy(error));
        self.listeners.lock().drain(..).for_each(|listener| listener(first));
    }

    pub(crate) fn listen(&self, listener: FailureListener) {
        let mut listeners = self.listeners.lock();
        match self.first.get() {
            Some(first) => listener(first),
            None => listeners.push(listener),
        }
    }

    /// For a database that closes: work that is cancelled is no failure.
    #[cfg(feature = "rocksdb")]
    pub(crate) fn forget_listeners(&self) {
        self.listeners.lock().clear();
    }

    fn copy(&self, error: &Error) -> Error {
        match error {
            Error::Io { action, path, source } => {
                Error::Io { action, path: path.clone(), source: source.to_string().into() }
            }
            Error::NoSpace { action, path, shortage, source } => Error::NoSpace {
                action,
                path: path.clone(),
                shortage: *shortage,
                source: source.to_string().into(),
            },
            Error::Corruption { damage, path, source } => Error::Corruption {
                damage: damage.clone(),
                path: path.clone(),
                source: source.as_ref().map(|source| source.to_string().into()),
            },
            Error::Unsupported { .. } | Error::Usage(_) => {
                Error::Io { action: "write to", path: self.dir.clone(), source: error.to_string().into() }
            }
        }
    }
}
