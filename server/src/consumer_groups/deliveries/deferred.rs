//! Events whose delivery has failed through no fault of theirs. They wait as retries do, but only in the leader's memory.

use tidemark_storage::Position;

use super::{ConsumerId, DeliveryTracker, Ruling, State};

impl DeliveryTracker {
    /// Takes an event back from `consumer` until `until_ms`, and counts no attempt.
    pub(in crate::consumer_groups) fn defer(
        &mut self,
        position: Position,
        attempt: u32,
        consumer: ConsumerId,
        until_ms: u64,
    ) -> Ruling {
        let ruling = self.change_held(position, attempt, consumer, State::Waiting { until_ms });
        if ruling == Ruling::Done {
            self.change(position, |open| {
                open.deferrals = open.deferrals.saturating_add(1);
                // It may be what breaks the stream each time, and would keep the events beside it from ever arriving.
                open.is_suspect = open.is_carried_over && open.was_cut_off;
                open.was_cut_off |= open.is_carried_over;
            });
        }
        ruling
    }

    pub(in crate::consumer_groups) fn deferrals(&self, position: Position) -> u32 {
        self.open.get(&position).map_or(0, |open| open.deferrals)
    }

    /// The deferred events that the state does not count among its retries.
    pub(in crate::consumer_groups) fn deferred(&self) -> usize {
        self.open.values().filter(|open| open.deferrals > 0 && !open.has_row).count()
    }
}
