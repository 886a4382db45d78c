//! Acquires, renews and releases leases of this node.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_proto::ApiError;
use tidemark_raft::{Handle, environment::Environment};
use tidemark_state_machine::{
    AcquireLeaseOutcome, Holder, Lease, LeaseName, LeaseRejection,
    command::{AcquireLease, ReleaseLease, RenewLeases},
    lease::{self, LeaseKind},
};
use tidemark_storage::EventId;
use tokio::time::Instant;

use super::{
    grant::{self, HeldLease, belief},
    revoker::Revoker,
};
use crate::{
    leader_tasks::while_leading,
    write_path::{Router, UnstampedCommand, WriteAnswer, WriteRequest},
};

/// Leases renewed by one command.
const RENEWED_AT_ONCE: usize = 1_000;

/// How long leases run; see `leases` in the configuration.
#[derive(Clone, Debug)]
pub struct Options {
    /// How long a lease runs from each renewal.
    pub duration: Duration,
    /// The interval at which a node renews all its leases.
    pub renew_every: Duration,
}

/// A cheap, cloneable handle to the leases of this node.
#[derive(Clone)]
pub struct LeaseHolder {
    pub(super) inner: Arc<Inner>,
}

pub(super) struct Inner {
    pub(super) raft: Handle,
    router: Arc<Router>,
    pub(super) environment: Environment,
    pub(super) options: Options,
    pub(super) holder: Holder,
    held: Mutex<BTreeMap<LeaseName, HeldLease>>,
    /// The node stops: what it gives back is for others.
    stopping: AtomicBool,
    losses: AtomicU64,
}

/// Why a lease was not acquired.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum AcquireError {
    /// Another holder has it.
    #[error("node {} holds it for another {remaining_ms} ms, under epoch {}", lease.holder.node_id, lease.epoch)]
    Held {
        /// That grant.
        lease: Lease,
        /// How long it still runs unless it is renewed.
        remaining_ms: u64,
    },
    /// It cannot be granted.
    #[error("it cannot be granted: {0:?}")]
    Rejected(LeaseRejection),
    /// The answer came when the lease could have been over.
    #[error("the grant came too late to be used")]
    TooLate,
    /// The log could not be reached, or the outcome is unknown.
    #[error(transparent)]
    Unavailable(#[from] ApiError),
}

impl LeaseHolder {
    /// Starts to renew what will be held. Each start of a node is another holder.
    pub fn start(raft: Handle, router: Arc<Router>, environment: Environment, options: Options) -> Self {
        let holder = Holder { node_id: raft.identity().node_id, instance: environment.random_id() };
        let executor = Arc::clone(&environment.executor);
        let inner = Arc::new(Inner {
            raft,
            router,
            environment,
            options,
            holder,
            held: Mutex::default(),
            stopping: AtomicBool::new(false),
            losses: AtomicU64::new(0),
        });
        let renewing = Self { inner };
        executor.spawn(Box::pin(renewing.clone().renew_regularly()));
        executor.spawn(Box::pin(while_leading(renewing.inner.raft.leadership(), Revoker(renewing.clone()))));
        renewing
    }

    /// Who this node is to others.
    pub fn holder(&self) -> Holder {
        self.inner.holder
    }

    /// How long a lease runs from each renewal, in milliseconds.
    pub fn duration_ms(&self) -> u64 {
        u64::try_from(self.inner.options.duration.as_millis()).unwrap_or(u64::MAX)
    }

    /// Whether this node holds a lease other than the name of a subscriber.
    pub(crate) fn has_duties(&self) -> bool {
        self.inner
            .held
            .lock()
            .values()
            .any(|lease| lease.name().kind() != LeaseKind::Subscriber && lease.is_valid())
    }

    /// How many leases of a kind this node holds.
    pub fn count(&self, kind: LeaseKind) -> usize {
        let held = self.inner.held.lock();
        held.values().filter(|lease| lease.name().kind() == kind && lease.is_valid()).count()
    }

    /// Leases that were over before this node gave them back, since it started.
    pub fn losses(&self) -> u64 {
        self.inner.losses.load(Ordering::Relaxed)
    }

    /// Acquires the lease `name`. It is renewed until it is released or lost.
    ///
    /// # Errors
    ///
    /// [`AcquireError`].
    pub async fn acquire(&self, name: LeaseName) -> Result<HeldLease, AcquireError> {
        let inner = &self.inner;
        if self.is_stopping() {
            return Err(ApiError::Stopping.into());
        }
        let request = WriteRequest::Single(UnstampedCommand::AcquireLease(AcquireLease {
            time_ms: 0,
            event_id: EventId::ZERO,
            lease: name.clone(),
            holder: inner.holder,
            duration_ms: self.duration_ms(),
        }));
        let until = grant::now(&*inner.environment.clock) + belief(inner.options.duration);
        let lease = match inner.router.submit(request, self.patience()).await? {
            WriteAnswer::AcquireLease(AcquireLeaseOutcome::Granted(lease)) => lease,
            WriteAnswer::AcquireLease(AcquireLeaseOutcome::Held { lease, remaining_ms }) => {
                return Err(AcquireError::Held { lease, remaining_ms });
            }
            WriteAnswer::AcquireLease(AcquireLeaseOutcome::Rejected(rejection)) => {
                return Err(AcquireError::Rejected(rejection));
            }
            WriteAnswer::Refused(error) => return Err(error.into()),
            other => return Err(mismatch(&other).into()),
        };
        let fence = lease::Fence { lease: name.clone(), epoch: lease.epoch };
        let held = HeldLease::new(fence, Arc::clone(&inner.environment.clock), until);
        if !held.is_valid() {
            return Err(AcquireError::TooLate);
        }
        if let Some(before) = inner.held.lock().insert(name, held.clone()) {
            before.end();
        }
        Ok(held)
    }

    /// As [`acquire`](Self::acquire), but first ends another node's grant if it has this `epoch`. That node may not know
    /// of it until its next renewal, so only whoever used the grant, and has stopped, may name its epoch.
    pub(crate) async fn take_over(&self, name: LeaseName, epoch: u64) -> Result<HeldLease, AcquireError> {
        match self.acquire(name.clone()).await {
            Err(AcquireError::Held { lease, .. }) if lease.epoch.get() == epoch => {
                self.end_grant(lease.holder, lease::Fence { lease: name.clone(), epoch: lease.epoch }).await;
                self.acquire(name).await
            }
            acquired => acquired,
        }
    }

    /// Gives `held` back, so that another node can have it at once.
    pub async fn release(&self, held: &HeldLease) {
        let inner = &self.inner;
        inner.note_if_run_out(held);
        held.end();
        {
            let mut all = inner.held.lock();
            // A later grant of the same lease is another one.
            if all.get(held.name()).is_some_and(|known| known.epoch() == held.epoch()) {
                all.remove(held.name());
            }
        }
        let _ = tokio::time::timeout_at(self.patience(), held.finish_last_write()).await;
        self.end_grant(inner.holder, held.fence()).await;
    }

    /// As [`release`](Self::release), for a caller that cannot wait.
    pub(crate) fn release_later(&self, held: HeldLease) {
        let holder = self.clone();
        self.inner.environment.executor.spawn(Box::pin(async move { holder.release(&held).await }));
    }

    pub(super) async fn end_grant(&self, holder: Holder, lease: lease::Fence) {
        let release =
            UnstampedCommand::ReleaseLease(ReleaseLease { time_ms: 0, holder, lease: lease.clone() });
        if let Err(error) = self.inner.router.submit(WriteRequest::Single(release), self.patience()).await {
            tracing::debug!(lease = ?lease.lease, %error, "could not release a lease; it will expire");
        }
    }

    /// Gives everything back, for a node that stops. It acquires nothing any more.
    pub async fn release_all(&self) {
        self.inner.stopping.store(true, Ordering::Relaxed);
        let all: Vec<HeldLease> = self.inner.held.lock().values().cloned().collect();
        futures::future::join_all(all.iter().map(|held| self.release(held))).await;
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.inner.stopping.load(Ordering::Relaxed)
    }

    async fn renew_regularly(self) {
        let options = &self.inner.options;
        loop {
            let renewed = self.renew().await;
            let retry = options.renew_every / 5;
            tokio::time::sleep(if renewed { options.renew_every } else { retry }).await;
        }
    }

    /// Renews everything that is held; whether all answers came.
    async fn renew(&self) -> bool {
        let mut all: Vec<HeldLease> = {
            let mut held = self.inner.held.lock();
            held.retain(|_, lease| {
                self.inner.note_if_run_out(lease);
                lease.is_valid()
            });
            held.values().cloned().collect()
        };
        let mut answered = true;
        while !all.is_empty() {
            let rest = all.split_off(all.len().min(RENEWED_AT_ONCE));
            answered &= self.renew_some(&all).await;
            all = rest;
        }
        answered
    }

    async fn renew_some(&self, held: &[HeldLease]) -> bool {
        let inner = &self.inner;
        let request = WriteRequest::Single(UnstampedCommand::RenewLeases(RenewLeases {
            time_ms: 0,
            holder: inner.holder,
            leases: held.iter().map(HeldLease::fence).collect(),
        }));
        let until = grant::now(&*inner.environment.clock) + belief(inner.options.duration);
        let renewed = match inner.router.submit(request, self.patience()).await {
            Ok(WriteAnswer::RenewLeases(renewed)) if renewed.len() == held.len() => renewed,
            Ok(other) => {
                tracing::warn!(error = %mismatch(&other), "could not renew leases");
                return false;
            }
            Err(error) => {
                tracing::debug!(%error, "could not renew leases");
                return false;
            }
        };
        for (lease, renewed) in held.iter().zip(renewed) {
            if renewed {
                lease.renewed(until);
            } else {
                if !self.is_stopping() {
                    tracing::warn!(lease = %lease.name(), epoch = %lease.epoch(), "a lease was lost");
                }
                if lease.is_valid() {
                    inner.losses.fetch_add(1, Ordering::Relaxed);
                }
                lease.end();
            }
        }
        true
    }

    /// A command about leases is worth nothing any more after this.
    fn patience(&self) -> Instant {
        Instant::now() + self.inner.options.duration / 3
    }
}

impl Inner {
    fn note_if_run_out(&self, lease: &HeldLease) {
        if lease.has_run_out() {
            self.losses.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn mismatch(answer: &WriteAnswer) -> ApiError {
    match answer {
        WriteAnswer::Refused(error) => error.clone(),
        _ => ApiError::Internal { what: "match a response to a command about leases".to_owned() },
    }
}
