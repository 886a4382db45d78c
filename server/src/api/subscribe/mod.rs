//! Subscriptions: events as they come, from this node.
//!
//! Every replica applies every entry, so every node serves live subscriptions from its own state. Applying wakes the
//! readers of the boundaries that it wrote to (`tidemark_raft::wake_ups`); what there is to read they find out themselves.

mod committer;
mod exclusive;
mod listing;
mod quorum;
mod reader;
mod registry;

pub(crate) use listing::Deliveries;
pub use reader::SubscriptionStream;

use std::sync::Arc;

use tidemark_proto::{ApiError, v1};
use tidemark_raft::{Handle, environment::Executor};
use tidemark_state_machine::{
    Boundary, Fault, LeaseName, PositionRejection, command::PositionCommit, positions,
    positions::PositionReader, read::Asked, seeded,
};
use tidemark_storage::{BoundaryHash, EventId, Position, Snapshot};
use tokio::time::Instant;

use self::{
    committer::Committer,
    exclusive::ExclusiveName,
    quorum::QuorumWatch,
    reader::{Cursor, Reader},
    registry::{Registration, Registry},
};
use super::{
    Api, outcome,
    validate::{self, ReadLevel, ValidSubscription},
};
use crate::{leader::Router, lease_holder::LeaseHolder};

/// A duty needs no sign of life.
const FOLLOW_HEARTBEAT: std::time::Duration = std::time::Duration::from_secs(60);

/// What all subscriptions of a node share.
pub(super) struct Subscriptions {
    registry: Arc<Registry>,
    leases: LeaseHolder,
    committer: Committer,
    quorum: QuorumWatch,
    background: Arc<dyn Executor>,
}

impl Subscriptions {
    pub(super) fn new(
        raft: &Handle,
        router: Arc<Router>,
        background: Arc<dyn Executor>,
        leases: LeaseHolder,
    ) -> Self {
        Self {
            registry: Arc::default(),
            leases,
            committer: Committer::start(router, &*background),
            quorum: QuorumWatch::new(raft.clone(), Arc::clone(&background)),
            background,
        }
    }
}

/// The life of a boundary that somebody is subscribed to.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Subject {
    boundary: String,
    incarnation: EventId,
}

impl Subject {
    fn hash(&self) -> BoundaryHash {
        BoundaryHash::of(&self.boundary)
    }

    fn deleted(&self) -> ApiError {
        ApiError::BoundaryDeleted { boundary: self.boundary.clone() }
    }
}

/// A position of one incarnation says nothing about the events of another.
fn check_meant(meant: Option<u64>, incarnation: EventId, boundary: &str) -> Result<(), ApiError> {
    if meant.is_some_and(|meant| meant != incarnation.get()) {
        return Err(ApiError::BoundaryDeleted { boundary: boundary.to_owned() });
    }
    Ok(())
}

impl Api {
    /// Subscribes: all matching events behind a position, then those that are still to come. The first look is as fresh as
    /// the request says; what comes later is what this node applies.
    ///
    /// # Errors
    ///
    /// [`ApiError`] of the request, the boundary and the name, [`ApiError::SubscriberBusy`] among them; whatever ends the
    /// subscription later is the last item of the stream.
    pub async fn subscribe(
        self: &Arc<Self>,
        request: &v1::CatchUpSubscribeToEventsRequest,
        deadline: Instant,
    ) -> Result<SubscriptionStream, ApiError> {
        Ok(self.subscribe_within(None, request, deadline).await?.0)
    }

    /// As [`subscribe`](Self::subscribe), only in the incarnation `meant` if there is one; also returns the incarnation.
    pub(super) async fn subscribe_within(
        self: &Arc<Self>,
        meant: Option<u64>,
        request: &v1::CatchUpSubscribeToEventsRequest,
        deadline: Instant,
    ) -> Result<(SubscriptionStream, EventId), ApiError> {
        let wanted = &validate::subscription(request, &self.limits)?;
        if wanted.level != ReadLevel::Local {
            self.serving(deadline).await?;
        }
        let open = |incarnation| async move {
            check_meant(meant, incarnation, &request.boundary)?;
            Ok((self.subscribe_to(incarnation, request, wanted, deadline).await?, incarnation))
        };
        self.in_boundary(&wanted.boundary, deadline, open).await
    }

    async fn subscribe_to(
        self: &Arc<Self>,
        incarnation: EventId,
        request: &v1::CatchUpSubscribeToEventsRequest,
        wanted: &ValidSubscription,
        deadline: Instant,
    ) -> Result<SubscriptionStream, ApiError> {
        let subject = Subject { boundary: wanted.boundary.clone(), incarnation };
        let shared = &self.subscriptions;
        let name = match &wanted.subscriber {
            Some(name) => match self.take_name(&subject, name, deadline).await {
                Ok(name) => Some(name),
                Err(error) => {
                    // The name may be refused in an earlier incarnation only.
                    if self.raft.read_barrier(deadline).await.is_ok() {
                        self.check_current(&subject, deadline).await?;
                    }
                    return Err(error);
                }
            },
            None => None,
        };
        // Before the first look, so that no change falls between the two.
        let listener = self.raft.listen(subject.hash());
        let after = self.begin(wanted, &subject, deadline).await?;
        self.check_current(&subject, deadline).await?;
        let registration = Registration::new(
            Arc::clone(&shared.registry),
            registry::Description {
                subject: subject.clone(),
                subscriber: wanted.subscriber.clone().unwrap_or_default(),
                epoch: name.as_ref().map_or(0, |name| name.lease().epoch().get()),
                started_at_ms: self.environment.clock.wall_ms(),
                query: request.query.clone(),
            },
            after,
        );
        let reader = Reader {
            api: Arc::clone(self),
            subject,
            asked: wanted.query.clone().map(|query| Arc::new(Asked::new(query))),
            cursor: after.map_or(Cursor::Latest, Cursor::behind),
            listener,
            name,
            quorum: match wanted.level {
                ReadLevel::Local => None,
                ReadLevel::AtLeast(_) => Some(shared.quorum.join(wanted.resume)),
                ReadLevel::Linearizable => Some(shared.quorum.join(true)),
            },
            heartbeat: wanted.heartbeat,
            registration: Some(registration),
        };
        Ok(reader.into_stream(after))
    }

    /// Checks that no other incarnation has followed, as far as this node has applied.
    async fn check_current(&self, subject: &Subject, deadline: Instant) -> Result<(), ApiError> {
        let current =
            self.read(&subject.boundary, ReadLevel::Local, deadline, |_, boundary| Ok(boundary.incarnation));
        if current.await?.0 == subject.incarnation { Ok(()) } else { Err(subject.deleted()) }
    }

    /// The events of a boundary behind `after` as this node applies them, for a duty of the node itself.
    pub(crate) fn follow(self: &Arc<Self>, boundary: &Boundary, after: Position) -> SubscriptionStream {
        let reader = Reader {
            api: Arc::clone(self),
            subject: Subject {
                boundary: boundary.definition.name.clone(),
                incarnation: boundary.incarnation,
            },
            asked: None,
            cursor: Cursor::behind(after),
            listener: self.raft.listen(boundary.hash()),
            name: None,
            quorum: None,
            heartbeat: FOLLOW_HEARTBEAT,
            registration: None,
        };
        reader.into_stream(Some(after))
    }

    /// Runs `job` on everything that was stored before the call, for a duty of this incarnation of the boundary.
    pub(crate) async fn read_for_duty<T: Send + 'static>(
        &self,
        boundary: &Boundary,
        job: impl Fn(&dyn Snapshot, &Boundary) -> Result<T, Fault> + Send + Sync + 'static,
    ) -> Result<T, ApiError> {
        let (name, incarnation) = (&boundary.definition.name, boundary.incarnation);
        let found =
            self.read(name, ReadLevel::Linearizable, self.deadline(None), move |snapshot, current| {
                (current.incarnation == incarnation).then(|| job(snapshot, current)).transpose()
            });
        found.await?.0.ok_or_else(|| ApiError::BoundaryDeleted { boundary: name.clone() })
    }

    /// The position that is kept for a reader, as of everything that was stored before the call.
    async fn committed(
        &self,
        boundary: &str,
        reader: PositionReader,
        deadline: Instant,
    ) -> Result<Option<Position>, ApiError> {
        let found = self.read(boundary, ReadLevel::Linearizable, deadline, move |snapshot, boundary| {
            positions::committed(snapshot, boundary.hash(), &reader)
        });
        Ok(found.await?.0.map(|committed| committed.position))
    }

    /// Stores how far the relay of a boundary has come; why not, if it has another life or another holder.
    pub(crate) async fn commit_checkpoint(
        &self,
        commit: PositionCommit,
    ) -> Result<Result<Position, PositionRejection>, ApiError> {
        self.subscriptions.committer.commit(commit, self.deadline(None)).await
    }

    /// The place behind which a subscription begins, once this node has what it is to be based on; nothing: at the latest
    /// match.
    async fn begin(
        &self,
        wanted: &ValidSubscription,
        subject: &Subject,
        deadline: Instant,
    ) -> Result<Option<Position>, ApiError> {
        let Some(name) = wanted.subscriber.clone().filter(|_| wanted.resume) else {
            if !seeded!(SubscribesWithoutBarrier) {
                self.fresh_enough(wanted.level, deadline).await?;
            }
            return Ok(wanted.after);
        };
        let reader = PositionReader::Subscriber(name);
        // Whoever had the name before may have committed at another node a moment ago.
        if let ReadLevel::AtLeast(_) = wanted.level {
            self.fresh_enough(wanted.level, deadline).await?;
        }
        Ok(self.committed(&subject.boundary, reader, deadline).await?.or(wanted.after))
    }

    /// Makes sure that nobody else in the cluster is subscribed under this name.
    async fn take_name(
        &self,
        subject: &Subject,
        name: &str,
        deadline: Instant,
    ) -> Result<ExclusiveName, ApiError> {
        let lease = LeaseName::subscriber(subject.hash(), subject.incarnation, name);
        let shared = &self.subscriptions;
        let executor = Arc::clone(&shared.background);
        ExclusiveName::take(lease, &shared.registry, shared.leases.clone(), executor, deadline).await
    }

    /// Stores how far a subscriber has come; the answer tells what is stored, which may be a later position of before.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; one that was outdated or came twice does no harm.
    pub async fn commit_position(
        &self,
        request: &v1::CommitPositionRequest,
        deadline: Instant,
    ) -> Result<v1::CommitPositionResponse, ApiError> {
        self.commit_position_within(None, request, deadline).await
    }

    /// As [`commit_position`](Self::commit_position), only in the incarnation `meant` if there is one.
    pub(super) async fn commit_position_within(
        &self,
        meant: Option<u64>,
        request: &v1::CommitPositionRequest,
        deadline: Instant,
    ) -> Result<v1::CommitPositionResponse, ApiError> {
        let (subscriber, position) = validate::commit_position(request, &self.limits)?;
        self.serving(deadline).await?;
        let subscriber = &subscriber;
        let submit = |incarnation| async move {
            check_meant(meant, incarnation, &request.boundary)?;
            let commit = PositionCommit {
                boundary: BoundaryHash::of(&request.boundary),
                incarnation,
                reader: PositionReader::Subscriber(subscriber.clone()),
                position,
                fence: None,
            };
            let rejection = match self.subscriptions.committer.commit(commit, deadline).await? {
                Ok(stored) => {
                    return Ok(v1::CommitPositionResponse { position: Some(outcome::position(stored)) });
                }
                Err(rejection) => rejection,
            };
            Err(match rejection {
                PositionRejection::BoundaryGone => {
                    ApiError::BoundaryDeleted { boundary: request.boundary.clone() }
                }
                PositionRejection::LeaseLost => ApiError::LeaseLost,
                PositionRejection::Beyond { frontier } => ApiError::invalid(
                    "position",
                    format!(
                        "is behind everything that has happened so far, up to {}/{}",
                        frontier.commit_position, frontier.prepare_position
                    ),
                ),
            })
        };
        self.in_boundary(&request.boundary, deadline, submit).await
    }
}
