//! Keeps a request of feature level 11 or above on this node until the members have agreed on its level.
//!
//! A leader of an earlier release would skip the fields that it does not know, take the request for one of its own level, and
//! log it. Newer members would then apply it differently. So the node that took the request refuses it, leader or not.

use std::time::Duration;

use futures::future::join_all;
use tidemark_proto::{ApiError, peer};
use tidemark_raft::{Handle, MemberStatus};
use tidemark_state_machine::command::{FEATURE_LEVEL, FEATURE_LEVEL_COMMON, FEATURE_LEVEL_NAMES};
use tokio::time::{Instant, timeout_at};

use super::{GroupRequest, UnstampedCommand, WriteRequest};

/// How long a member may take to say its level, and how long an agreement that is on its way is waited for.
const PATIENCE: Duration = Duration::from_secs(1);

/// The level of `request`, if that must wait for [`await_agreement`].
pub(super) fn ahead(raft: &Handle, request: &WriteRequest) -> Option<u32> {
    let needed = || match request {
        WriteRequest::Append(request) => request.feature_level(),
        WriteRequest::Single(UnstampedCommand::CreateIndex(create)) => create.feature_level(),
        WriteRequest::Single(UnstampedCommand::Group(GroupRequest::Create(create))) => create.feature_level(),
        WriteRequest::Single(UnstampedCommand::ImportRows(import)) => import.feature_level(),
        WriteRequest::Single(UnstampedCommand::Group(GroupRequest::Change { change, .. })) => {
            change.feature_level()
        }
        WriteRequest::Single(UnstampedCommand::CommitPositions(commit)) => commit.feature_level(),
        WriteRequest::Single(UnstampedCommand::EraseBoundary(erase)) => erase.feature_level(),
        WriteRequest::Single(_) => FEATURE_LEVEL_COMMON,
    };
    let agreed = raft.progress().borrow().feature_level;
    above(agreed, needed).filter(|needed| *needed >= FEATURE_LEVEL_NAMES)
}

/// The level `needed`, if it is above `agreed`. That of a save depends on all of its events, so it is computed only
/// where it can matter.
pub(super) fn above(agreed: u32, needed: impl FnOnce() -> u32) -> Option<u32> {
    (agreed < FEATURE_LEVEL).then(needed).filter(|needed| *needed > agreed)
}

/// Ends when this node has applied the agreement.
///
/// # Errors
///
/// [`ApiError::MemberOutdated`] names a member that is older, or else one that does not answer.
pub(super) async fn await_agreement(
    raft: &Handle,
    needed_level: u32,
    deadline: Instant,
) -> Result<(), ApiError> {
    let outdated =
        |(node_id, feature_level)| ApiError::MemberOutdated { node_id, feature_level, needed_level };
    let until = deadline.min(Instant::now() + PATIENCE);
    let members = raft.status().members;
    let levels = join_all(members.iter().map(|member| level_of(raft, member, until))).await;
    let behind =
        levels.into_iter().filter(|(_, level)| *level < needed_level).max_by_key(|(_, level)| *level);
    if let Some(older) = behind.filter(|(_, level)| *level > 0) {
        return Err(outdated(older));
    }
    // The cluster has just started, or this node lags.
    let mut progress = raft.progress();
    let agreed = progress.wait_for(|progress| progress.feature_level >= needed_level);
    match timeout_at(deadline.min(Instant::now() + PATIENCE), agreed).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(_)) => Err(ApiError::Stopping),
        Err(_) => Err(outdated(behind.unwrap_or((raft.identity().node_id, 0)))),
    }
}

/// The member's id, and the level that it supports; 0 if it does not answer.
async fn level_of(raft: &Handle, member: &MemberStatus, until: Instant) -> (u64, u32) {
    if member.node_id == raft.identity().node_id {
        return (member.node_id, raft.contacts().own_feature_level());
    }
    match timeout_at(until, raft.peer(member).describe(peer::DescribeRequest::default())).await {
        Ok(Ok(described)) => (member.node_id, described.feature_level.max(FEATURE_LEVEL_COMMON)),
        Ok(Err(_)) | Err(_) => (member.node_id, 0),
    }
}
