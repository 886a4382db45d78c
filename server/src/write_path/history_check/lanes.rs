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
    read::{HistoryCheck, HistoryView, RowBudget, check_history},
};
use tokio::{sync::Semaphore, time::Instant};

use super::{
    Options,
    attempt::{Attempt, AttemptResult},
    costly::CostlyConditions,
};
use crate::{
    scan_budget::{SHORT_SEARCH_KEYS, ScanBudget},
    write_path::{
        request::SubmitError,
        sequencer::{Reserved, Sequencer},
    },
};

/// Checks that share a snapshot.
const CHECKS_PER_SNAPSHOT: usize = 64;

/// The outcome of a check.
pub(super) enum Checked {
    Found(HistoryCheck),
    /// The time of a long search was up.
    OutOfTime {
        observation_index: u32,
    },
    /// The database cannot be read; the log says why.
    Failed,
}

struct Job {
    request: AppendRequest,
    attempt: Attempt,
    reserved: Reserved,
}

/// Both lanes.
pub(super) struct Lanes {
    short: Arc<Short>,
    long: Semaphore,
    raft: Handle,
    environment: Environment,
    scan_keys: u64,
    scan_ms: u64,
}

impl Lanes {
    pub(super) fn start(
        raft: &Handle,
        environment: &Environment,
        sequencer: &Sequencer,
        options: &Options,
    ) -> Self {
        let short = Short {
            waiting: Mutex::default(),
            threads: options.threads,
            raft: raft.clone(),
            sequencer: sequencer.clone(),
            costly: CostlyConditions::default(),
            scan_keys: options.scan_keys,
        };
        Self {
            short: Arc::new(short),
            long: Semaphore::new(options.threads),
            raft: raft.clone(),
            environment: environment.clone(),
            scan_keys: options.scan_keys,
            scan_ms: options.scan_ms,
        }
    }

    pub(super) fn costly(&self) -> &CostlyConditions {
        &self.short.costly
    }

    /// Checks `request` on the short lane, and queues it if its context holds. `attempt` is told what came of it.
    pub(super) fn check(&self, request: AppendRequest, reserved: Reserved, attempt: Attempt) {
        let mut waiting = self.short.waiting.lock();
        waiting.jobs.push_back(Job { request, attempt, reserved });
        let is_first = waiting.running == 0;
        // A thread takes what came meanwhile, so another one helps only with more than that.
        if is_first || waiting.running < self.short.threads && waiting.jobs.len() > CHECKS_PER_SNAPSHOT {
            waiting.running += 1;
            drop(waiting);
            let thread = Thread(Some(Arc::clone(&self.short)));
            let (executor, job) = (&self.environment.executor, Box::new(move || thread.run()));
            if is_first { executor.spawn_short(job) } else { executor.spawn_blocking(job) }
        }
    }

    /// Checks `request`, for which the short lane has no time, and gives it back.
    pub(super) async fn check_long(
        &self,
        request: AppendRequest,
        deadline: Instant,
    ) -> Result<(AppendRequest, Checked), SubmitError> {
        let permit = tokio::time::timeout_at(deadline, self.long.acquire()).await;
        let _permit = permit.map_err(|_| SubmitError::Expired)?.map_err(|_| SubmitError::Stopping)?;
        let db = self.raft.database();
        let clock = Arc::clone(&self.environment.clock);
        // No caller waits for a search after the deadline.
        let patience = deadline.saturating_duration_since(Instant::now()).as_millis();
        let (keys, ms) = (self.scan_keys, self.scan_ms.min(u64::try_from(patience).unwrap_or(u64::MAX)));
        let (short, scan_ms, now) = (Arc::clone(&self.short), self.scan_ms, Instant::now());
        let job = move || {
            let mut budget = ScanBudget::new(clock, keys, ms);
            let found = db.snapshot().map_err(Fault::from).and_then(|view| {
                let found = check_history(&*view, &request, &mut budget);
                short.costly.note(
                    &*view,
                    &request,
                    &[(budget.keys(), keys), (budget.elapsed_ms(), scan_ms)],
                    now,
                );
                found
            });
            let checked = match found {
                Ok(HistoryCheck::OverBudget { observation_index }) if budget.is_out_of_time() => {
                    Checked::OutOfTime { observation_index }
                }
                found => told(found),
            };
            (request, checked)
        };
        Ok(self.environment.blocking(job).await)
    }
}

/// The short lane. Its threads exist while there is something to check.
struct Short {
    waiting: Mutex<Waiting>,
    threads: usize,
    raft: Handle,
    sequencer: Sequencer,
    /// Of both lanes.
    costly: CostlyConditions,
    scan_keys: u64,
}

#[derive(Default)]
struct Waiting {
    jobs: VecDeque<Job>,
    /// Threads at work.
    running: usize,
}

impl Waiting {
    /// The next jobs for a thread; without any its work is over, and the next job needs a new one.
    fn next_batch(&mut self) -> Vec<Job> {
        let count = self.jobs.len().min(CHECKS_PER_SNAPSHOT);
        self.running -= usize::from(count == 0);
        self.jobs.drain(..count).collect()
    }
}

/// A thread of the short lane, until it has found nothing more to do.
struct Thread(Option<Arc<Short>>);

impl Thread {
    fn run(mut self) {
        while let Some(short) = &self.0 {
            let batch = short.waiting.lock().next_batch();
            if batch.is_empty() {
                self.0 = None;
                return;
            }
            let checked = check_on_snapshot(short, &batch).unwrap_or_else(|fault| {
                tracing::error!(%fault, "cannot take a snapshot for checks");
                batch.iter().map(|_| Checked::Failed).collect()
            });
            batch.into_iter().zip(checked).for_each(|(job, checked)| pass_on(&short.sequencer, job, checked));
        }
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        // It panicked, or never began because the node stops.
        if let Some(short) = self.0.take() {
            short.waiting.lock().running -= 1;
        }
    }
}

fn check_on_snapshot(short: &Short, batch: &[Job]) -> Result<Vec<Checked>, Fault> {
    let db = short.raft.database();
    let snapshot = db.snapshot()?;
    let (mut view, now) = (HistoryView::new(&*snapshot)?, Instant::now());
    let check = |job: &Job| {
        let mut budget = RowBudget(SHORT_SEARCH_KEYS);
        let found = view.check_for_apply(&job.request, &mut budget);
        // One that the long lane repeats is noted there.
        if !matches!(found, Ok(HistoryCheck::OverBudget { .. })) {
            short.costly.note(
                &*snapshot,
                &job.request,
                &[(SHORT_SEARCH_KEYS - budget.0, short.scan_keys)],
                now,
            );
        }
        found
    };
    Ok(batch.iter().map(check).map(told).collect())
}

/// To the sequencer if the context holds, else back to the caller.
fn pass_on(sequencer: &Sequencer, job: Job, checked: Checked) {
    let Job { mut request, attempt, reserved } = job;
    let Checked::Found(HistoryCheck::Holds(history)) = checked else {
        return attempt.tell(AttemptResult::Checked(checked));
    };
    request.checked = Some(history.clone());
    attempt.queued();
    if let Err(attempt) = sequencer.queue_checked(request, reserved, attempt) {
        // The caller waits for room.
        attempt.tell(AttemptResult::Checked(Checked::Found(HistoryCheck::Holds(history))));
    }
}

fn told(found: Result<HistoryCheck, Fault>) -> Checked {
    match found {
        Ok(found) => Checked::Found(found),
        Err(fault) => {
            tracing::error!(%fault, "cannot check the context of a save");
            Checked::Failed
        }
    }
}
