//! Records the state and progress of this node's relays, for listings and metrics.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use tidemark_proto::v1;
use tidemark_state_machine::seeded;
use tidemark_storage::Position;

use crate::config::RelayMode;

/// All relays of a node, by boundary.
#[derive(Default)]
pub struct RelayStates {
    all: Mutex<BTreeMap<String, State>>,
    /// Why NATS cannot be reached; nothing if it can, or need not.
    problem: Mutex<Option<String>>,
    published: AtomicU64,
    errors: AtomicU64,
    publishes_events: bool,
}

/// One relay.
#[derive(Clone, Debug)]
pub(crate) struct State {
    pub(crate) epoch: u64,
    pub(crate) mode: RelayMode,
    pub(crate) state: v1::RelayState,
    /// Everything up to here was published.
    pub(crate) position: Option<Position>,
    /// Messages that were acknowledged since the node has the relay.
    pub(crate) published: u64,
    pub(crate) last_error: String,
}

impl RelayStates {
    /// For a node whose relays run in this mode, if it has any.
    pub(crate) fn new(mode: Option<RelayMode>) -> Self {
        Self { publishes_events: mode == Some(RelayMode::Event), ..Self::default() }
    }

    /// Whether relays need every event, also before their first checkpoint.
    pub(crate) fn publishes_events(&self) -> bool {
        self.publishes_events
    }

    /// All, ascending by boundary.
    pub(crate) fn all(&self) -> Vec<(String, State)> {
        self.all.lock().iter().map(|(boundary, state)| (boundary.clone(), state.clone())).collect()
    }

    /// Why NATS cannot be reached from this node, although relays are configured.
    pub(crate) fn problem(&self) -> Option<String> {
        self.problem.lock().clone()
    }

    /// Messages that NATS has taken since the node started.
    pub(crate) fn published(&self) -> u64 {
        self.published.load(Ordering::Relaxed)
    }

    /// Failures since the node started.
    pub(crate) fn errors(&self) -> u64 {
        self.errors.load(Ordering::Relaxed)
    }

    pub(crate) fn cannot_reach_nats(&self, problem: Option<String>) {
        *self.problem.lock() = problem;
    }

    /// Shows a relay until the guard is dropped.
    pub(crate) fn show(self: &Arc<Self>, boundary: &str, epoch: u64, mode: RelayMode) -> RelayStatusGuard {
        let state = State {
            epoch,
            mode,
            state: v1::RelayState::Connecting,
            position: None,
            published: 0,
            last_error: String::new(),
        };
        self.all.lock().insert(boundary.to_owned(), state);
        RelayStatusGuard { states: Arc::clone(self), boundary: boundary.to_owned(), epoch }
    }
}

impl State {
    fn forget_error(&mut self) {
        if !seeded!(RelayKeepsError) {
            self.last_error.clear();
        }
    }
}

/// A relay that is shown.
pub(crate) struct RelayStatusGuard {
    states: Arc<RelayStates>,
    boundary: String,
    epoch: u64,
}

impl RelayStatusGuard {
    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut all = self.states.all.lock();
        if let Some(state) = all.get_mut(&self.boundary).filter(|state| state.epoch == self.epoch) {
            change(state);
        }
    }

    pub(crate) fn is(&self, state: v1::RelayState) {
        self.change(|shown| shown.state = state);
    }

    pub(crate) fn failed(&self, state: v1::RelayState, error: impl Into<String>) {
        let error = error.into();
        self.states.errors.fetch_add(1, Ordering::Relaxed);
        self.change(|shown| (shown.state, shown.last_error) = (state, error));
    }

    /// Nothing is left to publish, so whatever was in the way is solved.
    pub(crate) fn recovered(&self) {
        self.change(State::forget_error);
    }

    /// The stream has everything up to `position`.
    pub(crate) fn reached(&self, position: Position) {
        self.change(|shown| shown.position = Some(position));
    }

    pub(crate) fn published(&self, position: Option<Position>) {
        self.states.published.fetch_add(1, Ordering::Relaxed);
        self.change(|shown| {
            shown.state = v1::RelayState::Running;
            shown.position = position.or(shown.position);
            shown.published += 1;
            shown.forget_error();
        });
    }
}

impl Drop for RelayStatusGuard {
    fn drop(&mut self) {
        let mut all = self.states.all.lock();
        // A later grant is another relay.
        if all.get(&self.boundary).is_some_and(|state| state.epoch == self.epoch) {
            all.remove(&self.boundary);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relay_is_shown_as_long_as_it_is_this_one() {
        let states = Arc::<RelayStates>::default();
        let first = states.show("orders", 5, RelayMode::Event);
        first.published(Some(Position { commit_position: 1, prepare_position: 2 }));
        let second = states.show("orders", 9, RelayMode::Event);
        first.failed(v1::RelayState::Retrying, "late");
        drop(first);
        let all = states.all();
        assert_eq!((all.len(), all[0].1.epoch, all[0].1.last_error.as_str()), (1, 9, ""));
        drop(second);
        assert!(states.all().is_empty());
        assert_eq!((states.published(), states.errors()), (1, 1), "these are of the node");
    }
}
