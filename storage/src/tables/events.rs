//! Keys of events and of their write contexts, and the encoding of a position.

use bytes::{BufMut, Bytes, BytesMut};

use super::{EVENTS, PHYSICAL_KEY_LENGTH, WRITE_CONTEXTS, prefixed};
use crate::{
    error::{Error, Result},
    key::{BoundaryHash, EventId, EventKey, Position},
};

/// The length of an encoded position: bucket and event id.
pub const POSITION_LENGTH: usize = 16;

/// The physical key of an event.
pub fn event_key(key: &EventKey) -> Bytes {
    let mut physical = BytesMut::with_capacity(PHYSICAL_KEY_LENGTH);
    put_event_key(key, &mut physical);
    physical.freeze()
}

/// Appends the physical key of an event.
pub fn put_event_key(key: &EventKey, out: &mut BytesMut) {
    out.put_u8(EVENTS);
    out.put_slice(&key.encode());
}

/// Whether a physical key lies in the table of events.
#[inline]
pub fn is_event_key(physical: &[u8]) -> bool {
    physical.first() == Some(&EVENTS)
}

/// Reads the physical key of an event.
pub fn parse_event_key(physical: &[u8]) -> Result<EventKey> {
    match physical.split_first() {
        Some((&EVENTS, own_key)) => EventKey::decode(own_key),
        _ => Err(Error::malformed("events", physical.len())),
    }
}

/// The physical key of a row of write contexts. The row holds the contexts of one entry's saves in `boundary`,
/// starting with the save whose first event has the id `first`.
pub fn write_contexts_key(boundary: BoundaryHash, first: EventId) -> Bytes {
    prefixed(WRITE_CONTEXTS, &[boundary.0.to_be_bytes(), first.get().to_be_bytes()].concat())
}

/// The 16 bytes of a position, as they end an event key: negative parts as 0.
pub fn encode_position(position: Position) -> [u8; POSITION_LENGTH] {
    let mut encoded = [0; POSITION_LENGTH];
    encoded.copy_from_slice(&EventKey::at(BoundaryHash(0), position).encode()[8..]);
    encoded
}

/// Reads the 16 bytes of a position.
pub fn decode_position(encoded: &[u8]) -> Result<Position> {
    let key = [&[0; 8][..], encoded].concat();
    Ok(EventKey::decode(&key)?.position())
}
