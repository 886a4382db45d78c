//! A restore that keeps going, until a manifest promotes it. The functions block on disk, also the asynchronous ones.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use prost::Message;
use tidemark_proto::record::{ArchiveCursor, ArchivePromotion, ArchiveTimeline};
use tidemark_state_machine::{
    Fault,
    catalog::archive::{self, ArchiveRow, ArchiveState},
};
use tidemark_storage::{Batch, Db, Durability, tables};
use tokio::time::Instant;

use super::{
    Archive, Damage, Error, Plan, Replay, Result, Stop, Tip, Wanted,
    record::{self, Record},
};
use crate::{
    Identity,
    backup::{
        Target,
        restore::{begin_anew, short_hash},
    },
    database::Databases,
    error::StartError,
    identity,
    vfs::RealVfs,
};

/// After this time without a record, the standby checks that the next one has not expired.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Bounds what is replayed again after a crash.
const FLUSH_INTERVAL: Duration = Duration::from_secs(30);

/// How long indexes are built between two looks at the archive.
const INDEX_TIME: Duration = Duration::from_millis(250);

/// What a step has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// There may be more to do.
    Advanced,
    /// The standby is up to date.
    Idle,
    /// The directory is a member's now. Drop the standby, and start the node.
    Promoted,
}

/// Follows an archive.
pub struct Standby {
    archive: Archive,
    target: Target,
    founders: [u8; 16],
    level_max: u32,
    replay: Option<Replay>,
    databases: Databases,
    /// When the standby last knew that it was on the archive's chain.
    confirmed_at: Option<Instant>,
    flushed_at: Instant,
    /// The record at which the chain was last found broken. A second reload would not help.
    reloaded_at: u64,
}

impl Standby {
    /// The directory must be empty, or a standby's. `founders` is what a promotion of this site names.
    pub fn open(archive: Archive, target: Target, founders: [u8; 16], level_max: u32) -> Result<Self> {
        let dir = &target.data_dir;
        match Identity::load(&RealVfs, dir) {
            Ok(member) if member.is_some() || dir.join("kv").exists() => {
                return Err(crate::backup::RestoreError::NotEmpty(dir.clone()).into());
            }
            Ok(_) => identity::begin_standby(&RealVfs, dir)?,
            Err(StartError::Standby { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        let databases = target.open_databases()?;
        let cursor = databases.current().get(&tables::archive_cursor_key())?.map(ArchiveCursor::decode);
        let cursor = cursor.transpose().map_err(|source| Fault::Undecodable { source })?;
        let replay =
            cursor.map(|cursor| Replay::resume(databases.current(), cursor, level_max)).transpose()?;
        let flushed_at = Instant::now();
        Ok(Self {
            archive,
            target,
            founders,
            level_max,
            replay,
            databases,
            confirmed_at: None,
            flushed_at,
            reloaded_at: 0,
        })
    }

    /// Nothing until a base is loaded.
    pub fn state(&self) -> Option<&Replay> {
        self.replay.as_ref()
    }

    /// It can be repeated after any error except those of the state and the directory.
    pub async fn step(&mut self) -> Result<Step> {
        let Some(cursor) = self.replay.as_ref().map(|replay| replay.cursor.clone()) else {
            return self.recover(&self.archive.tip(0).await?, None).await;
        };
        if let Ok(state) = cursor.promoted[..].try_into() {
            self.target.found(state)?;
            return Ok(Step::Promoted);
        }
        let is_confirmed = self.confirmed_at.is_some_and(|at| at.elapsed() < SILENCE_MAX);
        // The end is found first, so a record before it that is then missing is not merely late.
        let tip = if is_confirmed { None } else { Some(self.archive.tip(cursor.record).await) };
        let next = self.archive.record(cursor.record + 1).await;
        let obstacle = match next.and_then(|record| self.follow(&record)) {
            Ok(true) => return self.keep_up(Duration::ZERO).map(|_| Step::Advanced),
            Ok(false) => None,
            Err(error @ Error::Object { .. }) => Some(error),
            Err(error) => return Err(error),
        };
        let is_missing = matches!(obstacle, Some(Error::Object { damage: Damage::Missing, .. }));
        match tip.transpose()? {
            None if is_missing => self.keep_up(INDEX_TIME),
            None => {
                self.confirmed_at = None;
                Ok(Step::Advanced)
            }
            Some(tip) if tip.record.seal.hash == cursor.record_hash => {
                self.confirmed_at = Some(Instant::now());
                Ok(Step::Advanced)
            }
            Some(tip) if tip.record.number < cursor.record => {
                self.recover(&tip, Some(Damage::Missing.of(record::name(cursor.record)))).await
            }
            Some(tip) => self.recover(&tip, obstacle).await,
        }
    }

    /// Applies the next record, unless a gap or a new timeline comes before it.
    fn follow(&mut self, record: &Record) -> Result<bool> {
        let Some(replay) = &mut self.replay else { return Ok(false) };
        let mut breaks = record.content.manifest.iter().flat_map(|manifest| &manifest.breaks);
        if breaks.any(|end| end.record == replay.cursor.record) {
            return Ok(false);
        }
        replay.apply(record, Stop::Latest)?;
        commit_cursor(replay, Batch::new(), Durability::Buffered)?;
        self.confirmed_at = Some(Instant::now());
        Ok(true)
    }

    fn keep_up(&mut self, index_time: Duration) -> Result<Step> {
        let Some(replay) = &mut self.replay else { return Ok(Step::Idle) };
        let began = Instant::now();
        while replay.fill_indexes()? && began.elapsed() < index_time {}
        if let Some(scrub) = replay.scrub_due()? {
            replay.scrub(&self.databases)?;
            tracing::info!(scrub, "the standby has scrubbed its files");
        }
        if self.flushed_at.elapsed() >= FLUSH_INTERVAL && replay.db.is_flush_worthwhile() {
            replay.db.flush()?;
            self.flushed_at = Instant::now();
        }
        Ok(if replay.backfill.is_some() { Step::Advanced } else { Step::Idle })
    }

    /// Goes on where no record leads: by a promotion, or with a base.
    async fn recover(&mut self, tip: &Tip, obstacle: Option<Error>) -> Result<Step> {
        let cursor = self.replay.as_ref().map(|replay| &replay.cursor);
        let cursor =
            cursor.filter(|cursor| tip.manifest.timelines.iter().any(|known| known.token == cursor.token));
        let newest = tip.timeline();
        if let Some(promotion) =
            newest.promotion.as_ref().filter(|promotion| promotion.founders == self.founders[..])
        {
            if cursor.map_or(tip.base().is_none(), |cursor| cursor.timeline < newest.id) {
                let is_of_archive = cursor.is_some();
                return self.promote(&newest, promotion, is_of_archive).await;
            } else if cursor.is_none() {
                tracing::warn!(
                    "this site was promoted earlier; to join its cluster, start an empty node without --standby"
                );
            }
        }
        let is_broken = matches!(obstacle, Some(Error::Object { damage: Damage::Chain, .. }));
        let at = cursor.map_or(0, |cursor| cursor.record);
        let base =
            tip.manifest.bases.last().filter(|base| base.record > at || is_broken && self.reloaded_at != at);
        let Some(base) = base else {
            return Err(obstacle.unwrap_or_else(|| {
                Error::Refused(format!("timeline {} needs a new base first", newest.id))
            }));
        };
        tracing::info!(timeline = base.timeline, base = base.record, "the standby loads a base");
        self.load(Wanted {
            timeline: Some(base.timeline),
            stop: Stop::Index(base.index),
            base: Some(base.record),
        })
        .await?;
        self.reloaded_at = at;
        Ok(Step::Advanced)
    }

    /// The old state stays until the new one is complete.
    async fn load(&mut self, wanted: Wanted) -> Result<()> {
        let plan = Plan::new(&self.archive, wanted).await?;
        let fresh = self.databases.create_fresh()?;
        let replay = plan.run_at_level(Arc::clone(&fresh.db) as Arc<dyn Db>, self.level_max, &drop).await?;
        commit_cursor(&replay, Batch::new(), Durability::Flushed)?;
        self.databases.switch(fresh)?;
        self.replay = Some(replay);
        self.databases.destroy_replaced()?;
        Ok(())
    }

    async fn promote(
        &mut self,
        timeline: &ArchiveTimeline,
        promotion: &ArchivePromotion,
        is_of_archive: bool,
    ) -> Result<Step> {
        let is_there = |replay: &&mut Replay| {
            is_of_archive
                && (replay.timeline(), replay.progress().index()) == (promotion.timeline, promotion.index)
        };
        let Some(replay) = self.replay.as_mut().filter(is_there) else {
            self.load(Wanted {
                timeline: Some(promotion.timeline),
                stop: Stop::Index(promotion.index),
                base: None,
            })
            .await?;
            return Ok(Step::Advanced);
        };
        replay.finish_scrub(&self.databases, false)?;
        let row = ArchiveRow {
            state: ArchiveState::Started.into(),
            timeline: timeline.id,
            token: timeline.token,
            keep_ms: promotion.keep_ms,
            base_every_ms: promotion.base_every_ms,
            started_at_ms: replay.progress().clock_ms,
            scrub_wanted: archive::pending_scrub(&archive::read(&*replay.db)?),
            ..ArchiveRow::default()
        };
        let row = row.encode_to_vec();
        let mut batch =
            begin_anew(&*replay.db, &self.target, &replay.cursor.cluster_id, promotion.highest_event_id)?
                .batch;
        replay.cursor.promoted = Bytes::copy_from_slice(&short_hash(blake3::hash(&row)));
        batch.put(tables::archive_key(), row);
        commit_cursor(replay, batch, Durability::Flushed)?;
        tracing::info!(timeline = timeline.id, "this standby is promoted");
        Ok(Step::Advanced)
    }
}

fn commit_cursor(replay: &Replay, mut batch: Batch, durability: Durability) -> Result<()> {
    batch.put(tables::archive_cursor_key(), replay.cursor.encode_to_vec());
    Ok(replay.db.commit(batch, durability)?)
}
