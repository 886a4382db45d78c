//! Answers the peer protocol: consensus calls go to openraft, the rest to the node.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use futures::StreamExt;
use openraft::{
    AsyncRuntime,
    async_runtime::watch::WatchReceiver,
    raft::{AppendEntriesRequest, VoteRequest},
};
use parking_lot::Mutex;
use tidemark_proto::peer;
use tokio_util::sync::CancellationToken;

use super::{
    messages,
    replication::Replication,
    suspicion::{Stance, Suspicion},
    traffic::Traffic,
};
use crate::{
    Timing,
    barrier::FollowerReads,
    clocks::{Estimate, Readings},
    convert,
    counters::RaftCounters,
    disk_health::DiskHealth,
    drain::Drain,
    environment::{Clock, Environment},
    machine::{Digests, Machine},
    peer::{Peer, PeerError, Stream},
    snapshot::{self, SnapshotData},
    space::Space,
    stores::{StoreId, Stores},
    types::{NodeId, Types, Vote},
};

/// What the node answers itself.
#[async_trait]
pub trait PeerHandler: Send + Sync + 'static {
    /// Requests that other members forwarded.
    async fn forward(
        &self,
        requests: Stream<peer::ForwardRequest>,
    ) -> Result<Stream<Result<peer::ForwardResponse, PeerError>>, PeerError>;

    /// What to tell about this node.
    async fn describe(&self) -> Result<peer::DescribeResponse, PeerError>;

    /// An operator's request that is about this node.
    async fn administer(
        &self,
        _request: peer::AdministerRequest,
    ) -> Result<peer::AdministerResponse, PeerError> {
        Err(PeerError::Unavailable("the node does not accept administrative requests".to_owned()))
    }

    /// How the node is secured, and whom it has refused.
    async fn describe_access(&self) -> Result<peer::DescribeAccessResponse, PeerError> {
        Err(PeerError::Unavailable("the node does not describe its access".to_owned()))
    }

    /// Who is subscribed at this node.
    async fn list_subscriptions(
        &self,
        request: peer::ListSubscriptionsRequest,
    ) -> Result<peer::ListSubscriptionsResponse, PeerError>;

    /// A consumer of a group that another member forwards, because this one leads.
    async fn consume(
        &self,
        requests: Stream<peer::ConsumeRequest>,
    ) -> Result<Stream<Result<peer::ConsumeResponse, PeerError>>, PeerError>;

    /// What this node, if it leads, knows of consumer groups.
    async fn describe_groups(
        &self,
        request: peer::DescribeGroupsRequest,
    ) -> Result<peer::DescribeGroupsResponse, PeerError>;

    /// A change of the members that another member forwards, because this one leads.
    async fn change_members(
        &self,
        request: peer::ChangeMembersRequest,
    ) -> Result<peer::ChangeMembersResponse, PeerError>;
}

/// The beginning of a call, by the monotonic clock of the member that makes it.
#[derive(Clone, Copy, Debug)]
pub struct CallStart(Duration);

/// What a member knows about the others from their messages.
pub struct Contacts {
    own_client_address: String,
    own_feature_level: u32,
    clock: Arc<dyn Clock>,
    client_addresses: Mutex<BTreeMap<NodeId, String>>,
    stores: Mutex<BTreeMap<NodeId, StoreId>>,
    readings: Mutex<Readings>,
    feature_levels: Mutex<BTreeMap<NodeId, u32>>,
    unapplied: Mutex<BTreeMap<NodeId, u64>>,
    /// As each member said in its latest answer to a heartbeat.
    pub(crate) lacks_indexes: Mutex<BTreeMap<NodeId, bool>>,
    pub(crate) space: Arc<Space>,
    pub(crate) disks: DiskHealth,
    pub(crate) suspicion: Suspicion,
    pub(crate) traffic: Traffic,
    pub(crate) replication: Replication,
    /// A leader has said that this member lost acknowledged entries.
    pub(crate) is_reverted: CancellationToken,
    pub(crate) drain: Arc<Drain>,
    /// Monotonic milliseconds of the last message of a leader, plus one; 0: none yet.
    leader_contact: AtomicU64,
    /// Changes when another member asks for a read index.
    pub(super) follower_reads: tokio::sync::watch::Sender<()>,
}

impl Contacts {
    pub(crate) fn new(
        own_client_address: String,
        own_feature_level: u32,
        clock: Arc<dyn Clock>,
        drain: Arc<Drain>,
        traffic: Traffic,
        timing: Timing,
    ) -> Self {
        Self {
            own_client_address,
            own_feature_level,
            clock,
            client_addresses: Mutex::default(),
            stores: Mutex::default(),
            readings: Mutex::default(),
            feature_levels: Mutex::default(),
            unapplied: Mutex::default(),
            lacks_indexes: Mutex::default(),
            space: Arc::default(),
            disks: DiskHealth::default(),
            suspicion: Suspicion::default(),
            traffic,
            replication: Replication::new(timing),
            is_reverted: CancellationToken::new(),
            drain,
            follower_reads: Default::default(),
            leader_contact: AtomicU64::new(0),
        }
    }

    /// Where the listener for members counts the bytes that arrive.
    pub fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    pub(crate) fn own_client_address(&self) -> String {
        self.own_client_address.clone()
    }

    pub(crate) fn learn(&self, node: NodeId, address: &str) {
        if address.is_empty() {
            return;
        }
        let mut addresses = self.client_addresses.lock();
        if addresses.get(&node).is_none_or(|known| known != address) {
            addresses.insert(node, address.to_owned());
        }
    }

    pub(crate) fn learn_store(&self, node: NodeId, store_id: &[u8]) {
        if let Ok(store_id) = store_id.try_into() {
            self.stores.lock().insert(node, store_id);
        }
    }

    /// When a call begins whose answer will say what the other member's clock shows.
    pub fn ask(&self) -> CallStart {
        CallStart(self.clock.monotonic())
    }

    /// Takes over what the wall clock of `node` showed, according to the answer that has just come.
    pub fn learn_clock(&self, node: NodeId, asked: CallStart, wall_clock_ms: u64) {
        self.readings.lock().note(node, asked.0, self.clock.monotonic(), wall_clock_ms);
    }

    /// What the wall clocks of the other members show now, as far as they were heard, and that of `own_id`, this one.
    pub(crate) fn wall_clocks(&self, own_id: NodeId) -> BTreeMap<NodeId, Estimate> {
        let mut clocks = self.readings.lock().at(self.clock.monotonic());
        clocks.insert(own_id, Estimate::exact(self.clock.wall_ms()));
        clocks
    }

    pub(crate) fn learn_feature_level(&self, node: NodeId, level: u32) {
        self.feature_levels.lock().insert(node, level);
    }

    /// The newest feature level of commands that `node` can apply, as it said in its latest answer to this member; nothing
    /// before the first one.
    pub fn feature_level(&self, node: NodeId) -> Option<u32> {
        self.feature_levels.lock().get(&node).copied()
    }

    pub(crate) fn learn_unapplied(&self, node: NodeId, entries: u64) {
        self.unapplied.lock().insert(node, entries);
    }

    /// Committed entries that `node` had yet to apply when it answered this member last; 0 if it never said so.
    pub(crate) fn unapplied(&self, node: NodeId) -> u64 {
        self.unapplied.lock().get(&node).copied().unwrap_or(0)
    }

    /// The newest feature level of commands that this member applies.
    pub fn own_feature_level(&self) -> u32 {
        self.own_feature_level
    }

    /// The store that `node` has shown last.
    pub(crate) fn store(&self, node: NodeId) -> Option<StoreId> {
        self.stores.lock().get(&node).copied()
    }

    /// Where clients reach `node`, if it ever said so.
    pub fn client_address(&self, node: NodeId) -> Option<String> {
        self.client_addresses.lock().get(&node).cloned()
    }

    fn heard_leader(&self) {
        let now = u64::try_from(self.clock.monotonic().as_millis()).unwrap_or(u64::MAX - 1);
        self.leader_contact.store(now + 1, Ordering::Relaxed);
    }

    /// Whether the leader with `vote` has been silent for longer than it has announced.
    pub(crate) fn is_overdue(&self, vote: Vote) -> bool {
        let waits_for_this_member = self.suspicion.unanswered_heartbeats.load(Ordering::Relaxed) > 0;
        let silence_and_patience = self.since_leader_contact().zip(self.suspicion.patience_with(vote));
        !waits_for_this_member && silence_and_patience.is_some_and(|(silence, patience)| silence >= patience)
    }

    /// Time since a leader was last heard; `None` if never.
    pub fn since_leader_contact(&self) -> Option<Duration> {
        let heard = self.leader_contact.load(Ordering::Relaxed).checked_sub(1)?;
        Some(self.clock.monotonic().saturating_sub(Duration::from_millis(heard)))
    }
}

/// One member's side of the peer protocol.
pub(crate) struct Service<RT: AsyncRuntime> {
    pub(crate) raft: openraft::Raft<Types<RT>, Machine<RT>>,
    pub(crate) environment: Environment,
    pub(crate) contacts: Arc<Contacts>,
    pub(crate) stores: Stores,
    pub(crate) activity: Arc<RaftCounters>,
    pub(crate) digests: Arc<Digests>,
    pub(crate) read_index: Arc<dyn FollowerReads>,
    pub(crate) receiver: Arc<snapshot::Receiver>,
    pub(crate) peer_handler: Arc<OnceLock<Arc<dyn PeerHandler>>>,
}

/// Raises a suspicion when it ends, in whichever way.
struct AppendStream(Arc<Contacts>);

impl Drop for AppendStream {
    fn drop(&mut self) {
        self.0.suspicion.raised.notify_one();
    }
}

/// A heartbeat that this member is answering. The leader's silence begins only afterwards.
struct Answering<'c>(&'c Contacts);

impl<'c> Answering<'c> {
    fn begin(contacts: &'c Contacts) -> Self {
        contacts.suspicion.unanswered_heartbeats.fetch_add(1, Ordering::Relaxed);
        Self(contacts)
    }
}

impl Drop for Answering<'_> {
    fn drop(&mut self) {
        self.0.suspicion.unanswered_heartbeats.fetch_sub(1, Ordering::Relaxed);
    }
}

fn malformed(error: messages::Malformed) -> PeerError {
    PeerError::Failed(error.to_string())
}

/// A fatal error of openraft: this member no longer takes part.
fn stopped(error: &dyn std::error::Error) -> PeerError {
    PeerError::Unavailable(format!("the member has stopped: {error}"))
}

impl<RT: AsyncRuntime> Service<RT> {
    fn read_request(
        contacts: &Contacts,
        message: peer::AppendEntriesRequest,
    ) -> Result<AppendEntriesRequest<Types<RT>>, PeerError> {
        contacts.heard_leader();
        if let Some(latency) = message.majority_disk_latency_ms {
            contacts.disks.known.lock().majority_ms = Some((tokio::time::Instant::now(), latency));
        }
        if let Some(vote) = &message.vote {
            contacts.learn(vote.node_id, &message.client_address);
        }
        messages::append_request_from::<RT>(message).map_err(malformed)
    }

    /// Takes over what the leader with `vote` has said in a heartbeat that this member has accepted.
    fn follow(&self, vote: Vote, patience_ms: Option<u64>, commit_wait_ms: Option<u64>) {
        let Contacts { suspicion, replication, .. } = &*self.contacts;
        if let Some(patience_ms) = patience_ms {
            let patience = Duration::from_millis(patience_ms.max(replication.timing.election_min_ms));
            *suspicion.announced.lock() = Some((vote, patience));
        }
        if let Some(wait_ms) = commit_wait_ms {
            replication.note_commit_wait(Duration::from_millis(wait_ms));
        }
    }

    fn read_vote_request(&self, message: peer::VoteRequest) -> Result<VoteRequest<Types<RT>>, PeerError> {
        let own = self.raft.server_metrics().borrow_watched().vote;
        messages::vote_request_from::<RT>(message, own).map_err(malformed)
    }

    fn peer_handler(&self) -> Result<&Arc<dyn PeerHandler>, PeerError> {
        self.refuse_if_stopping()?;
        self.peer_handler_even_if_stopping()
    }

    fn peer_handler_even_if_stopping(&self) -> Result<&Arc<dyn PeerHandler>, PeerError> {
        self.peer_handler.get().ok_or_else(|| PeerError::Unavailable("the member is starting".to_owned()))
    }

    fn refuse_if_stopping(&self) -> Result<(), PeerError> {
        if self.contacts.drain.is_stopping() {
            return Err(PeerError::Unavailable("the member is stopping".to_owned()));
        }
        Ok(())
    }
}

#[async_trait]
impl<RT: AsyncRuntime> Peer for Service<RT> {
    async fn append(
        &self,
        requests: Stream<peer::AppendEntriesRequest>,
    ) -> Result<Stream<Result<peer::AppendEntriesResponse, PeerError>>, PeerError> {
        // A malformed request ends the stream: what follows it cannot be trusted either.
        let requests = requests.scan(AppendStream(Arc::clone(&self.contacts)), |stream, message| {
            let request = Self::read_request(&stream.0, message);
            std::future::ready(
                request.inspect_err(|error| tracing::warn!(%error, "closed an append stream")).ok(),
            )
        });
        let contacts = Arc::clone(&self.contacts);
        let answers = self.raft.stream_append(requests).map(move |answer| match answer {
            Ok(result) => Ok(messages::append_answer::<RT>(result, contacts.own_client_address())),
            Err(fatal) => Err(stopped(&fatal)),
        });
        Ok(answers.boxed())
    }

    async fn heartbeat(
        &self,
        request: peer::AppendEntriesRequest,
    ) -> Result<peer::AppendEntriesResponse, PeerError> {
        if request.has_lost_entries {
            self.contacts.is_reverted.cancel();
        }
        if self.contacts.is_reverted.is_cancelled() {
            return Err(super::replica::lost_entries());
        }
        let peer::AppendEntriesRequest { received, patience_ms, commit_wait_ms, .. } = request;
        let request = Self::read_request(&self.contacts, request)?;
        let vote = request.vote;
        let traffic = self.contacts.traffic.with(vote.leader_id().voted_for);
        // The rounds of the read barrier carry no counts.
        if let Some(received) = received {
            traffic.learn(received, Duration::from_millis(self.raft.config().election_timeout_max));
        }
        let answering = Answering::begin(&self.contacts);
        let result = self.raft.append_entries(request).await.map_err(|error| stopped(&error))?;
        self.contacts.heard_leader();
        drop(answering);
        if result.is_ok() {
            self.follow(vote, patience_ms, commit_wait_ms);
        }
        let answer = messages::append_answer::<RT>(result, self.contacts.own_client_address());
        let applied = self.raft.metrics().borrow_watched().last_applied;
        let disks = self.contacts.disks.known.lock();
        Ok(peer::AppendEntriesResponse {
            store_id: self.stores.own().to_vec().into(),
            wall_clock_ms: self.environment.clock.wall_ms(),
            feature_level: self.contacts.own_feature_level(),
            applied_index: Some(applied.map_or(0, |log_id| log_id.index)),
            disk: self.contacts.space.own(),
            disk_latency_ms: Some(disks.own_latency_ms),
            has_unhealthy_disk: disks.problem.is_some() || self.contacts.drain.avoids_leading(),
            lacks_indexes: self.contacts.drain.lacks_indexes(),
            received: Some(traffic.received()),
            is_disk_busy: disks.is_busy(),
            ..answer
        })
    }

    async fn vote(&self, request: peer::VoteRequest) -> Result<peer::VoteResponse, PeerError> {
        let request = self.read_vote_request(request)?;
        let answer = self.raft.vote(request).await.map_err(|error| stopped(&error))?;
        Ok(messages::vote_answer::<RT>(answer, self.environment.clock.wall_ms()))
    }

    async fn pre_vote(&self, request: peer::VoteRequest) -> Result<peer::VoteResponse, PeerError> {
        let request = self.read_vote_request(request)?;
        let (candidate, last_log_id) = (request.vote.leader_id().voted_for, request.last_log_id);
        let mut answer = self.raft.pre_vote(request).await.map_err(|error| stopped(&error))?;
        let lease = Duration::from_millis(self.raft.config().election_timeout_max);
        // Over a distant link, a leader may be silent for longer than its lease.
        let patience = self.contacts.suspicion.patience_with(answer.vote).unwrap_or_default();
        let silence = self.contacts.since_leader_contact().filter(|silence| *silence < lease.max(patience));
        if let Some(silence) = silence {
            // This member may have had no append stream that could break.
            self.contacts.suspicion.raised.notify_one();
            let has_been_heard_again = self.contacts.suspicion.rests_on_silence.load(Ordering::Relaxed)
                && !self.contacts.is_overdue(answer.vote);
            answer.vote_granted &= match *self.contacts.suspicion.stance.lock() {
                _ if has_been_heard_again => false,
                Stance::Neutral => silence < lease,
                Stance::Campaigning(_) => {
                    last_log_id > answer.last_log_id || candidate < *self.raft.node_id()
                }
                Stance::Reassured(vote) => vote != answer.vote && silence < lease,
            };
        }
        Ok(messages::vote_answer::<RT>(answer, self.environment.clock.wall_ms()))
    }

    async fn transfer_leader(
        &self,
        request: peer::TransferLeaderRequest,
    ) -> Result<peer::TransferLeaderResponse, PeerError> {
        let request = messages::transfer_request_from::<RT>(request).map_err(malformed)?;
        if request.to_node_id() == self.raft.node_id() {
            self.refuse_if_stopping()?;
            let problem = self.contacts.disks.known.lock().problem;
            if let Some(problem) = problem {
                return Err(PeerError::Unavailable(format!("the member cannot lead: {problem}")));
            }
        }
        let answer = self.raft.handle_transfer_leader(request).await.map_err(|error| stopped(&error))?;
        Ok(messages::transfer_answer::<RT>(answer))
    }

    async fn offer_files(
        &self,
        request: peer::OfferFilesRequest,
    ) -> Result<peer::OfferFilesResponse, PeerError> {
        self.receiver.answer_offer(&self.environment, request).await
    }

    async fn install_snapshot(
        &self,
        chunks: Stream<peer::SnapshotChunk>,
    ) -> Result<peer::InstallSnapshotResponse, PeerError> {
        let received = self.receiver.receive(&self.environment, chunks).await;
        let received = received.inspect_err(|error| tracing::warn!(%error, "a snapshot was not received"))?;
        let received = match received {
            snapshot::Reception::Complete(received) => received,
            snapshot::Reception::AlreadyApplied { vote } => {
                return Ok(peer::InstallSnapshotResponse { vote: Some(convert::vote_to_record(&vote)) });
            }
        };
        let vote = received.vote;
        let snapshot = openraft::storage::Snapshot {
            meta: received.meta.clone(),
            snapshot: SnapshotData::Received(received),
        };
        let answer =
            self.raft.install_full_snapshot(vote, snapshot).await.map_err(|error| stopped(&error))?;
        self.activity.received_snapshot();
        Ok(peer::InstallSnapshotResponse { vote: Some(convert::vote_to_record(&answer.vote)) })
    }

    async fn read_index(
        &self,
        request: peer::ReadIndexRequest,
    ) -> Result<peer::ReadIndexResponse, PeerError> {
        self.contacts.follower_reads.send_replace(());
        let vote = request.vote.as_ref().map(convert::vote_from_record);
        let log_id = self
            .read_index
            .for_follower(request.node_id, vote)
            .await
            .map_err(|error| PeerError::Unavailable(error.to_string()))?;
        Ok(peer::ReadIndexResponse { log_id: Some(convert::log_id_to_record(&log_id)) })
    }

    async fn forward(
        &self,
        requests: Stream<peer::ForwardRequest>,
    ) -> Result<Stream<Result<peer::ForwardResponse, PeerError>>, PeerError> {
        // A member that stops is elected if no other can win, as when all of them stop. The others then make their last writes here.
        self.peer_handler_even_if_stopping()?.forward(requests).await
    }

    async fn administer(
        &self,
        request: peer::AdministerRequest,
    ) -> Result<peer::AdministerResponse, PeerError> {
        self.peer_handler()?.administer(request).await
    }

    async fn describe(&self, _: peer::DescribeRequest) -> Result<peer::DescribeResponse, PeerError> {
        self.peer_handler()?.describe().await
    }

    async fn describe_access(&self) -> Result<peer::DescribeAccessResponse, PeerError> {
        self.peer_handler()?.describe_access().await
    }

    async fn list_subscriptions(
        &self,
        request: peer::ListSubscriptionsRequest,
    ) -> Result<peer::ListSubscriptionsResponse, PeerError> {
        self.peer_handler()?.list_subscriptions(request).await
    }

    async fn consume(
        &self,
        requests: Stream<peer::ConsumeRequest>,
    ) -> Result<Stream<Result<peer::ConsumeResponse, PeerError>>, PeerError> {
        self.peer_handler()?.consume(requests).await
    }

    async fn describe_groups(
        &self,
        request: peer::DescribeGroupsRequest,
    ) -> Result<peer::DescribeGroupsResponse, PeerError> {
        self.peer_handler()?.describe_groups(request).await
    }

    async fn get_digest(
        &self,
        request: peer::GetDigestRequest,
    ) -> Result<peer::GetDigestResponse, PeerError> {
        let timeout = Duration::from_millis(request.timeout_ms.into());
        self.digests.wait(request.digest_id, request.index, timeout).await
    }

    async fn change_members(
        &self,
        request: peer::ChangeMembersRequest,
    ) -> Result<peer::ChangeMembersResponse, PeerError> {
        self.peer_handler()?.change_members(request).await
    }
}
