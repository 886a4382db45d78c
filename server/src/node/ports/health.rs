//! Whether a node should be restarted (liveness), and whether it should get requests (readiness).

use std::{convert::Infallible, future::pending, time::Duration};

use tidemark_raft::{Handle, environment::Executor};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::{config::Config, reads::Readiness};

const POLL: Duration = Duration::from_millis(500);
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Holds no part of the node, so a connection may keep it after the node has stopped.
#[derive(Clone)]
pub(in crate::node) struct Health {
    readiness: watch::Receiver<Readiness>,
    report: watch::Receiver<Report>,
    lacks_indexes: watch::Receiver<bool>,
}

/// What the threads of consensus saw last.
struct Report {
    at: Instant,
    problem: Option<&'static str>,
    waits_for_quorum: bool,
}

impl Health {
    pub(in crate::node) fn watch(
        raft: Handle,
        readiness: watch::Receiver<Readiness>,
        config: &Config,
        consensus: &impl Executor,
    ) -> Self {
        let (reports, report) =
            watch::channel(Report { at: Instant::now(), problem: None, waits_for_quorum: false });
        // A leader would have called within two elections.
        let grace = 2 * Duration::from_millis(config.raft.election_max_ms);
        let lacks_indexes = raft.drain().watch_indexes();
        consensus.spawn(Box::pin(async move { match keep_reporting(&raft, grace, &reports).await {} }));
        Self { readiness, report, lacks_indexes }
    }

    pub(in crate::node) fn is_live(&self) -> bool {
        self.report.borrow().at.elapsed() <= SILENCE_MAX
    }

    /// Why the node is not ready. A missing quorum is no reason: it would take all nodes out of a load balancer.
    pub(in crate::node) fn problem(&self) -> Option<&'static str> {
        let (readiness, report) = (*self.readiness.borrow(), self.report.borrow());
        match readiness {
            Readiness::Stopping => Some("stopping"),
            _ if report.problem.is_some() => report.problem,
            Readiness::Recovering if !report.waits_for_quorum => Some("recovering"),
            Readiness::Recovering | Readiness::Serving => {
                self.lacks_indexes.borrow().then_some("building its indexes")
            }
        }
    }

    /// The same, if a missing quorum counts. A node may reach a leader that cannot call it, so only the leader's calls count.
    pub(in crate::node) fn problem_with_quorum(&self) -> Option<&'static str> {
        self.problem()
            .or_else(|| self.report.borrow().waits_for_quorum.then_some("no leader with a quorum calls"))
    }

    /// Returns when the answers may have changed.
    pub(in crate::node) async fn changed(&mut self) {
        tokio::select! {
            Ok(()) = self.readiness.changed() => {}
            Ok(()) = self.report.changed() => {}
            Ok(()) = self.lacks_indexes.changed() => {}
            else => pending().await,
        }
    }
}

async fn keep_reporting(raft: &Handle, grace: Duration, reports: &watch::Sender<Report>) -> Infallible {
    let (started, own_id) = (Instant::now(), raft.identity().node_id);
    loop {
        let silence = raft.since_quorum_contact().unwrap_or_else(|| started.elapsed());
        // A node that is still joining has nothing to serve.
        let is_member = || raft.status().members.iter().any(|member| member.node_id == own_id);
        reports.send_replace(Report {
            at: Instant::now(),
            problem: raft
                .disk_problem()
                .map(|_| "the disk is stalled or slow")
                .or(raft.drain().is_requested().then_some("drained")),
            waits_for_quorum: silence >= grace && is_member(),
        });
        sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn health(readiness: Readiness, has_disk_problem: bool, waits_for_quorum: bool) -> Health {
        let report =
            Report { at: Instant::now(), problem: has_disk_problem.then_some("the disk"), waits_for_quorum };
        Health {
            readiness: watch::channel(readiness).1,
            report: watch::channel(report).1,
            lacks_indexes: watch::channel(false).1,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_silent_threads_ask_for_a_restart() {
        let health = health(Readiness::Recovering, true, true);
        sleep(SILENCE_MAX).await;
        assert!(health.is_live());
        sleep(POLL).await;
        assert!(!health.is_live());
    }

    #[test]
    fn a_missing_quorum_excuses_nothing_but_the_recovery() {
        assert_eq!(health(Readiness::Recovering, false, false).problem(), Some("recovering"));
        assert_eq!(health(Readiness::Recovering, false, true).problem(), None);
        assert!(health(Readiness::Recovering, true, true).problem().is_some());
        assert_eq!(health(Readiness::Stopping, false, true).problem(), Some("stopping"));
    }
}
