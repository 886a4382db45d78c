//! A live subscription beside the import: it must have every event once and in order, whichever node served it.

use std::{collections::BTreeSet, time::Duration};

use tidemark_client::{Client, Received, v1};
use tokio::{sync::watch, task::JoinHandle, time::timeout};

use super::{BOUNDARY, ledger::Record};

/// What came.
#[derive(Clone, Debug, Default)]
pub struct Followed {
    /// Events in the order in which they came.
    pub records: Vec<Record>,
    /// Their positions.
    pub positions: Vec<(i64, i64)>,
    /// The nodes that served it.
    pub nodes: BTreeSet<u64>,
}

/// The subscription while it runs.
pub struct Follower {
    followed: watch::Receiver<Followed>,
    task: JoinHandle<()>,
}

impl Follower {
    /// Subscribes to everything that is imported.
    pub fn start(client: Client) -> Self {
        let (sender, followed) = watch::channel(Followed::default());
        let task = tokio::spawn(async move {
            let mut subscription = client.subscribe(v1::CatchUpSubscribeToEventsRequest {
                boundary: BOUNDARY.to_owned(),
                after_position: Some(v1::Position::default()),
                ..Default::default()
            });
            loop {
                match subscription.next().await {
                    Ok(Received::Event(event)) => {
                        let at = event.position.unwrap_or_default();
                        sender.send_modify(|followed| {
                            followed.records.push(Record::new(&event.event_id, &event.data));
                            followed.positions.push((at.commit_position, at.prepare_position));
                            followed.nodes.extend(subscription.node_id());
                        });
                    }
                    Ok(Received::CaughtUp { .. } | Received::Heartbeat { .. }) => {}
                    // What is missing then shows in the comparison.
                    Err(error) => return tracing::warn!(%error, "the subscription ended"),
                }
            }
        });
        Self { followed, task }
    }

    /// Waits until that many events have come, at most for `patience`, and gives all that did.
    pub async fn finish(mut self, count: usize, patience: Duration) -> Followed {
        let all = self.followed.wait_for(|followed| followed.records.len() >= count);
        // One that lacks some is judged by what it has.
        let _ = timeout(patience, all).await;
        self.task.abort();
        self.followed.borrow().clone()
    }
}
