//! Keys of leases.

use bytes::{BufMut, Bytes, BytesMut};

use super::LEASES;
use crate::{
    error::{Error, Result},
    key::BoundaryHash,
};

/// The physical key of a lease of this kind; boundary and incarnation are 0 for one of the cluster.
pub fn lease_key(kind: u8, boundary: BoundaryHash, incarnation: u64, name: &str) -> Bytes {
    let mut key = BytesMut::with_capacity(LEASE_NAME_AT + name.len());
    key.put_u8(LEASES);
    key.put_u8(kind);
    key.put_u64(boundary.0);
    key.put_u64(incarnation);
    key.put_slice(name.as_bytes());
    key.freeze()
}

/// Reads the physical key of a lease: kind, boundary, incarnation and name.
pub fn parse_lease_key(physical: &[u8]) -> Result<(u8, BoundaryHash, u64, &str)> {
    let malformed = || Error::malformed("leases", physical.len());
    match physical.split_at_checked(LEASE_NAME_AT) {
        Some((&[LEASES, kind, ref numbers @ ..], name)) => {
            let ([boundary, incarnation], []) = numbers.as_chunks::<8>() else { return Err(malformed()) };
            let name = std::str::from_utf8(name).map_err(|_| malformed())?;
            Ok((kind, BoundaryHash(u64::from_be_bytes(*boundary)), u64::from_be_bytes(*incarnation), name))
        }
        _ => Err(malformed()),
    }
}

/// Tag, kind, boundary hash and incarnation.
const LEASE_NAME_AT: usize = 1 + 1 + 8 + 8;
