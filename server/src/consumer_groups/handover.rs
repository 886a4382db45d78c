//! Passes the ordered groups from one leader to the next (ADR 059).
//!
//! **Invariant**: no leader delivers to an ordered group while the row of a handover exists, or may still be committed. So whoever
//! finds the row knows all that consumers hold.

use std::{ops::ControlFlow, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::join_all;
use prost::Message as _;
use tidemark_proto::record::{self, HandOverGroups, HandoverRow, HeldEvents};
use tidemark_raft::{Handover, Leadership, environment::Executor};
use tidemark_state_machine::{
    Fault,
    command::{ChangeGroups, GroupChange},
    seeded,
    timeline::Timeline,
};
use tidemark_storage::{Direction, KeyRange, Position, tables};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{Instant, sleep, timeout},
};

use super::{GroupKey, GroupTask, Groups, dispatcher::Message, doubts::LeadershipStart};
use crate::write_path::{ActiveLeadership, GroupRequest, UnstampedCommand, WriteAnswer, WriteRequest};

/// How long consumers get for their settlements before their leader or their node leaves.
pub(crate) const SETTLES_WITHIN: Duration = Duration::from_millis(500);

/// After this time a handover goes ahead without its row.
const PREPARES_WITHIN: Duration = Duration::from_millis(1_500);

/// Between two attempts to remove the row.
const PAUSE: Duration = Duration::from_millis(50);

/// The events that one leader lists. A group for which there is no room waits as a whole.
const LISTED_MAX: usize = 20_000;

/// What the consumers of a group may hold, and for how long. No positions: any event.
pub(super) type Holding = (Vec<Position>, Duration);

type Began = watch::Sender<Option<Arc<LeadershipStart>>>;

/// Announces each leadership of this node in `began`, and prepares its planned end.
pub(super) fn start(groups: Groups, began: Began, executor: &dyn Executor) {
    let mut handovers = groups.shared.raft.drain().planned_handovers();
    let (mut leading, mut leadership) = (groups.shared.write_path.leading(), groups.shared.raft.leadership());
    executor.spawn(Box::pin(async move {
        let mut led = None;
        loop {
            let current = leading.borrow_and_update().clone();
            if let Some(current) = current.filter(|current| Some(current.term) > led) {
                led = Some(current.term);
                let leads = Leadership::Ready { term: current.term };
                tokio::select! {
                    _ = leadership.wait_for(|now| *now != leads) => {}
                    () = groups.lead(current, &began, &mut handovers) => {}
                }
            }
            tokio::select! {
                biased;
                changed = leading.changed() => if changed.is_err() { return },
                Some(_) = handovers.recv() => {}
            }
        }
    }));
}

impl Groups {
    async fn lead(
        &self,
        leading: ActiveLeadership,
        began: &Began,
        handovers: &mut mpsc::Receiver<oneshot::Sender<Handover>>,
    ) {
        let found = self
            .read_row()
            .inspect_err(|fault| tracing::error!(%fault, "cannot read the handover of groups"));
        let mut has_row = !matches!(found, Ok(None));
        let start = Arc::new(LeadershipStart::new(leading, found.unwrap_or_default()));
        began.send_replace(Some(Arc::clone(&start)));
        loop {
            let resume = async {
                while has_row && !seeded!(HandoverKept) && !self.write_row(start.term, Bytes::new()).await {
                    sleep(PAUSE).await;
                }
                has_row = false;
                self.shared.delivers_in.send_replace(Some(start.term));
                std::future::pending().await
            };
            let reply = tokio::select! {
                Some(reply) = handovers.recv() => reply,
                never = resume => never,
            };
            if !self.may_have_groups() {
                continue;
            }
            has_row = true;
            if !seeded!(DeliversAfterHandover) {
                self.shared.delivers_in.send_replace(None);
            }
            if timeout(PREPARES_WITHIN, self.prepare(&start)).await != Ok(true) {
                tracing::info!(
                    "ordered groups were not handed over: their unsettled values may wait for the next leader"
                );
            }
            let mut waiting = Some(reply);
            while let Some(reply) = waiting.take() {
                let (mut attempt, handover) = oneshot::channel();
                let _ = reply.send(handover);
                // A node may be told to stop while it hands over for another reason.
                tokio::select! {
                    () = attempt.closed() => {}
                    Some(next) = handovers.recv() => waiting = Some(next),
                }
            }
        }
    }

    /// A row from before a restore is returned empty: its cluster may have gone on delivering.
    fn read_row(&self) -> Result<Option<HandoverRow>, Fault> {
        let db = self.shared.raft.database();
        let Some(row) = db.get(&tables::handover_key())? else { return Ok(None) };
        let restored_id = Timeline::read(&*db)?.ancestors().last().map(|ancestor| ancestor.last_event_id);
        Ok(Some(
            HandoverRow::decode(row)
                .ok()
                .filter(|row| restored_id < Some(row.last_event_id))
                .unwrap_or_default(),
        ))
    }

    fn may_have_groups(&self) -> bool {
        let (table, mut found) =
            (KeyRange::new(vec![tables::CONSUMER_GROUPS], vec![tables::CONSUMER_GROUPS + 1]), false);
        let scanned = self.shared.raft.database().snapshot().and_then(|view| {
            view.scan(&table, Direction::Ascending, &mut |_, _| {
                found = true;
                ControlFlow::Break(())
            })
        });
        found || scanned.is_err()
    }

    /// Whether it is committed.
    async fn write_row(&self, term: u64, row: Bytes) -> bool {
        let change = GroupChange::HandOver(HandOverGroups { time_ms: 0, row });
        let request = GroupRequest::Change {
            term: Some(term),
            change: ChangeGroups { change, incarnations: Vec::new() },
        };
        let request = WriteRequest::Single(UnstampedCommand::Group(request));
        let written = self.shared.write_path.submit(request, Instant::now() + PREPARES_WITHIN).await;
        matches!(written, Ok(WriteAnswer::Group(_)))
    }

    fn ordered_tasks(&self, term: u64) -> Vec<(GroupKey, GroupTask)> {
        let running = self.running.lock();
        let ordered = running.iter().filter(|(_, task)| task.term == term && !task.holds_for.is_zero());
        ordered.map(|(key, task)| (*key, task.clone())).collect()
    }

    /// Waits for settlements, and logs what consumers hold then.
    async fn prepare(&self, start: &LeadershipStart) -> bool {
        let tasks = self.ordered_tasks(start.term);
        let holdings = join_all(tasks.iter().map(|(_, task)| task.holding())).await;
        let (mut groups, mut room) = (Vec::new(), LISTED_MAX);
        for ((key, task), (mut positions, held_for)) in tasks.iter().zip(holdings) {
            if positions.len() > room {
                positions.clear();
            }
            room -= positions.len();
            let to_record = |Position { commit_position, prepare_position }| record::Position {
                commit_position,
                prepare_position,
            };
            groups.extend((!held_for.is_zero()).then(|| HeldEvents {
                boundary_hash: key.boundary.0,
                incarnation: key.incarnation.get(),
                epoch: key.epoch.get(),
                revision: task.revision,
                positions: positions.into_iter().map(to_record).collect(),
                held_for_ms: held_for.as_millis() as u64 + 1,
            }));
        }
        let row = start.hand_over(groups, self.shared.raft.progress().borrow().last_event_id);
        self.write_row(start.term, row.encode_to_vec().into()).await
    }
}

impl GroupTask {
    async fn holding(&self) -> Holding {
        let (reply, answer) = oneshot::channel();
        // A task that has ended drops the reply.
        let _ = self.inbox.send(Message::HandOver(reply)).await;
        answer.await.unwrap_or_else(|_| (Vec::new(), self.consumed_for().unwrap_or(self.holds_for)))
    }
}
