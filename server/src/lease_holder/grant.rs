//! Decides how long this node may rely on a lease that it was granted.

use std::{fmt, sync::Arc, time::Duration};

use futures::future::{BoxFuture, FutureExt, OptionFuture, Shared};
use parking_lot::Mutex;
use tidemark_raft::environment::Clock;
use tidemark_state_machine::{Fence, LeaseName, seeded};
use tidemark_storage::EventId;
use tokio::sync::watch;

/// A lease that this node holds, or held. Clones are the same one.
#[derive(Clone)]
pub struct HeldLease {
    inner: Arc<Inner>,
}

struct Inner {
    fence: Fence,
    clock: Arc<dyn Clock>,
    /// By the clock's boot time; nothing: it is over for good.
    believed_until: watch::Sender<Option<Duration>>,
    last_write: Mutex<Option<Shared<BoxFuture<'static, ()>>>>,
}

impl fmt::Debug for HeldLease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HeldLease")
            .field("fence", &self.inner.fence)
            .field("valid", &self.is_valid())
            .finish()
    }
}

/// How long a holder believes in a lease that runs for `duration` from a moment not before it asked.
pub(super) fn belief(duration: Duration) -> Duration {
    if seeded!(HolderBelievesForever) { Duration::from_secs(1_000_000) } else { duration - duration / 5 }
}

/// The time that belief is counted by.
pub(super) fn now(clock: &dyn Clock) -> Duration {
    if seeded!(BelievesWallTime) { Duration::from_millis(clock.wall_ms()) } else { clock.boot_time() }
}

impl HeldLease {
    pub(super) fn new(fence: Fence, clock: Arc<dyn Clock>, believed_until: Duration) -> Self {
        let believed_until = watch::Sender::new(Some(believed_until));
        Self { inner: Arc::new(Inner { fence, clock, believed_until, last_write: Mutex::default() }) }
    }

    /// The lease.
    pub fn name(&self) -> &LeaseName {
        &self.inner.fence.lease
    }

    /// The epoch that it was granted under.
    pub fn epoch(&self) -> EventId {
        self.inner.fence.epoch
    }

    /// What every command that is proposed under the lease carries.
    pub fn fence(&self) -> Fence {
        self.inner.fence.clone()
    }

    /// Whether no other node can hold the lease now. Ask before each effect outside of the cluster.
    pub fn is_valid(&self) -> bool {
        let believed_until = *self.inner.believed_until.borrow();
        believed_until.is_some_and(|until| now(&*self.inner.clock) < until)
    }

    /// Waits until the lease is not to be believed in any more.
    pub async fn lost(&self) {
        let mut believed_until = self.inner.believed_until.subscribe();
        loop {
            let Some(until) = *believed_until.borrow_and_update() else { return };
            let left = until.saturating_sub(now(&*self.inner.clock));
            if left.is_zero() {
                return;
            }
            tokio::select! {
                () = tokio::time::sleep(left) => {}
                // The sender is in `self`.
                _ = believed_until.changed() => {}
            }
        }
    }

    /// Has `write` run when the lease is given back: after the duty has ended, and while its fence is still accepted.
    /// It must not hold a clone of this lease, which would then never be freed.
    pub(crate) fn before_release(&self, write: BoxFuture<'static, ()>) {
        *self.inner.last_write.lock() = Some(write.shared());
    }

    /// Runs that write once. Each caller waits for it, because a stopping node and the duty's own task both give the lease back.
    pub(super) async fn finish_last_write(&self) {
        let last_write = self.inner.last_write.lock().clone();
        OptionFuture::from(last_write).await;
    }

    /// Extends the grant to `until` after a successful renewal. `until` counts from when the renewal was sent.
    pub(super) fn renewed(&self, until: Duration) {
        self.inner.believed_until.send_if_modified(|believed| match believed {
            // What was over stays so: its duty has ended.
            Some(known) if *known < until && now(&*self.inner.clock) < *known => {
                *known = until;
                true
            }
            Some(_) | None => false,
        });
    }

    /// Ends it if it was not renewed in time; whether this call did so.
    pub(super) fn has_run_out(&self) -> bool {
        let now = now(&*self.inner.clock);
        self.inner.believed_until.send_if_modified(|believed| {
            let ran_out = believed.is_some_and(|until| until <= now);
            if ran_out {
                *believed = None;
            }
            ran_out
        })
    }

    /// It is over before its time.
    pub(super) fn end(&self) {
        self.inner.believed_until.send_replace(None);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    #[derive(Default)]
    struct ManualClock(AtomicU64);

    impl Clock for ManualClock {
        fn wall_ms(&self) -> u64 {
            0
        }

        fn monotonic(&self) -> Duration {
            Duration::from_millis(self.0.load(Ordering::Relaxed))
        }
    }

    fn held(until_ms: u64) -> (HeldLease, Arc<ManualClock>) {
        let clock = Arc::new(ManualClock::default());
        let fence = Fence { lease: LeaseName::duty("d"), epoch: EventId::ZERO };
        (HeldLease::new(fence, clock.clone(), Duration::from_millis(until_ms)), clock)
    }

    #[test]
    fn belief_ends_a_fifth_before_the_lease() {
        assert_eq!(belief(Duration::from_secs(15)), Duration::from_secs(12));
    }

    #[test]
    fn a_renewal_in_time_extends_the_belief_and_a_late_one_does_not() {
        let (lease, clock) = held(100);
        clock.0.store(99, Ordering::Relaxed);
        assert!(lease.is_valid());
        lease.renewed(Duration::from_millis(150));
        clock.0.store(149, Ordering::Relaxed);
        assert!(lease.is_valid());
        clock.0.store(150, Ordering::Relaxed);
        assert!(!lease.is_valid());
        lease.renewed(Duration::from_millis(250));
        assert!(!lease.is_valid(), "it was over");
    }

    #[test]
    fn an_older_renewal_shortens_nothing() {
        let (lease, _clock) = held(100);
        lease.renewed(Duration::from_millis(50));
        assert!(lease.is_valid());
        assert_eq!(*lease.inner.believed_until.borrow(), Some(Duration::from_millis(100)));
    }

    #[test]
    fn running_out_is_told_once_and_giving_back_is_something_else() {
        let (lease, clock) = held(100);
        assert!(!lease.has_run_out());
        clock.0.store(100, Ordering::Relaxed);
        assert!(lease.has_run_out());
        assert!(!lease.has_run_out());
        let (given_back, clock) = held(100);
        given_back.end();
        clock.0.store(100, Ordering::Relaxed);
        assert!(!given_back.has_run_out());
    }

    #[tokio::test(start_paused = true)]
    async fn what_is_over_is_told_at_once() {
        let (lease, _clock) = held(1_000_000);
        let waiting = tokio::spawn({
            let lease = lease.clone();
            async move { lease.lost().await }
        });
        tokio::task::yield_now().await;
        lease.end();
        waiting.await.expect("it is told");
        assert!(!lease.is_valid());
    }
}
