//! The message `tidemark.v1.EventBatch`. It is not generated, so that a server can send events that are already
//! encoded.

use bytes::{Buf, BufMut, Bytes};
use prost::{
    DecodeError, Message,
    encoding::{self, DecodeContext, WireType},
};

use crate::{ApiError, v1::Event};

/// The field `events`.
const EVENTS: u32 = 1;
/// The field `has_more`.
const HAS_MORE: u32 = 2;

/// Events in order. A server supplies them encoded, which saves building each event only to encode it again.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct EventBatch {
    /// The decoded events.
    events: Vec<Event>,
    /// Events that precede `events`, encoded as fields of this message.
    encoded: Bytes,
    has_more: Option<bool>,
}

impl EventBatch {
    /// A batch of the events in `encoded`, each one a field `events` of this message.
    pub fn from_encoded(encoded: Bytes) -> Self {
        Self { encoded, ..Self::default() }
    }

    /// Whether the last save may go on in the next batch of a subscription. Nothing if the node does not say.
    pub fn has_more(&self) -> Option<bool> {
        self.has_more
    }

    /// Sets [`has_more`](Self::has_more).
    #[must_use]
    pub fn with_more(self, has_more: bool) -> Self {
        Self { has_more: Some(has_more), ..self }
    }

    /// The events, as a client gets them.
    ///
    /// # Errors
    ///
    /// [`ApiError::Internal`] if the encoded bytes are not a valid batch.
    pub fn into_events(self) -> Result<Vec<Event>, ApiError> {
        if self.encoded.is_empty() {
            return Ok(self.events);
        }
        let unreadable = |error| ApiError::Internal { what: format!("read encoded events: {error}") };
        let mut batch = Self::decode(self.encoded).map_err(unreadable)?;
        batch.events.extend(self.events);
        Ok(batch.events)
    }
}

impl Message for EventBatch {
    fn encode_raw(&self, buf: &mut impl BufMut) {
        buf.put_slice(&self.encoded);
        encoding::message::encode_repeated(EVENTS, &self.events, buf);
        if let Some(has_more) = &self.has_more {
            encoding::bool::encode(HAS_MORE, has_more, buf);
        }
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        ctx: DecodeContext,
    ) -> Result<(), DecodeError> {
        match tag {
            EVENTS => {
                encoding::check_wire_type(WireType::LengthDelimited, wire_type)?;
                let length = usize::try_from(encoding::decode_varint(buf)?).unwrap_or(usize::MAX);
                if length > buf.remaining() {
                    return Err(unended());
                }
                // Decoding from contiguous memory is faster than decoding from the chunks of `buf`.
                self.events.push(Event::decode(buf.copy_to_bytes(length))?);
                Ok(())
            }
            HAS_MORE => encoding::bool::merge(wire_type, self.has_more.get_or_insert_default(), buf, ctx),
            _ => encoding::skip_field(wire_type, tag, buf, ctx),
        }
    }

    fn encoded_len(&self) -> usize {
        let has_more = self.has_more.map_or(0, |has_more| encoding::bool::encoded_len(HAS_MORE, &has_more));
        self.encoded.len() + encoding::message::encoded_len_repeated(EVENTS, &self.events) + has_more
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}

/// The decoder's error for a truncated message.
fn unended() -> DecodeError {
    Event::decode(&[0x0a, 0x01][..]).expect_err("it has a length and nothing after it")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(event_type: &str) -> Event {
        Event { event_type: event_type.to_owned(), ..Event::default() }
    }

    #[test]
    fn encoded_events_come_first_and_arrive_as_events() {
        let first = EventBatch { events: vec![event("a"), event("b")], ..EventBatch::default() };
        let batch = EventBatch {
            events: vec![event("c")],
            encoded: first.encode_to_vec().into(),
            has_more: Some(false),
        };
        assert_eq!(batch.encode_to_vec().len(), batch.encoded_len());
        let all = [event("a"), event("b"), event("c")];
        let decoded = EventBatch::decode(batch.encode_to_vec().as_slice()).expect("well formed");
        assert_eq!((&decoded.events[..], decoded.has_more()), (&all[..], Some(false)));
        assert_eq!(batch.into_events().expect("well formed"), all);
        assert!(EventBatch::from_encoded(Bytes::from_static(&[0x0a])).into_events().is_err());
    }
}
