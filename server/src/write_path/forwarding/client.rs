//! Forwards requests to the leader over one stream: any number of requests are on their way at once.

use std::{collections::BTreeMap, pin::pin, sync::Arc, time::Duration};

use futures::StreamExt;
use parking_lot::Mutex;
use tidemark_proto::{
    TraceContext, UnknownCause,
    peer::{ForwardRequest, ForwardResponse},
};
use tidemark_raft::{Handle, Leadership, environment::Environment, peer::Peer, types::NodeId};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};
use tokio_stream::wrappers::ReceiverStream;

use super::codec::{decode_answer, encode_request};
use crate::write_path::{
    SaveTrace,
    request::{SubmitError, WriteAnswer, WriteRequest},
};

type Reply = oneshot::Sender<Result<WriteAnswer, SubmitError>>;

struct Outgoing {
    request: ForwardRequest,
    reply: Reply,
}

struct Link {
    leader: NodeId,
    outgoing: mpsc::Sender<Outgoing>,
}

/// Requests that wait to be sent to the leader; the leader's own queue is the real bound.
const LINK_REQUESTS: usize = 4_096;

/// How long a replaced leader may stay silent before this node stops waiting for its answers.
const LAST_ANSWERS: Duration = Duration::from_millis(500);

/// Forwards requests to the current leader.
pub(in crate::write_path) struct Forwarder {
    raft: Handle,
    environment: Environment,
    link: Mutex<Option<Link>>,
}

impl Forwarder {
    pub(in crate::write_path) fn new(raft: Handle, environment: Environment) -> Self {
        Self { raft, environment, link: Mutex::default() }
    }

    /// Sends `work` to `leader` and waits for the answer.
    pub(in crate::write_path) async fn submit(
        &self,
        leader: NodeId,
        work: WriteRequest,
        trace: Option<&SaveTrace<'_>>,
        deadline: Instant,
    ) -> Result<WriteAnswer, SubmitError> {
        let outgoing = self.link(leader).ok_or(SubmitError::NotLeader)?;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let kind = encode_request(work).ok_or(SubmitError::NotLeader)?;
        let mut span = trace.and_then(|trace| trace.forward(leader));
        let context = span.as_mut().map(|span| &span.record().context).or(trace.and_then(SaveTrace::context));
        let request = ForwardRequest {
            request_id: 0,
            timeout_ms: u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX),
            kind: Some(kind),
            correlation_id: String::new(),
            trace: context.map(TraceContext::encode).unwrap_or_default(),
        };
        let (reply, answer) = oneshot::channel();
        match tokio::time::timeout_at(deadline, outgoing.send(Outgoing { request, reply })).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return Err(SubmitError::NotLeader),
            Err(_) => return Err(SubmitError::Expired),
        }
        match tokio::time::timeout_at(deadline + LAST_ANSWERS, answer).await {
            Ok(answer) => answer.unwrap_or(Err(SubmitError::Unknown(UnknownCause::LeadershipLost))),
            Err(_) => Err(SubmitError::Unknown(UnknownCause::Deadline)),
        }
    }

    fn link(&self, leader: NodeId) -> Option<mpsc::Sender<Outgoing>> {
        let mut link = self.link.lock();
        if let Some(link) = link.as_ref().filter(|link| link.leader == leader && !link.outgoing.is_closed()) {
            return Some(link.outgoing.clone());
        }
        let member = self.raft.status().members.into_iter().find(|member| member.node_id == leader)?;
        let peer = self.raft.forwarding_peer(&member);
        let (outgoing, inbox) = mpsc::channel(LINK_REQUESTS);
        let leadership = self.raft.leadership();
        self.environment.executor.spawn(Box::pin(run(peer, inbox, leader, leadership)));
        *link = Some(Link { leader, outgoing: outgoing.clone() });
        Some(outgoing)
    }
}

/// Waits until this node knows that `leader` does not lead any more.
async fn replaced(mut leadership: watch::Receiver<Leadership>, leader: NodeId) {
    // If consensus has ended, there is no leader.
    let _ = leadership.wait_for(|now| *now != Leadership::Following { leader }).await;
}

async fn run(
    peer: Arc<dyn Peer>,
    mut inbox: mpsc::Receiver<Outgoing>,
    leader: NodeId,
    leadership: watch::Receiver<Leadership>,
) {
    while let Some(first) = inbox.recv().await {
        let (requests, queued) = mpsc::channel(LINK_REQUESTS);
        // It may lead again later.
        let mut replaced = pin!(replaced(leadership.clone(), leader));
        // To connect takes long where the network is cut.
        let begun = tokio::select! {
            biased;
            begun = peer.forward(ReceiverStream::new(queued).boxed()) => begun.map_err(|error| error.to_string()),
            () = &mut replaced => Err("it does not lead any more".to_owned()),
        };
        match begun {
            Ok(answers) => Session::new(requests).run(first, &mut inbox, answers, replaced).await,
            Err(error) => {
                tracing::debug!(%error, "cannot forward to the leader");
                // It was not sent. The caller may have gone away.
                let _ = first.reply.send(Err(SubmitError::NotLeader));
            }
        }
    }
}

/// One stream to the leader.
struct Session {
    requests: mpsc::Sender<ForwardRequest>,
    /// Ordered, so that a broken stream fails its requests in the order in which they were sent.
    pending: BTreeMap<u64, Reply>,
    next_id: u64,
}

impl Session {
    fn new(requests: mpsc::Sender<ForwardRequest>) -> Self {
        Self { requests, pending: BTreeMap::new(), next_id: 0 }
    }

    async fn run(
        mut self,
        first: Outgoing,
        inbox: &mut mpsc::Receiver<Outgoing>,
        mut answers: tidemark_raft::peer::Stream<Result<ForwardResponse, tidemark_raft::peer::PeerError>>,
        mut replaced: impl Future<Output = ()> + Unpin,
    ) {
        let mut open = self.send(first).await;
        // Since when requests have been waiting without any answer.
        let (mut quiet_since, mut is_replaced) = (Instant::now(), false);
        while open {
            tokio::select! {
                outgoing = inbox.recv(), if !is_replaced => match outgoing {
                    Some(outgoing) => {
                        if self.pending.is_empty() {
                            quiet_since = Instant::now();
                        }
                        open = self.send(outgoing).await;
                    }
                    None => is_replaced = true,
                },
                answer = answers.next() => match answer {
                    Some(Ok(answer)) => {
                        quiet_since = Instant::now();
                        self.complete(answer);
                    }
                    Some(Err(error)) => {
                        tracing::debug!(%error, "the stream to the leader broke");
                        open = false;
                    }
                    None => open = false,
                },
                // The network may be cut, and then no answer comes from it, nor an error.
                () = &mut replaced, if !is_replaced => is_replaced = true,
                () = tokio::time::sleep_until(quiet_since + LAST_ANSWERS), if is_replaced => open = false,
            }
            open &= !is_replaced || !self.pending.is_empty();
        }
        for reply in self.pending.into_values() {
            let _ = reply.send(Err(SubmitError::Unknown(UnknownCause::LeadershipLost)));
        }
    }

    async fn send(&mut self, outgoing: Outgoing) -> bool {
        self.next_id += 1;
        let request = ForwardRequest { request_id: self.next_id, ..outgoing.request };
        if self.requests.send(request).await.is_err() {
            let _ = outgoing.reply.send(Err(SubmitError::NotLeader));
            return false;
        }
        self.pending.insert(self.next_id, outgoing.reply);
        true
    }

    fn complete(&mut self, response: ForwardResponse) {
        if let Some(reply) = self.pending.remove(&response.request_id) {
            let _ = reply.send(decode_answer(response));
        }
    }
}
