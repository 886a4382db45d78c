//! Detects that this node was removed. The cluster does not tell it, so it asks the members that it knows whenever it
//! has no leader.

use std::time::Duration;

use futures::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use tidemark_proto::ApiError;
use tidemark_raft::{Handle, Role, environment::Supervisor, network::tls::Certificates};
use tokio_util::sync::CancellationToken;

use super::join;
use crate::config::Address;

/// What the answer of a member contains, in every release, if the node that asks is no member any more.
const REMOVED: &str = "was removed from this cluster";

/// Whether this answer to [`join::confirm`] says that the node was removed.
pub(in crate::node) fn says_removed(error: &ApiError) -> bool {
    matches!(error, ApiError::MembersUnchanged { why } if why.contains(REMOVED))
}

/// A task that ends the node for good once there is a `reason`.
pub(in crate::node) fn exit_after(
    reason: impl Future<Output = String> + Send + 'static,
    supervisor: &Supervisor,
    removed: &CancellationToken,
) -> BoxFuture<'static, ()> {
    let (supervisor, removed) = (supervisor.clone(), removed.clone());
    Box::pin(async move {
        let why = reason.await;
        removed.cancel();
        supervisor.fail(why);
    })
}

/// Waits until a member has confirmed with a quorum that this node was removed; gives what its operator has to know.
/// A node that has got no log yet knows only the members that it may have `joined` through.
pub(in crate::node) async fn removed(
    raft: Handle,
    joined: Vec<Address>,
    certificates: Option<Certificates>,
    silence: Duration,
) -> String {
    loop {
        tokio::time::sleep(silence).await;
        if !has_leader(&raft, silence).await && is_removed(&raft, &joined, certificates.as_ref()).await {
            return format!(
                "node {} {REMOVED}: do not start it again. To use this machine as a new member, empty the data \
                 directory and start the node with --rejoin, or with --join instead of --node-id and --initial-members",
                raft.identity().node_id
            );
        }
    }
}

async fn has_leader(raft: &Handle, silence: Duration) -> bool {
    if raft.status().role == Role::Leader {
        // A leader that was cut off and replaced still believes that it leads.
        return raft.in_quorum(silence).await;
    }
    raft.contacts().since_leader_contact().is_some_and(|since| since < silence)
}

async fn is_removed(raft: &Handle, joined: &[Address], certificates: Option<&Certificates>) -> bool {
    let (identity, feature_level) = (raft.identity(), raft.contacts().own_feature_level());
    let others = raft.status().members.into_iter().filter(|member| member.node_id != identity.node_id);
    let addresses: Vec<Address> =
        others.filter_map(|member| member.peer_address.parse().ok()).chain(joined.iter().cloned()).collect();
    let answers: FuturesUnordered<_> = addresses
        .iter()
        .map(|address| join::confirm(address, certificates, identity, feature_level))
        .collect();
    answers.any(|answer| std::future::ready(answer.is_err_and(|error| says_removed(&error)))).await
}
