//! Examines the data directory of a stopped node and reports its contents and problems. Changes nothing.
//!
//! Each part is examined for itself, so that damage in one does not hide the state of the others.

mod entries;
mod rows;
mod start;

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use prost::Message;
use tidemark_proto::record::ArchiveCursor;
use tidemark_state_machine::{Fault, StateDigest, digest, index::orphans::Orphans};
use tidemark_storage::{
    contract::{Engine, Snapshot},
    error::{Error as StorageError, Usage},
    tables,
};

pub(crate) use self::start::check_at_start;
use self::{entries::Entries, rows::Rows};
use crate::{
    backup::point::Point,
    database,
    error::StartError,
    identity::Identity,
    log::{self, LogIdentity},
    vfs::Vfs,
};

type View = Arc<dyn Snapshot>;

/// What was found in a data directory.
#[derive(Debug)]
pub struct Examination {
    /// Whose directory it is.
    pub identity: Result<Identity, Problem>,
    /// The log, every record of it read.
    pub log: Result<Log, Problem>,
    /// The database in use, every replicated row of it read.
    pub database: Result<Database, Problem>,
    /// What is wrong between log and database.
    pub mismatch: Option<Problem>,
    /// What the database should no longer have.
    pub leftovers: Option<Problem>,
    /// Present if the directory is a standby's, which has neither an identity nor a log.
    pub standby: Option<Standby>,
}

/// The directory of a standby.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Standby {
    /// The timeline and the last record of the archive that its database has. Nothing until it has loaded a base.
    pub reached: Option<(u64, u64)>,
}

/// A log without damage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    /// Its directory.
    pub dir: PathBuf,
    /// Segment files with records in them.
    pub segments: usize,
    /// Index of the first entry that it may still hold.
    pub first_index: u64,
    /// Index of the last entry that it holds or held.
    pub last_index: u64,
    /// Bytes of a write that a crash interrupted; the next start cuts them off.
    pub torn_bytes: u64,
}

/// A database without damage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Database {
    /// Its directory.
    pub dir: PathBuf,
    /// Its engine.
    pub engine: &'static str,
    /// The digest of its rows: the same on every member that has applied the same entry.
    pub digest: StateDigest,
    /// Index of the last applied entry.
    pub applied_index: u64,
    /// The last assigned event id.
    pub last_event_id: u64,
    /// The replicated clock, milliseconds since 1970.
    pub clock_ms: u64,
    /// A snapshot of another member, or what was built on one: it may be ahead of the log.
    pub from_snapshot: bool,
}

/// What is wrong, where, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    /// No node has ever used the directory.
    #[error("{} is not a data directory: it has no `identity`", .0.display())]
    NoIdentity(PathBuf),
    /// There is no log or no database.
    #[error("{} is missing: replace this member, or restore the cluster from a backup", .0.display())]
    Missing(PathBuf),
    /// The directory is not empty, but no engine of this build recognises it.
    #[error(
        "{} holds no database of {}: use a build with the engine of this node, or replace this member", dir.display(),
        engines.join(" or ")
    )]
    UnknownDatabase {
        /// The directory.
        dir: PathBuf,
        /// The engines of this build.
        engines: Vec<&'static str>,
    },
    /// A small file cannot be used.
    #[error(transparent)]
    File(#[from] StartError),
    /// The log cannot be used.
    #[error(transparent)]
    Log(#[from] log::Error),
    /// The database cannot be opened.
    #[error(transparent)]
    Database(#[from] StorageError),
    /// The rows of the database cannot be read.
    #[error("the database in {}: {source}; replace this member", dir.display())]
    Rows {
        /// Its directory.
        dir: PathBuf,
        /// What is wrong.
        source: Fault,
    },
    /// The end of the log is missing.
    #[error(
        "the database has applied entry {applied}, but the log ends at {last}: entries that had been acknowledged are \
         missing; replace this member"
    )]
    LogBehindDatabase {
        /// Index of the last applied entry.
        applied: u64,
        /// Index of the last entry in the log.
        last: u64,
    },
    /// Entries between the database and the log are missing.
    #[error(
        "the database has applied entry {applied}, but the log begins at {first}: it is older than the log; replace this \
         member"
    )]
    Gap {
        /// Index of the last applied entry.
        applied: u64,
        /// Index of the first entry in the log.
        first: u64,
    },
    /// The database has entries of this many indexes that no longer exist.
    #[error(
        "the database has entries of {} of which no definition is left, and they may contain erased values: start the node, and run \
         `tidemark cluster scrub --wait`",
        if *.0 == 1 { "one index".to_owned() } else { format!("{} indexes", .0) }
    )]
    Orphans(usize),
}

impl Examination {
    /// Everything that is wrong.
    pub fn problems(&self) -> Vec<&Problem> {
        let of_member = [self.identity.as_ref().err(), self.log.as_ref().err()];
        let of_member = of_member.into_iter().filter(|_| self.standby.is_none());
        let of_all = [self.database.as_ref().err(), self.mismatch.as_ref(), self.leftovers.as_ref()];
        of_member.chain(of_all).flatten().collect()
    }
}

/// Examines the data directory `dir` of a node that does not run. Its log is that of the group `group_id`, its database one
/// of `engines`. Blocks on disk, for as long as it takes to read everything.
pub fn examine(vfs: &dyn Vfs, engines: &[Arc<dyn Engine>], dir: &Path, group_id: u32) -> Examination {
    let identity = match Identity::read(vfs, dir) {
        Ok(Some(identity)) => Ok(identity),
        Ok(None) => Err(Problem::NoIdentity(dir.to_owned())),
        Err(error) => Err(error.into()),
    };
    let owner = identity.as_ref().ok().map(|identity| LogIdentity {
        cluster_id: identity.cluster_id,
        node_id: identity.node_id,
        group_id,
    });
    let database = examine_database(vfs, engines, &dir.join("kv"));
    let mut entries =
        Entries::new(database.as_ref().map_or(0, |(database, _)| database.applied_index), group_id);
    let log = examine_log(vfs, &dir.join("log"), owner, &mut entries);
    let mismatch = match (&log, &database) {
        (Ok(log), Ok((database, view))) => compare(log, database).or_else(|| {
            let rows = Rows { view: &**view, dir: &database.dir };
            let term = Point::read(rows.view).map(|point| point.applied.map_or(0, |applied| applied.term));
            let checked = term.and_then(|term| entries.check(&rows, log.first_index, term));
            checked.err().map(|fault| problem(&database.dir, fault))
        }),
        _ => None,
    };
    let is_reverted = |identity| crate::group::reverted::check(vfs, dir, identity).err();
    let mismatch = mismatch.or_else(|| identity.as_ref().ok().and_then(is_reverted).map(Problem::from));
    let leftovers = database.as_ref().ok().and_then(|(database, view)| match Orphans::find(&**view) {
        Ok(orphans) => (orphans.count() > 0).then_some(Problem::Orphans(orphans.count())),
        Err(fault) => Some(problem(&database.dir, fault)),
    });
    let is_standby = matches!(identity, Err(Problem::File(StartError::Standby { .. })));
    let view = database.as_ref().ok().map(|(_, view)| view);
    let standby = is_standby.then(|| Standby { reached: view.and_then(reached_by_standby) });
    let database = database.map(|(database, _)| database);
    Examination { identity, log, database, mismatch, leftovers, standby }
}

fn reached_by_standby(view: &View) -> Option<(u64, u64)> {
    let row = view.get(&tables::archive_cursor_key()).ok()??;
    let cursor = ArchiveCursor::decode(row).ok()?;
    Some((cursor.timeline, cursor.record))
}

fn examine_log(
    vfs: &dyn Vfs,
    dir: &Path,
    owner: Option<LogIdentity>,
    entries: &mut Entries,
) -> Result<Log, Problem> {
    let lock = dir.join(log::LOCK_NAME);
    // Without the lock file no node has written a log there, and taking the lock would create the file.
    if !vfs.exists(&lock).unwrap_or(false) {
        return Err(Problem::Missing(dir.to_owned()));
    }
    let _lock = vfs.lock(&lock).map_err(|source| match source.kind() {
        std::io::ErrorKind::WouldBlock => log::Error::InUse { directory: dir.to_owned() },
        _ => log::Error::Io { action: log::Action::Lock, path: lock.clone(), source },
    })?;
    let mut segments = BTreeSet::new();
    let found = log::inspect(vfs, dir, owner, |record| {
        segments.insert(record.segment);
        entries.add(&record);
    })?;
    Ok(Log {
        dir: dir.to_owned(),
        segments: segments.len(),
        first_index: found.purged.map_or(0, |purged| purged.index + 1),
        last_index: found.next_index.saturating_sub(1),
        torn_bytes: found.torn_bytes,
    })
}

fn examine_database(
    vfs: &dyn Vfs,
    engines: &[Arc<dyn Engine>],
    dir: &Path,
) -> Result<(Database, View), Problem> {
    let number = database::current_number(vfs, dir)?.ok_or_else(|| Problem::Missing(dir.to_owned()))?;
    let dir = database::directory(dir, number);
    let unknown = || Problem::UnknownDatabase {
        dir: dir.clone(),
        engines: engines.iter().map(|engine| engine.name()).collect(),
    };
    let (engine, view) = open(engines, &dir)?.ok_or_else(unknown)?;
    let unreadable = |fault| problem(&dir, fault);
    view.check_structure()?;
    let rows = Rows { view: &*view, dir: &dir };
    rows.check_counters().and_then(|()| rows.check_index_entries()).map_err(unreadable)?;
    rows.check_references().map_err(unreadable)?;
    let Point { applied, last_event_id, clock_ms } = Point::read(&*view).map_err(unreadable)?;
    let database = Database {
        engine,
        digest: digest::digest(&*view).map_err(unreadable)?,
        applied_index: applied.map_or(0, |applied| applied.index),
        last_event_id,
        clock_ms,
        from_snapshot: number > 1,
        dir,
    };
    Ok((database, view))
}

/// The storage gives its own advice: a read that failed is no reason to replace a member.
fn problem(dir: &Path, fault: Fault) -> Problem {
    if let Fault::Storage(error) = fault {
        Problem::Database(error)
    } else {
        Problem::Rows { dir: dir.to_owned(), source: fault }
    }
}

/// The database in `dir`, if it is one of `engines`.
fn open(engines: &[Arc<dyn Engine>], dir: &Path) -> Result<Option<(&'static str, View)>, StorageError> {
    for engine in engines {
        match engine.inspect(dir) {
            Ok(view) => return Ok(Some((engine.name(), view))),
            Err(StorageError::Usage(Usage::NoDatabase { .. })) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// As at the start of a node.
fn compare(log: &Log, database: &Database) -> Option<Problem> {
    let applied = database.applied_index;
    if applied > log.last_index && !database.from_snapshot {
        return Some(Problem::LogBehindDatabase { applied, last: log.last_index });
    }
    (applied + 1 < log.first_index).then_some(Problem::Gap { applied, first: log.first_index })
}
