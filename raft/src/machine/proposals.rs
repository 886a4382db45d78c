//! The batches that this member has proposed and still waits for.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use tidemark_state_machine::command::ProposedBatch;

/// Its proposer owns each batch, so one that is applied, truncated or given up is released.
#[derive(Default)]
pub(crate) struct Proposals(Mutex<Vec<Weak<ProposedBatch>>>);

impl Proposals {
    pub(crate) fn add(&self, batch: &Arc<ProposedBatch>) {
        let mut batches = self.0.lock();
        batches.retain(|batch| batch.strong_count() > 0);
        batches.push(Arc::downgrade(batch));
    }

    /// The batch that shares its immutable buffer with `command`. An entry that was read back from disk has none.
    pub(super) fn find(&self, command: &Bytes) -> Option<Arc<ProposedBatch>> {
        let batches = self.0.lock();
        batches
            .iter()
            .filter_map(Weak::upgrade)
            .find(|batch| batch.encoded().as_ptr_range() == command.as_ptr_range())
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
