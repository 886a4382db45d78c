//! Proposes the floors of groups that have only passed events of others. Nobody waits for those, so they share an entry.

use std::time::Duration;

use tidemark_raft::environment::Executor;
use tidemark_state_machine::{
    FloorOutcome,
    command::{AdvanceFloors, FloorAdvance},
    consumer_group::GROUPS_MAX,
};
use tidemark_storage::EventId;
use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};

use crate::write_path::{GroupAnswer, GroupRequest, UnstampedCommand, WriteAnswer, WritePath, WriteRequest};

/// How long the first floor waits for others.
const GATHERS_FOR: Duration = Duration::from_millis(100);

/// How long an advance may take; another one follows anyway.
const ADVANCE_TIMEOUT: Duration = Duration::from_secs(10);

/// An advance, and the incarnation of its boundary.
type Advance = (FloorAdvance, EventId);

struct Waiting {
    term: u64,
    advance: Advance,
    reply: oneshot::Sender<FloorOutcome>,
}

#[derive(Clone)]
pub(super) struct IdleFloors(mpsc::Sender<Waiting>);

impl IdleFloors {
    pub(super) fn start(write_path: WritePath, executor: &dyn Executor) -> Self {
        let (sender, mut inbox) = mpsc::channel::<Waiting>(GROUPS_MAX);
        executor.spawn(Box::pin(async move {
            while let Some(first) = inbox.recv().await {
                tokio::time::sleep(GATHERS_FOR).await;
                let (term, mut all) = (first.term, vec![first]);
                // Groups of another leadership get no outcome, and try again.
                all.extend(
                    (1..GROUPS_MAX).map_while(|_| inbox.try_recv().ok()).filter(|next| next.term == term),
                );
                let (advances, replies): (_, Vec<_>) =
                    all.into_iter().map(|one| (one.advance, one.reply)).unzip();
                let outcomes = propose(&write_path, term, advances).await.unwrap_or_default();
                for (reply, outcome) in replies.into_iter().zip(outcomes) {
                    let _ = reply.send(outcome);
                }
            }
        }));
        Self(sender)
    }

    /// Nothing if the outcome is unknown.
    pub(super) async fn advance(&self, term: u64, advance: Advance) -> Option<FloorOutcome> {
        let (reply, outcome) = oneshot::channel();
        self.0.send(Waiting { term, advance, reply }).await.ok()?;
        outcome.await.ok()
    }
}

/// Proposes `advances` at once, under the leadership of `term`.
pub(super) async fn propose(
    write_path: &WritePath,
    term: u64,
    advances: Vec<Advance>,
) -> Option<Vec<FloorOutcome>> {
    let (advances, incarnations) = advances.into_iter().unzip();
    let request = GroupRequest::Advance { term, advance: AdvanceFloors { time_ms: 0, advances } };
    let request = WriteRequest::Single(UnstampedCommand::Group(request.within(incarnations)));
    match write_path.submit(request, Instant::now() + ADVANCE_TIMEOUT).await {
        Ok(WriteAnswer::Group(GroupAnswer::Advanced(outcomes))) => Some(outcomes),
        Ok(_) | Err(_) => None,
    }
}
