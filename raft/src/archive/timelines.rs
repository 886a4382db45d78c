//! Begins timelines, and decides which cluster may write.

use bytes::Bytes;
use tidemark_proto::{
    record::{ArchiveManifest, ArchivePromotion, ArchiveRecord, ArchiveRow, ArchiveTimeline},
    text::{archive as text, times::moment},
};

use super::{Archive, Damage, Error, Result, Tip};

/// A running writer leaves a second between records, unless it is catching up.
pub(super) const ATTEMPTS: usize = 100;

/// A writer reports every five seconds, and writes faster than once a second only for flushes and backlogs.
const UNREPORTED_MAX: u64 = 32;

/// As in `ArchiveStatus`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// How far back restores can reach.
    pub keep_ms: u64,
    /// The interval between bases.
    pub base_every_ms: u64,
}

fn is_refusal(error: &Error) -> bool {
    matches!(error, Error::Store { source, .. } if source.kind() == std::io::ErrorKind::PermissionDenied)
}

impl Archive {
    /// Ends the timeline of `tip`, if there is one, and begins one for a running cluster.
    pub async fn take_over(&self, tip: Tip, cluster_identity: &str, policy: Policy) -> Result<Tip> {
        self.take_over_if(tip, cluster_identity, policy, &|_| Ok(())).await
    }

    /// The same. `accept` may refuse the point at which the timeline really ends.
    pub async fn take_over_if(
        &self,
        tip: Tip,
        cluster_identity: &str,
        policy: Policy,
        accept: &(dyn Fn(&Tip) -> Result<()> + Sync),
    ) -> Result<Tip> {
        self.begin_timeline(tip, cluster_identity, policy, &|tip| accept(tip).map(|()| None)).await
    }

    /// The end of the archive, or an earlier record that shows the cluster to be superseded. The next timeline begins right after
    /// the cluster's last record, so that takes three requests, however long it is.
    pub async fn tip_for(&self, cluster_identity: &str, row: &ArchiveRow) -> Result<Tip> {
        let reported = row.report.as_ref().map_or(0, |report| report.record);
        let listed = self.highest_on_page(reported + 1).await;
        let candidates = match &listed {
            Ok(highest) => Vec::from_iter(*highest),
            // A store may serve objects while it fails to list them.
            Err(_) => Vec::from_iter(reported + 1..=reported + UNREPORTED_MAX),
        };
        for number in candidates {
            let record = match self.record(number).await {
                Ok(record) => record,
                Err(Error::Object { damage: Damage::Missing, .. }) => break,
                Err(error @ Error::Object { .. }) if listed.is_err() => return Err(error),
                // S3 also refuses a missing object to a caller who may not list.
                Err(error)
                    if is_refusal(&error)
                        && listed.as_ref().is_err_and(|listing| !is_refusal(listing))
                        && self.record(number - 1).await.is_ok() =>
                {
                    return Err(error);
                }
                Err(_) => break,
            };
            if record.content.timeline > row.timeline
                && let Ok(tip) = self.tip_at(record).await
                && matches!(tip.check_owner(cluster_identity, row), Err(Error::Superseded(_)))
            {
                return Ok(tip);
            }
        }
        listed?;
        self.tip(reported).await
    }

    /// For an end that cannot be read: its number, unless this cluster has certainly written it.
    pub async fn unexplained(&self, cluster_identity: &str, reported: u64) -> Result<Option<u64>> {
        let last = self.last_number(reported).await?;
        let is_own = last <= reported
            || self
                .record(last)
                .await
                .is_ok_and(|record| record.content.cluster_identity == cluster_identity);
        Ok((!is_own).then_some(last))
    }

    /// Whether `timeline` was written elsewhere. Ending it here has not stopped its cluster.
    pub fn is_copy(&self, timeline: &ArchiveTimeline) -> bool {
        !timeline.place.is_empty() && timeline.place != self.place
    }

    /// Whether a cluster with the configuration of [this site](Self::at_site) has written `timeline`, or was promoted to it.
    pub fn is_of_site(&self, timeline: &ArchiveTimeline) -> bool {
        let mut sites =
            timeline.sites.iter().chain(timeline.promotion.as_ref().map(|promotion| &promotion.founders));
        self.site.is_some_and(|own| {
            sites.any(|site| site[..] == own) || timeline.cluster_identity.starts_with(&hex::encode(own))
        })
    }

    /// Ends the timeline of `tip`, and begins one for the standbys whose configuration gives the cluster id `founders`.
    /// `accept` may refuse the point at which the timeline really ends.
    pub async fn promote(
        &self,
        tip: Tip,
        founders: [u8; 16],
        accept: &(dyn Fn(&Tip) -> Result<()> + Sync),
    ) -> Result<Tip> {
        let ArchiveManifest { keep_ms, base_every_ms, .. } = tip.manifest;
        let promotion = |tip: &Tip| {
            accept(tip)?;
            Ok(Some(ArchivePromotion {
                at_ms: self.clock.wall_ms(),
                by: self.operator.clone(),
                ..tip.promotion(founders)?
            }))
        };
        self.begin_timeline(tip, "", Policy { keep_ms, base_every_ms }, &promotion).await
    }

    async fn begin_timeline(
        &self,
        mut tip: Tip,
        cluster_identity: &str,
        Policy { keep_ms, base_every_ms }: Policy,
        promotion: &(dyn Fn(&Tip) -> Result<Option<ArchivePromotion>> + Sync),
    ) -> Result<Tip> {
        // It goes into the JSON of a catalog event, which must survive JavaScript.
        let (ended, token) = (tip.timeline(), self.random.next_u64() >> 11);
        for _ in 0..ATTEMPTS {
            let mut manifest = ArchiveManifest { keep_ms, base_every_ms, scrubbed: 0, ..tip.broken_off() };
            manifest.first_record = manifest.first_record.max(1);
            manifest.timelines.push(ArchiveTimeline {
                id: ended.id + 1,
                token,
                first_record: tip.record.number + 1,
                cluster_identity: cluster_identity.to_owned(),
                promotion: promotion(&tip)?,
                place: self.place.clone(),
                sites: self.site.iter().map(|site| Bytes::copy_from_slice(site)).collect(),
            });
            let first = ArchiveRecord {
                timeline: ended.id + 1,
                cluster_identity: cluster_identity.to_owned(),
                feature_level: tip.record().feature_level,
                highest_event_id: tip.record().highest_event_id,
                erasures: tip.record().erasures.clone(),
                manifest: Some(manifest),
                ..ArchiveRecord::default()
            };
            match self.append(&mut tip, first).await {
                Ok(()) | Err(Error::Overtaken) => {}
                Err(error) => return Err(error),
            }
            // Success proves nothing: after a long pause, the number may have been one that had expired.
            tip = self.tip(tip.record.number).await?;
            match tip.timeline() {
                newest if newest.token == token => return Ok(tip),
                newest if newest.token == ended.token => {}
                newest => {
                    return Err(Error::Refused(format!(
                        "another promotion or take-over came first, and began timeline {}: see `tidemark archive status`",
                        newest.id
                    )));
                }
            }
        }
        Err(Error::Refused(
            "the old cluster always adds its next record first: stop it or its clients, or try again closer to the bucket".to_owned(),
        ))
    }
}

impl Tip {
    /// The latest state that standbys can reach.
    pub(super) fn promotion(&self, founders: [u8; 16]) -> Result<ArchivePromotion> {
        let base =
            self.manifest.bases.last().ok_or_else(|| self.unrestorable("there is nothing to promote"))?;
        Ok(ArchivePromotion {
            founders: Bytes::copy_from_slice(&founders),
            timeline: base.timeline,
            index: self.end_of(base).index,
            highest_event_id: self.record().highest_event_id,
            keep_ms: self.manifest.keep_ms,
            base_every_ms: self.manifest.base_every_ms,
            ..ArchivePromotion::default()
        })
    }

    /// Checks that the cluster with this identity and this row writes the newest timeline.
    pub fn check_owner(&self, cluster_identity: &str, row: &ArchiveRow) -> Result<()> {
        let newest = self.timeline();
        let is_own = |timeline: &ArchiveTimeline| timeline.token == row.token;
        if is_own(&newest) && ["", cluster_identity].contains(&&*newest.cluster_identity) {
            Ok(())
        } else if newest.cluster_identity == cluster_identity {
            Err(Error::Refused(format!(
                "timeline {} is not started yet: repeat `tidemark archive start`",
                newest.id
            )))
        } else if self.manifest.timelines.iter().any(is_own) {
            Err(Error::Superseded(newest.id))
        } else {
            Err(self.foreign())
        }
    }

    /// The error for a cluster that does not own the archive.
    pub fn foreign(&self) -> Error {
        Error::Refused(format!(
            "timeline {} of the archive belongs to another cluster: choose an empty prefix. Only if this cluster replaces \
             that one, run `tidemark archive start --take-over`, which stops all nodes of {}; it last wrote at {}",
            self.timeline().id,
            text::owner(&self.timeline()),
            moment(self.record().written_at_ms)
        ))
    }
}
