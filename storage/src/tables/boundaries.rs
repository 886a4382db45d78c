//! Keys of a boundary and of its small tables: counters, index definitions, tracking, committed positions.

use bytes::{BufMut, Bytes, BytesMut};

use super::{BOUNDARIES, COUNTERS, INDEXES, POSITIONS, SCHEMAS, TRACKING, prefixed};
use crate::{
    error::{Error, Result},
    key::BoundaryHash,
};

/// The row of a boundary.
pub fn boundary_key(boundary: BoundaryHash) -> Bytes {
    prefixed(BOUNDARIES, &boundary.0.to_be_bytes())
}

/// Reads the physical key of a boundary.
pub fn parse_boundary_key(physical: &[u8]) -> Result<BoundaryHash> {
    match physical.split_first() {
        Some((&BOUNDARIES, own_key)) => {
            let hash = own_key.try_into().map_err(|_| Error::malformed("boundaries", physical.len()))?;
            Ok(BoundaryHash(u64::from_be_bytes(hash)))
        }
        _ => Err(Error::malformed("boundaries", physical.len())),
    }
}

/// The row of how much a boundary holds.
pub fn counters_key(boundary: BoundaryHash) -> Bytes {
    prefixed(COUNTERS, &boundary.0.to_be_bytes())
}

/// The row of the definitions of a boundary's indexes.
pub fn indexes_key(boundary: BoundaryHash) -> Bytes {
    prefixed(INDEXES, &boundary.0.to_be_bytes())
}

/// The row of a boundary's schemas.
pub fn schemas_key(boundary: BoundaryHash) -> Bytes {
    prefixed(SCHEMAS, &boundary.0.to_be_bytes())
}

/// The physical key of how far `source` has been taken over into `boundary`.
pub fn tracking_key(boundary: BoundaryHash, source: &str) -> Bytes {
    let mut key = BytesMut::with_capacity(1 + 8 + source.len());
    key.put_u8(TRACKING);
    key.put_u64(boundary.0);
    key.put_slice(source.as_bytes());
    key.freeze()
}

/// The physical key of the position that a reader of this kind has committed.
pub fn position_key(boundary: BoundaryHash, kind: u8, name: &str) -> Bytes {
    let mut key = BytesMut::with_capacity(POSITION_NAME_AT + name.len());
    key.put_u8(POSITIONS);
    key.put_u64(boundary.0);
    key.put_u8(kind);
    key.put_slice(name.as_bytes());
    key.freeze()
}

/// Reads the physical key of a committed position: boundary, kind and name.
pub fn parse_position_key(physical: &[u8]) -> Result<(BoundaryHash, u8, &str)> {
    let malformed = || Error::malformed("positions", physical.len());
    match physical.split_at_checked(POSITION_NAME_AT) {
        Some((&[POSITIONS, ref boundary @ .., kind], name)) => {
            let boundary = <[u8; 8]>::try_from(boundary).map_err(|_| malformed())?;
            let name = std::str::from_utf8(name).map_err(|_| malformed())?;
            Ok((BoundaryHash(u64::from_be_bytes(boundary)), kind, name))
        }
        _ => Err(malformed()),
    }
}

/// Tag, boundary hash and kind.
const POSITION_NAME_AT: usize = 1 + 8 + 1;
