//! The batches that this member has proposed and still waits for.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use tidemark_state_machine::command::ProposedBatch;
use tokio::time::Instant;

/// When a batch was ready to be applied by the member that proposed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commit {
    /// It was committed, and durable in this member's log.
    pub at: Instant,
    /// How long the latest write and sync of that log had taken.
    pub sync: Duration,
}

/// Its proposer owns each batch, so one that is applied, truncated or given up is released.
#[derive(Default)]
pub(crate) struct Proposals(Mutex<Vec<(Weak<ProposedBatch>, Option<Commit>)>>);

impl Proposals {
    pub(crate) fn add(&self, batch: &Arc<ProposedBatch>) {
        let mut batches = self.0.lock();
        batches.retain(|(batch, _)| batch.strong_count() > 0);
        batches.push((Arc::downgrade(batch), None));
    }

    /// The batch that shares its immutable buffer with `command`. An entry that was read back from disk has none.
    pub(super) fn find(&self, command: &Bytes) -> Option<Arc<ProposedBatch>> {
        self.with(command, |batch, _| batch)
    }

    pub(super) fn note_commit(&self, command: &Bytes, now: impl FnOnce() -> Commit) {
        self.with(command, |_, commit| *commit = Some(now()));
    }

    pub(crate) fn commit(&self, batch: &ProposedBatch) -> Option<Commit> {
        self.with(batch.encoded(), |_, commit| *commit)?
    }

    fn with<T>(
        &self,
        command: &Bytes,
        work: impl FnOnce(Arc<ProposedBatch>, &mut Option<Commit>) -> T,
    ) -> Option<T> {
        let mut batches = self.0.lock();
        let mut living = batches.iter_mut().filter_map(|(batch, commit)| Some((batch.upgrade()?, commit)));
        let (batch, commit) =
            living.find(|(batch, _)| batch.encoded().as_ptr_range() == command.as_ptr_range())?;
        Some(work(batch, commit))
    }
}

#[cfg(test)]
mod tests {
    use tidemark_storage::EventId;

    use super::*;

    #[test]
    fn a_batch_is_found_by_its_own_buffer_while_its_proposer_waits() {
        let proposals = Proposals::default();
        let [first, second] =
            [1, 2].map(|time_ms| Arc::new(ProposedBatch::new(time_ms, EventId::ZERO, Vec::new(), 0)));
        proposals.add(&first);
        proposals.add(&second);
        let command = second.encoded().clone();
        assert!(Arc::ptr_eq(&proposals.find(&command).unwrap(), &second));
        assert!(proposals.find(&command.slice(..1)).is_none());
        drop(second);
        assert!(proposals.find(&command).is_none());
    }
}
