//! A single-threaded runtime whose thread also runs short blocking jobs, between its tasks.
//!
//! Handing a job to another thread and back costs more than most checks and entries take. But any job may wait for the disk.
//! So the thread lets go of the runtime during a job, and a standby thread takes the runtime over if the job overruns. The
//! first thread becomes the standby when its job ends.
//!
//! **Invariant**: a job runs here only while a standby watches it. Otherwise it goes to the pool.

use std::{
    collections::VecDeque,
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    task::{Poll, Waker},
    time::Duration,
};

use parking_lot::{Condvar, Mutex};
use tidemark_state_machine::seeded;
use tokio::runtime::{Handle, Runtime};

use super::pool::{Job, Pool};

/// The standby takes over when it finds the same job twice at this interval.
const WATCH_INTERVAL: Duration = Duration::from_millis(4);

/// Drives a runtime until it is [stopped](Self::stop).
pub struct EventLoop {
    /// Locked by the thread that runs its tasks.
    runtime: Mutex<Option<Runtime>>,
    handle: Handle,
    state: Mutex<State>,
    alarm: Condvar,
}

#[derive(Default)]
struct State {
    /// Each with the pool that takes it if there is no standby.
    jobs: VecDeque<(Job, Pool)>,
    driver: Option<Waker>,
    jobs_begun: u64,
    /// The driving thread is in a job.
    is_busy: bool,
    standby: Standby,
    is_stopped: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Standby {
    #[default]
    Missing,
    Watching,
    /// Until the next job begins.
    Asleep,
}

impl std::fmt::Debug for EventLoop {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EventLoop").finish_non_exhaustive()
    }
}

impl EventLoop {
    /// Drives `runtime`, a current-thread runtime, on two of its blocking threads. `None`: the system refuses new threads.
    pub fn start(runtime: Runtime) -> Option<Arc<Self>> {
        let this = Arc::new(Self {
            handle: runtime.handle().clone(),
            runtime: Mutex::new(Some(runtime)),
            state: Mutex::default(),
            alarm: Condvar::new(),
        });
        // tokio panics only if it gets no thread at all.
        let started = catch_unwind(AssertUnwindSafe(|| {
            for drives_first in [true, false] {
                let own = Arc::clone(&this);
                this.handle.spawn_blocking(move || own.work(drives_first));
            }
        }));
        if started.is_err() {
            this.stop(Duration::ZERO)?.shutdown_background();
            return None;
        }
        Some(this)
    }

    /// Returns the runtime, for its shutdown. `None`: a task did not yield within `patience`.
    pub fn stop(&self, patience: Duration) -> Option<Runtime> {
        let _unstarted = self.change(|state| {
            state.is_stopped = true;
            std::mem::take(&mut state.jobs)
        });
        self.alarm.notify_all();
        self.runtime.try_lock_for(patience)?.take()
    }

    pub(super) fn run(&self, job: Job, pool: Pool) {
        let _refused = self.change(|state| {
            if state.is_stopped {
                return Some(job);
            }
            state.jobs.push_back((job, pool));
            None
        });
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock();
        let (result, driver) = (change(&mut state), state.driver.take());
        drop(state);
        if let Some(driver) = driver {
            driver.wake();
        }
        result
    }

    fn work(&self, drives_first: bool) {
        if drives_first {
            self.drive();
        }
        while self.stand_by() {
            self.drive();
        }
    }

    /// Runs tasks and jobs in turn, until the loop stops or the standby has taken over.
    fn drive(&self) {
        while let Some((job, pool)) = self.run_tasks() {
            if !self.begin_job() {
                pool.run(job);
                continue;
            }
            // As in the pool: the caller notices a panic because no result arrives.
            let _ = catch_unwind(AssertUnwindSafe(job));
            if !std::mem::take(&mut self.state.lock().is_busy) {
                return;
            }
        }
    }

    /// Runs tasks until there is a job. They get a turn even if one is waiting, so jobs cannot starve them.
    fn run_tasks(&self) -> Option<(Job, Pool)> {
        let mut tasks_have_run = false;
        self.runtime.lock().as_ref()?.block_on(poll_fn(|context| {
            let mut state = self.state.lock();
            let may_end = std::mem::replace(&mut tasks_have_run, true);
            if state.jobs.is_empty() && !state.is_stopped {
                state.driver = Some(context.waker().clone());
            } else if may_end {
                return Poll::Ready(state.jobs.pop_front());
            } else {
                context.waker().wake_by_ref();
            }
            Poll::Pending
        }))
    }

    /// Returns whether the standby watches the job.
    fn begin_job(&self) -> bool {
        let mut state = self.state.lock();
        if state.standby == Standby::Missing {
            return false;
        }
        state.jobs_begun += 1;
        state.is_busy = true;
        if std::mem::replace(&mut state.standby, Standby::Watching) == Standby::Asleep {
            self.alarm.notify_one();
        }
        true
    }

    /// Waits until a job overruns (true) or the loop stops (false).
    fn stand_by(&self) -> bool {
        let mut state = self.state.lock();
        state.standby = Standby::Watching;
        while !state.is_stopped {
            let seen = state.jobs_begun;
            self.alarm.wait_for(&mut state, WATCH_INTERVAL);
            if state.jobs_begun != seen || seeded!(NoTakeover) {
                continue;
            }
            if std::mem::take(&mut state.is_busy) {
                state.standby = Standby::Missing;
                return true;
            }
            state.standby = Standby::Asleep;
            self.alarm.wait_while(&mut state, |state| state.standby == Standby::Asleep && !state.is_stopped);
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::mpsc, thread};

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(30);

    fn start() -> Arc<EventLoop> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        EventLoop::start(runtime.unwrap()).unwrap()
    }

    fn run(event_loop: &EventLoop, job: impl FnOnce() + Send + 'static) {
        event_loop.run(Box::new(job), Pool::new(event_loop.handle.clone()));
    }

    fn await_standby(event_loop: &EventLoop) {
        while event_loop.state.lock().standby != Standby::Asleep {
            thread::sleep(WATCH_INTERVAL);
        }
    }

    fn thread_of_timers(event_loop: &EventLoop) -> thread::ThreadId {
        let (sender, fired) = mpsc::channel();
        event_loop.handle.spawn(async move {
            tokio::time::sleep(Duration::from_millis(1)).await;
            sender.send(thread::current().id())
        });
        fired.recv_timeout(PATIENCE).expect("timers fire")
    }

    /// Starts a job that blocks until the sender is dropped.
    fn stall(event_loop: &EventLoop) -> (thread::ThreadId, mpsc::Sender<()>) {
        let ((sender, begun), (release, released)) = (mpsc::channel(), mpsc::channel());
        run(event_loop, move || {
            sender.send(thread::current().id()).unwrap();
            let _ = released.recv();
        });
        (begun.recv_timeout(PATIENCE).expect("the job begins"), release)
    }

    #[test]
    fn a_job_runs_on_the_thread_of_tasks_and_holds_up_neither_them_nor_other_jobs() {
        let event_loop = start();
        for _ in 0..3 {
            await_standby(&event_loop);
            let driver = thread_of_timers(&event_loop);
            let stalled = [(); 4].map(|()| stall(&event_loop));
            assert_eq!(stalled[0].0, driver);
            assert_ne!(thread_of_timers(&event_loop), driver);
        }
        let _stalled = stall(&event_loop);
        event_loop.stop(PATIENCE).expect("a job does not hold the runtime").shutdown_background();
    }

    #[test]
    fn timers_fire_after_a_panic_and_beside_endless_jobs() {
        fn again(event_loop: Arc<EventLoop>) {
            run(&Arc::clone(&event_loop), move || again(event_loop));
        }
        let event_loop = start();
        await_standby(&event_loop);
        run(&event_loop, || panic!("on purpose"));
        again(Arc::clone(&event_loop));
        thread_of_timers(&event_loop);
        drop(event_loop.stop(PATIENCE));
        assert_eq!(Arc::strong_count(&event_loop), 1, "its threads and jobs are gone");
    }

    #[tokio::test]
    async fn a_system_that_starts_no_thread_is_reported() {
        let runtime = tokio::runtime::Builder::new_current_thread().thread_stack_size(1 << 60).build();
        assert!(EventLoop::start(runtime.unwrap()).is_none());
    }
}
