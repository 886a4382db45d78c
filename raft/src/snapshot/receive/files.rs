//! Receives a snapshot as files: when to accept them, and how to check them before they become a database.

use std::{
    ops::ControlFlow,
    sync::{Arc, Weak, atomic::Ordering::Relaxed},
    time::Duration,
};

use tidemark_proto::peer::{
    KeptFile, OfferFilesRequest, OfferFilesResponse, SnapshotFiles, snapshot_chunk::Part,
};
use tidemark_state_machine::scrub::Scrubs;
use tidemark_storage::{Batch, Db, Durability, Error, ErrorKind, KeyRange, tables};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::{
    Chunks, RECEIVES, Receiver,
    incoming::{self, Added, Incoming},
    overtaken, refused, storage,
};
use crate::{
    convert, database::Fresh, environment::Environment, log::LogHandle, peer::PeerError,
    snapshot::file_format,
};

/// Further files are sent again, because the response must fit into a message.
const KEPT_MAX: usize = 10_000;

/// A lack of room counts for this long. Each new attempt costs the sender a checkpoint, which may have shrunk.
const SHORTAGE_LASTS: Duration = Duration::from_secs(60);

/// Before an offer is refused again, so that the leader does not ask five times a second.
const REFUSAL_PAUSE: Duration = Duration::from_millis(500);

/// Bytes of rows that one step of the check reads.
const CHECKED_BYTES: usize = 8 << 20;

impl Receiver {
    pub(crate) async fn answer_offer(
        &self,
        environment: &Environment,
        offer: OfferFilesRequest,
    ) -> Result<OfferFilesResponse, PeerError> {
        let has_it =
            offer.last_log_id.as_ref().map(convert::log_id_from_record) <= self.applied.borrow().log_id;
        if has_it
            || self.distrusts_files.load(Relaxed)
            || !self.takes(environment, offer.format, offer.scrubbed).await
        {
            return Ok(OfferFilesResponse::default());
        }
        let shortage = *self.shortage.lock();
        if let Some((needed, at)) = shortage
            && at.elapsed() < SHORTAGE_LASTS
            && needed > self.space.room_bytes()
        {
            sleep(REFUSAL_PAUSE).await;
            return Err(no_room(needed));
        }
        let (vfs, dir) = (Arc::clone(&environment.vfs), self.databases.incoming_dir());
        let kept = environment.blocking(move || incoming::kept(&*vfs, &dir)).await.unwrap_or_default();
        let kept = kept.into_iter().take(KEPT_MAX).map(|(name, hash)| KeptFile { name, hash });
        Ok(OfferFilesResponse { wants_files: true, kept: kept.collect() })
    }

    /// Files have removed rows until a scrub, and this member may have reported one that the sender has yet to do.
    async fn takes(&self, environment: &Environment, format: String, scrubbed: u64) -> bool {
        let db = self.databases.current();
        let takes = move || {
            file_format(&*db) == Some(format) && Scrubs::read(&*db).is_ok_and(|own| own.scrubbed <= scrubbed)
        };
        environment.blocking(takes).await
    }

    pub(crate) fn needed_bytes(&self) -> Option<u64> {
        self.shortage.lock().filter(|(_, at)| at.elapsed() < 2 * SHORTAGE_LASTS).map(|(needed, _)| needed)
    }

    pub(super) async fn receive_files(
        &self,
        environment: &Environment,
        SnapshotFiles { format, scrubbed, bytes, kept_names }: SnapshotFiles,
        events: u64,
        chunks: &mut Chunks,
    ) -> Result<Fresh, PeerError> {
        let unwanted = || PeerError::Unavailable("this member no longer takes these files".to_owned());
        if !self.takes(environment, format.clone(), scrubbed).await {
            return Err(unwanted());
        }
        self.has_incoming.notify_one();
        let (vfs, databases) = (Arc::clone(&environment.vfs), Arc::clone(&self.databases));
        let open = move || {
            databases.destroy_fresh().map_err(storage)?;
            Incoming::open(vfs, databases, &kept_names)
        };
        let (mut incoming, kept_bytes) = environment.blocking(open).await?;
        let needed = bytes.saturating_sub(kept_bytes);
        *self.shortage.lock() = (needed > self.space.room_bytes()).then(|| (needed, Instant::now()));
        if self.shortage.lock().is_some() {
            return Err(no_room(needed));
        }
        let (operation, mut sent_bytes) = (self.databases.operations.begin(RECEIVES, bytes), 0);
        let count = loop {
            let piece = match chunks.next().await? {
                Part::Piece(piece) => piece,
                Part::Trailer(trailer) => break trailer.row_count,
                Part::Header(_) | Part::Block(_) => return Err(refused("rows in a snapshot of files")),
            };
            let added;
            (added, incoming) = environment.background(move || (incoming.add(piece), incoming)).await;
            match added? {
                Added::Sent(bytes) => {
                    sent_bytes += bytes;
                    operation.add(bytes);
                }
                Added::Kept(bytes) => operation.skip(bytes),
            }
        };
        environment.blocking(move || incoming.finish(count)).await?;
        drop(operation);
        let db = self.open_checked(environment, events, &chunks.is_overtaken).await?;
        // The last step of a scrub may have overlapped with the first check.
        if !self.takes(environment, format, scrubbed).await {
            return Err(unwanted());
        }
        tracing::info!(files = count, bytes, sent_bytes, "received a snapshot");
        Ok(self.databases.adopt(db))
    }

    /// Reads every row, because the hashes cannot show damage that the sender's disk has done.
    async fn open_checked(
        &self,
        environment: &Environment,
        events: u64,
        is_overtaken: &CancellationToken,
    ) -> Result<Arc<dyn Db>, PeerError> {
        let failed = |error: Error| {
            if matches!(error.kind(), ErrorKind::Io | ErrorKind::NoSpace) {
                self.databases.report(&error);
                return storage(error);
            }
            // For rows, the sender reads everything itself, and stops if it is damaged.
            self.distrusts_files.store(true, Relaxed);
            tracing::warn!(%error, "the received files are unusable, so this member asks for rows");
            refused("a snapshot with damaged files")
        };
        let databases = Arc::clone(&self.databases);
        let db = environment.blocking(move || databases.open_received()).await.map_err(failed)?;
        let (operation, mut rest) =
            (self.databases.operations.begin("checks a snapshot", events), Some(KeyRange::ALL));
        while let Some(range) = rest {
            if is_overtaken.is_cancelled() {
                return Err(overtaken());
            }
            let db = Arc::clone(&db);
            let events;
            (rest, events) =
                environment.background(move || check_some(&*db, &range)).await.map_err(failed)?;
            operation.add(events);
        }
        // The first would let this member's log escape its scrub, and the second is of a standby that the sender once was.
        let mut batch = Batch::new();
        batch.delete(tables::scrubbed_key());
        batch.delete(tables::archive_cursor_key());
        environment.blocking(move || db.commit(batch, Durability::Flushed).map(|()| db)).await.map_err(failed)
    }

    /// Removes the kept files once the member applies a leader's entries again.
    pub(crate) fn discard_unneeded(
        self: &Arc<Self>,
        environment: Environment,
        log: LogHandle,
    ) -> impl Future<Output = ()> + use<> {
        let (receiver, has_incoming, mut applied) =
            (Arc::downgrade(self), Arc::clone(&self.has_incoming), self.applied.clone());
        async move {
            loop {
                let end = log.last_log_id().map_or(0, |log_id| log_id.index);
                let has_passed = applied.wait_for(|progress| progress.index() > end).await.is_ok();
                let Some(receiver) = Weak::upgrade(&receiver).filter(|_| has_passed) else { return };
                let turn = receiver.busy.lock().await;
                *receiver.shortage.lock() = None;
                let databases = Arc::clone(&receiver.databases);
                // A failure is reported.
                let _ = environment.blocking(move || databases.destroy_incoming()).await;
                drop(turn);
                drop(receiver);
                has_incoming.notified().await;
            }
        }
    }
}

fn no_room(needed: u64) -> PeerError {
    refused(format!(
        "a snapshot that needs {needed} bytes beyond limits.min_free_bytes: enlarge its disk, or replace it"
    ))
}

/// Returns what is left of `range`, and the number of events that were read.
fn check_some(db: &dyn Db, range: &KeyRange) -> Result<(Option<KeyRange>, u64), Error> {
    let (mut rest, mut events, mut bytes) = (None, 0, 0);
    db.snapshot()?.copy(range, &mut |key, value| {
        bytes += key.len() + value.len();
        events += u64::from(tables::is_event_key(key));
        if bytes < CHECKED_BYTES {
            return ControlFlow::Continue(());
        }
        rest = Some(KeyRange { lower: Some(tables::just_after(key)), upper: None });
        ControlFlow::Break(())
    })?;
    Ok((rest, events))
}
