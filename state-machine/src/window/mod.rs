//! The newest visible events of boundaries that are written conditionally, in memory, for the tail check.
//!
//! A save that was checked at a frontier needs one more answer in apply: does anything that became visible after it
//! match? A [`Window`] holds what became visible lately, in the order of positions, with the values of the fields that
//! queries ask for. Below its start the events of the store are scanned.
//!
//! **Invariant**: a window is a cache. A replica without one reads the same events from the store and comes to the
//! same answer, so no outcome depends on what a replica remembers.

mod candidates;
mod columns;
mod postings;
mod tail;

use std::collections::BTreeMap;

use tidemark_storage::{BoundaryHash, EventId, Overlay, Position};

use crate::{boundary::Boundary, context::Observation, fault::Fault, query::LazyFields, stored_event::Event};

use candidates::KnownValues;
use tail::Window;

/// Bytes of event values in all windows together. Above it the window that was used longest ago goes.
const BYTES_MAX: usize = 64 << 20;

/// Windows at a time, for the same reason.
const WINDOWS_MAX: usize = 256;

/// The windows of a replica.
#[derive(Debug, Default)]
pub(crate) struct Windows {
    windows: BTreeMap<(BoundaryHash, EventId), Entry>,
    bytes: usize,
    /// Counts uses, to tell which window was used longest ago.
    uses: u64,
}

#[derive(Debug)]
struct Entry {
    window: Window,
    used: u64,
}

impl Windows {
    /// The latest event after `frontier` that is visible at `now_ms` and matches the observation's query;
    /// [`Position::NONE`] if there is none.
    pub(crate) fn latest_match(
        &mut self,
        overlay: &Overlay<'_>,
        boundary: &Boundary,
        observation: &Observation,
        frontier: Position,
        now_ms: u64,
    ) -> Result<Position, Fault> {
        let id = (boundary.hash(), boundary.incarnation);
        self.uses += 1;
        if !self.windows.contains_key(&id) {
            let window = Window::open(overlay, boundary, frontier, now_ms)?;
            self.bytes += window.bytes();
            self.windows.insert(id, Entry { window, used: self.uses });
        }
        let entry = self.windows.get_mut(&id).expect("it was just opened");
        entry.used = self.uses;
        let before = entry.window.bytes();
        entry.window.advance(overlay, boundary, now_ms)?;
        self.bytes = self.bytes - before + entry.window.bytes();
        let latest = entry.window.latest_match(overlay, boundary, observation, frontier, now_ms)?;
        self.make_room(id);
        Ok(latest)
    }

    /// Whether the boundary has a window.
    pub(crate) fn has(&self, boundary: &Boundary) -> bool {
        self.windows.contains_key(&(boundary.hash(), boundary.incarnation))
    }

    /// The values of a new event in the fields that its boundary's window knows; `None` without a window.
    pub(crate) fn known_values(
        &mut self,
        boundary: &Boundary,
        fields: &mut LazyFields<'_>,
    ) -> Option<KnownValues> {
        let entry = self.windows.get_mut(&(boundary.hash(), boundary.incarnation))?;
        Some(entry.window.known_values(fields))
    }

    /// Takes note of an event that an entry at `now_ms` is about to write.
    pub(crate) fn add(
        &mut self,
        overlay: &Overlay<'_>,
        boundary: &Boundary,
        event: Event,
        known_values: KnownValues,
        now_ms: u64,
    ) -> Result<(), Fault> {
        let id = (boundary.hash(), boundary.incarnation);
        let Some(entry) = self.windows.get_mut(&id) else { return Ok(()) };
        let before = entry.window.bytes();
        if entry.window.is_idle() {
            // No tail check has used the window for a long time, and maintaining it slows every save.
            self.windows.remove(&id);
            self.bytes -= before;
            return Ok(());
        }
        entry.window.advance(overlay, boundary, now_ms)?;
        entry.window.add(boundary, event, known_values, now_ms);
        self.bytes = self.bytes - before + entry.window.bytes();
        self.make_room(id);
        Ok(())
    }

    fn make_room(&mut self, keep: (BoundaryHash, EventId)) {
        while self.bytes > BYTES_MAX || self.windows.len() > WINDOWS_MAX {
            let others = self.windows.iter().filter(|(id, _)| **id != keep);
            let Some((oldest, _)) = others.min_by_key(|(_, entry)| entry.used) else { return };
            let oldest = *oldest;
            if let Some(entry) = self.windows.remove(&oldest) {
                self.bytes -= entry.window.bytes();
            }
        }
    }
}
