//! Events of an ordered group that the tracker leaves in the store, because many earlier ones of their value wait.
//!
//! The search goes on past them, so that one value holds up no other and memory stays bounded. The tracker keeps only
//! where the skipped events of each value lie, and reads that part again after the value has run out of open events.
//!
//! **Invariant**: the tracker takes the events of a value in order. After it has skipped one, it skips all later ones.

use std::collections::{BTreeMap, BTreeSet};

use tidemark_storage::Position;

use super::{DeliveryTracker, Key, Open};

/// With fewer open events the tracker skips nothing.
pub(super) const CROWDED_AT: usize = 10_000;

/// Open events that each value may have in a crowded tracker.
pub(super) const LINE_MIN: usize = 16;

/// The skipped events of a value lie after one position, up to another.
#[derive(Clone, Copy, Debug)]
struct Span {
    after: Position,
    to: Position,
}

/// The values that have skipped events.
#[derive(Debug, Default)]
pub(super) struct Skipped {
    spans: BTreeMap<Key, Span>,
    /// Those without an open event.
    drained: BTreeSet<Key>,
    /// Where the first span begins.
    after: Option<Position>,
}

impl Skipped {
    /// Nothing up to here is skipped; none: nothing at all.
    pub(super) fn after(&self) -> Option<Position> {
        self.after
    }

    /// The last open event of a value was closed.
    pub(super) fn drain(&mut self, key: Key) {
        if self.spans.contains_key(&key) {
            self.drained.insert(key);
        }
    }
}

impl DeliveryTracker {
    /// Skips an event that the search has found, if its value has enough; whether it did.
    pub(super) fn skip(&mut self, position: Position, key: Key) -> bool {
        if let Some(span) = self.skipped.spans.get_mut(&key) {
            span.to = position;
            return true;
        }
        let skips = self.has_enough(key);
        if skips {
            self.skipped.spans.insert(key, Span { after: position.just_before(), to: position });
            self.skipped.after.get_or_insert(position.just_before());
        }
        skips
    }

    /// After which position the store has to be read again, for a value that has run out of open events.
    pub(in crate::consumer_groups) fn refill_after(&self) -> Option<Position> {
        let Skipped { drained, spans, .. } = &self.skipped;
        drained.iter().filter_map(|key| spans.get(key)).map(|span| span.after).min()
    }

    /// Takes skipped events from `events`, which are all unsettled ones after `after` up to `to`, in order.
    pub(in crate::consumer_groups) fn refill(
        &mut self,
        after: Position,
        to: Position,
        events: impl IntoIterator<Item = (Position, Key)>,
    ) {
        let mut stopped = BTreeMap::new();
        for (position, key) in events {
            // A span that begins earlier has events that this read has not seen.
            let is_next = |span: &Span| after <= span.after && span.after < position && position <= span.to;
            if !self.skipped.spans.get(&key).is_some_and(is_next) || self.knows(position) {
                continue;
            }
            if self.has_enough(key) {
                stopped.entry(key).or_insert(position.just_before());
            } else {
                self.insert(position, Open::new(Some(key)));
            }
        }
        let Skipped { spans, drained, .. } = &mut self.skipped;
        spans.retain(|key, span| {
            if after <= span.after {
                span.after = span.after.max(stopped.get(key).copied().unwrap_or(to));
            }
            span.after < span.to
        });
        drained.retain(|key| spans.contains_key(key) && !self.lines.contains_key(key));
        self.skipped.after = spans.values().map(|span| span.after).min();
    }

    fn has_enough(&self, key: Key) -> bool {
        self.open.len() >= CROWDED_AT
            && self.lines.get(&key).is_some_and(|line| line.events.len() >= LINE_MIN)
    }
}
