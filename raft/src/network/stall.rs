//! A time-out for calls that send much: it counts from the last message, not from the beginning.

use std::{sync::Arc, time::Duration};

use futures::StreamExt;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::peer::Stream;

/// When something was sent last.
pub(super) struct Sending(Arc<Mutex<Instant>>);

impl Sending {
    /// Begins now.
    pub(super) fn begin() -> Self {
        Self(Arc::new(Mutex::new(Instant::now())))
    }

    /// `messages`, each of which shows that the call goes on.
    pub(super) fn watch<T: Send + 'static>(&self, messages: Stream<T>) -> Stream<T> {
        let last = Arc::clone(&self.0);
        messages.inspect(move |_| *last.lock() = Instant::now()).boxed()
    }

    /// The answer; nothing if it does not come within `patience` of the last message.
    pub(super) async fn within<T>(&self, patience: Duration, answer: impl Future<Output = T>) -> Option<T> {
        let mut answer = std::pin::pin!(answer);
        loop {
            let give_up = *self.0.lock() + patience;
            if let Ok(answer) = tokio::time::timeout_at(give_up, &mut answer).await {
                return Some(answer);
            }
            if *self.0.lock() + patience <= Instant::now() {
                return None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// How long a call of `count` messages takes that come after `pause` each; nothing if it is given up.
    async fn call(count: u32, pause: Duration) -> Option<Duration> {
        let (began, sending) = (Instant::now(), Sending::begin());
        let messages = futures::stream::iter(0..count).then(move |_| tokio::time::sleep(pause)).boxed();
        let received = sending.watch(messages).count();
        sending.within(MINUTE, received).await.map(|_| began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_may_take_long_but_not_stand_still() {
        assert_eq!(call(100, MINUTE / 2).await, Some(MINUTE * 50));
        assert_eq!(call(3, MINUTE * 2).await, None);
    }
}
