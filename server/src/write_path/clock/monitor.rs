//! Compares the clocks of the members while this node leads, steers its own stamps, and says what is wrong.

use std::{collections::BTreeSet, time::Duration};

use tidemark_raft::{Handle, clocks::Clocks, environment::Environment, types::NodeId};
use tidemark_state_machine::{retention::CLOCK_JUMP_MS_MAX, seeded};
use tokio::{sync::watch, time::Instant};

use super::{ActiveLeadership, ClockOptions};

/// The interval between two comparisons. A clock at half speed gains half of it on the right time.
const LOOK_PAUSE: Duration = Duration::from_millis(250);

/// Leadership is handed over for the sake of clocks at most once in this time.
const HAND_OVER_PAUSE: Duration = Duration::from_secs(60);

/// How long handing leadership over may take.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

/// A first stamp that is further from the last entry removes nothing before others confirm the time: a clock that is off by
/// years would let everything expire.
const UNCONFIRMED_MAX_MS: u64 = 3_600_000;

/// Whether a leadership that begins at `start_ms` may remove what has expired without a word of others. The only voter never gets
/// one, so it goes on after a night or a weekend.
pub(in crate::write_path) fn is_plausible(start_ms: u64, applied_ms: u64, clocks: &Clocks) -> bool {
    let jump_ms_max = if clocks.is_alone() { CLOCK_JUMP_MS_MAX } else { UNCONFIRMED_MAX_MS };
    // A state that has never seen a time has nothing that could expire.
    applied_ms == 0 || start_ms.saturating_sub(applied_ms) <= jump_ms_max
}

/// Starts the clock monitor of a node.
pub(in crate::write_path) fn start(
    raft: Handle,
    environment: &Environment,
    options: ClockOptions,
    leading: watch::Sender<Option<ActiveLeadership>>,
) {
    let monitor = ClockMonitor {
        raft,
        options,
        leading,
        wrong: BTreeSet::new(),
        is_steering: false,
        handed_over: None,
    };
    environment.executor.spawn(Box::pin(monitor.run()));
}

struct ClockMonitor {
    raft: Handle,
    options: ClockOptions,
    leading: watch::Sender<Option<ActiveLeadership>>,
    /// Members whose clocks are known to be wrong.
    wrong: BTreeSet<NodeId>,
    is_steering: bool,
    handed_over: Option<Instant>,
}

impl ClockMonitor {
    async fn run(mut self) {
        let mut changes = self.leading.subscribe();
        loop {
            let leading = changes.borrow_and_update().clone();
            let Some(leading) = leading else {
                // The next leader says it anew.
                (self.wrong, self.is_steering) = (BTreeSet::new(), false);
                // The sender is in `self`.
                let _ = changes.changed().await;
                continue;
            };
            if !seeded!(TrustsOwnClock) {
                self.look(&leading).await;
            }
            tokio::time::sleep(LOOK_PAUSE).await;
        }
    }

    async fn look(&mut self, leading: &ActiveLeadership) {
        let clocks = self.raft.clocks();
        let offset_max_ms = self.options.offset_max_ms();
        self.report_members(&clocks);
        let Some(ahead_ms) = leading.clock.steer(&clocks, offset_max_ms) else { return };
        let is_off = ahead_ms.unsigned_abs() > offset_max_ms && clocks.agree(offset_max_ms);
        self.report_stamps(ahead_ms, is_off);
        if !leading.may_remove && !is_off && !clocks.is_alone() && clocks.agree(offset_max_ms) {
            tracing::info!("a majority confirms the time: what has expired is removed");
            self.leading.send_if_modified(|current| {
                let same = current.as_mut().filter(|current| current.term == leading.term);
                same.is_some_and(|current| !std::mem::replace(&mut current.may_remove, true))
            });
        }
        if is_off {
            self.hand_over(&clocks).await;
        }
    }

    /// Says once which clocks are wrong, and once that they are right again.
    fn report_members(&mut self, clocks: &Clocks) {
        for (node_id, ahead_ms) in clocks.offsets_ms() {
            let is_wrong = ahead_ms.unsigned_abs() > self.options.offset_max_ms();
            if is_wrong && self.wrong.insert(node_id) {
                tracing::warn!(
                    node_id,
                    ahead_ms,
                    "the clock of a node is far from the others: check its time synchronisation"
                );
            } else if !is_wrong && self.wrong.remove(&node_id) {
                tracing::info!(node_id, ahead_ms, "the clock of the node is right again");
            }
        }
    }

    fn report_stamps(&mut self, ahead_ms: i64, is_off: bool) {
        if is_off && !self.is_steering {
            tracing::warn!(
                ahead_ms,
                "the replicated clock is far from the clocks of the voters: it runs faster or slower until it is right"
            );
        } else if !is_off && self.is_steering {
            tracing::info!(ahead_ms, "the replicated clock is right again");
        }
        self.is_steering = is_off;
    }

    /// Lets a voter lead whose clock is right, if this node's own one is not: it would begin with the right time at once. If
    /// only the replicated clock is off, another leader could do nothing better.
    async fn hand_over(&mut self, clocks: &Clocks) {
        let offsets = clocks.offsets_ms();
        let own_id = self.raft.identity().node_id;
        let is_right = |node_id: NodeId| {
            offsets
                .get(&node_id)
                .is_some_and(|ahead_ms| ahead_ms.unsigned_abs() <= self.options.offset_max_ms())
        };
        let is_early = self.handed_over.is_some_and(|at| at.elapsed() < HAND_OVER_PAUSE);
        if is_right(own_id) || is_early {
            return;
        }
        let may_lead = |node_id| is_right(node_id) && !self.raft.has_unhealthy_disk(node_id);
        let Some(successor) = self.raft.status().successor(own_id, may_lead) else { return };
        self.handed_over = Some(Instant::now());
        tracing::info!(successor, "handing leadership to a node whose clock is right");
        if let Err(error) = self.raft.hand_over(successor, Instant::now() + HAND_OVER_TIMEOUT).await {
            tracing::warn!(%error, successor, "leadership was not taken over; this node goes on");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_that_is_hours_after_the_last_entry_has_to_be_confirmed() {
        let applied_ms = 1_750_000_000_000;
        for (voters, jump_ms) in [(vec![1, 2, 3], UNCONFIRMED_MAX_MS), (vec![1], CLOCK_JUMP_MS_MAX)] {
            let clocks = Clocks::new([(1, applied_ms)].into(), voters.into_iter().collect());
            assert!(is_plausible(applied_ms, applied_ms, &clocks));
            assert!(is_plausible(applied_ms + jump_ms, applied_ms, &clocks));
            assert!(!is_plausible(applied_ms + jump_ms + 1, applied_ms, &clocks));
            assert!(is_plausible(applied_ms, 0, &clocks), "the first entry of all");
        }
    }
}
