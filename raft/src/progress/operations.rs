//! The progress of work that takes longer as the store grows. Status shows it, and it is logged from time to time.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_proto::{text::operations::progress, v1};
use tidemark_state_machine::{
    Fault, StateDigest, counters, digest::digest_with, index::backfill::indexed_percent,
};
use tidemark_storage::{Db, Snapshot};
use tokio::time::Instant;

/// The speed of a shorter time says little.
const ESTIMATES_AFTER: Duration = Duration::from_secs(1);

/// The least pause between two log lines. It grows to a tenth of the time so far.
const LOG_PAUSE: Duration = Duration::from_secs(5);

/// [`Operation::count`] takes the lock and the time once for this many calls.
const COUNTED_TOGETHER: u64 = 4_096;

/// Finding out how far the indexes are reads rows of all boundaries.
const INDEX_STEPS_TOGETHER: u64 = 32;

/// The running operations of one replica.
#[derive(Clone, Debug, Default)]
pub struct Operations(Arc<Mutex<Vec<Weak<Mutex<State>>>>>);

/// It ends when it is dropped.
#[derive(Debug)]
pub struct Operation {
    state: Arc<Mutex<State>>,
    calls: u64,
}

#[derive(Debug)]
struct State {
    what: &'static str,
    began: Instant,
    logs_at: Instant,
    done: u64,
    /// The part of `done` that took no time.
    skipped: u64,
    total: u64,
}

impl Operations {
    /// `what` continues "node 2 …". `total` may have any unit.
    pub fn begin(&self, what: &'static str, total: u64) -> Operation {
        let operation = Operation::begin(what, total);
        let mut all = self.0.lock();
        all.retain(|known| known.strong_count() > 0);
        all.push(Arc::downgrade(&operation.state));
        operation
    }

    /// The oldest first.
    pub fn running(&self) -> Vec<v1::Operation> {
        self.0.lock().iter().filter_map(Weak::upgrade).map(|state| state.lock().to_message()).collect()
    }

    /// Digests a view. Blocks on disk.
    pub(crate) fn digest(&self, view: &dyn Snapshot) -> Result<StateDigest, Fault> {
        let mut operation = self.begin("computes a digest", counters::total(view)?.events);
        digest_with(view, || operation.count())
    }

    /// Notes a step of building the indexes of `db`, and begins the operation at the first one. Blocks on disk.
    pub(crate) fn note_index_step(
        &self,
        operation: &mut Option<Operation>,
        db: &dyn Db,
    ) -> Result<(), Fault> {
        let operation = operation.get_or_insert_with(|| self.begin("builds its indexes", 100));
        if operation.calls.is_multiple_of(INDEX_STEPS_TOGETHER) {
            let percent = indexed_percent(db)?.into();
            if operation.calls == 0 { operation.skip(percent) } else { operation.set(percent) }
        }
        operation.calls += 1;
        Ok(())
    }
}

impl Operation {
    /// An operation that is only logged, for work outside a node.
    pub(crate) fn begin(what: &'static str, total: u64) -> Self {
        let began = Instant::now();
        let state = State { what, began, logs_at: began + LOG_PAUSE, done: 0, skipped: 0, total };
        Self { state: Arc::new(Mutex::new(state)), calls: 0 }
    }

    /// Adds one unit. It is cheap enough for each row.
    pub fn count(&mut self) {
        self.calls += 1;
        if self.calls.is_multiple_of(COUNTED_TOGETHER) {
            self.add(COUNTED_TOGETHER);
        }
    }

    pub(crate) fn add(&self, units: u64) {
        self.change(|state| state.done += units);
    }

    pub(crate) fn set(&self, done: u64) {
        self.change(|state| state.done = done);
    }

    /// Adds units that an earlier attempt has done.
    pub(crate) fn skip(&self, units: u64) {
        self.change(|state| (state.done, state.skipped) = (state.done + units, state.skipped + units));
    }

    /// Adds units, and corrects the total by those that are `left` afterwards.
    pub(crate) fn advance(&self, units: u64, left: u64) {
        self.change(|state| (state.done, state.total) = (state.done + units, state.done + units + left));
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let (mut state, now) = (self.state.lock(), Instant::now());
        change(&mut state);
        if now >= state.logs_at {
            state.logs_at = now + LOG_PAUSE.max((now - state.began) / 10);
            tracing::info!("this node {}", progress(&state.to_message()));
        }
    }
}

impl State {
    fn to_message(&self) -> v1::Operation {
        let (took, worked) = (self.began.elapsed(), self.done.saturating_sub(self.skipped));
        let left = self.total.saturating_sub(self.done);
        v1::Operation {
            what: self.what.to_owned(),
            percent: (self.done.saturating_mul(100) / self.total.max(1)).min(99) as u32,
            left_ms: (took >= ESTIMATES_AFTER && worked > 0 && left > 0).then(|| {
                (took.as_millis() * u128::from(left) / u128::from(worked)).try_into().unwrap_or(u64::MAX)
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_time_left_follows_from_the_work_of_this_attempt() {
        let operations = Operations::default();
        let shown = || Vec::from_iter(operations.running().iter().map(progress));
        let operation = operations.begin("receives a snapshot", 1_000);
        operation.skip(400);
        assert_eq!(shown(), ["receives a snapshot (40%)"]);
        tokio::time::sleep(Duration::from_secs(60)).await;
        operation.add(100);
        assert_eq!(shown(), ["receives a snapshot (50%, about 5m 0s left)"]);
        operation.add(600);
        assert_eq!(shown(), ["receives a snapshot (99%)"]);
        drop(operation);
        assert!(shown().is_empty());
    }
}
