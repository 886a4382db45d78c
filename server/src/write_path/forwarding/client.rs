//! Carries work to the leader over one stream: any number of requests are on their way at once.

use std::{collections::BTreeMap, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::StreamExt;
use parking_lot::Mutex;
use prost::Message;
use tidemark_proto::{
    ApiError, UnknownCause,
    peer::{
        self, AcquireLeaseResult, ChangeScheduledResult, ForwardRequest, ForwardResponse, PositionResult,
        acquire_lease_result, change_scheduled_result, erase_result, forward_request, forward_response,
        import_result, position_result,
    },
    record, v1,
};
use tidemark_raft::{Handle, Leadership, environment::Environment, network::Peer, types::NodeId};
use tidemark_state_machine::{
    AcquireLeaseOutcome, AppendOutcome, ChangeScheduledOutcome, CreateIndexOutcome, DropIndexOutcome,
    EraseOutcome, ImportOutcome, ImportRejection, Lease, LeaseRejection, PositionOutcome, PositionRejection,
    ScheduleRejection, context::position_from_record, index::CreatedIndex, outcome::WrittenEvents,
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};
use tokio_stream::wrappers::ReceiverStream;

use crate::write_path::{
    group_request::GroupAnswer,
    request::{Answer, SubmitError, Work},
    sequencer::Single,
};

type Reply = oneshot::Sender<Result<Answer, SubmitError>>;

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

/// A leader that was replaced may still answer what it was asked, until it has been quiet for so long.
const LAST_ANSWERS: Duration = Duration::from_millis(500);

/// The way to whoever leads.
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
        work: Work,
        deadline: Instant,
    ) -> Result<Answer, SubmitError> {
        let outgoing = self.link(leader).ok_or(SubmitError::NotLeader)?;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let kind = encode(work).ok_or(SubmitError::NotLeader)?;
        let request = ForwardRequest {
            request_id: 0,
            timeout_ms: u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX),
            kind: Some(kind),
            correlation_id: String::new(),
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
        let peer = self.raft.peer(&member);
        let (outgoing, inbox) = mpsc::channel(LINK_REQUESTS);
        let leadership = self.raft.leadership();
        self.environment.executor.spawn(Box::pin(run(peer, inbox, leader, leadership)));
        *link = Some(Link { leader, outgoing: outgoing.clone() });
        Some(outgoing)
    }
}

/// Waits until this node knows that `leader` does not lead any more.
async fn replaced(mut leadership: watch::Receiver<Leadership>, leader: NodeId) {
    // If consensus has ended, nobody leads.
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
        mut answers: tidemark_raft::network::Stream<
            Result<ForwardResponse, tidemark_raft::network::PeerError>,
        >,
        mut replaced: impl Future<Output = ()> + Unpin,
    ) {
        let mut open = self.send(first).await;
        // Since then there are questions, and no answer has come.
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
            let _ = reply.send(decode(response));
        }
    }
}

/// Nothing for what a leader does by itself.
fn encode(work: Work) -> Option<forward_request::Kind> {
    let single = match work {
        Work::Append(request) => return Some(forward_request::Kind::Append(request.to_record())),
        Work::Single(single) => single,
    };
    Some(match single {
        Single::Bootstrap
        | Single::Sweep
        | Single::Resolve(_)
        | Single::GiveNodeIds(_)
        | Single::RaiseFeatureLevel(_) => return None,
        Single::ChangeScheduled(change) => forward_request::Kind::ChangeScheduled(change.to_record()),
        Single::Digest(digest_id) => forward_request::Kind::Digest(record::Digest { digest_id }),
        Single::CreateIndex(create) => forward_request::Kind::CreateIndex(create.to_record()),
        Single::DropIndex(drop) => forward_request::Kind::DropIndex(drop.to_record()),
        Single::EraseBoundary(erase) => forward_request::Kind::EraseBoundary(erase.to_record()),
        Single::AcquireLease(acquire) => forward_request::Kind::AcquireLease(acquire.to_record()),
        Single::RenewLeases(renew) => forward_request::Kind::RenewLeases(renew.to_record()),
        Single::ReleaseLease(release) => forward_request::Kind::ReleaseLease(release.to_record()),
        Single::CommitPositions(commit) => forward_request::Kind::CommitPositions(commit.to_record()),
        Single::ImportRows(import) => forward_request::Kind::ImportRows(import.to_record()),
        Single::Group(work) => return work.into_request(),
    })
}

fn decode(response: ForwardResponse) -> Result<Answer, SubmitError> {
    let malformed = || SubmitError::Unknown(UnknownCause::LeadershipLost);
    Ok(match response.result.ok_or_else(malformed)? {
        forward_response::Result::Append(result) => {
            let place =
                |place: Option<record::Position>| place.map(position_from_record).ok_or_else(malformed);
            let written = WrittenEvents { first: place(result.first)?, last: place(result.last)? };
            Answer::Append(if result.already_applied {
                AppendOutcome::AlreadyApplied(written)
            } else {
                AppendOutcome::Written(written)
            })
        }
        forward_response::Result::EraseBoundary(result) => {
            Answer::EraseBoundary(match result.result.ok_or_else(malformed)? {
                erase_result::Result::Erased(more) => EraseOutcome::Erased { more },
                erase_result::Result::Outdated(_) => EraseOutcome::Outdated,
                erase_result::Result::LeaseLost(_) => EraseOutcome::LeaseLost,
            })
        }
        forward_response::Result::Index(row) => {
            let index = CreatedIndex::from_record(row).ok_or_else(malformed)?;
            Answer::CreateIndex(CreateIndexOutcome::AlreadyExists(index))
        }
        forward_response::Result::Dropped(_) => Answer::DropIndex(DropIndexOutcome::Dropped),
        forward_response::Result::AcquireLease(result) => {
            Answer::AcquireLease(acquired(result).ok_or_else(malformed)?)
        }
        forward_response::Result::RenewLeases(result) => Answer::RenewLeases(result.renewed),
        forward_response::Result::ReleaseLease(result) => Answer::ReleaseLease(result.released),
        forward_response::Result::CommitPositions(result) => {
            let outcomes = result.results.into_iter().map(committed).collect::<Option<_>>();
            Answer::CommitPositions(outcomes.ok_or_else(malformed)?)
        }
        forward_response::Result::ChangeScheduled(result) => {
            Answer::ChangeScheduled(changed(result).ok_or_else(malformed)?)
        }
        forward_response::Result::Import(result) => {
            Answer::Import(match result.result.ok_or_else(malformed)? {
                import_result::Result::Done(_) => ImportOutcome::Done,
                import_result::Result::Outdated(_) => ImportOutcome::Outdated,
                import_result::Result::Rejected(peer::ImportRejection { row, conflict }) => {
                    let why = if conflict { ImportRejection::Conflict } else { ImportRejection::Malformed };
                    ImportOutcome::Rejected { row, why }
                }
            })
        }
        forward_response::Result::Group(result) => {
            Answer::Group(GroupAnswer::created(result).ok_or_else(malformed)?)
        }
        forward_response::Result::DeleteGroup(result) => {
            Answer::Group(GroupAnswer::deleted(result).ok_or_else(malformed)?)
        }
        forward_response::Result::Parked(result) => {
            Answer::Group(GroupAnswer::parked(result).ok_or_else(malformed)?)
        }
        forward_response::Result::DigestAt(log_id) => {
            Answer::Digest(tidemark_raft::log_id_from_record(&log_id))
        }
        forward_response::Result::Error(encoded) => refused(encoded)?,
    })
}

fn committed(result: PositionResult) -> Option<PositionOutcome> {
    use peer::position_rejection::Why;
    Some(match result.result? {
        position_result::Result::Committed(stored) => {
            PositionOutcome::Committed(position_from_record(stored))
        }
        position_result::Result::Rejected(rejection) => {
            PositionOutcome::Rejected(match Why::try_from(rejection.why).ok()? {
                Why::Unspecified => return None,
                Why::BoundaryGone => PositionRejection::BoundaryGone,
                Why::Beyond => {
                    PositionRejection::Beyond { frontier: position_from_record(rejection.frontier?) }
                }
                Why::LeaseLost => PositionRejection::LeaseLost,
            })
        }
    })
}

fn changed(result: ChangeScheduledResult) -> Option<ChangeScheduledOutcome> {
    use peer::ScheduleRejection as Why;
    Some(match result.result? {
        change_scheduled_result::Result::Cancelled(_) => ChangeScheduledOutcome::Cancelled,
        change_scheduled_result::Result::Moved(position) => {
            ChangeScheduledOutcome::Moved(position_from_record(position))
        }
        change_scheduled_result::Result::Postponed(_) => ChangeScheduledOutcome::Postponed,
        change_scheduled_result::Result::Rejected(why) => {
            ChangeScheduledOutcome::Rejected(match Why::try_from(why).ok()? {
                Why::Unspecified => return None,
                Why::BoundaryGone => ScheduleRejection::BoundaryGone,
                Why::NotFound => ScheduleRejection::NotFound,
                Why::Happened => ScheduleRejection::Happened,
                Why::TooFarAhead => ScheduleRejection::TooFarAhead,
            })
        }
    })
}

fn acquired(result: AcquireLeaseResult) -> Option<AcquireLeaseOutcome> {
    Some(match result.result? {
        acquire_lease_result::Result::Granted(row) => {
            AcquireLeaseOutcome::Granted(Lease::from_record(&row).ok()?)
        }
        acquire_lease_result::Result::Held(held) => AcquireLeaseOutcome::Held {
            lease: Lease::from_record(&held.lease?).ok()?,
            remaining_ms: held.remaining_ms,
        },
        acquire_lease_result::Result::Rejected(rejection) => {
            AcquireLeaseOutcome::Rejected(match peer::LeaseRejection::try_from(rejection).ok()? {
                peer::LeaseRejection::Unspecified => return None,
                peer::LeaseRejection::BoundaryGone => LeaseRejection::BoundaryGone,
                peer::LeaseRejection::Duration => LeaseRejection::Duration,
                peer::LeaseRejection::TooMany => LeaseRejection::TooMany,
            })
        }
    })
}

fn refused(encoded: Bytes) -> Result<Answer, SubmitError> {
    let error = v1::Error::decode(encoded).map_err(|_| SubmitError::Unknown(UnknownCause::LeadershipLost))?;
    match ApiError::from(error) {
        ApiError::NotLeader { .. } => Err(SubmitError::NotLeader),
        ApiError::Stopping => Err(SubmitError::NotLeader),
        ApiError::NoQuorum => Err(SubmitError::NoQuorum),
        ApiError::OutcomeUnknown { cause } => Err(SubmitError::Unknown(cause)),
        ApiError::DeadlineExceeded => Err(SubmitError::Expired),
        error => Ok(Answer::Refused(error)),
    }
}
