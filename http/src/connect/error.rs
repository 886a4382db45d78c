//! Writes a gRPC status as an error of Connect.

use std::sync::LazyLock;

use base64::{Engine, prelude::BASE64_STANDARD_NO_PAD};
use http::{HeaderValue, Response, StatusCode, header::WWW_AUTHENTICATE};
use prost::Message;
use prost_reflect::MessageDescriptor;
use serde::Serialize;
use serde_json::value::RawValue;
use tonic::{Code, Status, body::Body};

use super::whole_response;
use crate::{
    descriptors::API,
    json::{self, Form},
    protocol::JSON,
};

static TYPED_ERROR: LazyLock<MessageDescriptor> =
    LazyLock::new(|| API.get_message_by_name("tidemark.v1.Error").expect("the API has it"));

#[derive(Serialize)]
pub(super) struct Error<'a> {
    code: &'static str,
    message: &'a str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    details: Vec<Detail>,
}

#[derive(Serialize)]
struct Detail {
    r#type: String,
    value: String,
    /// The typed error as JSON, for callers without protobuf.
    #[serde(skip_serializing_if = "Option::is_none")]
    debug: Option<Box<RawValue>>,
}

impl<'a> Error<'a> {
    pub(super) fn of(status: &'a Status, form: Form) -> Self {
        let packed = tonic_types::pb::Status::decode(status.details()).unwrap_or_default();
        let mut details: Vec<_> = packed.details.into_iter().map(|detail| Detail::of(detail, form)).collect();
        // Scripts read `.details[0].debug`.
        details.sort_by_key(|detail| detail.debug.is_none());
        Self { code: name_and_status(status.code()).0, message: status.message(), details }
    }
}

impl Detail {
    fn of(detail: prost_types::Any, form: Form) -> Self {
        let name = detail.type_url.rsplit('/').next().unwrap_or_default();
        let value = BASE64_STANDARD_NO_PAD.encode(&detail.value);
        let typed =
            (name == TYPED_ERROR.full_name()).then(|| json::write(&TYPED_ERROR, detail.value.into(), form));
        let debug = typed.and_then(|json| serde_json::from_slice(&json.ok()?).ok());
        Self { r#type: name.to_owned(), value, debug }
    }
}

/// The answer to a call that failed before anything was sent.
pub(crate) fn response(status: &Status, form: Form) -> Response<Body> {
    let mut json = serde_json::to_vec(&Error::of(status, form)).expect("it has only texts and JSON");
    json.push(b'\n');
    let http_status = StatusCode::from_u16(name_and_status(status.code()).1).expect("it has three digits");
    let mut response = whole_response(http_status, JSON, json.into());
    if status.code() == Code::Unauthenticated {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

fn name_and_status(code: Code) -> (&'static str, u16) {
    match code {
        Code::Cancelled => ("canceled", 499),
        Code::Ok | Code::Unknown => ("unknown", 500),
        Code::InvalidArgument => ("invalid_argument", 400),
        Code::DeadlineExceeded => ("deadline_exceeded", 504),
        Code::NotFound => ("not_found", 404),
        Code::AlreadyExists => ("already_exists", 409),
        Code::PermissionDenied => ("permission_denied", 403),
        Code::ResourceExhausted => ("resource_exhausted", 429),
        Code::FailedPrecondition => ("failed_precondition", 400),
        Code::Aborted => ("aborted", 409),
        Code::OutOfRange => ("out_of_range", 400),
        Code::Unimplemented => ("unimplemented", 501),
        Code::Internal => ("internal", 500),
        Code::Unavailable => ("unavailable", 503),
        Code::DataLoss => ("data_loss", 500),
        Code::Unauthenticated => ("unauthenticated", 401),
    }
}
