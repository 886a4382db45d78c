//! Small reads over one stream to a node. The stream only makes them cheaper: what it cannot answer gets a call of its own.

use std::time::Duration;

use bytes::Bytes;
use tidemark_proto::encoded::Unary;
use tidemark_proto::v1::get_events_stream_response::Result as Outcome;
use tidemark_proto::v1::{self, EventPage, GetEventsRequest, GetEventsResponse, GetEventsStreamResponse};
use tidemark_proto::{ApiError, READ_STREAM_IN_FLIGHT, READ_STREAM_REQUEST_BYTES_MAX};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::channel::Channel;
use crate::multiplexed::{Encoded, Reopening, Response};
use crate::retry::Failure;

/// An open stream is one of the calls that a node allows for a connection.
const IDLE_MAX: Duration = Duration::from_secs(1);

/// A page with more events is likely to be too large, except in the first read of a query: most contexts are short.
pub(crate) const FEW_EVENTS: u32 = 128;

impl Response for GetEventsStreamResponse {
    const PATH: &str = "/tidemark.v1.Reads/GetEventsStream";

    type Output = Outcome;

    fn into_parts(self) -> (u64, Option<Result<Self::Output, ApiError>>) {
        let outcome = self.result.map(|outcome| match outcome {
            Outcome::Error(error) => Err(error.into()),
            outcome => Ok(outcome),
        });
        (self.request_id, outcome)
    }
}

/// A request that goes on the stream, or else as a call.
pub(crate) trait SmallRead: Unary {
    const FIELD: fn(Bytes) -> Encoded;

    fn is_likely_small(&self) -> bool {
        true
    }

    fn response_in(outcome: Outcome) -> Option<Result<Self::Response, ApiError>>;
}

impl SmallRead for GetEventsRequest {
    const FIELD: fn(Bytes) -> Encoded = Encoded::SaveOrPage;

    fn is_likely_small(&self) -> bool {
        self.count <= FEW_EVENTS || self.query.is_some() && self.from_position.is_none()
    }

    fn response_in(outcome: Outcome) -> Option<Result<Self::Response, ApiError>> {
        if let Outcome::Page(page) = outcome { Some(response(page)) } else { None }
    }
}

impl SmallRead for v1::GetLatestByCriteriaRequest {
    const FIELD: fn(Bytes) -> Encoded = Encoded::Latest;

    fn response_in(outcome: Outcome) -> Option<Result<Self::Response, ApiError>> {
        if let Outcome::Latest(response) = outcome { Some(Ok(response)) } else { None }
    }
}

impl SmallRead for v1::GetWriteResultRequest {
    const FIELD: fn(Bytes) -> Encoded = Encoded::WriteResult;

    fn response_in(outcome: Outcome) -> Option<Result<Self::Response, ApiError>> {
        if let Outcome::WriteResult(response) = outcome { Some(Ok(response)) } else { None }
    }
}

pub(crate) struct ReadStream {
    stream: Reopening<GetEventsStreamResponse>,
    places: Semaphore,
}

impl ReadStream {
    pub(crate) fn new(channel: Channel, max_message_bytes: usize) -> Self {
        Self {
            stream: Reopening::new(channel, max_message_bytes).closing_after(IDLE_MAX),
            places: Semaphore::new(READ_STREAM_IN_FLIGHT),
        }
    }

    /// One attempt to read. Nothing: the read needs a call of its own.
    pub(crate) async fn read<R: SmallRead>(
        &self,
        request: &R,
        deadline: Instant,
    ) -> Option<Result<R::Response, Failure>> {
        if !request.is_likely_small() || request.encoded_len() > READ_STREAM_REQUEST_BYTES_MAX {
            return None;
        }
        let _place = self.places.try_acquire().ok()?;
        match self.stream.call(R::FIELD(request.encode_to_vec().into()), deadline, Duration::ZERO).await? {
            Ok(outcome) => Some(R::response_in(outcome)?.map_err(Failure::Refused)),
            // The stream has the credentials of the moment at which it was opened.
            Err(Failure::Refused(ApiError::Unauthenticated { .. })) => None,
            // A proxy may refuse a path that it does not know, and a stream may have been opened for another cluster.
            Err(Failure::Refused(ApiError::Transport { .. } | ApiError::OtherCluster { .. })) => None,
            Err(Failure::NotSent(_) | Failure::Lost(_)) if Instant::now() < deadline => None,
            Err(failure) => Some(Err(failure)),
        }
    }
}

fn response(page: EventPage) -> Result<GetEventsResponse, ApiError> {
    let EventPage { batch, next_position, context_position, read_state } = page;
    let events = batch.unwrap_or_default().into_events()?;
    Ok(GetEventsResponse {
        events,
        has_more: next_position.is_some(),
        next_position,
        context_position,
        read_state,
    })
}
