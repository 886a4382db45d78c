//! Two simulated sites with one archive, and their operator.

mod bucket;
mod location;
#[cfg(test)]
mod new_writer;
mod promotion;
mod standby;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::v1;

use self::{
    bucket::{Bucket, FAST, RECORDS},
    location::Location,
};
use super::site::SimulatedSite;
use crate::{
    simulation::{Failure, cluster::Cluster, trace::Trace},
    whole_history::{Feature, Record, Site, SiteStep, Sites},
};

type Done<T = ()> = Result<T, String>;

/// For a replaced site. A bucket that needs more than five seconds counts as down.
const DELAYS_MS: [u64; 5] = [20, 20, 300, 2_000, 4_900];

pub(super) struct TwoSites<'r> {
    /// Where the shop is.
    primary: Location<'r>,
    other: Location<'r>,
    bucket: Arc<Mutex<Bucket>>,
    random: SmallRng,
}

impl<'r> TwoSites<'r> {
    pub(super) async fn start(
        seed: u64,
        features: &BTreeSet<Feature>,
        trace: &Trace,
        record: &'r Record,
    ) -> Done<Self> {
        let mut random = SmallRng::seed_from_u64(seed);
        let bucket = Bucket::new(if random.random() { 5 } else { 1_000 });
        let [primary, other] = ["east", "west"].map(|name| {
            Location::new(
                name,
                SimulatedSite::new(random.random(), features, trace),
                &bucket,
                &mut random,
                record,
            )
        });
        let (keep_ms, base_every_ms) = if random.random_bool(0.3) { (15_000, 8_000) } else { (0, 0) };
        primary.start();
        primary.ask(v1::StartArchiveRequest { keep_ms, base_every_ms, ..Default::default() }).await?;
        let mut sites = Self { primary, other, bucket, random };
        sites.set_up_standbys().await;
        Ok(sites)
    }

    pub(super) async fn compare_replicas(&self) -> Result<(), Failure> {
        self.primary.site.compare_replicas().await
    }

    fn chance(&mut self, share: f64) -> bool {
        self.random.random_bool(share)
    }

    fn share_keys(&self) {
        let newest = self.primary.link().newest_key.max(self.other.link().newest_key);
        [&self.primary, &self.other].iter().for_each(|location| location.link().newest_key = newest);
    }

    fn rotate_key(&self, only_at: &Location<'_>) {
        self.share_keys();
        only_at.remark("gets a new key, which the other site lacks");
        only_at.link().newest_key += 1;
    }

    fn damage(&self, folder: &str, back: usize, deletes: bool) {
        if let Some(name) = self.bucket.lock().damage(folder, back, deletes) {
            self.other.remark(format!("{name} is {}", if deletes { "deleted" } else { "altered" }));
        }
    }

    /// Some fall behind until they are needed.
    async fn set_up_standbys(&mut self) {
        self.share_keys();
        let delay = if self.chance(0.3) { 10 * FAST } else { FAST };
        self.other.connect(Some(delay));
        self.other.start_empty_standbys();
        match self.random.random_range(0..10) {
            0..3 => {
                tokio::time::sleep(self.random.random_range(FAST..100 * FAST)).await;
                self.other.stop_standbys().await;
            }
            3 => self.rotate_key(&self.primary),
            _ => {}
        }
    }

    /// The replaced site runs on or returns, and in the end its machines become standbys.
    async fn retire_other(&mut self) -> Done {
        self.other.note(SiteStep::Replaced);
        if self.chance(0.25) {
            self.rotate_key(&self.primary);
        }
        self.primary.take_stock().await?;
        if self.chance(0.15) {
            self.damage(RECORDS, 0, false);
        }
        let delay = Some(Duration::from_millis(DELAYS_MS[self.random.random_range(0..DELAYS_MS.len())]));
        if !self.other.is_down() {
            if self.other.is_isolated() {
                self.other.connect(delay);
            }
            self.other.await_silence().await;
        }
        if self.chance(0.35) {
            self.other.wipe()
        } else {
            self.other.cut_power()
        }
        let reaches = self.chance(0.8);
        self.other.connect(delay.filter(|_| reaches));
        self.other.start();
        if !reaches {
            tokio::time::sleep(Duration::from_secs(self.random.random_range(1..9))).await;
            self.other.connect(delay);
        }
        self.other.await_silence().await;
        self.bucket.lock().repair();
        self.set_up_standbys().await;
        Ok(())
    }
}

impl Site for TwoSites<'_> {
    type Nodes = Cluster;

    fn nodes(&self) -> &Cluster {
        self.primary.site.nodes()
    }

    fn admin_token(&self) -> String {
        self.primary.site.admin_token()
    }

    fn disturb(&mut self) {
        for location in [&self.primary, &self.other] {
            location.link().loss = [0.0, 0.2, 1.0][self.random.random_range(0..3)];
        }
        self.primary.site.disturb();
    }

    async fn calm(&mut self) -> Done {
        let calmed = self.primary.site.calm().await;
        [&self.primary, &self.other].iter().for_each(|location| location.link().loss = 0.0);
        calmed
    }

    async fn send_snapshot(&mut self) -> Done<bool> {
        self.calm().await?;
        // Members keep the entries that the archive lacks.
        Ok(!self.primary.is_isolated() && self.primary.site.send_snapshot().await?)
    }

    async fn restore(&mut self, backup: &[u8]) -> Done {
        self.calm().await?;
        self.primary.take_stock().await?;
        self.other.standbys.clear();
        std::mem::swap(&mut self.primary, &mut self.other);
        self.primary.site.restore_now(backup).await
    }

    fn files(&self) -> Done<Vec<(String, Vec<u8>)>> {
        self.primary.site.files()
    }
}

impl Sites for TwoSites<'_> {
    async fn isolate(&mut self) -> Done {
        self.calm().await?;
        self.primary.flush().await?;
        self.primary.connect(None);
        Ok(())
    }

    async fn fail_over(&mut self) -> Done {
        self.calm().await?;
        self.primary.take_stock().await?;
        if self.chance(0.5) {
            self.primary.cut_power();
        }
        Box::pin(self.promote_other()).await?;
        std::mem::swap(&mut self.primary, &mut self.other);
        self.calm().await?;
        self.primary.standbys.clear();
        self.retire_other().await
    }

    async fn take_over(&mut self) -> Done {
        self.share_keys();
        if self.chance(0.4) {
            self.other.connect(None);
        }
        let request = v1::StartArchiveRequest { take_over: true, confirm: true, ..Default::default() };
        let response = match self.primary.ask(request).await {
            Err(refusal) if refusal.contains("--undo-erasures") => {
                self.primary.remark(refusal);
                self.primary.ask(v1::StartArchiveRequest { undo_erasures: true, ..request }).await
            }
            response => response,
        };
        self.primary.note(SiteStep::TookOver { undone_erasures: response?.undone_erasures });
        self.retire_other().await
    }
}
