//! Supports and upgrades data of the first format, which had no catalog.
//!
//! Such a state has boundaries, events and idempotency rows, and nothing that is derived from them: no catalog, counters,
//! schedule or indexes. Each idempotency row has a row of its own in the expiry table,
//! `x | expires at, u64 | 1 | boundary, u64 | key hash`.
//!
//! Its log may hold entries that only some replicas have applied. So as long as a state has this format, entries write what
//! they always wrote (`log`), and replicas stay equal. The first [`Bootstrap`](crate::command::Bootstrap), which a leader
//! proposes as soon as it is elected, turns the whole state into today's in one step (`adopt`): a crash leaves it done or not.

pub(crate) mod adopt;
pub(crate) mod log;

use std::ops::ControlFlow;

use bytes::{BufMut, Bytes, BytesMut};
use tidemark_storage::{
    BoundaryHash, Direction, EventId, Read,
    tables::{self, IdempotencyKey},
};

use crate::{
    catalog,
    fault::Fault,
    idempotency::{self, RecordedSave},
    read,
};

/// The metadata row of the idempotency keys that an adopted state had.
const ADOPTED_KEYS: &str = "first-format/keys";

/// Marks expiry rows of idempotency rows.
const IDEMPOTENCY: u8 = 1;

/// Whether a state has this format: boundaries, but none of the catalog, and no lease time.
pub fn is_first_format(source: &(impl Read + ?Sized)) -> Result<bool, Fault> {
    for key in [tables::lease_time_key(), tables::boundary_key(catalog::admin_hash())] {
        if source.get(&key)?.is_some() {
            return Ok(false);
        }
    }
    let mut has_boundaries = false;
    source.scan(&tables::table_range(tables::BOUNDARIES), Direction::Ascending, &mut |_, _| {
        has_boundaries = true;
        ControlFlow::Break(())
    })?;
    Ok(has_boundaries)
}

/// The idempotency keys that a state had when it was adopted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct AdoptedKeys {
    /// Saves of that time have no larger ids.
    last_id: EventId,
    /// The last key expires then, by the replicated clock.
    expire_at_ms: u64,
}

impl AdoptedKeys {
    fn key() -> Bytes {
        tables::metadata_key(ADOPTED_KEYS)
    }

    /// Nothing once all have expired.
    fn read(source: &(impl Read + ?Sized)) -> Result<Option<Self>, Fault> {
        let Some(row) = source.get(&Self::key())? else { return Ok(None) };
        let corrupt = || Fault::CorruptRow { table: "metadata", key: Self::key().to_vec(), source: None };
        let ([last_id, expire_at_ms], []) = row.as_chunks::<8>() else { return Err(corrupt()) };
        let last_id = EventId::new(u64::from_be_bytes(*last_id)).map_err(|_| corrupt())?;
        let keys = Self { last_id, expire_at_ms: u64::from_be_bytes(*expire_at_ms) };
        Ok((keys.expire_at_ms > read::clock_ms(source)?).then_some(keys))
    }

    fn encode(&self) -> Bytes {
        let mut row = BytesMut::with_capacity(16);
        row.put_u64(self.last_id.get());
        row.put_u64(self.expire_at_ms);
        row.freeze()
    }
}

/// Whether idempotency keys are remembered from before the state was adopted.
pub fn remembers_keys(source: &(impl Read + ?Sized)) -> Result<bool, Fault> {
    Ok(AdoptedKeys::read(source)?.is_some())
}

/// The save that was accepted under `key_hash` before the state was adopted, unless the key has expired. Keys were hashed in
/// another way then, and so were requests.
pub fn recorded_save(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    key_hash: [u8; tables::KEY_HASH_LENGTH],
) -> Result<Option<RecordedSave>, Fault> {
    let Some(keys) = AdoptedKeys::read(source)? else { return Ok(None) };
    let key = IdempotencyKey { boundary, key_hash };
    let save = idempotency::unexpired(source, &key, read::clock_ms(source)?)?;
    Ok(save.filter(|save| save.written.first.prepare_position <= keys.last_id.position_part()))
}

/// The expiry row of one idempotency row.
fn expiry_key(expires_at_ms: u64, key: &IdempotencyKey) -> Bytes {
    let mut physical = BytesMut::with_capacity(1 + 8 + 1 + tables::IDEMPOTENCY_KEY_LENGTH);
    physical.put_u8(tables::EXPIRY);
    physical.put_u64(expires_at_ms);
    physical.put_u8(IDEMPOTENCY);
    physical.put_u64(key.boundary.0);
    physical.put_slice(&key.key_hash);
    physical.freeze()
}

fn parse_expiry_key(physical: &[u8]) -> Result<(u64, IdempotencyKey), Fault> {
    let corrupt = || Fault::CorruptRow { table: "expiry", key: physical.to_vec(), source: None };
    let own_key = physical.strip_prefix(&[tables::EXPIRY]).ok_or_else(corrupt)?;
    let (expires_at_ms, row) = own_key.split_first_chunk::<8>().ok_or_else(corrupt)?;
    let key = row.strip_prefix(&[IDEMPOTENCY]).ok_or_else(corrupt)?;
    let (boundary, key_hash) = key.split_first_chunk::<8>().ok_or_else(corrupt)?;
    let key = IdempotencyKey {
        boundary: BoundaryHash(u64::from_be_bytes(*boundary)),
        key_hash: key_hash.try_into().map_err(|_| corrupt())?,
    };
    Ok((u64::from_be_bytes(*expires_at_ms), key))
}
