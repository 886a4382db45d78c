//! Holds back the values that consumers of an earlier leader may have, and tells the next leader what its own consumers have.
//!
//! **Invariant**: nothing is sent before the search has passed all doubtful events, so their values are known.

use std::time::Duration;

use tidemark_state_machine::seeded;
use tidemark_storage::Position;
use tokio::time::Instant;

use super::{Dispatcher, holds_for};

impl Dispatcher {
    /// Whether events can be sent at all.
    pub(super) fn is_open(&self) -> bool {
        let is_allowed = self.order.is_none() || *self.delivers_in.borrow() == Some(self.term);
        is_allowed && self.is_complete && !self.doubts_all() && !self.seeks_doubtful()
    }

    /// Whether the whole group waits. It then keeps its floor and its retries, from which another leader learns the same.
    pub(super) fn doubts_all(&self) -> bool {
        self.doubt.as_ref().is_some_and(|doubt| doubt.is_total)
    }

    pub(super) fn seeks_doubtful(&self) -> bool {
        self.doubt.as_ref().is_some_and(|doubt| {
            !doubt.is_total && (!self.is_complete || self.tracker.cursor() < doubt.end())
        })
    }

    /// The value of a doubtful event cannot be known.
    pub(super) fn note_loss(&mut self) {
        if let Some(doubt) = &mut self.doubt {
            doubt.is_total |= !seeded!(LossesUnnoticed);
        }
    }

    /// Holds back an event that the tracker was just shown, if it is doubtful.
    pub(super) fn hold_back(&mut self, position: Position, has_body: bool) {
        let Some(doubt) = self.doubt.as_ref().filter(|doubt| !doubt.is_total && doubt.covers(position))
        else {
            return;
        };
        // An event that the tracker has skipped waits for earlier ones of its value, but those need not be listed.
        if has_body && self.tracker.set_doubted(position, true) {
            self.doubted.push(position);
        } else if !has_body || doubt.listed.contains(&position) {
            self.note_loss();
        }
    }

    pub(super) fn end_doubt(&mut self) {
        let is_baseless = self.doubted.is_empty() && !self.doubts_all() && !self.seeks_doubtful();
        if self.doubt.take_if(|doubt| is_baseless || doubt.until <= Instant::now()).is_some() {
            for position in std::mem::take(&mut self.doubted) {
                self.tracker.set_doubted(position, false);
            }
            self.may_advance = true;
        }
    }

    /// How long the consumers of this task may go on processing events.
    pub(super) fn held_for(&self) -> Duration {
        if self.tracker.held() == 0 { Duration::ZERO } else { holds_for(&self.group.definition) }
    }

    /// Lets recalled consumers and the leader go, as soon as the events are settled or the time is up.
    pub(super) fn wind_down(&mut self) {
        let (now, tracker) = (Instant::now(), &self.tracker);
        self.consumers
            .retain(|id, consumer| consumer.leaves_at.is_none_or(|at| now < at && tracker.held_by(*id) > 0));
        let is_logged = self.settle.is_none() && self.queue.is_empty();
        if let Some((reply, _)) =
            self.handover.take_if(|(_, until)| *until <= now || is_logged && tracker.held() == 0)
        {
            let _ = reply.send(match self.doubt.as_ref().filter(|doubt| doubt.is_total) {
                Some(doubt) => (Vec::new(), self.held_for().max(doubt.until - now)),
                None => (tracker.held_events(), self.held_for()),
            });
        }
    }
}
