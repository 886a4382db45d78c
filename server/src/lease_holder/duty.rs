//! Runs a duty on whichever node holds its lease.

use std::time::Duration;

use futures::future::BoxFuture;
use tidemark_state_machine::{Fault, Lease, LeaseName, lease};

use super::{AcquireError, HeldLease, LeaseHolder};

/// Between two attempts to acquire a lease, at least.
const PAUSE_MIN: Duration = Duration::from_millis(50);

/// The longest such pause.
const PAUSE_MAX: Duration = Duration::from_secs(2);

impl LeaseHolder {
    /// Runs `duty` while this node holds the lease `name`, as long as the node runs. A duty that ends gives the lease
    /// back; one whose lease is lost is dropped where it waits, and so is one of a node that drains or has no vote: it is
    /// about to leave, or is only a learner.
    pub fn run_duty<F>(&self, name: LeaseName, duty: F)
    where
        F: Fn(HeldLease) -> BoxFuture<'static, ()> + Send + Sync + 'static,
    {
        let holder = self.clone();
        self.inner.environment.executor.spawn(Box::pin(async move {
            holder.hold(name, || Box::pin(std::future::ready(())), duty).await;
        }));
    }

    /// As [`run_duty`](Self::run_duty), until it is dropped, and contending only when this node is `able` to do what the duty
    /// asks for. What is held when it is dropped is not given back: it expires.
    pub async fn hold<A, F>(&self, name: LeaseName, able: A, duty: F)
    where
        A: Fn() -> BoxFuture<'static, ()>,
        F: Fn(HeldLease) -> BoxFuture<'static, ()>,
    {
        let mut pause = PAUSE_MIN;
        loop {
            self.vote(true).await;
            able().await;
            self.wait_until_free(&name).await;
            if self.inner.raft.drain().is_on() {
                self.inner.raft.drain().wait_for(false).await;
                continue;
            }
            let mut changes = self.inner.raft.lease_changes();
            match self.acquire(name.clone()).await {
                Ok(held) => {
                    pause = PAUSE_MIN;
                    tracing::info!(lease = %name, epoch = %held.epoch(), "taking over a duty");
                    tokio::select! {
                        () = duty(held.clone()) => {}
                        () = held.lost() => {
                            if !self.is_stopping() {
                                tracing::warn!(lease = %name, "a duty ends: its lease is over");
                            }
                        }
                        () = self.leaving() => {
                            tracing::info!(lease = %name, "a duty ends: this node drains, or has no vote any more");
                        }
                    }
                    self.release(&held).await;
                }
                Err(AcquireError::Held { lease, remaining_ms }) => {
                    let left = Duration::from_millis(remaining_ms).min(PAUSE_MAX).saturating_sub(PAUSE_MIN);
                    let _ = tokio::time::timeout(left, self.changes_of(&name, &lease, &mut changes)).await;
                    pause = PAUSE_MIN;
                }
                Err(error) => {
                    tracing::debug!(lease = %name, %error, "could not acquire a lease");
                    pause *= 2;
                }
            }
            pause = pause.clamp(PAUSE_MIN, PAUSE_MAX);
            tokio::time::sleep(pause).await;
        }
    }

    async fn leaving(&self) {
        tokio::select! {
            biased;
            () = self.vote(false) => {}
            () = self.inner.raft.drain().wait_for(true) => {}
        }
    }

    /// Waits until this node has a vote, or has none.
    async fn vote(&self, wanted: bool) {
        let mut vote = self.inner.raft.vote();
        if vote.wait_for(|has_vote| *has_vote == wanted).await.is_err() {
            // Consensus has ended, and nothing changes any more.
            std::future::pending().await
        }
    }

    /// Waits until the lease looks free here. An idle cluster writes nothing that a contender waits for, so one that
    /// was not renewed for as long as it runs may be free although the state, whose clock stands still, says otherwise.
    pub(crate) async fn wait_until_free(&self, name: &LeaseName) {
        let mut changes = self.inner.raft.lease_changes();
        loop {
            changes.mark_unchanged();
            let lease = match self.look_up(name).await {
                Ok(Some(lease)) if lease.holder.node_id != self.inner.holder.node_id => lease,
                // The lease is free, or this node had it before it restarted, or an answer to it was lost.
                Ok(_) => return,
                Err(fault) => {
                    tracing::error!(%fault, "could not read a lease");
                    tokio::time::sleep(PAUSE_MAX).await;
                    continue;
                }
            };
            let unchanged = self.changes_of(name, &lease, &mut changes);
            if tokio::time::timeout(Duration::from_millis(lease.duration_ms), unchanged).await.is_err() {
                return;
            }
        }
    }

    /// Waits until the lease is not what it was.
    async fn changes_of(
        &self,
        name: &LeaseName,
        known: &Lease,
        changes: &mut tokio::sync::watch::Receiver<u64>,
    ) {
        while changes.changed().await.is_ok() {
            match self.look_up(name).await {
                Ok(Some(lease)) if lease == *known => {}
                Ok(_) | Err(_) => return,
            }
        }
    }

    async fn look_up(&self, name: &LeaseName) -> Result<Option<Lease>, Fault> {
        let (db, name) = (self.inner.raft.database(), name.clone());
        let found = self.inner.environment.blocking(move || lease::lease(&*db, &name)).await?;
        Ok(found.0)
    }
}
