//! Asks every simulated node for the cluster's status once a second, and judges what was observed.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    invariants::liveness::{
        self, Account, Effect, Observed, Part, Poll, Status, Tolerance, Transfer, Trouble,
    },
    simulation::{
        cluster::Cluster,
        run::Failure,
        trace::{Trace, What},
    },
    workloads::Nodes,
};

const POLL_PAUSE: Duration = Duration::from_secs(1);

/// Longer than a node waits for the others.
const POLL_TIMEOUT: Duration = Duration::from_secs(3);

pub(in crate::simulation) struct Observer {
    observed: Arc<Mutex<Observed>>,
    trace: Trace,
    _polling: AbortOnDropHandle<()>,
}

impl Observer {
    pub(in crate::simulation) fn start(cluster: &Cluster) -> Self {
        let now = cluster.trace.now();
        // Simulated clocks always differ.
        let observed = Arc::new(Mutex::new(Observed {
            during: now..now,
            unsound: vec![Part::Clock],
            ..Observed::default()
        }));
        let polling = tokio::spawn(keep_polling(cluster.clone(), Arc::clone(&observed)));
        Self { observed, trace: cluster.trace.clone(), _polling: AbortOnDropHandle::new(polling) }
    }

    pub(super) fn acknowledged(&self) {
        self.observed.lock().acknowledged.push(self.trace.now());
    }

    /// Notes a fault that has lasted from `began` until now.
    pub(super) fn trouble(&self, what: String, began: Duration, effect: Effect) {
        self.observed.lock().troubles.push(Trouble { what, during: began..self.trace.now(), effect });
    }

    pub(super) fn transfer(&self, transfer: Transfer) {
        self.observed.lock().transfers.push(transfer);
    }

    /// Notes that anything may have been broken until now, disks too.
    pub(in crate::simulation) fn all_is_repaired(&self) {
        self.trouble("the faults of the seed".to_owned(), Duration::ZERO, Effect::Stops);
        self.observed.lock().unsound.push(Part::Disk);
    }

    /// Judges a run whose clients are not observed. The holders of leases never stop writing, so each new commit counts as an append.
    pub(in crate::simulation) fn judge_by_commits(self) -> Result<(), Failure> {
        let mut last_index = 0;
        for step in self.trace.steps() {
            if let What::Applied(applied) = step.what
                && applied.index > last_index
            {
                last_index = applied.index;
                self.observed.lock().acknowledged.push(step.at);
            }
        }
        self.judge()
    }

    pub(super) fn judge(self) -> Result<(), Failure> {
        let mut observed = self.observed.lock();
        observed.during.end = self.trace.now();
        let violations = liveness::violations(&observed, Tolerance::STRICT);
        if violations.is_empty() { Ok(()) } else { Err(Failure::Violated(violations)) }
    }
}

async fn keep_polling(cluster: Cluster, observed: Arc<Mutex<Observed>>) {
    loop {
        let began = cluster.trace.now();
        let deadline = Instant::now() + POLL_TIMEOUT;
        let ask = async |node: u64| {
            let info = cluster.call(node, deadline, |api| async move { api.cluster_info().await }).await;
            // No simulated node has a certificate, so the time does not matter.
            (node, Account { status: info.ok().map(|info| Status::of(&info, 0)), ..Account::default() })
        };
        let nodes = join_all((1..=cluster.count()).map(ask)).await.into_iter().collect();
        observed.lock().polls.push(Poll { during: began..cluster.trace.now(), nodes });
        sleep(POLL_PAUSE).await;
    }
}
