//! Calls a node over HTTP/1.1, as `curl` does.

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper_util::{client::legacy::Client, rt::TokioExecutor};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tonic::{
    body::Body,
    codegen::http::{HeaderMap, Request, Response},
};

pub const JSON: (&str, &str) = ("content-type", "application/json");

/// A whole answer.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub headers: HeaderMap,
    pub text: String,
}

impl Answer {
    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|_| panic!("no JSON: {self:?}"))
    }

    /// Empty if it is missing.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().expect("it is ASCII"))
    }
}

pub fn whole(body: impl Into<Bytes>) -> Body {
    Body::new(Full::new(body.into()))
}

pub fn request(method: &str, url: &str, headers: &[(&str, &str)], body: Body) -> Request<Body> {
    let request = Request::builder().method(method).uri(url);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    request.body(body).expect("a valid request")
}

/// Gives the answer as soon as it begins.
pub async fn open(request: Request<Body>) -> Response<Body> {
    let client = Client::builder(TokioExecutor::new()).build_http();
    client.request(request).await.expect("it answers").map(Body::new)
}

pub async fn send(method: &str, url: &str, headers: &[(&str, &str)], body: impl Into<Bytes>) -> Answer {
    let (parts, body) = open(request(method, url, headers, whole(body))).await.into_parts();
    let body = body.collect().await.expect("the answer ends").to_bytes();
    Answer {
        status: parts.status.as_u16(),
        headers: parts.headers,
        text: String::from_utf8_lossy(&body).into(),
    }
}

/// Sends `text`, and returns the beginning of the next answer. That is empty if the node closes the connection instead.
pub async fn exchange(connection: &mut TcpStream, text: &str) -> String {
    connection.write_all(text.as_bytes()).await.expect("the connection is open");
    let mut answer = [0; 1_024];
    let length = connection.read(&mut answer).await.unwrap_or(0);
    String::from_utf8_lossy(&answer[..length]).into_owned()
}

/// The API of one node, in plain JSON.
#[derive(Clone)]
pub struct Api {
    /// Such as `http://127.0.0.1:7400`.
    pub url: String,
    /// The value of the header, if calls have one.
    pub authorization: Option<String>,
}

impl Api {
    pub fn at(address: &str) -> Self {
        Self { url: format!("http://{address}"), authorization: None }
    }

    pub fn with_token(&self, token: &str) -> Self {
        Self { url: self.url.clone(), authorization: Some(format!("Bearer {}", token.trim())) }
    }

    /// `method` is like `EventStore/GetEvents`.
    pub async fn ask(&self, method: &str, request: Value) -> Answer {
        let headers: Vec<_> =
            self.authorization.iter().map(|value| ("authorization", &**value)).chain([JSON]).collect();
        send("POST", &format!("{}/tidemark.v1.{method}", self.url), &headers, request.to_string()).await
    }

    /// As [`ask`](Self::ask), for a call that must succeed.
    pub async fn tell(&self, method: &str, request: Value) -> Value {
        let answer = self.ask(method, request).await;
        assert_eq!(answer.status, 200, "{method}: {}", answer.text);
        answer.json()
    }
}
