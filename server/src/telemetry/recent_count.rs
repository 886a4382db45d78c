//! How often something has happened in the last minute, for pages that need no Prometheus.

pub(crate) const MINUTE_MS: u64 = 60_000;

/// Keeps only the counts of this minute and of the one before.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RecentCount {
    minute: u64,
    current: u64,
    previous: u64,
}

impl RecentCount {
    pub(crate) fn add(&mut self, count: u64, now_ms: u64) {
        *self = self.at(now_ms);
        self.current += count;
    }

    /// It assumes that the previous minute was even.
    pub(crate) fn in_last_minute(self, now_ms: u64) -> u64 {
        let Self { current, previous, .. } = self.at(now_ms);
        let overlap_ms = MINUTE_MS - now_ms % MINUTE_MS;
        current + (previous * overlap_ms).div_ceil(MINUTE_MS)
    }

    fn at(self, now_ms: u64) -> Self {
        let minute = now_ms / MINUTE_MS;
        if minute == self.minute {
            return self;
        }
        Self { minute, current: 0, previous: if minute == self.minute + 1 { self.current } else { 0 } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_rate_is_shown_as_it_is_and_fades_when_it_ends() {
        let mut count = RecentCount::default();
        (0..90).for_each(|second| count.add(10, second * 1_000));
        assert_eq!([90, 150, 180].map(|second| count.in_last_minute(second * 1_000)), [600, 150, 0]);
    }
}
