//! The leader's side of forwarding: submits what other nodes send into the local log.

use std::time::Duration;

use futures::StreamExt;
use tidemark_proto::peer::{ForwardRequest, ForwardResponse};
use tidemark_raft::peer::{PeerError, Stream};
use tokio::time::Instant;

use super::codec::{decode_request, encode_answer};
use crate::write_path::{SaveTrace, WritePath, WriteRequest, request::SubmitError, router::api_error};

/// Forwarded requests of one stream that are in the sequencer at once.
const IN_FLIGHT: usize = 8_192;

/// Answers forwarded requests as they complete. A node that does not lead says so and forwards nothing further.
pub fn accept(
    write_path: WritePath,
    requests: Stream<ForwardRequest>,
) -> Stream<Result<ForwardResponse, PeerError>> {
    let mut sender = None;
    let answers = requests.map(move |request| {
        let write_path = write_path.clone();
        let traffic = write_path.inner.raft.contacts().traffic();
        let is_wanted =
            sender.get_or_insert_with(|| traffic.with(request.sender_id)).admit_request(request.request_id);
        async move { Ok(answer(&write_path, request, is_wanted).await) }
    });
    answers.buffer_unordered(IN_FLIGHT).boxed()
}

async fn answer(write_path: &WritePath, request: ForwardRequest, is_wanted: bool) -> ForwardResponse {
    let arrived = Instant::now();
    let deadline = arrived + Duration::from_millis(request.timeout_ms.into());
    let result = match decode_request(request.kind) {
        // A caller that still waits sends it again.
        _ if !is_wanted => Err(api_error(SubmitError::NotLeader)),
        Ok(work) => {
            let trace = matches!(work, WriteRequest::Append(_))
                .then(|| SaveTrace::of_member(write_path.telemetry(), &request.trace, arrived));
            write_path.submit_traced(work, trace.as_ref(), deadline).await.map_err(api_error)
        }
        Err(error) => Err(error),
    };
    ForwardResponse { request_id: request.request_id, result: Some(encode_answer(result)) }
}
