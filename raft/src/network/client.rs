//! openraft's view of the peer network: one [`Connection`] per target and lane.

use std::{
    future::Future,
    marker::PhantomData,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::StreamExt;
use openraft::{
    AsyncRuntime, OptionalSend, RPCTypes,
    base::{BoxFuture, BoxStream},
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable},
    network::{
        Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
        RaftNetworkFactory,
    },
    raft::{
        AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
        VoteRequest, VoteResponse,
    },
};
use prost::Message;
use tidemark_proto::peer;
use tokio::time::Instant;

use super::{
    commit_notices, messages,
    outstanding::{Outstanding, Sent},
    replica::{Replica, abstaining},
    replication::millis,
    service::Contacts,
    stall::Sending,
    suspicion::Stance,
    traffic::STANDSTILL_MAX,
};
use crate::{
    catch_up::{CatchUps, Transfer},
    counters::RaftCounters,
    environment::Environment,
    log::LogHandle,
    peer::{Lane, Peer, PeerAddress, PeerError},
    snapshot::{self, SnapshotData, send_files},
    types::{Member, NodeId, Types, Vote},
};

type SnapshotOf<RT> = openraft::type_config::alias::SnapshotOf<Types<RT>, SnapshotData>;

/// Facts that all connections of a member share.
#[derive(Clone)]
pub(crate) struct Shared {
    pub(crate) node_id: NodeId,
    pub(crate) cluster_id: [u8; 16],
    pub(crate) group_id: u32,
    pub(crate) environment: Environment,
    pub(crate) contacts: Arc<Contacts>,
    pub(crate) activity: Arc<RaftCounters>,
    pub(crate) snapshot: snapshot::Options,
    /// The response to a heartbeat, a vote or a transfer may take this long. openraft suggests about one heartbeat interval, but
    /// counts a later response too: a voter syncs before it responds.
    pub(crate) control_timeout: Duration,
    pub(crate) log: LogHandle,
    pub(crate) catch_ups: Arc<CatchUps>,
}

/// Makes connections for openraft.
pub(crate) struct Network<RT> {
    shared: Shared,
    runtime: PhantomData<fn() -> RT>,
}

impl<RT> Network<RT> {
    pub(crate) fn new(shared: Shared) -> Self {
        Self { shared, runtime: PhantomData }
    }

    fn connect(&self, target: NodeId, member: &Member, lane: Lane) -> Connection<RT> {
        let address = PeerAddress { node_id: target, address: member.address.clone() };
        let peer = self.shared.environment.transport.connect(&address, lane);
        let control = match lane {
            Lane::Control => Arc::clone(&peer),
            Lane::Append | Lane::Snapshot | Lane::Forward | Lane::Consume | Lane::Status => {
                self.shared.environment.transport.connect(&address, Lane::Control)
            }
        };
        Connection { shared: self.shared.clone(), target, lane, peer, control, runtime: PhantomData }
    }
}

impl<RT: AsyncRuntime> RaftNetworkFactory<Types<RT>> for Network<RT> {
    type Network = Connection<RT>;

    async fn new_client(&mut self, target: NodeId, node: &Member) -> Connection<RT> {
        self.connect(target, node, Lane::Append)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &Member) -> Connection<RT> {
        self.connect(target, node, Lane::Control)
    }

    async fn new_snapshot_client(&mut self, target: NodeId, node: &Member) -> Connection<RT> {
        self.connect(target, node, Lane::Snapshot)
    }
}

/// The way to one member on one lane.
pub(crate) struct Connection<RT> {
    shared: Shared,
    target: NodeId,
    lane: Lane,
    peer: Arc<dyn Peer>,
    /// Votes go here whatever the lane: openraft asks on a connection that it made for appends.
    control: Arc<dyn Peer>,
    runtime: PhantomData<fn() -> RT>,
}

impl<RT: AsyncRuntime> Connection<RT> {
    fn timed_out(&self, action: RPCTypes, timeout: Duration) -> Timeout<Types<RT>> {
        Timeout { action, id: self.shared.node_id, target: self.target, timeout }
    }

    async fn within<T>(
        &self,
        action: RPCTypes,
        call: impl Future<Output = Result<T, PeerError>>,
    ) -> Result<T, RPCError<Types<RT>>> {
        let limit = self.shared.control_timeout;
        match tokio::time::timeout(limit, call).await {
            Ok(answer) => answer.map_err(|error| self.failed(action, error, limit)),
            Err(_) => Err(RPCError::Timeout(self.timed_out(action, limit))),
        }
    }

    fn failed(&self, action: RPCTypes, error: PeerError, limit: Duration) -> RPCError<Types<RT>> {
        Self::rpc_error(self.timed_out(action, limit), error)
    }

    /// `timeout` says what to report if `error` is one.
    fn rpc_error(timeout: Timeout<Types<RT>>, error: PeerError) -> RPCError<Types<RT>> {
        match error {
            PeerError::TimedOut => RPCError::Timeout(timeout),
            // A refusal lasts: back off, as for a member that is not there.
            PeerError::Unreachable(_) | PeerError::Refused(_) => {
                RPCError::Unreachable(Unreachable::new(&error))
            }
            PeerError::Unavailable(_) | PeerError::Failed(_) => RPCError::Network(NetworkError::new(&error)),
        }
    }

    fn malformed(what: messages::Malformed) -> RPCError<Types<RT>> {
        RPCError::Network(NetworkError::new(&what))
    }

    /// Slows the history of a new learner down to the rate of snapshots.
    fn paced<S: futures::Stream<Item = peer::AppendEntriesRequest>>(
        &self,
        requests: S,
    ) -> impl futures::Stream<Item = S::Item> + use<RT, S> {
        let (target, catch_ups) = (self.target, Arc::clone(&self.shared.catch_ups));
        let bytes_per_second = self.shared.snapshot.bytes_per_second;
        requests.then(move |message| {
            let first = message.entries.first().and_then(|entry| entry.log_id);
            let is_paced = first.is_some_and(|first| catch_ups.is_paced(target, first.index));
            async move {
                if is_paced {
                    tokio::time::sleep(snapshot::transfer_time(message.encoded_len(), bytes_per_second))
                        .await;
                }
                message
            }
        })
    }

    async fn stream<S>(
        &mut self,
        mut input: S,
    ) -> Result<BoxStream<'static, Result<AppendResult<Types<RT>>, RPCError<Types<RT>>>>, RPCError<Types<RT>>>
    where
        S: futures::Stream<Item = AppendEntriesRequest<Types<RT>>> + OptionalSend + Unpin + 'static,
    {
        let Some(first) = input.next().await else {
            return Ok(futures::stream::empty().boxed());
        };
        if first.entries.is_empty() {
            self.shared.catch_ups.hold_back_news(self.target).await;
        }
        let replica = self.replica(&first.vote);
        let timed_out = self.timed_out(RPCTypes::AppendEntries, STANDSTILL_MAX);
        replica.check_is_replicated().map_err(|error| Self::rpc_error(timed_out.clone(), error))?;
        let outstanding = Arc::new(Outstanding::new(self.shared.contacts.traffic.with(self.target)));
        let (log, stream, mut standstill) =
            (self.shared.log.clone(), Arc::clone(&outstanding), Standstill::default());
        let input =
            futures::stream::once(std::future::ready(first)).chain(input).take_while(move |request| {
                let previous = request.prev_log_id.map(|previous| previous.index);
                let stands =
                    request.entries.is_empty() && standstill.is_reached(previous, log.purged_index());
                stream.is_purged.store(stands, Ordering::Relaxed);
                std::future::ready(!stands)
            });
        let reads = self.shared.contacts.follower_reads.subscribe();
        let input = commit_notices::coalesce(input.boxed(), |request| request.entries.is_empty(), reads);
        let contacts = Arc::clone(&self.shared.contacts);
        let requests =
            input.map(move |request| messages::append_request::<RT>(request, contacts.own_client_address()));
        let sent = Arc::clone(&outstanding);
        let receiver = replica.clone();
        let requests = self.paced(requests).inspect(move |message| {
            sent.push(Sent {
                range: messages::previous_and_last(message),
                acknowledged: receiver.acknowledged(),
            });
        });
        let responses = self.peer.append(requests.boxed()).await;
        let responses =
            responses.map_err(|error| Self::rpc_error(timed_out.clone(), replica.failed(error)))?;
        let state = Some((responses, outstanding, replica, timed_out));
        let results = futures::stream::unfold(state, |state| async move {
            let (mut responses, outstanding, replica, timed_out) = state?;
            let Some(response) = outstanding.next(responses.next()).await else {
                if !outstanding.is_empty() {
                    replica
                        .failed(PeerError::Failed("it has closed the stream without a response".to_owned()));
                }
                return None;
            };
            let result = response
                .and_then(|response| replica.read_response::<RT>(response, outstanding.pop()))
                .map_err(|error| Self::rpc_error(timed_out.clone(), replica.failed(error)));
            let goes_on = matches!(result, Ok(Ok(_)));
            Some((result, goes_on.then_some((responses, outstanding, replica, timed_out))))
        });
        Ok(results.boxed())
    }

    fn replica(&self, vote: &Vote) -> Replica {
        Replica { contacts: Arc::clone(&self.shared.contacts), term: vote.leader_id().term, id: self.target }
    }

    /// Sends files if the member takes them, and rows otherwise. `limit` is for a standstill.
    async fn send_snapshot(
        &self,
        source: snapshot::Source,
        header: snapshot::Header,
        transfer: &Transfer,
        limit: Duration,
    ) -> Result<peer::InstallSnapshotResponse, PeerError> {
        let Shared { environment, snapshot: options, contacts, .. } = &self.shared;
        // The links of a checkpoint keep the files that compactions replace.
        let agreement = if contacts.space.is_low() {
            None
        } else {
            send_files::offer(environment, &*self.peer, &source, &header, STANDSTILL_MAX).await?
        };
        let (chunks, checking) = match agreement {
            Some(agreement) => {
                drop(source);
                transfer.agree();
                agreement.send(environment.clone(), header, options, Arc::clone(&contacts.space)).await?
            }
            None => (snapshot::send(environment.clone(), source, header, options), Duration::ZERO),
        };
        let sending = Sending::begin();
        let installing = self.peer.install_snapshot(transfer.watch(sending.watch(chunks)));
        sending.within(limit + checking, installing).await.unwrap_or(Err(PeerError::TimedOut))
    }

    async fn heartbeat(
        &mut self,
        request: AppendEntriesRequest<Types<RT>>,
    ) -> Result<AppendResult<Types<RT>>, RPCError<Types<RT>>> {
        let replica = self.replica(&request.vote);
        let replication = &self.shared.contacts.replication;
        let traffic = self.shared.contacts.traffic.with(self.target);
        if replication.is_abstaining() {
            return Err(self.failed(RPCTypes::AppendEntries, abstaining(), Duration::ZERO));
        }
        let committed = request.leader_commit.map_or(0, |log_id| log_id.index);
        let mut message = messages::append_request::<RT>(request, self.shared.contacts.own_client_address());
        message.majority_disk_latency_ms = self.shared.contacts.disks.known.lock().announced_ms;
        message.received = Some(traffic.received());
        // Until the member has answered once, its distance is not known.
        let has_answered = replication
            .follower(replica.term, self.target)
            .is_some_and(|follower| follower.silence().is_some());
        message.patience_ms = has_answered.then(|| millis(replication.patience(self.target)));
        message.commit_wait_ms = replication.stall.lock().own.map(millis);
        message.has_lost_entries = replication.is_reverted(self.target);
        let range = messages::previous_and_last(&message);
        // A heartbeat follows the last entry that the member has acknowledged.
        let sent = Sent { range, acknowledged: range.0.map(|log_id| log_id.index) };

        let asked = self.shared.contacts.ask();
        let sent_at = Instant::now();
        let call = async { self.control.heartbeat(message).await.map_err(|error| replica.failed(error)) };
        let answer = self.within(RPCTypes::AppendEntries, call).await?;
        replica
            .check_has_acknowledged(&answer, sent)
            .map_err(|error| self.failed(RPCTypes::AppendEntries, error, Duration::ZERO))?;
        traffic.learn(answer.received.unwrap_or_default(), self.shared.control_timeout);
        if let Some(mut follower) = replication.follower(replica.term, self.target) {
            follower.answered_heartbeat(sent_at.elapsed(), &answer);
        }
        self.shared.contacts.learn_clock(self.target, asked, answer.wall_clock_ms);
        self.shared.contacts.learn(self.target, &answer.client_address);
        self.shared.contacts.learn_store(self.target, &answer.store_id);
        self.shared.contacts.learn_feature_level(self.target, answer.feature_level);
        self.shared.contacts.space.learn(self.target, answer.disk);
        self.shared.contacts.disks.learn(self.target, &answer);
        self.shared.contacts.lacks_indexes.lock().insert(self.target, answer.lacks_indexes);
        if let Some(applied) = answer.applied_index {
            self.shared.contacts.learn_unapplied(self.target, committed.saturating_sub(applied));
        }
        messages::append_result::<RT>(answer, Some(range)).map_err(Self::malformed)
    }
}

impl<RT: AsyncRuntime> NetStreamAppend<Types<RT>> for Connection<RT> {
    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        _: RPCOption,
    ) -> BoxFuture<
        's,
        Result<BoxStream<'s, Result<AppendResult<Types<RT>>, RPCError<Types<RT>>>>, RPCError<Types<RT>>>,
    >
    where
        S: futures::Stream<Item = AppendEntriesRequest<Types<RT>>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            match self.lane {
                Lane::Control => {
                    // openraft sends one heartbeat per stream: a unary call is cheaper than a stream each.
                    let Some(request) = input.next().await else {
                        return Ok(futures::stream::empty().boxed());
                    };
                    let result = self.heartbeat(request).await;
                    Ok(futures::stream::iter([result]).boxed())
                }
                Lane::Append | Lane::Snapshot | Lane::Forward | Lane::Consume | Lane::Status => {
                    self.stream(input).await
                }
            }
        })
    }
}

impl<RT: AsyncRuntime> NetVote<Types<RT>> for Connection<RT> {
    async fn vote(
        &mut self,
        request: VoteRequest<Types<RT>>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types<RT>>, RPCError<Types<RT>>> {
        let (call, asked) = (self.control.vote(messages::vote_request(request)), self.shared.contacts.ask());
        let answer = self.within(RPCTypes::Vote, call).await?;
        self.shared.contacts.learn_clock(self.target, asked, answer.wall_clock_ms);
        messages::vote_result(answer).map_err(Self::malformed)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types<RT>>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types<RT>>, RPCError<Types<RT>>> {
        // This member has voted just as its campaign began, and would depose the winner.
        let stance = *self.shared.contacts.suspicion.stance.lock();
        let has_voted = matches!(stance, Stance::Campaigning(term) if term < request.vote.leader_id().term);
        if has_voted || self.shared.contacts.replication.is_abstaining() {
            return Ok(VoteResponse::new(Vote::new(0, self.target), None, false));
        }
        let (call, asked) =
            (self.control.pre_vote(messages::vote_request(request)), self.shared.contacts.ask());
        let answer = self.within(RPCTypes::Vote, call).await?;
        self.shared.contacts.learn_clock(self.target, asked, answer.wall_clock_ms);
        messages::vote_result(answer).map_err(Self::malformed)
    }
}

impl<RT: AsyncRuntime> NetTransferLeader<Types<RT>> for Connection<RT> {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types<RT>>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types<RT>>, RPCError<Types<RT>>> {
        let call = self.control.transfer_leader(messages::transfer_request(&request));
        let answer = self.within(RPCTypes::TransferLeader, call).await?;
        messages::transfer_result(answer).map_err(Self::malformed)
    }
}

impl<RT: AsyncRuntime> NetSnapshot<Types<RT>> for Connection<RT> {
    type SnapshotData = SnapshotData;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<RT>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types<RT>>, StreamingError<Types<RT>>> {
        let SnapshotData::Source(source) = snapshot.snapshot else {
            return Err(NetworkError::from_string("a received snapshot cannot be sent").into());
        };
        let last = snapshot.meta.last_log_id.map_or(0, |log_id| log_id.index);
        let replica = self.replica(&vote);
        replica
            .check_is_replicated()
            .map_err(|error| self.failed(RPCTypes::InstallSnapshot, error, Duration::ZERO))?;
        let transfer = self.shared.catch_ups.begin(self.target, last);
        let header = snapshot::Header {
            cluster_id: self.shared.cluster_id,
            group_id: self.shared.group_id,
            vote,
            meta_log_id: snapshot.meta.last_log_id,
            membership: snapshot.meta.last_membership,
        };
        let limit = option.hard_ttl();
        let answer = tokio::select! {
            answer = self.send_snapshot(source, header, &transfer, limit) => answer,
            closed = cancel => return Err(closed.into()),
        };
        let answer = answer.map_err(|error| {
            // The leader already warns of a member that is down.
            let is_down = matches!(error, PeerError::Unreachable(_));
            if !is_down && self.shared.contacts.replication.may_warn(self.target, "snapshot") {
                tracing::warn!(target_node = self.target, %error, "a member did not accept a snapshot");
            }
            self.failed(RPCTypes::InstallSnapshot, replica.failed(error), limit)
        })?;
        transfer.complete();
        replica.acknowledge(Some(last));
        self.shared.activity.sent_snapshot();
        let vote = answer.vote.as_ref().map(crate::convert::vote_from_record);
        vote.map(SnapshotResponse::new)
            .ok_or_else(|| NetworkError::from_string("a response without a vote").into())
    }
}

impl<RT: AsyncRuntime> NetBackoff<Types<RT>> for Connection<RT> {
    fn backoff(&self) -> Option<Backoff> {
        // A restarted member must be back in the quorum within a heartbeat or two.
        Some(Backoff::new(std::iter::repeat(Duration::from_millis(200))))
    }
}

/// Notices a stream that goes on although its entries were purged meanwhile. openraft sends nothing but the same heartbeat then,
/// for ever, and does not look at what it is to send instead: the stream has to fail.
#[derive(Default)]
struct Standstill {
    /// What came before the purged entries that were to be sent last.
    before: Option<Option<u64>>,
}

impl Standstill {
    /// Records a request without entries after the index `previous`. A single one may only probe how far the other
    /// log reaches.
    fn is_reached(&mut self, previous: Option<u64>, purged: Option<u64>) -> bool {
        let before = (previous < purged).then_some(previous);
        std::mem::replace(&mut self.before, before) == before && before.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A leader that cut its log while a node was catching up once kept asking for the purged entries, and sent that
    /// node nothing else for as long as it led.
    #[test]
    fn a_stream_stands_still_when_it_asks_twice_for_what_was_purged() {
        let mut standstill = Standstill::default();
        for previous in [Some(9), Some(9), Some(10)] {
            assert!(!standstill.is_reached(previous, Some(9)), "the log has what comes next");
        }
        assert!(!standstill.is_reached(None, None), "nothing was purged");
        assert!(!standstill.is_reached(None, Some(9)), "it asks how far the other log goes");
        assert!(!standstill.is_reached(Some(4), Some(9)));
        assert!(standstill.is_reached(Some(4), Some(9)));
    }
}
