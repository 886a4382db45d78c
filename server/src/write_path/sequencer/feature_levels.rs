//! The feature levels that the members support, as far as this leader knows.

use tidemark_raft::{Handle, types::NodeId};

/// The newest feature level that each member supports; 0: it has not answered this leader yet.
pub(crate) fn levels(raft: &Handle) -> impl Iterator<Item = (NodeId, u32)> {
    let (own_id, contacts) = (raft.identity().node_id, raft.contacts());
    raft.status().members.into_iter().map(move |member| {
        let level = if member.node_id == own_id {
            Some(contacts.own_feature_level())
        } else {
            contacts.feature_level(member.node_id)
        };
        (member.node_id, level.unwrap_or(0))
    })
}

/// Who keeps commands of the level `needed` out of the log, and what it supports, as of [`levels`]. One that has to be
/// upgraded is told before one that is silent.
pub(super) fn outdated(raft: &Handle, needed: u32) -> (NodeId, u32) {
    let behind = levels(raft).filter(|(_, level)| *level < needed);
    // If there is none, the agreement is on its way.
    behind.max_by_key(|(_, level)| *level).unwrap_or((raft.identity().node_id, 0))
}
