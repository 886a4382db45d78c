//! The replica's current database and the switch to another one.
//!
//! `kv/CURRENT` names the directory in use (`db-1`, `db-2`, …). A received snapshot or a scrub's copy is built in the next
//! directory; the switch is an atomic rename of the pointer file, so a crash leaves the old or the new state.

mod checkpoints;
mod reporting;
mod state_rows;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tidemark_storage::{
    contract::{Db, Engine},
    error::{Error, Usage},
};
use tokio::sync::watch;

pub(crate) use self::checkpoints::Outgoing;
use self::{checkpoints::OUTGOING, reporting::ReportingDb};
use crate::{
    Operations,
    error::StartError,
    files,
    vfs::{self, Vfs},
};

const POINTER: &str = "CURRENT";

struct Opened {
    number: u64,
    db: Arc<ReportingDb>,
}

/// The databases of one replica.
pub struct Databases {
    engine: Arc<dyn Engine>,
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    current: ArcSwap<Opened>,
    destroying: Mutex<()>,
    /// The checkpoints that are being sent, each with the number of its database.
    outgoing: Mutex<BTreeMap<u64, u64>>,
    pub(crate) operations: Operations,
    /// The first disk failure or damage found in the current database or in its successor.
    fault: watch::Sender<Option<String>>,
}

/// A database that is built beside the current one. Its failures are reported like those of the current one: both
/// are on the same disk, and a replica that cannot store a snapshot would lag for ever while it looks healthy.
pub(crate) struct Fresh {
    number: u64,
    pub(crate) db: Arc<ReportingDb>,
}

impl Databases {
    /// Opens the current database in `dir`, or creates the first one.
    pub(crate) fn open(engine: Arc<dyn Engine>, vfs: Arc<dyn Vfs>, dir: &Path) -> Result<Self, StartError> {
        let database = |source| StartError::Database { dir: dir.to_owned(), source };
        files::create_directory(&*vfs, dir)?;
        // An earlier process may have ended before its last names were durable: the pointer, the identity, the directories.
        files::sync_directory(&*vfs, dir)?;
        files::sync_directory(&*vfs, &vfs::parent_of(dir))?;
        let pointer = dir.join(POINTER);
        let pointed = current_number(&*vfs, dir)?;
        let number = pointed.unwrap_or(1);
        let opened = if pointed.is_some() {
            engine.open(&directory(dir, number)).map_err(database)?
        } else {
            // A crash between creation and pointer leaves a database that was never used.
            engine.destroy(&directory(dir, number)).map_err(database)?;
            let db = engine.create(&directory(dir, number)).map_err(database)?;
            files::replace(&*vfs, &pointer, pointer_text(number).as_bytes())?;
            db
        };
        // Left by a crash while a snapshot was received, or while a replaced database still had a reader.
        for other in (1..number).chain(number.checked_add(1)) {
            engine.destroy(&directory(dir, other)).map_err(database)?;
        }
        engine.destroy(&dir.join(OUTGOING)).map_err(database)?;
        let fault = watch::Sender::new(None);
        let db = Arc::new(ReportingDb::new(opened, fault.clone()));
        let current = ArcSwap::from_pointee(Opened { number, db });
        let (destroying, outgoing, operations) = Default::default();
        Ok(Self { engine, vfs, dir: dir.to_owned(), current, fault, destroying, outgoing, operations })
    }

    /// The database in use. Readers take a snapshot of it and let go.
    pub fn current(&self) -> Arc<dyn Db> {
        Arc::<ReportingDb>::clone(&self.current.load().db)
    }

    /// Why the database in use can be relied on no longer; `None` as long as it can. Changes are announced.
    pub(crate) fn fault(&self) -> watch::Receiver<Option<String>> {
        self.fault.subscribe()
    }

    /// The directory that holds all of them.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Grows with each replacement. What describes one database is valid only while this stays the same.
    pub(crate) fn number(&self) -> u64 {
        self.current.load().number
    }

    /// Whether the database was never replaced.
    pub(crate) fn is_first(&self) -> bool {
        self.number() == 1
    }

    /// An empty database beside the current one; there is one at a time.
    pub(crate) fn create_fresh(&self) -> Result<Fresh, Error> {
        let created = self.destroy_fresh().and_then(|()| self.engine.create(&self.fresh_dir()));
        Ok(self.adopt(created.inspect_err(|error| self.report(error))?))
    }

    pub(crate) fn fresh_dir(&self) -> PathBuf {
        directory(&self.dir, self.current.load().number + 1)
    }

    /// From now on, the failures of the database in the fresh directory are reported.
    pub(crate) fn adopt(&self, db: Arc<dyn Db>) -> Fresh {
        Fresh {
            number: self.current.load().number + 1,
            db: Arc::new(ReportingDb::new(db, self.fault.clone())),
        }
    }

    /// Stops the replica if the disk or the data has failed.
    pub(crate) fn report(&self, error: &Error) {
        reporting::report(error, &self.fault);
    }

    /// Makes `fresh`, which must be flushed, the current database. Returns the old one.
    pub(crate) fn switch(&self, fresh: Fresh) -> Result<Arc<dyn Db>, StartError> {
        // After a failure the pointer may name either database, so the replica must stop.
        files::replace(&*self.vfs, &self.dir.join(POINTER), pointer_text(fresh.number).as_bytes())
            .inspect_err(|error| {
                self.fault.send_modify(|fault| _ = fault.get_or_insert_with(|| error.to_string()))
            })?;
        let old = self.current.swap(Arc::new(Opened { number: fresh.number, db: fresh.db }));
        old.db.retire();
        Ok(old.db.clone())
    }

    /// Removes the files of all replaced databases. One that still has a reader stays, as does its checkpoint that is being sent;
    /// returns whether none did.
    pub(crate) fn destroy_replaced(&self) -> Result<bool, Error> {
        let _one_at_a_time = self.destroying.lock();
        let mut are_gone = true;
        for number in 1..self.current.load().number {
            match self.engine.destroy(&directory(&self.dir, number)) {
                Err(Error::Usage(Usage::InUse(_))) => are_gone = false,
                destroyed => destroyed?,
            }
        }
        let current = self.current.load().number;
        Ok(are_gone && self.outgoing.lock().values().all(|number| *number == current))
    }

    /// Removes the files of a fresh database that was given up. After a failed switch it may be the current one on disk, and stays.
    pub(crate) fn destroy_fresh(&self) -> Result<(), Error> {
        if self.fault.borrow().is_some() {
            return Ok(());
        }
        self.engine.destroy(&self.fresh_dir())
    }
}

/// The number of the database in use; `None` if there is none yet.
pub(crate) fn current_number(vfs: &dyn Vfs, dir: &Path) -> Result<Option<u64>, StartError> {
    let pointer = dir.join(POINTER);
    files::read(vfs, &pointer)?.map(|text| parse_pointer(&pointer, &text)).transpose()
}

pub(crate) fn directory(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("db-{number}"))
}

fn pointer_text(number: u64) -> String {
    format!("db-{number}\n")
}

fn parse_pointer(path: &Path, text: &[u8]) -> Result<u64, StartError> {
    let number = std::str::from_utf8(text)
        .ok()
        .and_then(|text| text.strip_suffix('\n'))
        .and_then(|text| text.strip_prefix("db-"))
        .and_then(|number| number.parse().ok());
    number.ok_or_else(|| StartError::Damaged {
        path: path.to_owned(),
        why: "it does not name a database".to_owned(),
    })
}
