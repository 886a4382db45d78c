//! A repeat of a save waits until the earlier attempt with its idempotency key has ended.
//!
//! Otherwise it could be told that its context does not hold while that attempt, still on its way, is accepted afterwards.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use tidemark_state_machine::seeded;
use tokio::{sync::oneshot, time::Instant};

/// Boundary hash and key hash.
type IdempotencyKey = (u64, [u8; 16]);

/// The keys that an attempt is under way for, with those who wait for their turn.
#[derive(Default)]
pub(super) struct AttemptsByKey {
    waiting: Mutex<HashMap<IdempotencyKey, Vec<oneshot::Sender<Turn>>>>,
}

/// The turn of one attempt. Dropping it lets the next one go on.
pub(in crate::write_path) struct Turn {
    repeats: Arc<AttemptsByKey>,
    key: IdempotencyKey,
}

impl AttemptsByKey {
    /// Waits for the turn under `key`; none if it does not come before `deadline`.
    pub(super) async fn enter(self: &Arc<Self>, key: IdempotencyKey, deadline: Instant) -> Option<Turn> {
        let own = || Turn { repeats: Arc::clone(self), key };
        if seeded!(RepeatsOverlap) {
            return Some(own());
        }
        let turn = {
            let mut waiting = self.waiting.lock();
            match waiting.get_mut(&key) {
                None => {
                    waiting.insert(key, Vec::new());
                    return Some(own());
                }
                Some(others) => {
                    let (sender, turn) = oneshot::channel();
                    others.push(sender);
                    turn
                }
            }
        };
        tokio::time::timeout_at(deadline, turn).await.ok()?.ok()
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut waiting = self.repeats.waiting.lock();
        let Some(others) = waiting.get_mut(&self.key) else { return };
        others.retain(|other| !other.is_closed());
        if others.is_empty() {
            waiting.remove(&self.key);
            return;
        }
        let next = others.remove(0);
        drop(waiting);
        // If the next attempt is cancelled before it takes the turn, dropping the channel passes it on.
        let _ = next.send(Self { repeats: Arc::clone(&self.repeats), key: self.key });
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const KEY: IdempotencyKey = (1, [2; 16]);

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(1)
    }

    #[tokio::test(start_paused = true)]
    async fn turns_are_taken_one_after_another_and_keys_do_not_wait_for_each_other() {
        let repeats = Arc::new(AttemptsByKey::default());
        let first = repeats.enter(KEY, soon()).await.expect("nobody is there");
        let other = repeats.enter((1, [3; 16]), soon()).await.expect("nobody is there");
        assert!(repeats.enter(KEY, soon()).await.is_none(), "the first one is still there");
        let second = repeats.enter(KEY, soon());
        let release = async {
            tokio::task::yield_now().await;
            drop(first);
        };
        let (second, ()) = tokio::join!(second, release);
        drop(second.expect("the first one has left"));
        drop(other);
        assert!(repeats.waiting.lock().is_empty(), "nothing is remembered");
    }

    #[tokio::test(start_paused = true)]
    async fn who_gave_up_is_passed_over() {
        let repeats = Arc::new(AttemptsByKey::default());
        let first = repeats.enter(KEY, soon()).await.expect("nobody is there");
        assert!(repeats.enter(KEY, Instant::now() + Duration::from_millis(1)).await.is_none());
        let waiting = repeats.enter(KEY, soon());
        let release = async {
            tokio::task::yield_now().await;
            drop(first);
        };
        let (turn, ()) = tokio::join!(waiting, release);
        assert!(turn.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn an_attempt_that_is_cancelled_as_its_turn_comes_releases_the_key() {
        let repeats = Arc::new(AttemptsByKey::default());
        let first = repeats.enter(KEY, soon()).await.expect("nobody is there");
        let mut second = Box::pin(repeats.enter(KEY, soon()));
        assert!(futures::poll!(&mut second).is_pending());
        drop(first);
        drop(second);
        assert!(repeats.enter(KEY, soon()).await.is_some());
    }
}
