//! How long entries wait for a majority, and for each member.

use std::fmt;

use tidemark_raft::Handle;

use super::page::Page;

pub(super) fn write(page: &mut Page<'_>, raft: &Handle) -> fmt::Result {
    page.gauge(
        "tidemark_raft_commit_wait_seconds",
        "How long the cluster has been unable to commit, as far as this node knows",
        raft.commit_wait().as_secs_f64(),
    )?;
    let mut others = raft.replication();
    others.retain(|(member, _)| *member != raft.identity().node_id);
    page.gauges(
        "tidemark_raft_peer_wait_seconds",
        "The age of the oldest entry that another member lacks; only the leader knows",
        "peer",
        others.iter().map(|(member, progress)| (*member, progress.wait_ms as f64 / 1e3)),
    )?;
    page.gauges(
        "tidemark_raft_peer_received_bytes_per_second",
        "The rate at which another member has received entries or a snapshot in the last five seconds; only the leader knows",
        "peer",
        others.iter().filter_map(|(member, progress)| Some((*member, progress.bytes_per_second?))),
    )
}
