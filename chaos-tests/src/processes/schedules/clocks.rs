//! Estimates the replicated clock from the answers that a client gets.

use std::time::Duration;

/// By how much the replicated clock is ahead of a client's, in microseconds, as narrowly as answers to saves tell: each
/// was stamped between its request and its answer. It stays the same as long as one node leads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Offset {
    least_us: i64,
    most_us: i64,
}

impl Offset {
    pub(super) const UNKNOWN: Self = Self { least_us: i64::MIN, most_us: i64::MAX };

    /// A save that was sent and answered at these times of the client's has this stamp.
    pub(super) fn narrow(&mut self, sent: Duration, answered: Duration, stamp_ms: i64) {
        self.least_us = self.least_us.max(stamp_ms * 1_000 - micros(answered));
        self.most_us = self.most_us.min((stamp_ms + 1) * 1_000 - micros(sent));
    }

    /// How much is not known; nothing if no clock can be meant.
    pub(super) fn uncertainty(&self) -> Option<Duration> {
        let width = self.most_us.checked_sub(self.least_us)?;
        u64::try_from(width).ok().map(Duration::from_micros)
    }

    /// The latest time, in microseconds, that the replicated clock can have shown at `time` of the client's.
    pub(super) fn latest_us(&self, time: Duration) -> i64 {
        self.most_us.saturating_add(micros(time))
    }
}

fn micros(time: Duration) -> i64 {
    i64::try_from(time.as_micros()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_answer_narrows_what_the_clock_can_be() {
        let ms = Duration::from_millis;
        let mut offset = Offset::UNKNOWN;
        assert_eq!(offset.uncertainty(), None);
        // Ahead by between 990 and 1,001 ms.
        offset.narrow(ms(0), ms(10), 1_000);
        assert_eq!(offset.uncertainty(), Some(ms(11)));
        // Ahead by between 998 and 1,005 ms.
        offset.narrow(ms(96), ms(102), 1_100);
        assert_eq!(offset.uncertainty(), Some(ms(3)));
        assert_eq!(offset.latest_us(ms(5)), 1_006_000);
        // No clock that runs like the client's has all three stamps.
        offset.narrow(ms(200), ms(201), 1_100);
        assert_eq!(offset.uncertainty(), None);
    }
}
