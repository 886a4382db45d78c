//! The turn of one transfer at the directories beside the current database.
//!
//! **Invariant**: a turn ends only after the last job of its transfer, and after the fresh directory was removed or has become the
//! current one. A job runs on when its stream ends, and would otherwise meet the files of the next transfer.

use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use tidemark_state_machine::seeded;
use tokio::sync::OwnedMutexGuard;

use crate::{
    database::Databases,
    environment::{Environment, Executor},
};

type Job = Box<dyn FnOnce() + Send>;

/// As an executor, it lets each job keep the turn until the job has ended and its result is delivered or dropped.
#[derive(Clone)]
pub(super) struct Turn(Arc<Held>);

struct Held {
    lock: Option<OwnedMutexGuard<()>>,
    databases: Weak<Databases>,
    executor: Arc<dyn Executor>,
}

impl Turn {
    pub(super) fn new(lock: OwnedMutexGuard<()>, databases: &Arc<Databases>, node: &Environment) -> Self {
        let executor = Arc::clone(&node.executor);
        Self(Arc::new(Held { lock: Some(lock), databases: Arc::downgrade(databases), executor }))
    }

    /// The environment in which the transfer must run all its jobs.
    pub(super) fn environment(&self, node: &Environment) -> Environment {
        Environment { executor: Arc::new(self.clone()), ..node.clone() }
    }

    fn kept_by(&self, job: Job) -> Job {
        let turn = (!seeded!(JobOutlivesTransfer)).then(|| self.clone());
        Box::new(move || {
            job();
            drop(turn);
        })
    }
}

impl Executor for Turn {
    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.0.executor.spawn(task);
    }

    fn spawn_blocking(&self, job: Job) {
        self.0.executor.spawn_blocking(self.kept_by(job));
    }

    fn spawn_background(&self, job: Job) {
        self.0.executor.spawn_background(self.kept_by(job));
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let lock = self.lock.take();
        let databases = self.databases.clone();
        // Without the databases the node has stopped, and its next start removes the directory.
        self.executor.spawn_blocking(Box::new(move || {
            if let Some(databases) = databases.upgrade()
                && let Err(error) = databases.destroy_fresh()
            {
                tracing::warn!(%error, "could not remove a snapshot that was given up");
                databases.report(&error);
            }
            drop(lock);
        }));
    }
}
