//! Subscriptions: events as they come, from this node.
//!
//! Every replica applies every entry, so every node serves live subscriptions from its own state. Applying wakes the
//! readers of the boundaries that it wrote to (`tidemark_raft::wake_ups`); what there is to read they find out themselves.

mod committer;
mod connectivity;
mod exclusive_name;
mod reader;
pub(crate) mod registry;
mod request;

pub use reader::SubscriptionStream;
pub use request::ValidSubscription;

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, stream::BoxStream};
use tidemark_proto::{ApiError, v1};
use tidemark_raft::environment::Executor;
use tidemark_state_machine::{
    Boundary, LeaseName, PositionRejection,
    command::PositionCommit,
    positions::{self, PositionReader},
    read::PreparedQuery,
    retention, seeded,
};
use tidemark_storage::{BoundaryHash, EventId, Position};
use tokio::time::Instant;

use self::{
    committer::Committer,
    connectivity::ConnectivityWatch,
    exclusive_name::ExclusiveName,
    reader::{Cursor, Reader},
    registry::{Registration, Registry},
};
use crate::{
    convert::errors,
    lease_holder::LeaseHolder,
    reads::{ReadLevel, StateReader},
    write_path::Router,
};

/// A duty needs no heartbeats.
const FOLLOW_HEARTBEAT: Duration = Duration::from_secs(60);

/// A name is released a moment after its subscriber has closed its stream. So a busy one is tried again for about a second.
const BUSY_PAUSE_FIRST: Duration = Duration::from_millis(8);
const BUSY_PAUSE_LAST: Duration = Duration::from_millis(512);

/// What all subscriptions of a node share.
pub(crate) struct Subscriptions {
    reads: Arc<StateReader>,
    registry: Arc<Registry>,
    leases: LeaseHolder,
    committer: Committer,
    connectivity: ConnectivityWatch,
    background: Arc<dyn Executor>,
}

/// The incarnation of a boundary that a subscription reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SubscribedBoundary {
    pub(crate) boundary: String,
    incarnation: EventId,
}

impl SubscribedBoundary {
    fn of(boundary: &Boundary) -> Self {
        Self { boundary: boundary.definition.name.clone(), incarnation: boundary.incarnation }
    }

    fn hash(&self) -> BoundaryHash {
        BoundaryHash::of(&self.boundary)
    }

    fn deleted(&self) -> ApiError {
        ApiError::BoundaryDeleted { boundary: self.boundary.clone() }
    }
}

impl Subscriptions {
    pub(crate) fn new(
        reads: Arc<StateReader>,
        router: Arc<Router>,
        background: Arc<dyn Executor>,
        leases: LeaseHolder,
    ) -> Self {
        Self {
            registry: Arc::default(),
            leases,
            committer: Committer::start(router, &*background),
            connectivity: ConnectivityWatch::new(reads.raft().clone(), Arc::clone(&background)),
            background,
            reads,
        }
    }

    pub(crate) fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Ends another stream, which has begun with a quorum, when the subscriptions end because this node is cut off.
    pub(crate) fn until_cut_off<T: Send + 'static>(
        &self,
        stream: BoxStream<'static, Result<T, ApiError>>,
    ) -> BoxStream<'static, Result<T, ApiError>> {
        self.connectivity.join(true).guard(stream).boxed()
    }

    /// Opens a subscription, and returns it with its id. `wanted` is `request` after its checks.
    pub(crate) async fn subscribe(
        &self,
        incarnation: EventId,
        request: &v1::CatchUpSubscribeToEventsRequest,
        wanted: &ValidSubscription,
        previous_epoch: u64,
        deadline: Instant,
    ) -> Result<(SubscriptionStream, u64), ApiError> {
        let subject = SubscribedBoundary { boundary: wanted.boundary.clone(), incarnation };
        let name = match &wanted.subscriber {
            Some(name) => match self.take_name(&subject, name, previous_epoch, deadline).await {
                Ok(name) => Some(name),
                Err(error) => {
                    // The name may be refused in an earlier incarnation only.
                    if self.reads.raft().read_barrier(deadline).await.is_ok() {
                        self.check_current(&subject, deadline).await?;
                    }
                    return Err(error);
                }
            },
            None => None,
        };
        // Before the first read, so that no change falls between the two.
        let listener = self.reads.raft().listen(subject.hash());
        let after = self.begin(wanted, &subject, deadline).await?;
        let boundary = self.check_current(&subject, deadline).await?;
        let asked = wanted.query.clone().map(|query| Arc::new(PreparedQuery::new(query)));
        if let Some(after) = after.filter(|_| boundary.cut().is_some()) {
            let asked = asked.clone();
            let found =
                self.reads.read(&subject.boundary, ReadLevel::Local, deadline, move |snapshot, now| {
                    let gap = retention::gap(snapshot, now, after, asked.as_deref())?;
                    Ok(gap.map(|gap| errors::gap_at(gap, now.removed_to)))
                });
            found.await?.0.map_or(Ok(()), Err)?;
        }
        let registration = Registration::new(
            Arc::clone(&self.registry),
            registry::Description {
                subject: subject.clone(),
                subscriber: wanted.subscriber.clone().unwrap_or_default(),
                epoch: name.as_ref().map_or(0, |name| name.lease().epoch().get()),
                started_at_ms: self.reads.clock().wall_ms(),
                query: request.query.clone(),
                asked: asked.clone(),
                reports_after: after.filter(|_| request.reports_position && name.is_some()),
            },
            after,
        );
        let id = registration.id;
        let reader = Reader {
            reads: Arc::clone(&self.reads),
            subject,
            asked,
            cursor: after.map_or(Cursor::Latest, Cursor::after),
            listener,
            name,
            connectivity: match wanted.level {
                ReadLevel::Local => None,
                ReadLevel::AtLeast(_) => Some(self.connectivity.join(wanted.resume)),
                ReadLevel::Linearizable => Some(self.connectivity.join(true)),
            },
            heartbeat: wanted.heartbeat,
            registration: Some(registration),
        };
        Ok((reader.into_stream(after, boundary.cut()), id))
    }

    /// Checks that no other incarnation has followed, as far as this node has applied.
    async fn check_current(
        &self,
        subject: &SubscribedBoundary,
        deadline: Instant,
    ) -> Result<Boundary, ApiError> {
        let current = self
            .reads
            .read(&subject.boundary, ReadLevel::Local, deadline, |_, boundary| Ok(boundary.clone()));
        Some(current.await?.0)
            .filter(|current| current.incarnation == subject.incarnation)
            .ok_or_else(|| subject.deleted())
    }

    /// The events of a boundary after `after` as this node applies them, for a duty of the node itself.
    pub(crate) fn follow(&self, boundary: &Boundary, after: Position) -> SubscriptionStream {
        let reader = Reader {
            reads: Arc::clone(&self.reads),
            subject: SubscribedBoundary::of(boundary),
            asked: None,
            cursor: Cursor::after(after),
            listener: self.reads.raft().listen(boundary.hash()),
            name: None,
            connectivity: None,
            heartbeat: FOLLOW_HEARTBEAT,
            registration: None,
        };
        reader.into_stream(Some(after), None)
    }

    /// The position that is kept for a reader, as of everything that was stored before the call.
    async fn committed(
        &self,
        boundary: &str,
        reader: PositionReader,
        deadline: Instant,
    ) -> Result<Option<Position>, ApiError> {
        let found =
            self.reads.read(boundary, ReadLevel::Linearizable, deadline, move |snapshot, boundary| {
                positions::committed(snapshot, boundary.hash(), &reader)
            });
        Ok(found.await?.0.map(|committed| committed.position))
    }

    /// Stores the position of a subscriber or a relay. Returns the stored position, or why apply rejected it.
    pub(crate) async fn commit(
        &self,
        commit: PositionCommit,
        deadline: Instant,
    ) -> Result<Result<Position, PositionRejection>, ApiError> {
        self.committer.commit(commit, deadline).await
    }

    /// The position after which a subscription begins, once this node has what it is to be based on; nothing: at the
    /// latest match.
    async fn begin(
        &self,
        wanted: &ValidSubscription,
        subject: &SubscribedBoundary,
        deadline: Instant,
    ) -> Result<Option<Position>, ApiError> {
        let Some(name) = wanted.subscriber.clone().filter(|_| wanted.resume) else {
            if !seeded!(SubscribesWithoutBarrier) {
                self.reads.fresh_enough(wanted.level, deadline).await?;
            }
            return Ok(wanted.after);
        };
        let reader = PositionReader::Subscriber(name);
        // The previous holder of the name may have committed at another node a moment ago.
        if let ReadLevel::AtLeast(_) = wanted.level {
            self.reads.fresh_enough(wanted.level, deadline).await?;
        }
        Ok(self.committed(&subject.boundary, reader, deadline).await?.or(wanted.after))
    }

    /// Keeps subscribers from using a name until the result is dropped.
    pub(crate) async fn reserve_name(
        &self,
        boundary: &Boundary,
        name: &str,
        deadline: Instant,
    ) -> Result<impl Send + use<>, ApiError> {
        self.take_name(&SubscribedBoundary::of(boundary), name, 0, deadline).await
    }

    /// Makes sure that no other subscriber in the cluster has this name.
    async fn take_name(
        &self,
        subject: &SubscribedBoundary,
        name: &str,
        previous_epoch: u64,
        deadline: Instant,
    ) -> Result<ExclusiveName, ApiError> {
        let lease = LeaseName::subscriber(subject.hash(), subject.incarnation, name);
        let mut pause = BUSY_PAUSE_FIRST;
        loop {
            let (leases, executor) = (self.leases.clone(), Arc::clone(&self.background));
            match ExclusiveName::take(
                lease.clone(),
                previous_epoch,
                &self.registry,
                leases,
                executor,
                deadline,
            )
            .await
            {
                Err(ApiError::SubscriberBusy { .. })
                    if pause <= BUSY_PAUSE_LAST && Instant::now() + 2 * pause < deadline =>
                {
                    tokio::time::sleep(pause).await;
                    pause *= 2;
                }
                taken => return taken,
            }
        }
    }
}
