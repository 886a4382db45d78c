//! Makes a gRPC call of a request in Connect or plain JSON, and an HTTP response of its answers.
//!
//! Plain JSON is Connect with another form of JSON, and with lines instead of envelopes. The protocol is described at
//! <https://connectrpc.com/docs/protocol>.

pub(crate) mod error;
mod frames;
#[cfg(fuzzing)]
pub mod fuzzing;
mod stream;

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream::BoxStream};
use http::{
    HeaderMap, HeaderValue, Request, Response, StatusCode,
    header::{AUTHORIZATION, CONTENT_TYPE},
    request::Parts,
    uri::PathAndQuery,
};
use http_body_util::Full;
use prost_reflect::MethodDescriptor;
use tidemark_proto::{
    ApiError, CLUSTER_IDENTITY_KEY, INCARNATION_KEY, PREVIOUS_EPOCH_KEY, TRACEPARENT_KEY, TRACESTATE_KEY,
    encoded::Encoded,
};
use tokio::time::{Instant, timeout_at};
use tonic::{Status, Streaming, body::Body, metadata::MetadataMap};

use self::frames::Frames;
use crate::{
    json,
    layer::Handler,
    protocol::{Encoding, Framing, Protocol},
};

pub(crate) const TIMEOUT: &str = "connect-timeout-ms";

/// The headers of a request that its call gets as metadata, beside `authorization`.
pub(crate) const REQUEST_METADATA: [&str; 5] =
    [INCARNATION_KEY, PREVIOUS_EPOCH_KEY, CLUSTER_IDENTITY_KEY, TRACEPARENT_KEY, TRACESTATE_KEY];

/// Connect allows ten digits.
const TIMEOUT_MS_MAX: u64 = 9_999_999_999;

/// JSON has names for fields, and base64 for bytes.
const JSON_BYTES_PER_BYTE: usize = 2;

/// A larger message is translated on a thread for blocking work, so that it delays no other call.
const INLINE_BYTES_MAX: usize = 32 << 10;

/// One call of a method.
#[derive(Clone)]
pub(crate) struct Call {
    method: MethodDescriptor,
    protocol: Protocol,
    /// Of one message, as it is sent.
    bytes_max: usize,
    deadline: Option<Instant>,
}

impl Call {
    pub(crate) fn new(method: MethodDescriptor, protocol: Protocol, message_bytes_max: usize) -> Self {
        let bytes_max = match protocol.encoding {
            Encoding::Binary => message_bytes_max,
            Encoding::Json(_) => message_bytes_max.saturating_mul(JSON_BYTES_PER_BYTE),
        };
        Self { method, protocol, bytes_max, deadline: None }
    }

    pub(crate) async fn answer(mut self, grpc: Handler, request: Request<Body>) -> Response<Body> {
        let answered = async {
            self.deadline = timeout(request.headers())?.map(|timeout| Instant::now() + timeout);
            self.in_time(self.run(grpc, request)).await
        };
        answered.await.unwrap_or_else(|status| match self.protocol.answers {
            Framing::Whole | Framing::Lines => error::response(&status, self.protocol.form()),
            Framing::Envelopes => stream::refused(self.protocol, &status),
        })
    }

    async fn run(&self, grpc: Handler, request: Request<Body>) -> Result<Response<Body>, Status> {
        let (parts, body) = request.into_parts();
        let mut frames = Frames::new(body, &parts.headers, self.protocol.requests, self.bytes_max)?;
        let mistake = stream::Mistake::default();
        let requests = if self.method.is_client_streaming() && self.protocol.requests != Framing::Whole {
            stream::requests(self.clone(), frames, mistake.clone())
        } else {
            futures::stream::iter([self.request(frames.only().await?).await?]).boxed()
        };
        let called = self.call(grpc, parts, requests).await;
        let (metadata, mut answers, _) = called.map_err(|status| mistake.or(status))?.into_parts();
        let mut response = match self.protocol.answers {
            Framing::Whole => {
                let answer =
                    answers.message().await?.ok_or_else(|| Status::internal("the call has no response"))?;
                // The status follows the message.
                answers.trailers().await?;
                whole_response(StatusCode::OK, self.protocol.content_type(), self.answer_of(answer).await?)
            }
            Framing::Lines | Framing::Envelopes => stream::response(self.clone(), answers, mistake),
        };
        copy(&metadata.into_headers(), INCARNATION_KEY, response.headers_mut());
        Ok(response)
    }

    /// The extensions go along, because they have the caller's address and certificate.
    async fn call(
        &self,
        grpc: Handler,
        parts: Parts,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<tonic::Response<Streaming<Bytes>>, Status> {
        let mut headers = HeaderMap::new();
        for key in [AUTHORIZATION.as_str()].into_iter().chain(REQUEST_METADATA) {
            copy(&parts.headers, key, &mut headers);
        }
        let mut request =
            tonic::Request::from_parts(MetadataMap::from_headers(headers), parts.extensions, requests);
        if let Some(deadline) = self.deadline {
            request.set_timeout(deadline.saturating_duration_since(Instant::now()));
        }
        let path = PathAndQuery::try_from(parts.uri.path()).expect("it is the path of a method");
        // The services bound their answers.
        let mut client = tonic::client::Grpc::new(grpc).max_decoding_message_size(usize::MAX);
        let Ok(()) = client.ready().await;
        client.streaming(request, path, Encoded::default()).await
    }

    /// A request as protobuf.
    async fn request(&self, sent: Bytes) -> Result<Bytes, ApiError> {
        let Encoding::Json(form) = self.protocol.encoding else { return Ok(sent) };
        if form == json::Form::Plain && sent.is_empty() {
            return Ok(sent);
        }
        let input = self.method.input();
        translate(sent, move |sent| json::read(&input, &sent)).await
    }

    /// An answer as the caller wants it.
    async fn answer_of(&self, encoded: Bytes) -> Result<Bytes, ApiError> {
        let Encoding::Json(form) = self.protocol.encoding else { return Ok(encoded) };
        let output = self.method.output();
        translate(encoded, move |encoded| {
            let mut json = json::write(&output, encoded, form)?;
            if form == json::Form::Plain {
                json.push(b'\n');
            }
            Ok(json)
        })
        .await
    }

    /// A gRPC client gives up at its deadline by itself. `curl` does not.
    async fn in_time<T>(&self, work: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
        let Some(deadline) = self.deadline else { return work.await };
        let late = || {
            Status::deadline_exceeded("Connect-Timeout-Ms has passed; the request may have had its effect")
        };
        // A stream that always has an answer ready would never let the timer fire.
        if Instant::now() >= deadline {
            return Err(late());
        }
        timeout_at(deadline, work).await.map_err(|_| late())?
    }
}

pub(crate) fn whole_response(status: StatusCode, content_type: &'static str, body: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, ApiError> {
    let Some(value) = headers.get(TIMEOUT) else { return Ok(None) };
    match value.to_str().ok().and_then(|text| text.parse().ok()) {
        Some(milliseconds @ 1..=TIMEOUT_MS_MAX) => Ok(Some(Duration::from_millis(milliseconds))),
        _ => Err(ApiError::invalid(
            "Connect-Timeout-Ms",
            format!("must be a number from 1 to {TIMEOUT_MS_MAX}"),
        )),
    }
}

fn copy(from: &HeaderMap, name: &str, to: &mut HeaderMap) {
    for (name, value) in from.iter().filter(|(present, _)| *present == name) {
        to.append(name, value.clone());
    }
}

async fn translate(
    message: Bytes,
    translate: impl FnOnce(Bytes) -> Result<Vec<u8>, ApiError> + Send + 'static,
) -> Result<Bytes, ApiError> {
    if message.len() <= INLINE_BYTES_MAX {
        return translate(message).map(Bytes::from);
    }
    let translated = tokio::task::spawn_blocking(|| translate(message)).await;
    translated
        .map_err(|error| ApiError::Internal { what: format!("translate a message: {error}") })?
        .map(Bytes::from)
}
