//! The median and maximum of measured times, for reports.

use std::time::Duration;

use serde::Serialize;

/// Largest and median.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Times {
    pub(crate) count: usize,
    pub(crate) median_ms: u64,
    pub(crate) max_ms: u64,
}

impl Times {
    pub(crate) fn of(times: impl Iterator<Item = u64>) -> Self {
        let mut sorted: Vec<u64> = times.collect();
        sorted.sort_unstable();
        let count = sorted.len();
        let median_ms = sorted.get(count.saturating_sub(1) / 2).copied().unwrap_or(0);
        Self { count, median_ms, max_ms: sorted.last().copied().unwrap_or(0) }
    }
}

/// Whole milliseconds.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_an_even_count_is_the_lower_one_and_of_nothing_zero() {
        assert_eq!(Times::of([4, 1, 9, 2].into_iter()), Times { count: 4, median_ms: 2, max_ms: 9 });
        assert_eq!(Times::of([4, 1, 9].into_iter()), Times { count: 3, median_ms: 4, max_ms: 9 });
        assert_eq!(Times::of(std::iter::empty()), Times::default());
    }
}
