//! What each replica does for itself, on a replayed state: building indexes and scrubbing files. The functions block on disk.

use std::{ops::ControlFlow, sync::Arc};

use bytes::Bytes;
use tidemark_state_machine::{
    index::backfill::IndexBackfill,
    scrub::{Scrubs, has_leftovers},
};
use tidemark_storage::{Batch, Db, Durability, KeyRange, metadata, tables};

use super::{Replay, Result};
use crate::{backup::restore::INDEX_ROWS, database::Databases};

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

    /// Replaces the current database of `databases`, which is this state, by a copy whose files have no removed data.
    pub(super) fn scrub(&mut self, databases: &Databases) -> Result<()> {
        let fresh = databases.create_fresh()?;
        let (mut load, mut put) = (Arc::clone(&fresh.db).bulk_load()?, Ok(()));
        self.db.snapshot()?.copy(&KeyRange::ALL, &mut |key, value| {
            put = load.put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
            if put.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        put.and_then(|()| load.finish())?;
        databases.switch(fresh)?;
        self.db = databases.current();
        databases.destroy_replaced()?;
        self.note_new_files()
    }

    pub(super) fn note_new_files(&self) -> Result<()> {
        let id = self.scrub_due()?.unwrap_or(Scrubs::read(&*self.db)?.finished);
        let mut batch = Batch::new();
        batch.put(tables::scrubbed_key(), metadata::encode_u64(id));
        Ok(self.db.commit(batch, Durability::Buffered)?)
    }
}
