//! Whether a member is out of service: because an operator drains it, because it lacks its indexes (ADR 057), or because it stops.

use std::sync::{
    OnceLock,
    atomic::{AtomicBool, Ordering::SeqCst},
};

use tokio::sync::{Notify, mpsc, oneshot, watch};

/// Whoever hands leadership over holds this until the attempt has ended.
pub type Handover = oneshot::Receiver<()>;

/// A member that drains sends its clients and duties to others. Every call of a client checks this, so that takes no lock.
#[derive(Debug, Default)]
pub struct Drain {
    is_requested: AtomicBool,
    /// It builds the indexes that it lacks. On a full disk it does not, and takes clients, who may have to free space through it.
    is_building: AtomicBool,
    is_stopping: AtomicBool,
    changed: Notify,
    lacks_indexes: watch::Sender<bool>,
    handovers: OnceLock<mpsc::Sender<oneshot::Sender<Handover>>>,
}

impl Drain {
    /// The planned handovers of leadership, for the first caller. Each waits until it is answered or dropped.
    pub fn planned_handovers(&self) -> mpsc::Receiver<oneshot::Sender<Handover>> {
        let (sender, receiver) = mpsc::channel(1);
        self.handovers.get_or_init(|| sender);
        receiver
    }

    /// Lets the node finish what it should before it stops leading.
    pub async fn prepare_handover(&self) -> Option<Handover> {
        let (reply, prepared) = oneshot::channel();
        self.handovers.get()?.send(reply).await.ok()?;
        prepared.await.ok()
    }

    /// Begins or ends an operator's drain.
    pub fn set(&self, is_on: bool) {
        self.is_requested.store(is_on, SeqCst);
        self.changed.notify_waiters();
    }

    /// From now on the member takes part in consensus only so that it and the others can make their last writes. It avoids leading,
    /// and refuses all calls of other members except those of consensus and forwarded writes.
    pub fn set_stopping(&self) {
        self.is_stopping.store(true, SeqCst);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(SeqCst)
    }

    pub(crate) fn set_building(&self, is_building: bool) {
        if self.is_building.swap(is_building, SeqCst) != is_building {
            self.changed.notify_waiters();
        }
    }

    pub(crate) fn set_lacks_indexes(&self, lacks: bool) {
        match (self.lacks_indexes.send_replace(lacks), lacks) {
            (false, true) => tracing::info!("this node is not ready until it has built its indexes"),
            (true, false) => tracing::info!("the indexes are built"),
            _ => {}
        }
    }

    /// Whether the member drains, for either reason.
    pub fn is_on(&self) -> bool {
        self.is_requested() || self.is_building.load(SeqCst)
    }

    /// Whether an operator drains it.
    pub fn is_requested(&self) -> bool {
        self.is_requested.load(SeqCst)
    }

    /// Whether it has yet to build its indexes after a join or a snapshot.
    pub fn lacks_indexes(&self) -> bool {
        *self.lacks_indexes.borrow()
    }

    /// Announces changes of [`lacks_indexes`](Self::lacks_indexes).
    pub fn watch_indexes(&self) -> watch::Receiver<bool> {
        self.lacks_indexes.subscribe()
    }

    /// Whether it hands leadership over, and stands for election only if no other member wins.
    pub fn avoids_leading(&self) -> bool {
        self.is_requested() || self.lacks_indexes() || self.is_stopping()
    }

    /// Waits until the member drains, or does not.
    pub async fn wait_for(&self, is_on: bool) {
        loop {
            let changed = self.changed.notified();
            if self.is_on() == is_on {
                return;
            }
            changed.await;
        }
    }
}
