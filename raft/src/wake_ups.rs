//! Wakes this member's readers of a boundary when it may have new events.
//!
//! A wake-up carries nothing, neither data nor progress, so one that is lost or comes twice costs time and never an
//! answer. It is taken before the read that it is for, so a change during that read stays pending.

use std::{
    collections::{HashMap, hash_map},
    sync::Arc,
};

use parking_lot::Mutex;
use tidemark_storage::BoundaryHash;
use tokio::sync::watch;

/// Who waits for which boundary.
#[derive(Debug, Default)]
pub(crate) struct WakeUps {
    listeners: Mutex<HashMap<BoundaryHash, watch::Sender<()>>>,
}

impl WakeUps {
    /// Listens for changes of `boundary` from now on.
    pub(crate) fn listen(self: &Arc<Self>, boundary: BoundaryHash) -> Listener {
        let changes = self.listeners.lock().entry(boundary).or_default().subscribe();
        Listener { boundary, changes, wake_ups: Arc::clone(self) }
    }

    /// Wakes all listeners of `boundaries`.
    pub(crate) fn wake(&self, boundaries: &[BoundaryHash]) {
        if boundaries.is_empty() {
            return;
        }
        let listeners = self.listeners.lock();
        for changes in boundaries.iter().filter_map(|boundary| listeners.get(boundary)) {
            changes.send_replace(());
        }
    }

    /// Wakes all listeners: a snapshot may have changed anything.
    pub(crate) fn wake_all(&self) {
        for changes in self.listeners.lock().values() {
            changes.send_replace(());
        }
    }
}

/// Learns of changes of one boundary on this member.
#[derive(Debug)]
pub struct Listener {
    boundary: BoundaryHash,
    changes: watch::Receiver<()>,
    wake_ups: Arc<WakeUps>,
}

impl Listener {
    /// Takes what is pending. Call it before each read: what changes from now on will be told.
    pub fn take(&mut self) {
        self.changes.mark_unchanged();
    }

    /// Waits until something may have changed since the last [`take`](Self::take), and takes it.
    pub async fn woken(&mut self) {
        // The sender lives as long as it has a listener.
        let _ = self.changes.changed().await;
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let mut listeners = self.wake_ups.listeners.lock();
        if let hash_map::Entry::Occupied(changes) = listeners.entry(self.boundary)
            // This one is still counted.
            && changes.get().receiver_count() <= 1
        {
            changes.remove();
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
        assert_eq!(wake_ups.listeners.lock().len(), 1);
        drop(other);
        assert_eq!(wake_ups.listeners.lock().len(), 0);
        let mut again = wake_ups.listen(ORDERS);
        wake_ups.wake(&[ORDERS]);
        assert_eq!(again.woken().now_or_never(), Some(()));
    }
}
