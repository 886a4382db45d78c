//! Keys of consumer groups: definitions, progress, settled ranges, retries and parked events.

use bytes::{BufMut, Bytes, BytesMut};

use super::{CONSUMER_GROUPS, POSITION_LENGTH, decode_position, encode_position, prefix_range};
use crate::{
    contract::KeyRange,
    error::{Error, Result},
    key::{BoundaryHash, EventId, Position},
};

/// What a consumer group keeps about places in its boundary. The numbers are those of the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupPlace {
    /// Everything up to here is settled, from the place on that the row's value names.
    Settled = 3,
    /// The event here waits for another delivery.
    Retry = 4,
    /// The event here is parked.
    Parked = 5,
}

const GROUP: u8 = 1;
const GROUP_PROGRESS: u8 = 2;

/// What a row of the consumer groups is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupRow {
    /// A group, by its name.
    Group,
    /// The progress of one.
    Progress,
    /// A place in its boundary.
    Place(GroupPlace),
}

/// Reads the kind of a consumer group's row from its physical key.
pub fn parse_group_row(physical: &[u8]) -> Result<GroupRow> {
    let epoch = 8;
    let kind = match physical.split_at_checked(GROUP_KIND_END) {
        Some((&[CONSUMER_GROUPS, .., kind], rest)) => Some((kind, rest.len())),
        _ => None,
    };
    match kind {
        Some((GROUP, 1..)) => Ok(GroupRow::Group),
        Some((GROUP_PROGRESS, length)) if length == epoch => Ok(GroupRow::Progress),
        Some((kind, length)) if length == epoch + POSITION_LENGTH => {
            let places = [GroupPlace::Settled, GroupPlace::Retry, GroupPlace::Parked];
            let place = places.into_iter().find(|place| *place as u8 == kind);
            place.map(GroupRow::Place).ok_or_else(|| Error::malformed("consumer groups", physical.len()))
        }
        _ => Err(Error::malformed("consumer groups", physical.len())),
    }
}

/// The physical key of the consumer group of this name.
pub fn group_key(boundary: BoundaryHash, name: &str) -> Bytes {
    let mut key = group_prefix(boundary, GROUP, name.len());
    key.put_slice(name.as_bytes());
    key.freeze()
}

/// Reads the physical key of a consumer group: boundary and name.
pub fn parse_group_key(physical: &[u8]) -> Result<(BoundaryHash, &str)> {
    let malformed = || Error::malformed("consumer groups", physical.len());
    match physical.split_at_checked(GROUP_KIND_END) {
        Some((&[CONSUMER_GROUPS, ref boundary @ .., GROUP], name)) => {
            let boundary = <[u8; 8]>::try_from(boundary).map_err(|_| malformed())?;
            let name = std::str::from_utf8(name).map_err(|_| malformed())?;
            Ok((BoundaryHash(u64::from_be_bytes(boundary)), name))
        }
        _ => Err(malformed()),
    }
}

/// The consumer groups of `boundary`, in the order of their names.
pub fn groups_range(boundary: BoundaryHash) -> KeyRange {
    prefix_range(&group_prefix(boundary, GROUP, 0))
}

/// The physical key of the progress of the consumer group of this epoch.
pub fn group_progress_key(boundary: BoundaryHash, epoch: EventId) -> Bytes {
    let mut key = group_prefix(boundary, GROUP_PROGRESS, 8);
    key.put_u64(epoch.get());
    key.freeze()
}

/// The physical key of what the consumer group of this epoch keeps about `position`.
pub fn group_place_key(
    boundary: BoundaryHash,
    place: GroupPlace,
    epoch: EventId,
    position: Position,
) -> Bytes {
    let mut key = group_prefix(boundary, place as u8, 8 + POSITION_LENGTH);
    key.put_u64(epoch.get());
    key.put_slice(&encode_position(position));
    key.freeze()
}

/// Reads the position in a physical key that [`group_place_key`] made.
pub fn parse_group_place(physical: &[u8]) -> Result<Position> {
    match physical.split_at_checked(GROUP_KIND_END + 8) {
        Some(([CONSUMER_GROUPS, ..], position)) => decode_position(position),
        _ => Err(Error::malformed("consumer groups", physical.len())),
    }
}

/// All places of one kind that the consumer group of this epoch keeps, in the order of positions.
pub fn group_places_range(boundary: BoundaryHash, place: GroupPlace, epoch: EventId) -> KeyRange {
    let mut prefix = group_prefix(boundary, place as u8, 8);
    prefix.put_u64(epoch.get());
    prefix_range(&prefix)
}

fn group_prefix(boundary: BoundaryHash, kind: u8, more: usize) -> BytesMut {
    let mut key = BytesMut::with_capacity(GROUP_KIND_END + more);
    key.put_u8(CONSUMER_GROUPS);
    key.put_u64(boundary.0);
    key.put_u8(kind);
    key
}

/// Tag, boundary hash and kind.
const GROUP_KIND_END: usize = 1 + 8 + 1;
