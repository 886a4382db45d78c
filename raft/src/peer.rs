//! The protocol between members as traits, independent of the transport.
//!
//! [`Peer`] is one member's side of `tidemark.peer.v1`. A client stub implements it by sending, and
//! `network::service::Service` by answering. A [`Transport`] makes the stubs.

use std::{fmt, sync::Arc};

use async_trait::async_trait;
use futures::{future::BoxFuture, stream::BoxStream};
use tidemark_proto::peer;

use crate::{network::traffic::Traffic, stores::Stores, types::NodeId};

/// Which connection to a member a call uses. Lanes do not share connections, so that a snapshot or a large
/// append cannot delay a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lane {
    /// Appends.
    Append,
    /// Heartbeats, votes and other small calls of consensus.
    Control,
    /// Snapshots.
    Snapshot,
    /// Forwarded requests.
    Forward,
    /// Consumers of groups, so that one that does not read its deliveries delays no other call.
    Consume,
    /// Status and the requests of operators, which must not wait behind a large forwarded append.
    Status,
}

impl Lane {
    /// Whether its transfers may take long. They are given up only at a standstill.
    pub(crate) fn carries_bulk(self) -> bool {
        match self {
            Self::Append | Self::Snapshot | Self::Forward | Self::Consume => true,
            Self::Control | Self::Status => false,
        }
    }
}

/// A member and where it is reached.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PeerAddress {
    /// Its id.
    pub node_id: NodeId,
    /// `host:port` of its peer listener.
    pub address: String,
}

/// Why a call to a member failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    /// No connection, or it broke.
    #[error("cannot reach the member: {0}")]
    Unreachable(String),
    /// No answer in time.
    #[error("no response from the member in time")]
    TimedOut,
    /// The member is of another cluster or has another id than expected.
    #[error("refused by the member: {0}")]
    Refused(String),
    /// The member cannot do it now, for example because it does not lead.
    #[error("the member cannot respond now: {0}")]
    Unavailable(String),
    /// The member answered with an error, or with something that is invalid.
    #[error("the member responded with an error: {0}")]
    Failed(String),
}

/// A stream of requests or of answers.
pub type Stream<T> = BoxStream<'static, T>;

/// The peer protocol. Deadlines are the caller's business, except that a transport detects a broken connection.
#[async_trait]
pub trait Peer: Send + Sync + 'static {
    /// Replicates: answers come in the order of the requests; the stream ends after the first answer that is not
    /// `flushed`.
    async fn append(
        &self,
        requests: Stream<peer::AppendEntriesRequest>,
    ) -> Result<Stream<Result<peer::AppendEntriesResponse, PeerError>>, PeerError>;

    /// An append without entries.
    async fn heartbeat(
        &self,
        request: peer::AppendEntriesRequest,
    ) -> Result<peer::AppendEntriesResponse, PeerError>;

    /// Asks for a vote.
    async fn vote(&self, request: peer::VoteRequest) -> Result<peer::VoteResponse, PeerError>;

    /// Asks whether a vote would be granted; changes nothing.
    async fn pre_vote(&self, request: peer::VoteRequest) -> Result<peer::VoteResponse, PeerError>;

    /// Hands leadership over.
    async fn transfer_leader(
        &self,
        request: peer::TransferLeaderRequest,
    ) -> Result<peer::TransferLeaderResponse, PeerError>;

    /// Asks whether the member takes a snapshot as files.
    async fn offer_files(
        &self,
        _request: peer::OfferFilesRequest,
    ) -> Result<peer::OfferFilesResponse, PeerError> {
        Ok(peer::OfferFilesResponse::default())
    }

    /// Sends a whole snapshot and waits until it is installed.
    async fn install_snapshot(
        &self,
        chunks: Stream<peer::SnapshotChunk>,
    ) -> Result<peer::InstallSnapshotResponse, PeerError>;

    /// The log id that a linearizable read must have applied; answered by the leader only.
    async fn read_index(&self, request: peer::ReadIndexRequest)
    -> Result<peer::ReadIndexResponse, PeerError>;

    /// Requests of clients for the leader.
    async fn forward(
        &self,
        requests: Stream<peer::ForwardRequest>,
    ) -> Result<Stream<Result<peer::ForwardResponse, PeerError>>, PeerError>;

    /// What the member says about itself.
    async fn describe(&self, request: peer::DescribeRequest) -> Result<peer::DescribeResponse, PeerError>;

    /// How the node is secured, and whom it has refused.
    async fn describe_access(&self) -> Result<peer::DescribeAccessResponse, PeerError> {
        Err(PeerError::Unavailable("the node does not describe its access".to_owned()))
    }

    /// An operator's request that is about this node.
    async fn administer(
        &self,
        _request: peer::AdministerRequest,
    ) -> Result<peer::AdministerResponse, PeerError> {
        Err(PeerError::Unavailable("the node does not accept administrative requests".to_owned()))
    }

    /// Who is subscribed at the member.
    async fn list_subscriptions(
        &self,
        request: peer::ListSubscriptionsRequest,
    ) -> Result<peer::ListSubscriptionsResponse, PeerError>;

    /// A consumer of a group for the leader.
    async fn consume(
        &self,
        requests: Stream<peer::ConsumeRequest>,
    ) -> Result<Stream<Result<peer::ConsumeResponse, PeerError>>, PeerError>;

    /// What the member, if it leads, knows of consumer groups.
    async fn describe_groups(
        &self,
        request: peer::DescribeGroupsRequest,
    ) -> Result<peer::DescribeGroupsResponse, PeerError>;

    /// The digest that the member computed for a `Digest` command.
    async fn get_digest(&self, request: peer::GetDigestRequest)
    -> Result<peer::GetDigestResponse, PeerError>;

    /// A change of the members for the leader.
    async fn change_members(
        &self,
        request: peer::ChangeMembersRequest,
    ) -> Result<peer::ChangeMembersResponse, PeerError>;
}

/// Connects to other members.
pub trait Transport: Send + Sync + 'static {
    /// A stub for `target`. Connecting happens on first use and again after a failure.
    fn connect(&self, target: &PeerAddress, lane: Lane) -> Arc<dyn Peer>;

    /// Whether the port of `target` refuses a new connection. A timeout or any other error is no refusal.
    fn is_refused(&self, _target: &PeerAddress) -> BoxFuture<'static, bool> {
        Box::pin(std::future::ready(false))
    }

    /// Says which store each member has, for calls to show it. A transport that cannot mix members up needs none.
    fn use_stores(&self, _stores: Stores) {}

    /// Where it counts the bytes that arrive from other members. Without counts, only responses show that a transfer moves.
    fn traffic(&self) -> Traffic {
        Traffic::default()
    }

    /// Where it reaches a member whatever the membership says.
    fn moved_to(&self, _node_id: u64) -> Option<String> {
        None
    }
}

impl fmt::Debug for dyn Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Transport")
    }
}
