//! Marks what damage may have cost, so that the writer takes a base that shares nothing with it (ADR 069).
//!
//! The mark is a field of the manifest. Any member may add it: the writer collides with that record, and reads the mark.

use tidemark_proto::record::{ArchiveBase, ArchiveManifest, ArchiveRecord};

use super::{
    Archive, Error, Result, Tip,
    objects::{Seal, hash_of},
    record,
    timelines::ATTEMPTS,
};

impl Tip {
    /// Whether `base`, or a record after it, may be damaged.
    pub(super) fn doubts(&self, base: &ArchiveBase) -> bool {
        base.record < self.manifest.doubted_before
    }

    /// Whether there is a mark that no complete base follows.
    pub fn awaits_repair(&self) -> bool {
        self.newest_base_record() < self.manifest.doubted_before
    }

    /// The record after which the newest base of any timeline lies, or 0.
    pub fn newest_base_record(&self) -> u64 {
        self.manifest.bases.last().map_or(0, |newest| newest.record)
    }

    /// The manifest for a next record that doubts all bases, also one that is being written.
    pub(super) fn doubting_all(&self) -> ArchiveManifest {
        ArchiveManifest { doubted_before: self.record.number + 1, ..self.manifest.clone() }
    }
}

impl Archive {
    /// The record of the last base from which a replay needs the object `name`. A base whose list cannot be read may need it.
    /// The caller knows that the newest base does not.
    pub async fn last_base_with(&self, tip: &Tip, name: &str) -> u64 {
        let record = record::split_name(record::FOLDER, name).map(|(number, _)| number);
        for base in tip.manifest.bases.iter().rev().skip(1) {
            let needs_it = match record {
                Some(number) => base.record < number,
                None => !self.objects_of(base).await.is_ok_and(|own| own.iter().all(|own| own != name)),
            };
            if needs_it {
                return base.record;
            }
        }
        0
    }

    /// Marks all bases of the timeline of `tip` and of earlier ones, unless they are marked. Returns the end with the mark.
    pub async fn doubt_all(&self, mut tip: Tip) -> Result<Tip> {
        let token = tip.timeline().token;
        // A small database may have its new base by the time that the end is found again.
        let first_number = tip.record.number + 1;
        for _ in 0..ATTEMPTS {
            if tip.timeline().token != token {
                return Err(Error::Superseded(tip.timeline().id));
            }
            if tip.awaits_repair() || tip.manifest.doubted_before >= first_number {
                return Ok(tip);
            }
            let mark = ArchiveRecord { manifest: Some(tip.doubting_all()), ..tip.next() };
            match self.append(&mut tip, mark).await {
                Ok(()) | Err(Error::Overtaken) => {}
                Err(error) => return Err(error),
            }
            // Success proves nothing: after a long pause, the number may have been one that had expired.
            tip = self.tip(tip.record.number).await?;
        }
        Err(Error::Refused(
            "the member that writes the archive always adds its next record first, or runs a release without repairs: finish the \
             upgrade, and repeat this"
                .to_owned(),
        ))
    }

    /// Gives an archive whose newest records are damaged an end again: a gap after `readable`, and the mark. The caller has checked
    /// that no other cluster has written those records.
    pub async fn break_off_after(&self, readable: Tip) -> Result<()> {
        let last = self.last_number(readable.record.number).await?;
        let stored = self.get(&record::name(last)).await?.unwrap_or_default();
        let manifest =
            ArchiveManifest { doubted_before: last + 1, unfinished: None, ..readable.broken_off() };
        let mark = ArchiveRecord { manifest: Some(manifest), ..readable.next() };
        let mut end = readable;
        end.record.number = last;
        end.record.seal = Seal { hash: hash_of(&stored), ..end.record.seal };
        self.append(&mut end, mark).await
    }
}
