//! Serves many saves over one stream.

use tidemark_proto::{
    ApiError,
    v1::{self, save_events_stream_response::Result as SaveResult},
};
use tonic::Streaming;

use super::{bounded_body::Refusals, multiplexed, services::Answers};
use crate::{
    access::{Admitted, Guarded},
    api::{Api, save::CheckedSave},
};

/// Saves of one stream that are in progress at once.
const SAVES_IN_FLIGHT: usize = 4_096;

impl Admitted<'_, Api, Streaming<v1::SaveEventsStreamRequest>> {
    pub(super) fn answers(self, refusals: Refusals) -> Answers<v1::SaveEventsStreamResponse> {
        let intake = self.api.intake.get().cloned();
        self.answer_each(SAVES_IN_FLIGHT, intake, move |api, pass, request| {
            let need = request.need();
            let doubted = (!pass.allows_at_once(&need)).then(|| Box::new((pass.clone(), need.into_owned())));
            let v1::SaveEventsStreamRequest { request_id, save, timeout_ms } = request;
            let deadline = api.deadline(multiplexed::timeout(timeout_ms));
            // Before the next one is read: a decoded save can take a hundred times its bytes.
            let mut save = match save {
                Some(save) => api.check_save(save),
                None => CheckedSave::refused(
                    refusals.take(request_id).unwrap_or_else(|| ApiError::invalid("save", "it is missing")),
                ),
            };
            async move {
                if let Some(doubted) = doubted
                    && let Err(refusal) = Box::pin(doubted.0.check_anew(&doubted.1, deadline)).await
                {
                    save = CheckedSave::refused(refusal);
                }
                let result = match api.save_checked(save, deadline).await {
                    Ok(written) => SaveResult::Written(written),
                    Err(error) => SaveResult::Error(v1::Error::from(error)),
                };
                Ok(v1::SaveEventsStreamResponse { request_id, result: Some(result) })
            }
        })
    }
}
