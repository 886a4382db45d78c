//! Adds this member's log and bases of its state to the archive. After any error, the writer must be dropped.

use std::{collections::BTreeSet, ops::ControlFlow};

use bytes::Bytes;
use tidemark_proto::record::{ArchiveBase, ArchiveManifest, ArchiveRecord, ArchivedErasure, UnfinishedBase};
use tidemark_state_machine::{Command, Fault, catalog::archive, erasure, scrub::has_leftovers, seeded};
use tokio::sync::watch;

use super::{
    Archive, Damage, Error, GROUP, Result, Tip,
    parts::is_shared,
    record::{self, OBJECT_BYTES},
    sharing::Reusable,
    tip::{EXPIRED_ERASURES_MAX, expire},
};
use crate::{
    Handle,
    backup::{Encoder, point::Point},
    types::{Entry, Payload},
};

/// A record with more erasures becomes a manifest, so that its successors need not repeat them.
const ERASURES_MAX: usize = 32;

/// Members that have joined each have a configuration of their own.
const SITES_MAX: usize = 16;

/// The archive's writer, under one epoch of the lease.
pub struct Writer {
    raft: Handle,
    archive: Archive,
    tip: Tip,
    cluster_identity: String,
    epoch: u64,
    catalog_changes: watch::Receiver<u64>,
    /// The base that is being written.
    unfinished: Option<ArchiveBase>,
}

/// The result of [`Writer::ship`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shipped {
    /// No record was needed.
    Nothing,
    /// A record, and more entries are waiting.
    Part,
    /// A record with all that was applied before the call.
    All,
}

/// A base whose parts have yet to be written. It holds a view of the database.
pub struct NewBase {
    base: ArchiveBase,
    encoder: Encoder,
    reusable: Reusable,
    /// The latest scrub of the archive that this base satisfies.
    pub scrub: u64,
}

impl NewBase {
    /// Writes the parts, and returns the number of new ones. Records may be shipped meanwhile.
    pub async fn write(self, raft: &Handle, archive: &Archive) -> Result<u64> {
        self.write_noting(raft, archive, |_| std::future::ready(Ok(()))).await
    }

    /// As [`write`](Self::write). From time to time, `note` has to call [`Writer::note_unfinished`].
    pub async fn write_noting<F: Future<Output = Result<()>>>(
        self,
        raft: &Handle,
        archive: &Archive,
        note: impl Fn(UnfinishedBase) -> F,
    ) -> Result<u64> {
        if is_shared(&self.base) {
            archive.write_shared(raft, (&self.base, self.encoder), self.reusable, note).await
        } else {
            archive.write_base(raft, &self.base, self.encoder).await
        }
    }
}

impl Tip {
    /// Checks that the archive ends with an entry of this log. The member must have passed a read barrier since the end was read.
    pub async fn check_log(&self, raft: &Handle) -> Result<()> {
        let ArchiveRecord { index, entry_hash, .. } = self.record();
        let own = raft.log().reader().read_limited(*index, index + 1, 0).await?;
        let differs = !entry_hash.is_empty() && own.iter().any(|own| record::entry_hash(own) != entry_hash);
        if differs || *index > raft.progress().borrow().index() {
            return Err(Error::Refused(format!(
                "entry {index} of the archive is not in this cluster's log, so its disks were copied or rolled back: choose an empty \
                 prefix, or run `tidemark archive start --take-over`, which stops the archiving of the original cluster: stop its nodes first"
            )));
        }
        Ok(())
    }
}

impl Writer {
    /// Continues after `tip` with a manifest, which stops earlier writers. It records a gap if the next entry is purged.
    /// The caller has checked the [owner](Tip::check_owner) and the [log](Tip::check_log).
    pub async fn begin(
        raft: Handle,
        archive: Archive,
        tip: Tip,
        cluster_identity: String,
        epoch: u64,
    ) -> Result<Self> {
        let index = tip.record().index;
        let mut manifest = if raft.has_log_after(index) { tip.manifest.clone() } else { tip.broken_off() };
        if manifest.breaks != tip.manifest.breaks {
            tracing::warn!(index, "the archive gets a gap, because no voter has the next entry any more");
        }
        if let Some(own) = manifest.timelines.last_mut() {
            own.cluster_identity.clone_from(&cluster_identity);
            own.place.clone_from(&archive.place);
            let site = archive.site.map(|site| Bytes::copy_from_slice(&site));
            own.sites.extend(site.filter(|site| own.sites.len() < SITES_MAX && !own.sites.contains(site)));
        }
        let mut catalog_changes = raft.catalog_changes();
        catalog_changes.mark_changed();
        let mut writer =
            Self { raft, archive, tip, cluster_identity, epoch, catalog_changes, unfinished: None };
        writer.append_manifest(manifest).await?;
        Ok(writer)
    }

    /// The end of the archive.
    pub fn tip(&self) -> &Tip {
        &self.tip
    }

    /// The record after which the unfinished base lies.
    pub fn unfinished_base(&self) -> Option<u64> {
        self.unfinished.as_ref().map(|base| base.record)
    }

    /// Whether entries would be of no use, because no base leads up to them.
    pub fn waits_for_base(&self) -> bool {
        self.unfinished.is_none() && self.tip.needs_base()
    }

    /// Writes the next record. Lease renewals and progress reports alone get one only `with_routine`.
    pub async fn ship(&mut self, with_routine: bool) -> Result<Shipped> {
        let progress = *self.raft.progress().borrow();
        let last = self.raft.log().last_log_id().filter(|_| seeded!(ShipsUnapplied));
        let upto = last.map_or(progress.index(), |last| last.index);
        let shipped = if self.waits_for_base() {
            Shipped::Nothing
        } else {
            self.ship_to(upto, progress.clock_ms, with_routine).await?
        };
        // An idle cluster, too, must learn soon that it is superseded.
        if shipped == Shipped::Nothing
            && self.archive.get(&record::name(self.tip.record.number + 1)).await?.is_some()
        {
            return Err(Error::Overtaken);
        }
        Ok(shipped)
    }

    /// `clock_ms` is the time at the applied entry `upto`.
    async fn ship_to(&mut self, upto: u64, clock_ms: u64, with_routine: bool) -> Result<Shipped> {
        let next = self.tip.record().index + 1;
        if next > upto {
            return Ok(Shipped::Nothing);
        }
        let entries = self.raft.log().reader().read_limited(next, upto + 1, OBJECT_BYTES as u64).await?;
        if entries.first().is_none_or(|first| first.log_id.index != next) {
            return Err(Error::Refused(format!(
                "entry {next} was purged from this node's log before the archive had it"
            )));
        }
        let (is_all, empty) = (next + entries.len() as u64 > upto, self.tip.next());
        let packing = self.archive.compute(move || {
            let clock_ms = if is_all { clock_ms } else { entries.iter().rev().find_map(stamp).unwrap_or(0) };
            let empty = ArchiveRecord { clock_ms: clock_ms.max(empty.clock_ms), ..empty };
            (with_routine || !is_all || !entries.iter().all(is_routine)).then(|| record::pack(entries, empty))
        });
        let Some(record) = packing.await else { return Ok(Shipped::Nothing) };
        self.append(record).await?;
        Ok(if is_all { Shipped::All } else { Shipped::Part })
    }

    /// Fails if the bucket was emptied or the directory unmounted, which creating records does not reveal.
    pub async fn check_manifest(&self) -> Result<()> {
        let name = record::name(self.tip.record().manifest_number);
        self.archive.get(&name).await?.map(drop).ok_or_else(|| Damage::Missing.of(name))
    }

    /// As [`check_manifest`](Self::check_manifest). If the manifest is there but damaged, no restore gets past it, so this writes
    /// it again and doubts all bases.
    pub async fn mend_manifest(&mut self) -> Result<()> {
        match self.archive.read(record::name(self.tip.record().manifest_number)).await {
            Err(error @ Error::Object { damage: Damage::Missing, .. }) => Err(error),
            Err(error @ Error::Object { .. }) => {
                self.append_manifest(self.tip.doubting_all()).await?;
                tracing::warn!("{error}, so the archive gets a new base");
                Ok(())
            }
            read => read.map(drop),
        }
    }

    /// Records that the bases of the archive's end `seen` are damaged up to the record `until`. If that includes the newest one, all
    /// bases are doubted, because those that have followed may share its parts.
    pub async fn note_damage(&mut self, seen: &Tip, until: u64) -> Result<()> {
        if until < self.tip.manifest.doubted_before {
            return Ok(());
        }
        let manifest = if until >= seen.newest_base_record() {
            self.tip.doubting_all()
        } else {
            ArchiveManifest { doubted_before: until + 1, ..self.tip.manifest.clone() }
        };
        self.append_manifest(manifest).await
    }

    /// Takes a view, and brings the archive to exactly its entry. If the base is wanted `only_for_scrub`, there is none while
    /// the view has rows that are being removed.
    pub async fn begin_base(&mut self, only_for_scrub: bool) -> Result<Option<NewBase>> {
        let (raft, scrubbed) = (self.raft.clone(), self.tip.manifest.scrubbed);
        let viewing = self.archive.compute(move || {
            let view = raft.database().snapshot()?;
            let wanted = archive::read(&*view)?.scrub_wanted;
            let scrub = if wanted > scrubbed && !has_leftovers(&*view)? { wanted } else { scrubbed };
            Ok::<_, Fault>((Point::read(&*view)?, scrub, raft.backup_of(view, None)?.with_credentials()))
        });
        let (Point { applied, last_event_id, clock_ms }, scrub, encoder) = viewing.await?;
        if only_for_scrub && scrub == scrubbed {
            return Ok(None);
        }
        let index = applied.map_or(0, |applied| applied.index);
        if self.tip.needs_base() {
            self.append(ArchiveRecord { index, clock_ms, entry_hash: Bytes::new(), ..self.tip.next() })
                .await?;
        }
        while self.ship_to(index, clock_ms, true).await? == Shipped::Part {}
        let base = ArchiveBase {
            timeline: self.tip.record().timeline,
            record: self.tip.record.number,
            record_hash: self.tip.record.seal.hash.clone(),
            random: self.archive.random.next_u64(),
            parts: 0,
            index,
            clock_ms,
            last_event_id,
            feature_level: self.tip.record().feature_level,
        };
        self.unfinished = Some(base.clone());
        self.catalog_changes.mark_changed();
        Ok(Some(NewBase { base, encoder, reusable: self.tip.reusable(scrub > scrubbed), scrub }))
    }

    /// Lets a successor reuse the parts that the base has so far.
    pub async fn note_unfinished(&mut self, unfinished: UnfinishedBase) -> Result<()> {
        self.append_manifest(ArchiveManifest { unfinished: Some(unfinished), ..self.tip.manifest.clone() })
            .await
    }

    /// Lists the base in a manifest. If it satisfies a new `scrub`, everything older is retired.
    pub async fn finish_base(&mut self, parts: u64, scrub: u64) -> Result<()> {
        let mut manifest = ArchiveManifest { unfinished: None, ..self.tip.manifest.clone() };
        if std::mem::replace(&mut manifest.scrubbed, scrub) < scrub {
            manifest.bases.clear();
        }
        let complete = |base| if is_shared(&base) { base } else { ArchiveBase { parts, ..base } };
        manifest.bases.extend(self.unfinished.clone().map(complete));
        self.append_manifest(self.under_policy(manifest)).await?;
        self.unfinished = None;
        Ok(())
    }

    /// Writes a manifest if a base has expired or the policy has changed.
    pub async fn expire(&mut self) -> Result<()> {
        let manifest = self.under_policy(self.tip.manifest.clone());
        if manifest == self.tip.manifest { Ok(()) } else { self.append_manifest(manifest).await }
    }

    fn under_policy(&self, mut manifest: ArchiveManifest) -> ArchiveManifest {
        let row = self.raft.archive().borrow().clone();
        (manifest.keep_ms, manifest.base_every_ms) = (row.keep_ms, row.base_every_ms);
        // One wrong clock must not delete restore points.
        let now_ms = self.archive.clock.wall_ms().min(self.raft.progress().borrow().clock_ms);
        expire(&mut manifest, now_ms);
        manifest
    }

    async fn append_manifest(&mut self, manifest: ArchiveManifest) -> Result<()> {
        self.append(ArchiveRecord { manifest: Some(manifest), ..self.tip.next() }).await
    }

    async fn append(&mut self, mut record: ArchiveRecord) -> Result<()> {
        let progress = *self.raft.progress().borrow();
        record.cluster_identity.clone_from(&self.cluster_identity);
        (record.node_id, record.epoch) = (self.raft.identity().node_id, self.epoch);
        record.feature_level = progress.feature_level;
        record.highest_event_id = record.highest_event_id.max(progress.last_event_id);
        if self.catalog_changes.borrow_and_update().has_changed() {
            record.erasures.extend(self.unlisted_erasures().await?);
        }
        if record.erasures.len() > ERASURES_MAX {
            record.manifest.get_or_insert_with(|| self.tip.manifest.clone());
        }
        if record.manifest.is_some() {
            // A new manifest would hide that the previous one has vanished.
            self.check_manifest().await?;
        }
        self.archive.append(&mut self.tip, record).await
    }

    /// They come from the state, so the archive knows of an erasure even if its entries are late or fall into a gap.
    async fn unlisted_erasures(&self) -> Result<Vec<ArchivedErasure>> {
        let Some(since_ms) =
            self.tip.oldest_ms().into_iter().chain(self.unfinished.as_ref().map(|base| base.clock_ms)).min()
        else {
            return Ok(Vec::new());
        };
        let (db, timeline) = (self.raft.database(), self.tip.record().timeline);
        let listed =
            BTreeSet::from_iter(self.tip.erasures().map(|erasure| (erasure.at_ms, erasure.event_id)));
        let has_earlier_bases = self.tip.manifest.bases.iter().any(|base| base.timeline < timeline);
        let mut expired = listed.range(..(since_ms, 0)).count();
        let reading = self.archive.compute(move || {
            let mut found = Vec::new();
            erasure::visit_newest(&*db.snapshot()?, "", |row| {
                let at = row.finished_at.or(row.begun_at).unwrap_or_default();
                // The catalog has buckets of a millisecond.
                let (at_ms, event_id) =
                    (at.commit_position.unsigned_abs(), at.prepare_position.unsigned_abs());
                let is_expired = at_ms < since_ms;
                if (!is_expired || expired < EXPIRED_ERASURES_MAX) && !listed.contains(&(at_ms, event_id)) {
                    expired += usize::from(is_expired);
                    // It precedes all restore points, so only a take-over can undo it. But an earlier timeline that has not
                    // listed it has gone on without it.
                    let timeline = if is_expired && !has_earlier_bases { 0 } else { timeline };
                    found.push(ArchivedErasure { id: row.id, timeline, event_id, at_ms });
                }
                Ok(ControlFlow::Continue(()))
            })?;
            found.reverse();
            Ok(found)
        });
        reading.await
    }
}

fn command(entry: &Entry) -> Option<Command> {
    let Payload::Normal(command) = &entry.payload else { return None };
    Command::decode(command.0.clone(), GROUP).ok()
}

fn is_routine(entry: &Entry) -> bool {
    match command(entry) {
        Some(Command::CommitPositions(commit)) => commit.commits.is_empty(),
        other => matches!(other, Some(Command::RenewLeases(_))),
    }
}

/// The time of the commands that every full record has.
fn stamp(entry: &Entry) -> Option<u64> {
    match command(entry)? {
        Command::AppendBatch(batch) => Some(batch.time_ms),
        Command::RenewLeases(renew) => Some(renew.time_ms),
        _ => None,
    }
}
