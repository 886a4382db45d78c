//! What a reverse proxy says about the address in the browser. Anyone can send these headers, so they shape only the response
//! and never decide access.

use axum::{
    extract::Request,
    http::{HeaderMap, HeaderValue, header::LOCATION},
    middleware::Next,
    response::Response,
};

const PREFIX_BYTES_MAX: usize = 200;

fn header<'h>(headers: &'h HeaderMap, name: &str) -> &'h str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

pub(crate) fn is_https(headers: &HeaderMap) -> bool {
    header(headers, "origin").starts_with("https://")
        || header(headers, "x-forwarded-proto").starts_with("https")
}

/// The path that the proxy has removed, such as `/tidemark`. It needs no escaping in HTML or a header.
pub(crate) fn prefix(headers: &HeaderMap) -> &str {
    let prefix = header(headers, "x-forwarded-prefix").trim_end_matches('/');
    let is_plain = prefix.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte));
    if is_plain && prefix.starts_with('/') && !prefix.contains("//") && prefix.len() <= PREFIX_BYTES_MAX {
        prefix
    } else {
        ""
    }
}

pub(crate) async fn prefix_redirects(request: Request, next: Next) -> Response {
    let prefix = prefix(request.headers()).to_owned();
    let mut response = next.run(request).await;
    if let Some(location) = response.headers_mut().get_mut(LOCATION) {
        *location = HeaderValue::try_from([prefix.as_bytes(), location.as_bytes()].concat())
            .expect("both are header values");
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_a_plain_path_on_the_same_host() {
        for (sent, used) in
            [("/a/b/", "/a/b"), ("/", ""), ("//host", ""), ("host", ""), ("/a\"b", ""), ("/\\host", "")]
        {
            let headers =
                HeaderMap::from_iter([("x-forwarded-prefix".parse().unwrap(), sent.parse().unwrap())]);
            assert_eq!(prefix(&headers), used);
        }
    }
}
