//! Keys of idempotency rows, and the lists of them that expiry rows hold.

use bytes::{BufMut, Bytes, BytesMut};

use super::{IDEMPOTENCY, PHYSICAL_KEY_LENGTH};
use crate::{
    error::{Error, Result},
    key::BoundaryHash,
};

/// The length of the hash of an idempotency key.
pub const KEY_HASH_LENGTH: usize = 16;

/// The length of an idempotency row's own key.
pub const IDEMPOTENCY_KEY_LENGTH: usize = 8 + KEY_HASH_LENGTH;

/// The key of an idempotency row, without the tag: which write of which boundary was already answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IdempotencyKey {
    /// The boundary.
    pub boundary: BoundaryHash,
    /// The hash of the client's key, or the key itself if it begins with a time.
    pub key_hash: [u8; KEY_HASH_LENGTH],
}

impl IdempotencyKey {
    /// Hashes the key that a client chose: the first 16 bytes of its BLAKE3.
    pub fn of(boundary: BoundaryHash, client_key: &[u8]) -> Self {
        let mut key_hash = [0; KEY_HASH_LENGTH];
        key_hash.copy_from_slice(&blake3::hash(client_key).as_bytes()[..KEY_HASH_LENGTH]);
        Self { boundary, key_hash }
    }

    fn put(&self, key: &mut BytesMut) {
        key.put_u64(self.boundary.0);
        key.put_slice(&self.key_hash);
    }

    fn decode(own_key: &[u8]) -> Option<Self> {
        let (boundary, key_hash) = own_key.split_first_chunk::<8>()?;
        Some(Self {
            boundary: BoundaryHash(u64::from_be_bytes(*boundary)),
            key_hash: key_hash.try_into().ok()?,
        })
    }
}

/// The physical key of an idempotency row.
pub fn idempotency_key(key: &IdempotencyKey) -> Bytes {
    let mut physical = BytesMut::with_capacity(PHYSICAL_KEY_LENGTH);
    put_idempotency_key(key, &mut physical);
    physical.freeze()
}

/// Appends the physical key of an idempotency row.
pub fn put_idempotency_key(key: &IdempotencyKey, out: &mut BytesMut) {
    out.put_u8(IDEMPOTENCY);
    key.put(out);
}

/// Whether this is an idempotency key that apply looks up in the database at its first use, and so usually does not
/// find. UUIDs of version 7 need no lookup: the state machine keeps the recent ones in memory.
pub fn is_usually_absent(physical: &[u8]) -> bool {
    physical.first() == Some(&IDEMPOTENCY)
        && physical.get(1 + 8..).is_some_and(|key_hash| !is_uuid_v7(key_hash))
}

/// Whether a key hash is a UUID of version 7 (RFC 9562), which is remembered by itself and begins with its time.
pub fn is_uuid_v7(key_hash: &[u8]) -> bool {
    key_hash.get(6).is_some_and(|byte| byte >> 4 == 7)
}

/// Reads the physical key of an idempotency row.
pub fn parse_idempotency_key(physical: &[u8]) -> Result<IdempotencyKey> {
    match physical.split_first() {
        Some((&IDEMPOTENCY, own_key)) => IdempotencyKey::decode(own_key),
        _ => None,
    }
    .ok_or_else(|| Error::malformed("idempotency", physical.len()))
}

/// The value of an expiry row of idempotency rows.
pub fn idempotency_keys(keys: &[IdempotencyKey]) -> Bytes {
    let mut value = BytesMut::with_capacity(keys.len() * IDEMPOTENCY_KEY_LENGTH);
    keys.iter().for_each(|key| key.put(&mut value));
    value.freeze()
}

/// Reads the value of an expiry row of idempotency rows.
pub fn parse_idempotency_keys(value: &[u8]) -> Result<impl ExactSizeIterator<Item = IdempotencyKey>> {
    let (keys, rest) = value.as_chunks::<IDEMPOTENCY_KEY_LENGTH>();
    if keys.is_empty() || !rest.is_empty() {
        return Err(Error::malformed("expiry", value.len()));
    }
    Ok(keys.iter().map(|key| IdempotencyKey::decode(key).expect("the chunk has a key's length")))
}
