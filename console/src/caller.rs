//! Keeps a visitor's token in a cookie, and turns it into the header of calls.

use axum::http::{HeaderMap, HeaderValue, header::COOKIE, uri::Authority};
use cookie::{Cookie, SameSite};
use tidemark_proto::ApiError;
use tonic::metadata::AsciiMetadataValue;

use crate::visit::Visit;

/// Browsers keep cookies of 4,096 bytes, name included (RFC 6265, section 6.1).
const SECRET_BYTES_MAX: usize = 4_000;

/// What a visitor has logged in with.
#[derive(Clone)]
pub(crate) struct Login {
    /// The id of the session that a password gave; 0 for a token that the visitor brought.
    pub(crate) session_id: u64,
    secret: String,
}

impl Login {
    pub(crate) fn new(session_id: u64, secret: &str) -> Result<Self, ApiError> {
        let secret = secret.trim_start_matches('\u{feff}').trim();
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~+/=".contains(&byte);
        if secret.is_empty() || !secret.bytes().all(is_allowed) {
            return Err(ApiError::invalid("token", "is not one word of the characters that tokens have"));
        }
        if secret.len() > SECRET_BYTES_MAX {
            let why = format!(
                "has more than the {SECRET_BYTES_MAX} bytes that a cookie holds: use `tidemark console`"
            );
            return Err(ApiError::invalid("token", why));
        }
        Ok(Self { session_id, secret: secret.to_owned() })
    }

    pub(crate) fn in_request(headers: &HeaderMap, host: &Authority) -> Option<Self> {
        let lines =
            headers.get_all(COOKIE).into_iter().filter_map(|line| str::from_utf8(line.as_bytes()).ok());
        let cookie =
            lines.flat_map(Cookie::split_parse).flatten().find(|cookie| cookie.name() == name(host))?;
        let (session_id, secret) = cookie.value().split_once(':')?;
        Self::new(session_id.parse().ok()?, secret).ok()
    }

    pub(crate) fn authorization(&self) -> AsciiMetadataValue {
        let mut value = AsciiMetadataValue::try_from(format!("Bearer {}", self.secret)).expect("it is ASCII");
        value.set_sensitive(true);
        value
    }
}

/// The value of `Set-Cookie` that keeps `login` until the browser closes, or that forgets the last one.
pub(crate) fn set_cookie(login: Option<&Login>, visit: &Visit) -> HeaderValue {
    let value = login.map(|login| format!("{}:{}", login.session_id, login.secret)).unwrap_or_default();
    let cookie =
        Cookie::build((name(&visit.host), value)).path(format!("{}/console", visit.prefix())).http_only(true);
    // Not `Strict`, so that a colleague's link works.
    let mut cookie = cookie.same_site(SameSite::Lax).secure(visit.is_https()).build();
    if login.is_none() {
        cookie.make_removal();
    }
    let mut value = HeaderValue::try_from(cookie.to_string()).expect("it is ASCII");
    value.set_sensitive(true);
    value
}

/// Browsers share cookies between the ports of a host, so nodes on one machine would replace each other's.
fn name(host: &Authority) -> String {
    format!("tidemark_{}", host.port_u16().unwrap_or(0))
}
