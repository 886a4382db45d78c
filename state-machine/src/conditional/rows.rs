//! Writes and removes all rows of a conditional event together: the event, its pending row, its hold, the boundary's counters
//! and its expiry row.

use bytes::Bytes;
use tidemark_storage::{
    Read,
    tables::{self, ConditionalKey, Expiring},
};

use super::{ConditionalEvent, PendingEvent, Row};
use crate::{boundary::Boundary, fault::Fault, state::State};

/// The event with this key if it is still to be decided, and the bytes of its row.
pub(crate) fn pending(
    source: &(impl Read + ?Sized),
    key: &ConditionalKey,
) -> Result<Option<(PendingEvent, usize)>, Fault> {
    let physical = tables::conditional_key(key);
    let Some(value) = source.get(&physical)? else { return Ok(None) };
    Ok(super::decode_pending(&physical, &value)?.map(|event| (event, value.len())))
}

/// The expiry row of the event with this key, for what time will do to it next; nothing if there is no such event.
pub(crate) fn next_end(source: &(impl Read + ?Sized), key: &ConditionalKey) -> Result<Option<Bytes>, Fault> {
    let physical = tables::conditional_key(key);
    let Some(value) = source.get(&physical)? else { return Ok(None) };
    let row = Row::decode(&physical, key, value)?;
    Ok(match (row.event, row.expires_at_ms) {
        (ConditionalEvent::Pending(event), _) => {
            Some(tables::expiry_key(event.due_ms, &Expiring::Wait(*key)))
        }
        (_, Some(expires_at_ms)) => Some(tables::expiry_key(expires_at_ms, &Expiring::Outcome(*key))),
        (_, None) => None,
    })
}

impl State<'_> {
    /// Keeps an event until its time has come, which is not yet.
    pub(crate) fn put_pending(&mut self, boundary: &Boundary, event: &PendingEvent) -> Result<(), Fault> {
        assert!(
            event.due_ms > self.cache.clock.0,
            "a pending event is due after the clock: searches for due events start there"
        );
        let row = event.encode();
        self.count(event.key.boundary, row.len(), true)?;
        if self.has_retention() {
            self.put_hold(boundary, event, row.len())?;
        }
        let place = tables::pending_key(event.key.boundary, event.place(boundary));
        self.overlay.put(place, Bytes::new());
        self.overlay.put(tables::expiry_key(event.due_ms, &Expiring::Wait(event.key)), Bytes::new());
        self.overlay.put(tables::conditional_key(&event.key), row);
        self.cache.upcoming.note_wait(event.due_ms);
        Ok(())
    }

    /// Stores a pending event that has other fields now. The caller gives the size of its old row.
    pub(crate) fn replace_pending(
        &mut self,
        boundary: &Boundary,
        event: &PendingEvent,
        row_bytes: usize,
    ) -> Result<(), Fault> {
        let (row, has_hold) = (event.encode(), self.overlay.get(&event.hold_key(boundary))?.is_some());
        self.recount(event.key.boundary, (row_bytes, row.len()), has_hold)?;
        self.overlay.put(tables::conditional_key(&event.key), row);
        Ok(())
    }

    /// The row also says that the event's bytes are counted as scheduled.
    pub(crate) fn put_hold(
        &mut self,
        boundary: &Boundary,
        event: &PendingEvent,
        row_bytes: usize,
    ) -> Result<(), Fault> {
        self.overlay.put(event.hold_key(boundary), Bytes::new());
        self.counters_of(event.key.boundary)?.scheduled_bytes += row_bytes as u64;
        Ok(())
    }

    /// Removes a pending event and keeps no result. The caller gives the size of its row.
    pub(crate) fn remove_pending(
        &mut self,
        boundary: &Boundary,
        event: &PendingEvent,
        row_bytes: usize,
    ) -> Result<(), Fault> {
        self.uncount(event.key.boundary, row_bytes)?;
        self.counters_of(event.key.boundary)?.scheduled -= 1;
        let hold = event.hold_key(boundary);
        if self.overlay.get(&hold)?.is_some() {
            self.overlay.delete(hold);
            self.counters_of(event.key.boundary)?.scheduled_bytes -= row_bytes as u64;
        }
        self.overlay.delete(tables::pending_key(event.key.boundary, event.place(boundary)));
        self.overlay.delete(tables::expiry_key(event.due_ms, &Expiring::Wait(event.key)));
        self.overlay.delete(tables::conditional_key(&event.key));
        Ok(())
    }

    /// Removes a pending event and stores its result.
    pub(crate) fn decide(
        &mut self,
        boundary: &Boundary,
        (event, row_bytes): (&PendingEvent, usize),
        outcome: ConditionalEvent,
        now_ms: u64,
    ) -> Result<(), Fault> {
        self.remove_pending(boundary, event, row_bytes)?;
        if !matches!(outcome, ConditionalEvent::Happened(_)) {
            self.gone.add(event.key.boundary, event.save_id()?);
        }
        let expires_at_ms = now_ms.saturating_add(boundary.definition.idempotency_retention_ms);
        let row = Row { event: outcome, expires_at_ms: Some(expires_at_ms) };
        self.overlay.put(tables::conditional_key(&event.key), row.encode());
        self.overlay.put(tables::expiry_key(expires_at_ms, &Expiring::Outcome(event.key)), Bytes::new());
        self.cache.upcoming.note_outcome(expires_at_ms);
        Ok(())
    }
}
