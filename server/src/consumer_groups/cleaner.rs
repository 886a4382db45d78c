//! While this node leads, finishes deletions of groups that were cut short, and moves the floors of groups without consumers in
//! boundaries with retention.

use std::{ops::ControlFlow, time::Duration};

use tidemark_raft::{
    Handle,
    environment::{Environment, Executor},
};
use tidemark_state_machine::{
    Boundary, BoundaryState, DeleteGroupOutcome, Fault, Group,
    command::DeleteGroup,
    consumer_group::{self, GROUPS_MAX},
    read,
};
use tidemark_storage::{BoundaryHash, EventId, Position, Snapshot};
use tokio::{sync::watch, time::Instant};

use super::{Groups, Shared};
use crate::{
    leader_tasks::{LeaderTask, Term, while_leading},
    write_path::{GroupAnswer, GroupRequest, UnstampedCommand, WriteAnswer, WritePath, WriteRequest},
};

/// The pause between two rounds. Clients do not see the rows that await removal.
const ROUND_PAUSE: Duration = Duration::from_secs(2);

/// Between two rounds through all boundaries: most have nothing to remove, and thousands of them would keep a leader busy.
/// In between only those are looked at that remove events.
const FULL_ROUND_PAUSE: Duration = Duration::from_secs(60);

/// How long one step may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Boundaries that are looked at together.
const BOUNDARIES_AT_ONCE: usize = 256;

/// Starts it.
pub(super) fn start(groups: Groups, executor: &dyn Executor) {
    let Shared { raft, environment, write_path, .. } = groups.shared.clone();
    let (leadership, catalog_changes) = (raft.leadership(), raft.catalog_changes());
    let cleaner = Cleaner {
        raft,
        environment,
        write_path,
        groups,
        catalog_changes,
        cleaned_index: None,
        last_full_round: None,
        forgetting: Vec::new(),
    };
    executor.spawn(Box::pin(while_leading(leadership, cleaner)));
}

struct Cleaner {
    raft: Handle,
    environment: Environment,
    write_path: WritePath,
    groups: Groups,
    catalog_changes: watch::Receiver<u64>,
    /// The applied index at the start of the last round.
    cleaned_index: Option<u64>,
    /// The term and the time of the last round through all boundaries.
    last_full_round: Option<(u64, Instant)>,
    /// The boundaries that remove events.
    forgetting: Vec<BoundaryHash>,
}

/// What is left to do in some boundaries, each with the incarnation of its boundary.
#[derive(Default)]
struct Leftovers {
    removals: Vec<(GroupRequest, EventId)>,
    /// Groups whose floors keep events from being removed. Only the task of a group moves its floor.
    lagging: Vec<(Group, EventId, Position)>,
}

impl LeaderTask for Cleaner {
    async fn round(&mut self, term: &mut Term) -> ControlFlow<()> {
        let applied = self.raft.progress().borrow().index();
        let is_full =
            self.last_full_round.is_none_or(|(of, at)| of != term.number || at.elapsed() >= FULL_ROUND_PAUSE)
                || self.catalog_changes.has_changed().unwrap_or(false);
        // Without a new entry there is nothing new to remove.
        if self.cleaned_index != Some(applied) && (is_full || !self.forgetting.is_empty()) {
            self.catalog_changes.mark_unchanged();
            let round =
                if is_full { self.full_round().await } else { self.short_round(&self.forgetting).await };
            match round {
                Ok(forgetting) => {
                    (self.cleaned_index, self.forgetting) = (Some(applied), forgetting);
                    if is_full {
                        self.last_full_round = Some((term.number, Instant::now()));
                    }
                }
                Err(fault) => {
                    self.catalog_changes.mark_changed();
                    tracing::error!(%fault, "cannot read the obsolete rows of consumer groups");
                }
            }
        }
        tokio::time::sleep(ROUND_PAUSE).await;
        ControlFlow::Continue(())
    }
}

impl Cleaner {
    /// Goes through all boundaries; gives those that remove events.
    async fn full_round(&self) -> Result<Vec<BoundaryHash>, Fault> {
        let (mut from, mut forgetting) = (None, Vec::new());
        loop {
            let db = self.raft.database();
            let search = move || {
                let snapshot = db.snapshot()?;
                let page = read::boundaries(&*snapshot, from, BOUNDARIES_AT_ONCE)?;
                let left = left(&*snapshot, &page.boundaries)?;
                Ok::<_, Fault>((left, page))
            };
            let (left, page) = self.environment.blocking(search).await?;
            forgetting.extend(page.boundaries.iter().filter(|known| forgets(known)).map(Boundary::hash));
            self.clean(left).await;
            match page.next {
                Some(next) => from = Some(next),
                None => return Ok(forgetting),
            }
        }
    }

    /// Looks at some boundaries; gives those again that are still there.
    async fn short_round(&self, boundaries: &[BoundaryHash]) -> Result<Vec<BoundaryHash>, Fault> {
        let (db, hashes) = (self.raft.database(), boundaries.to_vec());
        let search = move || {
            let snapshot = db.snapshot()?;
            let known = hashes.iter().map(|hash| read::boundary(&*snapshot, *hash));
            let known: Vec<_> = known.filter_map(Result::transpose).collect::<Result<_, _>>()?;
            let left = left(&*snapshot, &known)?;
            Ok::<_, Fault>((left, known))
        };
        let (left, known) = self.environment.blocking(search).await?;
        self.clean(left).await;
        Ok(known.iter().filter(|known| forgets(known)).map(Boundary::hash).collect())
    }

    async fn clean(&self, left: Leftovers) {
        for (group, incarnation, floor) in left.lagging {
            self.groups.catch_up(&group, incarnation, floor).await;
        }
        for (request, incarnation) in left.removals {
            self.finish(request.within(vec![incarnation], &self.raft)).await;
        }
    }

    /// Repeats one step until nothing is left.
    async fn finish(&self, request: GroupRequest) {
        loop {
            let step = self.write_path.submit(
                WriteRequest::Single(UnstampedCommand::Group(request.clone())),
                Instant::now() + STEP_TIMEOUT,
            );
            match self.environment.in_turn(step).await {
                Ok(WriteAnswer::Group(GroupAnswer::Deleted(DeleteGroupOutcome::Deleted { more: true }))) => {}
                Ok(_) => return,
                Err(error) => {
                    tracing::debug!(%error, "could not remove the obsolete rows of consumer groups");
                    return;
                }
            }
        }
    }
}

fn forgets(boundary: &Boundary) -> bool {
    boundary.state == BoundaryState::Active && boundary.definition.removes_events()
}

/// What is left to remove in some boundaries.
fn left(snapshot: &dyn Snapshot, boundaries: &[Boundary]) -> Result<Leftovers, Fault> {
    let mut left = Leftovers::default();
    for boundary in boundaries.iter().filter(|boundary| boundary.state == BoundaryState::Active) {
        let incarnation = boundary.incarnation;
        let last = if forgets(boundary) { read::last(snapshot, boundary)? } else { None };
        for group in consumer_group::groups(snapshot, boundary.hash(), "", GROUPS_MAX)?.groups {
            if group.is_deleted {
                let delete = DeleteGroup { time_ms: 0, group: group.life };
                left.removals.push((GroupRequest::Delete(delete), incarnation));
            } else if let Some(last) = last
                && let Some(progress) = consumer_group::progress(snapshot, &group.life)?
                && (progress.floor < last || progress.retries > 0)
            {
                left.lagging.push((group, incarnation, progress.floor));
            }
        }
    }
    Ok(left)
}
