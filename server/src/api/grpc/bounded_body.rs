//! The body of a call, without the messages that exceed its [`Bounds`].
//!
//! tonic would end the whole call with a status that names no limit. Here a save of a stream is skipped as it arrives, and
//! only its `request_id` goes on, to be answered. Any other call ends with `LIMIT_EXCEEDED`.

use std::{
    mem,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::{Buf, Bytes};
use http_body::Frame;
use parking_lot::Mutex;
use prost::Message;
use tidemark_proto::{ApiError, v1};
use tonic::{Status, body::Body};

use super::{bounds::Bounds, probes::Upload, skipped::SkippedSave};

/// The prefix of each gRPC message: a flag and its length.
const PREFIX_BYTES: usize = 5;

/// A message up to this size decodes into a few megabytes at most. It passes without being copied or counted.
const SMALL_BYTES: usize = 64 << 10;

/// Why saves of one stream were skipped, by `request_id`, until they are answered.
#[derive(Clone, Default)]
pub(super) struct Refusals(Arc<Mutex<Vec<(u64, ApiError)>>>);

impl Refusals {
    pub(super) fn take(&self, request_id: u64) -> Option<ApiError> {
        let mut refusals = self.0.lock();
        let index = refusals.iter().position(|(id, _)| *id == request_id)?;
        Some(refusals.remove(index).1)
    }
}

pub(super) struct BoundedBody {
    body: Body,
    bounds: Arc<Bounds>,
    /// Of a stream of saves.
    refusals: Option<Refusals>,
    upload: Option<Upload>,
    /// Bytes that have arrived and are not yet examined.
    unread: Bytes,
    /// What has come of a prefix, or of a large message with its prefix.
    held: Vec<u8>,
    state: State,
    /// Bytes until the state ends.
    left: usize,
    has_begun: bool,
}

enum State {
    Prefix,
    Passing,
    Holding,
    Skipping(SkippedSave, ApiError),
}

impl BoundedBody {
    pub(super) fn new(
        body: Body,
        bounds: Arc<Bounds>,
        refusals: Option<Refusals>,
        upload: Option<Upload>,
    ) -> Self {
        Self {
            body,
            bounds,
            refusals,
            upload,
            unread: Bytes::new(),
            held: Vec::new(),
            state: State::Prefix,
            left: PREFIX_BYTES,
            has_begun: false,
        }
    }

    /// Takes some of what is unread, and gives what may go on to the decoder.
    fn step(&mut self) -> Result<Bytes, ApiError> {
        if matches!(self.state, State::Prefix) && self.held.is_empty() {
            // tonic would answer the first message and discard the others.
            if mem::replace(&mut self.has_begun, true) && self.bounds.takes_one_message {
                return Err(ApiError::invalid("body", "must hold exactly one message"));
            }
            if let small @ 1.. = self.small_messages() {
                (self.state, self.left) = (State::Passing, small);
            }
        }
        let piece = self.unread.split_to(self.left.min(self.unread.len()));
        self.left -= piece.len();
        let mut passed = Bytes::new();
        match &mut self.state {
            State::Passing => passed = piece,
            State::Prefix | State::Holding => self.held.extend_from_slice(&piece),
            State::Skipping(save, _) => save.feed(&piece),
        }
        if let Some(upload) = &self.upload
            && self.is_in_large_message()
        {
            upload.advanced(self.left == 0);
        }
        if self.left > 0 {
            return Ok(passed);
        }
        self.left = PREFIX_BYTES;
        match mem::replace(&mut self.state, State::Prefix) {
            State::Passing => Ok(passed),
            State::Prefix => self.begin_message(),
            State::Holding => self.end_message(),
            State::Skipping(save, error) => self.refuse(&save, error),
        }
    }

    fn is_in_large_message(&self) -> bool {
        match self.state {
            State::Prefix | State::Passing => false,
            State::Holding => length_in(&self.held) > SMALL_BYTES,
            State::Skipping(..) => true,
        }
    }

    /// The bytes of the small messages that come next; the last one may be incomplete.
    fn small_messages(&self) -> usize {
        let mut bytes = 0;
        while let Some(length) = self.unread.get(bytes..bytes + PREFIX_BYTES).map(length_in)
            && length <= SMALL_BYTES
            && (bytes == 0 || !self.bounds.takes_one_message)
            && self.bounds.check_length(length as u64).is_ok()
        {
            bytes += PREFIX_BYTES + length;
        }
        bytes
    }

    fn begin_message(&mut self) -> Result<Bytes, ApiError> {
        let length = length_in(&self.held);
        self.state = match self.bounds.check_length(length as u64) {
            Ok(()) if length == 0 => return self.end_message(),
            Ok(()) => {
                self.held.reserve_exact(length);
                State::Holding
            }
            Err(error) if self.refusals.is_none() => return Err(error),
            Err(error) => {
                self.held.clear();
                State::Skipping(SkippedSave::default(), error)
            }
        };
        self.left = length;
        Ok(Bytes::new())
    }

    fn end_message(&mut self) -> Result<Bytes, ApiError> {
        let held = mem::take(&mut self.held);
        let Err(error) = self.bounds.check_items(&held[PREFIX_BYTES..]) else { return Ok(held.into()) };
        let mut save = SkippedSave::default();
        save.feed(&held[PREFIX_BYTES..]);
        self.refuse(&save, error)
    }

    /// The message that stands for a skipped save.
    fn refuse(&self, save: &SkippedSave, error: ApiError) -> Result<Bytes, ApiError> {
        let (Some(refusals), Some(request_id)) = (&self.refusals, save.request_id()) else {
            return Err(error);
        };
        refusals.0.lock().push((request_id, error));
        Ok(framed(&v1::SaveEventsStreamRequest { request_id, ..Default::default() }.encode_to_vec()).into())
    }
}

impl http_body::Body for BoundedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            while !self.unread.is_empty() {
                let passed = self.step().map_err(Status::from)?;
                if !passed.is_empty() {
                    return Poll::Ready(Some(Ok(Frame::data(passed))));
                }
            }
            let Some(frame) = ready!(Pin::new(&mut self.body).poll_frame(context)?) else {
                let is_cut = !self.held.is_empty() || matches!(self.state, State::Skipping(..));
                return Poll::Ready(is_cut.then(|| Err(Status::internal("the call ended within a message"))));
            };
            match frame.into_data() {
                Ok(data) => self.unread = data,
                Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
            }
        }
    }
}

fn length_in(prefix: &[u8]) -> usize {
    (&prefix[1..]).get_u32() as usize
}

fn framed(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).expect("the message is short");
    [&[0][..], &length.to_be_bytes(), message].concat()
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt;
    use tonic::codegen::http::Request;

    use super::*;
    use crate::{api::grpc::RequestBounds, config::limits::Limits};

    fn id(request_id: u64) -> Vec<u8> {
        v1::SaveEventsStreamRequest { request_id, ..Default::default() }.encode_to_vec()
    }

    fn save(events: Vec<v1::EventToSave>) -> Vec<u8> {
        let save = Some(v1::SaveEventsRequest { events, ..Default::default() });
        v1::SaveEventsStreamRequest { save, ..Default::default() }.encode_to_vec()
    }

    #[tokio::test]
    async fn only_the_id_of_a_save_above_a_limit_reaches_the_decoder_however_the_stream_is_cut() {
        let sized = |bytes| save(vec![v1::EventToSave { data: vec![8; bytes].into(), ..Default::default() }]);
        let attributes = vec![v1::Attribute::default(); 35_000];
        let sent = [
            sized(10),
            [sized(90_000), id(u64::MAX)].concat(),
            sized(70_000),
            [id(2), save(vec![v1::EventToSave::default(); 35_000])].concat(),
            [id(3), save(vec![v1::EventToSave { attributes, ..Default::default() }])].concat(),
            Vec::new(),
        ];
        let expected = [sized(10), id(u64::MAX), sized(70_000), id(2), id(3), Vec::new()];
        let [sent, expected] = [sent, expected].map(|all| all.map(|message| framed(&message)).concat());
        let bounds =
            RequestBounds::new(Limits { max_save_bytes: 80_000, max_event_bytes: 0, ..Limits::DEFAULT });
        for piece_bytes in [1, 7, 16_384, sent.len()] {
            let pieces: Vec<Result<_, Status>> =
                sent.chunks(piece_bytes).map(|piece| Ok(piece.to_vec())).collect();
            let body = Body::new(axum::body::Body::from_stream(futures::stream::iter(pieces)));
            let call = bounds
                .apply(Request::post("/tidemark.v1.EventStore/SaveEventsStream").body(body).expect("a call"));
            let refusals: Refusals = call.extensions().get().cloned().expect("it is a stream of saves");
            let passed = axum::body::Body::new(call.into_body()).into_data_stream();
            assert!(
                passed.try_collect::<Vec<_>>().await.expect("it goes on").concat() == expected,
                "{piece_bytes}"
            );
            assert_eq!(refusals.take(2), Some(ApiError::too_large("max_events_per_save", 4_096, 35_000)));
            assert!(refusals.take(3).is_some() && refusals.take(u64::MAX).is_some());
        }
    }

    #[tokio::test]
    async fn a_unary_call_with_a_second_message_is_refused() {
        for (messages, is_valid) in [(1, true), (2, false)] {
            let body = Body::new(axum::body::Body::from(framed(&[]).repeat(messages)));
            let call = Request::post("/tidemark.v1.EventStore/SaveEvents").body(body).expect("a call");
            let body = axum::body::Body::new(RequestBounds::new(Limits::DEFAULT).apply(call).into_body());
            assert_eq!(axum::body::to_bytes(body, usize::MAX).await.is_ok(), is_valid);
        }
    }
}
