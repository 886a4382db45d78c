//! Serves many small reads over one stream.

use tidemark_proto::{
    ApiError, READ_STREAM_IN_FLIGHT,
    v1::{self, get_events_stream_response::Result as ReadResult},
};
use tonic::Streaming;

use super::{answer_within, multiplexed, services::Answers};
use crate::{
    access::{Admitted, Guarded},
    api::Api,
};

impl Admitted<'_, Api, Streaming<v1::GetEventsStreamRequest>> {
    pub(super) fn answers(self) -> Answers<v1::GetEventsStreamResponse> {
        self.answer_each(READ_STREAM_IN_FLIGHT, |api, pass, request| {
            let (pass, request_id) = (pass.clone(), request.request_id);
            let deadline = api.deadline(multiplexed::timeout(request.timeout_ms).map(answer_within));
            // Neither keeps a large request while the read waits.
            let need = request.need().into_owned();
            let read = match &request.read {
                Some(read) => api.check_small_read(read),
                None => Err(ApiError::invalid("read", "it is missing")),
            };
            async move {
                let page = async {
                    pass.check(&need, deadline).await?;
                    let Some(read) = read? else { return Ok(None) };
                    pass.attend(need, api.small_page(read, deadline)).await
                };
                let result = match page.await {
                    Ok(Some(page)) => ReadResult::Page(page),
                    Ok(None) => ReadResult::TooLarge(v1::TooLargeForStream {}),
                    Err(error) => ReadResult::Error(v1::Error::from(error)),
                };
                Ok(v1::GetEventsStreamResponse { request_id, result: Some(result) })
            }
        })
    }
}
