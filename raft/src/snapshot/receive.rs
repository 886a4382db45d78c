//! The receiver: builds a fresh database from a stream and hands it over only when it is complete.

mod files;
mod incoming;
mod turn;

use std::sync::{Arc, atomic::AtomicBool};

use bytes::Bytes;
use futures::StreamExt;
use parking_lot::Mutex;
use prost::Message;
use tidemark_proto::{
    peer::{SnapshotBlock, SnapshotChunk, SnapshotHeader, SnapshotTrailer, snapshot_chunk::Part},
    record,
};
use tidemark_state_machine::digest::DigestBuilder;
use tidemark_storage::{
    contract::{BulkLoad, Db},
    error::Error,
    tables,
};
use tokio::{
    sync::{MutexGuard, Notify, watch},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use self::turn::Turn;
use super::{FORMAT_VERSION, block};
use crate::{
    Operation, convert,
    database::{Databases, Fresh},
    environment::Environment,
    peer::{PeerError, Stream},
    progress::Progress,
    space::Space,
    types::{CommittedLeaderId, LogId, Membership, Vote},
};

/// openraft's name of a state: what is applied and who the members are.
pub(crate) type Meta = openraft::SnapshotMeta<CommittedLeaderId, Membership>;

/// A database to switch to: complete, verified and on stable storage.
pub struct Received {
    pub(crate) vote: Vote,
    pub(crate) meta: Meta,
    pub(crate) database: Fresh,
    /// Nothing else may use the directory before the switch. It is the last field, so the database is closed when the turn ends.
    _turn: Turn,
}

/// How a stream ended.
pub(crate) enum Reception {
    /// With a database to switch to.
    Complete(Box<Received>),
    /// At its header: this replica has applied everything that the snapshot holds.
    AlreadyApplied {
        /// The sender's vote.
        vote: Vote,
    },
}

/// The leader that most recently began to send a snapshot.
#[derive(Default)]
struct Sender {
    term: u64,
    /// Another one has begun since.
    is_overtaken: CancellationToken,
}

/// Receives snapshots for one replica.
pub(crate) struct Receiver {
    databases: Arc<Databases>,
    cluster_id: [u8; 16],
    group_id: u32,
    applied: watch::Receiver<Progress>,
    last_sender: Mutex<Sender>,
    /// One at a time: there is one directory beside the current one.
    busy: Arc<tokio::sync::Mutex<()>>,
    /// Of the scrub that has last borrowed the turn.
    lent: Mutex<CancellationToken>,
    space: Arc<Space>,
    /// The room that the latest files needed, and when this member lacked it.
    shortage: Mutex<Option<(u64, Instant)>>,
    /// Files were unusable, so this process takes only rows.
    distrusts_files: AtomicBool,
    has_incoming: Arc<Notify>,
}

/// What follows the header.
struct Chunks {
    stream: Stream<SnapshotChunk>,
    is_overtaken: CancellationToken,
}

impl Chunks {
    async fn next(&mut self) -> Result<Part, PeerError> {
        let chunk = tokio::select! {
            biased;
            () = self.is_overtaken.cancelled() => return Err(overtaken()),
            chunk = self.stream.next() => chunk,
        };
        let ended = || refused("a snapshot stream without a trailer: the sender stopped in the middle");
        chunk.and_then(|chunk| chunk.part).ok_or_else(ended)
    }
}

const RECEIVES: &str = "receives a snapshot";

fn refused(why: impl Into<String>) -> PeerError {
    PeerError::Refused(why.into())
}

fn overtaken() -> PeerError {
    PeerError::Unavailable("a later snapshot is received instead".to_owned())
}

fn storage(error: Error) -> PeerError {
    PeerError::Failed(format!("cannot store a received snapshot: {error}"))
}

impl Receiver {
    pub(crate) fn new(
        databases: Arc<Databases>,
        cluster_id: [u8; 16],
        group_id: u32,
        applied: watch::Receiver<Progress>,
        space: Arc<Space>,
    ) -> Self {
        let (last_sender, busy, lent, shortage, distrusts_files, has_incoming) = Default::default();
        Self {
            databases,
            cluster_id,
            group_id,
            applied,
            last_sender,
            busy,
            lent,
            space,
            shortage,
            distrusts_files,
            has_incoming,
        }
    }

    /// Reads a whole stream. A snapshot that is older than this replica, of another cluster, incomplete or
    /// damaged never reaches consensus.
    pub(crate) async fn receive(
        &self,
        environment: &Environment,
        mut chunks: Stream<SnapshotChunk>,
    ) -> Result<Reception, PeerError> {
        let Some(Part::Header(mut header)) = chunks.next().await.and_then(|chunk| chunk.part) else {
            return Err(refused("a snapshot stream that does not begin with a header"));
        };
        let (vote, meta) = self.check(&header)?;
        if meta.last_log_id <= self.applied.borrow().log_id {
            return Ok(Reception::AlreadyApplied { vote });
        }
        let (turn, is_overtaken) = self.take_turn(environment, vote.leader_id().term).await?;
        let environment = &turn.environment(environment);
        tracing::info!(
            last_log_id = meta.last_log_id.as_ref().map(tracing::field::display),
            "receiving a snapshot"
        );
        let mut chunks = Chunks { stream: chunks, is_overtaken };
        let database = match header.files.take() {
            Some(files) => self.receive_files(environment, files, header.events, &mut chunks).await?,
            None => self.receive_rows(environment, &header, &mut chunks).await?,
        };
        check_applied(environment, &database, &meta).await?;
        Ok(Reception::Complete(Box::new(Received { vote, meta, database, _turn: turn })))
    }

    async fn receive_rows(
        &self,
        environment: &Environment,
        &SnapshotHeader { feature_level, events, event_bytes, .. }: &SnapshotHeader,
        chunks: &mut Chunks,
    ) -> Result<Fresh, PeerError> {
        *self.shortage.lock() = None;
        let databases = Arc::clone(&self.databases);
        let create = move || {
            databases.destroy_incoming()?;
            let fresh = databases.create_fresh()?;
            fresh.db.expect_state(feature_level, event_bytes).map(|()| fresh)
        };
        let database = environment.blocking(create).await.map_err(storage)?;
        let operation = (events > 0).then(|| self.databases.operations.begin(RECEIVES, events));
        let mut loading = Loading::begin(environment, &database, operation).await?;
        loop {
            match chunks.next().await? {
                Part::Block(block) => loading = loading.add(environment, block).await?,
                Part::Trailer(trailer) => {
                    loading.finish(environment, &trailer).await?;
                    tracing::info!(rows = trailer.row_count, "received a snapshot");
                    return Ok(database);
                }
                Part::Header(_) | Part::Piece(_) => {
                    return Err(refused("a second header in a snapshot stream"));
                }
            }
        }
    }

    /// Waits until no other snapshot is being received. One of the same leader or of an earlier one is given up: that leader
    /// is gone, or cut off, and without this nothing might say so for minutes.
    async fn take_turn(
        &self,
        environment: &Environment,
        term: u64,
    ) -> Result<(Turn, CancellationToken), PeerError> {
        let is_overtaken = CancellationToken::new();
        {
            let mut last = self.last_sender.lock();
            if last.term > term {
                return Err(overtaken());
            }
            let before = std::mem::replace(&mut *last, Sender { term, is_overtaken: is_overtaken.clone() });
            before.is_overtaken.cancel();
        }
        self.lent.lock().cancel();
        let locking = Arc::clone(&self.busy).lock_owned();
        let lock = is_overtaken.run_until_cancelled(locking).await.ok_or_else(overtaken)?;
        // A scrub may have borrowed the turn just after the first time.
        self.lent.lock().cancel();
        Ok((Turn::new(lock, &self.databases, environment), is_overtaken))
    }

    /// The turn at the directory beside the current one, unless a snapshot is being received. The next snapshot cancels the token.
    pub(crate) fn lend_turn(&self) -> Option<(MutexGuard<'_, ()>, CancellationToken)> {
        let mut lent = self.lent.lock();
        let turn = self.busy.try_lock().ok()?;
        // An earlier scrub may not have finished its second half, so it keeps a token that is not cancelled.
        if lent.is_cancelled() {
            *lent = CancellationToken::new();
        }
        Some((turn, lent.clone()))
    }

    fn check(&self, header: &SnapshotHeader) -> Result<(Vote, Meta), PeerError> {
        if header.format_version != FORMAT_VERSION {
            return Err(refused(format!(
                "a snapshot of format {}, this release reads format {FORMAT_VERSION}",
                header.format_version
            )));
        }
        if header.cluster_id.as_ref() != self.cluster_id || header.group_id != self.group_id {
            return Err(refused("a snapshot of another cluster or group"));
        }
        let (Some(vote), Some(membership)) = (header.vote, &header.membership) else {
            return Err(refused("a snapshot header without vote or membership"));
        };
        let membership = convert::stored_membership_from_record(membership)
            .map_err(|error| refused(format!("a snapshot with an invalid membership: {error}")))?;
        let meta = Meta {
            last_log_id: header.last_log_id.as_ref().map(convert::log_id_from_record),
            last_membership: membership,
        };
        Ok((convert::vote_from_record(&vote), meta))
    }
}

/// The rows that have arrived, on their way into a fresh database.
struct Loading {
    load: Box<dyn BulkLoad>,
    digest: DigestBuilder,
    operation: Option<Operation>,
}

impl Loading {
    async fn begin(
        environment: &Environment,
        database: &Fresh,
        operation: Option<Operation>,
    ) -> Result<Self, PeerError> {
        let db = Arc::clone(&database.db);
        let load = environment.background(move || db.bulk_load()).await.map_err(storage)?;
        Ok(Self { load, digest: DigestBuilder::new(), operation })
    }

    async fn add(mut self, environment: &Environment, block: SnapshotBlock) -> Result<Self, PeerError> {
        environment
            .background(move || {
                for (key, value) in block::rows(&block).map_err(|error| refused(error.to_string()))? {
                    if tables::is_local(&key) {
                        return Err(refused("a row that every replica derives for itself"));
                    }
                    if let Some(operation) = self.operation.as_mut().filter(|_| tables::is_event_key(&key)) {
                        operation.count();
                    }
                    self.digest.add(&key, &value);
                    self.load.put(key, value).map_err(storage)?;
                }
                Ok(self)
            })
            .await
    }

    async fn finish(self, environment: &Environment, trailer: &SnapshotTrailer) -> Result<(), PeerError> {
        let digest = self.digest.finish();
        if digest.rows != trailer.row_count || digest.hash.as_slice() != trailer.digest.as_ref() {
            return Err(refused(format!(
                "a snapshot that arrived damaged: {digest}, but the sender had {} rows",
                trailer.row_count
            )));
        }
        environment.background(move || self.load.finish()).await.map_err(storage)
    }
}

/// Refuses meta data older than the rows: it would make this replica apply entries twice.
async fn check_applied(environment: &Environment, database: &Fresh, meta: &Meta) -> Result<(), PeerError> {
    let db = Arc::clone(&database.db);
    let applied = environment.blocking(move || db.get(&tables::raft_applied_key())).await.map_err(storage)?;
    if decode_applied(applied)? != meta.last_log_id {
        return Err(refused("a snapshot whose header does not match its rows"));
    }
    Ok(())
}

fn decode_applied(row: Option<Bytes>) -> Result<Option<LogId>, PeerError> {
    let decode = |row: Bytes| record::LogId::decode(row).map(|log_id| convert::log_id_from_record(&log_id));
    row.map(decode).transpose().map_err(|_| refused("a snapshot with an unreadable applied log id"))
}

#[cfg(test)]
mod tests;
