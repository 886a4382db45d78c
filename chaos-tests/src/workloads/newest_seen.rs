//! Reads the newest match of a query, on which a client bases its decision.

use std::time::Duration;

use rand::RngExt;
use tidemark_proto::v1;
use tokio::time::Instant;

use super::{
    Nodes,
    attempts::{ATTEMPT, Caller},
    reads, saves,
};
use crate::history::{Level, Lookup, Observation, Query, SeenEvent};

/// How long a client thinks at most between what it has seen and what it decides.
const DECIDES_WITHIN: Duration = Duration::from_millis(20);

/// What a client has seen.
pub(super) struct NewestSeen {
    /// Where that is.
    pub(super) observation: Observation,
    /// Nothing: there is none.
    pub(super) event: Option<SeenEvent>,
}

impl<N: Nodes> Caller<N> {
    /// The newest match of a query, fresh or as old as a node happens to be. Nothing if there is no answer.
    pub(super) async fn newest(&mut self, boundary: &str, query: Query) -> Option<NewestSeen> {
        let node = self.random.random_range(1..=self.nodes.count());
        let (level, wire) = if self.random.random_bool(0.8) {
            (Level::Linearizable, v1::read_consistency::Level::Linearizable(v1::Linearizable {}))
        } else {
            (Level::Local, v1::read_consistency::Level::Local(v1::Local {}))
        };
        let (began, deadline) = (self.nodes.now(), Instant::now() + ATTEMPT);
        self.travel().await;
        let asked = saves::query(&query);
        let newest = reads::newest(&self.nodes, node, boundary, asked, wire, deadline).await;
        self.travel().await;
        let (ended, (position, event)) = (self.nodes.now(), newest?);
        self.history.lock().lookups.push(Lookup { query: query.clone(), level, began, ended, position });
        tokio::time::sleep(self.random.random_range(Duration::ZERO..=DECIDES_WITHIN)).await;
        Some(NewestSeen { observation: Observation { query, position }, event })
    }
}
