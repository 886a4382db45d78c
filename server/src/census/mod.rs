//! Counts the event types of boundaries while somebody asks for them, and remembers the results.
//!
//! One task does all counting, so its pace bounds the load however many callers there are. Names may be personal data: nothing here
//! logs them, and an erasure or a deletion frees them.

mod results;

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Once,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use tidemark_proto::ApiError;
use tidemark_raft::environment::{Environment, pace::Pacer};
use tidemark_state_machine::{
    Boundary, Fault,
    read::{self, Census},
};
use tidemark_storage::{
    BoundaryHash, Direction, KeyRange, Position, Read, Snapshot, contract::Visit, error::Error,
};
use tokio::{
    sync::{Mutex, Notify},
    time::{Instant, sleep, timeout, timeout_at},
};

use self::results::Results;
pub(crate) use self::results::Wanted;
use crate::{convert::errors, reads::StateReader};

/// How soon an idle node frees the result of a boundary that was erased from or deleted.
const SWEEP_EVERY: Duration = Duration::from_secs(1);

pub(crate) struct Censuses {
    reads: Arc<StateReader>,
    environment: Environment,
    results: Arc<Mutex<Results>>,
    started: Once,
    asked: Notify,
    pub(crate) events_counted: AtomicU64,
    pub(crate) bytes: AtomicU64,
}

impl Censuses {
    pub(crate) fn new(reads: Arc<StateReader>, environment: Environment) -> Arc<Self> {
        Arc::new(Self {
            reads,
            environment,
            results: Arc::default(),
            started: Once::new(),
            asked: Notify::new(),
            events_counted: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
        })
    }

    /// Waits until the count is as `wanted`, at most until `wait_until`. Then shows it to `describe`, with the cut at its beginning.
    pub(crate) async fn describe<T: Send + 'static>(
        self: &Arc<Self>,
        boundary: &Boundary,
        wanted: Wanted,
        wait_until: Instant,
        describe: impl FnOnce(&Census, Option<Position>) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        self.started.call_once(|| self.environment.executor.spawn(Box::pin(Arc::clone(self).count())));
        let mut progress = self.results.lock().await.ask(boundary, wanted, Instant::now());
        self.asked.notify_one();
        let ended = progress.wait_for(|progress| !matches!(progress, Ok(reached) if *reached < wanted.until));
        drop(timeout_at(wait_until, ended).await);
        progress.borrow().clone()?;
        let (results, hash) = (Arc::clone(&self.results).lock_owned().await, boundary.hash());
        // A result that took the place of this one may be that of another incarnation.
        let is_kept = progress.has_changed().is_ok();
        let described = self.environment.blocking(move || match results.get(hash).filter(|_| is_kept) {
            Some(entry) => describe(&entry.census, entry.cut),
            None => describe(&Census::default(), None),
        });
        Ok(described.await)
    }

    async fn count(self: Arc<Self>) {
        let (changes, progress) = (self.reads.raft().changed_boundaries(), self.reads.raft().progress());
        let last_event_id = || progress.borrow().last_event_id;
        let mut pacer = Pacer::new(last_event_id());
        loop {
            let mut results = Arc::clone(&self.results).lock_owned().await;
            let began = Instant::now();
            let (pace, next) = (pacer.pace(last_event_id(), began), results.next_turn(began));
            let suspects = results.among(changes.take_with(Some(BTreeSet::new())));
            if next.is_some() || !suspects.is_empty() {
                let this = Arc::clone(&self);
                let step = move || {
                    suspects.into_iter().for_each(|hash| this.visit(&mut results, hash, None));
                    next.into_iter().for_each(|hash| this.visit(&mut results, hash, Some(pace.rows)));
                    results
                };
                results = self.environment.blocking(step).await;
            }
            self.bytes.store(results.bytes() as u64, Ordering::Relaxed);
            drop(results);
            match next {
                Some(_) => sleep(pace.rest_after(began.elapsed())).await,
                None => timeout(SWEEP_EVERY, self.asked.notified()).await.unwrap_or_default(),
            }
        }
    }

    /// Discards a result that is outdated. Otherwise counts `rows` more rows, if any.
    fn visit(&self, results: &mut Results, hash: BoundaryHash, rows: Option<usize>) {
        results.update(hash, |entry| {
            let mut visit = || -> Result<bool, Fault> {
                let database = self.reads.raft().database();
                let snapshot = database.snapshot()?;
                let boundary =
                    read::shared_boundary(&*snapshot, hash)?.filter(|boundary| entry.describes(boundary));
                if let Some((boundary, rows)) = boundary.as_ref().zip(rows) {
                    let before = entry.census.events;
                    entry.census.advance(
                        &Uncached(&*snapshot),
                        boundary,
                        &self.reads.first_visible(),
                        entry.until,
                        rows,
                    )?;
                    self.events_counted.fetch_add(entry.census.events - before, Ordering::Relaxed);
                }
                Ok(boundary.is_some())
            };
            visit().map_err(|fault| errors::fault(&fault))
        });
    }
}

/// A count reads each event once, so it leaves the cache of the engine to others.
struct Uncached<'a>(&'a dyn Snapshot);

impl Read for Uncached<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        Snapshot::get(self.0, key)
    }

    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<(), Error> {
        match direction {
            Direction::Ascending => self.0.copy(range, visit),
            Direction::Descending => Snapshot::scan(self.0, range, direction, visit),
        }
    }
}
