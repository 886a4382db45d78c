//! Caches the recent idempotency keys of each boundary. For a new key that begins with its time, the cache shows
//! without a lookup that the store has no row.
//!
//! **Invariant**: every row whose key lies in the span of its boundary has its key here, so a key that is not here has no row.
//! It is a cache: no outcome depends on what a replica remembers.

use std::{
    collections::BTreeMap,
    ops::{ControlFlow, Range},
};

use tidemark_storage::{
    BoundaryHash, Direction, KeyRange, Overlay,
    tables::{self, IdempotencyKey},
};

use crate::fault::Fault;

/// What a client's key is remembered by, read as a number, which keeps the order.
type KeyNumber = u128;

/// Boundaries at a time, and keys of all of them; beyond either the cache is cleared.
const BOUNDARIES_MAX: usize = 16_384;
const ALL_KEYS_MAX: usize = 1 << 20;

/// Keys of one boundary. Above it the older half goes.
const KEYS_MAX: usize = 16_384;

/// A new key nearly always sorts among this many last ones.
const NEWEST_KEYS: usize = 64;

/// Keys that are older than the clock by more than this are looked up in the store. The margin covers a save's
/// travel time from the client.
const LAG_MS: u64 = 1_000;

/// Clocks of clients may be ahead by this much.
const AHEAD_MS: u64 = 3_600_000;

/// The newest keys of all boundaries that are written to.
#[derive(Debug, Default)]
pub(crate) struct RecentKeys {
    spans: BTreeMap<BoundaryHash, Span>,
    /// Of all spans.
    keys: usize,
}

impl RecentKeys {
    /// Whether there may be a row of `key`; if not, there is none.
    pub(crate) fn may_have(
        &mut self,
        overlay: &Overlay<'_>,
        key: &IdempotencyKey,
        now_ms: u64,
    ) -> Result<bool, Fault> {
        if !tables::is_uuid_v7(&key.key_hash) {
            return Ok(true);
        }
        if self.spans.len() > BOUNDARIES_MAX || self.keys > ALL_KEYS_MAX {
            *self = Self::default();
        }
        if self.spans.get(&key.boundary).is_none_or(|span| now_ms >= span.renew_at_ms) {
            let span = Span::read(overlay, key.boundary, now_ms)?;
            self.keys += span.keys.len();
            self.keys -= self.spans.insert(key.boundary, span).map_or(0, |earlier| earlier.keys.len());
        }
        let (span, number) = (&self.spans[&key.boundary], KeyNumber::from_be_bytes(key.key_hash));
        Ok(!span.covers.contains(&number) || span.search(number).is_ok())
    }

    /// Notes a key whose row is being written.
    pub(crate) fn add(&mut self, key: &IdempotencyKey) {
        if let Some(span) = self.spans.get_mut(&key.boundary) {
            self.keys -= span.keys.len();
            span.add(KeyNumber::from_be_bytes(key.key_hash));
            self.keys += span.keys.len();
        }
    }
}

/// The keys of one boundary between two times.
#[derive(Debug)]
struct Span {
    covers: Range<KeyNumber>,
    /// Ascending. New keys are among the largest, so hardly any others have to move for them.
    keys: Vec<KeyNumber>,
    /// From then on keys of the present may lie after the span.
    renew_at_ms: u64,
}

impl Span {
    fn read(overlay: &Overlay<'_>, boundary: BoundaryHash, now_ms: u64) -> Result<Self, Fault> {
        let end_ms = now_ms.saturating_add(2 * AHEAD_MS);
        let covers = first_at(now_ms.saturating_sub(LAG_MS))..first_at(end_ms);
        let mut span = Self { covers, keys: Vec::new(), renew_at_ms: now_ms.saturating_add(AHEAD_MS) };
        let physical = |number: KeyNumber| {
            tables::idempotency_key(&IdempotencyKey { boundary, key_hash: number.to_be_bytes() })
        };
        let range = KeyRange::new(physical(span.covers.start), physical(span.covers.end));
        let mut fault = None;
        overlay.scan(&range, Direction::Descending, &mut |key, _| {
            match tables::parse_idempotency_key(key) {
                Ok(found) if span.keys.len() < KEYS_MAX => {
                    span.keys.push(KeyNumber::from_be_bytes(found.key_hash));
                    return ControlFlow::Continue(());
                }
                // What lies below the last one that was taken is not known.
                Ok(_) => span.covers.start = *span.keys.last().expect("it is full"),
                Err(error) => fault = Some(error),
            }
            ControlFlow::Break(())
        })?;
        span.keys.reverse();
        fault.map_or(Ok(span), |error| Err(error.into()))
    }

    /// A binary search that tries the newest keys first: the others are not in the processor's cache.
    fn search(&self, key: KeyNumber) -> Result<usize, usize> {
        let from =
            self.keys.len().checked_sub(NEWEST_KEYS).filter(|from| self.keys[*from] <= key).unwrap_or(0);
        self.keys[from..].binary_search(&key).map(|at| from + at).map_err(|at| from + at)
    }

    fn add(&mut self, key: KeyNumber) {
        if !self.covers.contains(&key) {
            return;
        }
        if let Err(place) = self.search(key) {
            self.keys.insert(place, key);
        }
        if self.keys.len() > KEYS_MAX {
            self.keys.drain(..KEYS_MAX / 2);
            self.covers.start = self.keys[0];
        }
    }
}

/// The first key that begins with this time, in milliseconds since 1970.
fn first_at(time_ms: u64) -> KeyNumber {
    // 48 bits last until the year 10889.
    let time_ms = time_ms.min((1 << 48) - 1);
    KeyNumber::from(time_ms) << 80
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const BOUNDARY: BoundaryHash = BoundaryHash(7);
    const NOW_MS: u64 = 1_750_000_000_000;

    /// The `number`th key that was made at this time.
    fn made_at(time_ms: u64, number: u64) -> IdempotencyKey {
        let mut key_hash = first_at(time_ms).to_be_bytes();
        key_hash[6] = 0x70;
        key_hash[8..].copy_from_slice(&number.to_be_bytes());
        IdempotencyKey { boundary: BOUNDARY, key_hash }
    }

    fn store(overlay: &mut Overlay<'_>, key: &IdempotencyKey) {
        overlay.put(tables::idempotency_key(key), Bytes::new());
    }

    #[test]
    fn only_keys_that_were_accepted_are_looked_for() {
        let (mut overlay, mut newest) = (Overlay::empty(), RecentKeys::default());
        let stored = made_at(NOW_MS - 5, 1);
        store(&mut overlay, &stored);
        assert!(newest.may_have(&overlay, &stored, NOW_MS).expect("readable"));
        let added = made_at(NOW_MS + 5, 1);
        assert!(!newest.may_have(&overlay, &added, NOW_MS).expect("readable"));
        newest.add(&added);
        assert!(newest.may_have(&overlay, &added, NOW_MS).expect("readable"));
        for unknown in [made_at(NOW_MS - 2_000, 1), made_at(NOW_MS + 3 * AHEAD_MS, 1)] {
            assert!(newest.may_have(&overlay, &unknown, NOW_MS).expect("readable"), "it is outside");
        }
        let hashed = IdempotencyKey { key_hash: first_at(NOW_MS).to_be_bytes(), ..stored };
        assert!(newest.may_have(&overlay, &hashed, NOW_MS).expect("readable"));
    }

    #[test]
    fn a_span_moves_on_with_the_clock() {
        let (mut overlay, mut newest) = (Overlay::empty(), RecentKeys::default());
        assert!(!newest.may_have(&overlay, &made_at(NOW_MS, 1), NOW_MS).expect("readable"));
        let later_ms = NOW_MS + 3 * AHEAD_MS;
        // Its row was written while the span did not reach so far.
        let key = made_at(later_ms, 1);
        newest.add(&key);
        store(&mut overlay, &key);
        assert!(newest.may_have(&overlay, &key, later_ms).expect("readable"));
        assert!(!newest.may_have(&overlay, &made_at(later_ms, 2), later_ms).expect("readable"));
    }

    /// With more than 256 boundaries, nearly every save read the span of its boundary again.
    #[test]
    fn a_thousand_boundaries_keep_their_spans_until_their_keys_are_too_many() {
        let (overlay, mut newest) = (Overlay::empty(), RecentKeys::default());
        for number in 0..=ALL_KEYS_MAX as u64 + 1 {
            let key = IdempotencyKey { boundary: BoundaryHash(number % 1_000), ..made_at(NOW_MS, number) };
            assert_eq!((newest.spans.len() as u64, newest.keys as u64), (number.min(1_000), number));
            newest.may_have(&overlay, &key, NOW_MS).expect("readable");
            newest.add(&key);
        }
        assert_eq!((newest.spans.len(), newest.keys), (1, 1));
    }

    #[test]
    fn what_is_forgotten_is_looked_for() {
        let (mut overlay, mut newest) = (Overlay::empty(), RecentKeys::default());
        let keys: Vec<_> = (0..2 * KEYS_MAX as u64).map(|number| made_at(NOW_MS, number)).collect();
        assert!(!newest.may_have(&overlay, &keys[0], NOW_MS).expect("readable"));
        for key in &keys {
            newest.add(key);
            store(&mut overlay, key);
        }
        let again = &mut RecentKeys::default();
        for newest in [&mut newest, again] {
            for key in &keys {
                assert!(newest.may_have(&overlay, key, NOW_MS).expect("readable"));
            }
            assert!(newest.spans[&BOUNDARY].keys.len() <= KEYS_MAX);
            assert!(!newest.may_have(&overlay, &made_at(NOW_MS + 1, 0), NOW_MS).expect("readable"));
        }
    }
}
