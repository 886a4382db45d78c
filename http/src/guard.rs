//! Keeps other sites from calling a node through the browser of someone who can reach it.
//!
//! A site can point its own name at a node (DNS rebinding), so `Host` must be ours. And it can send requests to the
//! node's real name, so `Origin` must be ours or allowed.

use std::net::IpAddr;

use http::{
    HeaderValue, Request, StatusCode,
    header::{HOST, ORIGIN},
    uri::Authority,
};
use tidemark_proto::ApiError;

use crate::refusal::Refusal;

pub(crate) struct Guard {
    hosts: Vec<String>,
    origins: Vec<String>,
}

impl Guard {
    pub(crate) fn new(hosts: &[String], allowed_origins: &[String]) -> Self {
        let hosts = hosts.iter().map(String::as_str).chain(["localhost"]).map(canonical_host).collect();
        let origins = allowed_origins.iter().map(|origin| canonical_origin(origin)).collect();
        Self { hosts, origins }
    }

    pub(crate) fn check<B>(&self, request: &Request<B>) -> Result<(), Refusal> {
        let from_header = || Authority::try_from(request.headers().get(HOST)?.as_bytes()).ok();
        let Some(authority) = request.uri().authority().cloned().or_else(from_header) else {
            return Err(Refusal::header(StatusCode::BAD_REQUEST, "Host", "must name this node"));
        };
        let host = canonical_host(authority.host());
        if host.parse::<IpAddr>().is_err() && !self.hosts.contains(&host) {
            let why =
                format!("names {host}, which this node does not know as its name: add it to http.hosts");
            return Err(Refusal::header(StatusCode::MISDIRECTED_REQUEST, "Host", why));
        }
        let is_foreign = |origin: &&HeaderValue| !is_own(origin, &authority) && !self.allows(origin);
        match request.headers().get_all(ORIGIN).iter().find(is_foreign) {
            None => Ok(()),
            Some(origin) => {
                let what =
                    format!("a call from the origin {origin:?}, which http.allowed_origins does not name,");
                Err(Refusal::new(StatusCode::FORBIDDEN, ApiError::PermissionDenied { what }))
            }
        }
    }

    /// Whether scripts of `origin`, another site, may call.
    pub(crate) fn allows(&self, origin: &HeaderValue) -> bool {
        // Every sandboxed frame and local file has the origin `null`.
        origin != "null"
            && origin.to_str().is_ok_and(|origin| self.origins.contains(&canonical_origin(origin)))
    }
}

/// Either scheme counts, because a proxy may have ended TLS.
fn is_own(origin: &HeaderValue, authority: &Authority) -> bool {
    let origin = canonical_origin(origin.to_str().unwrap_or_default());
    ["http", "https"].iter().any(|scheme| origin == canonical_origin(&format!("{scheme}://{authority}")))
}

fn canonical_host(host: &str) -> String {
    host.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase()
}

/// As browsers send it: in lower case, without a path and without the default port of its scheme (RFC 6454, section 6.2).
fn canonical_origin(origin: &str) -> String {
    let origin = origin.trim_end_matches('/').to_ascii_lowercase();
    let default_port = if origin.starts_with("https://") { ":443" } else { ":80" };
    origin.strip_suffix(default_port).unwrap_or(&origin).to_owned()
}
