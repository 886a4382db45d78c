//! Makes the data directory of a new cluster's member out of a backup.
//!
//! The restored state stands at a log id that no log has: index 1 of term 0, before every elected leader's entries
//! and after the entry that founds an ordinary cluster. The log is purged up to there. So consensus begins as it
//! does after a snapshot of that state, initializes nothing, and brings a member with an empty directory up by a
//! snapshot, never by the log alone.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

use openraft::storage::RaftLogStorage;
use prost::Message;
use tidemark_state_machine::{Fault, StateDigest, index::backfill::IndexBackfill, retention, timeline};
use tidemark_storage::{
    Direction, EventId,
    contract::{Batch, Db, Durability, Engine},
    tables,
};

use super::{ReadError, Reader};
use crate::{
    Operations, TokioRuntime, convert,
    database::Databases,
    environment::SystemRandom,
    error::StartError,
    identity::{self, Identity},
    log::{self, LogIdentity, SegmentLog},
    types::{LogId, Member, NodeId, StoredMembership, Types},
    vfs::{RealVfs, Vfs},
};

/// The directory that a new file system contains.
const LOST_AND_FOUND: &str = "lost+found";

/// What a restore writes beside the identity.
const FOLDERS: [&str; 2] = ["kv", "log"];

/// The member whose directory is restored. It must later be started with the same settings.
#[derive(Clone)]
pub struct Target {
    /// The data directory: absent or empty.
    pub data_dir: PathBuf,
    /// The member.
    pub node_id: NodeId,
    /// The cluster that its founders would be without the backup; `None` for a single node without configuration.
    pub cluster: Option<[u8; 16]>,
    /// The group.
    pub group_id: u32,
    /// All founders with the addresses of their peer listeners.
    pub members: BTreeMap<NodeId, String>,
    /// Makes the database.
    pub engine: Arc<dyn Engine>,
    /// Size of a log segment.
    pub segment_bytes: u32,
}

/// The result of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restored {
    /// Whose directory it is now.
    pub identity: Identity,
    /// What was read from the backup.
    pub digest: StateDigest,
    /// New events have larger ids.
    pub last_event_id: u64,
    /// The boundaries whose retention pauses at the start if their age limit would remove events then.
    pub age_limits: u64,
}

/// Why a directory was not made. Nothing is left in it then.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The backup cannot be used.
    #[error("cannot use the backup: {0}")]
    Backup(#[from] ReadError),
    /// The backup is of a part of its cluster.
    #[error("it has only the boundary {0}: `tidemark restore --boundary` imports it into a running cluster")]
    OneBoundary(String),
    /// The directory is not empty.
    #[error("{} is not empty: choose another directory", .0.display())]
    NotEmpty(PathBuf),
    /// The directory could not be looked at.
    #[error("list {}: {source}", dir.display())]
    List {
        /// The directory.
        dir: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The database could not be made.
    #[error("cannot create the database: {0}")]
    Database(#[from] tidemark_storage::error::Error),
    /// A row of the backup cannot be read.
    #[error("cannot use the backup: {0}")]
    Row(#[from] Fault),
    /// The log could not be made.
    #[error("cannot create the log: {0}")]
    Log(#[source] Arc<log::Error>),
    /// The start of the log could not be written.
    #[error("cannot create the log: {0}")]
    LogBegin(#[source] io::Error),
    /// A file could not be written.
    #[error(transparent)]
    File(#[from] StartError),
    /// The members do not form a valid membership.
    #[error("the initial members do not form a valid cluster: {0}")]
    Members(#[source] openraft::errors::MembershipError<NodeId>),
}

/// Makes a data directory of `backup`. All founders of the new cluster need one of the same backup, and have the same state
/// then, byte for byte. `progress` gets the bytes of the backup that were read. Blocks on disk.
///
/// # Errors
///
/// [`Error`]. After a crash, starting a node in the directory is refused.
pub fn restore<R: Read>(
    mut backup: Reader<R>,
    target: &Target,
    progress: impl Fn(u64),
) -> Result<Restored, Error> {
    if !backup.header().boundary.is_empty() {
        return Err(Error::OneBoundary(backup.header().boundary.clone()));
    }
    let directory = NewDirectory::begin(target)?;
    directory.databases.current().expect_state(backup.header().feature_level, backup.header().event_bytes)?;
    let mut load = directory.databases.current().bulk_load()?;
    while let Some(rows) = backup.next_rows()? {
        progress(backup.offset());
        rows.into_iter().try_for_each(|(key, value)| load.put(key, value))?;
    }
    load.finish()?;
    directory.finish(&backup.header().cluster_id, 0, backup.digest())
}

/// A data directory that is being restored. Unless that is finished, dropping it empties the directory.
pub(crate) struct NewDirectory<'a> {
    pub(crate) databases: Databases,
    unfinished: Unfinished<'a>,
}

struct Unfinished<'a>(&'a Target);

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        clear(&RealVfs, &self.0.data_dir);
    }
}

impl<'a> NewDirectory<'a> {
    pub(crate) fn begin(target: &'a Target) -> Result<Self, Error> {
        require_empty(&target.data_dir)?;
        identity::begin_restore(&RealVfs, &target.data_dir)?;
        let unfinished = Unfinished(target);
        Ok(Self { databases: target.open_databases()?, unfinished })
    }

    /// The identity is last, because until then it keeps a node from starting there.
    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        let names = FOLDERS.into_iter().chain([identity::FILE]);
        names.map(|name| self.unfinished.0.data_dir.join(name)).collect()
    }

    /// Makes the state in the database, which has `digest`, the beginning of a new cluster.
    pub(crate) fn finish(
        self,
        old_cluster_id: &[u8],
        highest_event_id: u64,
        digest: StateDigest,
    ) -> Result<Restored, Error> {
        let (target, db) = (self.unfinished.0, self.databases.current());
        let Beginning { batch, last_event_id, age_limits } =
            begin_anew(&*db, target, old_cluster_id, highest_event_id)?;
        db.commit(batch, Durability::Flushed)?;
        // A founder that an earlier release has restored has other rows, so it must be in another cluster.
        let timeline = db.get(&tables::timeline_key())?.unwrap_or_default();
        let identity = target.found(short_hash(blake3::keyed_hash(&digest.hash, &timeline)))?;
        std::mem::forget(self.unfinished);
        Ok(Restored { identity, digest, last_event_id, age_limits })
    }
}

impl Target {
    pub(crate) fn open_databases(&self) -> Result<Databases, StartError> {
        Databases::open(Arc::clone(&self.engine), Arc::new(RealVfs), &self.data_dir.join("kv"))
    }

    /// Writes the log and the identity of a founder. `state` names what its database holds. It can be repeated after a crash.
    pub(crate) fn found(&self, state: [u8; 16]) -> Result<Identity, Error> {
        let identity = Identity::restored(&SystemRandom, self.cluster, self.node_id, state);
        let log = self.data_dir.join("log");
        remove_directory(&log).map_err(Error::LogBegin)?;
        begin_log(&log, self, &identity)?;
        identity.finish_restore(&RealVfs, &self.data_dir, state)?;
        Ok(identity)
    }
}

pub(crate) fn short_hash(hash: blake3::Hash) -> [u8; 16] {
    *hash.as_bytes().first_chunk().expect("a hash has 32 bytes")
}

/// The writes that make a state the first of a new cluster. The other fields are those of [`Restored`].
pub(crate) struct Beginning {
    pub(crate) batch: Batch,
    last_event_id: u64,
    age_limits: u64,
}

pub(crate) fn delete_table(db: &dyn Db, table: u8, batch: &mut Batch) -> Result<(), Fault> {
    for row in db.snapshot()?.rows(&tables::table_range(table), Direction::Ascending)? {
        batch.delete(row?.0);
    }
    Ok(())
}

/// Events that one step indexes where no saves wait for it.
pub(crate) const INDEX_ROWS: usize = 4_096;

fn build_indexes(db: &dyn Db) -> Result<(), Error> {
    tracing::info!("building the indexes");
    let (mut backfill, operations, mut operation) = (IndexBackfill::default(), Operations::default(), None);
    while let Some(batch) = backfill.step(db, INDEX_ROWS)? {
        db.commit(batch, Durability::Buffered)?;
        operations.note_index_step(&mut operation, db)?;
    }
    Ok(())
}

/// Completes the indexes first, because no other member could serve while the founders build them.
pub(crate) fn begin_anew(
    db: &dyn Db,
    target: &Target,
    old_cluster_id: &[u8],
    highest_event_id: u64,
) -> Result<Beginning, Error> {
    let voters: BTreeSet<NodeId> = target.members.keys().copied().collect();
    // As consensus stores the founders of any cluster.
    let founder = |address: &String| Member { address: address.clone(), ..Member::default() };
    let members: BTreeMap<NodeId, Member> =
        target.members.iter().map(|(id, address)| (*id, founder(address))).collect();
    let membership = convert::membership(vec![voters], members).map_err(Error::Members)?;
    let membership = StoredMembership::new(Some(beginning()), membership);

    build_indexes(db)?;
    let (mut batch, mut age_limits) = (Batch::new(), 0);
    for row in db.snapshot()?.rows(&tables::table_range(tables::BOUNDARIES), Direction::Ascending)? {
        let (key, value) = row?;
        if let Some(marked) = retention::restored_row(&key, &value)? {
            batch.put(key, marked);
            age_limits += 1;
        }
    }
    let last_event_id =
        timeline::branch_above(db, old_cluster_id, EventId::new(highest_event_id)?, &mut batch)?.get();
    // Leases belong to members that are not there.
    delete_table(db, tables::LEASES, &mut batch)?;
    batch.delete(tables::lease_time_key());
    batch.delete(tables::cluster_nonce_key());
    batch.put(tables::raft_applied_key(), convert::log_id_to_record(&beginning()).encode_to_vec());
    batch.put(
        tables::raft_membership_key(),
        convert::stored_membership_to_record(&membership).encode_to_vec(),
    );
    Ok(Beginning { batch, last_event_id, age_limits })
}

/// The log id of a restored state.
fn beginning() -> LogId {
    convert::log_id(0, 1)
}

fn begin_log(dir: &Path, target: &Target, identity: &Identity) -> Result<(), Error> {
    let Identity { cluster_id, node_id, .. } = *identity;
    let identity = LogIdentity { cluster_id, node_id, group_id: target.group_id };
    let options = log::Options {
        segment_bytes: target.segment_bytes,
        ..log::Options::new(Arc::new(RealVfs), dir, identity)
    };
    let mut log = SegmentLog::open(options).map_err(|error| Error::Log(Arc::new(error)))?;
    let handle = log.handle();
    handle.set_purge_limit(beginning().index);
    futures::executor::block_on(async {
        let purged = <SegmentLog as RaftLogStorage<Types<TokioRuntime>>>::purge(&mut log, beginning());
        purged.await.map_err(Error::LogBegin)?;
        handle.close().await.map_err(Error::Log)
    })
}

fn require_empty(dir: &Path) -> Result<(), Error> {
    let failed = |source| Error::List { dir: dir.to_owned(), source };
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed(error)),
    };
    for entry in entries {
        if entry.map_err(failed)?.file_name() != LOST_AND_FOUND {
            return Err(Error::NotEmpty(dir.to_owned()));
        }
    }
    Ok(())
}

/// Removes what a restore that failed has made, so that it can be repeated. What cannot be removed is refused by the next
/// one, and by a node that is started there.
fn clear(vfs: &dyn Vfs, dir: &Path) {
    let removed = FOLDERS.into_iter().try_for_each(|part| remove_directory(&dir.join(part)));
    if let Err(error) = removed.and_then(|()| identity::give_restore_up(vfs, dir)) {
        tracing::warn!(dir = %dir.display(), %error, "could not remove the files of a failed restore");
    }
}

fn remove_directory(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
