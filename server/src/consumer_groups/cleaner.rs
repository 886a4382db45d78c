//! While this node leads, finishes deletions of groups that were cut short, and moves the floors of groups without consumers in
//! boundaries with retention.

use std::{collections::BTreeSet, ops::ControlFlow, sync::Arc, time::Duration};

use tidemark_raft::{
    Handle,
    environment::{Environment, Executor},
    wake_ups::ChangedBoundaries,
};
use tidemark_state_machine::{
    Boundary, BoundaryState, DeleteGroupOutcome, Fault, Group,
    command::DeleteGroup,
    consumer_group::{self, GROUPS_MAX},
    read,
};
use tidemark_storage::{BoundaryHash, EventId, Position, Snapshot};
use tokio::time::Instant;

use super::{Groups, Shared};
use crate::{
    leader_tasks::{LeaderTask, Term, while_leading},
    write_path::{GroupAnswer, GroupRequest, UnstampedCommand, WriteAnswer, WritePath, WriteRequest},
};

/// The pause between two rounds. Clients do not see the rows that await removal.
const ROUND_PAUSE: Duration = Duration::from_secs(2);

/// How long one step may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Boundaries that are looked at together.
const BOUNDARIES_AT_ONCE: usize = 256;

/// Starts it.
pub(super) fn start(groups: Groups, executor: &dyn Executor) {
    let Shared { raft, environment, write_path, .. } = groups.shared.clone();
    let (leadership, changed) = (raft.leadership(), raft.changed_boundaries());
    let cleaner =
        Cleaner { raft, environment, write_path, groups, changed, cleaned_index: None, unfinished: None };
    executor.spawn(Box::pin(while_leading(leadership, cleaner)));
}

struct Cleaner {
    raft: Handle,
    environment: Environment,
    write_path: WritePath,
    groups: Groups,
    changed: ChangedBoundaries,
    /// The applied index at the start of the last round.
    cleaned_index: Option<u64>,
    /// The boundaries that had a deleted group, or any group and retention; nothing: unknown.
    unfinished: Option<BTreeSet<BoundaryHash>>,
}

/// What is left to do in some boundaries, each with the incarnation of its boundary.
#[derive(Default)]
struct Leftovers {
    /// Those that need another visit.
    boundaries: Vec<BoundaryHash>,
    removals: Vec<(GroupRequest, EventId)>,
    /// Groups whose floors keep events from being removed. Only the task of a group moves its floor.
    lagging: Vec<(Group, EventId, Position)>,
}

impl LeaderTask for Cleaner {
    async fn round(&mut self, _: &mut Term) -> ControlFlow<()> {
        let applied = self.raft.progress().borrow().index();
        let boundaries = self.changed.take_with(self.unfinished.clone());
        // Without a new entry there is nothing new to remove.
        if self.cleaned_index != Some(applied) || boundaries != self.unfinished {
            (self.cleaned_index, self.unfinished) = (None, None);
            match self.visit(boundaries.map(Arc::new)).await {
                Ok(unfinished) => (self.cleaned_index, self.unfinished) = (Some(applied), Some(unfinished)),
                Err(fault) => tracing::error!(%fault, "cannot read the obsolete rows of consumer groups"),
            }
        }
        tokio::time::sleep(ROUND_PAUSE).await;
        ControlFlow::Continue(())
    }
}

impl Cleaner {
    /// Goes through these boundaries, or through all. Gives those that need another visit.
    async fn visit(
        &self,
        hashes: Option<Arc<BTreeSet<BoundaryHash>>>,
    ) -> Result<BTreeSet<BoundaryHash>, Fault> {
        let mut from = hashes.as_ref().map_or(Some(BoundaryHash(0)), |hashes| hashes.first().copied());
        let mut unfinished = BTreeSet::new();
        while from.is_some() {
            let (db, hashes) = (self.raft.database(), hashes.clone());
            let search = move || {
                let snapshot = db.snapshot()?;
                let page = read::boundaries_among(&*snapshot, hashes.as_deref(), from, BOUNDARIES_AT_ONCE)?;
                Ok::<_, Fault>((left(&*snapshot, &page.boundaries)?, page.next))
            };
            let (left, next) = self.environment.blocking(search).await?;
            unfinished.extend(&left.boundaries);
            self.clean(left).await;
            from = next;
        }
        Ok(unfinished)
    }

    async fn clean(&self, left: Leftovers) {
        for (group, incarnation, floor) in left.lagging {
            self.groups.catch_up(&group, incarnation, floor).await;
        }
        for (request, incarnation) in left.removals {
            self.finish(request.within(vec![incarnation])).await;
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

/// What is left to remove in some boundaries.
fn left(snapshot: &dyn Snapshot, boundaries: &[Boundary]) -> Result<Leftovers, Fault> {
    let mut left = Leftovers::default();
    for boundary in boundaries.iter().filter(|boundary| boundary.state == BoundaryState::Active) {
        let incarnation = boundary.incarnation;
        let forgets = boundary.definition.removes_events();
        let last = if forgets { read::last(snapshot, boundary)? } else { None };
        for group in consumer_group::groups(snapshot, boundary.hash(), "", GROUPS_MAX)?.groups {
            if forgets || group.is_deleted {
                left.boundaries.push(boundary.hash());
            }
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
