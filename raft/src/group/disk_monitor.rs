//! Keeps a member from leading while its disk is stalled or far slower than those of a majority (ADR 033).

use std::{sync::Arc, time::Duration};

use openraft::{AsyncRuntime, ServerState, async_runtime::watch::WatchReceiver};
use tidemark_state_machine::seeded;
use tokio::time::{Instant, sleep, timeout};

use super::{Raft, Timing};
use crate::{
    disk_health::{DiskProblem, Known},
    machine::Replica,
    network::service::Contacts,
    types::{Membership, NodeId},
};

/// An outlier is at least this many times slower than a majority.
const SLOWER: u32 = 5;

/// No disk is slow whose syncs are shorter, however fast the others are.
const SLOW_SYNC: Duration = Duration::from_millis(250);

/// Checks in a row that must find an outlier. A process that was paused looks like one once.
const CHECKS: u32 = 3;

pub(super) struct DiskMonitor<RT: AsyncRuntime> {
    pub(super) raft: Raft<RT>,
    pub(super) own_id: NodeId,
    pub(super) replica: Arc<Replica>,
    pub(super) contacts: Arc<Contacts>,
    pub(super) timing: Timing,
    pub(super) started: Instant,
}

/// A transfer cannot be taken back, so it is repeated until the term ends.
struct Transfer {
    term: u64,
    successors: Vec<NodeId>,
    next_at: Instant,
}

impl<RT: AsyncRuntime> DiskMonitor<RT> {
    pub(super) async fn run(self) {
        // Frequent heartbeats must not shorten the time for which a disk has to be an outlier.
        let interval = Duration::from_millis(self.timing.heartbeat_ms).max(self.timing.sync_allowance());
        let (mut findings, mut transfer) = (0, None::<Transfer>);
        loop {
            sleep(interval).await;
            // While the disk holds up a vote, these stay as they were before it.
            let metrics = self.raft.server_metrics().borrow_watched().clone();
            let term = (metrics.state == ServerState::Leader).then(|| metrics.vote.leader_id().term);
            let membership = metrics.membership_config.membership();
            let problem = self.check(term.map(|_| membership), &mut findings);
            let is_outlier = findings >= CHECKS;
            self.raft.runtime_config().elect(!is_outlier && !self.defers());

            transfer = transfer.filter(|transfer| Some(transfer.term) == term).or_else(|| {
                Some(Transfer {
                    term: term.filter(|_| is_outlier)?,
                    successors: self.successors(membership)?,
                    next_at: Instant::now(),
                })
            });
            // A leader withdraws only with a transfer, so it never returns within the same term.
            let is_withdrawn = transfer.is_some()
                || (term.is_none() && is_outlier && matches!(problem, Some(DiskProblem::Stalled(_))));
            self.contacts
                .disks
                .is_withdrawn
                .send_if_modified(|was| std::mem::replace(was, is_withdrawn) != is_withdrawn);
            if let Some(Transfer { successors, next_at, .. }) = &mut transfer
                && *next_at <= Instant::now()
            {
                tracing::warn!(successor = successors[0], "handing leadership over because of the disk");
                // If consensus is blocked too, it sends no heartbeats, and the others elect a leader themselves.
                let _ = timeout(interval, self.raft.trigger().transfer_leader(successors[0])).await;
                successors.rotate_left(1);
                *next_at = Instant::now() + self.election();
            }
        }
    }

    /// A member that drains lets the others go first, but it may be the only one whose log can win.
    fn defers(&self) -> bool {
        let silence = self.contacts.since_leader_contact().unwrap_or_else(|| self.started.elapsed());
        self.contacts.drain.avoids_leading() && silence < 2 * self.election()
    }

    fn election(&self) -> Duration {
        Duration::from_millis(self.timing.election_max_ms)
    }

    /// A member judges itself by its best recent sync and reports its worst, so disks that slow down together have no outlier.
    fn check(&self, led: Option<&Membership>, findings: &mut u32) -> Option<DiskProblem> {
        let log = self.replica.log.stopwatch();
        let (running, [best, _, worst]) = (log.running().max(self.replica.applying.running()), log.laps());
        let mut known = self.contacts.disks.known.lock();
        known.were_writing = known.were_writing << 1 | u16::from(!log.running().is_zero());
        known.own_latency_ms = u64::try_from(running.max(worst).as_millis()).unwrap_or(u64::MAX);
        known.announced_ms = led.and_then(|membership| self.majority_ms(&known, membership));
        known.majority_ms = known.announced_ms.map(|latency| (Instant::now(), latency)).or(known.majority_ms);

        let (is_stalled, was_outlier) = (running >= self.election(), *findings >= CHECKS);
        let own = if is_stalled { running } else { best };
        // Without a leader the comparison expires, because a slow member may be the only one that can be elected.
        let valid_for = if was_outlier { 3 * self.election() } else { self.election() / 2 };
        let majority = known.majority_ms.filter(|(at, _)| at.elapsed() < valid_for);
        let is_slower =
            own >= SLOW_SYNC && majority.is_some_and(|(_, ms)| own / SLOWER >= Duration::from_millis(ms));
        let is_slower = is_slower || (seeded!(AnySlowDiskHandsOver) && led.is_some() && own >= SLOW_SYNC / 2);
        *findings = if is_slower || (was_outlier && is_stalled) { CHECKS.min(*findings + 1) } else { 0 };

        let problem = if is_stalled {
            Some(DiskProblem::Stalled(own))
        } else {
            (*findings >= CHECKS).then_some(DiskProblem::Slow(own))
        };
        match (std::mem::replace(&mut known.problem, problem), problem) {
            (None, Some(problem)) => tracing::warn!("the disk is unhealthy: {problem}"),
            (Some(_), None) => tracing::info!("the disk keeps up again"),
            (None, None) | (Some(_), Some(_)) => {}
        }
        problem
    }

    fn latency_ms(&self, known: &Known, id: NodeId) -> Option<u64> {
        if id == self.own_id {
            return Some(known.own_latency_ms);
        }
        known
            .latencies_ms
            .get(&id)
            .filter(|(at, _)| at.elapsed() < self.election() / 2)
            .map(|(_, latency)| *latency)
    }

    fn majority_ms(&self, known: &Known, membership: &Membership) -> Option<u64> {
        membership.get_joint_config().iter().try_fold(0, |slowest: u64, voters| {
            let mut latencies: Vec<_> = voters.iter().filter_map(|id| self.latency_ms(known, *id)).collect();
            latencies.sort_unstable();
            Some(slowest.max(*latencies.get(voters.len() / 2)?))
        })
    }

    /// The other voters, the best first. Nothing unless this leader itself knows of a faster majority.
    fn successors(&self, membership: &Membership) -> Option<Vec<NodeId>> {
        let known = self.contacts.disks.known.lock();
        let majority_ms = known
            .announced_ms
            .filter(|latency| *latency < known.own_latency_ms || seeded!(AnySlowDiskHandsOver))?;
        // A successor refuses a transfer unless it syncs its log within this time. A slow leader is better than none. A hung
        // one is not, and the others, who get nothing to write, may still report a sync that was slow by chance.
        let can_take_over =
            majority_ms < self.raft.config().election_timeout_min || seeded!(AnySlowDiskHandsOver);
        if !can_take_over && Duration::from_millis(known.own_latency_ms) < 2 * self.election() {
            return None;
        }
        let mut others: Vec<_> = membership.voter_ids().filter(|id| *id != self.own_id).collect();
        others.sort_by_key(|id| {
            let latency_ms = self.latency_ms(&known, *id).map(|ms| ms.max(majority_ms));
            (latency_ms.is_none(), known.unhealthy.contains(id), latency_ms, self.contacts.unapplied(*id))
        });
        (!others.is_empty()).then_some(others)
    }
}
