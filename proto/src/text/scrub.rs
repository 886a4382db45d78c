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
