//! The pace at which background work reads the history, so that it leaves room for saves.

use std::time::Duration;

use tokio::time::Instant;

use crate::environment::REST_MIN;

/// A replica counts as busy for this long after it has applied a save.
const BUSY_FOR: Duration = Duration::from_millis(100);

/// The size of a step, and the pause after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// Events that one step reads.
    pub rows: usize,
    /// The pause after a step, as a multiple of its duration.
    rest: u32,
}

impl Pace {
    /// The pause after a step of this duration.
    pub fn rest_after(self, took: Duration) -> Duration {
        REST_MIN.max(took * self.rest)
    }
}

/// Steps of a few milliseconds, for half of the time.
const IDLE: Pace = Pace { rows: 256, rest: 1 };

/// Steps of less than a millisecond, for at most a quarter of the time.
const BUSY: Pace = Pace { rows: 64, rest: 3 };

/// Chooses the pace by how recently events were saved.
pub struct Pacer {
    last_event_id: u64,
    busy_until: Instant,
}

impl Pacer {
    /// Begins at the pace of an idle replica.
    pub fn new(last_event_id: u64) -> Self {
        Self { last_event_id, busy_until: Instant::now() }
    }

    /// The pace of the next step.
    pub fn pace(&mut self, last_event_id: u64, now: Instant) -> Pace {
        if last_event_id != self.last_event_id {
            *self = Self { last_event_id, busy_until: now + BUSY_FOR };
        }
        if now < self.busy_until { BUSY } else { IDLE }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_slows_down_while_events_are_saved_and_speeds_up_after_them() {
        let began = Instant::now();
        let mut pacer = Pacer { last_event_id: 7, busy_until: began };
        let steps = [(0, 7), (5, 8), (104, 8), (105, 8), (500, 9)];
        let paces =
            steps.map(|(ms, last_event_id)| pacer.pace(last_event_id, began + Duration::from_millis(ms)));
        assert_eq!(paces, [IDLE, BUSY, BUSY, IDLE, BUSY]);
    }
}
