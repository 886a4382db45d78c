//! Small reads over one stream to a node. The stream only makes them cheaper: what it cannot answer gets a call of its own.

use std::time::Duration;

use prost::Message;
use tidemark_proto::v1::get_events_stream_response::Result as Outcome;
use tidemark_proto::v1::{EventPage, GetEventsRequest, GetEventsResponse, GetEventsStreamResponse};
use tidemark_proto::{ApiError, READ_STREAM_IN_FLIGHT, READ_STREAM_REQUEST_BYTES_MAX};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::channel::Channel;
use crate::multiplexed::{Reopening, Response};
use crate::retry::Failure;

/// An open stream is one of the calls that a node allows for a connection.
const IDLE_MAX: Duration = Duration::from_secs(1);

/// A page with more events is likely to be too large, except in the first read of a query: most contexts are short.
const FEW_EVENTS: u32 = 128;

impl Response for GetEventsStreamResponse {
    const PATH: &str = "/tidemark.v1.Reads/GetEventsStream";

    /// Nothing: the page is too large.
    type Output = Option<EventPage>;

    fn into_parts(self) -> (u64, Option<Result<Self::Output, ApiError>>) {
        let outcome = self.result.map(|outcome| match outcome {
            Outcome::Page(page) => Ok(Some(page)),
            Outcome::TooLarge(_) => Ok(None),
            Outcome::Error(error) => Err(error.into()),
        });
        (self.request_id, outcome)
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
    pub(crate) async fn read(
        &self,
        request: &GetEventsRequest,
        deadline: Instant,
    ) -> Option<Result<GetEventsResponse, Failure>> {
        let is_small =
            request.count <= FEW_EVENTS || request.query.is_some() && request.from_position.is_none();
        if !is_small || request.encoded_len() > READ_STREAM_REQUEST_BYTES_MAX {
            return None;
        }
        let _place = self.places.try_acquire().ok()?;
        match self.stream.call(request.encode_to_vec().into(), deadline).await? {
            Ok(page) => Some(response(page?).map_err(Failure::Refused)),
            // The stream has the credentials of the moment at which it was opened.
            Err(Failure::Refused(ApiError::Unauthenticated { .. })) => None,
            // A proxy may refuse a path that it does not know.
            Err(Failure::Refused(ApiError::Transport { .. })) => None,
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
