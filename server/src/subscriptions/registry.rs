//! Registers the subscriptions of this node and the names that they hold.

use std::{
    collections::{BTreeMap, HashSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use tidemark_proto::v1;
use tidemark_state_machine::{LeaseName, read::PreparedQuery};
use tidemark_storage::Position;

use super::SubscribedBoundary;

/// All subscriptions of a node.
#[derive(Default)]
pub(crate) struct Registry {
    all: Mutex<BTreeMap<u64, Arc<ActiveSubscription>>>,
    next: AtomicU64,
    /// Of all subscriptions since the node started.
    events_sent: AtomicU64,
    names: Mutex<HashSet<LeaseName>>,
}

impl Registry {
    /// All, in the order in which they began.
    pub(crate) fn all(&self) -> Vec<Arc<ActiveSubscription>> {
        self.all.lock().values().cloned().collect()
    }

    /// Events sent to subscribers since the node started.
    pub(crate) fn events_sent(&self) -> u64 {
        self.events_sent.load(Ordering::Relaxed)
    }
}

/// A subscription while it runs.
pub(crate) struct ActiveSubscription {
    /// Counts the subscriptions of this node, from 1.
    pub(crate) id: u64,
    pub(crate) description: Description,
    state: Mutex<State>,
}

/// What does not change.
pub(crate) struct Description {
    pub(crate) subject: SubscribedBoundary,
    /// Empty: without a name.
    pub(crate) subscriber: String,
    /// Of the name's lease; 0 without one.
    pub(crate) epoch: u64,
    pub(crate) started_at_ms: u64,
    pub(crate) query: Option<v1::Query>,
    pub(crate) asked: Option<Arc<PreparedQuery>>,
    /// Set if its lag counts from the stored position: where it began, which counts until one is stored.
    pub(crate) reports_after: Option<Position>,
}

/// How far it has come.
#[derive(Clone, Copy, Default)]
pub(crate) struct State {
    /// Nothing: not even the latest match has been looked for.
    pub(crate) position: Option<Position>,
    pub(crate) events_sent: u64,
}

impl ActiveSubscription {
    pub(crate) fn state(&self) -> State {
        *self.state.lock()
    }
}

/// Keeps a subscription in the registry until it is dropped.
pub(super) struct Registration {
    registry: Arc<Registry>,
    pub(super) id: u64,
    active: Arc<ActiveSubscription>,
}

impl Registration {
    pub(super) fn new(registry: Arc<Registry>, description: Description, after: Option<Position>) -> Self {
        let id = registry.next.fetch_add(1, Ordering::Relaxed) + 1;
        let state = Mutex::new(State { position: after, events_sent: 0 });
        let active = Arc::new(ActiveSubscription { id, description, state });
        registry.all.lock().insert(id, Arc::clone(&active));
        Self { registry, id, active }
    }

    /// Everything up to `position` was sent, or does not match.
    pub(super) fn advanced(&self, position: Position, events: usize) {
        self.registry.events_sent.fetch_add(events as u64, Ordering::Relaxed);
        let mut state = self.active.state.lock();
        state.position = Some(position);
        state.events_sent += events as u64;
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.registry.all.lock().remove(&self.id);
    }
}

/// A name that is taken at this node.
pub(super) struct LocalName {
    registry: Arc<Registry>,
    name: LeaseName,
}

impl LocalName {
    /// Takes the name; nothing if another subscriber has it.
    pub(super) fn reserve(registry: &Arc<Registry>, name: LeaseName) -> Option<Self> {
        let reserved = registry.names.lock().insert(name.clone());
        reserved.then(|| Self { registry: Arc::clone(registry), name })
    }
}

impl Drop for LocalName {
    fn drop(&mut self) {
        self.registry.names.lock().remove(&self.name);
    }
}
