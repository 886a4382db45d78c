//! Replaces the database of a replica, and builds the copy that a scrub replaces it with. All functions block.

use std::{collections::BTreeMap, ops::ControlFlow, sync::Arc, time::Duration};

use bytes::Bytes;
use tidemark_state_machine::{Fault, counters, seeded};
use tidemark_storage::{
    KeyRange,
    contract::{Batch, Db, Durability, Write},
    files::Files,
    tables,
};

use super::Replica;
use crate::{database::Fresh, error::StartError, scrub::ScrubError};

/// A copy that lacks more bytes of writes than this is given up.
const BACKLOG_BYTES_MAX: usize = 512 << 20;

/// Most readers of a replaced database end within this time, and then none of them has to close it.
const READERS_PAUSE: Duration = Duration::from_secs(1);

impl Replica {
    /// Runs `write` as the only writer of the database.
    pub(crate) fn between_chunks<T>(&self, write: impl FnOnce(&dyn Db) -> T) -> T {
        let _machine = self.machine.lock();
        write(&*self.databases.current())
    }

    /// Commits to the current database, and passes the writes on to a scrub's copy. The caller is the only writer.
    pub(super) fn commit(&self, db: &dyn Db, batch: Batch) -> Result<(), Fault> {
        let copied = self.copy_backlog.lock().is_some().then(|| batch.clone());
        db.commit(batch, Durability::Buffered)?;
        if let Some(batch) = copied {
            let mut slot = self.copy_backlog.lock();
            slot.take_if(|backlog| backlog.bytes > BACKLOG_BYTES_MAX);
            if let Some(backlog) = &mut *slot {
                backlog.bytes += batch.bytes();
                backlog.batches.push(batch);
            }
        }
        Ok(())
    }

    /// Makes `fresh` the current database, and removes the old one once its readers have ended. It must have the entries up to
    /// `index` on stable storage, and the caller holds apply up.
    pub(super) fn switch(&self, fresh: Fresh, index: u64) -> Result<(), StartError> {
        let mut old = Some(self.databases.switch(fresh)?);
        // Consensus may demand this purge next, and never repeats one that the log has shortened.
        self.log.set_purge_limit(index);
        let (environment, databases) = (self.environment.clone(), Arc::downgrade(&self.databases));
        self.environment.executor.spawn(Box::pin(async move {
            loop {
                tokio::time::sleep(READERS_PAUSE).await;
                let (old, Some(databases)) = (old.take(), databases.upgrade()) else { return };
                let destroy = move || {
                    drop(old);
                    databases.destroy_replaced()
                };
                match environment.blocking(destroy).await {
                    Ok(true) => return,
                    Ok(false) => {}
                    Err(error) => return tracing::warn!(%error, "could not remove a replaced database; it may be deleted by hand"),
                }
            }
        }));
        Ok(())
    }

    /// Switches to a checkpoint of these `files`, unless the database with this `number`, which has them, was replaced meanwhile.
    /// That checkpoint would take the member back to an earlier state.
    pub(crate) fn switch_to_checkpoint(&self, files: &dyn Files, number: u64) -> Result<(), ScrubError> {
        // It leaves little for the flush of the checkpoint, for which apply waits.
        self.flush()?;
        self.between_chunks(|_| {
            if self.databases.number() != number {
                return Err(ScrubError::Interrupted);
            }
            self.switch_after_scrub(self.databases.checkpoint_fresh(files).map_err(Fault::from)?)
        })
    }

    fn switch_after_scrub(&self, fresh: Fresh) -> Result<(), ScrubError> {
        if self.fault().is_some() {
            return Err(ScrubError::Interrupted);
        }
        let index = self.progress.borrow().index();
        Ok(self.switch(fresh, index)?)
    }
}

/// What was committed to the database since the last step of its copy.
#[derive(Default)]
pub(super) struct CopyBacklog {
    batches: Vec<Batch>,
    bytes: usize,
}

/// Collects the backlog until it is dropped.
struct Copying(Arc<Replica>);

impl Drop for Copying {
    fn drop(&mut self) {
        *self.0.copy_backlog.lock() = None;
    }
}

/// A copy of the database in the making. No snapshot can be installed meanwhile, because that needs the same directory.
///
/// **Invariant**: below `rest`, the copy with its backlog equals the database. A write is in the database before it is in the
/// backlog, so one that a step skips is in every later view.
pub(crate) struct Replacement {
    /// The rows that are still to be copied.
    rest: Option<KeyRange>,
    fresh: Fresh,
    copying: Copying,
}

/// The bytes that one step has handled.
#[derive(Clone, Copy, Default)]
pub(crate) struct Step {
    pub(crate) copied_bytes: usize,
    pub(crate) copied_events: u64,
    pub(crate) backlog_bytes: usize,
}

impl Replacement {
    pub(crate) fn begin(replica: Arc<Replica>) -> Result<Self, Fault> {
        let fresh = replica.databases.create_fresh()?;
        let feature_level = replica.progress.borrow().feature_level;
        fresh.db.expect_state(feature_level, counters::total(&*replica.databases.current())?.bytes)?;
        replica.between_chunks(|_| *replica.copy_backlog.lock() = Some(CopyBacklog::default()));
        Ok(Self { rest: Some(KeyRange::ALL), fresh, copying: Copying(replica) })
    }

    pub(crate) fn has_all_rows(&self) -> bool {
        self.rest.is_none()
    }

    /// Takes the backlog over, and copies the next rows, local ones included: about `bytes` more than were written among the rest.
    pub(crate) fn step(&mut self, mut bytes: usize) -> Result<Step, ScrubError> {
        let replica = &self.copying.0;
        let backlog =
            replica.copy_backlog.lock().as_mut().map(std::mem::take).ok_or(ScrubError::Overtaken)?;
        let mut latest = BTreeMap::new();
        for write in backlog.batches.iter().flat_map(Batch::writes) {
            let (key, value) = match write {
                Write::Put { key, value } => (key, Some(value)),
                Write::Delete { key } => (key, None),
            };
            if self.rest.as_ref().is_some_and(|rest| rest.contains(key)) {
                bytes += value.map_or(0, |value| key.len() + value.len());
            } else if !(seeded!(ScrubSkipsReplay) && key.first() == Some(&tables::IDEMPOTENCY)) {
                latest.insert(key, value);
            }
        }
        let (mut batch, mut copied_bytes, mut copied_events) = (Batch::new(), 0, 0);
        for (key, value) in latest {
            match value {
                Some(value) => batch.put(key.clone(), value.clone()),
                None => batch.delete(key.clone()),
            }
        }
        if let Some(rest) = self.rest.take() {
            // A view for each step: a long one would keep SQLite from emptying its WAL.
            let view = replica.databases.current().snapshot().map_err(Fault::from)?;
            let copied = view.copy(&rest, &mut |key, value| {
                batch.put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
                copied_bytes += key.len() + value.len();
                copied_events += u64::from(tables::is_event_key(key));
                if copied_bytes < bytes {
                    return ControlFlow::Continue(());
                }
                self.rest = Some(KeyRange { lower: Some(tables::just_after(key)), upper: None });
                ControlFlow::Break(())
            });
            copied.map_err(Fault::from)?;
        }
        self.fresh.db.commit(batch, Durability::Buffered).map_err(Fault::from)?;
        Ok(Step { copied_bytes, copied_events, backlog_bytes: backlog.bytes })
    }

    /// Takes the backlog over, and puts the copy on stable storage.
    pub(crate) fn flush(&mut self) -> Result<Step, ScrubError> {
        let step = self.step(0)?;
        self.fresh.db.flush().map_err(Fault::from)?;
        Ok(step)
    }

    /// Takes the place of the database. Apply waits meanwhile.
    pub(crate) fn switch(mut self) -> Result<(), ScrubError> {
        assert!(self.has_all_rows(), "only a whole copy replaces the database");
        let replica = Arc::clone(&self.copying.0);
        replica.between_chunks(|_| {
            self.flush()?;
            replica.switch_after_scrub(self.fresh)
        })
    }
}
