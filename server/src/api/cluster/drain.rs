//! Takes this node out of service, so that stopping it disturbs nobody.

use std::time::Duration;

use tidemark_proto::{
    ApiError,
    text::health::{self, replication},
    v1,
};
use tidemark_raft::MemberStatus;
use tokio::time::Instant;

use crate::api::Api;

/// A member that takes longer to apply what is committed would hold up saves if another one stopped.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

impl Api {
    /// Why the cluster cannot count on this node, so that no other one should be stopped.
    pub(crate) async fn absence(&self) -> Option<&'static str> {
        if self.router.cannot_forward() {
            return Some("its requests do not reach the leader");
        }
        if self.raft.commit_wait() >= Duration::from_millis(replication::WAIT_MS) {
            return Some("the cluster commits nothing");
        }
        if self.raft.read_barrier(Instant::now() + CATCH_UP_TIMEOUT).await.is_err() {
            return Some("not up to date with a leader");
        }
        let (own_id, members) = (self.raft.identity().node_id, self.raft.status().members);
        let is_settled = |own: &MemberStatus| {
            let has_rival = |other: &MemberStatus| {
                other.voter && other.node_id != own_id && other.peer_address == own.peer_address
            };
            own.node_id == own_id && !own.becomes_voter && !members.iter().any(has_rival)
        };
        (!members.iter().any(is_settled)).then_some("waiting for its vote")
    }

    pub(super) async fn drain_here(&self, request: v1::DrainRequest) -> Result<v1::DrainResponse, ApiError> {
        if request.undo {
            self.raft.drain().set(false);
            tracing::info!("the drain is undone");
            return Ok(v1::DrainResponse::default());
        }
        let mut info = self.cluster_info().await;
        if !self.raft.drain().is_requested() {
            let refusal = |why| ApiError::MembersUnchanged { why };
            check_majority(&info).map_err(refusal)?;
            self.raft.drain().set(true);
            // Of two nodes that begin at the same time, at least one sees the other now.
            info = self.cluster_info().await;
            check_majority(&info).inspect_err(|_| self.raft.drain().set(false)).map_err(refusal)?;
            tracing::info!("draining: leadership, duties and clients move to other members");
        }
        let waiting_for = match check_majority(&info) {
            Err(why) => why,
            Ok(()) if [0, info.node_id].contains(&info.leader_id) => "no other node leads yet".to_owned(),
            Ok(()) if self.leases.has_duties() => {
                "it still holds leases: see `tidemark lease list`".to_owned()
            }
            Ok(()) => String::new(),
        };
        Ok(v1::DrainResponse { waiting_for })
    }
}

/// A voter that lags by more entries would hold up commits until it has caught up.
const LAG_ENTRIES_MAX: u64 = 1_024;

/// Checks that the cluster takes saves without the node that has gathered `info`.
fn check_majority(info: &v1::GetClusterInfoResponse) -> Result<(), String> {
    let (own_id, voters) = (info.node_id, info.members.iter().filter(|member| member.voter));
    let is_available = |member: &&v1::MemberInfo| {
        let has_room = member.free_bytes.is_none_or(|free| free >= member.min_free_bytes);
        let is_healthy = member.disk_problem.is_empty() && has_room && member.lag_entries <= LAG_ENTRIES_MAX;
        let is_in_step = health::is_in_step(member, info);
        member.node_id != own_id && member.reachable && !member.draining && is_healthy && is_in_step
    };
    match (voters.clone().filter(is_available).count(), voters.count()) {
        (available, all) if available > all / 2 => Ok(()),
        (available, all) => Err(format!(
            "without node {own_id}, only {available} of {all} voters would be available: see `tidemark cluster status`"
        )),
    }
}
