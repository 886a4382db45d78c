//! Damages the archive of a running cluster, repairs it, and tries every point that a command calls restorable meanwhile.

use std::time::Duration;

use rand::{RngExt, seq::IteratorRandom};
use tidemark_proto::v1;
use tidemark_raft::archive::{Restorable, Stop, Wanted};
use tokio::time::{Instant, sleep};

use super::{Archiving, SimulatedStore, bucket::Bucket};
use crate::{history::Claim, simulation::Failure};

/// A writer that has failed takes a while to give its lease to one that has read the repair.
const REPAIRS_WITHIN: Duration = Duration::from_secs(60);

const FLUSHES_WITHIN: Duration = Duration::from_secs(5);

impl Archiving {
    /// The cluster must have converged, and the archive must be settled.
    pub(super) async fn damage_and_repair(&mut self) -> Result<Vec<Claim>, Failure> {
        let alters = self.random.random_bool(0.5);
        let damaged = self.damage(alters);
        let mut claims = Vec::new();
        let mut claim = async |this: &mut Self, command: &str, bucket: &Bucket, wanted: Wanted| {
            let restored = this.restore(bucket.clone(), wanted).await.map(drop);
            claims.push(Claim {
                what: format!("{command} names {wanted:?} after damage to {damaged:?}"),
                restored,
            });
        };

        let bucket = self.bucket();
        for wanted in self.verified_points(&bucket).await {
            claim(self, "verify", &bucket, wanted).await;
        }
        // A flush reads no content, so it cannot know of an altered object.
        if !alters && self.flushes().await {
            claim(self, "flush", &self.bucket(), Wanted::default()).await;
        }

        let repaired = self.repair().await?;
        let bucket = self.bucket();
        claim(self, "repair", &bucket, Wanted::default()).await;
        claim(self, "repair", &bucket, until(None, repaired.restorable_to_ms)).await;
        let archive = SimulatedStore::new(self.random.random(), bucket.clone()).archive(None);
        let windows = archive.tip(0).await.map(|tip| tip.status(0).windows).unwrap_or_default();
        for window in windows {
            for ms in [window.from_ms, window.to_ms] {
                claim(self, "status", &bucket, until(Some(window.timeline), ms)).await;
            }
        }
        Ok(claims)
    }

    fn bucket(&self) -> Bucket {
        self.operator.store.lock().bucket.clone()
    }

    /// Flips a bit in a few objects, or deletes them, and returns their names. It spares the first record of each timeline and the
    /// end of the log, without which a cluster cannot tell its own archive from another's.
    fn damage(&mut self, alters: bool) -> Vec<String> {
        let bucket = &mut self.operator.store.lock().bucket;
        let count = self.random.random_range(1..=3);
        let names = bucket.expendable().into_iter().sample(&mut self.random, count);
        for name in &names {
            let removed = bucket.objects.remove(name).map(Vec::from);
            if let Some(mut object) = removed.filter(|_| alters) {
                // The tag, because a change of the header could pass for another key.
                *object.last_mut().expect("an object has a tag") ^= 1;
                bucket.objects.insert(name.clone(), object.into());
            }
        }
        names
    }

    /// Both ends of each period, and the latest state if that is named too.
    async fn verified_points(&mut self, bucket: &Bucket) -> Vec<Wanted> {
        let archive = SimulatedStore::new(self.random.random(), bucket.clone()).archive(None);
        let costs = archive.verify(None).await.map(|verified| verified.costs).unwrap_or_default();
        let ends = costs.restorable.iter().flat_map(|Restorable { window, base, .. }| {
            [window.from_ms, window.to_ms]
                .map(|ms| Wanted { base: *base, ..until(Some(window.timeline), ms) })
        });
        ends.chain(costs.has_latest.then(Wanted::default)).collect()
    }

    async fn flushes(&self) -> bool {
        let deadline = Instant::now() + FLUSHES_WITHIN;
        let flush = self.operator.cluster.call(1, deadline, move |api| async move {
            api.flush_archive(v1::FlushArchiveRequest {}, deadline).await
        });
        matches!(flush.await, Ok(Ok(_)))
    }

    async fn repair(&self) -> Result<v1::RepairArchiveResponse, Failure> {
        let deadline = Instant::now() + REPAIRS_WITHIN;
        loop {
            let repair = self.operator.cluster.call(1, deadline, move |api| async move {
                api.repair_archive(v1::RepairArchiveRequest { confirm: true }, deadline).await
            });
            match repair.await {
                Ok(Ok(repaired)) => return Ok(repaired),
                failed if Instant::now() + Duration::from_secs(1) >= deadline => {
                    return Err(Failure::NotConverged(format!("the archive is not repaired: {failed:?}")));
                }
                _ => sleep(Duration::from_millis(500)).await,
            }
        }
    }
}

fn until(timeline: Option<u64>, ms: u64) -> Wanted {
    Wanted { timeline, stop: Stop::Until(ms), base: None }
}
