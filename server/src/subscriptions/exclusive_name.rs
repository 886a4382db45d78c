//! A name that only one subscriber of the cluster has at a time.

use std::sync::Arc;

use tidemark_proto::ApiError;
use tidemark_raft::environment::Executor;
use tidemark_state_machine::LeaseName;
use tokio::{sync::oneshot, time::Instant};

use super::registry::{LocalName, Registry};
use crate::lease_holder::{AcquireError, HeldLease, LeaseHolder};

/// The lease of a name; given back when this is dropped.
pub(super) struct ExclusiveName {
    held: HeldLease,
    leases: LeaseHolder,
    executor: Arc<dyn Executor>,
    /// Free for others of this node only after the lease was given back.
    here: Option<LocalName>,
}

impl ExclusiveName {
    /// Takes the name, unless another subscriber has it. A grant under `previous_epoch` is this subscriber's own.
    pub(super) async fn take(
        lease: LeaseName,
        previous_epoch: u64,
        registry: &Arc<Registry>,
        leases: LeaseHolder,
        executor: Arc<dyn Executor>,
        deadline: Instant,
    ) -> Result<Self, ApiError> {
        let subscriber = lease.name().to_owned();
        // This node would be granted again what it holds already.
        let Some(here) = LocalName::reserve(registry, lease.clone()) else {
            let (node_id, remaining_ms) = (leases.holder().node_id, leases.duration_ms());
            return Err(ApiError::SubscriberBusy { subscriber, node_id, remaining_ms });
        };
        // If the caller goes away meanwhile, the node must not keep renewing an unused lease.
        let (sender, taken) = oneshot::channel();
        let (holder, spawner) = (leases.clone(), Arc::clone(&executor));
        executor.spawn(Box::pin(async move {
            let acquired = holder.take_over(lease, previous_epoch).await;
            let name =
                acquired.map(|held| Self { held, leases: holder, executor: spawner, here: Some(here) });
            // If the caller is gone this is dropped, which releases the lease.
            let _ = sender.send(name);
        }));
        match tokio::time::timeout_at(deadline, taken).await {
            Ok(Ok(Ok(name))) => Ok(name),
            Ok(Ok(Err(AcquireError::Held { lease, remaining_ms }))) => {
                Err(ApiError::SubscriberBusy { subscriber, node_id: lease.holder.node_id, remaining_ms })
            }
            Ok(Ok(Err(AcquireError::Unavailable(error)))) => Err(error),
            Ok(Ok(Err(AcquireError::TooLate))) => Err(ApiError::LeaseLost),
            Ok(Ok(Err(error @ AcquireError::Rejected(_)))) => {
                tracing::warn!(subscriber, %error, "a subscriber's name was not granted");
                Err(ApiError::Internal { what: "take the subscriber's name".to_owned() })
            }
            Ok(Err(_)) => Err(ApiError::Stopping),
            Err(_) => Err(ApiError::DeadlineExceeded),
        }
    }

    pub(super) fn lease(&self) -> &HeldLease {
        &self.held
    }
}

impl Drop for ExclusiveName {
    fn drop(&mut self) {
        let (held, leases, here) = (self.held.clone(), self.leases.clone(), self.here.take());
        self.executor.spawn(Box::pin(async move {
            leases.release(&held).await;
            drop(here);
        }));
    }
}
