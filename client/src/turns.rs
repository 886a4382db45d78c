//! Lets the decisions of one client take turns once they have conflicted (ADR 030). That only saves work.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message;
use tidemark_proto::v1;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

/// A decision that takes longer no longer holds up the next.
const TURN_MAX: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Turns(Mutex<HashMap<(String, Cause), Weak<Queue>>>);

/// What the decisions in a queue have in common.
#[derive(PartialEq, Eq, Hash)]
enum Cause {
    Query(Vec<u8>),
    Event(v1::Position),
}

/// The end of the present turn, and when it is over at the latest. Decisions get the lock in the order in which they asked.
#[derive(Default)]
pub(crate) struct Queue(tokio::sync::Mutex<Option<(oneshot::Receiver<()>, Instant)>>);

/// It ends when it is dropped.
pub(crate) struct Turn {
    _queue: Arc<Queue>,
    _end: oneshot::Sender<()>,
    over_at: Instant,
}

impl Turn {
    pub(crate) fn lasts(&self) -> bool {
        Instant::now() < self.over_at
    }
}

impl Turns {
    /// The queue for one of these queries, if decisions are in it.
    pub(crate) fn queue_of<'q>(
        &self,
        boundary: &str,
        mut queries: impl Iterator<Item = &'q v1::Query>,
    ) -> Option<Arc<Queue>> {
        let mut queues = self.0.lock();
        queues.retain(|_, queue| queue.strong_count() > 0);
        if queues.is_empty() {
            return None;
        }
        queries.find_map(|query| {
            queues.get(&(boundary.to_owned(), Cause::Query(query.encode_to_vec())))?.upgrade()
        })
    }

    /// The queue for a decision whose `query` has conflicted with the event at `position`.
    pub(crate) fn queue_after(
        &self,
        boundary: &str,
        query: &v1::Query,
        position: v1::Position,
    ) -> Arc<Queue> {
        let causes = [Cause::Query(query.encode_to_vec()), Cause::Event(position)]
            .map(|cause| (boundary.to_owned(), cause));
        let mut queues = self.0.lock();
        causes.iter().find_map(|cause| queues.get(cause)?.upgrade()).unwrap_or_else(|| {
            let queue = Arc::default();
            queues.extend(causes.map(|cause| (cause, Arc::downgrade(&queue))));
            queue
        })
    }
}

impl Queue {
    /// Nothing if the turn has not come by `deadline`.
    pub(crate) async fn turn(self: Arc<Self>, deadline: Instant) -> Option<Turn> {
        let next = async {
            let mut present = self.0.lock().await;
            if let Some((end, over_at)) = &mut *present {
                let _ = timeout_at(*over_at, end).await;
            }
            let (_end, ended) = oneshot::channel();
            let over_at = Instant::now() + TURN_MAX;
            *present = Some((ended, over_at));
            Turn { _queue: Arc::clone(&self), _end, over_at }
        };
        timeout_at(deadline, next).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(text: &str) -> v1::Query {
        v1::Query { text: text.to_owned(), ..Default::default() }
    }

    fn at(prepare_position: i64) -> v1::Position {
        v1::Position { commit_position: 1, prepare_position }
    }

    #[test]
    fn rivals_share_a_query_or_an_event_and_nothing_outlasts_them() {
        let turns = Turns::default();
        let queue = turns.queue_after("b", &query("a=1"), at(1));
        assert!(Arc::ptr_eq(&queue, &turns.queue_after("b", &query("a=1"), at(2))));
        assert!(Arc::ptr_eq(&queue, &turns.queue_after("b", &query("a=1 or c=2"), at(1))));
        assert!(!Arc::ptr_eq(&queue, &turns.queue_after("b", &query("a=2"), at(3))));
        assert!(turns.queue_of("b", [&query("a=2"), &query("a=1")].into_iter()).is_some());
        assert!(turns.queue_of("b", [&query("a=1 or c=2")].into_iter()).is_none());
        assert!(turns.queue_of("other", [&query("a=1")].into_iter()).is_none());
        drop(queue);
        assert!(turns.queue_of("b", [&query("a=1")].into_iter()).is_none() && turns.0.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_turn_lasts_until_it_is_dropped_or_too_long() {
        let (queue, began) = (Arc::<Queue>::default(), Instant::now());
        let turn = |patience| Arc::clone(&queue).turn(began + patience);
        drop(turn(TURN_MAX).await);
        let held = turn(TURN_MAX).await;
        assert!(held.as_ref().is_some_and(Turn::lasts) && began.elapsed().is_zero());
        assert!(turn(TURN_MAX / 2).await.is_none());
        assert!(turn(TURN_MAX * 9).await.is_some());
        assert_eq!(began.elapsed(), TURN_MAX);
        assert!(!held.unwrap().lasts());
    }
}
