//! Takes an operator's request to the member that it is about. None of them needs a quorum.

use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message;
use tidemark_proto::{
    ApiError,
    peer::{self, administer_request::Call},
    v1,
};
use tidemark_raft::peer::PeerError;
use tokio::time::{Instant, timeout_at};

use crate::api::Api;

/// Gathers what only the whole node knows.
pub(crate) type Diagnostics = Box<dyn Fn() -> BoxFuture<'static, v1::GetDiagnosticsResponse> + Send + Sync>;

impl Api {
    /// Only the first call counts.
    pub(crate) fn set_diagnostics(&self, diagnostics: Diagnostics) {
        let _ = self.diagnostics.set(diagnostics);
    }

    pub(in crate::api) async fn drain(
        &self,
        request: v1::DrainRequest,
        deadline: Instant,
    ) -> Result<v1::DrainResponse, ApiError> {
        // A repeat could reach another node, and drain that one too.
        if request.node_id == 0 {
            return Err(ApiError::invalid("node_id", "is missing"));
        }
        self.administer(request.node_id, Call::Drain, &request, deadline).await
    }

    /// The id 0 means this node.
    pub(in crate::api) async fn administer<R: Message + Default>(
        &self,
        node_id: u64,
        call: fn(Bytes) -> Call,
        request: &impl Message,
        deadline: Instant,
    ) -> Result<R, ApiError> {
        decode(self.forward(node_id, call(encode(request)), deadline).await?)
    }

    async fn forward(&self, node_id: u64, call: Call, deadline: Instant) -> Result<Bytes, ApiError> {
        if [0, self.raft.identity().node_id].contains(&node_id) {
            return timeout_at(deadline, self.serve(Some(call)))
                .await
                .map_err(|_| ApiError::DeadlineExceeded)?;
        }
        let member = self.raft.status().members.into_iter().find(|member| member.node_id == node_id);
        let peer =
            self.raft.peer(&member.ok_or_else(|| ApiError::NotFound { what: format!("node {node_id}") })?);
        let answer =
            timeout_at(deadline, peer.administer(peer::AdministerRequest { call: Some(call) })).await;
        // Not `UNAVAILABLE`: clients would take this node for the one that is down.
        let answer = answer.unwrap_or(Err(PeerError::TimedOut)).map_err(|error| {
            ApiError::invalid("node_id", format!("node {node_id} does not respond ({error})"))
        })?;
        answer.error.map_or(Ok(answer.response), |error| Err(decode::<v1::Error>(error)?.into()))
    }

    pub(crate) async fn administer_here(&self, request: peer::AdministerRequest) -> peer::AdministerResponse {
        match self.serve(request.call).await {
            Ok(response) => peer::AdministerResponse { response, error: None },
            Err(error) => peer::AdministerResponse {
                response: Bytes::new(),
                error: Some(encode(&v1::Error::from(error))),
            },
        }
    }

    async fn serve(&self, call: Option<Call>) -> Result<Bytes, ApiError> {
        let unknown = || ApiError::NotSupported { what: "this request at that node".to_owned() };
        Ok(match call.ok_or_else(unknown)? {
            Call::GetActivity(_) => encode(&self.activity_here()),
            Call::Drain(request) => encode(&self.drain_here(decode(request)?).await?),
            Call::ListConnections(request) => encode(&self.connections_here(decode(request)?).await?),
            Call::GetDiagnostics(_) => encode(&self.diagnostics.get().ok_or_else(unknown)?().await),
        })
    }
}

fn encode(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}

fn decode<M: Message + Default>(bytes: Bytes) -> Result<M, ApiError> {
    M::decode(bytes).map_err(|_| ApiError::Internal { what: "read a message of another member".to_owned() })
}
