//! What happens to the archive from outside: commands, faults of the store, paused writers, and another cluster that takes over.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::{ApiError, v1};
use tidemark_raft::archive::{Error, Policy};
use tidemark_server::api::Api;
use tidemark_state_machine::catalog::archive::{ArchiveState, pending_scrub};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::{
    bucket::Bucket,
    store::{Quality, SimulatedStore},
};
use crate::{
    simulation::{Failure, What, cluster::Cluster},
    workloads::Nodes,
};

const RIVAL: &str = "another cluster";
const CALL_TIMEOUT: Duration = Duration::from_secs(4);

/// A writer repeats failed deletions only after a minute.
const SETTLES_WITHIN: Duration = Duration::from_secs(90);

pub(super) struct Operator {
    pub(super) cluster: Cluster,
    pub(super) store: SimulatedStore,
    pub(super) policy: Policy,
    /// For each flush that has succeeded: the last entry before it, and the bucket after it.
    pub(super) flushed: Mutex<Vec<(u64, Bucket)>>,
    /// The archive may have been stopped or superseded, which releases the log.
    pub(super) was_interrupted: AtomicBool,
}

impl Operator {
    /// Without faults: starts the archive if it needs that, and waits for a flush and for any scrub.
    pub(super) async fn settle(&self) -> Result<(), Failure> {
        let give_up = Instant::now() + SETTLES_WITHIN;
        let rows = self.cluster.nodes[&1].running().expect("all nodes are up").raft.archive();
        loop {
            let row = rows.borrow().clone();
            let newest = self.store.lock().bucket.manifest.timelines.last().cloned().unwrap_or_default();
            // The cluster has to notice by itself that it is superseded.
            let is_foreign = ["", RIVAL].contains(&&*newest.cluster_identity);
            let is_started =
                row.state() == ArchiveState::Started && (is_foreign || newest.token == row.token);
            let result = if is_started { self.flush(1).await } else { self.start(1).await };
            if is_started && !is_foreign && result.is_ok() && pending_scrub(&row) == 0 {
                return Ok(());
            } else if Instant::now() >= give_up {
                return Err(Failure::NotConverged(format!("the archive: {result:?}, {row:?}, {newest:?}")));
            }
            sleep(Duration::from_millis(500)).await;
        }
    }

    pub(super) async fn give_commands(self: Arc<Self>, seed: u64, scrubs: bool, until: Instant) {
        let mut random = SmallRng::seed_from_u64(seed);
        while wait(&mut random, until).await {
            let node = random.random_range(1..=self.cluster.count());
            _ = match random.random_range(0..10) {
                0..2 if scrubs => {
                    let request = v1::ScrubArchiveRequest { confirm: true };
                    self.call(node, move |api, by| async move { api.scrub_archive(request, by).await }).await
                }
                2..7 if self.was_interrupted.load(Relaxed) => self.start(node).await,
                _ => self.flush(node).await,
            };
        }
    }

    pub(super) async fn break_store(self: Arc<Self>, seed: u64, until: Instant) {
        let mut random = SmallRng::seed_from_u64(seed);
        loop {
            let outage = [0.0, 0.0, 0.0, 0.0, 0.4, 1.0][random.random_range(0..6)];
            let quality = Quality {
                delay_max: Duration::from_millis([5, 30, 150][random.random_range(0..3)]),
                faulty: [0.0, 0.1, 0.3][random.random_range(0..3)],
                cut_off: self.cluster.nodes.keys().copied().filter(|_| random.random_bool(outage)).collect(),
            };
            self.cluster.note(What::Fault(format!("the archive's store has {quality:?}")));
            self.store.lock().quality = quality;
            if !wait(&mut random, until).await {
                break;
            }
        }
        self.store.lock().quality = Quality::default();
    }

    pub(super) async fn pause_writer(self: Arc<Self>, from: Instant, until: Instant) {
        sleep_until(from).await;
        let writer = self.cluster.running().into_iter().find(|(id, running)| {
            running.raft.archive().borrow().report.as_ref().is_some_and(|report| report.node_id == *id)
        });
        let Some((id, running)) = writer else { return };
        self.cluster.note(What::Fault(format!("pause of node {id}, which writes the archive")));
        running.executor.pause();
        sleep_until(until).await;
        running.executor.resume();
    }

    pub(super) async fn interrupt(self: Arc<Self>, how: Interruption, at: Instant, until: Instant) {
        sleep_until(at).await;
        self.was_interrupted.store(true, Relaxed);
        let (archive, node) = (self.store.archive(None), self.cluster.leader().unwrap_or(1));
        let attempt = async {
            match how {
                Interruption::TakeOver => {
                    archive.take_over(archive.tip(0).await?, RIVAL, self.policy).await.map(drop)
                }
                Interruption::Promotion => {
                    archive.promote(archive.tip(0).await?, [1; 16], &|_| Ok(())).await.map(drop)
                }
                Interruption::Stop => {
                    let stop = self.call(node, |api, by| async move {
                        api.stop_archive(v1::StopArchiveRequest {}, by).await
                    });
                    stop.await.map_err(Error::Refused)
                }
            }
        };
        let result = timeout_at(until, attempt).await;
        self.cluster.note(What::Fault(format!("{how:?} of the archive: {result:?}")));
    }

    async fn start(&self, node: u64) -> Result<(), String> {
        let Policy { keep_ms, base_every_ms } = self.policy;
        let request = v1::StartArchiveRequest {
            keep_ms,
            base_every_ms,
            take_over: true,
            confirm: true,
            undo_erasures: false,
        };
        self.call(node, move |api, by| async move { api.start_archive(request, by).await }).await
    }

    async fn flush(&self, node: u64) -> Result<(), String> {
        let applied =
            self.cluster.running().iter().map(|(_, running)| running.raft.progress().borrow().index()).max();
        self.call(node, |api, by| async move { api.flush_archive(v1::FlushArchiveRequest {}, by).await })
            .await?;
        self.flushed.lock().push((applied.unwrap_or(0), self.store.lock().bucket.clone()));
        Ok(())
    }

    async fn call<T, F>(
        &self,
        node: u64,
        request: impl FnOnce(Arc<Api>, Instant) -> F + Send + 'static,
    ) -> Result<(), String>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, ApiError>> + Send + 'static,
    {
        let deadline = Instant::now() + CALL_TIMEOUT;
        let response = self.cluster.call(node, deadline, move |api| request(api, deadline)).await;
        response.map_err(|lost| format!("{lost:?}"))?.map(drop).map_err(|error| error.to_string())
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Interruption {
    TakeOver,
    Promotion,
    Stop,
}

/// Waits for up to four seconds. False: `until` came first.
async fn wait(random: &mut SmallRng, until: Instant) -> bool {
    timeout_at(until, sleep(Duration::from_millis(random.random_range(200..4_000)))).await.is_ok()
}
