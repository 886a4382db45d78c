//! Runs short reads in batches. A batch shares a thread and a snapshot, and its answers leave together: for a read of ten
//! events, these cost as much as its search.
//!
//! **Invariant**: a read gets a snapshot that was taken after it came.

use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_proto::ApiError;
use tidemark_raft::{Handle, environment::Environment};
use tidemark_storage::Snapshot;
use tokio::sync::oneshot;

use crate::convert::errors;

const READS_PER_BATCH: usize = 16;

/// A batch that takes longer waits for the disk, which serves many reads at once. So its other reads get a thread each.
const BATCH_TIME: Duration = Duration::from_millis(1);

/// While most reads take that long, a batch does not even wait for its first one. The score rises with each slow first read of a
/// batch and falls with each fast one, so that a thread that has once waited for the processor changes nothing.
const SLOW_SCORE_MIN: u32 = 3;
const SLOW_SCORE_MAX: u32 = 6;

/// Reads, and gives what hands its answer over.
type Job = Box<dyn FnOnce(Result<&dyn Snapshot, &ApiError>) -> Box<dyn FnOnce()> + Send>;

pub(super) struct ShortLane {
    raft: Handle,
    environment: Environment,
    waiting: Mutex<Waiting>,
    slow_score: AtomicU32,
}

#[derive(Default)]
struct Waiting {
    jobs: VecDeque<Job>,
    /// Threads that were asked for and have not begun. They are enough for all jobs.
    coming: usize,
}

impl ShortLane {
    pub(super) fn new(raft: Handle, environment: Environment) -> Arc<Self> {
        Arc::new(Self { raft, environment, waiting: Mutex::default(), slow_score: AtomicU32::new(0) })
    }

    /// Runs `read`, which must bound its search.
    pub(super) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        read: impl FnOnce(&dyn Snapshot) -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let (job, answered) = job(read);
        self.push(job);
        answered.await
    }

    fn push(self: &Arc<Self>, job: Job) {
        let mut waiting = self.waiting.lock();
        waiting.jobs.push_back(job);
        if waiting.jobs.len() <= waiting.coming * READS_PER_BATCH {
            return;
        }
        waiting.coming += 1;
        drop(waiting);
        self.spawn(|lane| {
            let mut waiting = lane.waiting.lock();
            waiting.coming -= 1;
            let count = waiting.jobs.len().min(READS_PER_BATCH);
            waiting.jobs.drain(..count).collect()
        });
    }

    fn spawn(self: &Arc<Self>, batch: impl FnOnce(&Self) -> Vec<Job> + Send + 'static) {
        let lane = Arc::clone(self);
        self.environment.executor.spawn_blocking(Box::new(move || lane.work(batch(&lane))));
    }

    fn work(self: &Arc<Self>, batch: Vec<Job>) {
        let snapshot = self.raft.database().snapshot().map_err(|error| errors::fault(&error.into()));
        let mut answers = Vec::with_capacity(batch.len());
        let mut jobs = batch.into_iter();
        let Some(first) = jobs.next() else { return };
        if self.slow_score.load(Relaxed) >= SLOW_SCORE_MIN {
            jobs.by_ref().for_each(|job| self.spawn(|_| vec![job]));
        }
        let clock = &self.environment.clock;
        let began = clock.monotonic();
        let is_late = || clock.monotonic().saturating_sub(began) >= BATCH_TIME;
        answers.push(first(snapshot.as_deref()));
        self.note_first_read(is_late());
        for job in jobs {
            if is_late() {
                self.spawn(|_| vec![job]);
            } else {
                answers.push(job(snapshot.as_deref()));
            }
        }
        answers.into_iter().for_each(|hand_over| hand_over());
    }

    /// Threads may overwrite each other's updates, which only delays the score.
    fn note_first_read(&self, was_slow: bool) {
        let score = self.slow_score.load(Relaxed);
        let next = if was_slow { (score + 1).min(SLOW_SCORE_MAX) } else { score.saturating_sub(1) };
        self.slow_score.store(next, Relaxed);
    }
}

/// Splits `read` into a job and its answer. A panic goes to the caller, and spares the other reads of the batch.
fn job<T: Send + 'static>(
    read: impl FnOnce(&dyn Snapshot) -> Result<T, ApiError> + Send + 'static,
) -> (Job, impl Future<Output = Result<T, ApiError>>) {
    let (answer, answered) = oneshot::channel();
    let job: Job = Box::new(move |snapshot| {
        let found = catch_unwind(AssertUnwindSafe(|| snapshot.map_err(Clone::clone).and_then(read)));
        // The caller may have gone away.
        Box::new(move || drop(answer.send(found)))
    });
    let answered = async {
        let found = answered.await.map_err(|_| ApiError::Stopping)?;
        found.unwrap_or_else(|panic| resume_unwind(panic))
    };
    (job, answered)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use futures::FutureExt;
    use tidemark_storage::{
        Engine,
        model::{ModelDisk, ModelEngine},
    };

    use super::*;

    #[tokio::test]
    async fn a_panic_reaches_its_caller_and_not_the_batch() {
        let db = ModelEngine::new(ModelDisk::new()).create(Path::new("db")).unwrap();
        let (job, answered) = job::<()>(|_| panic!("this read"));
        job(Ok(&*db.snapshot().unwrap()))();
        let panic = AssertUnwindSafe(answered).catch_unwind().await.unwrap_err();
        assert_eq!(panic.downcast_ref(), Some(&"this read"));
    }
}
