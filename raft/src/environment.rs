//! A node's access to clocks, random numbers, files, peers and tasks. A simulation replaces all of them.
//!
//! **Invariant**: nothing else in this crate or in `server` reads a clock, draws a random number, starts a thread
//! or opens a socket or a log file.

use std::{
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::Arc,
    time::Duration,
};

use futures::future::BoxFuture;

pub use self::{
    event_loop::EventLoop,
    executor::TokioExecutor,
    supervisor::{SupervisedRuntime, Supervisor},
};
use crate::{peer::Transport, vfs::Vfs};

mod event_loop;
mod executor;
pub mod pace;
pub(crate) mod platform;
mod pool;
mod supervisor;

/// Wall and monotonic time.
pub trait Clock: Send + Sync + 'static {
    /// Milliseconds since the Unix epoch, as the operating system sees it: it may jump.
    fn wall_ms(&self) -> u64;

    /// Time since an arbitrary moment; never goes back.
    fn monotonic(&self) -> Duration;

    /// Like [`Clock::monotonic`], but includes the time that the machine slept, if the system reports it. So it
    /// measures time as other nodes see it pass.
    fn boot_time(&self) -> Duration {
        self.monotonic()
    }
}

/// Random numbers for identities, jitter and tokens: outside a simulation nobody must be able to predict them. Consensus
/// draws its own from the async runtime.
pub trait Random: Send + Sync + 'static {
    /// A uniformly distributed number.
    fn next_u64(&self) -> u64;
}

/// Where tasks and blocking work run.
pub trait Executor: Send + Sync + 'static {
    /// Runs `task` concurrently until it ends or the node stops. Its panic is a fault of the node.
    fn spawn(&self, task: BoxFuture<'static, ()>);

    /// Runs `job`, which may block on disk, where it cannot starve tasks.
    fn spawn_blocking(&self, job: Box<dyn FnOnce() + Send>);

    /// Like [`spawn_blocking`](Self::spawn_blocking), for work that usually takes less than a millisecond. It may run on the
    /// thread of the tasks: see [`EventLoop`].
    fn spawn_short(&self, job: Box<dyn FnOnce() + Send>) {
        self.spawn_blocking(job);
    }

    /// Like [`spawn_blocking`](Self::spawn_blocking), for long work of low priority: it gets the processor when
    /// that is idle, and a small share otherwise.
    fn spawn_background(&self, job: Box<dyn FnOnce() + Send>) {
        self.spawn_blocking(job);
    }
}

/// The shortest rest between two steps of work in the background.
pub(crate) const REST_MIN: Duration = Duration::from_millis(1);

/// Everything from outside, passed down from the composition root.
#[derive(Clone)]
pub struct Environment {
    /// Clocks.
    pub clock: Arc<dyn Clock>,
    /// Random numbers.
    pub random: Arc<dyn Random>,
    /// Files.
    pub vfs: Arc<dyn Vfs>,
    /// The way to other members.
    pub transport: Arc<dyn Transport>,
    /// Tasks and blocking work.
    pub executor: Arc<dyn Executor>,
}

/// Splits `job` into a job that returns nothing and a receiver for its result.
fn answered<T: Send + 'static>(
    job: impl FnOnce() -> T + Send + 'static,
) -> (Box<dyn FnOnce() + Send>, impl Future<Output = T> + Send) {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    let job = move || {
        let done = catch_unwind(AssertUnwindSafe(job));
        // The caller may have gone away.
        let _ = sender.send(done);
    };
    let done = async {
        match receiver.await {
            Ok(Ok(done)) => done,
            Ok(Err(panic)) => resume_unwind(panic),
            Err(_) => std::future::pending().await,
        }
    };
    (Box::new(job), done)
}

impl Environment {
    /// Runs `job` where it may block and returns its result. If the node stops before the job begins, the future
    /// stays pending until it is dropped.
    ///
    /// # Panics
    ///
    /// If the job panicked: its result does not exist, and going on without it would hide a fault.
    pub async fn blocking<T, F>(&self, job: F) -> T
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let (job, done) = answered(job);
        self.executor.spawn_blocking(job);
        done.await
    }

    /// As [`blocking`](Self::blocking), through [`Executor::spawn_short`].
    pub(crate) async fn short<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> T {
        let (job, done) = answered(job);
        self.executor.spawn_short(job);
        done.await
    }

    /// As [`blocking`](Self::blocking), for steps of long work that gives way to all other.
    ///
    /// # Panics
    ///
    /// If the job panicked.
    pub async fn background<T, F>(&self, job: F) -> T
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let (job, done) = answered(job);
        self.executor.spawn_background(job);
        done.await
    }

    /// Runs one step of background work, then pauses for as long as the step took, so that other work gets half of
    /// the time.
    pub async fn in_turn<T>(&self, step: impl Future<Output = T>) -> T {
        let began = self.clock.monotonic();
        let done = step.await;
        let took = self.clock.monotonic().saturating_sub(began);
        tokio::time::sleep(took.max(REST_MIN)).await;
        done
    }

    /// 16 random bytes.
    pub fn random_id(&self) -> [u8; 16] {
        random_id(&*self.random)
    }
}

/// 16 random bytes.
pub(crate) fn random_id(random: &dyn Random) -> [u8; 16] {
    let (high, low) = (random.next_u64(), random.next_u64());
    ((u128::from(high) << 64) | u128::from(low)).to_be_bytes()
}

/// The operating system's clocks.
#[derive(Debug)]
pub struct SystemClock {
    start: std::time::Instant,
}

impl Default for SystemClock {
    fn default() -> Self {
        Self { start: std::time::Instant::now() }
    }
}

impl Clock for SystemClock {
    fn wall_ms(&self) -> u64 {
        let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        // A clock set before 1970 reads as 0; the replicated clock never goes back anyway.
        since_epoch.map_or(0, |elapsed| u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX))
    }

    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }

    fn boot_time(&self) -> Duration {
        let now = rustix::time::clock_gettime(platform::BOOT_CLOCK);
        // Neither part is negative for this clock.
        Duration::new(now.tv_sec.unsigned_abs(), u32::try_from(now.tv_nsec).unwrap_or(0))
    }
}

/// The thread's cryptographic generator.
#[derive(Debug, Default)]
pub struct SystemRandom;

impl Random for SystemRandom {
    fn next_u64(&self) -> u64 {
        rand::random()
    }
}
