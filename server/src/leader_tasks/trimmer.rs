//! Proposes the trims of all boundaries with retention, while this node leads.

use std::{
    collections::{BTreeSet, VecDeque},
    ops::ControlFlow,
    time::Duration,
};

use tidemark_raft::{
    Handle,
    environment::{Environment, Executor},
    wake_ups::ChangedBoundaries,
};
use tidemark_state_machine::{
    BoundaryState, Fault, RemoveSettledOutcome,
    command::{Trim, TrimStep},
    read, retention,
};
use tidemark_storage::BoundaryHash;
use tokio::time::Instant;

use super::{LeaderTask, Term, while_leading};
use crate::write_path::{GroupAnswer, GroupRequest, UnstampedCommand, WriteAnswer, WritePath, WriteRequest};

/// The pause after a round that left nothing, and the time after which a long round plans again.
const ROUND: Duration = Duration::from_secs(1);

const STEP_PAUSE: Duration = Duration::from_millis(1);
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Events of the smallest step beside saves, which wait for it, and of a step while nothing is saved.
const BUSY_STEP: u64 = 32;
const IDLE_STEP: u64 = 1_024;

/// `has_relay`: an event relay is configured.
pub(crate) fn start(
    raft: Handle,
    environment: Environment,
    executor: &dyn Executor,
    write_path: WritePath,
    has_relay: bool,
) {
    let (leadership, changed) = (raft.leadership(), raft.changed_boundaries());
    let trimmer = Trimmer { raft, environment, write_path, has_relay, changed, boundaries: None, saved: 0 };
    executor.spawn(Box::pin(while_leading(leadership, trimmer)));
}

struct Trimmer {
    raft: Handle,
    environment: Environment,
    write_path: WritePath,
    has_relay: bool,
    changed: ChangedBoundaries,
    /// Those that remove events; nothing: unknown.
    boundaries: Option<BTreeSet<BoundaryHash>>,
    /// The last event id when the previous round began.
    saved: u64,
}

impl LeaderTask for Trimmer {
    async fn round(&mut self, term: &mut Term) -> ControlFlow<()> {
        if !term.may_decide(&self.write_path).await {
            return ControlFlow::Continue(());
        }
        let trims = self.plan().await.unwrap_or_else(|fault| {
            tracing::error!(%fault, "cannot find the events that retention removes");
            Vec::new()
        });
        if !self.trim(trims).await {
            tokio::time::sleep(ROUND).await;
        }
        ControlFlow::Continue(())
    }
}

impl Trimmer {
    async fn plan(&mut self) -> Result<Vec<Trim>, Fault> {
        self.boundaries = self.changed.take_with(self.boundaries.take());
        let leading = self.write_path.leading().borrow().clone();
        let has_work = self.boundaries.as_ref().is_none_or(|known| !known.is_empty());
        let Some(leading) = leading.filter(|_| has_work) else { return Ok(Vec::new()) };
        let (db, known, has_relay) = (self.raft.database(), self.boundaries.take(), self.has_relay);
        let (now_ms, is_alone) = (leading.clock.now_ms(), self.raft.clocks().is_alone());
        let search = move || {
            let snapshot = db.snapshot()?;
            let mut boundaries =
                read::boundaries_among(&*snapshot, known.as_ref(), None, usize::MAX)?.boundaries;
            boundaries
                .retain(|known| known.state == BoundaryState::Active && known.definition.removes_events());
            let mut trims = Vec::new();
            for boundary in &boundaries {
                // Age and expiry wait until other members confirm the time. Alone, an age limit pauses itself instead.
                if !leading.may_remove
                    && (boundary.definition.policy.max_age_ms.is_some() && !is_alone
                        || retention::removes_expired(&*snapshot, boundary, now_ms)?)
                {
                    continue;
                }
                let step = retention::next_step(&*snapshot, boundary, has_relay, now_ms)?;
                let (boundary, incarnation) = (boundary.hash(), boundary.incarnation);
                trims.extend(step.map(|step| Trim { time_ms: 0, boundary, incarnation, step: Some(step) }));
            }
            Ok::<_, Fault>((boundaries.iter().map(|known| known.hash()).collect(), trims))
        };
        let (boundaries, trims) = self.environment.blocking(search).await?;
        self.boundaries = Some(boundaries);
        Ok(trims)
    }

    /// Takes steps in turn, each boundary at least one; whether any has more to remove.
    async fn trim(&mut self, trims: Vec<Trim>) -> bool {
        let last_id = || self.raft.progress().borrow().last_event_id;
        let (began, mut first_steps, mut saved) = (Instant::now(), trims.len(), last_id());
        let idle_at = std::mem::replace(&mut self.saved, saved);
        let (mut trims, mut until) = (VecDeque::from(trims), began);
        while (first_steps > 0 || Instant::now() < until)
            && let Some(mut trim) = trims.pop_front()
        {
            if first_steps > 0 {
                // Thousands of small boundaries must leave time for a busy one.
                (first_steps, until) = (first_steps - 1, began + ROUND + 4 * began.elapsed());
            }
            // More than was saved during the previous step, so that retention outpaces any load.
            let before = std::mem::replace(&mut saved, last_id());
            let events = if saved == idle_at { IDLE_STEP } else { ((saved - before) / 2 * 3).max(BUSY_STEP) };
            trim.step = trim
                .step
                .map(|step| TrimStep { events_max: events.min(TrimStep::EVENTS_MAX.into()) as u32, ..step });
            let request = WriteRequest::Single(UnstampedCommand::Group(GroupRequest::RemoveSettled(trim)));
            match self.write_path.submit(request, Instant::now() + STEP_TIMEOUT).await {
                Ok(WriteAnswer::Group(GroupAnswer::RemovedSettled(RemoveSettledOutcome::Removed {
                    more: true,
                }))) => trims.push_back(trim),
                Ok(_) => {}
                Err(error) => {
                    tracing::debug!(%error, "could not remove old events");
                    return false;
                }
            }
            tokio::time::sleep(STEP_PAUSE).await;
        }
        !trims.is_empty()
    }
}
