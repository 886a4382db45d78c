//! Elects a leader without waiting for the election timeout, if the port of the last one refuses connections (ADR 058).

use std::{sync::Arc, time::Duration};

use openraft::{AsyncRuntime, async_runtime::watch::WatchReceiver, raft::TransferLeaderRequest};
use tidemark_state_machine::seeded;
use tokio::time::{Instant, sleep, timeout};

use super::Raft;
use crate::{
    network::{service::Contacts, suspicion::Stance},
    peer::{PeerAddress, Transport},
    types::{NodeId, Vote},
};

/// The first pause between two attempts. A dying process closes its sockets one by one, and followers notice at different times.
const PAUSE_MIN: Duration = Duration::from_millis(2);

/// The pauses double, so these last for a second. Then the election timeout takes over.
const ATTEMPTS: u32 = 9;

/// A member that avoids leading sits these out. Its log may be the only one that can win.
const DEFERRED_ATTEMPTS: u32 = 7;

pub(super) struct Failover<RT: AsyncRuntime> {
    pub(super) raft: Raft<RT>,
    pub(super) own_id: NodeId,
    pub(super) contacts: Arc<Contacts>,
    pub(super) transport: Arc<dyn Transport>,
}

impl<RT: AsyncRuntime> Failover<RT> {
    pub(super) async fn run(self) {
        let (suspicion, mut cancelled) = (&self.contacts.suspicion, None);
        loop {
            suspicion.raised.notified().await;
            self.examine_leader(&mut cancelled).await;
            let reassured = cancelled.filter(|_| !seeded!(LeaseStaysCancelled));
            *suspicion.stance.lock() = reassured.map_or(Stance::Neutral, Stance::Reassured);
        }
    }

    /// `cancelled`: the latest vote whose lease this member has cancelled.
    async fn examine_leader(&self, cancelled: &mut Option<Vote>) -> Option<()> {
        let metrics = self.raft.server_metrics().borrow_watched().clone();
        let (vote, membership) = (metrics.vote, metrics.membership_config.membership());
        let node_id = Some(vote.leader_id().voted_for).filter(|_| vote.is_committed())?;
        let leader = PeerAddress { node_id, address: membership.get_node(&node_id)?.address.clone() };
        let rank = membership.voter_ids().filter(|id| *id != node_id).position(|id| id == self.own_id)?;
        let (mut turn, mut pause) = (None, PAUSE_MIN);
        for attempt in 0..ATTEMPTS {
            let dialled_at = Instant::now();
            if self.transport.is_refused(&leader).await {
                let stands = self.contacts.disks.known.lock().problem.is_none()
                    && (attempt >= DEFERRED_ATTEMPTS || !self.contacts.drain.avoids_leading());
                *self.contacts.suspicion.stance.lock() =
                    if stands { Stance::Campaigning(vote.leader_id().term + 1) } else { Stance::Neutral };
                if cancelled.replace(vote) != Some(vote) {
                    tracing::info!(leader = node_id, "the leader refuses connections");
                    // A transfer to another member only cancels the lease here.
                    self.raft
                        .handle_transfer_leader(TransferLeaderRequest::new(vote, node_id, None))
                        .await
                        .ok()?
                        .ok()?;
                }
                // A dial takes one round trip, and an election about three.
                let slot = 3 * dialled_at.elapsed().max(PAUSE_MIN);
                tokio::time::sleep_until(*turn.get_or_insert(Instant::now() + slot * rank as u32)).await;
                // The metrics show a vote only once it is synced, and another pre-vote would disturb its election.
                self.raft.with_raft_state(|state| *state.vote_ref()).await.ok().filter(|now| *now == vote)?;
                if stands {
                    self.raft.trigger().elect(!seeded!(ElectsWithoutPreVote)).await.ok()?;
                }
                sleep(pause).await;
            } else if timeout(pause, self.contacts.suspicion.raised.notified()).await.is_ok() {
                self.contacts.suspicion.raised.notify_one();
                break;
            }
            // At first, the last messages of a dead leader may still arrive.
            if attempt > 3 && self.contacts.since_leader_contact().is_some_and(|silence| silence < pause) {
                break;
            }
            pause *= 2;
        }
        Some(())
    }
}
