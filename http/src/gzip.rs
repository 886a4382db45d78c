//! Decompresses the body of a request. tower-http would drop everything after the first gzip member.

use std::io;

use async_compression::tokio::bufread::GzipDecoder;
use futures::TryStreamExt;
use http::{
    Request,
    header::{CONTENT_ENCODING, CONTENT_LENGTH},
};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use tokio_util::io::{ReaderStream, StreamReader};
use tonic::body::Body;

/// A gzip file is a series of members (RFC 1952, section 2.2). Anything else after a member fails the body.
pub(crate) fn decompressed(mut request: Request<Body>) -> Request<Body> {
    request.headers_mut().remove(CONTENT_ENCODING);
    request.headers_mut().remove(CONTENT_LENGTH);
    request.map(|body| {
        let compressed = TryStreamExt::map_err(body.into_data_stream(), io::Error::other);
        let mut decoder = GzipDecoder::new(StreamReader::new(compressed));
        decoder.multiple_members(true);
        Body::new(StreamBody::new(ReaderStream::new(decoder).map_ok(Frame::data)))
    })
}
