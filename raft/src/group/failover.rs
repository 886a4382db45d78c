//! Elects a leader without waiting for the election timeout, if the port of the last one refuses connections (ADR 058), or if it
//! is silent for longer than it has announced (ADR 065).

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use openraft::{AsyncRuntime, async_runtime::watch::WatchReceiver, raft::TransferLeaderRequest};
use tidemark_state_machine::seeded;
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};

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

/// A follower checks this often within its leader's patience whether it has heard anything.
const CHECKS: u32 = 8;

/// It must have heard nothing at this many checks in a row. A pause of its own machine counts as one check, and gives the leader the
/// time of the others to be heard.
const SILENT_CHECKS: u32 = 6;

pub(super) struct Failover<RT: AsyncRuntime> {
    pub(super) raft: Raft<RT>,
    pub(super) own_id: NodeId,
    pub(super) contacts: Arc<Contacts>,
    pub(super) transport: Arc<dyn Transport>,
    /// The vote of a leader that has been silent for too long.
    pub(super) silent: watch::Sender<Option<Vote>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Absence {
    Refuses,
    Silent,
}

impl<RT: AsyncRuntime> Failover<RT> {
    pub(super) async fn run(self) {
        // A dial may take a second, and must not hold up the checks.
        tokio::join!(self.watch_silence(), self.examine_suspicions());
    }

    async fn examine_suspicions(&self) {
        let (suspicion, mut cancelled) = (&self.contacts.suspicion, None);
        loop {
            suspicion.raised.notified().await;
            self.examine_leader(&mut cancelled).await;
            let reassured = cancelled.filter(|_| !seeded!(LeaseStaysCancelled));
            *suspicion.stance.lock() = reassured.map_or(Stance::Neutral, Stance::Reassured);
            suspicion.rests_on_silence.store(false, Ordering::Relaxed);
        }
    }

    /// Keeps `silent` up to date, and raises a suspicion when a leader falls silent.
    async fn watch_silence(&self) {
        let mut pause = Duration::ZERO;
        let mut silent_checks = 0;
        loop {
            let checked_at = Instant::now();
            sleep(pause).await;
            let vote = self.raft.server_metrics().borrow_watched().vote;
            let patience = self.contacts.suspicion.patience_with(vote);
            let silence = self.contacts.since_leader_contact().unwrap_or_default();
            silent_checks =
                if silence < checked_at.elapsed() { 0 } else { SILENT_CHECKS.min(silent_checks + 1) };

            let silent = (silent_checks == SILENT_CHECKS && self.contacts.is_overdue(vote)).then_some(vote);
            let has_changed =
                self.silent.send_if_modified(|known| std::mem::replace(known, silent) != silent);
            if has_changed && silent.is_some() {
                self.contacts.suspicion.raised.notify_one();
            }
            pause = match patience {
                Some(patience) if silence < patience => (patience / CHECKS).min(patience - silence),
                Some(patience) => patience / CHECKS,
                None => Duration::from_millis(self.contacts.replication.timing.heartbeat_ms),
            };
        }
    }

    /// Finds out whether the leader with `vote` is gone, and why this member thinks so.
    async fn find_absence(&self, leader: &PeerAddress, vote: Vote) -> Option<Absence> {
        let mut silent = self.silent.subscribe();
        let is_silent = |silent: &Option<Vote>| *silent == Some(vote) && self.contacts.is_overdue(vote);
        tokio::select! {
            biased;
            _ = silent.wait_for(is_silent) => Some(Absence::Silent),
            is_refused = self.transport.is_refused(leader) => is_refused.then_some(Absence::Refuses),
        }
    }

    /// `cancelled`: the latest vote whose lease this member has cancelled.
    async fn examine_leader(&self, cancelled: &mut Option<Vote>) -> Option<()> {
        let metrics = self.raft.server_metrics().borrow_watched().clone();
        let (vote, membership) = (metrics.vote, metrics.membership_config.membership());
        let node_id = vote.is_committed().then(|| vote.leader_id().voted_for)?;
        let leader = PeerAddress { node_id, address: membership.get_node(&node_id)?.address.clone() };
        let rank = membership.voter_ids().filter(|id| *id != node_id).position(|id| id == self.own_id)?;
        let (mut turn, mut pause) = (None, PAUSE_MIN);
        for attempt in 0..ATTEMPTS {
            let dialled_at = Instant::now();
            if let Some(absence) = self.find_absence(&leader, vote).await {
                let is_silent = absence == Absence::Silent;
                self.contacts.suspicion.rests_on_silence.store(is_silent, Ordering::Relaxed);
                let stands = self.contacts.disks.known.lock().problem.is_none()
                    && (attempt >= DEFERRED_ATTEMPTS || !self.contacts.drain.avoids_leading());
                *self.contacts.suspicion.stance.lock() =
                    if stands { Stance::Campaigning(vote.leader_id().term + 1) } else { Stance::Neutral };
                if cancelled.replace(vote) != Some(vote) {
                    let what = if is_silent { "is silent" } else { "refuses connections" };
                    tracing::info!(leader = node_id, "the leader {what}");
                    // A transfer to another member only cancels the lease here.
                    self.raft
                        .handle_transfer_leader(TransferLeaderRequest::new(vote, node_id, None))
                        .await
                        .ok()?
                        .ok()?;
                }
                // A dial takes one round trip, and an election about three.
                let round_trip = if is_silent { PAUSE_MIN } else { dialled_at.elapsed().max(PAUSE_MIN) };
                let slot = 3 * round_trip;
                sleep_until(*turn.get_or_insert(Instant::now() + slot * rank as u32)).await;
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
