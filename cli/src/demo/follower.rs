//! A live subscription during the import. It must receive every event once and in order, across a change of nodes.

use std::{collections::BTreeSet, time::Duration};

use tidemark_client::{Client, Error, Received, v1};
use tokio::{sync::watch, task::JoinHandle, time::timeout};

use super::{BOUNDARY, ledger::Record};

/// What the subscription received.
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
                    Ok(_) => {}
                    // A slow machine may have no leader for longer than the client waits. The next call goes on at the same position.
                    Err(Error::Unavailable { .. }) => {}
                    // What is missing then shows in the comparison.
                    Err(error) => return tracing::warn!(%error, "the subscription ended"),
                }
            }
        });
        Self { followed, task }
    }

    /// Waits at most `patience` for the given number of events, and returns all that arrived.
    pub async fn finish(mut self, count: usize, patience: Duration) -> Followed {
        let all = self.followed.wait_for(|followed| followed.records.len() >= count);
        // One that lacks some is judged by what it has.
        let _ = timeout(patience, all).await;
        self.task.abort();
        self.followed.borrow().clone()
    }
}
