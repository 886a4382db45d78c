//! openraft's view of the state machine: chunks of committed entries become one batch each.
//!
//! The database has no write-ahead log: a batch is committed without a sync, and after a crash the Raft log
//! replays what is missing. Hence two orders that everything relies on:
//!
//! * An entry is applied only when it is durable in the *local* log. openraft allows committed > locally flushed;
//!   a database that is ahead of its log after a power cut could not be replayed.
//! * The log is purged only up to what the database has on stable storage.

pub(crate) mod chunk;
mod digests;
mod proposals;
mod replacement;

use std::{
    io,
    marker::PhantomData,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use openraft::{
    AsyncRuntime, OptionalSend, RaftSnapshotBuilder,
    storage::{ApplyResponder, EntryResponder, RaftStateMachine},
};
use parking_lot::Mutex;
use prost::Message;
use tidemark_proto::record;
use tidemark_state_machine::{
    Fault, Outcome, StateMachine,
    index::{
        backfill::{IndexBackfill, has_lost_indexes},
        orphans::Orphans,
    },
    schedule::NextMoments,
};
use tidemark_storage::{
    Read,
    contract::{Db, Snapshot},
    metadata, tables,
};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

pub use digests::Digests;
pub use proposals::Commit;
use proposals::Proposals;
use replacement::CopyBacklog;
pub(crate) use replacement::{Replacement, Step};

use crate::{
    archive::Hold,
    catch_up::CatchUps,
    convert,
    database::Databases,
    disk_health::Stopwatch,
    drain::Drain,
    environment::Environment,
    log::{LogHandle, backlog::Backlog},
    progress::Progress,
    snapshot::{Received, SnapshotData, Source},
    types::{Applied, CommittedLeaderId, Entry, LogId, Membership, Payload, StoredMembership, Types},
    wake_ups::WakeUps,
};

type SnapshotMeta = openraft::SnapshotMeta<CommittedLeaderId, Membership>;
/// A view of the state and its name.
type View = (SnapshotMeta, Arc<dyn Snapshot>);
type RaftSnapshot = openraft::storage::Snapshot<CommittedLeaderId, Membership, SnapshotData>;

/// A chunk ends after this many entries or bytes, so that a batch stays bounded and readers see progress.
pub(crate) const CHUNK_ENTRIES: usize = 256;
const CHUNK_BYTES: usize = 8 * 1024 * 1024;

/// A larger chunk gains more from a core of its own than it loses by changing threads.
const SHORT_CHUNK_BYTES: usize = 128 * 1024;

/// What the state machine, its snapshot builders and the group's duties share.
pub(crate) struct Replica {
    pub(crate) environment: Environment,
    pub(crate) databases: Arc<Databases>,
    pub(crate) log: LogHandle,
    pub(crate) digests: Arc<Digests>,
    pub(crate) progress: watch::Sender<Progress>,
    /// Notified when indexes may have to be built or removed: at the start, after a snapshot, and by commands.
    pub(crate) index_work: Notify,
    pub(crate) drain: Arc<Drain>,
    /// Counts chunks of the log that changed leases, and snapshots.
    pub(crate) lease_changes: watch::Sender<u64>,
    /// Counts chunks of the log that changed the catalog, and snapshots.
    pub(crate) catalog_changes: watch::Sender<u64>,
    /// Counts chunks of the log in which events came due or expired.
    pub(crate) left_rows: watch::Sender<u64>,
    /// Counts chunks of the log in which conditional events came due.
    pub(crate) ended_waits: watch::Sender<u64>,
    /// Who reads boundaries as they change.
    pub(crate) wake_ups: Arc<WakeUps>,
    /// For whom the log waits.
    pub(crate) catch_ups: Arc<CatchUps>,
    pub(crate) archive: Hold,
    pub(crate) proposals: Proposals,
    pub(crate) applying: Stopwatch,
    /// Present while a scrub copies the database.
    copy_backlog: Mutex<Option<CopyBacklog>>,
    /// Why nothing more is applied, in our own words.
    fault: OnceLock<String>,
    group_id: u32,
    machine: Mutex<StateMachine>,
}

/// Flushes the database on a blocking thread and returns whether that succeeded. After a failure the log keeps the
/// entries that are still needed, and the node stops if the disk failed or data is damaged.
pub(crate) async fn flush(replica: &Arc<Replica>) -> bool {
    let flushing = Arc::clone(replica);
    let flushed = replica.environment.blocking(move || flushing.flush()).await;
    flushed.inspect_err(|fault| tracing::error!(%fault, "could not flush the database")).is_ok()
}

impl Replica {
    pub(crate) fn open(
        environment: Environment,
        databases: Arc<Databases>,
        log: LogHandle,
        group_id: u32,
    ) -> Result<Self, Fault> {
        let progress = read_progress(&*databases.current().snapshot()?)?;
        // A crash between the install of a snapshot and the purge after it: openraft purges at once at the start.
        if let Some(durable) = decode_log_id(databases.current().durable_applied()?)? {
            log.set_purge_limit(durable.index);
        }
        Ok(Self {
            digests: Arc::new(Digests::new(progress.index())),
            progress: watch::Sender::new(progress),
            index_work: Notify::new(),
            drain: Arc::default(),
            lease_changes: watch::Sender::new(0),
            catalog_changes: watch::Sender::new(0),
            left_rows: watch::Sender::new(0),
            ended_waits: watch::Sender::new(0),
            wake_ups: Arc::default(),
            catch_ups: Arc::default(),
            archive: Hold::new(&*databases.current())?,
            proposals: Proposals::default(),
            applying: Stopwatch::default(),
            copy_backlog: Mutex::default(),
            fault: OnceLock::new(),
            machine: Mutex::new(StateMachine::new()),
            environment,
            databases,
            log,
            group_id,
        })
    }

    /// Why nothing more is written, as the log or the state machine said it.
    pub(crate) fn fault(&self) -> Option<String> {
        let of_log = || self.log.current_fault().map(|fault| fault.to_string());
        self.fault.get().cloned().or_else(|| self.databases.fault().borrow().clone()).or_else(of_log)
    }

    /// Takes one step of building indexes, between chunks of the log. Returns how long it held apply up; nothing if no work is
    /// left. Blocks.
    pub(crate) fn fill_indexes(
        &self,
        backfill: &mut IndexBackfill,
        rows: usize,
    ) -> Result<Option<Duration>, Fault> {
        self.between_chunks(|db| {
            let began = self.environment.clock.monotonic();
            backfill.set_database(self.databases.number());
            let Some(batch) = backfill.step(db, rows)? else { return Ok(None) };
            if !batch.is_empty() {
                self.commit(db, batch)?;
            }
            Ok(Some(self.environment.clock.monotonic().saturating_sub(began)))
        })
    }

    /// Has the entries of `orphans` removed, as those of dropped indexes are. Blocks.
    pub(crate) fn drop_orphans(&self, orphans: &Orphans) -> Result<(), Fault> {
        self.between_chunks(|db| self.commit(db, orphans.list_as_dropped(db)?))?;
        // The builder looks only at boundaries that have changed.
        self.wake_ups.wake_all();
        self.index_work.notify_one();
        Ok(())
    }

    /// Notes and returns whether the database has lost its indexes. Blocks.
    pub(crate) fn check_lost_indexes(&self) -> Result<bool, Fault> {
        self.between_chunks(|db| has_lost_indexes(db).inspect(|lost| self.drain.set_lacks_indexes(*lost)))
    }

    /// Puts everything applied so far on stable storage and lets the log be purged up to it. Blocks.
    pub(crate) fn flush(&self) -> Result<Option<LogId>, Fault> {
        let db = self.databases.current();
        db.flush()?;
        let durable = decode_log_id(db.durable_applied()?)?;
        // A sync that succeeds after one that failed says nothing about the pages that the system has dropped.
        if let Some(durable) = durable
            && self.databases.fault().borrow().is_none()
        {
            self.log.set_purge_limit(durable.index);
        }
        Ok(durable)
    }

    /// The durable applied log id. Blocks.
    pub(crate) fn durable_applied(&self) -> Result<Option<LogId>, Fault> {
        decode_log_id(self.databases.current().durable_applied()?)
    }

    /// Applies entries that are durable in the log, in order, and makes what they write visible. Blocks.
    pub(crate) fn apply(&self, entries: Vec<Entry>) -> Result<Vec<Applied>, Fault> {
        let mut applied = Vec::with_capacity(entries.len());
        let mut machine = self.machine.lock();
        let mut entries = entries.into_iter().peekable();
        while entries.peek().is_some() {
            let db = self.databases.current();
            let mut digest = None;
            let source = chunk::Source { group_id: self.group_id, proposals: Some(&self.proposals) };
            let (mut chunk, last) = source.apply(machine.begin(&*db)?, &mut entries, |_, outcome| {
                if let Some(Outcome::Digest { digest_id }) = outcome {
                    digest = Some(digest_id);
                }
                applied.push(Applied(outcome));
            })?;
            // Readers page by positions and wait for applied indexes: both may only grow.
            assert!(Some(last) > self.progress.borrow().log_id, "entries are applied once and in order");
            self.commit(&*db, std::mem::take(&mut chunk.batch))?;
            if chunk.leases_changed {
                self.lease_changes.send_modify(|count| *count += 1);
            }
            if chunk.catalog_changed {
                self.catalog_changes.send_modify(|count| *count += 1);
            }
            if chunk.archive_changed {
                self.archive.refresh(&*db)?;
            }
            if chunk.passed.left_rows {
                self.left_rows.send_modify(|count| *count += 1);
            }
            if chunk.passed.ended_waits {
                self.ended_waits.send_modify(|count| *count += 1);
            }
            self.progress.send_modify(|progress| {
                *progress = Progress {
                    log_id: Some(last),
                    clock_ms: chunk.clock_ms,
                    last_event_id: chunk.last_event_id.get(),
                    feature_level: chunk.feature_level,
                    next: chunk.next,
                    flooded_at_ms: if chunk.passed.is_flood() {
                        chunk.clock_ms
                    } else {
                        progress.flooded_at_ms
                    },
                };
            });
            self.wake_ups.announce(&mut chunk);
            if chunk.indexes_changed {
                self.index_work.notify_one();
            }
            if let Some(digest_id) = digest {
                let operations = self.databases.operations.clone();
                self.digests.compute(&self.environment, operations, digest_id, last, db.snapshot()?);
            }
        }
        Ok(applied)
    }

    fn view(&self) -> Result<Option<View>, Fault> {
        let snapshot = self.databases.current().snapshot()?;
        // The log id comes from the view itself: meta older than the data would make the receiver apply twice.
        let (log_id, membership) = read_applied(&*snapshot)?;
        Ok(log_id.map(|log_id| {
            (SnapshotMeta { last_log_id: Some(log_id), last_membership: membership }, snapshot)
        }))
    }

    fn install(&self, received: Received) -> Result<(), io::Error> {
        let mut machine = self.machine.lock();
        let progress =
            received.database.db.snapshot().map_err(Fault::from).and_then(|view| read_progress(&*view));
        let progress = progress.map_err(io::Error::other)?;
        // Rows come without index entries, and the sender of files may still have been building its own.
        self.drain.set_lacks_indexes(true);
        self.switch(received.database, progress.index()).map_err(io::Error::other)?;
        *machine = StateMachine::new();
        self.archive.refresh(&*self.databases.current()).map_err(io::Error::other)?;
        self.lease_changes.send_modify(|count| *count += 1);
        self.catalog_changes.send_modify(|count| *count += 1);
        self.digests.skip(progress.index());
        self.progress.send_replace(progress);
        self.wake_ups.wake_all();
        self.index_work.notify_one();
        Ok(())
    }
}

fn encode_log_id(log_id: &LogId) -> Bytes {
    convert::log_id_to_record(log_id).encode_to_vec().into()
}

fn decode_log_id(row: Option<Bytes>) -> Result<Option<LogId>, Fault> {
    let decode = |row: Bytes| record::LogId::decode(row).map(|log_id| convert::log_id_from_record(&log_id));
    row.map(decode).transpose().map_err(|source| Fault::Undecodable { source })
}

/// The last applied entry and the membership.
pub(crate) fn read_applied(
    source: &(impl Read + ?Sized),
) -> Result<(Option<LogId>, StoredMembership), Fault> {
    let log_id = decode_log_id(source.get(&tables::raft_applied_key())?)?;
    let Some(row) = source.get(&tables::raft_membership_key())? else {
        return Ok((log_id, StoredMembership::default()));
    };
    let stored = record::StoredMembership::decode(row).map_err(|source| Fault::Undecodable { source })?;
    let stored = convert::stored_membership_from_record(&stored).map_err(|_| Fault::CorruptRow {
        table: "metadata",
        key: tables::raft_membership_key().to_vec(),
        source: None,
    })?;
    Ok((log_id, stored))
}

/// How far the state is.
pub(crate) fn read_progress(source: &(impl Read + ?Sized)) -> Result<Progress, Fault> {
    Ok(Progress {
        log_id: decode_log_id(source.get(&tables::raft_applied_key())?)?,
        clock_ms: metadata::read_clock(source)?.0,
        last_event_id: metadata::read_last_id(source)?.get(),
        feature_level: tidemark_state_machine::read::feature_level(source)?,
        next: NextMoments::read(source)?,
        flooded_at_ms: 0,
    })
}

/// The state machine that openraft drives.
pub(crate) struct Machine<RT> {
    replica: Arc<Replica>,
    runtime: PhantomData<fn() -> RT>,
}

impl<RT> Machine<RT> {
    pub(crate) fn new(replica: Arc<Replica>) -> Self {
        Self { replica, runtime: PhantomData }
    }
}

impl<RT: AsyncRuntime> Machine<RT> {
    async fn apply_chunk(
        &self,
        entries: Vec<Entry>,
        responders: Vec<Option<ApplyResponder<Types<RT>>>>,
    ) -> Result<(), io::Error> {
        let Some(last) = entries.last() else { return Ok(()) };
        self.replica.log.wait_durable(last.log_id.index).await.map_err(io::Error::other)?;
        let replica = Arc::clone(&self.replica);
        for entry in &entries {
            if let Payload::Normal(command) = &entry.payload {
                let now = || Commit { at: Instant::now(), sync: replica.log.stopwatch().latest_lap() };
                replica.proposals.note_commit(&command.0, now);
            }
        }
        let _work = self.replica.applying.start();
        // An index build holds the lock for milliseconds.
        let is_short = entries.iter().map(payload_bytes).sum::<usize>() <= SHORT_CHUNK_BYTES
            && !replica.machine.is_locked();
        let (environment, apply) = (&self.replica.environment, move || replica.apply(entries));
        let applied =
            if is_short { environment.short(apply).await } else { environment.blocking(apply).await };
        let applied = applied
            .inspect_err(|fault| {
                tracing::error!(%fault, "cannot apply: this replica stops");
                self.replica.fault.get_or_init(|| fault.to_string());
            })
            .map_err(io::Error::other)?;
        for (responder, applied) in responders.into_iter().zip(applied) {
            if let Some(responder) = responder {
                responder.send(applied);
            }
        }
        Ok(())
    }
}

fn payload_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        Payload::Normal(command) => command.0.len(),
        Payload::Blank | Payload::Membership(_) => 0,
    }
}

impl<RT: AsyncRuntime> RaftStateMachine<Types<RT>> for Machine<RT> {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder<RT>;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let replica = Arc::clone(&self.replica);
        let state = self.replica.environment.blocking(move || read_applied(&*replica.databases.current()));
        state.await.map_err(io::Error::other)
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<Types<RT>>, io::Error>> + Unpin + OptionalSend,
    {
        let (mut chunk, mut responders, mut bytes) = (Vec::new(), Vec::new(), 0);
        let mut backlog = Backlog::default();
        while let Some((entry, responder)) = entries.try_next().await? {
            let entry = backlog.complete(&self.replica.log, entry, entries.size_hint().0).await?;
            bytes += payload_bytes(&entry);
            chunk.push(entry);
            responders.push(responder);
            if chunk.len() >= CHUNK_ENTRIES || bytes >= CHUNK_BYTES {
                self.apply_chunk(std::mem::take(&mut chunk), std::mem::take(&mut responders)).await?;
                bytes = 0;
            }
        }
        self.apply_chunk(chunk, responders).await
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder<RT> {
        SnapshotBuilder { replica: Arc::clone(&self.replica), runtime: PhantomData }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        let SnapshotData::Received(received) = snapshot else {
            return Err(io::Error::other("a view of this replica's own database cannot be installed"));
        };
        assert_eq!(&received.meta, meta, "consensus installs the snapshot that was received");
        let replica = Arc::clone(&self.replica);
        self.replica.environment.blocking(move || replica.install(*received)).await?;
        tracing::info!(
            last_log_id = meta.last_log_id.as_ref().map(tracing::field::display),
            "installed a snapshot"
        );
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<RaftSnapshot>, io::Error> {
        let replica = Arc::clone(&self.replica);
        let view =
            self.replica.environment.blocking(move || replica.view()).await.map_err(io::Error::other)?;
        let databases = Arc::clone(&self.replica.databases);
        Ok(view.map(|(meta, snapshot)| openraft::storage::Snapshot {
            meta,
            snapshot: SnapshotData::Source(Source { snapshot, databases: Some(databases) }),
        }))
    }
}

/// Makes what openraft calls a snapshot: a durable state up to which the log may be purged.
pub(crate) struct SnapshotBuilder<RT> {
    replica: Arc<Replica>,
    runtime: PhantomData<fn() -> RT>,
}

impl<RT: AsyncRuntime> RaftSnapshotBuilder<Types<RT>> for SnapshotBuilder<RT> {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<RaftSnapshot, io::Error> {
        let replica = Arc::clone(&self.replica);
        let built = self.replica.environment.blocking(move || {
            let view = replica.view()?;
            // The purge that follows must find the view's state on stable storage.
            replica.flush()?;
            Ok::<_, Fault>(view)
        });
        let view = built.await.map_err(io::Error::other)?;
        let (meta, snapshot) =
            view.ok_or_else(|| io::Error::other("nothing is applied, so there is no snapshot"))?;
        Ok(openraft::storage::Snapshot {
            meta,
            snapshot: SnapshotData::Source(Source { snapshot, databases: None }),
        })
    }
}

#[cfg(test)]
mod tests {
    use tidemark_storage::Overlay;

    use super::*;

    #[test]
    fn a_membership_row_that_makes_no_sense_is_an_error() {
        // A voter that is no member.
        let mut membership = record::Membership::default();
        membership.configs.push(Default::default());
        membership.configs[0].node_ids.push(7);
        let row = record::StoredMembership { membership: Some(membership), ..Default::default() };
        let mut state = Overlay::empty();
        state.put(tables::raft_membership_key(), row.encode_to_vec());
        assert!(matches!(read_applied(&state), Err(Fault::CorruptRow { .. })));
    }
}
