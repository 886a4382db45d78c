//! Keys of conditional events.

use bytes::{BufMut, Bytes, BytesMut};

use super::{CONDITIONAL_EVENTS, POSITION_LENGTH, decode_position, encode_position, prefix_range};
use crate::{
    contract::KeyRange,
    error::{Error, Result},
    key::{BoundaryHash, EventId, Position},
};

/// Names a conditional event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConditionalKey {
    /// The boundary.
    pub boundary: BoundaryHash,
    /// The event id that the save took for it. It is the id of no event.
    pub handle: EventId,
}

impl ConditionalKey {
    pub(super) fn put(&self, key: &mut BytesMut) {
        key.put_u64(self.boundary.0);
        key.put_u64(self.handle.get());
    }

    pub(super) fn decode(own_key: &[u8]) -> Option<Self> {
        let ([boundary, handle], []) = own_key.as_chunks::<8>() else { return None };
        let handle = EventId::new(u64::from_be_bytes(*handle)).ok()?;
        Some(Self { boundary: BoundaryHash(u64::from_be_bytes(*boundary)), handle })
    }
}

const CONDITIONAL_EVENT: u8 = 1;
const CONDITIONAL_PENDING: u8 = 2;
const CONDITIONAL_HOLD: u8 = 3;

/// The physical key of a conditional event.
pub fn conditional_key(key: &ConditionalKey) -> Bytes {
    let mut physical = conditional_prefix(key.boundary, CONDITIONAL_EVENT);
    physical.put_u64(key.handle.get());
    physical.freeze()
}

/// Reads the physical key of a conditional event; nothing if the row is one of [`pending_key`] or [`hold_key`].
pub fn parse_conditional_key(physical: &[u8]) -> Result<Option<ConditionalKey>> {
    let malformed = || Error::malformed("conditional events", physical.len());
    let (boundary, kind, rest) = match physical.split_at_checked(1 + 8 + 1) {
        Some((&[CONDITIONAL_EVENTS, ref boundary @ .., kind], rest)) => (boundary, kind, rest),
        _ => return Err(malformed()),
    };
    match kind {
        CONDITIONAL_EVENT => {
            ConditionalKey::decode(&[boundary, rest].concat()).map(Some).ok_or_else(malformed)
        }
        CONDITIONAL_PENDING | CONDITIONAL_HOLD => Ok(None),
        _ => Err(malformed()),
    }
}

/// The physical key that says where a pending conditional event stands in the order of time: in the bucket in which it
/// comes due, by its handle.
pub fn pending_key(boundary: BoundaryHash, place: Position) -> Bytes {
    let mut physical = conditional_prefix(boundary, CONDITIONAL_PENDING);
    physical.put_slice(&encode_position(place));
    physical.freeze()
}

/// Reads the place in a physical key that [`pending_key`] made.
pub fn parse_pending_key(physical: &[u8]) -> Result<Position> {
    match physical.split_at_checked(1 + 8 + 1) {
        Some((&[CONDITIONAL_EVENTS, .., CONDITIONAL_PENDING], place)) => decode_position(place),
        _ => Err(Error::malformed("conditional events", physical.len())),
    }
}

/// The keys that [`pending_key`] makes for `boundary`, from `from` on, itself included.
pub fn pending_from(boundary: BoundaryHash, from: Position) -> KeyRange {
    let whole = prefix_range(&conditional_prefix(boundary, CONDITIONAL_PENDING));
    KeyRange { lower: Some(pending_key(boundary, from)), upper: whole.upper }
}

/// The physical key that says that a pending event needs all events after `position`.
pub fn hold_key(event: &ConditionalKey, position: Position) -> Bytes {
    let mut physical = conditional_prefix(event.boundary, CONDITIONAL_HOLD);
    physical.put_slice(&encode_position(position));
    physical.put_u64(event.handle.get());
    physical.freeze()
}

/// Reads position and handle in a physical key that [`hold_key`] made.
pub fn parse_hold_key(physical: &[u8]) -> Result<(Position, u64)> {
    if let Some((&[CONDITIONAL_EVENTS, .., CONDITIONAL_HOLD], rest)) = physical.split_at_checked(1 + 8 + 1)
        && let Some((position, handle)) = rest.split_last_chunk()
    {
        return Ok((decode_position(position)?, u64::from_be_bytes(*handle)));
    }
    Err(Error::malformed("conditional events", physical.len()))
}

fn conditional_prefix(boundary: BoundaryHash, kind: u8) -> BytesMut {
    let mut key = BytesMut::with_capacity(1 + 8 + 1 + POSITION_LENGTH);
    key.put_u8(CONDITIONAL_EVENTS);
    key.put_u64(boundary.0);
    key.put_u8(kind);
    key
}
