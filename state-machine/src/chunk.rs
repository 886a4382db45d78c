//! A chunk of committed entries, applied together and written as one batch.

use bytes::Bytes;
use tidemark_storage::{Batch, BoundaryHash, EventId, Overlay, overlay::Base, tables};

use crate::{
    apply,
    command::{Command, ProposedBatch},
    fault::Fault,
    outcome::Outcome,
    schedule::{NextMoments, TimeEffects},
    state::{ApplyCache, State},
    write_contexts,
};

/// Applies chunks of the log, one after another.
///
/// It holds nothing but a cache of the applied state, which it recognises by the row `raft/applied`: after a
/// snapshot was installed, or a batch could not be committed, it reads the state again by itself.
#[derive(Debug, Default)]
pub struct StateMachine {
    cache: Option<ApplyCache>,
}

impl StateMachine {
    /// A state machine that remembers nothing.
    pub fn new() -> Self {
        Self::default()
    }

    /// Opens a chunk over `base`, the newest applied state. The batch of the chunk before must be committed.
    pub fn begin<'a>(&'a mut self, base: impl Into<Base<'a>>) -> Result<ChunkBuilder<'a>, Fault> {
        let state = State::open(Overlay::new(base), self.cache.take())?;
        Ok(ChunkBuilder { remembered: &mut self.cache, state, closed: false })
    }
}

/// A chunk that is being applied. Dropping it leaves the state as it was.
pub struct ChunkBuilder<'a> {
    remembered: &'a mut Option<ApplyCache>,
    state: State<'a>,
    closed: bool,
}

impl ChunkBuilder<'_> {
    /// Applies the next command of the log, which the leader of `term` proposed. It sees everything that the commands
    /// before it wrote.
    ///
    /// A rejection is part of the outcome. An error is a fault: the chunk must be dropped and the node stopped.
    ///
    /// # Panics
    ///
    /// After an outcome whose [`Outcome::ends_chunk`] is true.
    pub fn apply(&mut self, term: u64, command: &Command) -> Result<Outcome, Fault> {
        self.apply_with(term, |state| apply::apply(state, command))
    }

    /// As [`apply`](Self::apply), for the command that `batch` encodes.
    pub fn apply_proposed(&mut self, term: u64, batch: &ProposedBatch) -> Result<Outcome, Fault> {
        self.apply_with(term, |state| apply::apply_proposed(state, batch))
    }

    fn apply_with(
        &mut self,
        term: u64,
        apply: impl FnOnce(&mut State<'_>) -> Result<Outcome, Fault>,
    ) -> Result<Outcome, Fault> {
        assert!(!self.closed, "a digest covers the state at its own entry, so its chunk ends there");
        self.state.term = term;
        let outcome = apply(&mut self.state)?;
        write_contexts::count_gone(&mut self.state)?;
        self.closed = outcome.ends_chunk();
        Ok(outcome)
    }

    /// Stores the membership of a membership entry.
    pub fn set_membership(&mut self, membership: Bytes) {
        self.state.overlay.put(tables::raft_membership_key(), membership);
    }

    /// The replicated clock after the commands so far, milliseconds since 1970.
    pub fn clock_ms(&self) -> u64 {
        self.state.cache.clock.0
    }

    /// The last assigned event id after the commands so far.
    pub fn last_event_id(&self) -> EventId {
        self.state.cache.last_id
    }

    /// Closes the chunk. `applied` is the encoded log id of its last entry.
    ///
    /// An error is a fault, as of [`apply`](Self::apply).
    pub fn finish(self, applied: Bytes) -> Result<Chunk, Fault> {
        let Self { remembered, mut state, .. } = self;
        let (passed, next) = state.pass_time()?;
        state.store_clock_and_last_id();
        state.store_counters();
        state.overlay.put(tables::raft_applied_key(), applied.clone());
        state.cache.applied = Some(applied);
        let State { overlay, mut cache, appended, touched, all_touched, archive_changed, .. } = state;
        let indexes_changed = std::mem::take(&mut cache.indexes_changed);
        if indexes_changed {
            cache.recent_values.note_new_fields(cache.last_id);
        }
        let leases_changed = std::mem::take(&mut cache.leases_changed);
        let catalog_changed = std::mem::take(&mut cache.catalog_changed);
        let (clock_ms, last_event_id, feature_level) = (cache.clock.0, cache.last_id, cache.feature_level);
        let values = cache.recent_values.take_added();
        *remembered = Some(cache);
        Ok(Chunk {
            batch: overlay.into_batch(),
            clock_ms,
            last_event_id,
            feature_level,
            indexes_changed,
            leases_changed,
            catalog_changed,
            archive_changed,
            touched: touched.union(&appended).copied().collect(),
            changed: touched.into_iter().collect(),
            values,
            all_touched,
            passed,
            next,
        })
    }
}

/// The result of applying a chunk of entries.
#[derive(Debug)]
pub struct Chunk {
    /// Everything that the entries wrote, with the applied log id; to be committed as it is.
    pub batch: Batch,
    /// The replicated clock once `batch` is committed, milliseconds since 1970.
    pub clock_ms: u64,
    /// The last assigned event id once `batch` is committed.
    pub last_event_id: EventId,
    /// The newest feature level that every member supports.
    pub feature_level: u32,
    /// Whether indexes were added or dropped: [`crate::index::backfill::IndexBackfill`] has work.
    pub indexes_changed: bool,
    /// Whether a lease was granted, renewed or ended.
    pub leases_changed: bool,
    /// Whether a boundary was created or changed its state.
    pub catalog_changed: bool,
    /// Whether the row of the archive was written.
    pub archive_changed: bool,
    /// Boundaries that events were written to, or that changed themselves: their readers must be woken.
    pub touched: Vec<BoundaryHash>,
    /// Those of them that have more than new events: their row, their indexes or their groups changed, or many events came due. Sorted.
    pub changed: Vec<BoundaryHash>,
    /// The hashes of the types of new and due events, and of their values in indexed fields; nothing if they are too many.
    pub values: Option<Vec<u64>>,
    /// Whether the readers of all boundaries must be woken.
    pub all_touched: bool,
    /// What time alone did since the chunk began.
    pub passed: TimeEffects,
    /// What it will do next.
    pub next: NextMoments,
}
