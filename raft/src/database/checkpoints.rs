//! Databases that share their files with the current one: for a scrub in place, and for snapshots as files (ADR 063).

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use tidemark_storage::{
    contract::{Db, Snapshot},
    error::Error,
    files::Files,
};

use super::{Databases, Fresh};
use crate::environment::Executor;

/// Has a numbered directory for each checkpoint that is being sent.
pub(super) const OUTGOING: &str = "outgoing";

/// Has the files of a snapshot that is not complete. Unlike the fresh directory, it outlasts a restart.
const INCOMING: &str = "incoming";

/// A checkpoint that is being sent. Dropping it removes its directory.
pub(crate) struct Outgoing {
    databases: Arc<Databases>,
    executor: Arc<dyn Executor>,
    slot: u64,
    pub(crate) dir: PathBuf,
}

impl Databases {
    /// A fresh database with the files of the current one. The caller holds apply up.
    pub(crate) fn checkpoint_fresh(&self, files: &dyn Files) -> Result<Fresh, Error> {
        let dir = self.fresh_dir();
        let opened =
            self.destroy_fresh().and_then(|()| files.checkpoint(&dir)).and_then(|()| self.engine.open(&dir));
        Ok(self.adopt(opened.inspect_err(|error| self.report(error))?))
    }

    /// A checkpoint of the current database, if its engine has them.
    pub(crate) fn lend(self: &Arc<Self>, executor: Arc<dyn Executor>) -> Result<Option<Outgoing>, Error> {
        let current = self.current.load_full();
        let Some(files) = current.db.files() else { return Ok(None) };
        let slot = {
            let mut taken = self.outgoing.lock();
            let slot = (1..).find(|slot| !taken.contains_key(slot)).expect("few are taken");
            taken.insert(slot, current.number);
            slot
        };
        let dir = self.dir.join(OUTGOING).join(slot.to_string());
        let outgoing = Outgoing { databases: Arc::clone(self), executor, slot, dir };
        files.checkpoint(&outgoing.dir).inspect_err(|error| self.report(error))?;
        Ok(Some(outgoing))
    }

    pub(crate) fn incoming_dir(&self) -> PathBuf {
        self.dir.join(INCOMING)
    }

    /// Removes the files of a snapshot that is not complete. The caller has the turn at the fresh directory.
    pub(crate) fn destroy_incoming(&self) -> Result<(), Error> {
        self.destroy(&self.incoming_dir())
    }

    /// Opens the files in the fresh directory. Their damage is not reported, because it may be the sender's.
    pub(crate) fn open_received(&self) -> Result<Arc<dyn Db>, Error> {
        self.engine.open(&self.fresh_dir())
    }

    fn destroy(&self, dir: &Path) -> Result<(), Error> {
        self.engine.destroy(dir).inspect_err(|error| self.report(error))
    }
}

impl Outgoing {
    pub(crate) fn view(&self) -> Result<Arc<dyn Snapshot>, Error> {
        self.databases.engine.inspect(&self.dir).inspect_err(|error| self.report(error))
    }

    pub(crate) fn report(&self, error: &Error) {
        self.databases.report(error);
    }
}

impl Drop for Outgoing {
    fn drop(&mut self) {
        let (databases, slot, dir) =
            (Arc::downgrade(&self.databases), self.slot, std::mem::take(&mut self.dir));
        // Without the databases the node has stopped, and its next start removes the directory.
        self.executor.spawn_blocking(Box::new(move || {
            if let Some(databases) = databases.upgrade().filter(|databases| databases.destroy(&dir).is_ok()) {
                databases.outgoing.lock().remove(&slot);
            }
        }));
    }
}
