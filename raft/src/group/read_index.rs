//! Obtains read indexes for the read barrier: locally if this member leads, else from the leader.

use std::{collections::BTreeSet, sync::Arc};

use async_trait::async_trait;
use futures::{StreamExt, stream::FuturesUnordered};
use openraft::{
    AsyncRuntime, ReadPolicy,
    async_runtime::watch::WatchReceiver,
    errors::{LinearizableReadError, RaftError},
    raft::AppendEntriesRequest,
};
use tidemark_proto::peer::{ReadIndexRequest, append_entries_response::Result as Answer};
use tidemark_state_machine::seeded;
use tokio::sync::watch;

use super::Raft;
use crate::{
    barrier::{FollowerReads, ReadIndex, Round},
    convert,
    environment::Environment,
    error::BarrierError,
    handle::Leadership,
    network::{messages, service::Contacts},
    peer::{Lane, Peer, PeerAddress, PeerError, Transport},
    types::{LogId, Membership, NodeId, Vote},
};

/// A read index from this member's own leadership.
///
/// The voters are asked here and not by openraft, so that no response from before the read can confirm it (ADR 014).
pub(super) struct LeaderReadIndex<RT: AsyncRuntime> {
    pub(super) raft: Raft<RT>,
    pub(super) own_id: NodeId,
    pub(super) contacts: Arc<Contacts>,
    pub(super) transport: Arc<dyn Transport>,
}

impl<RT: AsyncRuntime> LeaderReadIndex<RT> {
    /// What is committed, as far as this member knows, which leads by its own account.
    async fn committed(&self) -> Result<LogId, BarrierError> {
        // Without a recent sign of a quorum it waits for one.
        let at_once = self.raft.get_read_log_id(ReadPolicy::LeaseRead).await;
        let answer = match at_once {
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                self.raft.get_read_log_id(ReadPolicy::ReadIndex).await
            }
            answer => answer,
        };
        match answer {
            Ok((read_log_id, _)) => Ok(*read_log_id.log_id()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(_))) => {
                Err(BarrierError::NoLeader)
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                Err(BarrierError::NoQuorum)
            }
            Err(RaftError::Fatal(_)) => Err(BarrierError::Stopped),
        }
    }

    /// Asks the voters whether they still follow the leadership of `vote`.
    async fn confirm(&self, vote: Vote, membership: &Membership) -> Result<(), BarrierError> {
        let replication = &self.contacts.replication;
        if replication.is_abstaining() {
            return Err(BarrierError::NoQuorum);
        }
        let request =
            AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        let request = messages::append_request::<RT>(request, self.contacts.own_client_address());
        let ask = |id: NodeId| {
            let (peer, request) = (connect(&*self.transport, membership, id)?, request.clone());
            Some(async move { (id, peer.heartbeat(request).await) })
        };
        let others = membership.voter_ids().filter(|id| *id != self.own_id && !replication.is_reverted(*id));
        let mut answers: FuturesUnordered<_> = others.filter_map(ask).collect();
        let mut followers = BTreeSet::from([self.own_id]);
        while !is_quorum(membership.get_joint_config(), &followers) {
            match answers.next().await {
                Some((id, Ok(answer))) => match answer.result {
                    Some(Answer::Flushed(_)) => drop(followers.insert(id)),
                    Some(Answer::HigherVote(_)) => return Err(BarrierError::NoLeader),
                    Some(Answer::Conflict(_)) | None => {}
                },
                Some((_, Err(_))) => {}
                None => return Err(BarrierError::NoQuorum),
            }
        }
        Ok(())
    }
}

/// The way to a member for short questions.
fn connect(transport: &dyn Transport, membership: &Membership, id: NodeId) -> Option<Arc<dyn Peer>> {
    let address = PeerAddress { node_id: id, address: membership.get_node(&id)?.address.clone() };
    Some(transport.connect(&address, Lane::Control))
}

/// Whether `members` are a majority of each of `configs`.
pub(super) fn is_quorum(configs: &[BTreeSet<NodeId>], members: &BTreeSet<NodeId>) -> bool {
    configs.iter().all(|config| config.intersection(members).count() * 2 > config.len())
}

#[async_trait]
impl<RT: AsyncRuntime> Round for LeaderReadIndex<RT> {
    async fn read_index(&self) -> Result<LogId, BarrierError> {
        let metrics = self.raft.server_metrics();
        // Read first: what was committed must have been so under the leadership that is confirmed.
        let vote = metrics.borrow_watched().vote;
        if !vote.is_committed() || vote.leader_id().voted_for != self.own_id {
            return Err(BarrierError::NoLeader);
        }
        let committed = self.committed().await?;
        let members = Arc::clone(&metrics.borrow_watched().membership_config);
        self.confirm(vote, members.membership()).await?;
        Ok(committed)
    }
}

/// Needs no round if the follower that asks completes a quorum.
pub(super) struct SharedReadIndex<RT: AsyncRuntime> {
    pub(super) leader: Arc<LeaderReadIndex<RT>>,
    pub(super) rounds: ReadIndex,
}

#[async_trait]
impl<RT: AsyncRuntime> FollowerReads for SharedReadIndex<RT> {
    async fn for_follower(&self, follower: NodeId, vote: Option<Vote>) -> Result<LogId, BarrierError> {
        let (own_id, metrics) = (self.leader.own_id, self.leader.raft.server_metrics());
        let is_confirmed = || {
            let metrics = metrics.borrow_watched();
            let configs = metrics.membership_config.membership().get_joint_config();
            let has_same_vote = vote == Some(metrics.vote) || seeded!(AnyVoteConfirms);
            has_same_vote
                && !self.leader.contacts.replication.is_reverted(follower)
                && (is_quorum(configs, &BTreeSet::from([own_id, follower])) || seeded!(AskerIsQuorum))
        };
        if is_confirmed() {
            let committed = self.leader.committed().await?;
            if is_confirmed() {
                return Ok(committed);
            }
        }
        self.rounds.local().await
    }
}

/// Obtains a read index from the current leader, which may be this member.
pub(super) struct RemoteReadIndex<RT: AsyncRuntime> {
    pub(super) own: Arc<LeaderReadIndex<RT>>,
    pub(super) own_id: NodeId,
    pub(super) leadership: watch::Receiver<Leadership>,
    pub(super) raft: Raft<RT>,
    pub(super) environment: Environment,
}

#[async_trait]
impl<RT: AsyncRuntime> Round for RemoteReadIndex<RT> {
    async fn read_index(&self) -> Result<LogId, BarrierError> {
        let leadership = *self.leadership.borrow();
        let leader = match leadership {
            Leadership::Ready { .. } | Leadership::Preparing => return self.own.read_index().await,
            Leadership::Unknown => return Err(BarrierError::NoLeader),
            Leadership::Following { leader } => leader,
        };
        debug_assert_ne!(leader, self.own_id);
        let peer = {
            let metrics = self.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            connect(&*self.environment.transport, metrics.membership_config.membership(), leader)
        };
        let peer = peer.ok_or(BarrierError::NoLeader)?;
        // Not from the metrics: they may still lack a vote that this member has granted.
        let vote = self.raft.with_raft_state(|state| convert::vote_to_record(state.vote_ref())).await;
        let request =
            ReadIndexRequest { node_id: self.own_id, vote: Some(vote.map_err(|_| BarrierError::Stopped)?) };
        let mut changes = self.leadership.clone();
        let answer = tokio::select! {
            biased;
            answer = peer.read_index(request) => answer,
            _ = changes.wait_for(|now| *now != leadership) => return Err(BarrierError::NoLeader),
        };
        let answer = answer.map_err(|error: PeerError| BarrierError::LeaderUnreachable(error.to_string()))?;
        let log_id = answer.log_id.as_ref().map(convert::log_id_from_record);
        log_id.ok_or_else(|| BarrierError::LeaderUnreachable("a response without a log id".to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quorum_is_a_majority_of_each_configuration() {
        let one = || BTreeSet::from([1, 2, 3]);
        let next = || BTreeSet::from([3, 4, 5]);
        assert!(is_quorum(&[one()], &BTreeSet::from([1, 2])));
        assert!(!is_quorum(&[one()], &BTreeSet::from([1])));
        assert!(!is_quorum(&[one()], &BTreeSet::from([1, 4, 5])), "others do not count");
        assert!(!is_quorum(&[one(), next()], &BTreeSet::from([1, 2, 3])));
        assert!(is_quorum(&[one(), next()], &BTreeSet::from([1, 3, 4])));
        // A leader that is being removed has no vote in the next configuration.
        assert!(!is_quorum(&[BTreeSet::from([2, 3])], &BTreeSet::from([1, 2])));
    }
}
