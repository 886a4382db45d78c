//! The tasks of one life of a node: seeded, on the one thread of the simulation, gone with a crash, and standing still while
//! the process is stopped.

use std::{
    future::poll_fn,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_raft::{
    SimulatedRuntime,
    environment::Executor,
    log::{Driver, SpawnTask},
};
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

/// Runs tasks until the node crashes. Blocking work is done at once, unless it is [delayed](Self::delay_jobs): disks have
/// simulated latency of their own.
#[derive(Clone, Debug)]
pub struct SimulatedExecutor {
    /// Every task draws its own seed: what consensus draws in it depends on nothing else.
    seeds: Arc<Mutex<SmallRng>>,
    crashed: CancellationToken,
    gate: Arc<Mutex<Gate>>,
    syncs: Arc<Mutex<Syncs>>,
    job_delays: Arc<Mutex<Option<JobDelays>>>,
}

/// How long blocking jobs wait for their threads.
#[derive(Clone, Copy, Debug)]
pub struct JobDelays {
    /// The longest wait of an ordinary job.
    pub blocking: Duration,
    /// That of a job in the background.
    pub background: Duration,
    /// Later jobs begin at once again.
    pub until: Instant,
}

/// How long the syncs of the log take.
#[derive(Clone, Copy, Debug, Default)]
struct Syncs {
    latency: Duration,
    /// How much longer, and until when.
    slow: Option<(Duration, Instant)>,
}

/// Holds tasks up while the process is stopped.
#[derive(Debug, Default)]
struct Gate {
    is_shut: bool,
    /// Tasks that would have taken a step.
    waiting: Vec<Waker>,
}

impl Gate {
    fn holds_up(&mut self, context: &Context<'_>) -> bool {
        if self.is_shut {
            self.waiting.push(context.waker().clone());
        }
        self.is_shut
    }
}

impl SimulatedExecutor {
    /// An executor for one life of a node.
    pub fn new(seed: u64) -> Self {
        let seeds = Arc::new(Mutex::new(SmallRng::seed_from_u64(seed)));
        Self {
            seeds,
            crashed: CancellationToken::new(),
            gate: Arc::default(),
            syncs: Arc::default(),
            job_delays: Arc::default(),
        }
    }

    /// Ends every task at its next await point.
    pub fn crash(&self) {
        self.crashed.cancel();
        self.resume();
    }

    /// Whether the node has crashed.
    pub fn has_crashed(&self) -> bool {
        self.crashed.is_cancelled()
    }

    /// Lets every task stand still where it waits, while time goes on. Consensus has tasks of its own: what they do in
    /// memory meanwhile reaches neither disk nor network before the node goes on, so others cannot tell.
    pub fn pause(&self) {
        self.gate.lock().is_shut = true;
    }

    /// Lets them go on.
    pub fn resume(&self) {
        let waiting = {
            let mut gate = self.gate.lock();
            gate.is_shut = false;
            std::mem::take(&mut gate.waiting)
        };
        waiting.into_iter().for_each(Waker::wake);
    }

    /// Waits while the node stands still.
    pub async fn going(&self) {
        let pass = |context: &mut Context<'_>| {
            if self.gate.lock().holds_up(context) { Poll::Pending } else { Poll::Ready(()) }
        };
        poll_fn(pass).await;
    }

    /// Spawns tasks that a crash does not end: they fail by themselves when their disk does. A caller that waits for
    /// the log gets an error then, instead of no answer for ever.
    pub fn surviving(&self) -> SpawnTask {
        let executor = self.clone();
        Arc::new(move |task| drop(tokio::spawn(executor.seeded(task))))
    }

    /// For the time `lasts`, each sync of the log takes `delay` longer. If the two are equal, the disk stalls.
    pub fn slow_disk(&self, delay: Duration, lasts: Duration) {
        self.syncs.lock().slow = Some((delay, Instant::now() + lasts));
    }

    /// Lets each job wait for a random time. So it can overtake others, and run after its caller has gone.
    pub fn delay_jobs(&self, delays: Option<JobDelays>) {
        *self.job_delays.lock() = delays;
    }

    fn run_job(&self, job: Box<dyn FnOnce() + Send>, longest: fn(JobDelays) -> Duration) {
        let delays = self.job_delays.lock().filter(|delays| Instant::now() < delays.until);
        let Some(longest) = delays.map(longest).filter(|longest| !longest.is_zero() && !self.has_crashed())
        else {
            return job();
        };
        let delay = self.seeds.lock().random_range(Duration::ZERO..longest);
        self.spawn(Box::pin(async move {
            sleep(delay).await;
            job();
        }));
    }

    /// Syncs that begin from now on take `latency`, even if the disk was slowed down.
    pub(super) fn set_sync_latency(&self, latency: Duration) {
        *self.syncs.lock() = Syncs { latency, slow: None };
    }

    pub(super) fn log_driver(&self) -> Driver {
        let executor = self.clone();
        let sync = move || -> BoxFuture<'static, ()> {
            let (Syncs { latency, slow }, crashed) = (*executor.syncs.lock(), executor.crashed.clone());
            Box::pin(async move {
                if let Some((delay, until)) = slow {
                    let _ = timeout_at(until.min(Instant::now() + delay), crashed.cancelled()).await;
                }
                if !latency.is_zero() {
                    sleep(latency).await;
                }
            })
        };
        Driver::VaryingTask { spawn: self.surviving(), sync: Arc::new(sync) }
    }

    fn seeded<F: Future>(&self, task: F) -> impl Future<Output = F::Output> + use<F> {
        let (seed, gate) = (self.seeds.lock().random(), Arc::clone(&self.gate));
        SimulatedRuntime::scope(seed, async move {
            let mut task = pin!(task);
            let step = |context: &mut Context<'_>| {
                let stands_still = gate.lock().holds_up(context);
                if stands_still { Poll::Pending } else { task.as_mut().poll(context) }
            };
            poll_fn(step).await
        })
    }
}

impl Executor for SimulatedExecutor {
    fn spawn(&self, task: BoxFuture<'static, ()>) {
        let (crashed, task) = (self.crashed.clone(), self.seeded(task));
        tokio::spawn(async move {
            tokio::select! {
                // In this order: a crashed node does not take one more step.
                biased;
                () = crashed.cancelled() => {}
                () = task => {}
            }
        });
    }

    fn spawn_blocking(&self, job: Box<dyn FnOnce() + Send>) {
        self.run_job(job, |delays| delays.blocking);
    }

    fn spawn_short(&self, job: Box<dyn FnOnce() + Send>) {
        job();
    }

    fn spawn_background(&self, job: Box<dyn FnOnce() + Send>) {
        self.run_job(job, |delays| delays.background);
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::atomic::{AtomicU64, Ordering},
        time::Duration,
    };

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn tasks_stand_still_while_the_node_is_paused_and_go_on_afterwards() {
        let (executor, steps) = (SimulatedExecutor::new(1), Arc::new(AtomicU64::new(0)));
        let counter = Arc::clone(&steps);
        executor.spawn(Box::pin(async move {
            loop {
                tokio::time::sleep(Duration::from_millis(10)).await;
                counter.fetch_add(1, Ordering::Relaxed);
            }
        }));
        tokio::time::sleep(Duration::from_millis(35)).await;
        assert_eq!(steps.load(Ordering::Relaxed), 3);
        executor.pause();
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(steps.load(Ordering::Relaxed), 3);
        executor.resume();
        tokio::time::sleep(Duration::from_millis(35)).await;
        assert!(steps.load(Ordering::Relaxed) > 4);
    }
}
