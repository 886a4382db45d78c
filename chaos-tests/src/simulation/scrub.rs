//! Requests scrubs while faults happen, and waits for the last one after the repair.

use std::time::Duration;

use tidemark_proto::{text::scrub::progress, v1};
use tidemark_state_machine::scrub::Scrubs;
use tokio::time::{Instant, sleep};

use super::{Failure, cluster::Cluster};
use crate::history::Scrubbed;

const FINISHES_WITHIN: Duration = Duration::from_secs(90);

/// Requests three, through different nodes. Returns an entry that was applied before the last request that was acknowledged.
pub(super) async fn request(cluster: Cluster, pause: Duration) -> Option<u64> {
    let mut before_request = None;
    for node in cluster.nodes.keys().take(3) {
        sleep(pause).await;
        let applied =
            cluster.running().iter().map(|(_, running)| running.raft.progress().borrow().index()).max();
        let deadline = Instant::now() + Duration::from_secs(2);
        let request = cluster.call(*node, deadline, move |api| async move {
            api.scrub(&v1::ScrubRequest::default(), deadline).await
        });
        if matches!(request.await, Ok(Ok(_))) {
            before_request = applied;
        }
    }
    before_request
}

/// The logs of a cluster that has converged, as soon as a node has applied the end of the last scrub.
pub(super) async fn finished(
    cluster: &Cluster,
    before_request: Option<u64>,
) -> Result<Vec<Scrubbed>, Failure> {
    let give_up = Instant::now() + FINISHES_WITHIN;
    loop {
        let running = cluster.running();
        let scrubs = Vec::from_iter(
            running.iter().filter_map(|(_, running)| Scrubs::read(&*running.raft.database()).ok()),
        );
        if scrubs.iter().any(|scrubs| scrubs.finished == scrubs.wanted) {
            let logs = running.iter().filter_map(|(node, running)| {
                Some(Scrubbed {
                    node: *node,
                    before_request: before_request?,
                    purged: running.raft.log().purged_index(),
                })
            });
            return Ok(logs.collect());
        }
        if Instant::now() >= give_up {
            let deadline = Instant::now() + Duration::from_secs(5);
            let info =
                cluster.call(running[0].0, deadline, |api| async move { api.cluster_info().await }).await;
            let progress = info.ok().as_ref().and_then(progress);
            return Err(Failure::NotConverged(format!("a scrub does not finish: {scrubs:?}, {progress:?}")));
        }
        sleep(Duration::from_millis(100)).await;
    }
}
