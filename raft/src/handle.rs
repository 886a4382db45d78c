//! The handle of a Raft group: the only way to propose commands, read the state and get the status.

use std::{
    cmp::Reverse,
    collections::BTreeSet,
    future::Future,
    pin::{Pin, pin},
    sync::{Arc, OnceLock},
    task::{Context, Poll},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use tidemark_state_machine::{Outcome, command::ProposedBatch};
use tidemark_storage::{BoundaryHash, Snapshot, contract::Db};
use tokio::{sync::watch, time::Instant};

use crate::{
    backup::Encoder,
    barrier::ReadIndex,
    clocks::Clocks,
    counters::RaftCounters,
    drain::Drain,
    error::{BarrierError, ChangeError, ProposeError},
    identity::Identity,
    log::LogHandle,
    machine::{Digests, Replica},
    members::MemberChange,
    network::service::{Contacts, PeerHandler},
    peer::{Lane, Peer, PeerAddress, Transport},
    progress::Progress,
    snapshot::{self, RateLimit},
    space::Space,
    stores::{StoreId, Stores},
    types::{LogId, NodeId},
    wake_ups::{ChangedBoundaries, Listener},
};

/// Who leads, as this member sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leadership {
    /// This member leads and has applied everything that earlier leaders committed: it may stamp.
    Ready {
        /// The term of the leadership; proposals name it.
        term: u64,
    },
    /// This member leads but has not yet applied the blank entry of its own term.
    Preparing,
    /// Another member leads.
    Following {
        /// That member.
        leader: NodeId,
    },
    /// No leader is known.
    Unknown,
}

/// A member's part in the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It leads.
    Leader,
    /// It votes and follows.
    Follower,
    /// It campaigns.
    Candidate,
    /// It follows without a vote.
    Learner,
    /// It has stopped.
    Stopped,
}

impl Role {
    /// In lower case, for people and wire.
    pub fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Learner => "learner",
            Self::Stopped => "stopped",
        }
    }
}

/// One member of the group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// Its id.
    pub node_id: NodeId,
    /// `host:port` of its peer listener.
    pub peer_address: String,
    /// Whether it votes.
    pub voter: bool,
    /// Whether it is a learner that votes as soon as it has caught up.
    pub becomes_voter: bool,
    /// Random identity of its data directory, if it is known.
    pub store_id: Option<StoreId>,
    /// Index of the last entry that it is known to have, 0 if there is none; only a leader knows.
    pub matched_index: Option<u64>,
    /// Committed entries that it had yet to apply when it was heard last, as far as a leader knows.
    pub unapplied_entries: u64,
}

impl MemberStatus {
    fn address(&self) -> PeerAddress {
        PeerAddress { node_id: self.node_id, address: self.peer_address.clone() }
    }
}

/// What this member knows about consensus.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// This member's part.
    pub role: Role,
    /// The current term.
    pub term: u64,
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// Index of the last entry in the log.
    pub last_log_index: u64,
    /// Index of the last entry known to be committed.
    pub committed_index: u64,
    /// All members, ascending by id.
    pub members: Vec<MemberStatus>,
}

impl Status {
    /// The voter beside `own_id` that can lead soonest, among those that `may`: it has the least to apply, and the longest log.
    pub fn successor(&self, own_id: NodeId, may: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let others = self.members.iter().filter(|member| member.voter && member.node_id != own_id);
        let soonest = others
            .filter(|member| may(member.node_id))
            .min_by_key(|member| (member.unapplied_entries, Reverse(member.matched_index)));
        soonest.map(|member| member.node_id)
    }
}

/// An object-safe interface to openraft, so that nothing outside this crate is generic over the runtime.
#[async_trait]
pub(crate) trait Consensus: Send + Sync + 'static {
    async fn propose(&self, command: Bytes, term: u64) -> Result<Proposal, ProposeError>;
    async fn transfer_leader(&self, to: NodeId);
    async fn hand_over(&self, to: NodeId, deadline: Instant) -> Result<(), ChangeError>;
    async fn change_members(&self, change: &MemberChange, deadline: Instant) -> Result<(), ChangeError>;
    async fn trigger_snapshot(&self);
    /// Asks for a purge up to an applied entry. Consensus may delay it.
    async fn purge_log(&self, log: &LogHandle, upto: u64);
    async fn wait_for_recovery(&self);
    async fn shutdown(&self);
    fn status(&self) -> Status;
    /// Whether `members` could commit an entry. During a change of the voters, that takes a majority of the old and of the new.
    fn is_quorum(&self, members: &BTreeSet<NodeId>) -> bool;
}

type ProposalResult = Result<(LogId, Outcome), ProposeError>;

/// A proposal that has been handed to consensus. Dropping it does not take it back.
pub struct Proposal {
    pub(crate) answer: futures::future::BoxFuture<'static, ProposalResult>,
}

impl Future for Proposal {
    type Output = ProposalResult;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.answer.poll_unpin(context)
    }
}

pub(crate) struct Inner {
    pub(crate) identity: Identity,
    pub(crate) group_id: u32,
    pub(crate) consensus: Arc<dyn Consensus>,
    pub(crate) replica: Arc<Replica>,
    pub(crate) contacts: Arc<Contacts>,
    pub(crate) stores: Stores,
    pub(crate) activity: Arc<RaftCounters>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) vote: watch::Receiver<bool>,
    pub(crate) fault: watch::Receiver<Option<String>>,
    /// Read indexes from the current leader.
    pub(crate) barrier: ReadIndex,
    pub(crate) election_timeout: Duration,
    pub(crate) peer_handler: Arc<OnceLock<Arc<dyn PeerHandler>>>,
    pub(crate) peer: Arc<dyn Peer>,
    pub(crate) receiver: Arc<snapshot::Receiver>,
    /// How copies of the state are sent.
    pub(crate) snapshot: snapshot::Options,
}

/// A cheap, cloneable handle to one Raft group on this node.
#[derive(Clone)]
pub struct Handle {
    pub(crate) inner: Arc<Inner>,
}

/// A failed read index is asked for again after this long.
const BARRIER_RETRY: Duration = Duration::from_millis(25);

/// A leader that has heard no quorum for this long takes itself to be cut off: the others may have elected another.
const QUORUM_SILENCE_MAX: Duration = Duration::from_millis(1_500);

/// How often a read that waits looks whether that is so.
const QUORUM_LOOK_EVERY: Duration = Duration::from_millis(250);

/// A member has failed after three times its patience, within these bounds. A long election timeout raises the upper one.
const MEMBER_SILENCE_MIN: Duration = Duration::from_secs(1);
const MEMBER_SILENCE_MAX: Duration = Duration::from_secs(3);

impl Handle {
    /// Who this member is.
    pub fn identity(&self) -> Identity {
        self.inner.identity
    }

    /// The group.
    pub fn group_id(&self) -> u32 {
        self.inner.group_id
    }

    /// Hands an encoded command to consensus under the leadership of `term`. Commands enter the log in the order
    /// of these calls; the outcome is awaited separately.
    ///
    /// # Errors
    ///
    /// [`ProposeError`], from here or from the proposal.
    pub async fn propose(&self, command: Bytes, term: u64) -> Result<Proposal, ProposeError> {
        self.inner.consensus.propose(command, term).await
    }

    /// Lets this member apply `batch` without decoding it, as long as the caller keeps it. Call it before proposing the batch.
    pub fn remember(&self, batch: &Arc<ProposedBatch>) {
        self.inner.replica.proposals.add(batch);
    }

    /// When a [remembered](Self::remember) batch was committed, if it was.
    pub fn commit_of(&self, batch: &ProposedBatch) -> Option<crate::Commit> {
        self.inner.replica.proposals.commit(batch)
    }

    /// Who leads; changes are announced.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.clone()
    }

    /// Whether this member has a vote, as far as it has heard; changes are announced.
    pub fn vote(&self) -> watch::Receiver<bool> {
        self.inner.vote.clone()
    }

    /// How far this replica's state is; changes are announced.
    pub fn progress(&self) -> watch::Receiver<Progress> {
        self.inner.replica.progress.subscribe()
    }

    /// Announces changes of leases. Read the details from the database.
    pub fn lease_changes(&self) -> watch::Receiver<u64> {
        self.inner.replica.lease_changes.subscribe()
    }

    /// Announces changes of the catalog. Read the details from the database.
    pub fn catalog_changes(&self) -> watch::Receiver<u64> {
        self.inner.replica.catalog_changes.subscribe()
    }

    /// Collects the boundaries that change from now on, for a background job.
    pub fn changed_boundaries(&self) -> ChangedBoundaries {
        self.inner.replica.wake_ups.changed_boundaries()
    }

    /// Announces that events came due or expired, which leaves rows to be removed.
    pub fn left_rows(&self) -> watch::Receiver<u64> {
        self.inner.replica.left_rows.subscribe()
    }

    /// Announces that conditional events came due, which a leader has to look at.
    pub fn ended_waits(&self) -> watch::Receiver<u64> {
        self.inner.replica.ended_waits.subscribe()
    }

    /// Announces changes of `boundary` as they are applied on this member. Read the details from the database.
    pub fn listen(&self, boundary: BoundaryHash) -> Listener {
        self.inner.replica.wake_ups.listen(boundary)
    }

    /// Wakes this member's listeners of `boundary`. For callers that learned elsewhere that it changed.
    pub fn wake(&self, boundary: BoundaryHash) {
        self.inner.replica.wake_ups.wake(&[boundary]);
    }

    /// The current database. A snapshot or a scrub replaces it, so take it anew for each read.
    pub fn database(&self) -> Arc<dyn Db> {
        self.inner.replica.databases.current()
    }

    /// Begins a backup of what this replica has applied: of everything, or of one boundary. Blocks on disk.
    ///
    /// # Errors
    ///
    /// When the database cannot be read.
    pub fn backup(&self, boundary: Option<&str>) -> Result<Encoder, tidemark_state_machine::Fault> {
        self.backup_of(self.database().snapshot()?, boundary)
    }

    pub(crate) fn backup_of(
        &self,
        view: Arc<dyn Snapshot>,
        boundary: Option<&str>,
    ) -> Result<Encoder, tidemark_state_machine::Fault> {
        let Inner { identity, group_id, replica, snapshot, .. } = &*self.inner;
        let taken_at_ms = replica.environment.clock.wall_ms();
        Encoder::new(view, boundary, identity, *group_id, taken_at_ms, snapshot.block_bytes)
    }

    /// The long operations of this member.
    pub fn operations(&self) -> &crate::Operations {
        &self.inner.replica.databases.operations
    }

    /// While this member refuses a snapshot for lack of disk space, the room that it needs.
    pub fn snapshot_needs_bytes(&self) -> Option<u64> {
        self.inner.receiver.needed_bytes()
    }

    /// How fast a copy of the state may leave this member, beginning now.
    pub fn copy_pace(&self) -> RateLimit {
        RateLimit::new(self.inner.snapshot.bytes_per_second)
    }

    /// Waits until this replica has applied everything that was acknowledged anywhere before the call.
    ///
    /// # Errors
    ///
    /// [`BarrierError`] if that cannot be shown before `deadline`: on a partitioned or removed member it never
    /// can. A leader that is cut off does not wait for the deadline.
    pub async fn read_barrier(&self, deadline: Instant) -> Result<(), BarrierError> {
        tokio::select! {
            biased;
            passed = self.pass_barrier(deadline) => passed,
            () = self.withdrawn() => Err(BarrierError::NoQuorum),
        }
    }

    /// What is wrong with this member's disk, if anything.
    pub fn disk_problem(&self) -> Option<crate::disk_health::DiskProblem> {
        self.inner.contacts.disks.known.lock().problem
    }

    /// Whether a follower has last told this leader of a [disk problem](Self::disk_problem) or a drain. Then it should not take over.
    pub fn has_unhealthy_disk(&self, follower: NodeId) -> bool {
        self.inner.contacts.disks.is_unhealthy(follower)
    }

    /// Whether this member is being taken out of service.
    pub fn drain(&self) -> &Drain {
        &self.inner.contacts.drain
    }

    /// Whether this member sends its clients to others, whose disks are healthy.
    pub fn is_withdrawn(&self) -> bool {
        *self.inner.contacts.disks.is_withdrawn.borrow()
    }

    /// Waits until it [is withdrawn](Self::is_withdrawn).
    pub async fn withdrawn(&self) {
        // The sender is in `self`.
        let _ =
            self.inner.contacts.disks.is_withdrawn.subscribe().wait_for(|is_withdrawn| *is_withdrawn).await;
    }

    async fn pass_barrier(&self, deadline: Instant) -> Result<(), BarrierError> {
        let mut asking = pin!(self.read_index(deadline));
        let log_id = loop {
            let look_at = deadline.min(Instant::now() + QUORUM_LOOK_EVERY);
            match tokio::time::timeout_at(look_at, &mut asking).await {
                Ok(answer) => break answer?,
                Err(_) if look_at == deadline || self.leads_without_quorum() => {
                    return Err(BarrierError::NoQuorum);
                }
                Err(_) => {}
            }
        };
        let mut progress = self.progress();
        let reached = progress.wait_for(|progress| progress.index() >= log_id.index);
        let reached = tokio::time::timeout_at(deadline, reached).await.map(|waited| waited.map(|_| ()));
        match reached {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(BarrierError::Stopped),
            Err(_) => Err(BarrierError::NotApplied {
                wanted: log_id.index,
                applied: self.inner.replica.progress.borrow().index(),
            }),
        }
    }

    async fn read_index(&self, deadline: Instant) -> Result<LogId, BarrierError> {
        loop {
            let asked = *self.inner.leadership.borrow();
            match self.inner.barrier.local().await {
                Err(error) if error.retryable() && Instant::now() + BARRIER_RETRY < deadline => {
                    let mut leadership = self.leadership();
                    tokio::select! {
                        biased;
                        true = leadership.wait_for(|now| *now != asked).map(|changed| changed.is_ok()) => {}
                        () = tokio::time::sleep(BARRIER_RETRY) => {}
                    }
                }
                answer => return answer,
            }
        }
    }

    fn leads_without_quorum(&self) -> bool {
        let leads = matches!(*self.inner.leadership.borrow(), Leadership::Ready { .. });
        leads && self.since_quorum_contact().is_some_and(|silence| silence > QUORUM_SILENCE_MAX)
    }

    /// Whether a leader with a quorum answers within `patience`, be it this member or another one. Unlike
    /// [`read_barrier`](Self::read_barrier) it does not wait for disks.
    pub async fn in_quorum(&self, patience: Duration) -> bool {
        matches!(tokio::time::timeout(patience, self.inner.barrier.local()).await, Ok(Ok(_)))
    }

    /// The time since this member heard a leader, or as leader a quorum; nothing if it has not since its start.
    pub fn since_quorum_contact(&self) -> Option<Duration> {
        let (own_id, members) = (self.identity().node_id, self.status().members);
        let voters: Vec<_> =
            members.iter().filter(|member| member.voter).map(|voter| voter.node_id).collect();
        let since =
            |id: &NodeId| if *id == own_id { Some(Duration::ZERO) } else { self.space().since_heard(*id) };
        let mut answers: Vec<_> = voters.iter().filter_map(since).collect();
        answers.sort_unstable();
        answers.get(voters.len() / 2).copied().into_iter().chain(self.contacts().since_leader_contact()).min()
    }

    /// Whether `member` refuses connections, or has been silent for three times its [patience](Self::patience_with). Only a leader
    /// can tell, for as long as it `has_led`.
    pub async fn has_failed(&self, member: &MemberStatus, has_led: Duration) -> bool {
        let timeout = self.inner.election_timeout;
        let silence = self.space().since_heard(member.node_id);
        let upper_bound = MEMBER_SILENCE_MAX.max(timeout * 3 / 2);
        let silence_max = (3 * self.patience_with(member.node_id)).clamp(MEMBER_SILENCE_MIN, upper_bound);
        let left = silence_max.saturating_sub(silence.unwrap_or(has_led).min(has_led));
        let is_worth_dialling = silence.is_none_or(|silence| silence > has_led.min(timeout / 4));
        if left.is_zero() || !is_worth_dialling {
            return left.is_zero();
        }
        // A member that is cut off does not answer the dial either, which must not delay the next check.
        tokio::time::timeout(left, self.inner.transport.is_refused(&member.address())).await.unwrap_or(false)
    }

    /// What this member knows about consensus.
    pub fn status(&self) -> Status {
        self.inner.consensus.status()
    }

    /// Index of the last entry that the database has on stable storage; 0 if there is none. Blocks on disk.
    ///
    /// # Errors
    ///
    /// When the database cannot be read.
    pub fn durable_applied_index(&self) -> Result<u64, tidemark_state_machine::Fault> {
        Ok(self.inner.replica.durable_applied()?.map_or(0, |log_id| log_id.index))
    }

    /// The segment log: figures and durability.
    pub fn log(&self) -> &LogHandle {
        &self.inner.replica.log
    }

    /// Digests that `Digest` commands asked for.
    pub fn digests(&self) -> &Arc<Digests> {
        &self.inner.replica.digests
    }

    /// What is known about other members from their messages.
    pub fn contacts(&self) -> &Contacts {
        &self.inner.contacts
    }

    /// What the wall clocks of the members show now, as far as this one heard them in the last five seconds: a leader hears
    /// all that answer its heartbeats, and a candidate all that it asks for their votes.
    pub fn clocks(&self) -> Clocks {
        let voters = self.status().members.into_iter().filter(|member| member.voter);
        let voters = voters.map(|member| member.node_id).collect();
        Clocks::estimated(self.inner.contacts.wall_clocks(self.inner.identity.node_id), voters)
    }

    /// How much space the disks of the members have left.
    pub fn space(&self) -> &Space {
        &self.inner.contacts.space
    }

    /// What this member has done since it started.
    pub fn activity(&self) -> &RaftCounters {
        &self.inner.activity
    }

    /// A stub for another member, on the lane for status and the requests of operators.
    pub fn peer(&self, member: &MemberStatus) -> Arc<dyn Peer> {
        self.inner.transport.connect(&member.address(), Lane::Status)
    }

    /// As [`peer`](Self::peer), on the lane for forwarded requests.
    pub fn forwarding_peer(&self, member: &MemberStatus) -> Arc<dyn Peer> {
        self.inner.transport.connect(&member.address(), Lane::Forward)
    }

    /// As [`peer`](Self::peer), on the lane for consumers.
    pub fn consumer_peer(&self, member: &MemberStatus) -> Arc<dyn Peer> {
        self.inner.transport.connect(&member.address(), Lane::Consume)
    }

    /// This member's side of the peer protocol, to be served on its peer listener.
    pub fn peer_service(&self) -> Arc<dyn Peer> {
        Arc::clone(&self.inner.peer)
    }

    /// Sets the handler for forwarded requests and questions about the node. Only the first call counts.
    pub fn set_peer_handler(&self, peer_handler: Arc<dyn PeerHandler>) {
        // A second registration is a mistake of the composition root; the first one keeps working.
        let _ = self.inner.peer_handler.set(peer_handler);
    }

    /// Waits until this member has applied everything that it knew to be committed before it restarted, as
    /// confirmed by a leader.
    pub async fn wait_for_recovery(&self) {
        self.inner.consensus.wait_for_recovery().await;
    }

    /// Changes the members; only a leader can.
    ///
    /// # Errors
    ///
    /// [`ChangeError`]. After [`ChangeError::Unknown`] and [`ChangeError::NotLeader`] a part may have been done.
    pub async fn change_members(&self, change: &MemberChange, deadline: Instant) -> Result<(), ChangeError> {
        self.inner.consensus.change_members(change, deadline).await
    }

    /// Hands leadership to `to` and waits until it has moved, if `to` votes and has the whole log: until it has
    /// taken over, no node takes writes.
    ///
    /// # Errors
    ///
    /// [`ChangeError`].
    pub async fn hand_over(&self, to: NodeId, deadline: Instant) -> Result<(), ChangeError> {
        self.inner.consensus.hand_over(to, deadline).await
    }

    /// Which data directory belongs to which member, for the listener for members.
    pub fn stores(&self) -> &Stores {
        &self.inner.stores
    }

    /// Tells `to` to take leadership over, whether or not it can; nothing happens unless this member leads.
    pub async fn transfer_leader(&self, to: NodeId) {
        self.inner.consensus.transfer_leader(to).await;
    }

    /// Makes the state durable and lets old log entries go.
    pub async fn trigger_snapshot(&self) {
        self.inner.consensus.trigger_snapshot().await;
    }

    /// Why this member had to stop; `None` while it runs. Changes are announced.
    pub fn fault(&self) -> watch::Receiver<Option<String>> {
        self.inner.fault.clone()
    }

    /// Why log or database have failed, if they have; also after [`shutdown`](Self::shutdown).
    pub fn storage_fault(&self) -> Option<String> {
        self.inner.replica.fault()
    }

    /// Stops consensus, puts everything applied on stable storage and closes the log.
    pub async fn shutdown(&self) {
        self.inner.consensus.shutdown().await;
        let replica = Arc::clone(&self.inner.replica);
        let flushed = replica.environment.clone().blocking(move || replica.flush()).await;
        if let Err(fault) = flushed {
            tracing::error!(%fault, "could not flush the database at shutdown; the log will replay it");
        }
        if let Err(error) = self.inner.replica.log.close().await {
            tracing::error!(%error, "could not close the log properly; the next start recovers it");
        }
    }
}
