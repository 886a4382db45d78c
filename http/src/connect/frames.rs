//! Cuts the body of a request into messages while it comes in. It never holds much more than one message may have.

use std::{io::Read, time::Duration};

use bytes::{Buf, Bytes, BytesMut};
use flate2::read::MultiGzDecoder;
use http::HeaderMap;
use http_body_util::BodyExt;
use tidemark_proto::{ApiError, with_causes};
use tokio::{task::coop::consume_budget, time::timeout};
use tonic::body::Body;

use super::translate;
use crate::protocol::Framing;

/// A byte of flags and the length of the message.
const PREFIX_BYTES: usize = 5;
const COMPRESSED: u8 = 1;

/// How long a body may stand still within a message. Between messages a stream may wait for ever.
const SILENCE_MAX: Duration = Duration::from_secs(30);

pub(super) struct Frames {
    body: Body,
    framing: Framing,
    /// Envelopes may be packed.
    has_gzip: bool,
    bytes_max: usize,
    held: BytesMut,
    has_ended: bool,
    /// Lines or envelopes that were begun.
    count: u64,
}

impl Frames {
    pub(super) fn new(
        body: Body,
        headers: &HeaderMap,
        framing: Framing,
        bytes_max: usize,
    ) -> Result<Self, ApiError> {
        let has_gzip = match headers.get("connect-content-encoding").map(|value| value.as_bytes()) {
            None | Some(b"identity") => false,
            Some(b"gzip") => true,
            Some(_) => {
                return Err(ApiError::NotSupported {
                    what: "a Connect-Content-Encoding other than gzip".to_owned(),
                });
            }
        };
        Ok(Self { body, framing, has_gzip, bytes_max, held: BytesMut::new(), has_ended: false, count: 0 })
    }

    /// The message of a call that has exactly one.
    pub(super) async fn only(&mut self) -> Result<Bytes, ApiError> {
        match (self.next().await?, self.next().await?) {
            (Some(message), None) => Ok(message),
            _ => Err(ApiError::invalid("body", "must hold exactly one message")),
        }
    }

    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, ApiError> {
        match self.framing {
            Framing::Whole => self.whole().await,
            Framing::Lines => self.line().await,
            Framing::Envelopes => self.envelope().await,
        }
    }

    /// Where the last message, or the mistake, stands in a stream.
    pub(super) fn place(&self) -> String {
        format!("{} {}", if self.framing == Framing::Lines { "line" } else { "message" }, self.count)
    }

    async fn whole(&mut self) -> Result<Option<Bytes>, ApiError> {
        if self.has_ended {
            return Ok(None);
        }
        while self.fill().await? {
            self.check(self.held.len())?;
        }
        Ok(Some(self.held.split().freeze()))
    }

    /// Skips blank lines. The last line needs no line break.
    async fn line(&mut self) -> Result<Option<Bytes>, ApiError> {
        while !(self.has_ended && self.held.is_empty()) {
            self.count += 1;
            let mut searched = 0;
            let length = loop {
                if let Some(at) = memchr::memchr(b'\n', &self.held[searched..]) {
                    break searched + at + 1;
                }
                searched = self.held.len();
                self.check_line(&self.held)?;
                if !self.fill().await? {
                    break searched;
                }
            };
            let line = self.held.split_to(length).freeze();
            self.check_line(&line)?;
            consume_budget().await;
            if !line.trim_ascii().is_empty() {
                return Ok(Some(line));
            }
        }
        Ok(None)
    }

    async fn envelope(&mut self) -> Result<Option<Bytes>, ApiError> {
        self.count += 1;
        while self.held.is_empty() {
            if !self.fill().await? {
                return Ok(None);
            }
        }
        self.fill_to(PREFIX_BYTES).await?;
        let (flags, length) = (self.held[0], (&self.held[1..]).get_u32() as usize);
        self.check(length)?;
        self.fill_to(PREFIX_BYTES + length).await?;
        let message = self.held.split_to(PREFIX_BYTES + length).freeze().slice(PREFIX_BYTES..);
        match flags {
            0 => Ok(Some(message)),
            COMPRESSED if self.has_gzip => {
                let bytes_max = self.bytes_max;
                translate(message, move |packed| unpack(&packed, bytes_max)).await.map(Some)
            }
            COMPRESSED => {
                Err(ApiError::invalid("body", "is compressed, but Connect-Content-Encoding is not gzip"))
            }
            _ => Err(ApiError::invalid("body", "must consist of Connect's envelopes, with the flags 0 or 1")),
        }
    }

    async fn fill_to(&mut self, bytes: usize) -> Result<(), ApiError> {
        while self.held.len() < bytes {
            if !self.fill().await? {
                return Err(ApiError::invalid("body", "ends within a message"));
            }
        }
        Ok(())
    }

    /// Waits for more bytes, and tells whether the body goes on.
    async fn fill(&mut self) -> Result<bool, ApiError> {
        if self.has_ended {
            return Ok(false);
        }
        // A packed body is always ready, and would keep other tasks from this thread.
        consume_budget().await;
        let frame = if self.held.is_empty() && self.framing != Framing::Whole {
            self.body.frame().await
        } else {
            let silent =
                |_| ApiError::invalid("body", format!("stopped for {SILENCE_MAX:?} within a message"));
            timeout(SILENCE_MAX, self.body.frame()).await.map_err(silent)?
        };
        let unreadable = |status: tonic::Status| {
            ApiError::invalid("body", format!("cannot be read: {}", with_causes(status.message(), &status)))
        };
        match frame.transpose().map_err(unreadable)? {
            Some(frame) => self.held.extend_from_slice(&frame.into_data().unwrap_or_default()),
            None => self.has_ended = true,
        }
        Ok(!self.has_ended)
    }

    /// The line break does not count, even while only its first byte has arrived.
    fn check_line(&self, line: &[u8]) -> Result<(), ApiError> {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        self.check(line.strip_suffix(b"\r").unwrap_or(line).len())
    }

    fn check(&self, bytes: usize) -> Result<(), ApiError> {
        check(bytes, self.bytes_max)
    }
}

fn check(bytes: usize, bytes_max: usize) -> Result<(), ApiError> {
    if bytes > bytes_max {
        return Err(ApiError::too_large("bytes of one request", bytes_max as u64, bytes as u64));
    }
    Ok(())
}

fn unpack(packed: &[u8], bytes_max: usize) -> Result<Vec<u8>, ApiError> {
    let mut message = Vec::new();
    let read =
        MultiGzDecoder::new(packed).take((bytes_max as u64).saturating_add(1)).read_to_end(&mut message);
    read.map_err(|error| ApiError::invalid("body", format!("cannot be decompressed: {error}")))?;
    check(message.len(), bytes_max)?;
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_limit_of_a_line_does_not_depend_on_how_it_arrives() {
        for (line, fits) in [("1234\r\n", true), ("1234 \n", false)] {
            for piece in 1..=line.len() {
                let frame = |piece| Ok::<_, tonic::Status>(http_body::Frame::data(Bytes::from_static(piece)));
                let pieces = Vec::from_iter(line.as_bytes().chunks(piece).map(frame));
                let body = Body::new(http_body_util::StreamBody::new(futures::stream::iter(pieces)));
                let mut frames = Frames::new(body, &HeaderMap::new(), Framing::Lines, 4).unwrap();
                assert_eq!(frames.next().await.is_ok(), fits, "{line:?} in pieces of {piece}");
            }
        }
    }
}
