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
    time::{Instant, Interval, MissedTickBehavior},
};
use tokio_stream::wrappers::ReceiverStream;

use super::{
    codec::{decode_answer, encode_request},
    standstill::{CHECK_INTERVAL, LastStandstill, Upload},
};
use crate::write_path::{
    SaveTrace,
    request::{SubmitError, WriteAnswer, WriteRequest},
};

type Reply = oneshot::Sender<Result<WriteAnswer, SubmitError>>;

struct Outgoing {
    request: ForwardRequest,
    reply: Reply,
}

impl Outgoing {
    /// Says that it was not sent. The caller may have gone away.
    fn refuse(self) {
        let _ = self.reply.send(Err(SubmitError::NotLeader));
    }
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
    last_standstill: LastStandstill,
}

impl Forwarder {
    pub(in crate::write_path) fn new(raft: Handle, environment: Environment) -> Self {
        Self { raft, environment, link: Mutex::default(), last_standstill: LastStandstill::default() }
    }

    /// Whether the requests that were sent to `leader` do not arrive, although its heartbeats do.
    pub(in crate::write_path) fn stands_still(&self, leader: NodeId) -> bool {
        self.last_standstill.lasts(leader)
    }

    /// The time since that was last so, for any leader.
    pub(in crate::write_path) fn since_standstill(&self) -> Option<Duration> {
        self.last_standstill.age()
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
            sender_id: self.raft.identity().node_id,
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
        let upload = Upload::new(self.raft.clone(), leader, self.last_standstill.clone());
        self.environment.executor.spawn(Box::pin(run(peer, inbox, leader, leadership, upload)));
        *link = Some(Link { leader, outgoing: outgoing.clone() });
        Some(outgoing)
    }
}

/// Waits until this node knows that `leader` does not lead any more.
async fn replaced(mut leadership: watch::Receiver<Leadership>, leader: NodeId) {
    // If consensus has ended, there is no leader.
    let _ = leadership.wait_for(|now| *now != Leadership::Following { leader }).await;
}

/// Opens one stream after the other. After a standstill it does not wait for a request to do so, because none comes while callers are
/// referred to the leader.
async fn run(
    peer: Arc<dyn Peer>,
    mut inbox: mpsc::Receiver<Outgoing>,
    leader: NodeId,
    leadership: watch::Receiver<Leadership>,
    mut upload: Upload,
) {
    let mut checks = tokio::time::interval(CHECK_INTERVAL);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let mut first = tokio::select! {
            outgoing = inbox.recv() => match outgoing {
                Some(outgoing) => Some(outgoing),
                None => return,
            },
            () = tokio::time::sleep(CHECK_INTERVAL / 2), if upload.is_under_way() => None,
        };
        let (requests, queued) = mpsc::channel(LINK_REQUESTS);
        // It may lead again later.
        let mut replaced = pin!(replaced(leadership.clone(), leader));
        // To connect takes long where the network is cut.
        let mut opening = peer.forward(ReceiverStream::new(queued).boxed());
        upload.open();
        let begun = loop {
            tokio::select! {
                biased;
                () = &mut replaced => {
                    upload.forget();
                    break Err("it does not lead any more".to_owned());
                }
                _ = checks.tick() => if upload.check_standstill() {
                    first.take().into_iter().chain(std::iter::from_fn(|| inbox.try_recv().ok())).for_each(Outgoing::refuse);
                },
                begun = &mut opening => break begun.map_err(|error| error.to_string()),
            }
        };
        match begun {
            Ok(answers) => {
                Session::new(requests, &mut upload)
                    .run(first, &mut inbox, answers, replaced, &mut checks)
                    .await
            }
            Err(error) => {
                tracing::debug!(%error, "cannot forward to the leader");
                first.into_iter().for_each(Outgoing::refuse);
            }
        }
    }
}

/// One stream to the leader.
struct Session<'a> {
    requests: mpsc::Sender<ForwardRequest>,
    /// Ordered, so that a broken stream fails its requests in the order in which they were sent.
    pending: BTreeMap<u64, Reply>,
    upload: &'a mut Upload,
}

impl<'a> Session<'a> {
    fn new(requests: mpsc::Sender<ForwardRequest>, upload: &'a mut Upload) -> Self {
        upload.forget();
        Self { requests, pending: BTreeMap::new(), upload }
    }

    async fn run(
        mut self,
        first: Option<Outgoing>,
        inbox: &mut mpsc::Receiver<Outgoing>,
        mut answers: tidemark_raft::peer::Stream<Result<ForwardResponse, tidemark_raft::peer::PeerError>>,
        mut replaced: impl Future<Output = ()> + Unpin,
        checks: &mut Interval,
    ) {
        let mut open = match first {
            Some(first) => self.send(first).await,
            None => true,
        };
        // Since when requests have been waiting without any answer.
        let (mut quiet_since, mut is_replaced) = (Instant::now(), false);
        while open {
            tokio::select! {
                // Without room, sending would hold up the checks.
                outgoing = inbox.recv(), if !is_replaced && self.requests.capacity() > 0 => match outgoing {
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
                // The stream stays open, because TCP may still recover. Its callers had better try another node.
                _ = checks.tick(), if self.upload.is_under_way() => if self.upload.check_standstill() {
                    self.give_up_pending();
                },
            }
            open &= !is_replaced || !self.pending.is_empty();
        }
        if !self.pending.is_empty() {
            self.upload.abandon();
        }
        self.give_up_pending();
    }

    fn give_up_pending(&mut self) {
        for reply in std::mem::take(&mut self.pending).into_values() {
            let _ = reply.send(Err(SubmitError::Unknown(UnknownCause::LeadershipLost)));
        }
    }

    /// Whether the stream is still open.
    async fn send(&mut self, outgoing: Outgoing) -> bool {
        if outgoing.reply.is_closed() {
            // Its caller gave up while it waited here.
            return true;
        }
        let Ok(place) = self.requests.reserve().await else {
            outgoing.refuse();
            return false;
        };
        let request_id = self.upload.send();
        place.send(ForwardRequest { request_id, ..outgoing.request });
        self.pending.insert(request_id, outgoing.reply);
        true
    }

    fn complete(&mut self, response: ForwardResponse) {
        self.upload.answered(response.request_id);
        if let Some(reply) = self.pending.remove(&response.request_id) {
            let _ = reply.send(decode_answer(response));
        }
    }
}
