//! Decides who gets pages at all, and keeps other sites from using them.

use std::net::IpAddr;

use axum::{
    http::{
        HeaderMap, HeaderName, HeaderValue,
        header::{self, HOST, ORIGIN},
        request::Parts,
        uri::Authority,
    },
    response::Response,
};
use tidemark_proto::v1::AccessMode;

use crate::Visitor;

const HEADERS: [(HeaderName, &str); 4] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::CACHE_CONTROL, "no-store"),
    // With `no-referrer` browsers would send `Origin: null`.
    (header::REFERRER_POLICY, "same-origin"),
];

pub(crate) fn with_headers(mut response: Response) -> Response {
    for (name, value) in HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// The name by which the visitor has called.
pub(crate) fn host(request: &Parts) -> Option<Authority> {
    let from_header = || Authority::try_from(request.headers.get(HOST)?.as_bytes()).ok();
    request.uri.authority().cloned().or_else(from_header)
}

/// Whether a form comes from one of our pages. Either scheme counts, because a proxy may have ended TLS.
pub(crate) fn is_own_form(headers: &HeaderMap, host: &Authority) -> bool {
    let origin = headers.get(ORIGIN).and_then(|origin| origin.to_str().ok()).unwrap_or_default();
    origin.split_once("://").is_some_and(|(_, origin)| *host == *origin)
}

/// Why the visitor gets no page of a console that works in this mode, if so.
pub(crate) fn refusal(mode: AccessMode, visitor: Visitor, host: &Authority) -> Option<&'static str> {
    match mode {
        AccessMode::Open | AccessMode::Unspecified if !visitor.is_on_loopback || !is_loopback(host) => Some(
            "This console asks nobody for a login, so it responds only on its own machine, at localhost. \
             Run `tidemark console --url ADDRESS` on your machine, or secure the cluster as docs/operations/security.md says.",
        ),
        AccessMode::Reported | AccessMode::Enforced if !visitor.is_on_loopback && !visitor.is_encrypted => {
            Some(
                "Your password would cross the network in plain text. \
             Use https://, or give the node a certificate as docs/operations/security.md says.",
            )
        }
        AccessMode::Open | AccessMode::Unspecified | AccessMode::Reported | AccessMode::Enforced => None,
    }
}

fn is_loopback(host: &Authority) -> bool {
    let name = host.host().trim_matches(['[', ']']).trim_end_matches('.');
    name.eq_ignore_ascii_case("localhost")
        || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_console_needs_loopback_and_a_login_needs_loopback_or_tls() {
        for (mode, is_on_loopback, is_encrypted, host, is_served) in [
            (AccessMode::Open, true, false, "localhost:7400", true),
            (AccessMode::Open, true, false, "[::1]:7400", true),
            (AccessMode::Open, true, false, "db.example:7400", false),
            (AccessMode::Open, true, false, "localhost.example", false),
            (AccessMode::Open, false, true, "127.0.0.1:7400", false),
            (AccessMode::Reported, false, false, "db.example", false),
            (AccessMode::Enforced, false, false, "localhost", false),
            (AccessMode::Enforced, false, true, "db.example", true),
            (AccessMode::Enforced, true, false, "db.example", true),
        ] {
            let refusal = refusal(mode, Visitor { is_on_loopback, is_encrypted }, &host.parse().unwrap());
            assert_eq!(refusal.is_none(), is_served, "{mode:?} {is_on_loopback} {is_encrypted} {host}");
        }
    }
}
