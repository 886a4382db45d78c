//! Every table of the keyspace: its tag, its layout and its keys. Nothing else builds a physical key.
//!
//! A physical key is one tag byte, then the table's own key, so no row of one table can fall into another
//! table's range. All numbers are big-endian, so byte order is numeric order.
//!
//! ```text
//! tag  table           0       1               9               17              25
//!                      +-------+---------------+---------------+---------------+
//! 'a'  access          | 'a'   | kind | by kind, below                            -> by kind
//! 'b'  boundaries      | 'b'   | boundary hash |                                  -> BoundaryRow
//! 'c'  counters        | 'c'   | boundary hash |                                  -> CountersRow
//! 'd'  idempotency     | 'd'   | boundary hash | key hash, 16 bytes            |  -> outcome, request digest, expires-at
//! 'e'  events          | 'e'   | boundary hash | bucket        | event id      |  -> StoredEvent
//! 'f'  conditional ev. | 'f'   | boundary hash | kind | by kind, below            -> by kind
//! 'g'  consumer groups | 'g'   | boundary hash | kind | by kind, below            -> by kind
//! 'h'  schemas         | 'h'   | boundary hash |                                  -> SchemasRow
//! 'i'  index entries   | 'i'   | index, 9 or 11 bytes | field values, bucket, event id -> empty
//! 'j'  indexes         | 'j'   | boundary hash |                                  -> definitions of its indexes
//! 'k'  credentials     | 'k'   | kind | by kind, below                            -> a hash
//! 'l'  leases          | 'l'   | kind | boundary hash | incarnation | name         -> LeaseRow
//! 'm'  metadata        | 'm'   | text                                             -> by key
//! 'p'  positions       | 'p'   | boundary hash | kind | name                     -> CommittedPositionRow
//! 'r'  erasures        | 'r'   | id                                               -> ErasureRow
//! 's'  schedule        | 's'   | due time, ms  | event key, 24 bytes           |  -> empty
//! 't'  tracking        | 't'   | boundary hash | name of the source               -> u64, position in the source
//! 'w'  write contexts  | 'w'   | boundary hash | commit pos.   | prepare pos.  |  -> observations that the save checked
//!                      +-------+---------------+------+------------------------+
//! 'x'  expiry          | 'x'   | kind | expires-at ms | what expires, by kind     -> empty, or what expires
//!                      +-------+------+---------------+------------------------+
//!                      0       1      2               10
//!
//! 'm' key                value                                              in the digest
//! event-repo/last-id     u64, the last assigned event id                    yes
//! raft/applied           log id of the last applied entry                   yes
//! raft/membership        the effective membership                           yes
//! clock                  u64, the replicated clock in ms                    yes
//! expiry/removed         how much of one expiry row is removed already      yes
//! groups/handover        HandoverRow, between two leaders                   yes
//! lease/time             by how much lease time lags the clock              yes
//! members/last-id        u64, the largest node id ever given                yes
//! members/feature-level  u64, the newest commands that every member knows   yes
//! timeline               TimelineRow, after a restore or an import          yes
//! format                 u32, the format version, then the release          yes
//! local/…                what this replica derived for itself               no
//! ```
//!
//! An expiry row's kind is 0 for an event (24-byte event key, empty value) and 1 for the idempotency rows of one
//! entry of the log that expire together (first event id of the entry; the value is their keys, 24 bytes each:
//! boundary hash, key hash). With kind 2 the wait of a conditional event ends, with kind 3 the result of one is
//! forgotten (boundary hash, handle; empty value). Kinds come first, so that each is removed from its own front.
//! The row `expiry/removed` holds expires-at, first event id and a u32: the number of that row's keys that are
//! already removed.
//!
//! ```text
//! 'f' kind                   then                                       value
//! 1 a conditional event      handle                                     ConditionalEventRow
//! 2 one that is pending      bucket in which it comes due | handle      empty
//! 3 its hold                 bucket | event id | handle                 empty
//! ```
//!
//! The handle of a conditional event is the event id that its save took for it.
//!
//! ```text
//! 'g' kind                   then                                       value
//! 1 a group                  name                                       ConsumerGroupRow
//! 2 its progress             epoch                                      GroupProgressRow
//! 3 a settled range          epoch | bucket | event id, the last one    bucket | event id, the one before the first
//! 4 a retry                  epoch | bucket | event id                  RetryRow
//! 5 a parked event           epoch | bucket | event id                  ParkedRow
//! ```
//!
//! The epoch of a consumer group is the event id that its creation consumed, so nothing of one life of a name falls into
//! the range of another.
//!
//! ```text
//! 'a' kind      then                     value          'k' kind      then                     value
//! 1 a user      name                     UserRow        1 a password  user                     Argon2id as PHC text
//! 2 a role      name                     RoleRow        2 a token     user | 00 | token id     BLAKE3 of the secret
//! 3 a token     user | 00 | token id     TokenRow
//! 4 identity    identity                 name of the user
//! 5 the mode                             AccessRow
//! 6 a quota     boundary name            QuotaRow
//! ```
//!
//! **Invariant**: tags are never reused for another table, and a changed layout is a new format version.

mod access;
mod boundaries;
mod conditional;
mod consumer_groups;
mod events;
mod expiry;
mod idempotency;
mod leases;
mod metadata;
mod schedule;

use bytes::{BufMut, Bytes, BytesMut};

use crate::{
    contract::KeyRange,
    key::{BoundaryHash, EVENT_KEY_LENGTH},
};

pub use access::*;
pub use boundaries::*;
pub use conditional::*;
pub use consumer_groups::*;
pub use events::*;
pub use expiry::*;
pub use idempotency::*;
pub use leases::*;
pub use metadata::*;
pub use schedule::*;

/// Tag of users, roles, tokens and quotas.
pub const ACCESS: u8 = b'a';
/// Tag of the boundaries.
pub const BOUNDARIES: u8 = b'b';
/// Tag of the counters of boundaries.
pub const COUNTERS: u8 = b'c';
/// Tag of the idempotency rows.
pub const IDEMPOTENCY: u8 = b'd';
/// Tag of the events.
pub const EVENTS: u8 = b'e';
/// Tag of the events that happen only if facts hold when their time has come.
pub const CONDITIONAL_EVENTS: u8 = b'f';
/// Tag of the consumer groups.
pub const CONSUMER_GROUPS: u8 = b'g';
/// Tag of the schemas of event types.
pub const SCHEMAS: u8 = b'h';
/// Tag of the index entries.
pub const INDEX_ENTRIES: u8 = b'i';
/// Tag of the definitions of indexes.
pub const INDEXES: u8 = b'j';
/// Tag of the hashes of passwords and tokens.
pub const CREDENTIALS: u8 = b'k';
/// Tag of the leases.
pub const LEASES: u8 = b'l';
/// Tag of the metadata.
pub const METADATA: u8 = b'm';
/// Tag of the positions that readers have committed.
pub const POSITIONS: u8 = b'p';
/// Erasures.
pub const ERASURES: u8 = b'r';
/// Tag of the schedule.
pub const SCHEDULE: u8 = b's';
/// Tag of the tracked sources.
pub const TRACKING: u8 = b't';
/// Tag of the write contexts.
pub const WRITE_CONTEXTS: u8 = b'w';
/// Tag of the expiry rows.
pub const EXPIRY: u8 = b'x';

/// Every tag with its table's name, in key order.
pub const TABLES: [(u8, &str); 19] = [
    (ACCESS, "access"),
    (BOUNDARIES, "boundaries"),
    (COUNTERS, "counters"),
    (IDEMPOTENCY, "idempotency"),
    (EVENTS, "events"),
    (CONDITIONAL_EVENTS, "conditional events"),
    (CONSUMER_GROUPS, "consumer groups"),
    (SCHEMAS, "schemas"),
    (INDEX_ENTRIES, "index entries"),
    (INDEXES, "indexes"),
    (CREDENTIALS, "credentials"),
    (LEASES, "leases"),
    (METADATA, "metadata"),
    (POSITIONS, "positions"),
    (ERASURES, "erasures"),
    (SCHEDULE, "schedule"),
    (TRACKING, "tracking"),
    (WRITE_CONTEXTS, "write contexts"),
    (EXPIRY, "expiry"),
];

/// The tables whose keys begin with a boundary's hash, in key order, except [`BOUNDARIES`] itself.
pub const TABLES_OF_BOUNDARY: [u8; 10] = [
    COUNTERS,
    IDEMPOTENCY,
    EVENTS,
    CONDITIONAL_EVENTS,
    CONSUMER_GROUPS,
    SCHEMAS,
    INDEXES,
    POSITIONS,
    TRACKING,
    WRITE_CONTEXTS,
];

/// The length of the physical key of an event, and of an idempotency row.
pub const PHYSICAL_KEY_LENGTH: usize = 1 + EVENT_KEY_LENGTH;

const _: () = assert!(EVENT_KEY_LENGTH == IDEMPOTENCY_KEY_LENGTH);

/// The physical key of `own_key` in the table `tag`.
pub fn prefixed(tag: u8, own_key: &[u8]) -> Bytes {
    let mut key = BytesMut::with_capacity(1 + own_key.len());
    key.put_u8(tag);
    key.put_slice(own_key);
    key.freeze()
}

/// The first physical key after `physical`.
pub fn just_after(physical: &[u8]) -> Bytes {
    let mut next = BytesMut::with_capacity(physical.len() + 1);
    next.put_slice(physical);
    next.put_u8(0);
    next.freeze()
}

/// The list of an index entry: its key without the position at its end. Nothing for another row.
pub fn list_of(physical: &[u8]) -> Option<&[u8]> {
    let (list, _) = physical.split_last_chunk::<POSITION_LENGTH>()?;
    (list.first() == Some(&INDEX_ENTRIES)).then_some(list)
}

/// The physical key after the table `tag`: an exclusive upper bound.
pub fn table_end(tag: u8) -> Bytes {
    Bytes::copy_from_slice(&[tag + 1])
}

/// All rows of the table `tag`.
pub fn table_range(tag: u8) -> KeyRange {
    KeyRange::new(prefixed(tag, &[]), table_end(tag))
}

/// All physical keys that start with `prefix`.
pub fn prefix_range(prefix: &[u8]) -> KeyRange {
    let upper = prefix.iter().rposition(|byte| *byte != 0xff).map(|last| {
        let mut upper = BytesMut::from(&prefix[..=last]);
        upper[last] += 1;
        upper.freeze()
    });
    KeyRange { lower: Some(Bytes::copy_from_slice(prefix)), upper }
}

/// All rows of `boundary` in the table `tag`, one of [`TABLES_OF_BOUNDARY`].
pub fn boundary_range(tag: u8, boundary: BoundaryHash) -> KeyRange {
    prefix_range(&prefixed(tag, &boundary.0.to_be_bytes()))
}

#[cfg(test)]
mod tests;
