//! Encodes stored events as a batch for a subscriber.
//!
//! A message is encoded from what is stored without the strings that [`event::to_message`](super::event::to_message) makes:
//! all texts stay bytes, which were checked when they were saved. A replay spends most of its time here.

use bytes::Bytes;
use prost::{Message, encoding};
use tidemark_proto::{TraceContext, v1};
use tidemark_state_machine::{Fault, stored_event::EncodedEvent};
use tidemark_storage::EventKey;

use super::{
    event::{attribute, timestamp},
    position_to_message,
};

/// The field `events` of a batch.
const EVENTS: u32 = 1;

/// `tidemark.v1.Event` of something that has happened.
#[derive(Clone, PartialEq, Message)]
struct Sent {
    #[prost(message, optional, tag = "1")]
    position: Option<v1::Position>,
    #[prost(bytes = "bytes", tag = "2")]
    event_id: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    event_type: Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    data: Bytes,
    #[prost(bytes = "bytes", tag = "5")]
    metadata: Bytes,
    #[prost(bytes = "bytes", tag = "6")]
    content_type: Bytes,
    #[prost(message, repeated, tag = "7")]
    attributes: Vec<v1::Attribute>,
    #[prost(string, tag = "8")]
    write_id: String,
    #[prost(message, optional, tag = "9")]
    date_created: Option<prost_types::Timestamp>,
    #[prost(message, optional, tag = "10")]
    date_appended: Option<prost_types::Timestamp>,
    #[prost(message, optional, tag = "11")]
    expires_at: Option<prost_types::Timestamp>,
    #[prost(string, tag = "13")]
    erasure: String,
    #[prost(string, tag = "14")]
    traceparent: String,
    #[prost(string, tag = "15")]
    tracestate: String,
}

/// The events of these rows as a batch.
pub(crate) fn batch(rows: Vec<(EventKey, Bytes)>) -> Result<v1::EventBatch, Fault> {
    // What is added to a row takes about as much as what is left out of it, and a little more.
    let bytes = rows.iter().map(|(_, value)| value.len() + 64).sum();
    let mut encoded = Vec::with_capacity(bytes);
    for (key, value) in rows {
        encoding::message::encode(EVENTS, &sent(key, value)?, &mut encoded);
    }
    Ok(v1::EventBatch::from_encoded(encoded.into()))
}

fn sent(key: EventKey, value: Bytes) -> Result<Sent, Fault> {
    let stored = EncodedEvent::decode_from(&key, value)?;
    let (traceparent, tracestate) = TraceContext::headers_of(&stored.trace);
    Ok(Sent {
        position: Some(position_to_message(key.position())),
        content_type: stored.content_type(),
        write_id: stored.write_id(&key)?.to_string(),
        event_id: stored.event_id,
        event_type: stored.event_type,
        data: stored.data,
        metadata: stored.metadata,
        attributes: stored.attributes.into_iter().map(attribute).collect(),
        date_created: Some(timestamp(stored.happened_at_ms)),
        date_appended: Some(timestamp(stored.appended_at_ms)),
        expires_at: stored.expires_at_ms.map(timestamp),
        erasure: stored.erasure,
        traceparent,
        tracestate,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tidemark_proto::record::{self, StoredEvent};
    use tidemark_state_machine::Event;
    use tidemark_storage::{BoundaryHash, Position};

    use super::*;
    use crate::convert::event::to_message;

    fn attributes() -> impl Strategy<Value = record::Attribute> {
        let value = prop_oneof![
            any::<String>().prop_map(record::attribute::Value::Text),
            any::<i64>().prop_map(record::attribute::Value::Integer),
        ];
        (any::<String>(), proptest::option::of(value))
            .prop_map(|(key, value)| record::Attribute { key, value })
    }

    fn events() -> impl Strategy<Value = (EventKey, StoredEvent)> {
        let position = (0..i64::MAX, 100..i64::MAX);
        let texts = (".{0,8}", ".{0,8}", prop_oneof![Just(String::new()), ".{1,8}"]);
        let payloads = (any::<Vec<u8>>(), any::<Vec<u8>>());
        let times = (any::<u64>(), any::<u64>(), any::<Option<u64>>(), 0..i64::MAX as u64);
        let attributes = proptest::collection::vec(attributes(), 0..3);
        (position, any::<u64>(), texts, payloads, attributes, 0..100_u32, times).prop_map(
            |(position, boundary, texts, payloads, attributes, write_index, times)| {
                let position = Position { commit_position: position.0, prepare_position: position.1 };
                let stored = StoredEvent {
                    boundary: "orders".to_owned(),
                    event_id: texts.0,
                    event_type: texts.1,
                    trace: payloads.0.iter().map(|byte| byte % 64 + 32).collect(),
                    data: payloads.0.into(),
                    metadata: payloads.1.into(),
                    content_type: texts.2,
                    attributes,
                    write_index,
                    delay_ms: Some(times.0),
                    appended_at_ms: times.0,
                    happened_at_ms: times.1,
                    expires_at_ms: times.2,
                    write_commit_position: times.3,
                    ..StoredEvent::default()
                };
                (EventKey::at(BoundaryHash(boundary), position), stored)
            },
        )
    }

    proptest! {
        #[test]
        fn subscribers_get_what_readers_get(events in proptest::collection::vec(events(), 0..4)) {
            let rows: Vec<_> =
                events.into_iter().map(|(key, stored)| (key, Bytes::from(stored.encode_to_vec()))).collect();
            let read = rows.iter().map(|(key, value)| {
                to_message(Event::decode(*key, value.clone()).expect("well formed")).expect("well formed")
            });
            let read: Vec<_> = read.collect();
            let sent = batch(rows).expect("well formed").into_events().expect("well formed");
            prop_assert_eq!(sent, read);
        }
    }

    #[test]
    fn a_damaged_row_is_a_fault_that_names_it() {
        let key = EventKey::at(BoundaryHash(1), Position { commit_position: 1, prepare_position: 2 });
        let damaged = batch(vec![(key, Bytes::from_static(&[0x1a, 9]))]).expect_err("it is damaged");
        assert!(damaged.to_string().contains("events"), "{damaged}");
        let stored = StoredEvent { write_index: 3, ..StoredEvent::default() };
        assert!(batch(vec![(key, stored.encode_to_vec().into())]).is_err(), "no id is left for the first");
    }
}
