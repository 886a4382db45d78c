//! What each replica does for itself, on a replayed state: building indexes and scrubbing files. The functions block on disk.

use std::{ops::ControlFlow, sync::Arc, time::Duration};

use bytes::Bytes;
use tidemark_state_machine::{
    counters,
    index::{backfill::IndexBackfill, orphans::Orphans},
    scrub::{Scrubs, has_leftovers},
};
use tidemark_storage::{Batch, Db, Durability, KeyRange, files::RewriteStep, metadata, tables};

use super::{Replay, Result};
use crate::{
    Operation,
    backup::restore::INDEX_ROWS,
    database::{Databases, Fresh},
    scrub::in_place::{REWRITES, rewritable},
};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Replay {
    /// Takes one step of building indexes, or of removing dropped ones. False: no work was left.
    pub(super) fn fill_indexes(&mut self) -> Result<bool> {
        if self.backfill.is_none() && std::mem::take(&mut self.indexes_changed) {
            self.backfill = Some(IndexBackfill::default());
        }
        let Some(backfill) = &mut self.backfill else { return Ok(false) };
        match backfill.step(&*self.db, INDEX_ROWS)? {
            Some(batch) if batch.is_empty() => {}
            Some(batch) => self.db.commit(batch, Durability::Buffered)?,
            None => self.backfill = None,
        }
        Ok(true)
    }

    /// The id of a requested scrub that these files lack, once a copy would satisfy it.
    pub(super) fn scrub_due(&self) -> Result<Option<u64>> {
        let view = self.db.snapshot()?;
        let scrubs = Scrubs::read(&*view)?;
        Ok((scrubs.wanted > scrubs.scrubbed && !has_leftovers(&*view)?).then_some(scrubs.wanted))
    }

    /// Before the state begins a cluster, which would not repeat a scrub that the old one has finished.
    pub(super) fn finish_scrub(&mut self, databases: &Databases, has_erased: bool) -> Result<()> {
        let scrubs = Scrubs::read(&*self.db)?;
        if has_erased || scrubs.finished > scrubs.scrubbed {
            while has_leftovers(&*self.db.snapshot()?)? && self.fill_indexes()? {}
            self.scrub(databases)?;
        }
        Ok(())
    }

    /// Replaces the current database of `databases`, which is this state, by one whose files have no removed data.
    pub(super) fn scrub(&mut self, databases: &Databases) -> Result<()> {
        self.remove_orphans()?;
        let fresh = match self.rewrite(databases)? {
            Some(fresh) => fresh,
            None => self.copy(databases)?,
        };
        databases.switch(fresh)?;
        self.db = databases.current();
        databases.destroy_replaced()?;
        self.note_new_files()
    }

    /// Removes the index entries that no index owns.
    fn remove_orphans(&mut self) -> Result<()> {
        loop {
            let orphans = Orphans::find(&*self.db.snapshot()?)?;
            if orphans.count() == 0 {
                return Ok(());
            }
            self.db.commit(orphans.list_as_dropped(&*self.db)?, Durability::Buffered)?;
            self.indexes_changed = true;
            while self.fill_indexes()? {}
        }
    }

    /// Nothing if the rows have to be copied.
    fn rewrite(&self, databases: &Databases) -> Result<Option<Fresh>> {
        let Some(files) = rewritable(&*self.db)? else { return Ok(None) };
        let (mut rewrite, operation) = (files.rewrite(), Operation::begin(REWRITES, 0));
        loop {
            match rewrite.step()? {
                RewriteStep::Done => return Ok(Some(databases.checkpoint_fresh(&*files)?)),
                RewriteStep::Rewrote { bytes, left_bytes } => {
                    operation.advance(bytes, left_bytes);
                }
                RewriteStep::WaitsForViews | RewriteStep::WaitsForEngine => std::thread::sleep(POLL_INTERVAL),
                _ => return Ok(None),
            }
        }
    }

    fn copy(&self, databases: &Databases) -> Result<Fresh> {
        let fresh = databases.create_fresh()?;
        fresh.db.expect_state(self.progress().feature_level, counters::total(&*self.db)?.bytes)?;
        let (mut load, mut put) = (Arc::clone(&fresh.db).bulk_load()?, Ok(()));
        self.db.snapshot()?.copy(&KeyRange::ALL, &mut |key, value| {
            put = load.put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
            if put.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        put.and_then(|()| load.finish())?;
        Ok(fresh)
    }

    pub(super) fn note_new_files(&self) -> Result<()> {
        let id = self.scrub_due()?.unwrap_or(Scrubs::read(&*self.db)?.finished);
        let mut batch = Batch::new();
        batch.put(tables::scrubbed_key(), metadata::encode_u64(id));
        Ok(self.db.commit(batch, Durability::Buffered)?)
    }
}
