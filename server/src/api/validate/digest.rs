//! Hashes an idempotency key and its request, so that apply recognises a repeat.
//!
//! The digest of a request is BLAKE3 over this encoding, which is part of the replicated state and therefore fixed:
//!
//! ```text
//! request     = version events consistency tracking    version = one byte, 2
//! events      = count event*                       consistency = count observation*
//! event       = event_id event_type data metadata content_type attributes delivery ttl
//! attributes  = count (key value)*                 value = 0 | 1 text | 2 integer
//! delivery    = [3 consistency] (0 | 1 deliver_at_ms | 2 delay_ms)   ttl = 0 | 1 ttl_ms
//! observation = query position                     query = 0 | 1 count criterion* | 2 text
//! criterion   = count tag*                         tag = (key or field) operator value
//! position    = 0 | 1 place | 2 place (of `after`)  place = commit_position prepare_position
//! tracking    = 0 | 1 source position
//! ```
//!
//! Counts, integers and lengths are little-endian `u64` (or `i64`), texts and byte strings begin with their length, and
//! choices are one byte. So no two requests have the same encoding. What the client sent goes in, not what the server
//! made of it: an `event_id` that was left empty stays empty, or no retry would ever have the same digest.
//! A `field` counts as the `key` of the same words, so a newer client can repeat the save of an older one.

use bytes::Bytes;
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{Fingerprint, digest::PartsHasher};

/// Length of the hash of an idempotency key in bytes.
const KEY_HASH_BYTES: usize = 16;

const FINGERPRINT_BYTES_MAX: usize = 64 << 10;

/// Changes when the encoding does.
const VERSION: u8 = 2;

/// The version of builds from before there was a catalog, which had no tracking.
const FIRST_VERSION: u8 = 1;

/// What an idempotency key is remembered by: a UUID of version 7 (RFC 9562) by itself, any other text by the first 16 bytes
/// of its BLAKE3.
///
/// Such UUIDs begin with the time at which they were made, so the rows of saves of one time lie side by side. Those of hashes
/// lie anywhere, and each save costs a search and, with SQLite, a page of its own.
pub(crate) fn idempotency_key_hash(key: &str) -> Bytes {
    if let Some(uuid) = time_ordered(key) {
        return Bytes::copy_from_slice(uuid.as_bytes());
    }
    let mut hash = hashed(key);
    // No text is taken for such a UUID.
    if uuid::Uuid::from_bytes(hash).get_version_num() == TIME_ORDERED {
        hash[6] ^= 0x80;
    }
    Bytes::copy_from_slice(&hash)
}

/// Checks the fingerprint of a request with the idempotency key `key`; nothing if it has none.
pub(crate) fn fingerprint(text: &str, key: &str) -> Result<Option<Fingerprint>, ApiError> {
    if text.len() > FINGERPRINT_BYTES_MAX {
        let why =
            format!("has {} bytes, but may have {FINGERPRINT_BYTES_MAX}: send a hash of it", text.len());
        return Err(ApiError::invalid("fingerprint", why));
    }
    if key.is_empty() && !text.is_empty() {
        return Err(ApiError::invalid("fingerprint", "needs an idempotency_key"));
    }
    Ok(Fingerprint::of(text))
}

fn hashed(key: &str) -> [u8; KEY_HASH_BYTES] {
    let mut hash = [0; KEY_HASH_BYTES];
    hash.copy_from_slice(&blake3::hash(key.as_bytes()).as_bytes()[..KEY_HASH_BYTES]);
    hash
}

/// What a key and its request were remembered by before there was a catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FirstIdempotency {
    /// The key.
    pub key_hash: [u8; KEY_HASH_BYTES],
    /// The request.
    pub request_digest: [u8; 32],
}

impl FirstIdempotency {
    /// Those of a request; nothing if it has no key.
    pub fn of(request: &v1::SaveEventsRequest) -> Option<Self> {
        if request.idempotency_key.is_empty() {
            return None;
        }
        let encoder = encoded(FIRST_VERSION, request);
        Some(Self { key_hash: hashed(&request.idempotency_key), request_digest: encoder.0.finish() })
    }
}

/// The version of UUIDs that begin with their time.
const TIME_ORDERED: usize = 7;

/// The UUID that `key` is, if it is written as the RFC demands: other ways to write it are other keys.
fn time_ordered(key: &str) -> Option<uuid::Uuid> {
    let uuid = uuid::Uuid::try_parse(key).ok().filter(|uuid| uuid.get_version_num() == TIME_ORDERED)?;
    let mut written = uuid::Uuid::encode_buffer();
    (*key == *uuid.hyphenated().encode_lower(&mut written)).then_some(uuid)
}

/// BLAKE3 over the events, the observations and the tracking of a request.
pub fn request_digest(request: &v1::SaveEventsRequest) -> Bytes {
    let mut encoder = encoded(VERSION, request);
    match &request.tracking {
        None => encoder.choice(0),
        Some(tracking) => {
            encoder.choice(1);
            encoder.bytes(tracking.source.as_bytes());
            encoder.number(tracking.position.to_le_bytes());
        }
    }
    Bytes::copy_from_slice(&encoder.0.finish())
}

/// What both versions have in common.
fn encoded(version: u8, request: &v1::SaveEventsRequest) -> Encoder {
    let mut encoder = Encoder(PartsHasher::default());
    encoder.choice(version);
    encoder.count(request.events.len());
    request.events.iter().for_each(|event| encoder.event(event));
    encoder.observations(&request.consistency);
    encoder
}

struct Encoder(PartsHasher);

impl Encoder {
    fn event(&mut self, event: &v1::EventToSave) {
        self.bytes(event.event_id.as_bytes());
        self.bytes(event.event_type.as_bytes());
        self.bytes(&event.data);
        self.bytes(&event.metadata);
        self.bytes(event.content_type.as_bytes());
        self.count(event.attributes.len());
        for attribute in &event.attributes {
            self.bytes(attribute.key.as_bytes());
            match &attribute.value {
                None => self.choice(0),
                Some(v1::attribute::Value::Text(text)) => {
                    self.choice(1);
                    self.bytes(text.as_bytes());
                }
                Some(v1::attribute::Value::Integer(integer)) => {
                    self.choice(2);
                    self.number(integer.to_le_bytes());
                }
            }
        }
        // Events without conditions are encoded as before there were any.
        if !event.fire_if.is_empty() {
            self.choice(3);
            self.observations(&event.fire_if);
        }
        match event.delivery {
            None => self.choice(0),
            Some(v1::event_to_save::Delivery::DeliverAtMs(deliver_at_ms)) => {
                self.choice(1);
                self.number(deliver_at_ms.to_le_bytes());
            }
            Some(v1::event_to_save::Delivery::DelayMs(delay_ms)) => {
                self.choice(2);
                self.number(delay_ms.to_le_bytes());
            }
        }
        match event.ttl_ms {
            None => self.choice(0),
            Some(ttl_ms) => {
                self.choice(1);
                self.number(ttl_ms.to_le_bytes());
            }
        }
    }

    fn observations(&mut self, observations: &[v1::Observation]) {
        self.count(observations.len());
        observations.iter().for_each(|observation| self.observation(observation));
    }

    fn observation(&mut self, observation: &v1::Observation) {
        match &observation.query {
            None => self.choice(0),
            Some(query) if !query.text.is_empty() => {
                self.choice(2);
                self.bytes(query.text.as_bytes());
            }
            Some(query) => {
                self.choice(1);
                self.count(query.criteria.len());
                query.criteria.iter().for_each(|criterion| self.criterion(criterion));
            }
        }
        match observation.position.or(observation.after) {
            None => self.choice(0),
            Some(position) => {
                self.choice(if observation.after.is_some() { 2 } else { 1 });
                self.number(position.commit_position.to_le_bytes());
                self.number(position.prepare_position.to_le_bytes());
            }
        }
    }

    fn criterion(&mut self, criterion: &v1::Criterion) {
        self.count(criterion.tags.len());
        for tag in &criterion.tags {
            self.bytes(tag.name().as_bytes());
            self.bytes(tag.operator.as_bytes());
            self.bytes(tag.value.as_bytes());
        }
    }

    fn choice(&mut self, choice: u8) {
        self.0.update(&[choice]);
    }

    fn count(&mut self, count: usize) {
        self.number((count as u64).to_le_bytes());
    }

    fn number(&mut self, number: [u8; 8]) {
        self.0.update(&number);
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.0.update(bytes);
    }
}
