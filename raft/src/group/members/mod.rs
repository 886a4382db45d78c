//! Carries out membership changes on the leader.
//!
//! A change is a loop of single steps: look at the membership, plan the next step towards what is wanted, take it only on
//! that very membership. So a change can be repeated, also on the next leader, and goes on where it was interrupted.
//!
//! **Invariant**: if a crash or a cancelled call leaves a joint membership, the next leader ends it; openraft does
//! not.

mod plan;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use openraft::{
    AsyncRuntime, ChangeMembers, Instant as _, ServerState,
    async_runtime::watch::WatchReceiver,
    errors::{ChangeMembershipError, ClientWriteError, RaftError},
    raft::Precondition,
};
use tidemark_state_machine::{
    LeaseName,
    lease::{self, LeaseKind},
};
use tokio::{
    sync::{Mutex, watch},
    time::Instant,
};

use self::plan::{CAUGHT_UP_ENTRIES, Situation, Step};
use super::Raft;
use crate::{
    error::ChangeError,
    handle::Leadership,
    machine::Replica,
    members::MemberChange,
    network::service::Contacts,
    stores::Stores,
    types::{LogId, Member, NodeId},
};

/// A leader looks this often whether there is something to do for its members.
const DUTY_INTERVAL: Duration = Duration::from_millis(200);

/// A change that cannot be made at the moment is tried again after this long.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// The leader waits at most this long for a demoted member to end its duties.
const GIVES_BACK_WITHIN: Duration = Duration::from_secs(1);

/// A duty that takes longer has met a lost quorum; the next one looks anew.
const DUTY_TIMEOUT: Duration = Duration::from_secs(10);

/// What a leader needs to change the members.
pub(super) struct Members<RT: AsyncRuntime> {
    pub(super) raft: Raft<RT>,
    pub(super) own_id: NodeId,
    /// Where others reach this member, if it was told; a single node may have begun without an address.
    pub(super) own_address: Option<String>,
    pub(super) contacts: Arc<Contacts>,
    pub(super) stores: Stores,
    /// A member that has not answered for this time counts as silent.
    pub(super) patience: Duration,
    /// One change at a time: a second one could end the joint membership of the first.
    pub(super) turn: Mutex<()>,
    pub(super) replica: Arc<Replica>,
}

impl<RT: AsyncRuntime> Members<RT> {
    /// Changes the members.
    pub(super) async fn change(&self, change: &MemberChange, deadline: Instant) -> Result<(), ChangeError> {
        let changing = async {
            let _turn = self.turn.lock().await;
            loop {
                let (step, at) = self.planned(|situation| situation.towards(change)).await?;
                let Some(step) = step else { return Ok(()) };
                if let ChangeMembers::RemoveNodes(leaving) = &step {
                    self.let_duties_go(leaving).await;
                }
                self.take(step, at).await?;
            }
        };
        tokio::time::timeout_at(deadline, changing).await.unwrap_or(Err(ChangeError::Unknown))
    }

    /// Gives members that have lost their votes the time to give back the leases of their duties. Once removed they are told
    /// nothing any more, and a duty would rest until its lease runs out.
    async fn let_duties_go(&self, leaving: &BTreeSet<NodeId>) {
        let mut changes = self.replica.lease_changes.subscribe();
        let given_back =
            async { while self.have_duties(leaving).await && changes.changed().await.is_ok() {} };
        // A member that does not answer releases no lease.
        let is_heard =
            |situation: &Situation| leaving.iter().any(|node_id| situation.heard.contains(node_id));
        if matches!(self.situation(), Ok(Some((_, situation))) if is_heard(&situation)) {
            let _ = tokio::time::timeout(GIVES_BACK_WITHIN, given_back).await;
        }
    }

    async fn have_duties(&self, members: &BTreeSet<NodeId>) -> bool {
        let database = self.replica.databases.current();
        let leases = self.replica.environment.blocking(move || lease::leases(&*database)).await;
        // A fault of the database stops the node elsewhere.
        leases.is_ok_and(|view| {
            let is_duty = |name: &LeaseName| name.kind() != LeaseKind::Subscriber;
            view.leases.iter().any(|(name, lease)| is_duty(name) && members.contains(&lease.holder.node_id))
        })
    }

    /// Hands leadership to a voter that has the whole log.
    pub(super) async fn transfer(&self, to: NodeId, deadline: Instant) -> Result<(), ChangeError> {
        let transferring = async {
            // A change of the members that is under way is not interrupted.
            let _turn = self.turn.lock().await;
            if to == self.own_id {
                return self.situation().map(|_| ());
            }
            self.planned(|situation| {
                situation.check_successor(to)?;
                // It would refuse, and nobody would take writes until the next election.
                if self.contacts.disks.is_unhealthy(to) { Err(ChangeError::Silent(to)) } else { Ok(()) }
            })
            .await?;
            let _handover = self.contacts.drain.prepare_handover().await;
            loop {
                // The leader takes no writes from now on. If the request got lost, it must be repeated.
                self.raft.trigger().transfer_leader(to).await.map_err(|_| ChangeError::Stopped)?;
                let wait = self.raft.wait(Some(self.patience));
                // A leader whose successor is late campaigns itself.
                let handed_over = wait.metrics(
                    |metrics| !matches!(metrics.state, ServerState::Leader | ServerState::Candidate),
                    "a successor",
                );
                if handed_over.await.is_ok() {
                    return Ok(());
                }
            }
        };
        let timed_out = Err(ChangeError::NotTakenOver(to));
        tokio::time::timeout_at(deadline, transferring).await.unwrap_or(timed_out)
    }

    /// Runs `plan` on a committed membership; returns the result and the membership's log id. A new leader has not
    /// heard all members yet, so they get some time to answer.
    async fn planned<T>(
        &self,
        plan: impl Fn(&Situation) -> Result<T, ChangeError>,
    ) -> Result<(T, Option<LogId>), ChangeError> {
        let patient_until = Instant::now() + self.patience;
        loop {
            if let Some((at, situation)) = self.situation()? {
                match plan(&situation) {
                    Ok(planned) => return Ok((planned, at)),
                    Err(error) if !error.may_pass() || Instant::now() >= patient_until => return Err(error),
                    Err(_) => {}
                }
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Does for the members what a leader has to do by itself, as long as the node runs.
    pub(super) async fn attend(self: Arc<Self>, mut leadership: watch::Receiver<Leadership>) {
        loop {
            if leadership.wait_for(|now| matches!(now, Leadership::Ready { .. })).await.is_err() {
                return;
            }
            match tokio::time::timeout(DUTY_TIMEOUT, self.do_duty()).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::debug!(%error, "could not update the membership; trying again"),
                Err(_) => tracing::debug!("updating the membership timed out; trying again"),
            }
            tokio::time::sleep(DUTY_INTERVAL).await;
        }
    }

    /// The voter that can take over now, if this leader drains.
    fn relief(&self) -> Option<NodeId> {
        let (_, situation) = self.contacts.drain.avoids_leading().then(|| self.situation())?.ok()??;
        let can_lead = |id: &NodeId| {
            *id != self.own_id
                && situation.check_successor(*id).is_ok()
                && !self.contacts.disks.is_unhealthy(*id)
        };
        situation.membership.voter_ids().filter(can_lead).max_by_key(|id| situation.matched.get(id))
    }

    async fn do_duty(&self) -> Result<(), ChangeError> {
        if let Some(successor) = self.relief() {
            tracing::info!(
                successor,
                "handing leadership over because this node drains, stops or lacks its indexes"
            );
            return self.transfer(successor, Instant::now() + DUTY_TIMEOUT).await;
        }
        let next = || -> Result<_, ChangeError> {
            let Some((at, situation)) = self.situation()? else { return Ok(None) };
            let duty = situation.duty(|node_id, member| self.news_of(node_id, member));
            Ok(duty.map(|step| (step, at)))
        };
        if next()?.is_none() {
            return Ok(());
        }
        // It may be the business of a change that is under way.
        let _turn = self.turn.lock().await;
        match next()? {
            Some((step, at)) => self.take(step, at).await,
            None => Ok(()),
        }
    }

    /// A member as it should stand in the membership, if that does not say so yet.
    fn news_of(&self, node_id: NodeId, member: &Member) -> Option<Member> {
        let mut news = member.clone();
        let is_own = node_id == self.own_id;
        if news.store_id.is_empty() {
            let store = if is_own { Some(self.stores.own()) } else { self.contacts.store(node_id) };
            news.store_id = store.map(|store| store.to_vec().into()).unwrap_or_default();
        }
        if let Some(address) = self.replica.environment.transport.moved_to(node_id) {
            // Only an address at which the member has responded, so that a typing error does not spread.
            if is_own || self.contacts.store(node_id).is_some() {
                news.address = address;
            }
        } else if is_own && let Some(address) = &self.own_address {
            news.address.clone_from(address);
        }
        (news != *member).then_some(news)
    }

    /// What this leader knows, and the log id of the membership that it is about; nothing while that is not committed.
    fn situation(&self) -> Result<Option<(Option<LogId>, Situation)>, ChangeError> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (ServerState::Leader, Some(replication)) = (metrics.state, &metrics.replication) else {
            return Err(ChangeError::NotLeader { leader: metrics.current_leader });
        };
        let stored = &metrics.membership_config;
        if metrics.committed_membership_config != *stored {
            return Ok(None);
        }
        let answered = metrics.heartbeat.iter().flatten();
        let heard = answered
            .filter(|(_, at)| at.as_ref().is_some_and(|at| at.elapsed() < self.patience))
            .map(|(node_id, _)| *node_id)
            .chain([self.own_id]);
        let matched: BTreeMap<NodeId, u64> = replication
            .iter()
            .filter_map(|(node_id, log_id)| Some((*node_id, log_id.as_ref()?.index)))
            .collect();
        let applied = metrics.last_applied.as_ref().map_or(0, |log_id| log_id.index);
        let lacking_bytes = stored.membership().non_write_voter_ids().map(|node_id| {
            let next = matched.get(&node_id).map_or(0, |index| index + 1);
            // With more entries it is behind anyway.
            (node_id, self.replica.log.entry_bytes(next..=applied.min(next + CAUGHT_UP_ENTRIES)))
        });
        let moved = stored.membership().nodes().filter_map(|(node_id, _)| {
            Some((*node_id, self.replica.environment.transport.moved_to(*node_id)?))
        });
        // A learner may have its log before it has answered a heartbeat.
        let lacks_indexes = |node_id: &NodeId| {
            let said = self.contacts.lacks_indexes.lock().get(node_id).copied();
            said.unwrap_or_else(|| stored.membership().voter_ids().all(|voter| voter != *node_id))
        };
        let situation = Situation {
            own_id: self.own_id,
            membership: stored.membership().clone(),
            last_index: metrics.last_log_index.unwrap_or(0),
            lacking_bytes: lacking_bytes.collect(),
            moved: moved.collect(),
            matched,
            unapplied: replication
                .keys()
                .map(|node_id| (*node_id, self.contacts.unapplied(*node_id)))
                .collect(),
            heard: heard.collect(),
            without_indexes: replication.keys().copied().filter(lacks_indexes).collect(),
        };
        Ok(Some((*stored.log_id(), situation)))
    }

    /// Takes one step if the membership is still the one of `at`. `Ok` means to look again, not that it was taken.
    async fn take(&self, step: Step, at: Option<LogId>) -> Result<(), ChangeError> {
        tracing::info!("changing the members: {}", plan::in_words(&step));
        let unchanged = [Precondition::LastMembershipLogId { last_membership_log_id: at }];
        // A voter that goes stays as a learner, so that it hears of it.
        let error = match self.raft.change_membership_if(step, true, unchanged).await {
            Ok(_) => return Ok(()),
            Err(RaftError::Fatal(_)) => return Err(ChangeError::Unknown),
            Err(RaftError::APIError(error)) => error,
        };
        match error {
            ClientWriteError::ForwardToLeader(forward) if forward.leader_id.is_some() => {
                return Err(ChangeError::NotLeader { leader: forward.leader_id });
            }
            ClientWriteError::LogEntryDiscarded(_) => return Err(ChangeError::Unknown),
            // No quorum has answered recently, or another change came first.
            ClientWriteError::ForwardToLeader(_)
            | ClientWriteError::PreconditionFailed(_)
            | ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)) => {}
            ClientWriteError::ChangeMembershipError(error) => {
                tracing::error!(%error, "consensus refused a planned change of the members; this is a bug");
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
        Ok(())
    }
}
