//! Writes a base, and uploads only the parts that differ from the previous one.
//!
//! **Invariant**: a reused part is reached by the newest manifest, and by each manifest since the part was first listed. So no writer
//! deletes it, however old its own manifest is.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound::{Excluded, Included, Unbounded},
    time::Duration,
};

use bytes::Bytes;
use futures::TryStreamExt;
use tidemark_proto::record::{ArchiveBase, ArchivePart, ArchivePartList, UnfinishedBase};
use tidemark_state_machine::seeded;
use tidemark_storage::tables;
use tokio::time::Instant;

use super::{Archive, Error, Result, Tip, parts};
use crate::{
    Handle,
    backup::Encoder,
    snapshot::{block::BlockBuilder, rows::Rows},
};

/// An older part is written again, because nothing else would replace an object that is damaged.
const AGE_MS_MAX: u64 = 90 * 24 * 3_600_000;

/// The parts so far are listed after this time, or after a share of all parts was uploaded, but not after very few.
const LIST_INTERVAL: Duration = Duration::from_secs(300);
const LISTS_PER_BASE: u64 = 16;
const UPLOADS_MIN: u64 = 16;

/// By their first keys.
type Parts = BTreeMap<Bytes, ArchivePart>;

/// The parts that a new base may reuse.
pub(super) struct Reusable {
    /// The best one first.
    lists: Vec<String>,
    /// Parts of earlier records are written again.
    first_record: u64,
}

impl Tip {
    /// A base that `retires_all` others becomes the only copy, so it must not inherit their damage. No base inherits that of a
    /// doubted one.
    pub(super) fn reusable(&self, retires_all: bool) -> Reusable {
        let is_trusted = |record: u64| record >= self.manifest.doubted_before || seeded!(RepairReusesParts);
        let unfinished = self.manifest.unfinished.iter();
        let unfinished =
            unfinished.filter(|base| base.timeline == self.record().timeline && is_trusted(base.record));
        let newest = self.base().filter(|base| parts::is_shared(base) && is_trusted(base.record));
        let lists = unfinished.map(parts::unfinished_name).chain(newest.map(parts::list_name)).collect();
        let retired = self.manifest.bases.last().filter(|_| retires_all);
        Reusable { lists, first_record: retired.map_or(0, |base| base.record + 1) }
    }
}

impl Archive {
    /// Returns the number of uploaded parts. `note` puts an unfinished list into the manifest.
    pub(super) async fn write_shared<F: Future<Output = Result<()>>>(
        &self,
        raft: &Handle,
        (base, mut encoder): (&ArchiveBase, Encoder),
        reusable: Reusable,
        note: impl Fn(UnfinishedBase) -> F,
    ) -> Result<u64> {
        let operation = raft.operations().begin("writes a base to the archive", encoder.events_total());
        let head = encoder.next_bytes()?.unwrap_or_default();
        let (mut previous, mut done) = (self.reusable_parts(base, reusable).await?, Vec::new());
        let ArchiveBase { timeline, record, random, clock_ms, .. } = *base;
        let mut unfinished = UnfinishedBase { timeline, record, random, list: 0 };
        let (mut pace, mut uploads, mut listed) = (raft.copy_pace(), 0, (0, Instant::now()));
        let (environment, bytes_max) = (&raft.inner.replica.environment, self.part_bytes);
        loop {
            let reading = move || (next_part(encoder.rows(), &previous, bytes_max), encoder, previous);
            let read;
            (read, encoder, previous) = environment.background(reading).await;
            let Some((first_key, hash, block)) = read? else { break };
            operation.set(encoder.events());
            if let Some(same) = previous.get(&first_key).filter(|part| part.hash == hash) {
                done.push(same.clone());
                continue;
            }
            uploads += 1;
            let (bytes, number) = (block.bytes() as u64, uploads);
            let part = ArchivePart { first_key, hash, bytes, record, random, number, key_id: 0, clock_ms };
            let content = environment.background(move || Encoder::encode(block)).await;
            pace.wait().await;
            pace.sent(content.len());
            let key_id = self.write(&parts::name(&part), || content).await?.key_id;
            done.push(ArchivePart { key_id, ..part.clone() });

            let enough = UPLOADS_MIN.max(done.len().max(previous.len()) as u64 / LISTS_PER_BASE);
            if uploads - listed.0 >= enough || listed.1.elapsed() >= LIST_INTERVAL {
                // The list replaces the previous one in the manifest, so it must reach the parts that may still be reused.
                let later =
                    previous.range::<Bytes, _>((Excluded(&part.first_key), Unbounded)).map(|(_, part)| part);
                let parts = done.iter().chain(later).cloned().collect();
                unfinished.list += 1;
                self.write_list(
                    &parts::unfinished_name(&unfinished),
                    ArchivePartList { parts, ..Default::default() },
                )
                .await?;
                note(unfinished).await?;
                listed = (uploads, Instant::now());
            }
        }
        let tail = encoder.next_bytes()?.unwrap_or_default();
        self.write_list(&parts::list_name(base), ArchivePartList { head, parts: done, tail }).await?;
        Ok(uploads)
    }

    async fn reusable_parts(&self, base: &ArchiveBase, reusable: Reusable) -> Result<Parts> {
        for name in reusable.lists {
            let list = match self.read_list(name).await {
                Err(Error::Object { .. }) => continue,
                read => read?,
            };
            let present: BTreeSet<String> = self.list(parts::FOLDER, 0, base.record).try_collect().await?;
            let key_id = self.keys.keys().await?.current_id();
            let is_reusable = |part: &ArchivePart| {
                part.key_id == key_id
                    && part.record >= reusable.first_record
                    && part.clock_ms.abs_diff(base.clock_ms) < AGE_MS_MAX
                    && present.contains(&parts::name(part))
            };
            return Ok(list
                .parts
                .into_iter()
                .filter(is_reusable)
                .map(|part| (part.first_key.clone(), part))
                .collect());
        }
        Ok(Parts::new())
    }
}

/// The first key, the hash and the rows of the next part. Blocks on disk.
fn next_part(
    rows: &mut Rows,
    previous: &Parts,
    bytes_max: usize,
) -> Result<Option<(Bytes, Bytes, BlockBuilder)>> {
    let after = |key: &[u8]| previous.range::<[u8], _>((Excluded(key), Unbounded)).next().map(|(key, _)| key);
    let (mut block, mut first, mut next_cut) = (BlockBuilder::with_capacity(bytes_max), None, None);
    rows.fill(&mut block, |key, row_bytes, bytes| {
        let Some(first) = &first else {
            (first, next_cut) = (Some(Bytes::copy_from_slice(key)), after(key));
            return false;
        };
        if bytes + row_bytes > bytes_max || growing_table(first) != growing_table(key) {
            return true;
        } else if next_cut.is_none_or(|cut| key < cut) {
            return false;
        }
        next_cut = after(key);
        // Merging with a larger part could overflow it, and shift every part after it.
        let following = previous.range::<[u8], _>((Unbounded, Included(key))).next_back();
        following.is_none_or(|(_, following)| bytes as u64 + following.bytes > bytes_max as u64 / 2)
    })?;
    Ok(first.map(|first| (first, block.hash(), block)))
}

/// The old rows of these tables seldom change, so they share no part with other rows.
fn growing_table(key: &[u8]) -> Option<u8> {
    key.first().copied().filter(|table| [tables::EVENTS, tables::WRITE_CONTEXTS].contains(table))
}

#[cfg(test)]
mod tests;
