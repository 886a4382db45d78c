//! Lets `make fuzz` reach the readers of request bodies.

use std::convert::Infallible;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use http_body::Frame;
use http_body_util::StreamBody;
use tonic::body::Body;

use super::frames::Frames;
use crate::{
    descriptors::API,
    json::{self, Form},
    protocol::Framing,
};

const BYTES_MAX: usize = 64;

/// The messages, and the place of the error if there is one.
async fn split(body: &[u8], piece: usize, framing: Framing) -> (Vec<Bytes>, Option<String>) {
    let pieces =
        body.chunks(piece).map(|piece| Ok::<_, Infallible>(Frame::data(Bytes::copy_from_slice(piece))));
    let body = Body::new(StreamBody::new(futures::stream::iter(Vec::from_iter(pieces))));
    let mut headers = HeaderMap::new();
    headers.insert("connect-content-encoding", HeaderValue::from_static("gzip"));
    let mut frames = Frames::new(body, &headers, framing, BYTES_MAX).expect("gzip is supported");
    let mut messages = Vec::new();
    loop {
        match frames.next().await {
            Ok(Some(message)) => messages.push(message),
            end => return (messages, end.is_err().then(|| frames.place())),
        }
    }
}

/// Splits a body. No message exceeds the limit, and the pieces in which the body arrives make no difference.
pub async fn frames(bytes: &[u8]) {
    let [piece, body @ ..] = bytes else { return };
    for framing in [Framing::Whole, Framing::Lines, Framing::Envelopes] {
        let at_once = split(body, usize::MAX, framing).await;
        assert!(at_once.0.iter().all(|message| message.trim_ascii_end().len() <= BYTES_MAX));
        assert_eq!(at_once, split(body, usize::from(*piece) + 1, framing).await, "{framing:?}");
    }
}

/// Reads the name of a message, a space, and JSON. What is accepted survives a round trip.
pub fn message(bytes: &[u8]) {
    let (name, text) = bytes.split_at(memchr::memchr(b' ', bytes).unwrap_or(0));
    let Some(descriptor) = API.get_message_by_name(&format!("tidemark.v1.{}", name.escape_ascii())) else {
        return;
    };
    let Ok(encoded) = json::read(&descriptor, text) else { return };
    let write =
        |encoded: Vec<u8>| json::write(&descriptor, encoded.into(), Form::Protobuf).expect("it is protobuf");
    let written = write(encoded);
    assert_eq!(write(json::read(&descriptor, &written).expect("it was just written")), written);
}
