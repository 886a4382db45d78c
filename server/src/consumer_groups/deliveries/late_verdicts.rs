//! The verdicts of workers on deliveries that they have lost. A worker gets no copy of an event while its handler runs, so the result of
//! that handler can only arrive late.

use tidemark_storage::Position;

use super::{ConsumerId, DeliveryTracker, NOBODY, Open, Ruling, State};

impl DeliveryTracker {
    /// Whether `consumer` owes its verdict on this attempt, and the event still waits for its next delivery.
    pub(in crate::consumer_groups) fn awaits_late_verdict(
        &self,
        position: Position,
        attempt: u32,
        consumer: ConsumerId,
    ) -> bool {
        matches!(self.state_if_owed(position, attempt, consumer), Some(State::Ready | State::Waiting { .. }))
    }

    /// Whether it owes that verdict, and the loss of the delivery is still on its way into the log.
    pub(in crate::consumer_groups) fn is_recording_loss(
        &self,
        position: Position,
        attempt: u32,
        consumer: ConsumerId,
    ) -> bool {
        self.state_if_owed(position, attempt, consumer) == Some(State::Settling { by: NOBODY })
    }

    fn state_if_owed(&self, position: Position, attempt: u32, consumer: ConsumerId) -> Option<State> {
        let owed_attempt = self.unanswered_by(consumer)?.get(&position)?;
        let open = self.open.get(&position)?;
        (*owed_attempt == attempt && open.awaited_from == Some(consumer)).then_some(open.state)
    }

    /// Lets a late verdict of `consumer` close the event. Returns the attempt that the log expects in it.
    pub(in crate::consumer_groups) fn close_late(&mut self, position: Position, consumer: ConsumerId) -> u32 {
        let state = State::Settling { by: consumer };
        self.change(position, |open| *open = Open { state, is_suspect: false, ..*open });
        self.open[&position].attempts + 1
    }

    /// Lets the event wait as a late nack asks. Its delivery has ended already, so this uses up no attempt.
    pub(in crate::consumer_groups) fn postpone(&mut self, position: Position, until_ms: u64) -> Ruling {
        self.change(position, |open| open.state = State::Waiting { until_ms });
        Ruling::Done
    }
}
