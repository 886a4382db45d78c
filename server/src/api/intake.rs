//! Takes the saves of a stream in turns while they share the Raft thread, so that the stages of the write path overlap.
//!
//! Saves that are decoded together stay together, and the thread would idle during their sync and until their callers send
//! again. In two halves, one is decoded or applied while the other waits.

use std::{sync::Arc, task::Poll, time::Duration};

use futures::{Stream, StreamExt, stream};
use tokio::{
    runtime::{self, Builder, Handle},
    sync::Notify,
};

/// With smaller turns, the additional entries cost more than the overlap gains.
const TURN_SAVES_MIN: usize = 32;

/// No save waits for fewer earlier ones than this.
const FEW_SAVES: usize = 8;

/// The longest wait for a turn: other callers may keep the thread busy forever.
const PATIENCE: Duration = Duration::from_millis(3);

/// The intake of one single-threaded runtime.
#[derive(Clone)]
pub(crate) struct Intake {
    runtime: runtime::Id,
    idle: Arc<Notify>,
}

impl Intake {
    /// The result takes the runtime that `builder` builds. An event loop parks it only when no task and no job is ready.
    pub(crate) fn prepare(builder: &mut Builder) -> impl FnOnce(&Handle) -> Self + use<> {
        let idle = Arc::new(Notify::new());
        let parking = Arc::clone(&idle);
        builder.on_thread_park(move || parking.notify_waiters());
        move |runtime| Self { runtime: runtime.id(), idle }
    }

    /// Whether the caller runs on its runtime.
    pub(super) fn is_current(&self) -> bool {
        Handle::current().id() == self.runtime
    }

    /// Yields about half of the saves that arrive together, and more when the thread has nothing else to do.
    pub(super) fn in_turns<T: Send>(
        self,
        saves: impl Stream<Item = T> + Send,
    ) -> impl Stream<Item = T> + Send {
        let turns = Turns { idle: self.idle, taken: 0, limit: TURN_SAVES_MIN, burst: 0, last_burst: 0 };
        stream::unfold((Box::pin(saves), turns), |(mut saves, mut turns)| async move {
            let (save, was_waiting) = match futures::poll!(saves.next()) {
                Poll::Ready(save) => (save?, true),
                Poll::Pending => (saves.next().await?, false),
            };
            turns.admit(was_waiting).await;
            Some((save, (saves, turns)))
        })
    }
}

struct Turns {
    idle: Arc<Notify>,
    /// Saves of this turn.
    taken: usize,
    limit: usize,
    /// Saves since the stream was last empty. It estimates the outstanding ones, which only decoding could count.
    burst: usize,
    last_burst: usize,
}

impl Turns {
    async fn admit(&mut self, was_waiting: bool) {
        if !was_waiting {
            self.last_burst = std::mem::take(&mut self.burst);
        }
        if !was_waiting || self.taken == self.limit {
            if self.taken >= FEW_SAVES {
                let _ = tokio::time::timeout(PATIENCE, self.idle.notified()).await;
                // Lets the connection read what has arrived meanwhile.
                tokio::task::yield_now().await;
            }
            (self.taken, self.limit) = (0, TURN_SAVES_MIN.max(self.burst.max(self.last_burst) / 2));
        }
        self.taken += 1;
        self.burst += 1;
    }
}

#[cfg(test)]
mod tests {
    use futures::channel::mpsc;
    use tokio::time::{Instant, advance};

    use super::*;

    /// Each burst arrives when the one before has been taken. Other work keeps the thread busy for `busy_ms`.
    /// Returns the size of each turn, and the millisecond in which it began.
    fn turns(bursts: &[usize], busy_ms: u64) -> Vec<(usize, u128)> {
        let mut builder = Builder::new_current_thread();
        let intake = Intake::prepare(&mut builder);
        let runtime = builder.enable_time().start_paused(true).build().unwrap();
        runtime.spawn(async move {
            for _ in 0..busy_ms {
                for _ in 0..20 {
                    tokio::task::yield_now().await;
                }
                advance(Duration::from_millis(1)).await;
            }
        });
        runtime.block_on(async {
            let ((sender, saves), began, mut turns) = (mpsc::unbounded(), Instant::now(), Vec::new());
            let mut chunks = Box::pin(intake(runtime.handle()).in_turns(saves).ready_chunks(1_000));
            for burst in bursts {
                (0..*burst).for_each(|save| sender.unbounded_send(save).unwrap());
                let mut taken = Vec::new();
                while taken.len() < *burst {
                    let turn = chunks.next().await.unwrap();
                    turns.push((turn.len(), began.elapsed().as_millis()));
                    taken.extend(turn);
                }
                assert_eq!(taken, Vec::from_iter(0..*burst));
            }
            turns
        })
    }

    #[test]
    fn saves_that_arrive_together_are_taken_in_halves() {
        assert_eq!(turns(&[64, 64], 0), [(32, 0); 4]);
        assert!(turns(&[256, 256], 0).ends_with(&[(128, 0); 2]));
    }

    #[test]
    fn the_next_turn_waits_for_earlier_work_but_not_forever() {
        assert_eq!(turns(&[64], 2), [(32, 0), (32, 2)]);
        assert_eq!(turns(&[20, 20], 2), [(20, 0), (20, 2)]);
        assert_eq!(turns(&[64], 100), [(32, 0), (32, PATIENCE.as_millis())]);
    }

    #[test]
    fn a_few_saves_never_wait() {
        assert_eq!(turns(&[7; 10], 100), [(7, 0); 10]);
    }
}
