//! The answer to a request that does not become a call.

use http::{Response, StatusCode};
use tidemark_proto::ApiError;
use tonic::body::Body;

use crate::{connect::error, json::Form};

/// An error with an HTTP status that says more than the one of its code.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub(crate) status: StatusCode,
    pub(crate) error: Box<ApiError>,
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, error: ApiError) -> Self {
        Self { status, error: Box::new(error) }
    }

    /// The header `name` is wrong.
    pub(crate) fn header(status: StatusCode, name: &str, why: impl Into<String>) -> Self {
        Self::new(status, ApiError::invalid(name, why))
    }

    pub(crate) fn into_response(self) -> Response<Body> {
        let mut response = error::response(&(*self.error).into(), Form::Plain);
        *response.status_mut() = self.status;
        if self.status == StatusCode::METHOD_NOT_ALLOWED {
            response.headers_mut().insert(http::header::ALLOW, http::HeaderValue::from_static("POST"));
        }
        response
    }
}
