//! Serves many saves over one stream. A save that fails does not affect the others.

use std::{
    future::ready,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::{
    Stream, StreamExt,
    stream::{self, BoxStream},
};
use tidemark_proto::{
    ApiError,
    v1::{self, save_events_stream_response::Result as SaveResult},
};
use tonic::Status;

use super::bounded_body::Refusals;
use crate::api::{Api, save::CheckedSave};

/// Saves of one stream that are in progress at once; more wait in the stream's flow control.
const SAVES_IN_FLIGHT: usize = 4_096;

/// Answers saves as they complete. A broken request stream, and a node that stops, end the answers after those in
/// progress.
pub(super) fn answers(
    api: Arc<Api>,
    requests: impl Stream<Item = Result<v1::SaveEventsStreamRequest, Status>> + Send + 'static,
    refusals: Refusals,
) -> BoxStream<'static, Result<v1::SaveEventsStreamResponse, Status>> {
    let stopping = Arc::clone(&api);
    let requests = requests.take_until(async move { stopping.reads.stopping().await });
    let broken = Arc::new(OnceLock::new());
    let requests = requests.scan(Arc::clone(&broken), |broken, request| {
        ready(request.map_err(|status| broken.set(status)).ok())
    });
    let answers = requests.map(move |v1::SaveEventsStreamRequest { request_id, save, timeout_ms }| {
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
            let result = match api.save_checked(save, deadline).await {
                Ok(written) => SaveResult::Written(written),
                Err(error) => SaveResult::Error(v1::Error::from(error)),
            };
            Ok(v1::SaveEventsStreamResponse { request_id, result: Some(result) })
        }
    });
    let end = stream::iter([broken]).filter_map(|broken| ready(broken.get().cloned().map(Err)));
    answers.buffer_unordered(SAVES_IN_FLIGHT).chain(end).boxed()
}
