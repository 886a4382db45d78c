//! RocksDB: the production default.
//!
//! Its own WAL is always off, because the Raft log is the WAL. So what survives a crash is what was flushed into SST files:
//! a prefix of the commits, each batch whole or not at all. For that, both column families are flushed as one.

mod caches;
mod checkpoint;
mod compression;
mod database;
mod families;
mod levels;
mod load;
mod maintenance;
mod manifest;
mod migration;
mod overlap;
mod pace;
mod reclaim;
mod rewrite;
mod snapshot;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use rocksdb::Env;

use crate::{
    contract::{Db, Engine, Snapshot},
    directory::{self, DirectoryLock},
    engines::{EngineOptions, FileOptions, Mode},
    error::{Damage, Error, Result, Usage},
};

use database::{RocksDb, Shared};
use families::Tuning;

/// The engine's name.
pub const NAME: &str = "rocksdb";

/// RocksDB writes this file last when it creates a database.
const MARKER: &str = "CURRENT";

/// Opens RocksDB databases, which share their caches.
pub struct RocksDbEngine {
    tuning: Tuning,
    memory: Option<Memory>,
}

/// Databases in memory, which live as long as the engine.
struct Memory {
    /// Never dropped before the databases: each one holds it through its options.
    _env: Env,
    databases: Mutex<BTreeMap<PathBuf, Weak<Shared>>>,
}

impl RocksDbEngine {
    /// An engine with `options`. In memory mode a database lives until the engine and the database are dropped.
    pub fn new(options: &EngineOptions) -> Result<Self> {
        let mut tuning = Tuning::new(options);
        let memory = match options.mode {
            Mode::Disk => None,
            Mode::Memory => {
                let path = Path::new("memory");
                let env = Env::mem_env().map_err(|error| fault("create an environment in", path, error))?;
                tuning.set_env(&env);
                Some(Memory { _env: env, databases: Mutex::default() })
            }
        };
        Ok(Self { tuning, memory })
    }

    pub(crate) fn with_files(mut self, files: FileOptions) -> Self {
        self.tuning.set_files(files);
        self
    }
}

impl std::fmt::Debug for RocksDbEngine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RocksDbEngine").field("memory", &self.memory.is_some()).finish_non_exhaustive()
    }
}

impl Engine for RocksDbEngine {
    fn name(&self) -> &'static str {
        NAME
    }

    fn create(&self, dir: &Path) -> Result<Arc<dyn Db>> {
        let Some(memory) = &self.memory else {
            let lock = DirectoryLock::create(dir)?;
            let db = RocksDb::create(dir, &self.tuning.creating(), Some(lock))?;
            directory::sync(dir)?;
            return Ok(Arc::new(db));
        };
        let mut databases = memory.databases.lock();
        if databases.contains_key(dir) {
            return Err(Usage::NotEmpty(dir.to_path_buf()).into());
        }
        let db = RocksDb::create(dir, &self.tuning.creating(), None)?;
        databases.insert(dir.to_path_buf(), db.downgrade());
        Ok(Arc::new(db))
    }

    fn open(&self, dir: &Path) -> Result<Arc<dyn Db>> {
        let Some(memory) = &self.memory else {
            let lock = DirectoryLock::open(dir, MARKER, NAME)?;
            return Ok(Arc::new(RocksDb::open(dir, &self.tuning, Some(lock))?));
        };
        let mut databases = memory.databases.lock();
        match databases.get(dir).map(Weak::strong_count) {
            None => Err(Usage::NoDatabase { path: dir.to_path_buf(), engine: NAME }.into()),
            Some(0) => {
                let db = RocksDb::open(dir, &self.tuning, None)?;
                databases.insert(dir.to_path_buf(), db.downgrade());
                Ok(Arc::new(db))
            }
            Some(_) => Err(Usage::InUse(dir.to_path_buf()).into()),
        }
    }

    fn inspect(&self, dir: &Path) -> Result<Arc<dyn Snapshot>> {
        if self.memory.is_some() {
            return self.open(dir)?.snapshot();
        }
        let lock = DirectoryLock::open(dir, MARKER, NAME)?;
        RocksDb::inspect(dir, &self.tuning, lock)?.snapshot()
    }

    fn exists(&self, dir: &Path) -> Result<bool> {
        match &self.memory {
            Some(memory) => Ok(memory.databases.lock().contains_key(dir)),
            None => directory::exists(dir),
        }
    }

    fn destroy(&self, dir: &Path) -> Result<()> {
        let Some(memory) = &self.memory else {
            return directory::destroy(dir).and_then(|()| directory::destroy(&checkpoint::staged(dir)));
        };
        let mut databases = memory.databases.lock();
        match databases.get(dir).map(Weak::strong_count) {
            None => Ok(()),
            Some(0) => {
                self.tuning.destroy(dir).map_err(|error| fault("remove", dir, error))?;
                databases.remove(dir);
                // The binding creates the directory also where nothing is stored in it.
                directory::destroy(dir)
            }
            Some(_) => Err(Usage::InUse(dir.to_path_buf()).into()),
        }
    }
}

/// Converts an error of RocksDB into this crate's.
fn fault(action: &'static str, path: &Path, error: rocksdb::Error) -> Error {
    use rocksdb::ErrorKind;
    match error.kind() {
        ErrorKind::Corruption => Error::Corruption {
            damage: Damage::Structure("RocksDB"),
            path: path.to_path_buf(),
            source: Some(error.into()),
        },
        // The binding passes the text of a status only, not its sub-code.
        ErrorKind::IOError if error.as_ref().contains("No space left") => {
            Error::no_space(action, path, error)
        }
        // RocksDB guesses at the reason if it cannot open CURRENT. Direct I/O is never on.
        ErrorKind::InvalidArgument if error.as_ref().contains("Direct I/O") => {
            Error::Io { action, path: path.join(MARKER), source: "the file could not be opened".into() }
        }
        _ => Error::Io { action, path: path.to_path_buf(), source: error.into() },
    }
}

#[cfg(test)]
mod tests;
