//! Serves many small reads over one stream.

use prost::Message;
use tidemark_proto::{
    ApiError, READ_STREAM_IN_FLIGHT, READ_STREAM_REQUEST_BYTES_MAX,
    v1::{self, get_events_stream_response::Result as ReadResult},
};
use tokio::time::Instant;
use tonic::Streaming;

use super::{answer_within, multiplexed, services::Answers};
use crate::{
    access::{Admitted, Guarded},
    api::Api,
};

impl Admitted<'_, Api, Streaming<v1::GetEventsStreamRequest>> {
    pub(super) fn answers(self) -> Answers<v1::GetEventsStreamResponse> {
        self.answer_each(READ_STREAM_IN_FLIGHT, None, |api, pass, request| {
            let (pass, request_id) = (pass.clone(), request.request_id);
            let deadline = api.deadline(multiplexed::timeout(request.timeout_ms).map(answer_within));
            // Neither keeps a large request while the read waits.
            let need = request.need().into_owned();
            let read = SmallRead::of(request);
            async move {
                let result = async {
                    pass.check(&need, deadline).await?;
                    let Some(read) = read? else { return Ok(None) };
                    pass.attend(need, read.run(&api, deadline)).await
                };
                let result = match result.await {
                    Ok(result) => result.unwrap_or(ReadResult::TooLarge(v1::TooLargeForStream {})),
                    Err(error) => ReadResult::Error(v1::Error::from(error)),
                };
                Ok(v1::GetEventsStreamResponse { request_id, result: Some(result) })
            }
        })
    }
}

enum SmallRead {
    Page(v1::GetEventsRequest),
    Latest(v1::GetLatestByCriteriaRequest),
    WriteResult(v1::GetWriteResultRequest),
}

impl SmallRead {
    /// Nothing: the request is too large.
    fn of(request: v1::GetEventsStreamRequest) -> Result<Option<Self>, ApiError> {
        let (bytes, read) = match (request.read, request.latest, request.write_result) {
            (Some(read), None, None) => (read.encoded_len(), Self::Page(read)),
            (None, Some(read), None) => (read.encoded_len(), Self::Latest(read)),
            (None, None, Some(read)) => (read.encoded_len(), Self::WriteResult(read)),
            (None, None, None) => return Err(ApiError::invalid("read", "it is missing")),
            _ => return Err(ApiError::invalid("read", "set only one of read, latest and write_result")),
        };
        Ok((bytes <= READ_STREAM_REQUEST_BYTES_MAX).then_some(read))
    }

    /// Nothing: the response is too large, or its search too long.
    async fn run(self, api: &Api, deadline: Instant) -> Result<Option<ReadResult>, ApiError> {
        Ok(match self {
            Self::Page(read) => api.small_page(read, deadline).await?.map(ReadResult::Page),
            Self::Latest(read) => api.small_latest(read, deadline).await?.map(ReadResult::Latest),
            Self::WriteResult(read) => {
                Some(ReadResult::WriteResult(api.get_write_result(read, deadline).await?))
            }
        })
    }
}
