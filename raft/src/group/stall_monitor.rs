//! Dates the end of the log, warns of members that do not follow, and lets the leader abstain if only its own links keep
//! the cluster from committing (ADR 064).

use std::{collections::BTreeSet, time::Duration};

use tidemark_proto::{text::health::replication as text, v1};
use tidemark_state_machine::seeded;
use tokio::time::{Instant, sleep};

use crate::{
    handle::{Handle, Leadership, MemberStatus, Role, Status},
    network::replication::{Replication, millis},
    types::NodeId,
};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A new leader needs this long to find out which entries its members have.
const SETTLING: Duration = Duration::from_secs(1);

/// A leader abstains when its entries have not moved for this long. A new connection has had its chance by then.
const ABSTAIN_AFTER: Duration = Duration::from_secs(10);

/// It abstains for this many election timeouts, and no longer, because its log may be the only one that can win.
const ABSTAINED_ELECTIONS: u32 = 3;

/// The time before a member may abstain again. It doubles each time, because the next leader may fare no better.
const PAUSE_MIN: Duration = Duration::from_secs(60);

/// The pause grows up to this. After twice as long without an abstention, it begins anew.
const PAUSE_MAX: Duration = Duration::from_secs(3_600);

pub(super) struct StallMonitor {
    raft: Handle,
    own_id: NodeId,
    /// How long the latest abstention must be past before the next.
    pause: Duration,
}

impl StallMonitor {
    pub(super) fn new(raft: Handle) -> Self {
        Self { own_id: raft.identity().node_id, raft, pause: Duration::ZERO }
    }

    pub(super) async fn run(mut self) {
        loop {
            sleep(CHECK_INTERVAL).await;
            let status = self.raft.status();
            self.record(&status);
            if status.role == Role::Leader {
                self.warn(&status);
                if self.may_abstain() && self.is_cut_off_from_majority(&status) {
                    self.abstain().await;
                }
            }
        }
    }

    fn replication(&self) -> &Replication {
        &self.raft.contacts().replication
    }

    fn record(&self, status: &Status) {
        self.replication().sample_log(status.last_log_index);
        let own = self.raft.is_ready_leader(status).then(|| self.raft.commit_wait());
        own.inspect(|wait| self.replication().note_commit_wait(*wait));
        self.replication().stall.lock().own = own;
    }

    fn warn(&self, status: &Status) {
        for (member, progress) in followers(self.replication(), status, self.own_id) {
            let is_silent = progress.silent_ms >= text::WAIT_MS;
            if (is_silent || text::is_stalled(&progress)) && self.replication().may_warn(member, "stalled") {
                tracing::warn!(member, "a member does not keep up: {}", text::cause(&progress).what);
            }
        }
    }

    fn may_abstain(&self) -> bool {
        let abstained_at = self.replication().stall.lock().abstained_at;
        abstained_at.is_none_or(|at| at.elapsed() >= self.pause)
    }

    /// Whether the other voters could elect a leader, and this one cannot get its entries to enough of them. A voter that is slow, or
    /// refuses the entries, would do the same to the next leader, and so counts as reached.
    fn is_cut_off_from_majority(&self, status: &Status) -> bool {
        let replication = self.replication();
        if replication.wait_after(status.committed_index).min(replication.has_led(status.term))
            < ABSTAIN_AFTER
        {
            return false;
        }
        let mut responding = BTreeSet::new();
        let mut reached = BTreeSet::from([self.own_id]);
        for member in status.members.iter().filter(|member| member.voter && member.node_id != self.own_id) {
            let is_reverted = replication.is_reverted(member.node_id);
            let Some(follower) = replication.follower(status.term, member.node_id) else { return false };
            if is_reverted || follower.silence().is_none_or(|silence| millis(silence) >= text::SILENCE_MS) {
                continue;
            }
            responding.insert(member.node_id);
            let has_entry = member.matched_index > Some(status.committed_index);
            let may_move = follower
                .bytes_per_second(ABSTAIN_AFTER)
                .is_none_or(|rate| rate >= text::MOVING_BYTES_PER_SECOND);
            if has_entry || may_move || follower.is_disk_busy || follower.refusal().is_some() {
                reached.insert(member.node_id);
            }
        }
        let consensus = &self.raft.inner.consensus;
        consensus.is_quorum(&responding) && !consensus.is_quorum(&reached)
    }

    /// Falls silent, as a paused process would, so that the others elect a leader. A transfer would not do: this member has the
    /// longest log, and would win the next election.
    async fn abstain(&mut self) {
        let earlier = self.replication().stall.lock().abstained_at.replace(Instant::now());
        let is_repeated = earlier.is_some_and(|at| at.elapsed() < 2 * PAUSE_MAX);
        self.pause = if is_repeated { PAUSE_MAX.min(2 * self.pause) } else { PAUSE_MIN };
        tracing::warn!(
            "giving up leadership: heartbeats reach a majority, but entries do not; check the MTU of this node's network"
        );
        self.replication().stall.lock().is_abstaining = true;
        sleep(ABSTAINED_ELECTIONS * Duration::from_millis(self.replication().timing.election_max_ms)).await;
        self.replication().stall.lock().is_abstaining = false;
    }
}

/// How long a leader has been unable to commit: because an entry waits for a majority, or no majority answers its heartbeats.
fn commit_wait(replication: &Replication, status: &Status, own_id: NodeId) -> Duration {
    let silence = |id| if id == own_id { Duration::ZERO } else { replication.silence(status.term, id) };
    let voters = status.members.iter().filter(|member| member.voter);
    let mut silences: Vec<_> = voters.map(|voter| silence(voter.node_id)).collect();
    silences.sort_unstable();
    let heartbeat = Duration::from_millis(replication.timing.heartbeat_ms);
    let of_majority =
        silences.get(silences.len() / 2).map_or(Duration::ZERO, |silence| silence.saturating_sub(heartbeat));
    replication.wait_after(status.committed_index).max(of_majority)
}

fn followers(replication: &Replication, status: &Status, own_id: NodeId) -> Vec<(NodeId, v1::Replication)> {
    let is_settled = replication.has_led(status.term) >= SETTLING;
    let is_known = |member: &&MemberStatus| is_settled || member.matched_index > Some(0);
    let others = status.members.iter().filter(|member| member.node_id != own_id).filter(is_known);
    let describe = |id, matched: Option<u64>| replication.describe(status.term, id, matched.unwrap_or(0));
    others.map(|member| (member.node_id, describe(member.node_id, member.matched_index))).collect()
}

impl Handle {
    /// How long the cluster has been unable to commit, as far as this member knows. Only a leader that has applied an entry of its own
    /// can say that it is able to, so leaders that come and go hide no outage.
    pub fn commit_wait(&self) -> Duration {
        let replication = &self.contacts().replication;
        let status = self.status();
        if seeded!(StatusIgnoresWaiting) {
            return Duration::ZERO;
        }
        if self.is_ready_leader(&status) {
            return commit_wait(replication, &status, self.identity().node_id);
        }
        let heartbeat = Duration::from_millis(replication.timing.heartbeat_ms);
        let able_at = replication.stall.lock().able_at;
        able_at.map_or(replication.started.elapsed(), |at| at.elapsed().saturating_sub(heartbeat))
    }

    fn is_ready_leader(&self, status: &Status) -> bool {
        status.role == Role::Leader
            && *self.inner.leadership.borrow() == Leadership::Ready { term: status.term }
    }

    /// The progress of each member, this one included. Only a leader knows it.
    pub fn replication(&self) -> Vec<(NodeId, v1::Replication)> {
        let replication = &self.contacts().replication;
        let status = self.status();
        if status.role != Role::Leader || seeded!(StatusIgnoresWaiting) {
            return Vec::new();
        }
        let own_id = self.identity().node_id;
        let applied = self.progress().borrow().index();
        let apply_wait_ms = millis(replication.wait_after(applied));
        let mut members = followers(replication, &status, own_id);
        members.push((own_id, v1::Replication { apply_wait_ms, ..Default::default() }));
        members
    }

    /// The last committed entry that this member has had for so long that every other one should have it too. A restart forgets
    /// the ages of entries, so all from before it count.
    pub fn old_committed_index(&self) -> u64 {
        if seeded!(StatusIgnoresWaiting) {
            return 0;
        }
        let old_end = self.contacts().replication.log_end_before(Duration::from_millis(text::WAIT_MS));
        old_end.min(self.status().committed_index)
    }

    /// The time since this member last gave up leadership because its entries reached no majority.
    pub fn since_abstention(&self) -> Option<Duration> {
        self.contacts().replication.stall.lock().abstained_at.map(|at| at.elapsed())
    }

    /// How long `member` may be silent before that means something. It is longer over distant and lossy links.
    pub fn patience_with(&self, member: NodeId) -> Duration {
        let contacts = self.contacts();
        if self.status().role == Role::Leader {
            return contacts.replication.patience(member);
        }
        contacts
            .suspicion
            .patience()
            .unwrap_or(Duration::from_millis(contacts.replication.timing.election_min_ms))
    }
}
