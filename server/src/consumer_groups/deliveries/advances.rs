//! How far the floor and the settled ranges of a group can move.

use tidemark_storage::Position;

use super::{Advance, DeliveryTracker, JOINED_AT, just_after};

/// Floors and joined ranges that one command advances for a group.
const ADVANCES_MAX: usize = 64;

impl DeliveryTracker {
    /// Where nothing is left to deliver and the state does not know it yet.
    pub(in crate::consumer_groups) fn advances(&self) -> Vec<Advance> {
        let mut advances = Vec::new();
        let end = self.end_behind(self.floor);
        let is_worth_it = self.is_floor_wanted
            || end.prepare_position != self.floor.prepare_position
            || self.settled.first().is_some_and(|first| *first <= end);
        if end > self.floor && is_worth_it {
            advances.push(Advance { after: None, to: end });
        }
        if self.settled.len() < JOINED_AT {
            return advances;
        }
        let mut joined_to = end.max(self.floor);
        while advances.len() < ADVANCES_MAX
            && let Some(first) = self.settled.range(just_after(joined_to)..).next()
            && *first <= self.known_to()
        {
            let hole = self.open.range(..*first).next_back().map(|(position, _)| *position);
            let to = self.end_behind(*first);
            advances.push(Advance { after: hole, to });
            joined_to = to;
        }
        advances
    }

    /// Retention waits for the floor. It may wait for a scheduled event, which has come due without a new event id.
    pub(in crate::consumer_groups) fn want_floor(&mut self) {
        self.is_floor_wanted = true;
    }

    /// By how many event ids the floor lags, if nothing after it concerns the group.
    pub(in crate::consumer_groups) fn idle_lag(&self) -> Option<u64> {
        let lag = self.cursor.prepare_position.abs_diff(self.floor.prepare_position);
        (self.open.is_empty() && self.settled.is_empty()).then_some(lag)
    }

    /// How far nothing is open after `position`. Events that wait are known ahead of the cursor, but not what lies
    /// between.
    fn end_behind(&self, position: Position) -> Position {
        let next = self.open.range(just_after(position)..).next();
        next.map_or(self.known_to(), |(open, _)| open.just_before().min(self.known_to()))
    }

    /// The state has taken `advance` over, and has its floor there.
    pub(in crate::consumer_groups) fn advanced(&mut self, advance: Advance, floor: Position) {
        self.floor = self.floor.max(floor);
        self.is_floor_wanted = false;
        let from = advance.after.unwrap_or(Position::START);
        self.settled.retain(|settled| *settled > floor && !(from < *settled && *settled <= advance.to));
    }

    /// Every event up to here that is not open is settled, or does not match.
    fn known_to(&self) -> Position {
        self.skipped.after().map_or(self.cursor, |after| after.min(self.cursor))
    }

    /// Notes that the state has a settled range at `position`. Among skipped events ranges cannot be joined.
    pub(super) fn note_settled(&mut self, position: Position) {
        if position > self.floor && self.skipped.after().is_none_or(|after| position <= after) {
            self.settled.insert(position);
        }
    }
}
