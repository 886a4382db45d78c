//! Forwards a consumer to the leader, and serves the consumers that other nodes forward.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::{FutureExt, StreamExt, TryStreamExt, future::BoxFuture};
use prost::Message;
use tidemark_proto::{ApiError, peer, v1};
use tidemark_raft::{
    Leadership,
    peer::{PeerError, Stream},
};
use tokio::sync::{oneshot, watch};

use super::consume::first;
use crate::{
    api::{Api, validate},
    consumer_groups::{ConsumeStream, Requests, SETTLES_WITHIN},
};

/// How long a forwarded consumer may take to begin.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a node that stops waits for the leader to end the streams of its consumers.
const LEAVES_WITHIN: Duration = SETTLES_WITHIN.saturating_add(Duration::from_millis(250));

/// A consumer that another node serves.
struct Forwarded {
    api: Arc<Api>,
    leader: u64,
    leadership: watch::Receiver<Leadership>,
    responses: Stream<Result<peer::ConsumeResponse, PeerError>>,
    /// The consumer has said that nothing more comes from it. Otherwise an end is one of the leader.
    is_done: Arc<AtomicBool>,
    must_leave: BoxFuture<'static, ()>,
    /// The requests to the leader end when this is dropped.
    _open_stream: oneshot::Sender<()>,
    _counted: watch::Receiver<()>,
}

/// The leader has accepted the stream. Until then the consumer's requests stay here, so that another leader can get them.
pub(super) struct Opened {
    forwarded: Forwarded,
    hand_over: oneshot::Sender<Requests>,
}

impl Opened {
    pub(super) fn serve(self, requests: Requests) -> ConsumeStream {
        // If the stream has ended already, its responses say why.
        let _ = self.hand_over.send(requests);
        let responses = futures::stream::unfold(Some(self.forwarded), |forwarded| async {
            let mut forwarded = forwarded?;
            match forwarded.next().await {
                Ok(Some(response)) => Some((Ok(response), Some(forwarded))),
                Ok(None) => None,
                Err(error) => Some((
                    Err(if forwarded.api.reads.is_stopping() { ApiError::Stopping } else { error }),
                    None,
                )),
            }
        });
        responses.boxed()
    }
}

impl Api {
    /// Waits, on a node that stops, until the consumers that it forwards have settled their events.
    pub(crate) async fn forwarded_consumers_left(&self) {
        let _ = tokio::time::timeout(LEAVES_WITHIN, self.groups.forwarded.closed()).await;
    }

    /// Lets `leader` serve a consumer of this node, as long as it leads.
    pub(super) async fn forward_consumer(
        self: &Arc<Self>,
        leader: u64,
        open: v1::ConsumeOpen,
    ) -> Result<Opened, ApiError> {
        let members = self.raft.status().members;
        let member = members.iter().find(|member| member.node_id == leader);
        let peer = self.raft.consumer_peer(member.ok_or(ApiError::NotLeader { leader: None })?);
        let open = v1::ConsumeRequest { item: Some(v1::consume_request::Item::Open(open)) };
        let node_id = self.raft.identity().node_id;
        let encode = move |request: v1::ConsumeRequest| peer::ConsumeRequest {
            node_id,
            request: request.encode_to_vec().into(),
            ..Default::default()
        };
        let first = futures::stream::iter([peer::ConsumeRequest { reports_leaving: true, ..encode(open) }]);
        let reads = Arc::clone(&self.reads);
        let stopping = async move { reads.stopping().await }.boxed().shared();
        let notice = stopping
            .clone()
            .map(|()| Some(Ok(peer::ConsumeRequest { is_stopping: true, ..Default::default() })));
        let is_done = Arc::<AtomicBool>::default();
        let done = Arc::clone(&is_done);
        let (hand_over, handed) = oneshot::channel::<Requests>();
        let requests = futures::stream::once(handed).flat_map(futures::stream::iter).flatten().boxed();
        let rest = requests.map_ok(encode).map(Some).chain(futures::stream::once(std::future::ready(None)));
        let rest = futures::stream::select(rest, notice.into_stream()).scan((), move |(), request| {
            // One that breaks off has not said that it is done.
            done.fetch_or(request.is_none(), Relaxed);
            std::future::ready(request.and_then(Result::ok))
        });
        let (open_stream, ended) = oneshot::channel::<()>();
        let rest = rest.take_until(ended);
        let mut leadership = self.raft.leadership();
        // A leader that is cut off never answers.
        let responses = tokio::select! {
            biased;
            responses = peer.consume(first.chain(rest).boxed()) => responses.map_err(|error| lost(&error))?,
            _ = leadership.wait_for(|now| *now != Leadership::Following { leader }) => {
                return Err(ApiError::NotLeader { leader: None });
            }
        };
        let forwarded = Forwarded {
            api: Arc::clone(self),
            leader,
            leadership,
            responses: responses.fuse().boxed(),
            _open_stream: open_stream,
            is_done,
            must_leave: stopping.then(|()| tokio::time::sleep(LEAVES_WITHIN)).boxed(),
            _counted: self.groups.forwarded.subscribe(),
        };
        Ok(Opened { forwarded, hand_over })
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
        let all = futures::stream::iter([opening]).chain(requests);
        let decode = |request: peer::ConsumeRequest| {
            if request.is_stopping {
                return Err(ApiError::Stopping);
            }
            v1::ConsumeRequest::decode(request.request).map_err(|_| unreadable())
        };
        let mut requests = all.map(decode).boxed();
        let open = first(&mut requests, deadline).await?;
        let wanted = validate::consumer(&open, &self.limits)?;
        // Followers learn of a new leader before it is ready.
        let mut leadership = self.raft.leadership();
        let prepared = leadership.wait_for(|now| *now != Leadership::Preparing);
        let _ = tokio::time::timeout_at(deadline, prepared).await;
        let Leadership::Ready { term } = *leadership.borrow() else {
            return Err(ApiError::NotLeader { leader: None });
        };
        self.consume_led(term, (wanted, open), requests, node_id, deadline).await
    }
}

impl Forwarded {
    async fn next(&mut self) -> Result<Option<v1::ConsumeResponse>, ApiError> {
        let leads = Leadership::Following { leader: self.leader };
        let moved = self.leadership.wait_for(|leadership| *leadership != leads);
        let response = tokio::select! {
            response = self.responses.next() => response,
            _ = moved => return Err(ApiError::NotLeader { leader: None }),
            () = &mut self.must_leave => return Err(ApiError::Stopping),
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
