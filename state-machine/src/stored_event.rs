//! The value under an event key: the sequencer's bytes, followed by the times that only apply knows.
//!
//! ```text
//! +--------------------------------------+--------------------------------------+
//! | StoredEvent, fields 1 to 15          | StoredEvent, fields 16 to 19         |
//! | as the sequencer encoded them        | appended by apply                    |
//! +--------------------------------------+--------------------------------------+
//! ```
//!
//! Two encodings of a protobuf message, one after the other, are the encoding of both merged, so the whole decodes
//! as one `StoredEvent` and apply never encodes a payload again.

use bytes::Bytes;
use prost::{
    DecodeError, Message,
    encoding::{self, DecodeContext, WireType},
};
use tidemark_proto::record::{self, StoredEvent};
use tidemark_storage::{Bucket, EventId, EventKey, Overlay, Position, Read, tables};

use crate::{fault::Fault, write_id::WriteId};

/// The media type of data that names none.
const CONTENT_TYPE_DEFAULT: &str = "application/json";

/// What apply knows about an event beside the sequencer's bytes: the fields of a `StoredEvent` after those.
/// Decoding them skips everything else without copying.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct EventTimes {
    /// Replicated time of the entry.
    #[prost(fixed64, tag = "16")]
    pub(crate) appended_at_ms: u64,
    /// Replicated time at which the event happens.
    #[prost(fixed64, tag = "17")]
    pub(crate) happened_at_ms: u64,
    /// `None` is never.
    #[prost(fixed64, optional, tag = "18")]
    pub(crate) expires_at_ms: Option<u64>,
    /// Commit position of the save's first event.
    #[prost(fixed64, tag = "19")]
    pub(crate) write_commit_position: u64,
}

impl EventTimes {
    /// Bytes that all of them take, at most.
    pub(crate) const LENGTH_MAX: usize = 4 * (2 + 8);

    /// Those of the event in `value`.
    pub(crate) fn decode_from(physical_key: &[u8], value: &[u8]) -> Result<Self, Fault> {
        Self::decode(value).map_err(|source| corrupt(physical_key, source))
    }

    /// Whether the event was to happen later than it was appended.
    pub(crate) fn is_scheduled(&self) -> bool {
        self.happened_at_ms > self.appended_at_ms
    }
}

/// The value of an event: `stored` with the encoding of `times` after it.
pub(crate) fn append_times(stored: &[u8], times: &EventTimes, overlay: &mut Overlay<'_>) -> Bytes {
    overlay.make(stored.len() + EventTimes::LENGTH_MAX, |value| {
        value.extend_from_slice(stored);
        times.encode(value).expect("a growing buffer has room");
    })
}

/// When the event in `value` expires; `None` is never.
pub(crate) fn expires_at_ms(physical_key: &[u8], value: &[u8]) -> Result<Option<u64>, Fault> {
    Ok(EventTimes::decode_from(physical_key, value)?.expires_at_ms)
}

/// The fields that indexing and expiry need of every event. They are read without decoding the event, because each
/// node does this for each event.
#[derive(Default)]
pub(crate) struct EventHeader<'a> {
    event_type: &'a [u8],
    has_attributes: bool,
    /// When the event expires; `None` is never.
    pub(crate) expires_at_ms: Option<u64>,
}

impl<'a> EventHeader<'a> {
    /// That of the event in `value`, under `key`.
    pub(crate) fn find_in(value: &'a [u8], key: &EventKey) -> Result<Self, Fault> {
        Self::find(value).map_err(|source| corrupt(&tables::event_key(key), source))
    }

    fn find(mut rest: &'a [u8]) -> Result<Self, DecodeError> {
        let mut header = Self::default();
        while !rest.is_empty() {
            let (tag, wire_type, mut field) = next_field(&mut rest)?;
            match tag {
                3 => {
                    encoding::check_wire_type(WireType::LengthDelimited, wire_type)?;
                    encoding::decode_varint(&mut field)?;
                    header.event_type = field;
                }
                ATTRIBUTES_TAG => header.has_attributes = true,
                18 => {
                    let expires_at_ms = header.expires_at_ms.get_or_insert_default();
                    encoding::fixed64::merge(wire_type, expires_at_ms, &mut field, DecodeContext::default())?;
                }
                _ => {}
            }
        }
        Ok(header)
    }

    /// The event's type, if the event has no attributes. Its data may still have fields.
    pub(crate) fn type_without_attributes(&self) -> Option<&'a str> {
        if self.has_attributes { None } else { str::from_utf8(self.event_type).ok() }
    }
}

/// The number of `StoredEvent.attributes`.
const ATTRIBUTES_TAG: u32 = 7;

/// The number of `StoredEvent.erasure`.
const ERASURE_TAG: u32 = 12;

/// Takes the next field of a message: its number, its wire type, and the bytes after those.
fn next_field<'a>(rest: &mut &'a [u8]) -> Result<(u32, WireType, &'a [u8]), DecodeError> {
    let (tag, wire_type) = encoding::decode_key(rest)?;
    let before = *rest;
    encoding::skip_field(wire_type, tag, rest, DecodeContext::default())?;
    Ok((tag, wire_type, &before[..before.len() - rest.len()]))
}

/// Whether an erasure has changed the encoded event.
pub(crate) fn is_erased(stored: &[u8]) -> bool {
    has_field(stored, ERASURE_TAG)
}

fn has_field(mut stored: &[u8], wanted: u32) -> bool {
    // Reading beyond the end would allocate an error for every save.
    let next = || if stored.is_empty() { None } else { next_field(&mut stored).ok() };
    std::iter::from_fn(next).any(|(tag, ..)| tag == wanted)
}

/// One event as it is stored, with its place.
#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    /// The event's key.
    pub key: EventKey,
    /// Everything else. Payloads point into the value that was decoded.
    pub stored: StoredEvent,
}

impl Event {
    /// The event under `key`, visible or not, and the size of its value.
    pub(crate) fn read(source: &(impl Read + ?Sized), key: EventKey) -> Result<Option<(Self, usize)>, Fault> {
        source
            .get(&tables::event_key(&key))?
            .map(|value| Ok((Self::decode(key, value.clone())?, value.len())))
            .transpose()
    }

    /// Decodes the value under `key`.
    pub fn decode(key: EventKey, value: Bytes) -> Result<Self, Fault> {
        Self::decode_into(StoredEvent::default(), key, value)
    }

    /// As [`decode`](Self::decode), and reuses the allocations of `stored`.
    pub(crate) fn decode_into(mut stored: StoredEvent, key: EventKey, value: Bytes) -> Result<Self, Fault> {
        stored.clear();
        stored.merge(value).map_err(|source| corrupt(&tables::event_key(&key), source))?;
        Ok(Self { key, stored })
    }

    /// Whether the event was to happen later than it was appended.
    pub fn is_scheduled(&self) -> bool {
        self.stored.happened_at_ms > self.stored.appended_at_ms
    }

    /// The value of this event with other times.
    pub(crate) fn with_times(&self, times: &EventTimes) -> Bytes {
        let stored = StoredEvent {
            appended_at_ms: times.appended_at_ms,
            happened_at_ms: times.happened_at_ms,
            expires_at_ms: times.expires_at_ms,
            write_commit_position: times.write_commit_position,
            ..self.stored.clone()
        };
        stored.encode_to_vec().into()
    }

    /// The event's position in its boundary.
    pub fn position(&self) -> Position {
        self.key.position()
    }

    /// Names the save that wrote the event.
    pub fn write_id(&self) -> Result<WriteId, Fault> {
        write_id(&self.key, self.stored.write_index, self.stored.write_commit_position)
    }

    /// The media type of the data.
    pub fn content_type(&self) -> &str {
        if self.stored.content_type.is_empty() { CONTENT_TYPE_DEFAULT } else { &self.stored.content_type }
    }

    /// Keys and values that were given beside the data.
    pub fn attributes(&self) -> &[record::Attribute] {
        &self.stored.attributes
    }
}

/// Names the save that wrote the event with this key as its event `write_index`.
fn write_id(key: &EventKey, write_index: u32, write_commit_position: u64) -> Result<WriteId, Fault> {
    let corrupt =
        || Fault::CorruptRow { table: "events", key: tables::event_key(key).to_vec(), source: None };
    // The ids of one save follow each other.
    let first_id = key.event_id.get().checked_sub(u64::from(write_index));
    let event_id = first_id.and_then(|id| EventId::new(id).ok()).ok_or_else(corrupt)?;
    let bucket = Bucket::new(write_commit_position).map_err(|_| corrupt())?;
    Ok(WriteId::new(EventKey { boundary: key.boundary, bucket, event_id }))
}

/// The fields of an event that subscribers get, for callers that only forward them. Texts stay bytes: they were
/// checked when they were saved.
#[derive(Clone, PartialEq, Message)]
pub struct EncodedEvent {
    /// The event's label.
    #[prost(bytes = "bytes", tag = "2")]
    pub event_id: Bytes,
    /// Its type.
    #[prost(bytes = "bytes", tag = "3")]
    pub event_type: Bytes,
    /// Its data.
    #[prost(bytes = "bytes", tag = "4")]
    pub data: Bytes,
    /// Its metadata.
    #[prost(bytes = "bytes", tag = "5")]
    pub metadata: Bytes,
    #[prost(bytes = "bytes", tag = "6")]
    content_type: Bytes,
    /// Keys and values that were given beside the data.
    #[prost(message, repeated, tag = "7")]
    pub attributes: Vec<record::Attribute>,
    #[prost(uint32, tag = "8")]
    write_index: u32,
    /// The id of the latest erasure that changed it.
    #[prost(string, tag = "12")]
    pub erasure: String,
    /// The span that saved it, encoded.
    #[prost(bytes = "bytes", tag = "13")]
    pub trace: Bytes,
    /// Replicated time of its entry, milliseconds since 1970.
    #[prost(fixed64, tag = "16")]
    pub appended_at_ms: u64,
    /// Replicated time at which it happens.
    #[prost(fixed64, tag = "17")]
    pub happened_at_ms: u64,
    /// When it expires; `None` is never.
    #[prost(fixed64, optional, tag = "18")]
    pub expires_at_ms: Option<u64>,
    #[prost(fixed64, tag = "19")]
    write_commit_position: u64,
}

impl EncodedEvent {
    /// Decodes the value under `key`; payloads and texts point into it.
    pub fn decode_from(key: &EventKey, value: Bytes) -> Result<Self, Fault> {
        Self::decode(value).map_err(|source| corrupt(&tables::event_key(key), source))
    }

    /// Names the save that wrote the event, whose key is `key`.
    pub fn write_id(&self, key: &EventKey) -> Result<WriteId, Fault> {
        write_id(key, self.write_index, self.write_commit_position)
    }

    /// The media type of the data.
    pub fn content_type(&self) -> Bytes {
        if self.content_type.is_empty() {
            Bytes::from_static(CONTENT_TYPE_DEFAULT.as_bytes())
        } else {
            self.content_type.clone()
        }
    }
}

fn corrupt(physical_key: &[u8], source: DecodeError) -> Fault {
    Fault::CorruptRow { table: "events", key: physical_key.to_vec(), source: Some(source) }
}

#[cfg(test)]
mod tests {
    use tidemark_storage::BoundaryHash;

    use super::*;

    fn from_sequencer() -> StoredEvent {
        let text = record::attribute::Value::Text("b".into());
        let integer = record::attribute::Value::Integer(-7);
        StoredEvent {
            boundary: "orders".into(),
            event_id: "e-1".into(),
            event_type: "Opened".into(),
            data: Bytes::from_static(b"{\"a\":1}"),
            metadata: Bytes::from_static(b"{}"),
            content_type: "text/plain".into(),
            attributes: vec![
                record::Attribute { key: "a".into(), value: Some(text) },
                record::Attribute { key: "n".into(), value: Some(integer) },
            ],
            write_index: 2,
            delay_ms: Some(5),
            deliver_at_ms: Some(0),
            ttl_ms: Some(9),
            ..StoredEvent::default()
        }
    }

    fn key() -> EventKey {
        EventKey {
            boundary: BoundaryHash(5),
            bucket: Bucket::new(40).expect("in range"),
            event_id: EventId::new(12).expect("in range"),
        }
    }

    #[test]
    fn a_reused_event_keeps_nothing_of_the_earlier_one() {
        let stored = StoredEvent { event_type: "B".into(), ..StoredEvent::default() };
        let event = Event::decode_into(from_sequencer(), key(), stored.encode_to_vec().into()).unwrap();
        assert_eq!(event.stored, stored);
    }

    #[test]
    fn the_value_decodes_to_all_fields_of_both_parts() {
        let times = EventTimes {
            appended_at_ms: 1_000,
            happened_at_ms: 1_250,
            expires_at_ms: Some(u64::MAX),
            write_commit_position: 39,
        };
        let stored = from_sequencer().encode_to_vec();
        let value = append_times(&stored, &times, &mut Overlay::empty());
        assert!(value.starts_with(&stored), "the sequencer's bytes stay as they are");
        assert_eq!(expires_at_ms(b"key", &value).expect("well formed"), Some(u64::MAX));
        let event = Event::decode(key(), value).expect("well formed");
        let merged = StoredEvent {
            appended_at_ms: 1_000,
            happened_at_ms: 1_250,
            expires_at_ms: Some(u64::MAX),
            write_commit_position: 39,
            ..from_sequencer()
        };
        assert_eq!(event.stored, merged);
        assert_eq!(event.position(), Position { commit_position: 40, prepare_position: 12 });
        assert_eq!(event.content_type(), "text/plain");
        assert_eq!(event.attributes().len(), 2);
        let write_id = event.write_id().expect("well formed");
        assert_eq!(write_id.first(), Position { commit_position: 39, prepare_position: 10 });
        assert_eq!(write_id.boundary(), BoundaryHash(5));
    }

    #[test]
    fn the_header_is_what_decoding_the_event_gives() {
        let with = from_sequencer();
        let without = StoredEvent { attributes: Vec::new(), expires_at_ms: Some(7), ..with.clone() };
        for stored in [with, without, StoredEvent::default()] {
            let value = stored.encode_to_vec();
            let header = EventHeader::find_in(&value, &key()).expect("well formed");
            assert_eq!(header.expires_at_ms, stored.expires_at_ms);
            let event_type = stored.attributes.is_empty().then_some(stored.event_type.as_str());
            assert_eq!(header.type_without_attributes(), event_type);
            // Wherever it is cut, both say the same about it.
            for cut in 0..value.len() {
                let (found, decoded) =
                    (EventHeader::find_in(&value[..cut], &key()), StoredEvent::decode(&value[..cut]));
                assert_eq!(found.is_ok(), decoded.is_ok(), "{cut}");
            }
        }
    }

    #[test]
    fn an_event_without_lifetime_never_expires() {
        let times = EventTimes {
            appended_at_ms: 0,
            happened_at_ms: 0,
            expires_at_ms: None,
            write_commit_position: 0,
        };
        let value = append_times(b"", &times, &mut Overlay::empty());
        assert_eq!(expires_at_ms(b"key", &value).expect("well formed"), None);
        let event = Event::decode(key(), value).expect("well formed");
        assert_eq!(event.stored, StoredEvent::default());
        assert_eq!(event.content_type(), "application/json");
    }

    #[test]
    fn an_expiry_of_zero_is_kept_apart_from_never() {
        let times = EventTimes {
            appended_at_ms: 1,
            happened_at_ms: 1,
            expires_at_ms: Some(0),
            write_commit_position: 1,
        };
        let value = append_times(b"", &times, &mut Overlay::empty());
        assert_eq!(expires_at_ms(b"key", &value).expect("well formed"), Some(0));
    }

    #[test]
    fn a_damaged_value_is_a_fault_that_names_the_key() {
        let fault = expires_at_ms(&[0x65, 1], &[0xff]).expect_err("corrupt");
        assert_eq!(fault.to_string(), "a row of table events is corrupt, its key is 6501");
        assert!(Event::decode(key(), Bytes::from_static(&[0x0a, 0x05])).is_err());
    }

    #[test]
    fn a_write_index_beyond_the_event_id_is_a_fault() {
        let stored = StoredEvent { write_index: 13, ..StoredEvent::default() };
        assert!(Event { key: key(), stored }.write_id().is_err());
    }
}
