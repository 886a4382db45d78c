//! Turns one stopped member into a new cluster, after the majority of its old cluster is permanently lost.
//!
//! 1. The file `force-new` announces it: from here on the node does not start before this is finished.
//! 2. The whole log is applied, including entries not known to be committed: some may have been acknowledged.
//! 3. The database gets the new membership, and event ids far above those that the lost members may have given.
//! 4. An empty log of the new cluster replaces the old one, then the new identity the old one.
//!
//! **Invariant**: each step can be done twice, so after a crash the same call finishes what was begun.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use openraft::storage::RaftLogStorage;
use openraft_rt_tokio::TokioRuntime;
use prost::Message;
pub use tidemark_state_machine::timeline::SKIPPED_EVENT_IDS;
use tidemark_state_machine::{Fault, timeline};
use tidemark_storage::{
    contract::{Batch, Durability, Engine},
    metadata::{decode_u64, encode_u64},
    tables,
};

use crate::{
    convert,
    database::Databases,
    environment::Environment,
    error::StartError,
    identity::{Identity, Unfinished},
    log::{LogIdentity, SegmentLog},
    machine::{self, Replica},
    progress::Progress,
    types::{LeaderId, LogId, Member, Membership, StoredMembership, Types, Vote},
};

/// Entries that are applied at once.
const CHUNK_ENTRIES: u64 = 256;
const CHUNK_BYTES: u64 = 8 << 20;

/// The state of the member after [`force_new`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForceNewReport {
    /// Who it is now.
    pub identity: Identity,
    /// The last entry that it holds.
    pub applied_index: u64,
    /// The next event gets a larger id.
    pub last_event_id: u64,
}

/// Makes the member in `data_dir` the only voter of a new cluster. Nothing that it holds is lost; what only the others
/// held is.
///
/// # Errors
///
/// [`StartError`] when the node runs, or its directory is damaged, unreadable or empty.
pub async fn force_new(
    data_dir: &Path,
    group_id: u32,
    engine: Arc<dyn Engine>,
    environment: Environment,
) -> Result<ForceNewReport, StartError> {
    let vfs = &*environment.vfs;
    let unfinished = match Unfinished::load(vfs, data_dir)? {
        Some(unfinished) => unfinished,
        None => {
            let old = Identity::load(vfs, data_dir)?;
            let old = old.ok_or_else(|| StartError::NothingHeld { dir: data_dir.to_owned() })?;
            // Only a stopped node can be opened, and only one that is whole.
            let (log, databases) = open(data_dir, old, group_id, &engine, &environment).await?;
            drop(databases);
            close(&log, data_dir).await?;
            let identity = Identity {
                cluster_id: environment.random_id(),
                store_id: environment.random_id(),
                node_id: old.node_id,
            };
            Unfinished::begin(vfs, data_dir, identity)?
        }
    };
    let identity = unfinished.identity;
    let progress = if unfinished.is_applied {
        let vfs = Arc::clone(&environment.vfs);
        let databases = Databases::open(engine, vfs, &data_dir.join("kv"))?;
        machine::read_progress(&*databases.current()).map_err(failed(data_dir))?
    } else {
        // Until then the directory has its old identity.
        let old = Identity::read(vfs, data_dir)?;
        let old = old.ok_or_else(|| StartError::NothingHeld { dir: data_dir.to_owned() })?;
        let (log, databases) = open(data_dir, old, group_id, &engine, &environment).await?;
        let replica = Replica::open(environment.clone(), Arc::new(databases), log.handle(), group_id);
        let replica = replica.map_err(failed(data_dir))?;
        apply_all(&replica, &log, data_dir).await?;
        let progress = found(&replica, old.cluster_id, identity).map_err(failed(data_dir))?;
        close(&log, data_dir).await?;
        unfinished.applied(vfs, data_dir)?;
        progress
    };
    let applied = progress.log_id.ok_or_else(|| StartError::NothingHeld { dir: data_dir.to_owned() })?;
    replace_log(data_dir, identity, group_id, applied, &environment).await?;
    unfinished.finish(vfs, data_dir)?;
    Ok(ForceNewReport { identity, applied_index: applied.index, last_event_id: progress.last_event_id })
}

fn failed(data_dir: &Path) -> impl FnOnce(Fault) -> StartError {
    let dir = data_dir.join("kv");
    move |source| StartError::State { dir, source }
}

fn log_failed(data_dir: &Path) -> impl FnOnce(Arc<crate::log::Error>) -> StartError {
    let dir = data_dir.join("log");
    move |source| StartError::LogAccess { dir, source }
}

fn open_log(
    data_dir: &Path,
    identity: Identity,
    group_id: u32,
    environment: &Environment,
) -> Result<SegmentLog, StartError> {
    let dir = data_dir.join("log");
    let identity = LogIdentity { cluster_id: identity.cluster_id, node_id: identity.node_id, group_id };
    let options = crate::log::Options::new(Arc::clone(&environment.vfs), dir.clone(), identity);
    SegmentLog::open(options).map_err(|source| StartError::Log { dir, source })
}

async fn open(
    data_dir: &Path,
    identity: Identity,
    group_id: u32,
    engine: &Arc<dyn Engine>,
    environment: &Environment,
) -> Result<(SegmentLog, Databases), StartError> {
    let log = open_log(data_dir, identity, group_id, environment)?;
    let vfs = Arc::clone(&environment.vfs);
    match Databases::open(Arc::clone(engine), vfs, &data_dir.join("kv")) {
        Ok(databases) => Ok((log, databases)),
        Err(error) => {
            // The caller may try the other engine at once, and a log that is only dropped keeps its lock for a moment.
            close(&log, data_dir).await?;
            Err(error)
        }
    }
}

async fn close(log: &SegmentLog, data_dir: &Path) -> Result<(), StartError> {
    log.handle().close().await.map_err(log_failed(data_dir))
}

async fn apply_all(replica: &Replica, log: &SegmentLog, data_dir: &Path) -> Result<(), StartError> {
    let Some(last) = log.handle().last_log_id() else { return Ok(()) };
    let reader = log.reader();
    loop {
        let next = replica.progress.borrow().log_id.map_or(0, |applied| applied.index + 1);
        if next > last.index {
            return Ok(());
        }
        let end = (next + CHUNK_ENTRIES).min(last.index + 1);
        let entries = reader.read_limited(next, end, CHUNK_BYTES).await.map_err(log_failed(data_dir))?;
        replica.apply(entries).map_err(failed(data_dir))?;
    }
}

/// Writes what the new cluster begins with, and puts all of it on stable storage.
fn found(replica: &Replica, old_cluster_id: [u8; 16], identity: Identity) -> Result<Progress, Fault> {
    let db = replica.databases.current();
    let (applied, stored) = machine::read_applied(&*db)?;
    let old = stored.membership();
    let member = Member {
        address: old.get_node(&identity.node_id).map(|own| own.address.clone()).unwrap_or_default(),
        store_id: identity.store_id.to_vec().into(),
        becomes_voter: false,
    };
    let members = BTreeMap::from([(identity.node_id, member)]);
    let membership =
        Membership::new(vec![[identity.node_id].into()], members).expect("the only voter is a member");
    let given = db.get(&tables::last_node_id_key())?.map(|row| decode_u64("metadata", &row)).transpose()?;
    let known = old.nodes().map(|(node_id, _)| *node_id).max();
    let mut batch = Batch::new();
    let stored = convert::stored_membership_to_record(&StoredMembership::new(applied, membership));
    batch.put(tables::raft_membership_key(), stored.encode_to_vec());
    timeline::branch(&*db, &old_cluster_id, &mut batch)?;
    batch.put(tables::last_node_id_key(), encode_u64(given.max(known).unwrap_or(identity.node_id)));
    db.commit(batch, Durability::Buffered)?;
    db.flush()?;
    machine::read_progress(&*db)
}

/// Replaces the log by one that was purged up to `applied`: everything before it is in the database.
async fn replace_log(
    data_dir: &Path,
    identity: Identity,
    group_id: u32,
    applied: LogId,
    environment: &Environment,
) -> Result<(), StartError> {
    let (dir, vfs) = (data_dir.join("log"), &*environment.vfs);
    let remove = || -> std::io::Result<()> {
        for name in vfs.list(&dir)? {
            vfs.unlink(&dir.join(name))?;
        }
        vfs.sync_directory(&dir)
    };
    remove().map_err(|source| StartError::File { action: "empty", path: dir.clone(), source })?;
    let mut log = open_log(data_dir, identity, group_id, environment)?;
    log.handle().set_purge_limit(applied.index);
    // The next term is greater than that of every entry.
    let leader_id = LeaderId { term: convert::term_of(&applied), voted_for: identity.node_id };
    let written = async {
        let vote = Vote { leader_id, committed: false };
        RaftLogStorage::<Types<TokioRuntime>>::save_vote(&mut log, &vote).await?;
        RaftLogStorage::<Types<TokioRuntime>>::purge(&mut log, applied).await
    };
    written.await.map_err(|source| StartError::File { action: "write to", path: dir, source })?;
    close(&log, data_dir).await
}
