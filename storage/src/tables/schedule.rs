//! Keys of the schedule, which orders scheduled events by the time at which they happen.

use bytes::{BufMut, Bytes, BytesMut};

use super::{SCHEDULE, prefix_range, prefixed, table_end};
use crate::{
    contract::KeyRange,
    error::{Error, Result},
    key::{BoundaryHash, EVENT_KEY_LENGTH, EventKey},
};

/// The physical key of the schedule row of the event `key`, which happens at `due_ms`.
pub fn schedule_key(due_ms: u64, key: &EventKey) -> Bytes {
    let mut physical = BytesMut::with_capacity(1 + 8 + EVENT_KEY_LENGTH);
    physical.put_u8(SCHEDULE);
    physical.put_u64(due_ms);
    physical.put_slice(&key.encode());
    physical.freeze()
}

/// Reads the physical key of a schedule row: when the event happens, in ms, and its key.
pub fn parse_schedule_key(physical: &[u8]) -> Result<(u64, EventKey)> {
    let malformed = || Error::malformed("schedule", physical.len());
    let Some((&SCHEDULE, own_key)) = physical.split_first() else { return Err(malformed()) };
    let (due_ms, key) = own_key.split_first_chunk::<8>().ok_or_else(malformed)?;
    Ok((u64::from_be_bytes(*due_ms), EventKey::decode(key)?))
}

/// The schedule rows whose events happen after `after_ms`, up to `until_ms`, itself included.
pub fn schedule_range(after_ms: u64, until_ms: u64) -> KeyRange {
    let after = |time_ms: u64| match time_ms.checked_add(1) {
        Some(next) => prefixed(SCHEDULE, &next.to_be_bytes()),
        None => table_end(SCHEDULE),
    };
    KeyRange::new(after(after_ms), after(until_ms))
}

/// The first key of the schedule after all rows of `boundary` that happen at `due_ms`.
pub fn schedule_after(due_ms: u64, boundary: BoundaryHash) -> Bytes {
    let range = prefix_range(&prefixed(SCHEDULE, &[due_ms.to_be_bytes(), boundary.0.to_be_bytes()].concat()));
    range.upper.expect("the tag is not 0xff")
}
