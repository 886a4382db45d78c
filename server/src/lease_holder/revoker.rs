//! The leader ends the duties of a failed member before their leases expire (ADR 058).

use std::{collections::BTreeSet, ops::ControlFlow, time::Duration};

use futures::{StreamExt, future::join_all, stream};
use tidemark_state_machine::{
    LeaseName,
    lease::{self, Fence, LeaseKind},
    seeded,
};
use tokio::time::{Instant, timeout};

use super::LeaseHolder;
use crate::leader_tasks::{LeaderTask, Term};

pub(crate) const ARCHIVE_LEASE: &str = "archive";
pub(crate) const PROVISIONING_LEASE: &str = "boundary-provisioning";

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const REVOKED_AT_ONCE: usize = 64;

/// The member may live on, and believe in its lease. Only these duties are safe beside their successors.
fn is_revocable(name: &LeaseName) -> bool {
    name.kind() == LeaseKind::Relay
        || [ARCHIVE_LEASE, PROVISIONING_LEASE].into_iter().any(|duty| *name == LeaseName::duty(duty))
        || seeded!(RevokesEveryLease)
}

pub(super) struct Revoker(pub(super) LeaseHolder);

impl LeaderTask for Revoker {
    async fn round(&mut self, term: &mut Term) -> ControlFlow<()> {
        let (raft, began) = (&self.0.inner.raft, Instant::now());
        let mut settled = None;
        loop {
            let mut others = raft.status().members;
            others.retain(|member| member.node_id != raft.identity().node_id);
            let verdicts =
                join_all(others.iter().map(|member| raft.has_failed(member, began.elapsed()))).await;
            let failed = others
                .iter()
                .zip(verdicts)
                .filter_map(|(member, has_failed)| has_failed.then_some(member.node_id));
            let seen = (BTreeSet::from_iter(failed), *raft.lease_changes().borrow());
            if !seen.0.is_empty() && settled.as_ref() != Some(&seen) {
                // A deposed leader would forward its verdict to the next one.
                settled = tokio::select! {
                    biased;
                    () = term.ended() => None,
                    has_none = self.revoke(&seen.0) => has_none.then(|| seen.clone()),
                };
            }
            if timeout(POLL_INTERVAL, term.ended()).await.is_ok() {
                return ControlFlow::Continue(());
            }
        }
    }
}

impl Revoker {
    /// Returns whether there was nothing to revoke.
    async fn revoke(&self, failed: &BTreeSet<u64>) -> bool {
        let (inner, db) = (&self.0.inner, self.0.inner.raft.database());
        let Ok(mut view) = inner.environment.blocking(move || lease::leases(&*db)).await else {
            return false;
        };
        view.leases.retain(|(name, lease)| failed.contains(&lease.holder.node_id) && is_revocable(name));
        if view.leases.is_empty() {
            return true;
        }
        // A leader that is cut off takes all others for failed.
        if inner.raft.in_quorum(inner.options.renew_every).await {
            tracing::info!(members = ?failed, leases = view.leases.len(), "ending the duties of failed members");
            let end = |(name, lease): (LeaseName, lease::Lease)| {
                self.0.end_grant(lease.holder, Fence { lease: name, epoch: lease.epoch })
            };
            stream::iter(view.leases).for_each_concurrent(REVOKED_AT_ONCE, end).await;
        }
        false
    }
}
