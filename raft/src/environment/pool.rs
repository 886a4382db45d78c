//! Blocking work on the blocking threads of a tokio runtime.
//!
//! A thread that is done with a job takes the next one. tokio alone would wake another thread for each, and that costs more
//! than most of them: a read of an event takes microseconds.

use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::runtime::Handle;

pub(super) type Job = Box<dyn FnOnce() + Send>;

/// The pool requests a thread again if none has started after this time.
const ASK_AGAIN: Duration = Duration::from_millis(250);

/// After ten seconds a leader does better to leave its place to a node that has threads.
const ASKS_MAX: u32 = 40;

/// tokio starts 512 blocking threads at most. Near that number, jobs wait for each other and not for the system.
const CROWDED_THREADS: usize = 256;

/// Clones share their jobs.
#[derive(Clone)]
pub(super) struct Pool {
    runtime: Handle,
    jobs: Arc<Mutex<Jobs>>,
}

/// Blocking work that waits for a thread.
///
/// **Invariant**: while jobs wait, the pool has requested another thread. So a long job delays no other.
#[derive(Default)]
struct Jobs {
    waiting: VecDeque<Job>,
    /// A thread was asked for and has not begun.
    is_one_coming: bool,
    /// Threads at work.
    threads: usize,
    /// Checks that found waiting jobs since a thread last took one.
    looks: u32,
}

impl Jobs {
    /// Whether a thread is to be asked for.
    fn needs_another(&mut self) -> bool {
        !self.waiting.is_empty() && !std::mem::replace(&mut self.is_one_coming, true)
    }
}

impl Pool {
    pub(super) fn new(runtime: Handle) -> Self {
        Self { runtime, jobs: Arc::default() }
    }

    pub(super) fn run(&self, job: Job) {
        let needs_another = {
            let mut jobs = self.jobs.lock();
            jobs.waiting.push_back(job);
            jobs.needs_another()
        };
        if needs_another {
            self.ask_for_a_thread();
        }
    }

    /// Asks again for threads that did not come. Ends, with the reason, when none comes any more.
    pub(super) async fn starved(&self) -> String {
        loop {
            tokio::time::sleep(ASK_AGAIN).await;
            let looks = {
                let mut jobs = self.jobs.lock();
                jobs.looks += u32::from(!jobs.waiting.is_empty() && jobs.threads < CROWDED_THREADS);
                jobs.looks
            };
            match looks {
                0 | 1 => {}
                2..=ASKS_MAX => self.ask_for_a_thread(),
                _ => {
                    return format!(
                        "no thread could be started for {} s: raise the limit of processes (`ulimit -u`, TasksMax of \
                         systemd) or free memory, then start the node again",
                        (ASK_AGAIN * ASKS_MAX).as_secs()
                    );
                }
            }
        }
    }

    fn ask_for_a_thread(&self) {
        let pool = self.clone();
        // If the system refuses a thread, tokio panics when it has no other, and otherwise says nothing.
        let _ = catch_unwind(AssertUnwindSafe(|| drop(self.runtime.spawn_blocking(move || pool.work()))));
    }

    /// Runs waiting jobs until none is left.
    fn work(&self) {
        let mut jobs = self.jobs.lock();
        jobs.is_one_coming = false;
        jobs.threads += 1;
        while let Some(job) = jobs.waiting.pop_front() {
            jobs.looks = 0;
            let needs_another = jobs.needs_another();
            drop(jobs);
            if needs_another {
                self.ask_for_a_thread();
            }
            // The panic was reported already; the caller notices it because no result arrives.
            let _ = catch_unwind(AssertUnwindSafe(job));
            jobs = self.jobs.lock();
        }
        jobs.threads -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_thread_that_never_came_is_asked_for_again() {
        let pool = Pool::new(Handle::current());
        pool.jobs.lock().is_one_coming = true;
        let (sender, done) = tokio::sync::oneshot::channel();
        pool.run(Box::new(move || sender.send(()).expect("the test waits")));
        tokio::select! {
            why = pool.starved() => panic!("{why}"),
            done = done => done.expect("the job ran"),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_system_that_starts_no_thread_is_a_fault_once_there_is_work() {
        // No system has room for such a stack.
        let runtime = tokio::runtime::Builder::new_current_thread().thread_stack_size(1 << 60).build();
        let runtime = runtime.expect("it starts no thread yet");
        let pool = Pool::new(runtime.handle().clone());
        let starved = || tokio::time::timeout(Duration::from_secs(60), pool.starved());
        starved().await.expect_err("nothing waits");
        pool.run(Box::new(|| {}));
        let why = starved().await.expect("it gives up");
        assert!(why.contains("no thread could be started for 10 s"), "{why}");
        runtime.shutdown_background();
    }
}
