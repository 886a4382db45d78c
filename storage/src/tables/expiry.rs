//! Keys of expiry rows, which order everything that expires by kind and time.

use bytes::{BufMut, Bytes, BytesMut};

use super::{ConditionalKey, EXPIRY};
use crate::{
    contract::KeyRange,
    error::{Error, Result},
    key::{EVENT_KEY_LENGTH, EventId, EventKey},
};

/// What expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Expiring {
    /// An event, by its own key.
    Event(EventKey),
    /// Idempotency rows of one entry of the log: the row's value names them.
    Idempotency {
        /// The first event id of the entry, which no other entry has.
        first_event_id: EventId,
    },
    /// The wait of a conditional event: then it is due.
    Wait(ConditionalKey),
    /// What is known of a conditional event that happened, or never will.
    Outcome(ConditionalKey),
}

impl Expiring {
    const EVENT: u8 = 0;
    const IDEMPOTENCY: u8 = 1;
    const WAIT: u8 = 2;
    const OUTCOME: u8 = 3;
}

/// The physical key of the expiry row of `row`, which expires at `expires_at_ms`.
pub fn expiry_key(expires_at_ms: u64, row: &Expiring) -> Bytes {
    let mut key = BytesMut::with_capacity(10 + EVENT_KEY_LENGTH);
    key.put_u8(EXPIRY);
    match row {
        Expiring::Event(event) => {
            key.put_u8(Expiring::EVENT);
            key.put_u64(expires_at_ms);
            key.put_slice(&event.encode());
        }
        Expiring::Idempotency { first_event_id } => {
            key.put_u8(Expiring::IDEMPOTENCY);
            key.put_u64(expires_at_ms);
            key.put_u64(first_event_id.get());
        }
        Expiring::Wait(event) | Expiring::Outcome(event) => {
            key.put_u8(if matches!(row, Expiring::Wait(_)) { Expiring::WAIT } else { Expiring::OUTCOME });
            key.put_u64(expires_at_ms);
            event.put(&mut key);
        }
    }
    key.freeze()
}

/// Reads the physical key of an expiry row: when it expires, in ms, and what.
pub fn parse_expiry_key(physical: &[u8]) -> Result<(u64, Expiring)> {
    let malformed = || Error::malformed("expiry", physical.len());
    let Some((&[EXPIRY, kind], own_key)) = physical.split_first_chunk::<2>() else { return Err(malformed()) };
    let (expires_at, row) = own_key.split_first_chunk::<8>().ok_or_else(malformed)?;
    let row = match kind {
        Expiring::EVENT => Expiring::Event(EventKey::decode(row)?),
        Expiring::IDEMPOTENCY => {
            let id = u64::from_be_bytes(row.try_into().map_err(|_| malformed())?);
            Expiring::Idempotency { first_event_id: EventId::new(id)? }
        }
        Expiring::WAIT => Expiring::Wait(ConditionalKey::decode(row).ok_or_else(malformed)?),
        Expiring::OUTCOME => Expiring::Outcome(ConditionalKey::decode(row).ok_or_else(malformed)?),
        _ => return Err(malformed()),
    };
    Ok((u64::from_be_bytes(*expires_at), row))
}

/// The expiry rows of events that expire at `from_ms` or later.
pub fn event_expiry_from(from_ms: u64) -> KeyRange {
    expiry_from(Expiring::EVENT, from_ms)
}

/// The expiry rows of idempotency rows that expire at `from_ms` or later.
pub fn idempotency_expiry_from(from_ms: u64) -> KeyRange {
    expiry_from(Expiring::IDEMPOTENCY, from_ms)
}

/// The expiry rows of conditional events that come due at `from_ms` or later.
pub fn wait_expiry_from(from_ms: u64) -> KeyRange {
    expiry_from(Expiring::WAIT, from_ms)
}

/// The expiry rows of outcomes of conditional events that are forgotten at `from_ms` or later.
pub fn outcome_expiry_from(from_ms: u64) -> KeyRange {
    expiry_from(Expiring::OUTCOME, from_ms)
}

fn expiry_from(kind: u8, from_ms: u64) -> KeyRange {
    let mut lower = BytesMut::with_capacity(10);
    lower.put_slice(&[EXPIRY, kind]);
    lower.put_u64(from_ms);
    KeyRange::new(lower.freeze(), Bytes::copy_from_slice(&[EXPIRY, kind + 1]))
}
