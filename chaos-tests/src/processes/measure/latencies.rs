//! Latency percentiles, and saves that measure latency during another operation.

use std::time::Duration;

use tidemark_client::{Client, EventToSave, SaveRequest};
use tokio::time::Instant;

use crate::processes::Error;

/// Times, ascending.
pub(crate) struct Latencies {
    sorted: Vec<Duration>,
}

impl Latencies {
    pub(crate) fn of(times: impl IntoIterator<Item = Duration>) -> Self {
        let mut sorted: Vec<Duration> = times.into_iter().collect();
        sorted.sort_unstable();
        Self { sorted }
    }

    pub(crate) fn count(&self) -> usize {
        self.sorted.len()
    }

    pub(crate) fn max(&self) -> Duration {
        self.sorted.last().copied().unwrap_or_default()
    }

    /// The smallest time that `percent` of them do not exceed.
    pub(crate) fn percentile(&self, percent: usize) -> Duration {
        let rank = (self.sorted.len() * percent).div_ceil(100);
        self.sorted.get(rank.saturating_sub(1)).copied().unwrap_or_default()
    }

    pub(crate) fn shown(&self) -> String {
        format!(
            "p50 {:.2} ms, p99 {:.2} ms, max {:.1} ms",
            milliseconds(self.percentile(50)),
            milliseconds(self.percentile(99)),
            milliseconds(self.max())
        )
    }

    /// Which of these percentiles are not below their limits.
    pub(crate) fn misses(&self, what: &str, limits: &[(usize, Duration)]) -> Vec<String> {
        let missed = limits.iter().filter(|(percent, limit)| self.percentile(*percent) >= *limit);
        let miss = |(percent, limit): &(usize, Duration)| {
            let found = milliseconds(self.percentile(*percent));
            format!("{what}: p{percent} is {found:.2} ms, not below {:.0} ms", milliseconds(*limit))
        };
        missed.map(miss).collect()
    }
}

pub(crate) fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// Saves one event after the other to `boundary` until `meanwhile` is over.
pub(crate) async fn saves_during<T>(
    client: &Client,
    boundary: &str,
    meanwhile: impl Future<Output = T>,
) -> Result<(Latencies, T), Error> {
    let mut times = Vec::new();
    let saving = async {
        loop {
            let began = Instant::now();
            let event = EventToSave::new("Steady", &b"{}"[..]);
            if let Err(error) = client.save(SaveRequest::new(boundary).event(event)).await {
                return error;
            }
            times.push(began.elapsed());
        }
    };
    let over = tokio::select! {
        over = meanwhile => over,
        error = saving => return Err(error.into()),
    };
    Ok((Latencies::of(times), over))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_latencies_that_were_measured() {
        let latencies = Latencies::of((1..=200).rev().map(Duration::from_millis));
        assert_eq!(latencies.percentile(50), Duration::from_millis(100));
        assert_eq!(latencies.percentile(99), Duration::from_millis(198));
        assert_eq!(latencies.max(), Duration::from_millis(200));
        assert_eq!(Latencies::of([]).percentile(99), Duration::ZERO);
    }

    #[test]
    fn a_percentile_that_reaches_its_limit_misses_it() {
        let latencies = Latencies::of((1..=100).map(Duration::from_millis));
        let limits = [(50, Duration::from_millis(50)), (99, Duration::from_millis(100))];
        assert_eq!(latencies.misses("saves", &limits), ["saves: p50 is 50.00 ms, not below 50 ms"]);
    }
}
