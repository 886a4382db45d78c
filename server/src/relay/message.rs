//! Subjects and headers of what relays publish.

use std::{fmt, str::FromStr};

use async_nats::{HeaderMap, jetstream::message::StreamMessage};
use bytes::Bytes;
use tidemark_proto::{ClusterIdentity, TRACEPARENT_KEY, TRACESTATE_KEY, v1};
use tidemark_state_machine::seeded;
use tidemark_storage::{EventId, Position};

use crate::convert::attributes_to_json;

/// The place of an event, with the incarnation of its boundary.
pub(super) const POSITION: &str = "Tidemark-Position";

/// The identity of the cluster that has published an event. Earlier releases leave it out.
pub(super) const CLUSTER: &str = "Tidemark-Cluster";

/// The epoch of the publisher's lease, which is an event id of its cluster.
pub(super) const EPOCH: &str = "Tidemark-Epoch";

/// The number of the last message of another history, as long as that has scheduled events which this one has yet to pass.
pub(super) const PARTED: &str = "Tidemark-Parted";

/// When an event has happened.
pub(super) const DATE: &str = "Tidemark-Date-Ms";

/// The label of an event.
pub(super) const EVENT_ID: &str = "Tidemark-Event-Id";

/// The parts of an event that its message has no room for.
pub(super) const OMITTED: &str = "Tidemark-Omitted";

/// JetStream keeps the length of the headers in 16 bits and refuses longer ones (error 10097).
const HEADER_BYTES_MAX: usize = u16::MAX as usize;

pub(super) fn header<T: FromStr>(message: &StreamMessage, name: &str) -> Option<T> {
    message.headers.get(name)?.as_str().parse().ok()
}

/// The subject of the hints of a boundary.
pub(super) fn hint_subject(prefix: &str, boundary: &str) -> String {
    format!("{prefix}.{boundary}.changed.v1")
}

/// The subject of the events of a type.
pub(super) fn event_subject(prefix: &str, boundary: &str, event_type: &str) -> String {
    format!("{prefix}.{boundary}.events.{}", token(event_type))
}

/// The subjects of all events of a boundary.
pub(super) fn event_subjects(prefix: &str, boundary: &str) -> String {
    format!("{prefix}.{boundary}.events.>")
}

/// The stream of a boundary.
pub(super) fn stream_name(boundary: &str) -> String {
    format!("TIDEMARK_{boundary}")
}

/// A text as one token of a subject: bytes outside of `[A-Za-z0-9_-]` as `=XX`.
fn token(text: &str) -> String {
    let mut token = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-' {
            token.push(char::from(byte));
        } else {
            token.push_str(&format!("={byte:02X}"));
        }
    }
    token
}

/// A text as the value of a header, which ends at a line break: control characters and `%` as `%XX`.
fn header_text(text: &str) -> String {
    let mut value = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() || character == '%' {
            let mut bytes = [0; 4];
            for byte in character.encode_utf8(&mut bytes).bytes() {
                value.push_str(&format!("%{byte:02X}"));
            }
        } else {
            value.push(character);
        }
    }
    value
}

/// Where a message of a stream comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Origin {
    pub(super) incarnation: EventId,
    pub(super) position: Position,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.incarnation, self.position)
    }
}

/// The text is no place.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NoOrigin;

impl FromStr for Origin {
    type Err = NoOrigin;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut parts = text.split('/');
        let mut number = || parts.next()?.parse::<i64>().ok().filter(|number| *number >= 0);
        let (Some(incarnation), Some(commit_position), Some(prepare_position)) =
            (number(), number(), number())
        else {
            return Err(NoOrigin);
        };
        if parts.next().is_some() {
            return Err(NoOrigin);
        }
        let incarnation = EventId::new(incarnation.unsigned_abs()).map_err(|_| NoOrigin)?;
        Ok(Self { incarnation, position: Position { commit_position, prepare_position } })
    }
}

/// Who publishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Publisher {
    pub(super) node_id: u64,
    /// Of the lease.
    pub(super) epoch: EventId,
}

impl Publisher {
    /// The headers of every message.
    pub(super) fn headers(self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert("Tidemark-Node", self.node_id.to_string().as_str());
        headers.insert(EPOCH, self.epoch.to_string().as_str());
        headers
    }
}

/// The end of a stream, which the next message is to follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct End {
    /// The last number that the stream has given.
    pub(super) sequence: u64,
    /// The last event that it has had.
    pub(super) position: Position,
}

/// Makes the messages of one stream.
pub(super) struct Messages {
    pub(super) publisher: Publisher,
    pub(super) cluster: ClusterIdentity,
    /// Whether the message names the id of the one before it.
    pub(super) is_chained: bool,
    /// For [`PARTED`].
    pub(super) parted: Option<u64>,
    pub(super) incarnation: EventId,
    /// Of headers and payload together.
    pub(super) bytes_max: usize,
}

/// What a message can do without. Its position leads a consumer to the whole event.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Labels,
    Data,
    Attributes,
    Metadata,
    Trace,
}

impl Part {
    /// The most wanted first.
    const ALL: [Self; 5] = [Self::Labels, Self::Data, Self::Attributes, Self::Metadata, Self::Trace];

    /// The trace is not listed as omitted: no consumer should read the event again for it.
    fn name(self) -> Option<&'static str> {
        match self {
            Self::Labels => Some("labels"),
            Self::Data => Some("data"),
            Self::Attributes => Some("attributes"),
            Self::Metadata => Some("metadata"),
            Self::Trace => None,
        }
    }
}

impl Messages {
    /// Headers and payload for the event at `position`, with as much of it as NATS takes; nothing if not even the position fits.
    pub(super) fn of(&self, event: &v1::Event, position: Position, end: End) -> Option<(HeaderMap, Bytes)> {
        let without = |omitted: &[Part]| {
            let mut headers = self.headers(position, end);
            let payload = add_parts(&mut headers, event, omitted);
            let bytes = header_bytes(&headers);
            (bytes <= HEADER_BYTES_MAX && bytes + payload.len() <= self.bytes_max)
                .then_some((headers, payload))
        };
        without(&[]).or_else(|| without(&[Part::Trace])).or_else(|| {
            let mut omitted = Part::ALL.to_vec();
            for part in Part::ALL {
                let fewer: Vec<_> = omitted.iter().copied().filter(|other| *other != part).collect();
                if without(&fewer).is_some() {
                    omitted = fewer;
                }
            }
            without(&omitted)
        })
    }

    fn headers(&self, position: Position, end: End) -> HeaderMap {
        let origin = |position| Origin { incarnation: self.incarnation, position }.to_string();
        let mut headers = self.publisher.headers();
        headers.insert(async_nats::header::NATS_EXPECTED_LAST_SEQUENCE, end.sequence.to_string());
        if !seeded!(RelayFromCheckpoint) {
            // A second protection against repeats, within the stream's duplicate window.
            headers.insert(async_nats::header::NATS_MESSAGE_ID, origin(position));
            if self.is_chained {
                // If another cluster's message has displaced the previous one, the number alone would still fit.
                headers.insert(async_nats::header::NATS_EXPECTED_LAST_MESSAGE_ID, origin(end.position));
            }
        }
        self.parted.into_iter().for_each(|number| headers.insert(PARTED, number.to_string()));
        headers.insert(CLUSTER, self.cluster.to_string());
        headers.insert(POSITION, origin(position));
        headers.insert("Tidemark-Previous", origin(end.position));
        headers
    }
}

/// Adds the headers of all other parts, and gives the payload.
fn add_parts(headers: &mut HeaderMap, event: &v1::Event, omitted: &[Part]) -> Bytes {
    if !omitted.contains(&Part::Labels) {
        headers.insert(EVENT_ID, header_text(&event.event_id));
        headers.insert("Tidemark-Event-Type", header_text(&event.event_type));
        headers.insert("Tidemark-Write-Id", event.write_id.as_str());
        headers.insert("Content-Type", header_text(&event.content_type));
        if let Some(at) = &event.date_created {
            let ms = tidemark_proto::text::times::to_ms(at);
            headers.insert(DATE, ms.to_string());
        }
    }
    if !event.metadata.is_empty() && !omitted.contains(&Part::Metadata) {
        headers.insert("Tidemark-Metadata", one_line(&event.metadata));
    }
    if !event.attributes.is_empty() && !omitted.contains(&Part::Attributes) {
        headers.insert("Tidemark-Attributes", attributes(&event.attributes));
    }
    for (name, value) in [(TRACEPARENT_KEY, &event.traceparent), (TRACESTATE_KEY, &event.tracestate)] {
        if !value.is_empty() && !omitted.contains(&Part::Trace) {
            headers.insert(name, value.as_str());
        }
    }
    let names = Vec::from_iter(omitted.iter().filter_map(|part| part.name()));
    if !names.is_empty() {
        headers.insert(OMITTED, names.join(","));
    }
    if omitted.contains(&Part::Data) { Bytes::new() } else { event.data.clone() }
}

/// As the headers stand on the wire.
fn header_bytes(headers: &HeaderMap) -> usize {
    let lines = headers.iter().flat_map(|(name, values)| {
        let name: &str = name.as_ref();
        values.iter().map(|value| name.len() + ": \r\n".len() + value.as_str().len())
    });
    "NATS/1.0\r\n\r\n".len() + lines.sum::<usize>()
}

/// JSON on one line: line breaks can stand between tokens only, where a blank means the same.
fn one_line(json: &[u8]) -> String {
    String::from_utf8_lossy(json).replace(['\r', '\n'], " ")
}

fn attributes(attributes: &[v1::Attribute]) -> String {
    serde_json::Value::from(attributes_to_json(attributes)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_displaces_nothing_of_its_event() {
        let (publisher, end) =
            (Publisher { node_id: 1, epoch: EventId::ZERO }, End { sequence: 0, position: Position::START });
        let of = |event: &v1::Event, bytes_max| {
            Messages {
                publisher,
                cluster: ClusterIdentity::new([1; 16], None),
                is_chained: true,
                parted: None,
                incarnation: EventId::ZERO,
                bytes_max,
            }
            .of(event, Position::START, end)
            .unwrap()
        };
        let plain = v1::Event { data: "{}".into(), metadata: "{}".into(), ..Default::default() };
        let (whole, traced) = (of(&plain, usize::MAX), v1::Event { traceparent: "t".into(), ..plain });
        assert_eq!(of(&traced, header_bytes(&whole.0) + whole.1.len()), whole);
        assert!(of(&traced, usize::MAX).0.get(TRACEPARENT_KEY).is_some());
    }

    #[test]
    fn an_event_type_is_one_token_of_its_subject() {
        for (event_type, expected) in [
            ("OrderPlaced", "OrderPlaced"),
            ("order-placed_v2", "order-placed_v2"),
            ("order.placed", "order=2Eplaced"),
            ("a b>*=", "a=20b=3E=2A=3D"),
            ("ä", "=C3=A4"),
        ] {
            assert_eq!(event_subject("t", "orders", event_type), format!("t.orders.events.{expected}"));
        }
        assert_eq!(event_subjects("t", "orders"), "t.orders.events.>");
        assert_eq!(hint_subject("t", "orders"), "t.orders.changed.v1");
        assert_eq!(stream_name("orders"), "TIDEMARK_orders");
    }

    #[test]
    fn an_origin_is_read_as_it_was_written_and_nothing_else_is() {
        let origin = Origin {
            incarnation: EventId::new(7).expect("in range"),
            position: Position { commit_position: 8, prepare_position: 9 },
        };
        assert_eq!(origin.to_string(), "7/8/9");
        assert_eq!("7/8/9".parse(), Ok(origin));
        for wrong in ["", "7/8", "7/8/9/1", "7/-8/9", "a/8/9", "7//9"] {
            assert_eq!(wrong.parse::<Origin>(), Err(NoOrigin), "{wrong:?}");
        }
    }

    #[test]
    fn labels_cannot_break_a_header() {
        assert_eq!(header_text("a\r\nNats-Msg-Id: x"), "a%0D%0ANats-Msg-Id: x");
        assert_eq!(header_text("100% ä\u{85}"), "100%25 ä%C2%85");
        let event = v1::Event {
            event_id: "a\nb".to_owned(),
            metadata: "{\"k\":\n1}".into(),
            attributes: vec![v1::Attribute {
                key: "n\n".to_owned(),
                value: Some(v1::attribute::Value::Integer(-3)),
            }],
            ..v1::Event::default()
        };
        let origin = "1/2/3".parse::<Origin>().expect("it is one");
        let publisher = Publisher { node_id: 2, epoch: EventId::new(5).expect("in range") };
        let messages = Messages {
            publisher,
            cluster: ClusterIdentity::new([1; 16], None),
            is_chained: true,
            parted: None,
            incarnation: origin.incarnation,
            bytes_max: 1_000,
        };
        let end = End { sequence: 41, position: Position::START };
        let (headers, _) = messages.of(&event, origin.position, end).expect("it fits");
        let value = |name: &str| headers.get(name).map(|value| value.as_str().to_owned());
        assert_eq!(value(EVENT_ID).as_deref(), Some("a%0Ab"));
        assert_eq!(value("Tidemark-Metadata").as_deref(), Some("{\"k\": 1}"));
        assert_eq!(value("Tidemark-Attributes").as_deref(), Some("{\"n\\n\":-3}"));
        assert_eq!(value("Nats-Expected-Last-Sequence").as_deref(), Some("41"));
        assert_eq!(value("Nats-Expected-Last-Msg-Id").as_deref(), Some("1/0/0"));
        assert_eq!(value(POSITION).as_deref(), Some("1/2/3"));
        assert_eq!((value("Tidemark-Node"), value("Tidemark-Epoch")), (Some("2".into()), Some("5".into())));
    }
}
