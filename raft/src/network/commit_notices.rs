//! Lets the commit index travel with the next entry.
//!
//! After each commit openraft sends every follower an append without entries. Under steady writes the next entry follows at
//! once and carries the same commit index, so such a notice waits a moment to be replaced by it.

use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use tidemark_state_machine::seeded;
use tokio::{sync::watch, time::Instant};

/// How long a notice waits. The timer may add another millisecond.
const HOLD: Duration = Duration::from_millis(1);

/// Writes are steady from this score on. A notice adds one if an entry follows it soon, and takes [`MISS`] otherwise.
const STEADY_AFTER: u32 = 8;
const SCORE_MAX: u32 = 2 * STEADY_AFTER;
const MISS: u32 = 2;

/// `requests` without the notices that a later request has replaced. A change of `reads` releases a notice: a follower has
/// asked for a read index, and will wait for that commit.
pub(super) fn coalesce<S: Stream + Unpin>(
    requests: S,
    is_notice: fn(&S::Item) -> bool,
    reads: watch::Receiver<()>,
) -> impl Stream<Item = S::Item> {
    let coalescer = Coalescer {
        requests: requests.fuse(),
        is_notice,
        reads,
        entry_at: Instant::now(),
        notice_at: None,
        score: 0,
    };
    stream::unfold(coalescer, |mut coalescer| async move { Some((coalescer.next().await?, coalescer)) })
}

struct Coalescer<S: Stream> {
    requests: stream::Fuse<S>,
    is_notice: fn(&S::Item) -> bool,
    reads: watch::Receiver<()>,
    entry_at: Instant,
    /// When the first notice after the last entry came.
    notice_at: Option<Instant>,
    /// See [`STEADY_AFTER`].
    score: u32,
}

impl<S: Stream + Unpin> Coalescer<S> {
    async fn next(&mut self) -> Option<S::Item> {
        let mut request = self.requests.next().await?;
        while (self.is_notice)(&request) {
            let until = *self.notice_at.get_or_insert_with(Instant::now) + HOLD;
            if self.score < STEADY_AFTER {
                return Some(request);
            }
            let next = tokio::select! {
                biased;
                _ = self.reads.changed() => {
                    self.score = 0;
                    None
                }
                () = tokio::time::sleep_until(until), if !seeded!(NoticeNeverSent) => None,
                next = self.requests.next() => next,
            };
            let Some(next) = next else {
                return Some(request);
            };
            request = next;
        }
        let now = Instant::now();
        if let Some(notice_at) = self.notice_at.take() {
            // The timer's extra millisecond counts only where a commit takes that long anyway.
            let is_soon = now - notice_at <= (notice_at - self.entry_at).clamp(HOLD, 2 * HOLD);
            self.score =
                if is_soon { SCORE_MAX.min(self.score + 1) } else { self.score.saturating_sub(MISS) };
        }
        self.entry_at = now;
        Some(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends `rounds` of an entry and a notice, with `pause` before each entry. Returns how many notices passed, and the
    /// delay of the last one.
    async fn passed(rounds: u32, pause: Duration, is_read: bool) -> (u32, Duration) {
        passed_with(rounds, |_| pause, is_read).await
    }

    async fn passed_with(
        rounds: u32,
        pause: impl Fn(u32) -> Duration + Copy,
        is_read: bool,
    ) -> (u32, Duration) {
        let reads = &watch::Sender::new(());
        let requests = stream::iter(1..=2 * rounds).then(|number| async move {
            let pause = pause(number / 2);
            if number % 2 == 1 && !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
            if number == 2 * rounds && is_read {
                reads.send_replace(());
            }
            (number, Instant::now())
        });
        let requests = Box::pin(requests.chain(stream::pending()));
        let mut sent = Box::pin(coalesce(requests, |(number, _)| number % 2 == 0, reads.subscribe()));
        let mut counts = [0, 0];
        loop {
            let (number, made_at) = sent.next().await.unwrap();
            counts[number as usize % 2] += 1;
            if number == 2 * rounds {
                assert_eq!(counts[1], rounds, "every entry is sent");
                return (counts[0], made_at.elapsed());
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn steady_writes_replace_notices_and_the_last_one_is_still_sent() {
        assert_eq!(passed(100, Duration::ZERO, false).await, (STEADY_AFTER + 1, HOLD));
    }

    #[tokio::test(start_paused = true)]
    async fn occasional_writes_are_announced_at_once() {
        assert_eq!(passed(100, 5 * HOLD, false).await, (100, Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn a_single_pause_does_not_end_steady_writes_and_many_do() {
        let every_tenth = |round| if round % 10 == 9 { 5 * HOLD } else { Duration::ZERO };
        assert!(passed_with(100, every_tenth, false).await.0 < 25);
        let slowing = |round| if round >= 90 { 5 * HOLD } else { Duration::ZERO };
        assert_eq!(passed_with(100, slowing, false).await.1, Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_at_a_follower_releases_the_notice() {
        assert_eq!(passed(100, Duration::ZERO, true).await, (STEADY_AFTER + 1, Duration::ZERO));
    }

    #[cfg(feature = "seeded-faults")]
    #[tokio::test(start_paused = true)]
    async fn a_notice_that_is_never_sent_is_found() {
        let _planted = tidemark_state_machine::seeded_faults::SeededFault::NoticeNeverSent.plant();
        assert!(tokio::time::timeout(1_000 * HOLD, passed(100, Duration::ZERO, false)).await.is_err());
    }
}
