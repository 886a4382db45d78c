//! A stored event as clients see it.

use tidemark_proto::{TraceContext, record, v1};
use tidemark_state_machine::{Boundary, Event, Fault, conditional::PendingEvent};

use super::{observation_to_message, position_to_message};

/// The end of the year 9999. A protobuf timestamp is invalid after it, and clients in other languages refuse the whole answer.
const TIMESTAMP_MS_MAX: u64 = 253_402_300_799_999;

/// Milliseconds since 1970 as a protobuf timestamp, at most the latest one that there is.
pub(crate) fn timestamp(ms: u64) -> prost_types::Timestamp {
    tidemark_proto::text::times::from_ms(ms.min(TIMESTAMP_MS_MAX))
}

/// Payloads are passed on, not copied.
pub(crate) fn to_message(event: Event) -> Result<v1::Event, Fault> {
    let write_id = event.write_id()?.to_string();
    let content_type = event.content_type().to_owned();
    let position = position_to_message(event.position());
    let stored = event.stored;
    let (traceparent, tracestate) = TraceContext::headers_of(&stored.trace);
    Ok(v1::Event {
        position: Some(position),
        event_id: stored.event_id,
        event_type: stored.event_type,
        data: stored.data,
        metadata: stored.metadata,
        content_type,
        attributes: stored.attributes.into_iter().map(attribute).collect(),
        write_id,
        date_created: Some(timestamp(stored.happened_at_ms)),
        date_appended: Some(timestamp(stored.appended_at_ms)),
        expires_at: stored.expires_at_ms.map(timestamp),
        condition: None,
        erasure: stored.erasure,
        traceparent,
        tracestate,
    })
}

/// An event that is still to happen, and only if facts hold then.
pub(crate) fn pending_to_message(pending: &PendingEvent, boundary: &Boundary) -> Result<v1::Event, Fault> {
    let condition = v1::Condition {
        handle: pending.key.handle.get(),
        fire_if: pending.fire_if.iter().map(observation_to_message).collect(),
        next_index: 0,
    };
    let event = to_message(pending.to_event(boundary)?)?;
    Ok(v1::Event { position: None, write_id: String::new(), condition: Some(condition), ..event })
}

pub(super) fn attribute(attribute: record::Attribute) -> v1::Attribute {
    let value = attribute.value.map(|value| match value {
        record::attribute::Value::Text(text) => v1::attribute::Value::Text(text),
        record::attribute::Value::Integer(integer) => v1::attribute::Value::Integer(integer),
    });
    v1::Attribute { key: attribute.key, value }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A lifetime such as Java's `Long.MAX_VALUE` gave an `expires_at` that no other language could convert.
    #[test]
    fn a_far_date_is_still_a_valid_timestamp() {
        assert_eq!(timestamp(i64::MAX.unsigned_abs()).to_string(), "9999-12-31T23:59:59.999Z");
        assert_eq!(timestamp(1_500).to_string(), "1970-01-01T00:00:01.500Z");
    }
}
