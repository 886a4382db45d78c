//! The operator promotes the standbys as the guide says, after some mistakes. Obstacles are repaired only if a command refuses.

use std::time::Duration;

use rand::RngExt;
use tidemark_node::{
    config::Config,
    node::archive::{Promoted, Promotion, promote},
};
use tidemark_state_machine::command::{FEATURE_LEVEL_BASELINE, FEATURE_LEVEL_MAX};
use tokio::time::sleep;

use super::{
    Done, TwoSites,
    bucket::{BASES, RECORDS},
};
use crate::whole_history::{Site, SiteStep};

const ATTEMPTS: u32 = 5;
const PAUSE: Duration = Duration::from_secs(2);

/// After this time the command no longer assumes that the old cluster runs.
const SILENCE: Duration = Duration::from_secs(70);

impl TwoSites<'_> {
    /// Returns when the other site serves.
    pub(super) async fn promote_other(&mut self) -> Done {
        self.raise_obstacle().await;
        self.other.start_standbys();
        sleep(self.random.random_range(PAUSE / 8..PAUSE)).await;
        let mistaken = if self.chance(0.4) { self.use_wrong_configuration().await? } else { None };
        let timeline = self.insist_on_promotion(mistaken).await?;
        // Without write access, the new cluster leaves no trace in the archive.
        let is_doomed = self.chance(0.15);
        self.other.link().is_read_only = is_doomed;
        if self.chance(0.3) {
            sleep(self.random.random_range(Duration::ZERO..PAUSE / 4)).await;
            self.other.stop_standbys().await;
            self.other.start_standbys();
        }
        self.other.await_service().await?;
        if is_doomed {
            self.other.note(SiteStep::Replaced);
            self.other.start_empty_standbys();
            self.other.await_silence().await;
            self.other.link().is_read_only = false;
            self.insist_on_promotion(Some(timeline)).await?;
            self.other.await_service().await?;
        }
        Ok(())
    }

    async fn raise_obstacle(&mut self) {
        let (back, deletes) = (self.random.random_range(0..3), self.chance(0.5));
        match self.random.random_range(0..10) {
            // Nothing can show that the last record was deleted.
            0..3 => self.damage(RECORDS, back + usize::from(deletes), deletes),
            3 => self.damage(BASES, 0, deletes),
            4 => {
                self.other.stop_standbys().await;
                self.other.remark("is held at an old feature level");
                self.other.config.cluster.feature_level = Some(FEATURE_LEVEL_BASELINE.into());
            }
            5 | 6 => self.rotate_key(&self.other),
            _ => {}
        }
        if self.chance(0.25) {
            self.other.start_empty_standbys();
        }
    }

    /// Returns the timeline that the mistake has begun.
    async fn use_wrong_configuration(&mut self) -> Done<Option<u64>> {
        let mut config = self.primary.config.clone();
        if self.chance(0.7) {
            "misspelt".clone_into(&mut config.cluster.id_token);
        }
        config.data_dir = self.other.standbys[0].data_dir().to_owned();
        if self.chance(0.5) {
            config.data_dir.push("absent");
            if self.primary.is_down() && self.chance(0.5) {
                sleep(SILENCE).await;
            }
        }
        self.other.remark(format!("the operator has the id_token {}", config.cluster.id_token));
        let Some(promoted) = self.command(&config, true, None).await else { return Ok(None) };
        if promoted.warnings.is_empty() {
            self.other.await_service().await?;
        }
        Ok(Some(promoted.timeline))
    }

    /// Returns the new timeline.
    async fn insist_on_promotion(&mut self, ended: Option<u64>) -> Done<u64> {
        for _ in 0..ATTEMPTS {
            if let Some(promoted) = self.follow_guide(ended).await {
                return Ok(promoted.timeline);
            }
            self.bucket.lock().repair();
            self.share_keys();
            if self.other.config.feature_level() < FEATURE_LEVEL_MAX {
                self.other.config.cluster.feature_level = Some(FEATURE_LEVEL_MAX.into());
                self.other.stop_standbys().await;
                self.other.start_standbys();
            }
            sleep(PAUSE).await;
        }
        Err("the promotion is refused although everything is repaired".to_owned())
    }

    async fn follow_guide(&self, ended: Option<u64>) -> Option<Promoted> {
        let mut config = self.other.config.clone();
        for standby in &self.other.standbys {
            config.data_dir = standby.data_dir().to_owned();
            self.command(&config, false, ended).await?;
        }
        self.command(&config, true, ended).await
    }

    /// Runs `archive promote`, and records what it says. Nothing: it has refused.
    async fn command(&self, config: &Config, confirm: bool, ended: Option<u64>) -> Option<Promoted> {
        let (mut wanted, now_ms) =
            (Promotion::default(), self.nodes().nodes[&1].clock().true_ms().unsigned_abs());
        (wanted.confirm, wanted.timeline) = (confirm, ended);
        let result = Box::pin(promote(&self.other.archive, config, wanted, now_ms)).await;
        match &result {
            // The name of the directory differs from run to run.
            Err(refusal) => {
                self.other.remark(refusal.to_string().replace(&*config.data_dir.to_string_lossy(), "DIR"))
            }
            Ok(promoted) if confirm => {
                self.primary.note(SiteStep::Replaced);
                self.other.note(SiteStep::Promoted {
                    restored_to_ms: promoted.restorable_to_ms,
                    undone_erasures: promoted.undone_erasures.clone(),
                    is_warned: !promoted.warnings.is_empty(),
                });
            }
            Ok(_) => {}
        }
        result.ok()
    }
}
