//! The progress of a scrub in words.

use crate::v1::GetClusterInfoResponse;

/// The members that the requested scrub waits for, and what they do; nothing if none is requested.
pub fn progress(cluster: &GetClusterInfoResponse) -> Option<String> {
    let left = cluster.members.iter().filter(|member| member.scrubbed < cluster.scrub_wanted).map(|member| {
        let activity = match member.scrub_activity.as_str() {
            _ if !member.reachable => "does not respond",
            "" => "has not begun",
            activity => activity,
        };
        format!("; node {} {activity}", member.node_id)
    });
    // Without the permission OBSERVE no member seems to respond.
    let left = left.filter(|_| cluster.members.iter().any(|member| member.reachable));
    (cluster.scrub_finished < cluster.scrub_wanted)
        .then(|| format!("scrub {} is in progress{}", cluster.scrub_wanted, String::from_iter(left)))
}

/// How the activities begin that do not end by themselves, or have failed.
const BLOCKED: [&str; 4] = ["waits for disk space", "keeps its old log", "failed", "could not keep up"];

/// The first member that keeps the requested scrub from finishing, and why; nothing if all work or wait for their turn.
pub fn obstacle(cluster: &GetClusterInfoResponse) -> Option<String> {
    if cluster.scrub_finished >= cluster.scrub_wanted || super::health::lacks_permission(cluster) {
        return None;
    }
    if let Some(absent) = cluster.members.iter().find(|member| !member.reachable) {
        return Some(format!("node {} does not respond", absent.node_id));
    }
    let mut left = cluster.members.iter().filter(|member| member.scrubbed < cluster.scrub_wanted);
    let blocked = left.find(|member| BLOCKED.iter().any(|start| member.scrub_activity.starts_with(start)))?;
    Some(format!("node {} {}", blocked.node_id, blocked.scrub_activity))
}
