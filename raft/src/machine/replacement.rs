//! Replaces the database of a replica, and builds the copy that a scrub replaces it with. All functions block.

use std::{ops::ControlFlow, sync::Arc, time::Duration};

use bytes::Bytes;
use tidemark_state_machine::{Fault, StateMachine, seeded};
use tidemark_storage::{
    KeyRange,
    contract::{BulkLoad, Db, Durability, Snapshot},
    tables,
};

use super::{Replica, encode_log_id};
use crate::{database::Fresh, error::StartError, types::Entry};

/// Most readers of a replaced database end within this time, and then none of them has to close it.
const READERS_PAUSE: Duration = Duration::from_secs(1);

impl Replica {
    /// Runs `write` as the only writer of the database.
    pub(crate) fn between_chunks<T>(&self, write: impl FnOnce(&dyn Db) -> T) -> T {
        let _machine = self.machine.lock();
        write(&*self.databases.current())
    }

    /// Makes `fresh` the current database, and removes the old one once its readers have ended. The caller holds apply up.
    pub(super) fn switch(&self, fresh: Fresh) -> Result<(), StartError> {
        let mut old = Some(self.databases.switch(fresh)?);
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
}

/// Keeps the log for a copy, and pauses index builds, until it is dropped.
struct Copying(Arc<Replica>);

impl Drop for Copying {
    fn drop(&mut self) {
        *self.0.copied_index.lock() = None;
        self.0.index_work.notify_one();
    }
}

/// The rows that are still to be copied.
struct Source {
    view: Arc<dyn Snapshot>,
    rest: KeyRange,
    load: Box<dyn BulkLoad>,
}

/// A copy of the database that catches up with it. No snapshot can be installed meanwhile, because that needs the same directory.
pub(crate) struct Replacement {
    source: Option<Source>,
    fresh: Fresh,
    machine: StateMachine,
    copying: Copying,
    /// The last entry that it has.
    pub(crate) index: u64,
}

impl Replacement {
    /// Returns the view that it is a copy of, too.
    pub(crate) fn begin(replica: Arc<Replica>) -> Result<(Self, Arc<dyn Snapshot>), Fault> {
        let fresh = replica.databases.create_fresh()?;
        let load = Arc::clone(&fresh.db).bulk_load()?;
        let _between_chunks = replica.machine.lock();
        let (view, index) = (replica.databases.current().snapshot()?, replica.progress.borrow().index());
        *replica.copied_index.lock() = Some(index);
        let source = Some(Source { view: Arc::clone(&view), rest: KeyRange::ALL, load });
        Ok((
            Self {
                source,
                fresh,
                machine: StateMachine::new(),
                copying: Copying(Arc::clone(&replica)),
                index,
            },
            view,
        ))
    }

    /// Copies about `bytes_max` of rows, local ones included. Returns their bytes; 0 once all are copied.
    pub(crate) fn copy_rows(&mut self, bytes_max: usize) -> Result<usize, Fault> {
        let Some(mut source) = self.source.take() else { return Ok(0) };
        let (mut rows, mut bytes) = (Vec::new(), 0);
        source.view.copy(&source.rest, &mut |key, value| {
            bytes += key.len() + value.len();
            rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            if bytes < bytes_max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        if let Some((last, _)) = rows.last() {
            source.rest.lower = Some(tables::just_after(last));
            rows.into_iter().try_for_each(|(key, value)| source.load.put(key, value))?;
            self.source = Some(source);
        } else {
            source.load.finish()?;
        }
        Ok(bytes)
    }

    /// Applies the next entries of the log, which the replica has applied already. Nobody is answered or woken.
    pub(crate) fn replay(&mut self, entries: Vec<Entry>) -> Result<(), Fault> {
        let (replica, db): (_, &dyn Db) = (&self.copying.0, &*self.fresh.db);
        let mut entries = entries.into_iter().peekable();
        while let Some(mut last) = entries.peek().map(|entry| entry.log_id) {
            let mut chunk = self.machine.begin(db)?;
            for entry in entries.by_ref() {
                assert_eq!(entry.log_id.index, self.index + 1, "a copy takes every entry once");
                (last, self.index) = (entry.log_id, entry.log_id.index);
                if !seeded!(ScrubSkipsReplay)
                    && replica.apply_entry(&mut chunk, entry)?.is_some_and(|outcome| outcome.ends_chunk())
                {
                    break;
                }
            }
            db.commit(chunk.finish(encode_log_id(&last))?.batch, Durability::Buffered)?;
        }
        *replica.copied_index.lock() = Some(self.index);
        Ok(())
    }

    pub(crate) fn flush(&mut self) -> Result<(), Fault> {
        Ok(self.fresh.db.flush()?)
    }

    /// Takes the place of the database, unless that has applied more; whether it did. The copy must be flushed.
    pub(crate) fn switch(self) -> Result<bool, StartError> {
        let replica = &self.copying.0;
        let mut machine = replica.machine.lock();
        if replica.progress.borrow().index() != self.index || replica.fault().is_some() {
            return Ok(false);
        }
        replica.switch(self.fresh)?;
        // Consensus takes the state at a start for a snapshot, flushed or not, and never repeats a purge that the log has shortened.
        replica.log.set_purge_limit(self.index);
        *machine = self.machine;
        Ok(true)
    }
}
