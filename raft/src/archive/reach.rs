//! Checks that standbys can reach the point that a promotion would name.

use std::{collections::BTreeSet, future::ready};

use bytes::Bytes;
use futures::TryStreamExt;
use tidemark_proto::record::ArchiveCursor;

use super::{Archive, Damage, Error, Result, Tip, base, parts, record};

impl Archive {
    /// Reads every object that a standby at `cursor` still needs.
    pub async fn check_reachable(&self, tip: &Tip, cursor: Option<&ArchiveCursor>) -> Result<()> {
        let Some(base) = tip.manifest.bases.last() else { return Ok(()) };
        let end = tip.end_of(base).record;
        let is_in_window = |cursor: &&ArchiveCursor| {
            tip.has_timeline(cursor.token)
                && cursor.timeline == base.timeline
                && !tip.manifest.breaks.iter().any(|gap| (cursor.record..end).contains(&gap.record))
        };
        if let Some(cursor) = cursor.filter(is_in_window) {
            match self.check_chain(cursor.record, cursor.record_hash.clone(), end).await {
                Err(Error::Object { .. }) if base.record > cursor.record => {}
                checked => return checked,
            }
        }
        self.check_chain(base.record, base.record_hash.clone(), end).await?;
        self.check_base(base).await.map(drop)
    }

    async fn check_chain(&self, after: u64, hash: Bytes, end: u64) -> Result<()> {
        let records = self.records(after + 1..=end);
        records
            .try_fold(hash, |hash, record| ready(record.check_follows(&hash).map(|()| record.seal.hash)))
            .await
            .map(drop)
    }

    /// Checks that the objects exist which an empty standby would need. It reads none.
    pub async fn check_listed(&self, tip: &Tip) -> Result<()> {
        let Some(base) = tip.manifest.bases.last() else { return Ok(()) };
        let end = tip.end_of(base).record;
        let parts = self.objects_of(base).await?.into_iter();
        let mut missing = BTreeSet::from_iter(parts.chain((base.record + 1..=end).map(record::name)));
        let of_base = if parts::is_shared(base) {
            (parts::FOLDER, 0, base.record)
        } else {
            (base::FOLDER, base.record, base.record)
        };
        for (folder, first, last) in [of_base, (record::FOLDER, base.record, end)] {
            let listed = self.list(folder, first, last).try_for_each(|name| {
                missing.remove(&name);
                ready(Ok(()))
            });
            listed.await?;
        }
        missing.pop_first().map_or(Ok(()), |name| Err(Damage::Missing.of(name)))
    }
}
