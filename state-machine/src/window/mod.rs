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

use std::collections::{BTreeMap, VecDeque};

use tidemark_storage::{BoundaryHash, EventId, Overlay, Position};

use crate::{boundary::Boundary, context::Observation, fault::Fault, query::LazyFields, stored_event::Event};

use candidates::KnownValues;
use tail::Window;

/// Bytes of event values in all windows together. Above it the windows that were used longest ago go.
const BYTES_MAX: usize = 64 << 20;

/// Windows at a time, for the same reason. Opening one costs several saves, so every busy boundary should keep its own.
const WINDOWS_MAX: usize = 16_384;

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

    /// Drops the window of a boundary whose events have changed.
    pub(crate) fn forget(&mut self, boundary: &Boundary) {
        self.bytes -= self
            .windows
            .remove(&(boundary.hash(), boundary.incarnation))
            .map_or(0, |entry| entry.window.bytes());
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
            self.forget(boundary);
            return Ok(());
        }
        entry.window.advance(overlay, boundary, now_ms)?;
        entry.window.add(boundary, event, known_values, now_ms);
        self.bytes = self.bytes - before + entry.window.bytes();
        self.make_room(id);
        Ok(())
    }

    /// Frees an eighth at once, because finding the oldest ones looks at all.
    fn make_room(&mut self, keep: (BoundaryHash, EventId)) {
        if self.bytes <= BYTES_MAX && self.windows.len() <= WINDOWS_MAX {
            return;
        }
        let others = self.windows.iter().filter(|(id, _)| **id != keep);
        let mut by_use: Vec<_> = others.map(|(id, entry)| (entry.used, *id)).collect();
        by_use.sort_unstable();
        for (_, id) in by_use {
            if self.bytes <= BYTES_MAX / 8 * 7 && self.windows.len() <= WINDOWS_MAX / 8 * 7 {
                return;
            }
            self.bytes -= self.windows.remove(&id).map_or(0, |entry| entry.window.bytes());
        }
    }
}

/// Takes the oldest item. A window that was long once must not keep that memory, which nothing counts.
fn pop_oldest<T>(items: &mut VecDeque<T>) -> Option<T> {
    if items.capacity() / 4 > items.len() {
        items.shrink_to(2 * items.len());
    }
    items.pop_front()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tidemark_proto::record::StoredEvent;
    use tidemark_storage::EventKey;

    use super::*;
    use crate::{
        boundary::{BoundaryDefinition, BoundaryState, Retention},
        query::{Criterion, Operator, Query, Tag},
    };

    const NOW_MS: u64 = 7;

    fn boundary(number: usize) -> Boundary {
        let definition = BoundaryDefinition {
            name: format!("b{number}"),
            description: String::new(),
            time_bucket_ms: 1,
            placement_group: 0,
            idempotency_retention_ms: 1,
            retention: Retention::default(),
            policy: Default::default(),
        };
        Boundary {
            changed_at: Position::START,
            ..Boundary::new(definition, EventId::ZERO, 0, BoundaryState::Active)
        }
    }

    /// Checks a context in `boundary`, and writes an event with `data` there.
    fn save(windows: &mut Windows, boundary: &Boundary, data: &Bytes) {
        let tag = Tag { key: "a".to_owned(), operator: Operator::Eq, value: "1".to_owned() };
        let query = Query { criteria: vec![Criterion { tags: vec![tag] }] };
        let (overlay, observation) = (Overlay::empty(), Observation { query, position: Position::NONE });
        windows.latest_match(&overlay, boundary, &observation, Position::START, NOW_MS).expect("readable");
        let key = EventKey::at(boundary.hash(), Position::new(boundary.clock_bucket(NOW_MS), EventId::MAX));
        let event = Event { key, stored: StoredEvent { data: data.clone(), ..StoredEvent::default() } };
        let values = windows.known_values(boundary, &mut LazyFields::of(&event)).expect("it has a window");
        windows.add(&overlay, boundary, event, values, NOW_MS).expect("readable");
    }

    /// With more than 256 boundaries, nearly every conditional save opened a window.
    #[test]
    fn a_thousand_boundaries_keep_their_windows_and_the_oldest_make_room() {
        let boundaries: Vec<Boundary> = (0..1_100).map(boundary).collect();
        let mut windows = Windows::default();
        boundaries[..1_000].iter().for_each(|boundary| save(&mut windows, boundary, &Bytes::new()));
        assert!(boundaries[..1_000].iter().all(|boundary| windows.has(boundary)));
        let large = Bytes::from(vec![0; 1 << 20]);
        for boundary in &boundaries[1_000..] {
            save(&mut windows, boundary, &large);
            assert!(windows.bytes <= BYTES_MAX);
        }
        assert!(!windows.has(&boundaries[1_000]) && windows.has(&boundaries[1_050]));
        assert_eq!(windows.bytes, windows.windows.values().map(|entry| entry.window.bytes()).sum::<usize>());
    }

    #[test]
    fn a_queue_that_was_long_gives_its_memory_back() {
        let mut items: VecDeque<u64> = (0..10_000).collect();
        assert!((0..9_990).all(|oldest| pop_oldest(&mut items) == Some(oldest)));
        assert!(items.capacity() < 100, "{}", items.capacity());
    }
}
