//! Whether a member is being taken out of service.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use tokio::sync::Notify;

/// A member that drains hands leadership over, and stands for election only if no other member wins. Every call of a client
/// checks this, so reading it takes no lock.
#[derive(Debug, Default)]
pub struct Drain {
    is_on: AtomicBool,
    changed: Notify,
}

impl Drain {
    /// Begins or ends the drain.
    pub fn set(&self, is_on: bool) {
        self.is_on.store(is_on, SeqCst);
        self.changed.notify_waiters();
    }

    /// Whether the member drains.
    pub fn is_on(&self) -> bool {
        self.is_on.load(SeqCst)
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
