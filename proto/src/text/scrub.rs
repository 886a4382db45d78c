//! The progress of a scrub in words.

use crate::v1::GetClusterInfoResponse;

/// Begins the activity of a member whose disk is too full for the scrub.
pub const WAITS_FOR_DISK: &str = "waits for disk space";

/// Begins the activity of a member that has had its turn, and waits for another one. The leader relies on it.
pub const KEEPS_LOG: &str = "keeps its old log";

/// Begins the activity of a member whose copy of the database has fallen behind the appends.
pub const OVERTAKEN: &str = "could not keep up";

/// Begins the activity of a member that could not read or write its database.
pub const FAILED: &str = "failed";

/// How the activities begin that do not end by themselves. Members of other releases send the same words, so they cannot change.
const BLOCKED: [&str; 4] = [WAITS_FOR_DISK, KEEPS_LOG, OVERTAKEN, FAILED];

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
