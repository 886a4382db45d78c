//! The verdicts of workers on deliveries that they have lost. A worker gets no copy of an event while its handler runs, so the result of
//! that handler can only arrive late.

use tidemark_storage::Position;

use super::{ConsumerId, DeliveryTracker, Open, Ruling, State};

impl DeliveryTracker {
    /// Whether `consumer` owes its verdict on this attempt, and the event still waits for its next delivery.
    pub(in crate::consumer_groups) fn awaits_late_verdict(
        &self,
        position: Position,
        attempt: u32,
        consumer: ConsumerId,
    ) -> bool {
        let Some(open) = self.open.get(&position) else { return false };
        let is_owed = self.unanswered_by(consumer).and_then(|owed| owed.get(&position)) == Some(&attempt);
        let was_counted = open.has_row && open.attempts == attempt;
        // A replayed event begins with its first attempt again, but has no deferral.
        let was_excused = open.deferrals > 0 && open.attempts + 1 == attempt;
        let is_waiting = matches!(open.state, State::Ready | State::Waiting { .. });
        is_owed && is_waiting && (was_counted || was_excused)
    }

    /// Lets a late verdict of `consumer` close the event. Returns the attempt that the log expects in it.
    pub(in crate::consumer_groups) fn close_late(&mut self, position: Position, consumer: ConsumerId) -> u32 {
        let state = State::Settling { by: consumer };
        self.change(position, |open| *open = Open { state, is_suspect: false, ..*open });
        self.open[&position].attempts + 1
    }

    /// Lets the event wait as a late nack asks. Its loss has been counted or excused already, so this uses up no attempt.
    pub(in crate::consumer_groups) fn postpone(&mut self, position: Position, until_ms: u64) -> Ruling {
        self.change(position, |open| open.state = State::Waiting { until_ms });
        Ruling::Done
    }
}
