//! Wakes this member's readers of a boundary when it may have new events.
//!
//! A wake-up carries no events, so one that is lost or comes twice costs time and never an
//! answer. It is taken before the read that it is for, so a change during that read stays pending.

mod changed_boundaries;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use parking_lot::Mutex;
use tidemark_state_machine::{Chunk, read::AwaitedValues};
use tidemark_storage::{BoundaryHash, EventId};
use tokio::sync::Notify;

pub use changed_boundaries::ChangedBoundaries;
use changed_boundaries::Feeds;

/// The replicated clock and the last event id after a chunk.
pub type Frontier = (u64, EventId);

/// Who waits for which boundary.
#[derive(Debug, Default)]
pub(crate) struct WakeUps {
    state: Mutex<State>,
    feeds: Feeds,
}

#[derive(Debug, Default)]
struct State {
    boundaries: BTreeMap<BoundaryHash, Listeners>,
    /// Of the last chunk whose listeners were woken.
    announced: Option<Frontier>,
    last_id: u64,
}

/// The listeners of one boundary, by their ids.
#[derive(Debug, Default)]
struct Listeners {
    all: BTreeMap<u64, Waiter>,
    /// Those that any new event wakes.
    wide: BTreeSet<u64>,
    /// The others, after each of their [keys](AwaitedValues::keys).
    narrow: BTreeSet<(u64, u64)>,
    /// Counts the chunks that had only new events.
    appends: u64,
}

#[derive(Debug, Default)]
struct Waiter {
    bell: Arc<Notify>,
    awaited: Option<AwaitedValues>,
    is_pending: bool,
    /// What had been announced before the pending wake-up.
    quiet_until: Option<Frontier>,
    /// Since the last take, more has changed than new events.
    is_disturbed: bool,
    appends_taken: u64,
}

impl Waiter {
    fn wake(&mut self, announced: Option<Frontier>) {
        if !std::mem::replace(&mut self.is_pending, true) {
            self.quiet_until = announced;
            self.bell.notify_one();
        }
    }
}

impl Listeners {
    /// The indexes may have changed, so all listen to everything again.
    fn wake_all(&mut self, announced: Option<Frontier>) {
        self.narrow.clear();
        for (id, waiter) in &mut self.all {
            (waiter.awaited, waiter.is_disturbed) = (None, true);
            self.wide.insert(*id);
            waiter.wake(announced);
        }
    }

    fn wake_for(&mut self, values: &mut Vec<u64>, announced: Option<Frontier>) {
        self.appends += 1;
        let mut candidates = BTreeSet::new();
        if !self.narrow.is_empty() {
            values.sort_unstable();
            values.dedup();
            let awaiting = |value: &u64| self.narrow.range((*value, 0)..=(*value, u64::MAX));
            candidates.extend(values.iter().flat_map(awaiting).map(|(_, id)| *id));
        }
        for id in self.wide.iter().chain(&candidates) {
            let waiter = self.all.get_mut(id).expect("a listener leaves all lists at once");
            if waiter.awaited.as_ref().is_none_or(|awaited| awaited.may_be_among(values)) {
                waiter.wake(announced);
            }
        }
    }

    fn waiter(&mut self, id: u64) -> &mut Waiter {
        self.all.get_mut(&id).expect("a listener is registered until it is dropped")
    }
}

impl WakeUps {
    /// Listens for changes of `boundary` from now on.
    pub(crate) fn listen(self: &Arc<Self>, boundary: BoundaryHash) -> Listener {
        let mut state = self.state.lock();
        state.last_id += 1;
        let id = state.last_id;
        let listeners = state.boundaries.entry(boundary).or_default();
        listeners.wide.insert(id);
        let bell = Arc::clone(&listeners.all.entry(id).or_default().bell);
        Listener { boundary, id, bell, wake_ups: Arc::clone(self) }
    }

    pub(crate) fn changed_boundaries(&self) -> ChangedBoundaries {
        self.feeds.open()
    }

    /// Wakes those whom a committed chunk may concern.
    pub(crate) fn announce(&self, chunk: &mut Chunk) {
        if chunk.all_touched {
            self.wake_all();
        }
        self.feeds.add(&chunk.changed);
        let mut state = self.state.lock();
        let before = state.announced.replace((chunk.clock_ms, chunk.last_event_id));
        for boundary in &chunk.touched {
            let Some(listeners) = state.boundaries.get_mut(boundary) else { continue };
            match &mut chunk.values {
                Some(values) if chunk.changed.binary_search(boundary).is_err() => {
                    listeners.wake_for(values, before)
                }
                _ => listeners.wake_all(before),
            }
        }
    }

    /// Wakes all listeners of `boundaries`.
    pub(crate) fn wake(&self, boundaries: &[BoundaryHash]) {
        let state = &mut *self.state.lock();
        for boundary in boundaries {
            state.boundaries.entry(*boundary).and_modify(|listeners| listeners.wake_all(state.announced));
        }
    }

    /// Wakes all listeners: a snapshot may have changed anything.
    pub(crate) fn wake_all(&self) {
        self.feeds.add_all();
        let state = &mut *self.state.lock();
        state.boundaries.values_mut().for_each(|listeners| listeners.wake_all(state.announced));
    }
}

/// Learns of changes of one boundary on this member.
#[derive(Debug)]
pub struct Listener {
    boundary: BoundaryHash,
    id: u64,
    bell: Arc<Notify>,
    wake_ups: Arc<WakeUps>,
}

impl Listener {
    /// Takes what is pending. Call it before each read: what changes from now on will be told.
    pub fn take(&mut self) {
        self.take_quiet();
    }

    /// As [`take`](Self::take). Between the previous take and the result, nothing came that this listener waits for.
    pub fn take_quiet(&mut self) -> Option<Frontier> {
        self.with(|listeners, announced| {
            let (appends, waiter) = (listeners.appends, listeners.waiter(self.id));
            (waiter.is_disturbed, waiter.appends_taken) = (false, appends);
            if std::mem::take(&mut waiter.is_pending) { waiter.quiet_until } else { announced }
        })
    }

    /// Waits until something may have changed since the last [`take`](Self::take).
    pub async fn pending(&self) {
        while !self.with(|listeners, _| listeners.waiter(self.id).is_pending) {
            self.bell.notified().await;
        }
    }

    /// As [`pending`](Self::pending), and takes it.
    pub async fn woken(&mut self) {
        self.pending().await;
        self.take();
    }

    /// Sleeps through new events without the `awaited` values, which come from a view that was opened after the last take.
    pub fn narrow(&mut self, awaited: AwaitedValues) {
        self.with(|listeners, _| {
            if !listeners.waiter(self.id).is_disturbed && listeners.wide.remove(&self.id) {
                listeners.narrow.extend(awaited.keys().map(|key| (key, self.id)));
                listeners.waiter(self.id).awaited = Some(awaited);
            }
        });
    }

    /// Whether events were appended since the last take, awaited or not.
    pub fn has_new_events(&self) -> bool {
        self.with(|listeners, _| listeners.appends != listeners.waiter(self.id).appends_taken)
    }

    fn with<T>(&self, visit: impl FnOnce(&mut Listeners, Option<Frontier>) -> T) -> T {
        let state = &mut *self.wake_ups.state.lock();
        visit(state.boundaries.entry(self.boundary).or_default(), state.announced)
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let boundaries = &mut self.wake_ups.state.lock().boundaries;
        let listeners = boundaries.entry(self.boundary).or_default();
        listeners.wide.remove(&self.id);
        let awaited = listeners.all.remove(&self.id).and_then(|waiter| waiter.awaited);
        for key in awaited.iter().flat_map(AwaitedValues::keys) {
            listeners.narrow.remove(&(key, self.id));
        }
        if listeners.all.is_empty() {
            boundaries.remove(&self.boundary);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const ORDERS: BoundaryHash = BoundaryHash(1);

    #[test]
    fn wake_ups_of_one_read_are_one_and_those_of_others_are_none() {
        let wake_ups = Arc::<WakeUps>::default();
        let mut listener = wake_ups.listen(ORDERS);
        assert_eq!(listener.woken().now_or_never(), None);
        wake_ups.wake(&[BoundaryHash(2)]);
        assert_eq!(listener.woken().now_or_never(), None);
        wake_ups.wake(&[ORDERS]);
        wake_ups.wake(&[ORDERS]);
        assert_eq!(listener.woken().now_or_never(), Some(()));
        assert_eq!(listener.woken().now_or_never(), None);
    }

    #[test]
    fn what_changes_during_a_read_stays_pending() {
        let wake_ups = Arc::<WakeUps>::default();
        let mut listener = wake_ups.listen(ORDERS);
        wake_ups.wake(&[ORDERS]);
        listener.take();
        assert_eq!(listener.woken().now_or_never(), None);
        listener.take();
        wake_ups.wake_all();
        assert_eq!(listener.woken().now_or_never(), Some(()));
    }

    #[test]
    fn nothing_is_kept_of_listeners_that_are_gone() {
        let wake_ups = Arc::<WakeUps>::default();
        let (one, other) = (wake_ups.listen(ORDERS), wake_ups.listen(ORDERS));
        drop(one);
        assert_eq!(wake_ups.state.lock().boundaries.len(), 1);
        drop(other);
        assert_eq!(wake_ups.state.lock().boundaries.len(), 0);
        let mut again = wake_ups.listen(ORDERS);
        wake_ups.wake(&[ORDERS]);
        assert_eq!(again.woken().now_or_never(), Some(()));
    }
}
