//! The progress of long operations in words.

use super::figures::duration_ms;
use crate::v1::{GetClusterInfoResponse, MemberInfo, Operation};

/// `receives a snapshot (41%, about 2h 3m left)`.
pub fn progress(Operation { what, percent, left_ms }: &Operation) -> String {
    let left = left_ms.map(|ms| format!(", about {} left", duration_ms(ms.max(1_000))));
    format!("{what} ({percent}%{})", left.unwrap_or_default())
}

/// A sentence for each operation of the member.
pub fn of_member(member: &MemberInfo) -> impl Iterator<Item = String> {
    member.operations.iter().map(|operation| format!("node {} {}", member.node_id, progress(operation)))
}

/// The same for all members.
pub fn of_cluster(cluster: &GetClusterInfoResponse) -> Vec<String> {
    cluster.members.iter().flat_map(of_member).collect()
}
