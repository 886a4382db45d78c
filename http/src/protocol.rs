//! Tells from the headers of a request which protocol it speaks.

use http::{HeaderMap, Request, StatusCode, Version, header::CONTENT_TYPE};
use prost_reflect::MethodDescriptor;

use crate::{json::Form, refusal::Refusal};

pub(crate) const JSON: &str = "application/json";
pub(crate) const NDJSON: &str = "application/x-ndjson";
const PROTO: &str = "application/proto";
const CONNECT_JSON: &str = "application/connect+json";
const CONNECT_PROTO: &str = "application/connect+proto";
const GRPC: &str = "application/grpc";

/// The content types that `tonic-web` knows, which compares them exactly.
const GRPC_WEB: [&str; 4] = [
    "application/grpc-web",
    "application/grpc-web+proto",
    "application/grpc-web-text",
    "application/grpc-web-text+proto",
];

pub(crate) const CONNECT_VERSION: &str = "connect-protocol-version";

/// How one message is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    Binary,
    Json(Form),
}

/// How the messages of a body are told apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// The body is one message.
    Whole,
    /// Each line is one.
    Lines,
    /// Each has a byte of flags and its length before it.
    Envelopes,
}

/// Connect or plain JSON, as one call speaks it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Protocol {
    pub(crate) encoding: Encoding,
    pub(crate) requests: Framing,
    pub(crate) answers: Framing,
}

impl Protocol {
    pub(crate) fn of(headers: &HeaderMap, method: &MethodDescriptor) -> Result<Self, Refusal> {
        let content_type = content_type(headers).to_ascii_lowercase();
        let is_connect = match headers.get(CONNECT_VERSION) {
            Some(version) if version != "1" => {
                return Err(Refusal::header(
                    StatusCode::BAD_REQUEST,
                    "Connect-Protocol-Version",
                    "must be 1",
                ));
            }
            version => version.is_some(),
        };
        let is_stream = method.is_client_streaming() || method.is_server_streaming();
        let answers = if is_stream { Framing::Lines } else { Framing::Whole };
        let plain = |requests| Self { encoding: Encoding::Json(Form::Plain), requests, answers };
        let connect = |encoding, framing| Self { encoding, requests: framing, answers: framing };
        let protocol = match (media_type(&content_type), is_stream) {
            (NDJSON, _) if method.is_client_streaming() => plain(Framing::Lines),
            (NDJSON, _) => plain(Framing::Whole),
            (JSON, _) if !is_connect => plain(Framing::Whole),
            (JSON, false) => connect(Encoding::Json(Form::Protobuf), Framing::Whole),
            (PROTO, false) => connect(Encoding::Binary, Framing::Whole),
            (CONNECT_JSON, true) => connect(Encoding::Json(Form::Protobuf), Framing::Envelopes),
            (CONNECT_PROTO, true) => connect(Encoding::Binary, Framing::Envelopes),
            (JSON | PROTO, true) => {
                return Err(unsupported(format!(
                    "must be {CONNECT_JSON} or {CONNECT_PROTO} for a stream of Connect"
                )));
            }
            (CONNECT_JSON | CONNECT_PROTO, false) => {
                return Err(unsupported(format!("must be {JSON} or {PROTO}: this method does not stream")));
            }
            (GRPC | "application/grpc+proto", _) => {
                return Err(unsupported("names gRPC, which needs HTTP/2"));
            }
            _ => {
                return Err(unsupported(format!("must be {JSON}: with curl, add -H 'Content-Type: {JSON}'")));
            }
        };
        let mut charsets = content_type.split(';').filter_map(|part| part.trim().strip_prefix("charset="));
        if charsets.any(|charset| !matches!(charset.trim_matches('"'), "utf-8" | "utf8")) {
            return Err(unsupported("names a charset other than utf-8: send the body in UTF-8"));
        }
        Ok(protocol)
    }

    /// The content type of an answer that is no error.
    pub(crate) fn content_type(self) -> &'static str {
        match (self.answers, self.encoding) {
            (Framing::Whole, Encoding::Binary) => PROTO,
            (Framing::Whole, Encoding::Json(_)) => JSON,
            (Framing::Lines, _) => NDJSON,
            (Framing::Envelopes, Encoding::Binary) => CONNECT_PROTO,
            (Framing::Envelopes, Encoding::Json(_)) => CONNECT_JSON,
        }
    }

    /// The form of errors, which are always JSON.
    pub(crate) fn form(self) -> Form {
        match self.encoding {
            Encoding::Binary => Form::Protobuf,
            Encoding::Json(form) => form,
        }
    }
}

/// gRPC passes no guard, so it counts only over HTTP/2. A script can send any content type to its own site, but browsers
/// speak HTTP/2 only with TLS, and then the certificate proves the name.
pub(crate) fn is_grpc<B>(request: &Request<B>) -> bool {
    let suffix = content_type(request.headers()).strip_prefix(GRPC);
    request.version() == Version::HTTP_2 && suffix.is_some_and(|suffix| !suffix.starts_with("-web"))
}

pub(crate) fn is_grpc_web(headers: &HeaderMap) -> bool {
    GRPC_WEB.contains(&content_type(headers))
}

/// Whether `headers` are those of an answer with one message.
pub(crate) fn is_whole(headers: &HeaderMap) -> bool {
    matches!(content_type(headers), JSON | PROTO)
}

/// A content type without its parameters.
fn media_type(content_type: &str) -> &str {
    content_type.split(';').next().unwrap_or_default().trim()
}

fn content_type(headers: &HeaderMap) -> &str {
    headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn unsupported(why: impl Into<String>) -> Refusal {
    Refusal::header(StatusCode::UNSUPPORTED_MEDIA_TYPE, "Content-Type", why)
}
