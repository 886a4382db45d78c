//! What a leader knows about the progress of its members: how long entries wait for each, and why (ADR 064).

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tidemark_proto::{peer::AppendEntriesResponse, v1};
use tokio::time::Instant;

use crate::{Timing, peer::PeerError, types::NodeId};

/// Heartbeats and errors are remembered for this long.
const MEMORY: Duration = Duration::from_secs(12);

/// Rates are measured over this time, and not before heartbeats have been answered for half of it.
const RATE_WINDOW: Duration = Duration::from_secs(5);

/// Beyond this number, every second sample of the log's older half is dropped.
const LOG_ENDS_MAX: usize = 256;

/// The same problem of a member is logged once in this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A follower waits for this many round trips beyond its election timeout. That covers three losses of one packet.
const ROUND_TRIPS: u32 = 10;

/// It also waits for this multiple of the longest recent gap between two heartbeats.
const GAPS: u32 = 3;

/// A heartbeat that was answered.
#[derive(Clone, Copy)]
struct Heartbeat {
    at: Instant,
    round_trip: Duration,
    /// The bytes of entries and snapshots that the member had received.
    received: Option<u64>,
}

/// One member, as its leader sees it.
#[derive(Default)]
pub(crate) struct Follower {
    /// The last entry that it has acknowledged in this term.
    pub(crate) acknowledged: Option<u64>,
    applied: Option<u64>,
    pub(crate) is_disk_busy: bool,
    /// The oldest first.
    heartbeats: VecDeque<Heartbeat>,
    error: Option<(Instant, PeerError)>,
}

impl Follower {
    pub(crate) fn answered_heartbeat(&mut self, round_trip: Duration, response: &AppendEntriesResponse) {
        self.applied = response.applied_index;
        self.is_disk_busy = response.is_disk_busy;
        let received = response.received.map(|received| received.append + received.snapshot);
        let has_restarted = self.heartbeats.back().is_some_and(|last| last.received > received);
        self.heartbeats.retain(|heartbeat| !has_restarted && heartbeat.at.elapsed() < MEMORY);
        self.heartbeats.push_back(Heartbeat { at: Instant::now(), round_trip, received });
    }

    /// Notes that it has all entries up to `index` on its disk.
    pub(crate) fn acknowledge(&mut self, index: Option<u64>) {
        if index > self.acknowledged {
            self.acknowledged = index;
            self.error = None;
        }
    }

    pub(crate) fn failed(&mut self, error: &PeerError) {
        self.error = Some((Instant::now(), error.clone()));
    }

    fn recent_error(&self) -> Option<&PeerError> {
        self.error.as_ref().filter(|(at, _)| at.elapsed() < MEMORY).map(|(_, error)| error)
    }

    /// The error with which the member itself has answered recently, as opposed to a failure of the network.
    pub(crate) fn refusal(&self) -> Option<&PeerError> {
        self.recent_error().filter(|error| !matches!(error, PeerError::Unreachable(_) | PeerError::TimedOut))
    }

    /// The time since it has answered a heartbeat.
    pub(crate) fn silence(&self) -> Option<Duration> {
        self.heartbeats.back().map(|last| last.at.elapsed())
    }

    /// The bytes per second that it has received within `window`. Nothing unless its counts cover half of that.
    pub(crate) fn bytes_per_second(&self, window: Duration) -> Option<u64> {
        let first = self.heartbeats.iter().find(|heartbeat| heartbeat.at.elapsed() <= window)?;
        let last = self.heartbeats.back()?;
        let covered = last.at - first.at;
        let bytes = last.received?.checked_sub(first.received?)?;
        (covered >= window / 2).then(|| (bytes as f64 / covered.as_secs_f64()) as u64)
    }

    /// How long it should hear nothing before it takes this leader for gone: longer where heartbeats travel far or come irregularly.
    fn patience(&self, timing: &Timing) -> Duration {
        let election_min = Duration::from_millis(timing.election_min_ms);
        let election_max = Duration::from_millis(timing.election_max_ms);
        let later = self.heartbeats.iter().skip(1);
        let longest_gap = self.heartbeats.iter().zip(later).map(|(one, next)| next.at - one.at).max();
        let for_gaps = (GAPS * longest_gap.unwrap_or_default()).min(election_max * 3 / 5);
        // The shortest one is that of the path. The others include losses, and waits for a processor.
        let round_trip = self.heartbeats.iter().map(|heartbeat| heartbeat.round_trip).min();
        let for_distance = (ROUND_TRIPS * round_trip.unwrap_or_default()).min(election_max);
        election_min.max(for_gaps) + for_distance
    }
}

/// What a leader has recorded in one term.
struct Term {
    number: u64,
    began: Instant,
    followers: BTreeMap<NodeId, Follower>,
}

impl Term {
    fn new(number: u64) -> Self {
        Self { number, began: Instant::now(), followers: BTreeMap::new() }
    }
}

/// The progress of the members under this member's latest leadership.
pub(crate) struct Replication {
    pub(crate) timing: Timing,
    pub(crate) started: Instant,
    /// Where the log has ended at different times, ascending. The first end that a member lacks dates its lag. Followers keep them
    /// too, so that a new leader knows how old a lag is.
    log_ends: Mutex<VecDeque<(Instant, u64)>>,
    term: Mutex<Term>,
    /// The members that have lost entries which they had acknowledged. Ids are not reused, so this outlasts the term.
    reverted: Mutex<BTreeSet<NodeId>>,
    warnings: Mutex<BTreeMap<(NodeId, &'static str), Instant>>,
    pub(crate) stall: Mutex<Stall>,
}

/// Whether the cluster commits, as far as this member knows.
#[derive(Clone, Copy, Default)]
pub(crate) struct Stall {
    /// How long this leader has been unable to commit, for its heartbeats. Nothing until it has applied its first entry.
    pub(crate) own: Option<Duration>,
    /// When the cluster was last known to be able to commit. Nothing if not since this member started.
    pub(crate) able_at: Option<Instant>,
    /// When this member last began to abstain.
    pub(crate) abstained_at: Option<Instant>,
    /// It sends nothing as the leader, and does not campaign.
    pub(crate) is_abstaining: bool,
}

impl Replication {
    pub(crate) fn new(timing: Timing) -> Self {
        Self {
            timing,
            started: Instant::now(),
            log_ends: Mutex::default(),
            term: Mutex::new(Term::new(0)),
            reverted: Mutex::default(),
            warnings: Mutex::default(),
            stall: Mutex::default(),
        }
    }

    /// The records of the term `number`, which replace those of an earlier one. Nothing if a later one has begun.
    fn term(&self, number: u64) -> Option<MutexGuard<'_, Term>> {
        let mut term = self.term.lock();
        if term.number < number {
            *term = Term::new(number);
        }
        (term.number == number).then_some(term)
    }

    pub(crate) fn follower(&self, term: u64, member: NodeId) -> Option<MappedMutexGuard<'_, Follower>> {
        Some(MutexGuard::map(self.term(term)?, |term| term.followers.entry(member).or_default()))
    }

    /// Records that the log ends at `index` now.
    pub(crate) fn sample_log(&self, index: u64) {
        let mut ends = self.log_ends.lock();
        ends.retain(|(_, end)| *end <= index);
        if ends.back().is_none_or(|(_, end)| *end < index) {
            ends.push_back((Instant::now(), index));
        }
        if ends.len() > LOG_ENDS_MAX {
            let is_kept = |place: usize| place.is_multiple_of(2) || place > LOG_ENDS_MAX / 2;
            *ends =
                ends.iter().enumerate().filter(|(place, _)| is_kept(*place)).map(|(_, end)| *end).collect();
        }
    }

    /// How long the entry after `index` has been in the log at least; zero if there is none.
    pub(crate) fn wait_after(&self, index: u64) -> Duration {
        let first_lacking = self.log_ends.lock().iter().find(|(_, end)| *end > index).copied();
        first_lacking.map_or(Duration::ZERO, |(at, _)| at.elapsed())
    }

    /// Where the log has ended `age` ago, or when this member started, if that is later.
    pub(crate) fn log_end_before(&self, age: Duration) -> u64 {
        let ends = self.log_ends.lock();
        let old = ends.iter().rev().find(|(at, _)| at.elapsed() >= age);
        old.or(ends.front()).map_or(0, |(_, end)| *end)
    }

    /// How long this member has led in `term`.
    pub(crate) fn has_led(&self, term: u64) -> Duration {
        self.term(term).map_or(Duration::ZERO, |term| term.began.elapsed())
    }

    /// The time since `member` has answered a heartbeat, or since the term began.
    pub(crate) fn silence(&self, term: u64, member: NodeId) -> Duration {
        let Some(term) = self.term(term) else { return Duration::ZERO };
        term.followers.get(&member).and_then(Follower::silence).unwrap_or_else(|| term.began.elapsed())
    }

    /// How long `member` should hear nothing before it takes this leader for gone.
    pub(crate) fn patience(&self, member: NodeId) -> Duration {
        let term = self.term.lock();
        term.followers.get(&member).unwrap_or(&Follower::default()).patience(&self.timing)
    }

    /// What status shows about `member`, which has all entries up to `matched`.
    pub(crate) fn describe(&self, term: u64, member: NodeId, matched: u64) -> v1::Replication {
        let silent_ms = millis(self.silence(term, member));
        let has_lost_entries = self.is_reverted(member);
        let Some(term) = self.term(term) else { return v1::Replication::default() };
        let unheard = Follower::default();
        let follower = term.followers.get(&member).unwrap_or(&unheard);
        v1::Replication {
            wait_ms: millis(self.wait_after(matched)),
            apply_wait_ms: millis(self.wait_after(follower.applied.unwrap_or(matched))),
            silent_ms,
            bytes_per_second: follower.bytes_per_second(RATE_WINDOW),
            is_disk_busy: follower.is_disk_busy,
            error: follower.recent_error().map(ToString::to_string).unwrap_or_default(),
            is_refused: follower.refusal().is_some(),
            has_lost_entries,
        }
    }

    pub(crate) fn is_reverted(&self, member: NodeId) -> bool {
        self.reverted.lock().contains(&member)
    }

    /// Notes that `member` lacks the entry `index`, although it had acknowledged it.
    pub(crate) fn revert(&self, member: NodeId, index: u64) {
        if self.reverted.lock().insert(member) {
            tracing::error!(member, index, "a member has lost entries that it had acknowledged: replace it");
        }
    }

    /// Notes that a leader, be it this member, has been unable to commit for `wait`, and no longer.
    pub(crate) fn note_commit_wait(&self, wait: Duration) {
        let mut stall = self.stall.lock();
        stall.able_at = stall.able_at.max(Instant::now().checked_sub(wait));
    }

    pub(crate) fn is_abstaining(&self) -> bool {
        self.stall.lock().is_abstaining
    }

    /// Whether a warning about this `problem` of `member` is due. If so, the next one is not for a minute.
    pub(crate) fn may_warn(&self, member: NodeId, problem: &'static str) -> bool {
        let mut warnings = self.warnings.lock();
        let is_due = warnings.get(&(member, problem)).is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        if is_due {
            warnings.insert((member, problem), Instant::now());
        }
        is_due
    }
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const TIMING: Timing = Timing { heartbeat_ms: 100, election_min_ms: 400, election_max_ms: 2_000 };

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// The patience after heartbeats with these gaps.
    async fn patience(gaps_ms: &[u64], round_trip_ms: u64) -> u64 {
        let mut follower = Follower::default();
        for gap_ms in gaps_ms {
            sleep(ms(*gap_ms)).await;
            follower.answered_heartbeat(ms(round_trip_ms), &AppendEntriesResponse::default());
        }
        millis(follower.patience(&TIMING))
    }

    #[tokio::test(start_paused = true)]
    async fn followers_wait_longer_for_distant_and_irregular_heartbeats() {
        assert_eq!(patience(&[100, 100, 100], 0).await, 400);
        assert_eq!(patience(&[100, 250, 100], 0).await, 750);
        assert_eq!(patience(&[100, 5_000, 100], 0).await, 1_200);
        assert_eq!(patience(&[150, 150, 150], 150).await, 1_950);
        assert_eq!(patience(&[&[100, 900][..], &[100; 130]].concat(), 0).await, 400, "the gap is forgotten");
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_lag_takes_bounded_memory_and_is_never_overstated() {
        let replication = Replication::new(TIMING);
        for index in 1..=10_000 {
            replication.sample_log(index);
            sleep(ms(1_000)).await;
        }
        assert!(replication.log_ends.lock().len() <= LOG_ENDS_MAX);
        let seconds = [0, 5_000, 9_990, 10_000].map(|index| replication.wait_after(index).as_secs());
        assert!(matches!(seconds, [10_000, 100..=5_000, 10, 0]), "{seconds:?}");
        replication.sample_log(9_990);
        assert_eq!(replication.wait_after(9_990), Duration::ZERO, "the later entries were truncated");
    }
}
