//! Expires idempotency rows. The expiry table holds one list of keys per log entry and expiry time.
//!
//! A list is removed from its front, over several entries of the log if it is long; one replicated row says how
//! far that has come. So an entry adds one expiry row for all of its saves, and removes a bounded number of rows.
//!
//! **Invariant**: every idempotency row stands in exactly one list, after the removed part, under the time at which
//! the row expires; and every key there has its row. So removing both by the list alone is safe.

use std::{collections::BTreeMap, ops::ControlFlow};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tidemark_storage::{
    Direction, EventId, KeyRange, Read,
    tables::{self, Expiring, IdempotencyKey},
};

use crate::{fault::Fault, state::State};

/// Each request removes at most this many expired idempotency rows: twice what it can add, so that the table
/// shrinks under load, and bounded, so that apply stays so.
pub(crate) const ROWS_PER_REQUEST_MAX: usize = 2;

/// Names one list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct List {
    expires_at_ms: u64,
    first_event_id: EventId,
}

impl List {
    fn key(&self) -> Bytes {
        let row = Expiring::Idempotency { first_event_id: self.first_event_id };
        tables::expiry_key(self.expires_at_ms, &row)
    }
}

/// How much of the list that is being removed is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Removed {
    list: List,
    keys: u32,
}

const REMOVED_LENGTH: usize = 8 + 8 + 4;

impl Removed {
    /// Reads the row; nothing if no list is partly removed.
    pub(crate) fn read(source: &(impl Read + ?Sized)) -> Result<Option<Self>, Fault> {
        let physical = tables::expiry_removed_key();
        let Some(mut row) = source.get(&physical)? else { return Ok(None) };
        let corrupt = || Fault::CorruptRow { table: "metadata", key: physical.to_vec(), source: None };
        if row.len() != REMOVED_LENGTH {
            return Err(corrupt());
        }
        let expires_at_ms = row.get_u64();
        let first_event_id = EventId::new(row.get_u64()).map_err(|_| corrupt())?;
        Ok(Some(Self { list: List { expires_at_ms, first_event_id }, keys: row.get_u32() }))
    }

    /// How many keys are gone from the list with this physical key.
    pub(crate) fn keys_of(&self, list: &[u8]) -> usize {
        if self.list.key() == list { self.keys as usize } else { 0 }
    }

    fn encode(&self) -> Bytes {
        let mut row = BytesMut::with_capacity(REMOVED_LENGTH);
        row.put_u64(self.list.expires_at_ms);
        row.put_u64(self.list.first_event_id.get());
        row.put_u32(self.keys);
        row.freeze()
    }
}

/// The keys that the saves of one entry were accepted under, by the time at which they expire: boundaries may
/// remember keys for different times.
#[derive(Debug, Default)]
pub(crate) struct Accepted(BTreeMap<u64, Vec<IdempotencyKey>>);

impl Accepted {
    pub(super) fn add(&mut self, expires_at_ms: u64, key: IdempotencyKey) {
        self.0.entry(expires_at_ms).or_default().push(key);
    }

    /// Writes the lists of the entry whose ids begin at `first_event_id`.
    pub(crate) fn store(self, state: &mut State<'_>, first_event_id: EventId) {
        for (expires_at_ms, keys) in self.0 {
            list(state, expires_at_ms, first_event_id, &keys);
        }
    }
}

/// Writes one list.
pub(crate) fn list(
    state: &mut State<'_>,
    expires_at_ms: u64,
    first_event_id: EventId,
    keys: &[IdempotencyKey],
) {
    let list = List { expires_at_ms, first_event_id };
    state.overlay.put(list.key(), tables::idempotency_keys(keys));
    let cache = &mut state.cache;
    cache.nothing_expires_before_ms = cache.nothing_expires_before_ms.min(expires_at_ms);
}

/// Takes `key` off the list that it expired with at `expired_at_ms`, because a new row takes the place of its row.
/// `written_id` is the id of an event of the save that the row stood for.
pub(crate) fn unlist(
    state: &mut State<'_>,
    key: &IdempotencyKey,
    expired_at_ms: u64,
    written_id: EventId,
) -> Result<(), Fault> {
    // The ids of an entry follow each other, so its list is the last one that begins no later than the save.
    let list_of = |first_event_id| List { expires_at_ms: expired_at_ms, first_event_id };
    let next_id = written_id.checked_add(1).unwrap_or(EventId::MAX);
    let range = KeyRange::new(list_of(EventId::ZERO).key(), list_of(next_id).key());
    let mut found = None;
    state.overlay.scan(&range, Direction::Descending, &mut |physical, value| {
        found = Some((Bytes::copy_from_slice(physical), Bytes::copy_from_slice(value)));
        ControlFlow::Break(())
    })?;
    let missing =
        || Fault::CorruptRow { table: "expiry", key: list_of(written_id).key().to_vec(), source: None };
    let (physical, value) = found.ok_or_else(missing)?;
    let list = match tables::parse_expiry_key(&physical)? {
        (expires_at_ms, Expiring::Idempotency { first_event_id }) => List { expires_at_ms, first_event_id },
        (_, Expiring::Event(_) | Expiring::Wait(_) | Expiring::Outcome(_)) => return Err(missing()),
    };
    let mut keys: Vec<_> = tables::parse_idempotency_keys(&value)?.collect();
    let gone = removed_keys(state, list);
    let at = keys.iter().skip(gone).position(|listed| listed == key).ok_or_else(missing)?;
    keys.remove(gone + at);
    if keys.len() > gone {
        state.overlay.put(physical, tables::idempotency_keys(&keys));
    } else {
        state.overlay.delete(physical);
        // Another list may be the one that is partly removed.
        if gone > 0 {
            set_removed(state, None);
        }
    }
    Ok(())
}

/// Removes idempotency rows that have expired, oldest first, at most `rows_max`, and lists that are used up.
/// An expired row that is still there counts as absent.
pub(crate) fn remove_expired(state: &mut State<'_>, now_ms: u64, rows_max: usize) -> Result<(), Fault> {
    let known_from_ms = state.cache.nothing_expires_before_ms;
    if known_from_ms > now_ms || rows_max == 0 {
        return Ok(());
    }
    let mut removal = Removal {
        now_ms,
        room: rows_max,
        removed: state.cache.expiry_removed,
        rows: Vec::new(),
        lists: Vec::new(),
        partly: None,
        first_left_ms: u64::MAX,
    };
    // Starting after the last removed row avoids the engine's deletion markers.
    let range = tables::idempotency_expiry_from(known_from_ms);
    let mut fault = None;
    state.overlay.scan(&range, Direction::Ascending, &mut |key, value| {
        removal.visit(key, value).unwrap_or_else(|error| {
            fault = Some(error);
            ControlFlow::Break(())
        })
    })?;
    if let Some(fault) = fault {
        return Err(fault);
    }
    removal.rows.iter().for_each(|key| state.overlay.delete(tables::idempotency_key(key)));
    removal.lists.iter().for_each(|list| state.overlay.delete(list.key()));
    state.cache.nothing_expires_before_ms = removal.first_left_ms;
    set_removed(state, removal.partly);
    Ok(())
}

struct Removal {
    now_ms: u64,
    /// Number of rows that may still be removed.
    room: usize,
    /// Of the first list, which an earlier entry of the log may have begun.
    removed: Option<Removed>,
    rows: Vec<IdempotencyKey>,
    /// Those that are used up.
    lists: Vec<List>,
    /// The one that is not.
    partly: Option<Removed>,
    first_left_ms: u64,
}

impl Removal {
    fn visit(&mut self, physical: &[u8], value: &[u8]) -> Result<ControlFlow<()>, Fault> {
        let (expires_at_ms, row) = tables::parse_expiry_key(physical)?;
        if expires_at_ms > self.now_ms || self.room == 0 {
            self.first_left_ms = self.first_left_ms.min(expires_at_ms);
            return Ok(ControlFlow::Break(()));
        }
        let Expiring::Idempotency { first_event_id } = row else { unreachable!("the range has no others") };
        let list = List { expires_at_ms, first_event_id };
        let gone = self.removed.filter(|removed| removed.list == list).map_or(0, |removed| removed.keys);
        let keys = tables::parse_idempotency_keys(value)?;
        let end = keys.len().min(gone as usize + self.room);
        self.room -= end - gone as usize;
        let is_used_up = end == keys.len();
        self.rows.extend(keys.take(end).skip(gone as usize));
        if is_used_up {
            self.lists.push(list);
            return Ok(ControlFlow::Continue(()));
        }
        let keys = u32::try_from(end).expect("an entry holds fewer saves than that");
        self.partly = Some(Removed { list, keys });
        self.first_left_ms = self.first_left_ms.min(expires_at_ms);
        Ok(ControlFlow::Break(()))
    }
}

fn removed_keys(state: &State<'_>, list: List) -> usize {
    state
        .cache
        .expiry_removed
        .filter(|removed| removed.list == list)
        .map_or(0, |removed| removed.keys as usize)
}

fn set_removed(state: &mut State<'_>, removed: Option<Removed>) {
    if state.cache.expiry_removed == removed {
        return;
    }
    match removed {
        Some(removed) => state.overlay.put(tables::expiry_removed_key(), removed.encode()),
        None => state.overlay.delete(tables::expiry_removed_key()),
    }
    state.cache.expiry_removed = removed;
}
