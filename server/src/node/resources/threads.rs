//! Gives consensus and background work their own threads: clients cannot starve heartbeats, and snapshots and backups
//! starve neither.

use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use futures::future::BoxFuture;
use tidemark_raft::environment::{EventLoop, Supervisor, TokioExecutor};
use tokio::runtime::{Builder, Handle, Runtime};

use super::platform;
use crate::{
    api::{Api, intake::Intake},
    config::Config,
    node::StartError,
};

/// How long a node that stops waits for its own tasks.
const LAST_TASKS_TIMEOUT: Duration = Duration::from_secs(3);

/// What is added to the nice value of threads for background work. They get a tenth of what a thread of another kind gets that
/// wants the processor at the same time.
const BACKGROUND_NICENESS: i32 = 10;

/// How often a node that is alone looks for other members.
const MEMBERS_POLL: Duration = Duration::from_millis(250);

/// Whether clients may be served on the thread of consensus. That saves a quarter of the processor time, but would leave the
/// cores of a larger machine idle.
pub(in crate::node) fn may_share(config: &Config) -> bool {
    (config.server.runtime_threads, config.server.raft_threads) == (0, 0)
        && thread::available_parallelism().is_ok_and(|cores| cores.get() <= 2)
}

/// Runs a listener on `consensus` while the node has no heartbeats to send, and then on the caller's runtime. A connection stays
/// on the runtime that accepted it.
pub(in crate::node) async fn share_while_alone(
    consensus: Handle,
    raft: tidemark_raft::Handle,
    mut listener: BoxFuture<'static, ()>,
) {
    let shared = consensus.spawn(async move {
        while raft.status().members.len() <= 1 {
            if tokio::time::timeout(MEMBERS_POLL, &mut listener).await.is_ok() {
                return None;
            }
        }
        Some(listener)
    });
    if let Ok(Some(listener)) = shared.await {
        listener.await;
    }
}

/// Builds a runtime. tokio panics if the system refuses it a thread.
pub fn start_runtime(builder: &mut Builder) -> io::Result<Runtime> {
    catch_unwind(AssertUnwindSafe(|| builder.build())).unwrap_or_else(|_| Err(no_threads()))
}

fn no_threads() -> io::Error {
    io::Error::other("the system refuses new threads: raise the limit of processes (`ulimit -u`)")
}

/// The threads of consensus.
pub(in crate::node) struct ConsensusThreads {
    handle: Handle,
    /// Until this is dropped.
    runtimes: Option<Runtimes>,
}

struct Runtimes {
    consensus: Consensus,
    /// Only its blocking threads are used.
    background: Runtime,
}

enum Consensus {
    OneThread(Arc<EventLoop>, Intake),
    Threads(Runtime),
}

impl Consensus {
    fn start(threads: usize) -> io::Result<(Handle, Self)> {
        let mut builder =
            if threads == 1 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
        let intake = (threads == 1).then(|| Intake::prepare(&mut builder));
        let runtime =
            start_runtime(builder.worker_threads(threads).thread_name("tidemark-raft").enable_all())?;
        let handle = runtime.handle().clone();
        let Some(intake) = intake.map(|intake| intake(&handle)) else {
            return Ok((handle, Self::Threads(runtime)));
        };
        Ok((handle, Self::OneThread(EventLoop::start(runtime).ok_or_else(no_threads)?, intake)))
    }

    fn shut_down(self, patience: Duration) {
        let runtime = match self {
            Self::OneThread(event_loop, _) => event_loop.stop(LAST_TASKS_TIMEOUT),
            Self::Threads(runtime) => Some(runtime),
        };
        if let Some(runtime) = runtime {
            runtime.shutdown_timeout(patience);
        }
    }
}

impl Runtimes {
    /// Waits until all tasks are gone, and with them what they hold, such as the database. Not allowed inside another runtime.
    fn end(self) {
        self.consensus.shut_down(LAST_TASKS_TIMEOUT);
        self.background.shutdown_timeout(LAST_TASKS_TIMEOUT);
    }
}

impl ConsensusThreads {
    pub(in crate::node) fn start(threads: usize) -> Result<Self, StartError> {
        let (handle, consensus) = Consensus::start(threads).map_err(StartError::Threads)?;
        let background = Builder::new_current_thread()
            .thread_name("tidemark-copy")
            .on_thread_start(platform::priority_lowerer(BACKGROUND_NICENESS))
            .build()
            .map_err(StartError::Threads)?;
        Ok(Self { handle, runtimes: Some(Runtimes { consensus, background }) })
    }

    fn runtimes(&self) -> &Runtimes {
        self.runtimes.as_ref().expect("the runtimes are taken only when this is dropped")
    }

    pub(in crate::node) fn runtime(&self) -> &Handle {
        &self.handle
    }

    pub(in crate::node) fn event_loop(&self) -> Option<Arc<EventLoop>> {
        match &self.runtimes().consensus {
            Consensus::OneThread(event_loop, _) => Some(Arc::clone(event_loop)),
            Consensus::Threads(_) => None,
        }
    }

    pub(in crate::node) fn regulate_intake(&self, api: &Api) {
        if let Consensus::OneThread(_, intake) = &self.runtimes().consensus {
            api.intake.get_or_init(|| intake.clone());
        }
    }

    /// An executor on `runtime` whose background work runs on the threads with a low priority.
    pub(in crate::node) fn executor(&self, runtime: Handle, supervisor: &Supervisor) -> TokioExecutor {
        let background = self.runtimes().background.handle().clone();
        TokioExecutor::new(runtime).with_background(background).supervised(supervisor.clone())
    }

    /// Waits as dropping does, but does not hold up the caller's runtime.
    pub(in crate::node) async fn end(self) {
        // An error means that this runtime is ending too. The closure is then dropped without being run, and `self` with it.
        // The task takes tokio's panic if the system starts no thread.
        let _ = tokio::spawn(async { tokio::task::spawn_blocking(move || drop(self)).await }).await;
    }

    /// Runs `task` on these threads.
    pub(in crate::node) async fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, StartError> {
        self.runtime().spawn(task).await.map_err(|_| StartError::Interrupted)
    }
}

impl Drop for ConsensusThreads {
    /// A start that failed, or a node that was dropped without a shutdown. The process may end next, and RocksDB aborts
    /// one that ends while a database is being closed: so this waits, too, on a thread that belongs to no runtime.
    fn drop(&mut self) {
        let Some(runtimes) = self.runtimes.take() else { return };
        let (sender, receiver) = mpsc::channel::<Runtimes>();
        let end = move || receiver.into_iter().for_each(Runtimes::end);
        match thread::Builder::new().name("tidemark-end".to_owned()).spawn(end) {
            Ok(ending) => {
                // Neither fails while the thread lives, and it has nothing that panics.
                let _ = sender.send(runtimes);
                drop(sender);
                let _ = ending.join();
            }
            Err(_) => {
                runtimes.consensus.shut_down(Duration::ZERO);
                runtimes.background.shutdown_background();
            }
        }
    }
}
