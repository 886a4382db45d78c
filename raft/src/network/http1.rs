//! Tells a caller that speaks HTTP/1 why its connection is refused, before any server has seen it.

use tokio::net::TcpStream;

use super::{listener::Connection, socket};

pub(super) const BAD_REQUEST: &str = "400 Bad Request";
pub(super) const UNAVAILABLE: &str = "503 Service Unavailable";

/// How the preface of HTTP/2 begins. No method of HTTP/1 does (RFC 9113, section 3.4).
const HTTP2: &[u8; 3] = b"PRI";

/// Waits for the first bytes, and leaves them unread.
pub(super) async fn is_spoken(stream: &TcpStream) -> bool {
    let mut first = [0; HTTP2.len()];
    let read = stream.peek(&mut first).await.unwrap_or(0);
    first[0].is_ascii_uppercase() && !HTTP2.starts_with(&first[..read])
}

pub(super) async fn refuse(connection: &mut Connection, status: &str, why: &str) {
    let length = why.len() + 1;
    let head =
        format!("content-type: text/plain; charset=utf-8\r\ncontent-length: {length}\r\nconnection: close");
    socket::say_last(connection, format!("HTTP/1.1 {status}\r\n{head}\r\n\r\n{why}\n").as_bytes()).await;
}
