//! Forwards a consumer to the leader, and serves the consumers that other nodes forward.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::{StreamExt, TryStreamExt};
use prost::Message;
use tidemark_proto::{ApiError, peer, v1};
use tidemark_raft::{
    Leadership,
    peer::{PeerError, Stream},
};
use tokio::sync::watch;

use super::consume::first;
use crate::{
    api::{Api, validate},
    consumer_groups::{ConsumeStream, Requests},
};

/// How long a forwarded consumer may take to begin.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// A consumer that another node serves.
struct Forwarded {
    api: Arc<Api>,
    leader: u64,
    leadership: watch::Receiver<Leadership>,
    responses: Stream<Result<peer::ConsumeResponse, PeerError>>,
    /// The consumer has said that nothing more comes from it. Otherwise an end is one of the leader.
    is_done: Arc<AtomicBool>,
}

impl Api {
    /// Lets `leader` serve a consumer of this node, as long as it leads.
    pub(super) async fn forward_consumer(
        self: &Arc<Self>,
        leader: u64,
        open: v1::ConsumeOpen,
        requests: Requests,
    ) -> Result<ConsumeStream, ApiError> {
        let members = self.raft.status().members;
        let member = members.iter().find(|member| member.node_id == leader);
        let peer = self.raft.consumer_peer(member.ok_or(ApiError::NotLeader { leader: None })?);
        let open = v1::ConsumeRequest { item: Some(v1::consume_request::Item::Open(open)) };
        let node_id = self.raft.identity().node_id;
        let first = futures::stream::once(std::future::ready(open));
        let is_done = Arc::<AtomicBool>::default();
        let done = Arc::clone(&is_done);
        let rest = requests.map(Some).chain(futures::stream::once(std::future::ready(None)));
        let rest = rest.scan((), move |(), request| {
            // One that breaks off has not said that it is done.
            done.fetch_or(request.is_none(), Relaxed);
            std::future::ready(request.and_then(Result::ok))
        });
        let encoded = first
            .chain(rest)
            .map(move |request| peer::ConsumeRequest { node_id, request: request.encode_to_vec().into() });
        let mut leadership = self.raft.leadership();
        // A leader that is cut off never answers.
        let responses = tokio::select! {
            biased;
            responses = peer.consume(encoded.boxed()) => responses.map_err(|error| lost(&error))?,
            _ = leadership.wait_for(|now| *now != Leadership::Following { leader }) => {
                return Err(ApiError::NotLeader { leader: None });
            }
        };
        let forwarded = Forwarded { api: Arc::clone(self), leader, leadership, responses, is_done };
        let responses = futures::stream::unfold(Some(forwarded), |forwarded| async {
            let mut forwarded = forwarded?;
            match forwarded.next().await {
                Ok(Some(response)) => Some((Ok(response), Some(forwarded))),
                Ok(None) => None,
                Err(error) => Some((Err(error), None)),
            }
        });
        Ok(responses.boxed())
    }

    /// Serves a consumer of another node, which believes that this one leads.
    pub fn consume_here(
        self: &Arc<Self>,
        requests: Stream<peer::ConsumeRequest>,
    ) -> Stream<Result<peer::ConsumeResponse, PeerError>> {
        let api = Arc::clone(self);
        let responses = futures::stream::once(async move { api.open_here(requests).await }).try_flatten();
        let encoded = responses.map(|response| {
            let result = match response {
                Ok(response) => peer::consume_response::Result::Response(response.encode_to_vec().into()),
                Err(error) => {
                    peer::consume_response::Result::Error(v1::Error::from(error).encode_to_vec().into())
                }
            };
            Ok(peer::ConsumeResponse { result: Some(result) })
        });
        encoded.boxed()
    }

    async fn open_here(
        self: &Arc<Self>,
        mut requests: Stream<peer::ConsumeRequest>,
    ) -> Result<ConsumeStream, ApiError> {
        let deadline = self.deadline(Some(OPEN_TIMEOUT));
        let opening = tokio::time::timeout_at(deadline, requests.next()).await;
        let opening = opening.ok().flatten().ok_or(ApiError::DeadlineExceeded)?;
        let node_id = opening.node_id;
        let all = futures::stream::once(std::future::ready(opening)).chain(requests);
        let mut requests =
            all.map(|request| v1::ConsumeRequest::decode(request.request).map_err(|_| unreadable())).boxed();
        let open = first(&mut requests, deadline).await?;
        let wanted = validate::consumer(&open, &self.limits)?;
        let Leadership::Ready { term } = *self.raft.leadership().borrow() else {
            return Err(ApiError::NotLeader { leader: None });
        };
        self.consume_led(term, (wanted, open.change_query), requests, node_id, deadline).await
    }
}

impl Forwarded {
    async fn next(&mut self) -> Result<Option<v1::ConsumeResponse>, ApiError> {
        let leads = Leadership::Following { leader: self.leader };
        let moved = self.leadership.wait_for(|leadership| *leadership != leads);
        let response = tokio::select! {
            response = self.responses.next() => response,
            _ = moved => return Err(ApiError::NotLeader { leader: None }),
            () = self.api.reads.stopping() => return Err(ApiError::Stopping),
        };
        let Some(response) = response else {
            let is_done = self.is_done.load(Relaxed);
            return if is_done { Ok(None) } else { Err(ApiError::NotLeader { leader: None }) };
        };
        match response.map_err(|error| lost(&error))?.result.ok_or_else(unreadable)? {
            peer::consume_response::Result::Response(response) => {
                v1::ConsumeResponse::decode(response).map(Some).map_err(|_| unreadable())
            }
            peer::consume_response::Result::Error(error) => {
                Err(v1::Error::decode(error).map_err(|_| unreadable())?.into())
            }
        }
    }
}

/// The leader cannot be reached any more. What it has not confirmed is delivered again.
fn lost(error: &PeerError) -> ApiError {
    tracing::debug!(%error, "cannot reach the leader for a consumer");
    ApiError::NotLeader { leader: None }
}

fn unreadable() -> ApiError {
    ApiError::Internal { what: "decode a forwarded consumer message".to_owned() }
}
