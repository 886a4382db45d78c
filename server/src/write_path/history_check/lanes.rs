//! Where checks run: many short ones per snapshot on one lane, long ones each by itself on another.
//!
//! A save that passes a short check goes on to the sequencer at once, with all others of its snapshot: so they share an
//! entry of the log, and no task wakes up in between. On a busy machine each change of threads costs more than many
//! checks.

use std::{collections::VecDeque, sync::Arc};

use parking_lot::Mutex;
use tidemark_raft::{Handle, environment::Environment};
use tidemark_state_machine::{
    Fault,
    command::AppendRequest,
    index::unfinished_index,
    read::{self, HistoryCheck, HistoryView, RowBudget, check_history},
};
use tidemark_storage::Snapshot;
use tokio::{sync::Semaphore, time::Instant};

use super::{Options, costly::CostlyConditions};
use crate::{
    scan_budget::{SHORT_SEARCH_KEYS, ScanBudget},
    write_path::{
        request::{SubmitError, WriteRequest},
        sequencer::{Attempt, AttemptResult, Checking, Sequencer},
    },
};

/// Checks that share a snapshot.
const CHECKS_PER_SNAPSHOT: usize = 64;

/// The name and value of the limit that a search reaches first.
pub(super) type ScanLimit = (&'static str, u64);

struct Job {
    request: Arc<AppendRequest>,
    attempt: Attempt,
    _checking: Checking,
}

/// Both lanes. The threads of the short one exist while there is something to check.
pub(in crate::write_path) struct Lanes {
    short: Mutex<Waiting>,
    long: Semaphore,
    lookups: Semaphore,
    pub(in crate::write_path) costly: CostlyConditions,
    raft: Handle,
    environment: Environment,
    sequencer: Sequencer,
    options: Options,
}

#[derive(Default)]
struct Waiting {
    jobs: VecDeque<Job>,
    /// Threads at work.
    running: usize,
}

impl Lanes {
    pub(super) fn start(
        raft: &Handle,
        environment: &Environment,
        sequencer: &Sequencer,
        options: Options,
    ) -> Arc<Self> {
        Arc::new(Self {
            short: Mutex::default(),
            long: Semaphore::new(options.threads),
            lookups: Semaphore::new(options.threads),
            costly: CostlyConditions::default(),
            raft: raft.clone(),
            environment: environment.clone(),
            sequencer: sequencer.clone(),
            options,
        })
    }

    /// Checks `request` on the short lane, and queues it if its context holds. `attempt` is told what came of it.
    pub(super) fn check(self: &Arc<Self>, request: Arc<AppendRequest>, attempt: Attempt) {
        let mut waiting = self.short.lock();
        waiting.jobs.push_back(Job { request, attempt, _checking: self.sequencer.checking() });
        let is_first = waiting.running == 0;
        // A thread takes what came meanwhile, so another one helps only with more than that.
        if is_first || waiting.running < self.options.threads && waiting.jobs.len() > CHECKS_PER_SNAPSHOT {
            waiting.running += 1;
            drop(waiting);
            let lanes = Arc::clone(self);
            let (executor, job) = (&self.environment.executor, Box::new(move || lanes.work()));
            if is_first { executor.spawn_short(job) } else { executor.spawn_blocking(job) }
        }
    }

    /// Checks `request`, for which the short lane has no time. `None`: the database cannot be read.
    pub(in crate::write_path) async fn check_long(
        self: &Arc<Self>,
        request: Arc<AppendRequest>,
        deadline: Instant,
    ) -> Result<(Option<HistoryCheck>, ScanLimit), SubmitError> {
        let permit = tokio::time::timeout_at(deadline, self.long.acquire()).await;
        let _permit = permit.map_err(|_| SubmitError::Expired)?.map_err(|_| SubmitError::Stopping)?;
        Ok(self.check_alone(request, deadline).await)
    }

    /// Checks a request without conditions. It searches nothing, so it does not queue behind the long checks.
    pub(in crate::write_path) async fn look_up(
        self: &Arc<Self>,
        request: Arc<AppendRequest>,
        deadline: Instant,
    ) -> Option<HistoryCheck> {
        let _permit = tokio::time::timeout_at(deadline, self.lookups.acquire()).await.ok()?.ok()?;
        self.check_alone(request, deadline).await.0
    }

    /// Checks `request` at once, on a thread and a snapshot of its own. `None`: the database cannot be read.
    async fn check_alone(
        self: &Arc<Self>,
        request: Arc<AppendRequest>,
        deadline: Instant,
    ) -> (Option<HistoryCheck>, ScanLimit) {
        let (lanes, now, Options { scan_keys, scan_ms, .. }) =
            (Arc::clone(self), Instant::now(), self.options.clone());
        // No caller waits for a search after the deadline.
        let left_ms = u64::try_from(deadline.saturating_duration_since(now).as_millis()).unwrap_or(u64::MAX);
        let job = move || {
            let mut budget =
                ScanBudget::new(Arc::clone(&lanes.environment.clock), scan_keys, scan_ms.min(left_ms));
            let found = lanes.raft.database().snapshot().map_err(Fault::from).and_then(|view| {
                let found = check_history(&*view, &request, &mut budget);
                let used = [(budget.keys(), scan_keys), (budget.elapsed_ms(), scan_ms)];
                lanes.costly.note(&*view, &request, &used, now);
                found
            });
            let limit = if budget.is_out_of_time() {
                ("check_scan_ms", scan_ms)
            } else {
                ("check_scan_keys", scan_keys)
            };
            (logged(found), limit)
        };
        self.environment.blocking(job).await
    }

    /// Runs `search` in its turn on the long lane, with the budget of one check. `None`: the database cannot be read.
    pub(in crate::write_path) async fn search_long<T: Send + 'static>(
        &self,
        search: impl FnOnce(&dyn Snapshot, &mut ScanBudget) -> Result<T, Fault> + Send + 'static,
    ) -> Option<T> {
        let _permit = self.long.acquire().await.ok()?;
        let (db, clock) = (self.raft.database(), Arc::clone(&self.environment.clock));
        let Options { scan_keys, scan_ms, .. } = self.options;
        let job = move || search(&*db.snapshot()?, &mut ScanBudget::new(clock, scan_keys, scan_ms));
        logged(self.environment.blocking(job).await)
    }

    /// The index that is being built for the observation `index`, if there is one.
    pub(super) async fn unfinished_index(&self, request: Arc<AppendRequest>, index: u32) -> Option<String> {
        let db = self.raft.database();
        let find = move || {
            let query = &request.context.as_ref()?.observations().get(index as usize)?.query;
            logged(unfinished_index(&*db, &logged(read::boundary(&*db, request.boundary))??, query))?
        };
        self.environment.blocking(find).await
    }

    fn work(&self) {
        let mut thread = Thread(Some(self));
        while let Some(batch) = thread.next_batch() {
            // A job without a result is dropped, which tells its caller that the node stops.
            let found = logged(self.check_on_snapshot(&batch)).unwrap_or_default();
            for (job, found) in batch.into_iter().zip(found) {
                match found {
                    Some(HistoryCheck::Holds(checked)) => {
                        let request = AppendRequest { checked: Some(checked), ..(*job.request).clone() };
                        self.sequencer.send(WriteRequest::Append(Arc::new(request)), job.attempt);
                    }
                    Some(found) => job.attempt.tell(AttemptResult::Checked(found)),
                    None => {}
                }
            }
        }
    }

    fn check_on_snapshot(&self, batch: &[Job]) -> Result<Vec<Option<HistoryCheck>>, Fault> {
        let snapshot = self.raft.database().snapshot()?;
        let (mut view, now) = (HistoryView::new(&*snapshot)?, Instant::now());
        let check = |job: &Job| {
            let mut budget = RowBudget(SHORT_SEARCH_KEYS);
            let found = view.check_for_apply(&job.request, &mut budget);
            // One that the long lane repeats is noted there.
            if !matches!(found, Ok(HistoryCheck::OverBudget { .. })) {
                let used = [(SHORT_SEARCH_KEYS - budget.0, self.options.scan_keys)];
                self.costly.note(&*snapshot, &job.request, &used, now);
            }
            logged(found)
        };
        Ok(batch.iter().map(check).collect())
    }
}

/// Counts as a running thread of the short lane, until it has found nothing more to do or has panicked.
struct Thread<'a>(Option<&'a Lanes>);

impl Thread<'_> {
    fn next_batch(&mut self) -> Option<Vec<Job>> {
        let mut waiting = self.0?.short.lock();
        let count = waiting.jobs.len().min(CHECKS_PER_SNAPSHOT);
        if count == 0 {
            waiting.running -= 1;
            self.0 = None;
        }
        self.0.map(|_| waiting.jobs.drain(..count).collect())
    }
}

impl Drop for Thread<'_> {
    fn drop(&mut self) {
        if let Some(lanes) = self.0 {
            lanes.short.lock().running -= 1;
        }
    }
}

fn logged<T>(found: Result<T, Fault>) -> Option<T> {
    found.inspect_err(|fault| tracing::error!(%fault, "cannot check the conditions of an append")).ok()
}
