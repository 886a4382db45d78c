//! Serves many saves over one stream. A save that fails does not affect the others.

use std::{
    future::ready,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::{StreamExt, stream};
use tidemark_proto::{
    ApiError,
    v1::{self, save_events_stream_response::Result as SaveResult},
};
use tonic::{Status, Streaming};

use super::{bounded_body::Refusals, services::Answers};
use crate::{
    access::{Admitted, Guarded},
    api::{Api, save::CheckedSave},
};

/// Saves of one stream that are in progress at once; more wait in the stream's flow control.
const SAVES_IN_FLIGHT: usize = 4_096;

impl Admitted<'_, Api, Streaming<v1::SaveEventsStreamRequest>> {
    /// Answers saves as they complete. A broken request stream, a caller that is no longer valid and a node that stops end the
    /// answers after those in progress.
    pub(super) fn answers(self, refusals: Refusals) -> Answers<v1::SaveEventsStreamResponse> {
        let (api, refused) =
            (Arc::clone(self.api), self.pass.clone().refused(self.request.need().into_owned()));
        let (pass, broken) = (self.pass, Arc::new(OnceLock::new()));
        let (stopping, ending) = (Arc::clone(&api), Arc::clone(&broken));
        let requests = self.request.take_until(async move {
            tokio::select! {
                biased;
                () = stopping.reads.stopping() => {}
                refusal = refused => drop(ending.set(Status::from(refusal))),
            }
        });
        let requests = requests.scan(Arc::clone(&broken), |broken, request| {
            ready(request.map_err(|status| broken.set(status)).ok())
        });
        let answers = requests.map(move |request| {
            let need = request.need();
            let doubted = (!pass.allows_at_once(&need)).then(|| Box::new((pass.clone(), need.into_owned())));
            let v1::SaveEventsStreamRequest { request_id, save, timeout_ms } = request;
            let deadline = api.deadline((timeout_ms > 0).then(|| Duration::from_millis(timeout_ms.into())));
            // Before the next one is read: a decoded save can take a hundred times its bytes.
            let save = match save {
                Some(save) => api.check_save(save),
                None => CheckedSave::refused(
                    refusals.take(request_id).unwrap_or_else(|| ApiError::invalid("save", "it is missing")),
                ),
            };
            let api = Arc::clone(&api);
            async move {
                let checked = match doubted {
                    Some(doubted) => Box::pin(doubted.0.check_anew(&doubted.1, deadline)).await,
                    None => Ok(()),
                };
                let result = match api
                    .save_checked(checked.map_or_else(CheckedSave::refused, |()| save), deadline)
                    .await
                {
                    Ok(written) => SaveResult::Written(written),
                    Err(error) => SaveResult::Error(v1::Error::from(error)),
                };
                Ok(v1::SaveEventsStreamResponse { request_id, result: Some(result) })
            }
        });
        let end = stream::iter([broken]).filter_map(|broken| ready(broken.get().cloned().map(Err)));
        answers.buffer_unordered(SAVES_IN_FLIGHT).chain(end).boxed()
    }
}
