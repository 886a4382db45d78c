//! The idempotency rows: which saves were accepted under which key, and until when.
//!
//! Each row is listed once in the expiry table (`expiry`), so that it can be removed without being searched for.

pub(crate) mod expiry;
pub(crate) mod recent;

use bytes::{Bytes, BytesMut};
use prost::{
    Message,
    encoding::{WireType, encode_key, encode_varint, fixed64, message},
};
use tidemark_proto::record;
use tidemark_storage::{
    Read,
    tables::{self, IdempotencyKey},
};

use crate::{
    context::{position_from_record, position_to_record},
    fault::Fault,
    outcome::{AppendOutcome, AppendRejection, WrittenEvents},
    state::State,
};

/// A digest, two positions and a time, with their tags and lengths.
const ROW_BYTES_MAX: usize = (2 + 32) + 2 * (2 + 2 * (1 + 10)) + (1 + 8);

/// Begins a digest that has a fingerprint.
const MARK: &[u8; 8] = b"\xffFINGER\xff";
const FINGERPRINT_BYTES: usize = 16;

/// Stands for the request that a caller has decided on. From feature level 20 on it replaces the first half of a save's digest, so
/// that it needs no room of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint([u8; FINGERPRINT_BYTES]);

impl Fingerprint {
    /// Nothing for an empty text.
    pub fn of(text: &str) -> Option<Self> {
        (!text.is_empty()).then(|| {
            let mut bytes = [0; FINGERPRINT_BYTES];
            let (mark, hash) = bytes.split_at_mut(MARK.len());
            mark.copy_from_slice(MARK);
            hash.copy_from_slice(&blake3::hash(text.as_bytes()).as_bytes()[..FINGERPRINT_BYTES - MARK.len()]);
            Self(bytes)
        })
    }

    /// Puts it into the digest of a save.
    pub fn mark(self, request_digest: &mut [u8; 32]) {
        request_digest[..FINGERPRINT_BYTES].copy_from_slice(&self.0);
    }
}

/// An accepted save, as its idempotency row remembers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordedSave {
    /// BLAKE3 over the request's events and consistency.
    pub request_digest: [u8; 32],
    /// Where the save's events are.
    pub written: WrittenEvents,
    /// From this replicated time on the row counts as absent.
    pub expires_at_ms: u64,
}

impl RecordedSave {
    /// The outcome of another request under the same key, whose digest is `request_digest`.
    pub fn repeated(&self, request_digest: [u8; 32]) -> AppendOutcome {
        // A save may have had no fingerprint, as before an upgrade, although its repeat has one.
        let has_one_fingerprint = self.request_digest.starts_with(MARK) != request_digest.starts_with(MARK);
        let compared = if has_one_fingerprint { FINGERPRINT_BYTES } else { 0 };
        if self.request_digest[compared..] == request_digest[compared..] {
            AppendOutcome::AlreadyApplied(self.written)
        } else {
            AppendOutcome::Rejected(AppendRejection::IdempotencyKeyReused)
        }
    }

    /// Whether the save had this fingerprint; nothing if it had none.
    pub fn has_fingerprint(&self, fingerprint: Fingerprint) -> Option<bool> {
        self.request_digest.starts_with(MARK).then(|| self.request_digest.starts_with(&fingerprint.0))
    }

    /// Appends the encoding of a `record::IdempotencyRow`. Every save writes one on every node, so it is put together in place.
    fn put(&self, row: &mut BytesMut) {
        encode_key(1, WireType::LengthDelimited, row);
        encode_varint(self.request_digest.len() as u64, row);
        row.extend_from_slice(&self.request_digest);
        message::encode(2, &position_to_record(self.written.first), row);
        message::encode(3, &position_to_record(self.written.last), row);
        if self.expires_at_ms > 0 {
            fixed64::encode(4, &self.expires_at_ms, row);
        }
    }

    pub(crate) fn decode(key: &[u8], value: Bytes) -> Result<Self, Fault> {
        let corrupt = |source| Fault::CorruptRow { table: "idempotency", key: key.to_vec(), source };
        let row = record::IdempotencyRow::decode(value).map_err(|source| corrupt(Some(source)))?;
        let (Some(first), Some(last), Ok(request_digest)) =
            (row.first, row.last, row.request_digest.as_ref().try_into())
        else {
            return Err(corrupt(None));
        };
        let written = WrittenEvents { first: position_from_record(first), last: position_from_record(last) };
        Ok(Self { request_digest, written, expires_at_ms: row.expires_at_ms })
    }
}

/// The row of `key`, whether or not it has expired.
pub(crate) fn lookup(
    source: &(impl Read + ?Sized),
    key: &IdempotencyKey,
) -> Result<Option<RecordedSave>, Fault> {
    let physical = tables::idempotency_key(key);
    source.get(&physical)?.map(|value| RecordedSave::decode(&physical, value)).transpose()
}

/// As [`lookup`], where an expired row counts as absent.
pub(crate) fn unexpired(
    source: &(impl Read + ?Sized),
    key: &IdempotencyKey,
    now_ms: u64,
) -> Result<Option<RecordedSave>, Fault> {
    Ok(lookup(source, key)?.filter(|save| save.expires_at_ms > now_ms))
}

/// Stores a row; `accepted` lists it for its expiry.
pub(crate) fn record(
    state: &mut State<'_>,
    key: &IdempotencyKey,
    save: &RecordedSave,
    accepted: &mut expiry::Accepted,
) {
    let physical = state
        .overlay
        .make(tables::PHYSICAL_KEY_LENGTH, |physical| tables::put_idempotency_key(key, physical));
    let row = state.overlay.make(ROW_BYTES_MAX, |row| save.put(row));
    state.overlay.put(physical, row);
    state.cache.recent_keys.add(key);
    accepted.add(save.expires_at_ms, *key);
}

#[cfg(test)]
mod tests {
    use tidemark_storage::Position;

    use super::*;

    #[test]
    fn a_row_is_the_message_that_the_record_describes() {
        let at = |commit_position, prepare_position| Position { commit_position, prepare_position };
        let spans = [
            (at(0, 0), at(0, 7)),
            (at(5, 300), at(5, 301)),
            (at(i64::MAX, i64::MAX), at(i64::MAX, i64::MAX)),
        ];
        for (first, last) in spans {
            for expires_at_ms in [0, 1, u64::MAX] {
                let written = WrittenEvents { first, last };
                let save = RecordedSave { request_digest: [0xab; 32], written, expires_at_ms };
                let row = record::IdempotencyRow {
                    request_digest: Bytes::copy_from_slice(&save.request_digest),
                    first: Some(position_to_record(first)),
                    last: Some(position_to_record(last)),
                    expires_at_ms,
                };
                let mut encoded = BytesMut::new();
                save.put(&mut encoded);
                assert_eq!(encoded, row.encode_to_vec());
                assert!(encoded.len() <= ROW_BYTES_MAX);
                assert_eq!(RecordedSave::decode(b"key", encoded.freeze()).expect("well formed"), save);
            }
        }
    }
}
