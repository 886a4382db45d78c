//! Limits an import to a steady number of events per second.

use std::num::NonZeroU32;

use governor::{DefaultDirectRateLimiter, Quota};

/// A fifth of a second is made up for after a delay. Without a bound, a failover of some seconds would be followed by a burst as
/// fast as the cluster can take it.
const BURSTS_PER_SECOND: NonZeroU32 = NonZeroU32::new(5).expect("it is not 0");

/// Paces batches. Each pays for the one before it, so the first goes at once, however large it is.
pub struct RateLimit {
    limiter: DefaultDirectRateLimiter,
    burst: NonZeroU32,
    unpaid_events: u32,
}

impl RateLimit {
    pub fn new(per_second: NonZeroU32) -> Self {
        let burst = per_second.div_ceil(BURSTS_PER_SECOND);
        let limiter = DefaultDirectRateLimiter::direct(Quota::per_second(per_second).allow_burst(burst));
        Self { limiter, burst, unpaid_events: 0 }
    }

    /// Waits until a batch of `events` may go.
    pub async fn admit(&mut self, events: usize) {
        let mut unpaid = std::mem::replace(&mut self.unpaid_events, events.try_into().unwrap_or(u32::MAX));
        while let Some(part) = NonZeroU32::new(unpaid.min(self.burst.get())) {
            self.limiter.until_n_ready(part).await.expect("a part is at most a burst");
            unpaid -= part.get();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_batch_waits_for_all_of_the_one_before_it_but_one_burst() {
        let began = Instant::now();
        let mut rate_limit = RateLimit::new(NonZeroU32::new(1_000).unwrap());
        assert!(rate_limit.admit(500).now_or_never().is_some());
        rate_limit.admit(1).await;
        assert!(began.elapsed() >= Duration::from_millis(299));
    }
}
