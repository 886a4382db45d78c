//! Proposes the settlements of all groups, one command at a time. Those that arrive meanwhile share the next command.

use std::time::Duration;

use tidemark_raft::environment::Executor;
use tidemark_state_machine::{
    GroupSettled,
    command::{GroupSettlements, Settle},
};
use tidemark_storage::EventId;
use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};

use crate::write_path::{
    GroupAnswer, GroupRequest, SubmitError, UnstampedCommand, WriteAnswer, WritePath, WriteRequest,
};

/// Groups whose settlements go into one command. Each brings at most [`SETTLEMENTS_MAX`].
const GROUPS_AT_ONCE: usize = 8;

/// Settlements that a group takes into the log at once.
pub(super) const SETTLEMENTS_MAX: usize = 256;

/// Groups that wait for the command that is under way; further senders wait for room.
const WAITING: usize = 256;

/// How long a command may wait in the queue of the leader, each time.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

/// The pause before a full queue is tried again.
const QUEUE_PAUSE: Duration = Duration::from_millis(50);

struct Waiting {
    term: u64,
    incarnation: EventId,
    group: GroupSettlements,
    reply: oneshot::Sender<GroupSettled>,
}

/// Proposes settlements.
#[derive(Clone)]
pub(super) struct Settler {
    inbox: mpsc::Sender<Waiting>,
}

impl Settler {
    pub(super) fn start(write_path: WritePath, executor: &dyn Executor) -> Self {
        let (inbox, waiting) = mpsc::channel(WAITING);
        executor.spawn(Box::pin(run(write_path, waiting)));
        Self { inbox }
    }

    /// Settles deliveries that were made under the leadership of `term`; nothing if the outcome is unknown, or if that
    /// leadership is over.
    pub(super) async fn settle(
        &self,
        term: u64,
        incarnation: EventId,
        group: GroupSettlements,
    ) -> Option<GroupSettled> {
        let (reply, answer) = oneshot::channel();
        self.inbox.send(Waiting { term, incarnation, group, reply }).await.ok()?;
        answer.await.ok()
    }
}

async fn run(write_path: WritePath, mut inbox: mpsc::Receiver<Waiting>) {
    let mut waiting = Vec::new();
    while inbox.recv_many(&mut waiting, GROUPS_AT_ONCE).await > 0 {
        let term = waiting.iter().map(|waiting| waiting.term).max().unwrap_or(0);
        // Those of an earlier leadership are dropped, and with them their replies.
        waiting.retain(|waiting| waiting.term == term);
        let groups = waiting.iter().map(|waiting| waiting.group.clone()).collect();
        let incarnations = waiting.iter().map(|waiting| waiting.incarnation).collect();
        let request = GroupRequest::Settle { term, settle: Settle { time_ms: 0, groups } };
        let outcomes = submit(&write_path, request.within(incarnations)).await;
        let outcomes = outcomes.filter(|outcomes| outcomes.len() == waiting.len()).unwrap_or_default();
        for (waiting, outcome) in std::mem::take(&mut waiting).into_iter().zip(outcomes) {
            // The group may be served no more.
            let _ = waiting.reply.send(outcome);
        }
    }
}

async fn submit(write_path: &WritePath, settle: GroupRequest) -> Option<Vec<GroupSettled>> {
    loop {
        let request = WriteRequest::Single(UnstampedCommand::Group(settle.clone()));
        match write_path.submit(request, Instant::now() + QUEUE_TIMEOUT).await {
            Ok(WriteAnswer::Group(GroupAnswer::Settled(outcomes))) => return Some(outcomes),
            // Nothing was written.
            Err(SubmitError::QueueFull { .. } | SubmitError::Expired) => {
                tokio::time::sleep(QUEUE_PAUSE).await;
            }
            Ok(_) => return None,
            Err(error) => {
                tracing::debug!(%error, "could not settle deliveries");
                return None;
            }
        }
    }
}
