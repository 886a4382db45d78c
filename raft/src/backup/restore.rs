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
use tidemark_state_machine::{Fault, StateDigest, retention, timeline};
use tidemark_storage::{
    contract::{Batch, Db, Durability, Engine},
    tables,
};

use super::{ReadError, Reader};
use crate::{
    TokioRuntime, convert,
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
    let dir = &target.data_dir;
    if !backup.header().boundary.is_empty() {
        return Err(Error::OneBoundary(backup.header().boundary.clone()));
    }
    require_empty(dir)?;
    let vfs: Arc<dyn Vfs> = Arc::new(RealVfs);
    identity::begin_restore(&*vfs, dir)?;
    let made = make(&mut backup, target, &vfs, &progress);
    if made.is_err() {
        clear(&*vfs, dir);
    }
    made
}

fn make<R: Read>(
    backup: &mut Reader<R>,
    target: &Target,
    vfs: &Arc<dyn Vfs>,
    progress: &dyn Fn(u64),
) -> Result<Restored, Error> {
    let dir = &target.data_dir;
    let databases = Databases::open(Arc::clone(&target.engine), Arc::clone(vfs), &dir.join("kv"))?;
    let db = databases.current();
    let age_limits = load(backup, Arc::clone(&db), progress)?;
    let last_event_id = begin_anew(&*db, target, &backup.header().cluster_id)?;

    let digest = backup.digest();
    // A founder that an earlier release has restored has other rows, so it must be in another cluster.
    let timeline = db.get(&tables::timeline_key())?.unwrap_or_default();
    let state =
        *blake3::keyed_hash(&digest.hash, &timeline).as_bytes().first_chunk().expect("a hash has 32 bytes");
    let identity = Identity::restored(&SystemRandom, target.cluster, target.node_id, state);
    begin_log(&dir.join("log"), target, &identity, vfs)?;
    identity.finish_restore(&**vfs, dir, state)?;
    Ok(Restored { identity, digest, last_event_id, age_limits })
}

/// Loads what survives of the rows, and counts the boundaries with an age limit. Returns only when the whole backup was found intact.
fn load<R: Read>(backup: &mut Reader<R>, db: Arc<dyn Db>, progress: &dyn Fn(u64)) -> Result<u64, Error> {
    let (mut load, mut age_limits) = (db.bulk_load()?, 0);
    while let Some(rows) = backup.next_rows()? {
        progress(backup.offset());
        for (key, value) in rows.into_iter().filter(|(key, _)| survives(key)) {
            let marked = retention::restored_row(&key, &value)?;
            age_limits += u64::from(marked.is_some());
            load.put(key, marked.unwrap_or(value))?;
        }
    }
    load.finish()?;
    Ok(age_limits)
}

/// Whether a row means the same in another cluster. Leases belong to members that are not there, and the rest is written
/// anew.
fn survives(key: &[u8]) -> bool {
    match key.first() {
        Some(&tables::LEASES) => false,
        Some(&tables::METADATA) => {
            let anew = [tables::lease_time_key(), tables::raft_applied_key(), tables::raft_membership_key()];
            !anew.iter().any(|own| own == key)
        }
        _ => true,
    }
}

/// Writes what begins with the new cluster, and returns the id after which new events come.
fn begin_anew(db: &dyn Db, target: &Target, old_cluster_id: &[u8]) -> Result<u64, Error> {
    let voters: BTreeSet<NodeId> = target.members.keys().copied().collect();
    // As consensus stores the founders of any cluster.
    let founder = |address: &String| Member { address: address.clone(), ..Member::default() };
    let members: BTreeMap<NodeId, Member> =
        target.members.iter().map(|(id, address)| (*id, founder(address))).collect();
    let membership = convert::membership(vec![voters], members).map_err(Error::Members)?;
    let membership = StoredMembership::new(Some(beginning()), membership);

    let mut batch = Batch::new();
    let last_event_id = timeline::branch(db, old_cluster_id, &mut batch)?;
    batch.delete(tables::cluster_nonce_key());
    batch.put(tables::raft_applied_key(), convert::log_id_to_record(&beginning()).encode_to_vec());
    batch.put(
        tables::raft_membership_key(),
        convert::stored_membership_to_record(&membership).encode_to_vec(),
    );
    db.commit(batch, Durability::Flushed)?;
    Ok(last_event_id.get())
}

/// The log id of a restored state.
fn beginning() -> LogId {
    convert::log_id(0, 1)
}

fn begin_log(dir: &Path, target: &Target, identity: &Identity, vfs: &Arc<dyn Vfs>) -> Result<(), Error> {
    let Identity { cluster_id, node_id, .. } = *identity;
    let identity = LogIdentity { cluster_id, node_id, group_id: target.group_id };
    let options = log::Options {
        segment_bytes: target.segment_bytes,
        ..log::Options::new(Arc::clone(vfs), dir, identity)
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
    let removed = ["kv", "log"].into_iter().try_for_each(|part| match fs::remove_dir_all(dir.join(part)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    });
    if let Err(error) = removed.and_then(|()| identity::give_restore_up(vfs, dir)) {
        tracing::warn!(dir = %dir.display(), %error, "could not remove the files of a failed restore");
    }
}
