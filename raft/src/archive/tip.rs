//! The end of the archive: its newest record and manifest, and what they say can be restored.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message;
use tidemark_proto::{
    record::{
        ArchiveBase, ArchiveBreak, ArchiveManifest, ArchiveRecord, ArchiveReport, ArchiveTimeline,
        ArchiveWindow, ArchivedErasure,
    },
    v1,
};

use super::{
    Archive, Damage, Error, Result,
    record::{self, Record},
};

/// How many damaged records and manifests a reader passes on its way back from the end.
const DAMAGED_MAX: usize = 64;

/// A cluster that takes the archive over may be older than all bases.
pub(super) const EXPIRED_ERASURES_MAX: usize = 1_000;

/// How late a base may be, beyond twice its interval, without a jump of the clock being assumed.
const LATE_MS: u64 = 60_000;

/// The newest record, and the manifest that it names. The default is that of an empty archive.
#[derive(Clone, Debug, Default)]
pub struct Tip {
    pub(super) record: Record,
    pub(super) manifest: ArchiveManifest,
}

impl Archive {
    /// Finds the end. The number of a `recent` record shortens the search; 0: none is known.
    pub async fn tip(&self, recent: u64) -> Result<Tip> {
        let mut number = self.last_number(recent).await?;
        loop {
            let error = match async { self.tip_at(self.record(number).await?).await }.await {
                Err(error @ Error::Object { damage: Damage::Missing, .. }) => error,
                found => return found,
            };
            // A scrub may have retired it since.
            let before = std::mem::replace(&mut number, self.last_number(recent).await?);
            if number == before {
                return Err(error);
            }
        }
    }

    /// The newest end that can be read, and why that is not the real one.
    pub async fn readable_tip(&self) -> Result<(Tip, Option<Error>)> {
        let damage = match self.tip(0).await {
            Err(damage @ Error::Object { .. }) => damage,
            found => return Ok((found?, None)),
        };
        let (mut number, mut later_erasures) = (self.last_number(0).await?, Vec::new());
        for _ in 0..DAMAGED_MAX {
            let found = async {
                let record = self.record(number).await?;
                number = record.content.manifest_number;
                later_erasures.extend_from_slice(&record.content.erasures);
                self.tip_at(record).await
            };
            match found.await {
                Ok(mut tip) => {
                    tip.record.content.erasures = later_erasures;
                    return Ok((tip, Some(damage)));
                }
                Err(Error::Object { .. }) if number > 1 => number -= 1,
                Err(_) => break,
            }
        }
        Err(damage)
    }

    pub(super) async fn tip_at(&self, mut record: Record) -> Result<Tip> {
        let (number, timeline) = (record.content.manifest_number, record.content.timeline);
        let manifest = match record.content.manifest.take() {
            None => self.record(number).await?.content.manifest,
            own => own,
        };
        let manifest =
            manifest.filter(|manifest| manifest.timelines.last().is_some_and(|newest| newest.id == timeline));
        Ok(Tip { record, manifest: manifest.ok_or_else(|| Damage::Chain.of(record::name(number)))? })
    }

    /// Creates the record after `tip`, and moves `tip` to it.
    pub(super) async fn append(&self, tip: &mut Tip, mut content: ArchiveRecord) -> Result<()> {
        let number = tip.record.number + 1;
        if number > 1 {
            // A key file that was replaced instead of extended would make an archive that no single file opens.
            let keys = self.keys.keys().await?;
            keys.find(tip.record.seal.key_id).map_err(|damage| damage.of(record::name(number - 1)))?;
        }
        (content.previous, content.written_at_ms) = (tip.record.seal.hash.clone(), self.clock.wall_ms());
        if let Some(manifest) = &mut content.manifest {
            content.manifest_number = number;
            manifest.erasures.append(&mut content.erasures);
            let oldest_ms = oldest_ms(manifest).unwrap_or(0);
            let expired = manifest.erasures.iter().take_while(|erasure| erasure.at_ms < oldest_ms).count();
            manifest.erasures.drain(..expired.saturating_sub(EXPIRED_ERASURES_MAX));
        }
        let copy = content.clone();
        let seal = self.write(&record::name(number), move || copy.encode_to_vec()).await?;
        if let Some(manifest) = content.manifest.take() {
            tip.manifest = manifest;
        }
        tip.record = Record { number, seal, content };
        Ok(())
    }
}

impl Tip {
    /// The newest record. Its manifest, if it has one, is [`manifest`](Self::manifest).
    pub fn record(&self) -> &ArchiveRecord {
        &self.record.content
    }

    /// The newest manifest.
    pub fn manifest(&self) -> &ArchiveManifest {
        &self.manifest
    }

    /// The newest timeline.
    pub fn timeline(&self) -> ArchiveTimeline {
        self.manifest.timelines.last().cloned().unwrap_or_default()
    }

    /// Whether one of its timelines has this token.
    pub fn has_timeline(&self, token: u64) -> bool {
        self.manifest.timelines.iter().any(|known| known.token == token)
    }

    /// The newest base of the newest timeline.
    pub fn base(&self) -> Option<&ArchiveBase> {
        self.manifest.bases.last().filter(|base| base.timeline == self.record().timeline)
    }

    /// Whether no base leads up to the newest record.
    pub fn needs_base(&self) -> bool {
        self.base().is_none_or(|base| self.end_of(base).record != self.record.number)
    }

    /// How far a replay from `base` can go.
    pub fn end_of(&self, base: &ArchiveBase) -> ArchiveBreak {
        self.manifest
            .breaks
            .iter()
            .find(|end| end.record >= base.record)
            .copied()
            .unwrap_or_else(|| self.here())
    }

    fn here(&self) -> ArchiveBreak {
        ArchiveBreak {
            record: self.record.number,
            index: self.record().index,
            clock_ms: self.record().clock_ms,
        }
    }

    /// The bases of each window.
    pub(super) fn runs(&self) -> impl Iterator<Item = &[ArchiveBase]> {
        self.manifest.bases.chunk_by(|base, next| next.record <= self.end_of(base).record)
    }

    /// What can be restored unless objects are damaged.
    pub fn windows(&self) -> Vec<ArchiveWindow> {
        self.runs().map(|bases| self.window_from(&bases[0])).collect()
    }

    /// The same, without the points that damage may have cost.
    pub fn trusted_windows(&self) -> Vec<ArchiveWindow> {
        let first_bases = self.runs().filter_map(|bases| bases.iter().find(|base| !self.doubts(base)));
        first_bases.map(|base| self.window_from(base)).collect()
    }

    fn window_from(&self, base: &ArchiveBase) -> ArchiveWindow {
        ArchiveWindow { timeline: base.timeline, from_ms: base.clock_ms, to_ms: self.end_of(base).clock_ms }
    }

    /// The restore points that would expire at once if only those from `keep_from_ms` on had to stay.
    pub fn expiring(&self, keep_from_ms: u64) -> Vec<ArchiveWindow> {
        let mut kept = self.manifest.clone();
        retire(&mut kept, keep_from_ms);
        let oldest_ms = kept.bases.first().map_or(0, |base| base.clock_ms);
        let lost = self.windows().into_iter().filter(|window| window.from_ms < oldest_ms);
        lost.map(|window| ArchiveWindow { to_ms: window.to_ms.min(oldest_ms), ..window }).collect()
    }

    /// The earliest time of a base. After a wrong clock, that need not be the first base.
    pub fn oldest_ms(&self) -> Option<u64> {
        oldest_ms(&self.manifest)
    }

    /// No base has the values of an erasure that the newest timeline's cluster has finished before this time. A timeline that the
    /// cluster has not continued lacks its erasures, however late the bases of that timeline are.
    pub fn erased_before_ms(&self) -> Option<u64> {
        let is_own = |id: u64| {
            let mut timelines = self.manifest.timelines.iter();
            timelines.any(|known| known.id == id && known.cluster_identity == self.record().cluster_identity)
        };
        let timelines = BTreeSet::from_iter(self.manifest.bases.iter().map(|base| base.timeline));
        let is_lacking = |erasure: &&ArchivedErasure| {
            let has_earlier = timelines.range(..erasure.timeline).next().is_some();
            // This cluster has undone a promotion, which may have come before the erasure's entries.
            let has_rival = is_own(erasure.timeline) && timelines.iter().any(|id| !is_own(*id));
            has_earlier || has_rival
        };
        self.erasures().filter(is_lacking).map(|erasure| erasure.at_ms).chain(self.oldest_ms()).min()
    }

    /// The erasures since the oldest base, and the latest before it. One that has begun and finished may be there twice.
    pub fn erasures(&self) -> impl Iterator<Item = &ArchivedErasure> {
        self.manifest.erasures.iter().chain(&self.record().erasures)
    }

    /// The fields of a report that the archive itself knows.
    pub fn report(&self) -> ArchiveReport {
        let (windows, needs_base) = (self.windows(), self.needs_base());
        let own = windows.iter().filter(|window| window.timeline == self.record().timeline).count() as u64;
        ArchiveReport {
            node_id: self.record().node_id,
            record: self.record.number,
            index: self.record().index,
            base_at_ms: self.base().map_or(0, |base| base.clock_ms),
            gaps: own.saturating_sub((!needs_base).into()),
            windows: self.trusted_windows(),
            needs_base: needs_base || self.awaits_repair(),
            ..ArchiveReport::default()
        }
    }

    /// The status, without a cluster.
    pub fn status(&self, now_ms: u64) -> v1::ArchiveStatus {
        v1::ArchiveStatus {
            timeline: self.record().timeline,
            keep_ms: self.manifest.keep_ms,
            base_every_ms: self.manifest.base_every_ms,
            lag_ms: now_ms.saturating_sub(self.record().written_at_ms),
            ..self.report().into()
        }
    }

    /// A record that continues the newest one, and adds nothing.
    pub(super) fn next(&self) -> ArchiveRecord {
        ArchiveRecord { entries: Bytes::new(), entries_bytes: 0, ..self.record().clone() }
    }

    /// The manifest for a next record that no replay may reach.
    pub(super) fn broken_off(&self) -> ArchiveManifest {
        let mut manifest = self.manifest.clone();
        manifest.breaks.extend((!self.needs_base()).then(|| self.here()));
        manifest
    }
}

fn oldest_ms(manifest: &ArchiveManifest) -> Option<u64> {
    manifest.bases.iter().map(|base| base.clock_ms).min()
}

/// Retires by the manifest's policy. The age of a base is the sum of the intervals after it. One that runs backwards counts as
/// nothing, and one that is far too long as an ordinary one. So a wrong clock neither deletes young bases nor keeps old ones.
pub(super) fn expire(manifest: &mut ArchiveManifest, now_ms: u64) {
    let ArchiveManifest { keep_ms, base_every_ms, .. } = *manifest;
    let plausible_ms = (2 * base_every_ms + LATE_MS).max(keep_ms / 2);
    let (mut age_ms, mut later_ms) = (0, now_ms);
    let newest_old = manifest.bases.iter().rposition(|base| {
        // Time that a restore has taken back, or that lies ahead, counts once.
        let interval_ms = later_ms.saturating_sub(base.clock_ms);
        later_ms = later_ms.min(base.clock_ms);
        age_ms += if interval_ms > plausible_ms { base_every_ms } else { interval_ms };
        age_ms >= keep_ms
    });
    retire_first(manifest, newest_old.unwrap_or(0));
}

/// Keeps the newest base that is not later than `keep_from_ms`, and everything after it.
pub(super) fn retire(manifest: &mut ArchiveManifest, keep_from_ms: u64) {
    retire_first(
        manifest,
        manifest.bases.iter().rposition(|base| base.clock_ms <= keep_from_ms).unwrap_or(0),
    );
}

fn retire_first(manifest: &mut ArchiveManifest, bases: usize) {
    manifest.bases.drain(..bases);
    if let Some(oldest) = manifest.bases.first() {
        manifest.first_record = oldest.record + 1;
        manifest.breaks.retain(|end| end.record >= oldest.record);
    }
}
