//! The executor of a real node: runs tasks and blocking work on tokio.

use std::sync::Arc;

use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use super::{
    EventLoop, Executor, Supervisor,
    pool::{Job, Pool},
};

/// Tasks on a tokio runtime and blocking work on its blocking pool; everything ends when the executor is stopped.
#[derive(Clone)]
pub struct TokioExecutor {
    runtime: Handle,
    blocking: Pool,
    background: Pool,
    event_loop: Option<Arc<EventLoop>>,
    stop: CancellationToken,
    supervisor: Supervisor,
}

impl std::fmt::Debug for TokioExecutor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TokioExecutor").finish_non_exhaustive()
    }
}

impl TokioExecutor {
    /// An executor on `runtime`.
    pub fn new(runtime: Handle) -> Self {
        let blocking = Pool::new(runtime.clone());
        Self {
            runtime,
            background: blocking.clone(),
            blocking,
            event_loop: None,
            stop: CancellationToken::new(),
            supervisor: Supervisor::default(),
        }
    }

    /// Background work is done by the blocking threads of `background`, which ought to have a low priority.
    #[must_use]
    pub fn with_background(self, background: Handle) -> Self {
        Self { background: Pool::new(background), ..self }
    }

    /// Short work is done by `event_loop`, if there is one.
    #[must_use]
    pub fn with_event_loop(self, event_loop: Option<Arc<EventLoop>>) -> Self {
        Self { event_loop, ..self }
    }

    /// Tells `supervisor` of a task that panics, and of work for which the system starts no thread.
    #[must_use]
    pub fn supervised(self, supervisor: Supervisor) -> Self {
        let executor = Self { supervisor, ..self };
        for pool in [executor.blocking.clone(), executor.background.clone()] {
            let supervisor = executor.supervisor.clone();
            executor.spawn(Box::pin(async move { supervisor.fail(pool.starved().await) }));
        }
        executor
    }

    /// Cancels every task at its next await point.
    pub fn stop(&self) {
        self.stop.cancel();
    }
}

impl Executor for TokioExecutor {
    fn spawn(&self, task: BoxFuture<'static, ()>) {
        let (stop, task) = (self.stop.clone(), self.supervisor.clone().watch(task));
        self.runtime.spawn(async move {
            // Checked first: a runtime that shuts down drops blocking work, and a task that waits for that work
            // must not notice.
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = task => {}
            }
        });
    }

    fn spawn_blocking(&self, job: Job) {
        self.blocking.run(job);
    }

    fn spawn_short(&self, job: Job) {
        match &self.event_loop {
            Some(event_loop) => event_loop.run(job, self.blocking.clone()),
            None => self.blocking.run(job),
        }
    }

    fn spawn_background(&self, job: Job) {
        self.background.run(job);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_task_that_panics_is_a_fault() {
        let supervisor = Supervisor::default();
        let executor = TokioExecutor::new(Handle::current()).supervised(supervisor.clone());
        executor.spawn(Box::pin(async { panic!("on purpose") }));
        let fault = tokio::time::timeout(std::time::Duration::from_secs(1), supervisor.fault()).await;
        assert!(fault.expect("it is noticed").contains("on purpose"));
    }

    #[tokio::test]
    async fn jobs_that_wait_for_each_other_all_run() {
        const JOBS: usize = 20;
        let executor = TokioExecutor::new(Handle::current());
        let barrier = Arc::new(std::sync::Barrier::new(JOBS));
        let (sender, done) = mpsc::channel();
        for _ in 0..JOBS {
            let (barrier, sender) = (Arc::clone(&barrier), sender.clone());
            executor.spawn_blocking(Box::new(move || {
                barrier.wait();
                sender.send(()).expect("the test waits");
            }));
        }
        drop(sender);
        let count = tokio::task::spawn_blocking(move || done.iter().count());
        assert_eq!(count.await.expect("no panic"), JOBS);
    }

    #[tokio::test]
    async fn a_job_that_panics_takes_no_other_with_it() {
        let executor = TokioExecutor::new(Handle::current());
        let (sender, done) = mpsc::channel();
        for number in 0..100 {
            let sender = sender.clone();
            executor.spawn_blocking(Box::new(move || {
                assert!(number % 3 != 0, "on purpose");
                sender.send(()).expect("the test waits");
            }));
        }
        drop(sender);
        let count = tokio::task::spawn_blocking(move || done.iter().count());
        assert_eq!(count.await.expect("no panic"), 66);
    }
}
