//! Changes of the members: any node takes the request, the leader makes the change.

use std::time::Duration;

use prost::Message;
use tidemark_proto::{
    ApiError, UnknownCause, peer,
    v1::{self, change_members_request::Change},
};
use tidemark_raft::{
    Leadership, MemberChange, MemberStatus, error::ChangeError, stores::StoreId, types::Member,
};
use tidemark_state_machine::command::GiveNodeIds;
use tokio::time::Instant;

use crate::{
    api::Api,
    write_path::{self, UnstampedCommand, WriteAnswer, WriteRequest},
};

/// A node that was wrong about the leader looks again after this long, or when it learns of a change.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long a new leader may take to record its own address.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(2);

impl Api {
    /// Changes the members, wherever the leader is.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::MembersUnchanged`] says what stands against it. After `OutcomeUnknown` the change may have
    /// been made, or a part of it; repeating it does no harm.
    pub async fn change_members(
        &self,
        request: v1::ChangeMembersRequest,
        deadline: Instant,
    ) -> Result<v1::ChangeMembersResponse, ApiError> {
        self.reads.serving(deadline).await?;
        let change = request.change.clone().ok_or_else(|| ApiError::invalid("change", "is missing"))?;
        let mut leadership = self.raft.leadership();
        let mut last = ApiError::NoQuorum;
        loop {
            let current = *leadership.borrow_and_update();
            let answer = match current {
                Leadership::Ready { .. } => self.change_as_leader(&change, deadline).await,
                Leadership::Following { leader } => self.ask_leader(leader, &request, deadline).await,
                Leadership::Preparing | Leadership::Unknown => Err(ApiError::NotLeader { leader: None }),
            };
            match answer {
                Ok(node_id) => return Ok(v1::ChangeMembersResponse { node_id }),
                // The new leader continues the change.
                Err(ApiError::NotLeader { .. } | ApiError::Stopping) => {}
                Err(unknown @ ApiError::OutcomeUnknown { .. }) => last = unknown,
                Err(error) => return Err(error),
            }
            if Instant::now() >= deadline {
                return Err(last);
            }
            let retry_at = deadline.min(Instant::now() + POLL_INTERVAL);
            tokio::select! {
                changed = leadership.changed() => if changed.is_err() { return Err(ApiError::Stopping) },
                () = tokio::time::sleep_until(retry_at) => {}
            }
        }
    }

    /// Makes a change that another member forwards, because it believes that this one leads.
    pub(crate) async fn change_members_here(
        &self,
        request: peer::ChangeMembersRequest,
    ) -> peer::ChangeMembersResponse {
        let deadline = Instant::now() + Duration::from_millis(request.timeout_ms.into());
        let unreadable = || ApiError::Internal { what: "read a forwarded change of the members".to_owned() };
        let changed = async {
            let request = v1::ChangeMembersRequest::decode(request.request).map_err(|_| unreadable())?;
            self.change_as_leader(&request.change.ok_or_else(unreadable)?, deadline).await
        };
        let result = match changed.await {
            Ok(node_id) => peer::change_members_response::Result::Response(
                v1::ChangeMembersResponse { node_id }.encode_to_vec().into(),
            ),
            Err(error) => {
                peer::change_members_response::Result::Error(v1::Error::from(error).encode_to_vec().into())
            }
        };
        peer::ChangeMembersResponse { result: Some(result) }
    }

    async fn ask_leader(
        &self,
        leader: u64,
        request: &v1::ChangeMembersRequest,
        deadline: Instant,
    ) -> Result<u64, ApiError> {
        let members = self.raft.status().members;
        let member = members.iter().find(|member| member.node_id == leader);
        let peer = self.raft.peer(member.ok_or(ApiError::NotLeader { leader: None })?);
        let remaining = deadline.saturating_duration_since(Instant::now());
        let forwarded = peer::ChangeMembersRequest {
            request: request.encode_to_vec().into(),
            timeout_ms: u32::try_from(remaining.as_millis()).unwrap_or(u32::MAX),
        };
        let unanswered = || ApiError::OutcomeUnknown { cause: UnknownCause::LeadershipLost };
        let answer = tokio::time::timeout_at(deadline, peer.change_members(forwarded)).await;
        let answer = answer.map_err(|_| unanswered())?.map_err(|error| {
            tracing::debug!(%error, leader, "the leader did not answer a change of the members");
            unanswered()
        })?;
        match answer.result.ok_or_else(unanswered)? {
            peer::change_members_response::Result::Response(response) => {
                let response = v1::ChangeMembersResponse::decode(response).map_err(|_| unanswered())?;
                Ok(response.node_id)
            }
            peer::change_members_response::Result::Error(error) => {
                Err(v1::Error::decode(error).map_err(|_| unanswered())?.into())
            }
        }
    }

    async fn change_as_leader(&self, change: &Change, deadline: Instant) -> Result<u64, ApiError> {
        let (node_id, change) = match change {
            Change::Add(add) => return self.add_member(add, deadline).await,
            Change::Transfer(transfer) => return self.hand_over(transfer.node_id, deadline).await,
            Change::Promote(promote) => {
                let node_id = promote.node_id;
                (node_id, MemberChange::Promote { node_id })
            }
            Change::Remove(remove) => {
                let node_id = remove.node_id;
                self.prepare_removal(node_id, deadline).await?;
                (node_id, MemberChange::Remove { node_id })
            }
            Change::Replace(replace) => {
                let (node_id, successor) = (replace.node_id, replace.successor_id);
                if node_id == successor {
                    return Err(ApiError::invalid("successor_id", "is the member to be replaced"));
                }
                self.prepare_removal(node_id, deadline).await?;
                (successor, MemberChange::Replace { node_id, successor })
            }
        };
        self.raft.change_members(&change, deadline).await.map_err(api_error)?;
        Ok(node_id)
    }

    /// Keeps the id of a member that leaves from being given again, and hands leadership over if the member leads.
    async fn prepare_removal(&self, node_id: u64, deadline: Instant) -> Result<(), ApiError> {
        self.give_node_ids(0, deadline).await?;
        if node_id != self.raft.identity().node_id {
            return Ok(());
        }
        self.hand_over(0, deadline).await?;
        // The new leader does the rest.
        Err(ApiError::NotLeader { leader: None })
    }

    /// Hands leadership to `wanted`, or for 0 to the voter that can lead soonest, and returns its id.
    async fn hand_over(&self, wanted: u64, deadline: Instant) -> Result<u64, ApiError> {
        // The members are asked, because a response to a heartbeat can wait for the very disk that it would report.
        let answers_by = Instant::now() + (deadline - Instant::now()) / 3;
        let asked = tokio::time::timeout_at(answers_by, Box::pin(self.cluster_info_by(answers_by)));
        let members = asked.await.unwrap_or_default().members;
        let is_healthy = |id| {
            members
                .iter()
                .all(|member| member.node_id != id || (member.disk_problem.is_empty() && !member.draining))
        };
        let (status, own_id) = (self.raft.status(), self.raft.identity().node_id);
        let best = status.successor(own_id, is_healthy).or_else(|| status.successor(own_id, |_| true));
        let to = (wanted != 0)
            .then_some(wanted)
            .or(best)
            .ok_or_else(|| api_error(ChangeError::LastVoter(own_id)))?;
        if to != own_id && !is_healthy(to) {
            let member = members.iter().find(|member| member.node_id == to);
            let why = if member.is_some_and(|member| member.indexed_percent.is_some()) {
                ChangeError::LacksIndexes(to).to_string()
            } else if member.is_some_and(|member| member.draining) {
                format!(
                    "node {to} is drained: choose another node, or run `tidemark cluster drain {to} --undo`"
                )
            } else {
                format!("the disk of node {to} is unhealthy, so it cannot lead: choose another node")
            };
            return Err(ApiError::MembersUnchanged { why });
        }
        self.raft.hand_over(to, deadline).await.map(|()| to).map_err(api_error)
    }

    async fn add_member(&self, add: &v1::AddMember, deadline: Instant) -> Result<u64, ApiError> {
        if add.peer_address.is_empty() {
            return Err(ApiError::invalid("peer_address", "is missing"));
        }
        let store_id: Option<StoreId> = match add.store_id.as_ref() {
            [] => None,
            given => Some(given.try_into().map_err(|_| ApiError::invalid("store_id", "must have 16 bytes"))?),
        };
        self.check_reachable(deadline).await?;
        let _turn = tokio::time::timeout_at(deadline, self.joining.lock())
            .await
            .map_err(|_| ApiError::DeadlineExceeded)?;
        if add.moved_id != 0 {
            let moved = MemberChange::Move { node_id: add.moved_id, address: add.peer_address.clone() };
            self.raft.change_members(&moved, deadline).await.map_err(api_error)?;
        }
        let members = self.raft.status().members;
        let is_same = |member: &&MemberStatus| store_id.is_some() && member.store_id == store_id;
        // An id that was kept for the node at this address, or an earlier request to keep one.
        let is_expected = |member: &&MemberStatus| {
            !member.voter && member.store_id.is_none() && member.peer_address == add.peer_address
        };
        let known = members.iter().find(is_same).or_else(|| members.iter().find(is_expected));
        let node_id = match known {
            Some(member) => member.node_id,
            None => self.give_node_ids(1, deadline).await?,
        };
        let member = Member {
            address: add.peer_address.clone(),
            store_id: add.store_id.clone(),
            becomes_voter: known.map_or(!add.stays_learner, |member| member.becomes_voter),
        };
        let change = MemberChange::AddLearner { node_id, member };
        self.raft.change_members(&change, deadline).await.map_err(api_error)?;
        Ok(node_id)
    }

    /// Reserves the requested number of new ids, skipping those of members, and returns the largest.
    async fn give_node_ids(&self, count: u32, deadline: Instant) -> Result<u64, ApiError> {
        let above = self.raft.status().members.iter().map(|member| member.node_id).max().unwrap_or(0);
        let work = WriteRequest::Single(UnstampedCommand::GiveNodeIds(GiveNodeIds { above, count }));
        match self.write_path().submit(work, deadline).await.map_err(write_path::api_error)? {
            WriteAnswer::GaveNodeIds { last_id } => Ok(last_id),
            _ => Err(ApiError::Internal { what: "match a response to node ids".to_owned() }),
        }
    }

    /// A node that began alone, without an address for others, cannot be joined.
    async fn check_reachable(&self, deadline: Instant) -> Result<(), ApiError> {
        let own_id = self.raft.identity().node_id;
        let deadline = deadline.min(Instant::now() + ADDRESS_TIMEOUT);
        loop {
            let members = self.raft.status().members;
            if members.iter().any(|member| member.node_id == own_id && !member.peer_address.is_empty()) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let why = format!(
                    "node {own_id} has no address for other nodes: start it again with peer_listen (--peer-listen)"
                );
                return Err(ApiError::MembersUnchanged { why });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn api_error(error: ChangeError) -> ApiError {
    match error {
        ChangeError::NotLeader { .. } => ApiError::NotLeader { leader: None },
        ChangeError::Unknown | ChangeError::NotTakenOver(_) => {
            ApiError::OutcomeUnknown { cause: UnknownCause::Deadline }
        }
        ChangeError::Stopped => ApiError::Stopping,
        ChangeError::UnknownMember(_)
        | ChangeError::IdTaken(_)
        | ChangeError::LastVoter(_)
        | ChangeError::NoMajority { .. }
        | ChangeError::Leads(_)
        | ChangeError::Behind { .. }
        | ChangeError::Unapplied { .. }
        | ChangeError::Silent(_)
        | ChangeError::LacksIndexes(_)
        | ChangeError::NotMoved(_)
        | ChangeError::NotVoter(_) => ApiError::MembersUnchanged { why: error.to_string() },
    }
}
