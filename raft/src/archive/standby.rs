//! A restore that keeps going, until a manifest promotes it. The functions block on disk, also the asynchronous ones.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::StreamExt;
use prost::Message;
use tidemark_proto::record::{ArchiveCursor, ArchivePromotion, ArchiveTimeline, StandbyFile};
use tidemark_state_machine::{
    Fault,
    catalog::archive::{self, ArchiveRow, ArchiveState},
    command::FEATURE_LEVEL_MAX,
};
use tidemark_storage::{Batch, Db, Durability, tables};
use tokio::time::Instant;

use super::{
    Archive, Damage, Error, Plan, Replay, Result, Stop, Tip, Wanted,
    record::{self, Record},
    standby_file::{self, read_standby_file},
};
use crate::{
    ForceNewReport, Identity,
    backup::{
        Target,
        restore::{begin_anew, short_hash},
    },
    database::Databases,
    error::StartError,
    identity,
    machine::read_progress,
    vfs::RealVfs,
};

/// How often the standby finds the end: it may have fallen behind, or its next record may have expired.
const SURVEY_INTERVAL: Duration = Duration::from_secs(5);

/// Bounds what is replayed again after a crash.
const FLUSH_INTERVAL: Duration = Duration::from_secs(30);

/// A crash takes the standby back to its last flush, so its file has that record, and a promotion reads all later ones.
const UNFLUSHED_MAX: u64 = 256;

/// How long indexes are built between two looks at the archive.
const INDEX_TIME: Duration = Duration::from_millis(250);

/// Stands for the state of a standby that becomes a cluster without a promotion.
const FORCED: [u8; 16] = [0; 16];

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
    /// When the standby last knew that it was on the archive's chain, and the last record then.
    confirmed_at: Option<Instant>,
    end: u64,
    current_at: Option<Instant>,
    obstacle: String,
    /// The latest step has failed for a reason that a promotion would remove.
    waits_for_base: bool,
    file: StandbyFile,
    written: StandbyFile,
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
        let (replay, written) = (resume(&databases, level_max)?, read_standby_file(dir)?.unwrap_or_default());
        databases.current().flush()?;
        let (flushed_at, cursor) = (Instant::now(), replay.as_ref().map(|replay| replay.cursor.clone()));
        Ok(Self {
            archive,
            target,
            founders,
            level_max,
            replay,
            databases,
            confirmed_at: None,
            end: 0,
            current_at: None,
            obstacle: String::new(),
            waits_for_base: false,
            file: StandbyFile { founders: Bytes::copy_from_slice(&founders), cursor, ..written.clone() },
            written,
            flushed_at,
            reloaded_at: 0,
        })
    }

    /// Nothing until a base is loaded.
    pub fn state(&self) -> Option<&Replay> {
        self.replay.as_ref()
    }

    /// The standby has, with its indexes, all that the archive had at this time.
    pub fn current_at(&self) -> Option<Instant> {
        self.current_at
    }

    /// Tells `archive promote`, from the next step on, why the node could not start as a member. Empty: it could.
    pub fn set_obstacle(&mut self, obstacle: String) {
        self.obstacle = obstacle;
    }

    /// Makes the state of a stopped standby that of a new cluster, without the archive. It can be repeated after a crash.
    pub fn force_new(target: &Target) -> Result<ForceNewReport> {
        let (databases, dir) = (target.open_databases()?, &target.data_dir);
        let mut replay = resume(&databases, FEATURE_LEVEL_MAX)?
            .ok_or_else(|| StartError::NothingHeld { dir: dir.clone() })?;
        let file = read_standby_file(dir)?.unwrap_or_default();
        if replay.cursor.promoted.is_empty() {
            replay.finish_scrub(&databases, false)?;
            let batch =
                begin_anew(&*replay.db, target, &replay.cursor.cluster_id, file.highest_event_id)?.batch;
            replay.cursor.promoted = Bytes::copy_from_slice(&FORCED);
            commit_cursor(&replay, batch, Durability::Flushed)?;
        } else if replay.cursor.promoted != FORCED[..] {
            return Err(Error::Refused("this standby is promoted already: start it".to_owned()));
        }
        // Empty nodes of this site recognise their cluster by it.
        if let Ok(founders) = file.founders[..].try_into() {
            identity::write_origin(&RealVfs, dir, founders)?;
        }
        let last_event_id = read_progress(&*replay.db)?.last_event_id;
        Ok(ForceNewReport {
            identity: target.found(FORCED)?,
            applied_index: replay.progress().index(),
            last_event_id,
        })
    }

    /// It can be repeated after any error except those of the state and the directory.
    pub async fn step(&mut self) -> Result<Step> {
        self.write_file()?;
        self.waits_for_base = false;
        let step = self.advance().await;
        let failure = step.as_ref().err().filter(|_| !self.waits_for_base);
        self.file.obstacle = failure.map_or_else(|| self.obstacle.clone(), ToString::to_string);
        self.write_file().and(step)
    }

    fn write_file(&mut self) -> Result<()> {
        if self.file != self.written {
            standby_file::write(&self.target.data_dir, &self.file)?;
            self.written = self.file.clone();
        }
        Ok(())
    }

    async fn survey(&mut self, recent: u64) -> Result<Tip> {
        let tip = self.archive.tip(recent.max(self.end)).await?;
        self.end = tip.record.number;
        self.file.highest_event_id = self.file.highest_event_id.max(tip.record().highest_event_id);
        if !tip.has_timeline(self.file.first_token) {
            let own =
                self.file.cursor.as_ref().map(|cursor| cursor.token).filter(|token| tip.has_timeline(*token));
            self.file.first_token = own.unwrap_or(tip.timeline().token);
        }
        self.write_file().map(|()| tip)
    }

    async fn advance(&mut self) -> Result<Step> {
        let Some(cursor) = self.replay.as_ref().map(|replay| replay.cursor.clone()) else {
            let tip = self.survey(0).await?;
            return self.recover(&tip, None).await;
        };
        match cursor.promoted[..].try_into() {
            Ok(FORCED) => return Err(StartError::HalfForced { dir: self.target.data_dir.clone() }.into()),
            Ok(state) => return Ok(self.target.found(state).map(|_| Step::Promoted)?),
            Err(_) => {}
        }
        let is_confirmed = self.confirmed_at.is_some_and(|at| at.elapsed() < SURVEY_INTERVAL);
        // The end is found first, so a record before it that is then missing is not merely late.
        let tip = if is_confirmed { None } else { Some(self.survey(cursor.record).await) };
        let (archive, began, mut has_advanced) = (self.archive.clone(), Instant::now(), false);
        let mut records = archive.records(cursor.record + 1..=self.end.max(cursor.record + 1));
        let obstacle = loop {
            let Some(next) = records.next().await else { break None };
            match next.and_then(|record| self.follow(&record)) {
                Ok(true) => has_advanced = true,
                Ok(false) => break None,
                Err(error @ Error::Object { .. }) => break Some(error),
                Err(error) => return Err(error),
            }
            self.confirmed_at = if matches!(tip, Some(Ok(_))) { Some(began) } else { self.confirmed_at };
            self.keep_up(Duration::ZERO)?;
            if began.elapsed() >= SURVEY_INTERVAL {
                break None;
            }
        };
        drop(records);
        if has_advanced {
            return Ok(Step::Advanced);
        }
        let is_missing = matches!(obstacle, Some(Error::Object { damage: Damage::Missing, .. }));
        match tip.transpose()? {
            None if is_missing && cursor.record >= self.end => self.keep_up(INDEX_TIME),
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
        self.file.highest_event_id = self.file.highest_event_id.max(record.content.highest_event_id);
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
        let is_far = self
            .file
            .cursor
            .as_ref()
            .is_none_or(|flushed| replay.cursor.record > flushed.record + UNFLUSHED_MAX);
        if self.flushed_at.elapsed() >= FLUSH_INTERVAL && (is_far || replay.db.is_flush_worthwhile()) {
            replay.db.flush()?;
            (self.flushed_at, self.file.cursor) = (Instant::now(), Some(replay.cursor.clone()));
        }
        if replay.backfill.is_none() && replay.cursor.record >= self.end {
            self.current_at = self.current_at.max(self.confirmed_at);
        }
        Ok(if replay.backfill.is_some() { Step::Advanced } else { Step::Idle })
    }

    /// Goes on where no record leads: by a promotion, or with a base.
    async fn recover(&mut self, tip: &Tip, obstacle: Option<Error>) -> Result<Step> {
        let cursor = self.replay.as_ref().map(|replay| &replay.cursor);
        let cursor = cursor.filter(|cursor| tip.has_timeline(cursor.token));
        let newest = tip.timeline();
        let promotion = newest.promotion.as_ref().filter(|promotion| promotion.founders == self.founders[..]);
        // An earlier directory of this node may have founded that cluster, and a promotion founds it only once.
        if let Some(promotion) = promotion.filter(|_| newest.token != self.file.first_token)
            && cursor.is_none_or(|cursor| cursor.timeline < newest.id)
        {
            let is_of_archive = cursor.is_some();
            return self.promote(&newest, promotion, is_of_archive).await;
        }
        let late = promotion.map(|_| {
            format!(
                "this site was promoted before this directory followed the archive. To join its cluster, start an empty node with \
                 --rejoin and without --standby. If that cluster is lost or never began, promote again with --timeline {}",
                newest.id
            )
        });
        late.iter().filter(|_| cursor.is_none()).for_each(|late| tracing::warn!("{late}"));
        let is_broken = matches!(obstacle, Some(Error::Object { damage: Damage::Chain, .. }));
        let at = cursor.map_or(0, |cursor| cursor.record);
        let base =
            tip.manifest.bases.last().filter(|base| base.record > at || is_broken && self.reloaded_at != at);
        let Some(base) = base else {
            self.waits_for_base = obstacle.is_none();
            return Err(obstacle.unwrap_or_else(|| {
                Error::Refused(
                    late.unwrap_or_else(|| format!("timeline {} needs a new base first", newest.id)),
                )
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
        let replay =
            match plan.run_at_level(Arc::clone(&fresh.db) as Arc<dyn Db>, self.level_max, &drop).await {
                Ok(replay) => replay,
                Err(error) => {
                    drop(fresh);
                    self.databases.destroy_fresh()?;
                    return Err(error);
                }
            };
        commit_cursor(&replay, Batch::new(), Durability::Flushed)?;
        self.databases.switch(fresh)?;
        self.file.cursor = Some(replay.cursor.clone());
        (self.replay, self.confirmed_at, self.current_at) = (Some(replay), None, None);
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

fn resume(databases: &Databases, level_max: u32) -> Result<Option<Replay>> {
    let cursor = databases.current().get(&tables::archive_cursor_key())?.map(ArchiveCursor::decode);
    let cursor = cursor.transpose().map_err(|source| Fault::Undecodable { source })?;
    cursor.map(|cursor| Replay::resume(databases.current(), cursor, level_max)).transpose()
}

fn commit_cursor(replay: &Replay, mut batch: Batch, durability: Durability) -> Result<()> {
    batch.put(tables::archive_cursor_key(), replay.cursor.encode_to_vec());
    Ok(replay.db.commit(batch, durability)?)
}
