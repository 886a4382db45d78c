//! Chooses up to where the log may be purged, by bytes rather than by entries.

use super::LogHandle;

/// Appends wait while the writer removes segments, so one purge removes only about this much.
const STEP_BYTES: u64 = 32 << 20;

impl LogHandle {
    /// The purges that should precede one up to `upto`.
    pub(crate) fn purge_steps(&self, upto: u64) -> Vec<u64> {
        self.shared().state.lock().index.steps_before(upto, STEP_BYTES)
    }

    /// The purge that removes all segments before `sequence`; none if there are none. Only a purge removes a segment, even one
    /// without entries.
    pub(crate) fn purge_before(&self, sequence: u64) -> Option<u64> {
        let state = self.shared().state.lock();
        let older = state.index.segments().filter(|segment| segment.sequence < sequence);
        older.map(|segment| segment.last_entry().unwrap_or(state.first())).max()
    }

    /// The size of the entries after `index` on disk.
    pub(crate) fn bytes_after(&self, index: u64) -> u64 {
        self.shared().state.lock().index.bytes_after(index)
    }

    /// Index of the last entry that may go so that entries of at least `keep_bytes` remain after it; none when
    /// nothing can go. What purges do with it is another question: they never pass the purge limit.
    pub fn purge_candidate(&self, keep_bytes: u64) -> Option<u64> {
        let state = self.shared().state.lock();
        let limit = state.purge_limit?;
        state.index.last_to_cut(keep_bytes).map(|index| index.min(limit))
    }
}
