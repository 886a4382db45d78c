//! Applies records to a database that began as a base. The functions block on disk, also the asynchronous ones.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use tidemark_proto::record::{ArchiveBase, ArchiveCursor};
use tidemark_state_machine::{StateDigest, StateMachine, index::backfill::IndexBackfill, seeded};
use tidemark_storage::{Db, Durability};

use super::{
    Archive, Damage, GROUP, Result, Tip, base,
    record::{self, Record},
};
use crate::{
    Operation, Operations, Progress,
    machine::{CHUNK_ENTRIES, chunk::Source, read_progress},
    types::Entry,
};

/// Where a replay ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stop {
    /// At the end.
    #[default]
    Latest,
    /// Before the first entry that moves the clock past this time.
    Until(u64),
    /// Before the entry that assigns this event id.
    Before(u64),
    /// After the entry with this index.
    Index(u64),
}

impl Stop {
    pub(super) fn is_passed_at(self, index: u64, clock_ms: u64, last_event_id: u64) -> bool {
        match self {
            Self::Latest => false,
            Self::Until(ms) => clock_ms > ms,
            Self::Before(id) => last_event_id >= id,
            Self::Index(last) => index > last,
        }
    }
}

/// A state of the archived cluster, byte for byte.
pub struct Replay {
    pub(super) db: Arc<dyn Db>,
    pub(super) cursor: ArchiveCursor,
    pub(super) indexes_changed: bool,
    pub(super) backfill: Option<IndexBackfill>,
    machine: StateMachine,
    progress: Progress,
    level_max: u32,
}

impl Replay {
    pub(super) fn resume(db: Arc<dyn Db>, cursor: ArchiveCursor, level_max: u32) -> Result<Self> {
        let progress = read_progress(&*db.snapshot()?)?;
        Ok(Self {
            db,
            cursor,
            indexes_changed: true,
            backfill: None,
            machine: StateMachine::new(),
            progress,
            level_max,
        })
    }

    /// Fills the empty `db`.
    pub(super) async fn load(
        archive: &Archive,
        tip: &Tip,
        base: &ArchiveBase,
        db: Arc<dyn Db>,
        level_max: u32,
    ) -> Result<Self> {
        if base.feature_level > level_max {
            return Err(Damage::Level(base.feature_level).of(base::first_name(base)));
        }
        let mut rows = archive.open_base(base).await?;
        let header = rows.header().clone();
        db.expect_state(header.feature_level, header.event_bytes)?;
        let mut load = Arc::clone(&db).bulk_load()?;
        while let Some(rows) = rows.next().await? {
            rows.into_iter().try_for_each(|(key, value)| load.put(key, value))?;
        }
        load.finish()?;
        let timeline = tip.manifest.timelines.iter().find(|timeline| timeline.id == base.timeline);
        let cursor = ArchiveCursor {
            timeline: base.timeline,
            token: timeline.map_or(0, |timeline| timeline.token),
            record: base.record,
            record_hash: base.record_hash.clone(),
            cluster_id: header.cluster_id,
            promoted: Bytes::new(),
        };
        let replay = Self::resume(db, cursor, level_max)?;
        replay.note_new_files()?;
        Ok(replay)
    }

    /// The state.
    pub fn database(&self) -> &dyn Db {
        &*self.db
    }

    /// How far it is.
    pub fn progress(&self) -> Progress {
        self.progress
    }

    /// The timeline that it is on.
    pub fn timeline(&self) -> u64 {
        self.cursor.timeline
    }

    /// The digest that every replica had at this entry.
    pub fn digest(&self) -> Result<StateDigest> {
        Ok(Operations::default().digest(&*self.db.snapshot()?)?)
    }

    /// Applies records up to `last`, and returns whether it has reached `stop`.
    pub(super) async fn run(
        &mut self,
        archive: &Archive,
        last: u64,
        stop: Stop,
        report: &(dyn Fn(Progress) + Sync),
    ) -> Result<bool> {
        let mut records = archive.records(self.cursor.record + 1..=last);
        // Only the end is known in advance, so an earlier restore point comes sooner than announced.
        let operation = Operation::begin("replays the log", last.saturating_sub(self.cursor.record));
        while stop != Stop::Index(self.progress.index()) {
            let Some(record) = records.next().await else { return Ok(false) };
            if !(seeded!(SkipsRecord) && record.is_err()) && self.apply(&record?, stop)? {
                break;
            }
            operation.add(1);
            report(self.progress);
        }
        Ok(true)
    }

    /// Applies the next record, and returns whether it has reached `stop`. A record that does not fit changes nothing.
    pub(super) fn apply(&mut self, record: &Record, stop: Stop) -> Result<bool> {
        if record.content.feature_level > self.level_max {
            return Err(Damage::Level(record.content.feature_level).of(record::name(record.number)));
        }
        let mut entries = record.entries()?;
        // A standby may have crashed in the middle of the record.
        entries.retain(|entry| entry.log_id.index > self.progress.index());
        if !seeded!(SkipsRecord) {
            record.check_follows(&self.cursor.record_hash)?;
            if self.progress.index() + entries.len() as u64 != record.content.index {
                return Err(Damage::Chain.of(record::name(record.number)));
            }
        }
        let is_stopped = self.apply_entries(&entries, stop)?;
        if !is_stopped {
            (self.cursor.record, self.cursor.record_hash) = (record.number, record.seal.hash.clone());
        }
        self.progress = read_progress(&*self.db.snapshot()?)?;
        Ok(is_stopped)
    }

    /// Only apply knows what an entry does to the clock and the ids. So a chunk that passes `stop` is dropped, and applied again
    /// without its end.
    fn apply_entries(&mut self, mut entries: &[Entry], stop: Stop) -> Result<bool> {
        let (source, mut is_stopped) = (Source { group_id: GROUP, proposals: None }, false);
        while !entries.is_empty() {
            let (mut applied, mut wanted) = (0, 0);
            let next = entries.iter().take(CHUNK_ENTRIES).cloned();
            let (chunk, _) = source.apply(self.machine.begin(&*self.db)?, next, |chunk, _| {
                let index = entries[applied].log_id.index;
                wanted +=
                    usize::from(!stop.is_passed_at(index, chunk.clock_ms(), chunk.last_event_id().get()));
                applied += 1;
            })?;
            if wanted < applied {
                (entries, is_stopped) = (&entries[..wanted], true);
            } else {
                self.indexes_changed |= chunk.indexes_changed;
                self.db.commit(chunk.batch, Durability::Buffered)?;
                entries = &entries[applied..];
            }
        }
        Ok(is_stopped)
    }
}
