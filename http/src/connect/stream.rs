//! Streams of requests and of answers, as lines or in envelopes. Both flow at the same time.

use std::{
    convert::Infallible,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use http::{HeaderValue, Response, StatusCode, header::CONTENT_TYPE};
use http_body::Frame;
use http_body_util::StreamBody;
use serde::Serialize;
use tonic::{Status, Streaming, body::Body};

use super::{Call, error::Error, frames::Frames, whole_response};
use crate::protocol::{Framing, Protocol};

const MESSAGE: u8 = 0;
const END_OF_STREAM: u8 = 2;

/// Why the requests of a stream ended early.
///
/// The service sees an ordinary end, and answers all earlier requests. An error in its place would cut those answers
/// off, and the caller would not know which of its saves were written.
#[derive(Clone, Default)]
pub(super) struct Mistake(Arc<OnceLock<Status>>);

impl Mistake {
    /// The mistake if there was one, because it is the cause of `status`.
    pub(super) fn or(&self, status: Status) -> Status {
        self.0.get().cloned().unwrap_or(status)
    }
}

/// The requests as protobuf, up to the first that cannot be read.
pub(super) fn requests(call: Call, frames: Frames, mistake: Mistake) -> BoxStream<'static, Bytes> {
    let next = async |(call, mut frames, mistake): (Call, Frames, Mistake)| {
        let request = match frames.next().await.transpose()? {
            Ok(sent) => call.request(sent).await,
            Err(error) => Err(error),
        };
        match request.map_err(Status::from) {
            Ok(request) => Some((request, (call, frames, mistake))),
            Err(status) => {
                let message = format!("{}: {}; the stream ends before it", frames.place(), status.message());
                let details = Bytes::copy_from_slice(status.details());
                mistake.0.get_or_init(|| Status::with_details(status.code(), message, details));
                None
            }
        }
    };
    stream::unfold((call, frames, mistake), next).fuse().boxed()
}

/// Sends each answer when it comes, and then how the call ended.
pub(super) fn response(call: Call, answers: Streaming<Bytes>, mistake: Mistake) -> Response<Body> {
    let protocol = call.protocol;
    let next = move |running: Option<(Call, Streaming<Bytes>, Mistake)>| async move {
        let (call, mut answers, mistake) = running?;
        let status = match call.in_time(answers.message()).await {
            Ok(Some(answer)) => match call.answer_of(answer).await {
                Ok(answer) => {
                    return Some((framed(protocol, MESSAGE, answer), Some((call, answers, mistake))));
                }
                Err(error) => Some(error.into()),
            },
            Ok(None) => mistake.0.get().cloned(),
            Err(status) => Some(mistake.or(status)),
        };
        Some((end(protocol, status.as_ref())?, None))
    };
    let frames = stream::unfold(Some((call, answers, mistake)), next);
    let body = StreamBody::new(frames.fuse().map(|bytes| Ok::<_, Infallible>(Frame::data(bytes))));
    let mut response = Response::new(Body::new(body));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(protocol.content_type()));
    // Without it nginx holds answers back until its buffer is full.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

/// A stream of Connect has the status 200 even if it fails at once.
pub(super) fn refused(protocol: Protocol, status: &Status) -> Response<Body> {
    whole_response(StatusCode::OK, protocol.content_type(), end(protocol, Some(status)).unwrap_or_default())
}

/// What follows the last answer. Lines that end well have nothing there.
fn end(protocol: Protocol, status: Option<&Status>) -> Option<Bytes> {
    #[derive(Serialize)]
    struct End<'a> {
        #[serde(skip_serializing_if = "Option::is_none")]
        error: Option<Error<'a>>,
    }
    if protocol.answers == Framing::Lines && status.is_none() {
        return None;
    }
    let end = End { error: status.map(|status| Error::of(status, protocol.form())) };
    let mut json = serde_json::to_vec(&end).expect("it has only texts and JSON");
    json.push(b'\n');
    Some(framed(protocol, END_OF_STREAM, json.into()))
}

fn framed(protocol: Protocol, flags: u8, message: Bytes) -> Bytes {
    if protocol.answers != Framing::Envelopes {
        return message;
    }
    let length = u32::try_from(message.len()).expect("the services send messages of some megabytes at most");
    [&[flags][..], &length.to_be_bytes(), &message].concat().into()
}
