//! Lets a client that waits for `100 Continue` send its body.
//!
//! hyper sends that line only if the body is read before the answer begins, and the answer of a stream begins at once. `curl` would
//! wait a second, and other clients would take the answer as a reason to send nothing (RFC 9110, section 10.1.1).

use std::pin::Pin;

use futures::{StreamExt, poll};
use http::{Request, header::EXPECT};
use http_body_util::{BodyStream, StreamBody};
use tonic::body::Body;

pub(crate) async fn invite_body(request: Request<Body>) -> Request<Body> {
    if !request.headers().contains_key(EXPECT) {
        return request;
    }
    let (head, body) = request.into_parts();
    let mut frames = BodyStream::new(body).peekable();
    if poll!(Pin::new(&mut frames).peek()).is_pending() {
        // The connection's task is this one, and writes the line when it runs next.
        tokio::task::yield_now().await;
    }
    Request::from_parts(head, Body::new(StreamBody::new(frames)))
}
