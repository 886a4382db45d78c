//! The log's handle for all callers except openraft: durability, purge limit, statistics, closing.

use std::{fmt, sync::Arc, time::Duration};

use tokio::sync::oneshot;

use super::{
    Error, LogReader,
    queue::{Completion, Request},
    state::{Shared, SyncTimes, WriterGuard},
};
use crate::types::LogId;

/// Cheap to clone.
#[derive(Clone)]
pub struct LogHandle {
    writer_guard: Arc<WriterGuard>,
}

impl fmt::Debug for LogHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogHandle").field("directory", &self.shared().directory).finish_non_exhaustive()
    }
}

/// How the log is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Index of the first entry; none when the log holds none.
    pub first_index: Option<u64>,
    /// Index of the last entry; none when the log holds none.
    pub last_index: Option<u64>,
    /// Index up to which entries are durable here.
    pub durable_index: Option<u64>,
    /// Index up to which entries were purged.
    pub purged_index: Option<u64>,
    /// Segment files.
    pub segments: u64,
    /// Size of the segment files, reserved space included.
    pub bytes_on_disk: u64,
    /// Size of the entries in memory.
    pub cached_bytes: u64,
    /// Entries appended since the log was opened.
    pub appended_entries: u64,
    /// Writes since the log was opened.
    pub writes: u64,
    /// Bytes written since the log was opened, headers of segments aside.
    pub written_bytes: u64,
    /// Syncs of records since the log was opened.
    pub syncs: u64,
    /// How long they took.
    pub sync_times: SyncTimes,
    /// Median duration of recent syncs.
    pub sync_p50: Duration,
    /// 99th percentile of the duration of recent syncs.
    pub sync_p99: Duration,
    /// Purges that were clamped: each is a bug.
    pub clamped_purges: u64,
}

impl LogHandle {
    pub(super) fn new(writer_guard: Arc<WriterGuard>) -> Self {
        Self { writer_guard }
    }

    pub(super) fn shared(&self) -> &Arc<Shared> {
        &self.writer_guard.0
    }

    pub(crate) fn stopwatch(&self) -> &crate::disk_health::Stopwatch {
        &self.shared().stopwatch
    }

    /// Index of the last entry that is durable here, or up to which the log was purged.
    pub fn durable_index(&self) -> Option<u64> {
        self.shared().state.lock().durable_next.checked_sub(1)
    }

    /// Index up to which the log was purged.
    pub fn purged_index(&self) -> Option<u64> {
        self.shared().state.lock().carried.purged.map(|purged| purged.index)
    }

    /// The last entry, durable or not, or where the log was purged when it holds none.
    pub fn last_log_id(&self) -> Option<LogId> {
        self.shared().state.lock().last_log_id()
    }

    /// Waits until the entry at `index` is durable here. Apply waits for it: a state machine ahead of its log
    /// cannot be recovered.
    ///
    /// # Errors
    /// What ended the log before.
    pub async fn wait_durable(&self, index: u64) -> Result<(), Arc<Error>> {
        let mut progress = self.shared().progress();
        let reached = progress
            .wait_for(|progress| progress.durable_next > index || progress.ended.is_some())
            .await
            .map_err(|_| Arc::new(Error::WriterEnded))?;
        match &reached.ended {
            Some(error) if reached.durable_next <= index => Err(error.clone()),
            _ => Ok(()),
        }
    }

    /// Allows purges up to this index: what the state machine has made durable. It never goes back.
    pub fn set_purge_limit(&self, index: u64) {
        let mut state = self.shared().state.lock();
        state.purge_limit = state.purge_limit.max(Some(index));
    }

    /// The largest payload of an entry that fits into a segment, in bytes. A larger entry gets a segment of its own size.
    pub fn entry_bytes_max(&self) -> u64 {
        self.shared().entry_bytes_max
    }

    /// The size of these entries on disk, as far as they are written. `u64::MAX` if one was purged.
    pub(crate) fn entry_bytes(&self, indexes: std::ops::RangeInclusive<u64>) -> u64 {
        let state = self.shared().state.lock();
        if !indexes.is_empty() && *indexes.start() < state.first() {
            return u64::MAX;
        }
        indexes.filter_map(|index| state.index.locate(index)).map(|(_, place)| u64::from(place.bytes)).sum()
    }

    /// Reads entries, for tools and checks that compare the logs of members.
    pub fn reader(&self) -> LogReader {
        LogReader::new(Arc::clone(&self.writer_guard))
    }

    /// How the log is doing now.
    pub fn stats(&self) -> Stats {
        let state = self.shared().state.lock();
        let (first, next) = (state.first(), state.cache.next());
        let counters = &state.counters;
        Stats {
            first_index: (first < next).then_some(first),
            last_index: (first < next).then(|| next - 1),
            durable_index: state.durable_next.checked_sub(1),
            purged_index: state.carried.purged.map(|purged| purged.index),
            segments: state.index.segments().count() as u64,
            bytes_on_disk: state.index.segments().map(|segment| segment.file_bytes).sum(),
            cached_bytes: state.cache.bytes(),
            appended_entries: counters.appended_entries,
            writes: counters.writes,
            written_bytes: counters.written_bytes,
            syncs: counters.syncs,
            sync_times: counters.sync_times,
            sync_p50: counters.percentile(50),
            sync_p99: counters.percentile(99),
            clamped_purges: counters.clamped_purges,
        }
    }

    /// Waits until everything requested so far is durable, and segments purged so far are gone.
    ///
    /// # Errors
    /// What ended the log before.
    pub async fn flush(&self) -> Result<(), Arc<Error>> {
        self.request(|done| Request::Flush { done }).await
    }

    /// Begins a new segment, and returns the sequence number of the newest one.
    pub(crate) async fn roll(&self) -> Result<u64, Arc<Error>> {
        self.request(|done| Request::Roll { done }).await?;
        Ok(self.shared().state.lock().index.segments().next_back().map_or(0, |segment| segment.sequence))
    }

    /// Writes and syncs everything requested so far and a closing record, and ends the log; its directory can be
    /// opened again. A second close has nothing to do.
    ///
    /// # Errors
    /// What ended the log before.
    pub async fn close(&self) -> Result<(), Arc<Error>> {
        match self.request(|done| Request::Close { done }).await {
            Err(error) if matches!(*error, Error::Closed) => Ok(()),
            result => result,
        }
    }

    /// Resolves when the log has ended by a fault, with it; never after a close. The node must stop then.
    pub async fn fault(&self) -> Arc<Error> {
        self.shared().has_ended.cancelled().await;
        match self.current_fault() {
            Some(fault) => fault,
            None => std::future::pending().await,
        }
    }

    /// The fault that has ended the log, if any.
    pub fn current_fault(&self) -> Option<Arc<Error>> {
        let ended = self.shared().progress().borrow().ended.clone();
        ended.filter(|error| !matches!(**error, Error::Closed))
    }

    async fn request(&self, request: impl FnOnce(Completion) -> Request) -> Result<(), Arc<Error>> {
        let (sender, receiver) = oneshot::channel();
        let done = Box::new(move |result| drop(sender.send(result)));
        self.shared().queue.push(request(done))?;
        receiver.await.unwrap_or_else(|_| Err(Arc::new(Error::WriterEnded)))
    }
}
