//! Runs a task whenever this node leads.

use std::ops::ControlFlow;

use tidemark_raft::Leadership;
use tokio::sync::watch;

use crate::write_path::WritePath;

/// Work that a node repeats while it leads.
pub(crate) trait LeaderTask {
    /// Does the work once and waits until more is due. `Break` ends the task for good.
    fn round(&mut self, term: &mut Term) -> impl Future<Output = ControlFlow<()>> + Send;
}

/// The leadership under which a round began.
pub(crate) struct Term {
    pub(crate) number: u64,
    leadership: watch::Receiver<Leadership>,
}

impl Term {
    /// Waits until this leadership is over or the node stops.
    pub(crate) async fn ended(&mut self) {
        let leading = Leadership::Ready { term: self.number };
        let _ = self.leadership.wait_for(|now| *now != leading).await;
    }

    /// Waits until this node may decide and remove by itself. False: the leadership has ended first.
    pub(crate) async fn may_decide(&mut self, write_path: &WritePath) -> bool {
        tokio::select! {
            biased;
            () = write_path.may_decide() => true,
            () = self.ended() => false,
        }
    }
}

/// Starts one round of `task` after the other, each only when this node leads. A round is never cancelled.
pub(crate) async fn while_leading(mut leadership: watch::Receiver<Leadership>, mut task: impl LeaderTask) {
    // After the node has stopped, the channel keeps its last value, which may say that the node leads.
    while leadership.has_changed().is_ok() {
        let current = *leadership.borrow_and_update();
        let goes_on = match current {
            Leadership::Ready { term } => {
                task.round(&mut Term { number: term, leadership: leadership.clone() }).await.is_continue()
            }
            Leadership::Preparing | Leadership::Following { .. } | Leadership::Unknown => {
                leadership.changed().await.is_ok()
            }
        };
        if !goes_on {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{pin::pin, sync::mpsc};

    use futures::FutureExt;

    use super::*;

    /// Reports the term of each round, until no one listens.
    impl LeaderTask for mpsc::SyncSender<u64> {
        async fn round(&mut self, term: &mut Term) -> ControlFlow<()> {
            if self.try_send(term.number).is_err() {
                return ControlFlow::Break(());
            }
            term.ended().await;
            ControlFlow::Continue(())
        }
    }

    #[test]
    fn rounds_run_under_each_leadership_and_end_with_the_node() {
        let (node, leadership) = watch::channel(Leadership::Unknown);
        let (task, rounds) = mpsc::sync_channel(8);
        let mut running = pin!(while_leading(leadership, task));
        let ready = |term| Leadership::Ready { term };
        for now in [Leadership::Preparing, ready(1), Leadership::Following { leader: 2 }, ready(3), ready(5)]
        {
            node.send_replace(now);
            assert_eq!(running.as_mut().now_or_never(), None);
        }
        drop(node);
        assert_eq!(running.now_or_never(), Some(()));
        assert_eq!(Vec::from_iter(rounds.try_iter()), [1, 3, 5]);
    }

    #[test]
    fn a_task_ends_itself() {
        let (_node, leadership) = watch::channel(Leadership::Ready { term: 1 });
        let (task, _) = mpsc::sync_channel(1);
        assert_eq!(while_leading(leadership, task).now_or_never(), Some(()));
    }
}
