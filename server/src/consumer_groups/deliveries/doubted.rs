//! Events that consumers may hold across the loss of their node or of the leader. Such an event blocks its value and the floor,
//! even if it expires, but takes no room of `max_in_flight`.

use tidemark_storage::Position;

use super::{ConsumerId, DeliveryTracker};

impl DeliveryTracker {
    pub(super) fn has_room(&self) -> bool {
        let stranded: usize = self.absent.iter().map(|consumer| self.held_by(*consumer)).sum();
        self.open.len() - self.new - self.doubted_retries - stranded < self.definition.max_in_flight as usize
    }

    /// Leaves the events of `consumer` with it until they time out.
    pub(in crate::consumer_groups) fn note_absent(&mut self, consumer: ConsumerId) {
        self.absent.insert(consumer);
        self.absent.retain(|absent| self.consumers.contains_key(absent));
    }

    /// Holds the event at `position` back, or lets it go; whether it is open.
    pub(in crate::consumer_groups) fn set_doubted(&mut self, position: Position, is_doubted: bool) -> bool {
        self.change(position, |open| open.is_doubted = is_doubted);
        self.open.contains_key(&position)
    }

    /// The events that the consumers of this tracker have.
    pub(in crate::consumer_groups) fn held_events(&self) -> Vec<Position> {
        self.held.iter().map(|(_, position)| *position).collect()
    }
}
