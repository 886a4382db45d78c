//! The layer in front of a gRPC service that answers each message with itself.

mod calls;
mod guards;
mod streams;

use std::{
    convert::Infallible,
    io::Write,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use futures::{Stream, StreamExt, channel::mpsc, stream};
use http::{HeaderMap, Request, Response, StatusCode, Version, request::Parts};
use http_body::Frame;
use http_body_util::{BodyExt, BodyStream, Full, StreamBody};
use serde_json::{Value, json};
use tidemark_http::{Layer, Options};
use tidemark_proto::{ApiError, INCARNATION_KEY};
use tonic::{Status, body::Body};
use tower::{Layer as _, ServiceExt, service_fn};

const MESSAGE_BYTES_MAX: usize = 100_000;
const PING: &str = "EventStore/Ping";
const SAVES: &str = "EventStore/SaveEventsStream";
const JSON: &str = "application/json";

#[derive(Clone, Default)]
struct Echo {
    calls: Arc<Mutex<Vec<Parts>>>,
    /// Ends each call after the answers.
    late_error: Option<ApiError>,
    /// Ends each call at once.
    early_error: Option<ApiError>,
    /// Takes the place of the echo.
    answer: Option<Bytes>,
}

impl Echo {
    async fn call(&self, request: Request<Body>) -> Response<Body> {
        let options = Options {
            hosts: vec!["Store.Example".to_owned()],
            allowed_origins: vec!["https://Shop.example:443/".to_owned(), "null".to_owned()],
            message_bytes_max: MESSAGE_BYTES_MAX,
        };
        let echo = self.clone();
        let grpc = service_fn(move |request| std::future::ready(Ok::<_, Infallible>(echo.answer(request))));
        Layer::new(&options).layer(grpc).oneshot(request).await.unwrap()
    }

    fn answer(&self, request: Request<Body>) -> Response<Body> {
        let (parts, body) = request.into_parts();
        self.calls.lock().unwrap().push(parts);
        if let Some(error) = self.early_error.clone() {
            return Status::from(error).into_http();
        }
        let mut trailers = HeaderMap::new();
        self.late_error.clone().map_or(Status::ok(""), Status::from).add_header(&mut trailers).unwrap();
        let body = self.answer.clone().map_or(body, whole);
        let frames = BodyStream::new(body).chain(stream::iter([Ok(Frame::trailers(trailers))]));
        let response =
            Response::builder().header("content-type", "application/grpc").header(INCARNATION_KEY, "7");
        response.body(Body::new(StreamBody::new(frames))).unwrap()
    }

    async fn ask(&self, request: Request<Body>) -> Answer {
        let (parts, body) = self.call(request).await.into_parts();
        Answer {
            status: parts.status,
            headers: parts.headers,
            body: body.collect().await.unwrap().to_bytes(),
        }
    }

    fn call_count(&self) -> usize {
        self.calls.lock().unwrap().len()
    }
}

#[derive(Debug)]
struct Answer {
    status: StatusCode,
    headers: HeaderMap,
    body: Bytes,
}

impl Answer {
    fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }

    fn lines(&self) -> Vec<Value> {
        str::from_utf8(&self.body).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// The flags and the JSON of each envelope.
    fn envelopes(&self) -> Vec<(u8, Value)> {
        let (mut rest, mut all) = (&self.body[..], Vec::new());
        while let [flags, a, b, c, d, after @ ..] = rest {
            let (message, after) = after.split_at(u32::from_be_bytes([*a, *b, *c, *d]) as usize);
            all.push((*flags, serde_json::from_slice(message).unwrap()));
            rest = after;
        }
        all
    }

    #[track_caller]
    fn assert_refused(&self, status: u16, why: &str) {
        assert_eq!(self.status, status, "{self:?}");
        assert!(self.json()["message"].as_str().unwrap().contains(why), "{self:?}");
    }
}

/// Later headers replace earlier ones.
fn post(method: &str, headers: &[(&'static str, &str)], body: Body) -> Request<Body> {
    let mut request = Request::post(format!("/tidemark.v1.{method}")).body(body).unwrap();
    for (name, value) in [("host", "127.0.0.1:7400"), ("content-type", JSON)].iter().chain(headers) {
        request.headers_mut().insert(*name, value.parse().unwrap());
    }
    request
}

fn whole(body: impl Into<Bytes>) -> Body {
    Body::new(Full::new(body.into()))
}

fn in_pieces(pieces: impl Stream<Item = Bytes> + Send + 'static) -> Body {
    Body::new(StreamBody::new(pieces.map(|piece| Ok::<_, Infallible>(Frame::data(piece)))))
}

/// A body that stays open while the sender lives.
fn open_body() -> (mpsc::UnboundedSender<Bytes>, Body) {
    let (sender, receiver) = mpsc::unbounded();
    (sender, in_pieces(receiver))
}

fn envelope(flags: u8, message: impl AsRef<[u8]>) -> Vec<u8> {
    let message = message.as_ref();
    [&[flags][..], &u32::try_from(message.len()).unwrap().to_be_bytes(), message].concat()
}

fn gzip(bytes: impl AsRef<[u8]>) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes.as_ref()).unwrap();
    encoder.finish().unwrap()
}
