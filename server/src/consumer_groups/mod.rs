//! Runs one dispatcher per consumer group on the leader, and decides when a new one may begin to deliver.
//!
//! `session` (one consumer) ⇄ `dispatcher` (one group) → `settler` (all groups) → the log. What is in flight is known here
//! only, to the task of its group; what is settled, waits or is parked is in the state, so another leader goes on from there.

mod backlog;
mod cleaner;
mod deliveries;
mod delivery_tags;
mod dispatcher;
mod doubts;
mod fetch;
mod handover;
mod idle_floors;
mod session;
mod settler;
mod stats;
mod turns;

use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_proto::ApiError;
use tidemark_raft::{
    Handle, Leadership,
    environment::{Environment, Executor},
};
use tidemark_state_machine::{
    Fault, Group, GroupDefinition, GroupLife, consumer_group::definition::Ordering, seeded,
};
use tidemark_storage::{BoundaryHash, EventId, Position};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};

use self::{
    dispatcher::{Dispatcher, GroupActivity, Message, Shared, Start},
    doubts::{Doubt, LeadershipStart},
    idle_floors::IdleFloors,
    settler::Settler,
};
use crate::write_path::WritePath;

pub(crate) use backlog::{describe, upper_bound};
pub(crate) use deliveries::just_after;
pub(crate) use fetch::event_at;
pub(crate) use handover::SETTLES_WITHIN;
pub(crate) use session::{ConsumeStream, HEARTBEAT, Opening, Requests};
pub(crate) use stats::GroupStats;

/// Messages of consumers that wait for the task of their group; further senders wait for room.
const INBOX: usize = 1_024;

/// A group that does not report its activity within this time is described without it.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The end of a group's task.
struct TaskEnd {
    why: ApiError,
    /// Until then its consumers may still be processing the events that they got.
    consumed_until: Instant,
}

/// The task of a group.
#[derive(Clone)]
struct GroupTask {
    term: u64,
    revision: u64,
    holds_for: Duration,
    inbox: mpsc::Sender<Message>,
    /// Present once it has ended.
    ended: Arc<OnceLock<TaskEnd>>,
}

impl GroupTask {
    /// How long its consumers may still be processing events of the group; nothing while it serves them.
    fn consumed_for(&self) -> Option<Duration> {
        let until = self.ended.get().map(|ended| ended.consumed_until);
        let left = until.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()));
        self.inbox.is_closed().then_some(left)
    }
}

/// One incarnation of a group. Its epoch alone does not name it: a boundary that came from elsewhere brings the epochs
/// of its groups along, and may be there more than once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct GroupKey {
    boundary: BoundaryHash,
    incarnation: EventId,
    epoch: EventId,
}

impl GroupKey {
    fn of(group: &GroupLife, incarnation: EventId) -> Self {
        if seeded!(GroupsByEpochAlone) {
            return Self { boundary: BoundaryHash(0), incarnation: EventId::ZERO, epoch: group.epoch };
        }
        Self { boundary: group.boundary, incarnation, epoch: group.epoch }
    }
}

/// The groups that this node serves while it leads.
#[derive(Clone)]
pub(crate) struct Groups {
    shared: Shared,
    began: watch::Receiver<Option<Arc<LeadershipStart>>>,
    running: Arc<Mutex<BTreeMap<GroupKey, GroupTask>>>,
    last_consumer: Arc<AtomicU64>,
    /// Has a receiver for each consumer that this node forwards to the leader.
    pub(crate) forwarded: watch::Sender<()>,
}

impl Groups {
    /// Starts what all groups have in common. `background` runs what goes on beside requests.
    pub(crate) fn start(
        raft: Handle,
        environment: Environment,
        background: &dyn Executor,
        write_path: WritePath,
    ) -> Self {
        let settler = Settler::start(write_path.clone(), background);
        let (began, receiver) = watch::channel(None);
        let idle_floors = IdleFloors::start(write_path.clone(), background);
        let delivers_in = watch::Sender::new(None);
        let shared = Shared {
            raft,
            environment,
            write_path,
            settler,
            idle_floors,
            delivers_in,
            stats: Arc::default(),
        };
        let groups = Self {
            shared,
            began: receiver,
            running: Arc::default(),
            last_consumer: Arc::default(),
            forwarded: watch::Sender::new(()),
        };
        handover::start(groups.clone(), began, background);
        cleaner::start(groups.clone(), background);
        groups
    }

    /// The task that serves `group`, of that incarnation of its boundary, under the leadership of `term`; it is started if there
    /// is none.
    async fn serve(
        &self,
        term: u64,
        group: &Group,
        incarnation: EventId,
        floor: Position,
    ) -> Result<GroupTask, ApiError> {
        let (mut began, mut leadership) = (self.began.clone(), self.shared.raft.leadership());
        let began = tokio::select! {
            began = began.wait_for(|began| began.as_ref().is_some_and(|began| began.term >= term)) => {
                began.map(|began| began.clone()).map_err(|_| ApiError::Stopping)?
            }
            // It may be over before it has stamped anything.
            _ = leadership.wait_for(|leadership| *leadership != Leadership::Ready { term }) => None,
        };
        let began = began.filter(|began| began.term == term).ok_or(ApiError::NotLeader { leader: None })?;
        let mut all = self.running.lock();
        all.retain(|_, running| running.term == term && running.consumed_for() != Some(Duration::ZERO));
        let key = GroupKey::of(&group.life, incarnation);
        let consumed_for = match all.get(&key).map(|running| (running, running.consumed_for())) {
            Some((running, None)) => return Ok(running.clone()),
            Some((_, Some(left))) => left,
            None => Duration::ZERO,
        };
        let of_earlier_task = Doubt::total(Instant::now() + consumed_for);
        let doubt = Doubt::join(
            began.doubts(&*self.shared.raft.database(), group, incarnation).chain([of_earlier_task]),
        );
        let (inbox, messages) = mpsc::channel(INBOX);
        let running = GroupTask {
            term,
            revision: group.life.revision,
            holds_for: holds_for(&group.definition),
            inbox,
            ended: Arc::default(),
        };
        let dispatcher = Dispatcher::new(
            self.shared.clone(),
            Start {
                term,
                group: group.clone(),
                incarnation,
                floor,
                doubt,
                clock: began.clock.clone(),
                inbox: messages,
                ended: Arc::clone(&running.ended),
            },
        );
        self.shared.environment.executor.spawn(Box::pin(dispatcher.run()));
        all.insert(key, running.clone());
        Ok(running)
    }

    /// Lets the floor of a group follow what is settled, has expired or does not match, also while the group has no
    /// consumer.
    async fn catch_up(&self, group: &Group, incarnation: EventId, floor: Position) {
        let Leadership::Ready { term } = *self.shared.raft.leadership().borrow() else { return };
        if let Ok(running) = self.serve(term, group, incarnation, floor).await {
            // A full inbox means that the group has consumers, and then it searches anyway.
            let _ = running.inbox.try_send(Message::Search);
        }
    }

    /// What a group does at the moment; nothing if it has had no consumer since this node leads.
    pub(crate) async fn live(&self, group: &GroupLife, incarnation: EventId) -> GroupActivity {
        let running = self.running.lock().get(&GroupKey::of(group, incarnation)).cloned();
        let Some(running) = running else { return GroupActivity::default() };
        let described = async {
            let (reply, answer) = oneshot::channel();
            running.inbox.send(Message::Describe(reply)).await.ok()?;
            answer.await.ok()
        };
        tokio::time::timeout(DESCRIBE_TIMEOUT, described).await.ok().flatten().unwrap_or_default()
    }

    /// What was done for all groups.
    pub(crate) fn stats(&self) -> &GroupStats {
        &self.shared.stats
    }

    fn next_consumer(&self) -> u64 {
        self.last_consumer.fetch_add(1, Relaxed) + 1
    }
}

/// How long consumers may still hold events after their group's task has ended, for example because the leader lost its
/// quorum for a moment. The next task waits this long: with `ordered_by`, two consumers must never have events of one
/// value.
fn holds_for(definition: &GroupDefinition) -> Duration {
    match definition.ordering {
        Ordering::Unordered => Duration::ZERO,
        Ordering::ByKey(_) => Duration::from_millis(definition.ack_timeout_ms),
    }
}

/// What a read of the state finds under a group's name.
pub(crate) fn find(
    source: &(impl tidemark_storage::Read + ?Sized),
    boundary: BoundaryHash,
    name: &str,
) -> Result<Option<(Group, Position)>, Fault> {
    let group = tidemark_state_machine::consumer_group::group(source, boundary, name)?;
    let Some(group) = group.filter(|group| !group.is_deleted) else { return Ok(None) };
    let progress = tidemark_state_machine::consumer_group::progress(source, &group.life)?;
    Ok(progress.map(|progress| (group, progress.floor)))
}
