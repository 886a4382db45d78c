//! A boundary with two consumer groups, of which one is ordered: a client saves events, consumers of both groups come and go,
//! and at the end nothing is left to settle.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::v1;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{
    ATTEMPT, Nodes,
    consumer::{ACK_TIMEOUT, Consumer},
};
use crate::history::{Consumed, History};

/// The field that orders one of the groups. Some events have none.
const CUSTOMER_KEY: &str = "customer";

/// Its values: few, so that events wait for each other.
const CUSTOMERS: u64 = 3;

/// Deliveries of one event.
const MAX_ATTEMPTS: u32 = 3;

/// Consumers of each group.
const CONSUMERS: u64 = 2;

/// Everything is settled within this time after all is repaired.
const ENDS_WITHIN: Duration = Duration::from_secs(25);

/// Between two looks at what is left.
const LOOK: Duration = Duration::from_millis(250);

/// The client, which also looks after the consumers.
pub struct Groups<N> {
    nodes: N,
    boundary: String,
    history: Arc<Mutex<History>>,
    random: SmallRng,
    saves: u64,
}

impl<N: Nodes> Groups<N> {
    /// A client that writes what it and the consumers do and see into `history`.
    pub fn new(seed: u64, nodes: N, boundary: &str, history: Arc<Mutex<History>>) -> Self {
        let group = |name: &str, ordered_by: Option<&str>| Consumed {
            group: name.to_owned(),
            ordered_by: ordered_by.map(str::to_owned),
            max_attempts: MAX_ATTEMPTS,
            ack_timeout: ACK_TIMEOUT,
            steps: Vec::new(),
            parked: None,
            steps_before: 0,
        };
        history.lock().consumed = vec![group("unordered", None), group("ordered", Some(CUSTOMER_KEY))];
        let (boundary, random) = (boundary.to_owned(), SmallRng::seed_from_u64(seed));
        Self { nodes, boundary, history, random, saves: 0 }
    }

    /// Saves events until `until`; then waits until the consumers have settled all of them.
    pub async fn run(mut self, until: Instant) {
        let is_over = CancellationToken::new();
        let definitions: Vec<_> = self.history.lock().consumed.iter().map(definition).collect();
        let mut consumers = Vec::new();
        for (group, definition) in definitions.iter().enumerate() {
            for _ in 0..CONSUMERS {
                let number = consumers.len() as u64;
                let (nodes, history) = (self.nodes.clone(), Arc::clone(&self.history));
                let (seed, definition) = (self.random.random(), definition.clone());
                let consumer =
                    Consumer::new(number, (group, definition), seed, nodes, &self.boundary, history);
                consumers.push(tokio::spawn(consumer.run(until, is_over.clone())));
            }
        }
        while Instant::now() < until {
            let pause = Duration::from_millis(50)..Duration::from_millis(800);
            tokio::time::sleep(self.random.random_range(pause)).await;
            self.save().await;
        }
        for (group, definition) in definitions.iter().enumerate() {
            while !self.finish(group, &definition.name).await && Instant::now() < until + ENDS_WITHIN {
                tokio::time::sleep(LOOK).await;
            }
        }
        is_over.cancel();
        for consumer in consumers {
            consumer.await.expect("a consumer does not panic");
        }
    }

    fn any_node(&mut self) -> u64 {
        self.random.random_range(1..=self.nodes.count())
    }

    async fn save(&mut self) {
        let events: Vec<_> = (0..self.random.random_range(1..=3)).map(|_| self.event()).collect();
        let event_ids: Vec<_> = events.iter().map(|event| event.event_id.clone()).collect();
        let request = v1::SaveEventsRequest { boundary: self.boundary.clone(), events, ..Default::default() };
        let (node, deadline) = (self.any_node(), Instant::now() + ATTEMPT);
        let saved = self.nodes.ask(node, request, deadline).await;
        // An unacknowledged save may still be written; the consumers settle its events too.
        if let Ok(Ok(_)) = saved {
            self.history.lock().jobs.extend(event_ids);
        }
    }

    fn event(&mut self) -> v1::EventToSave {
        self.saves += 1;
        let data = match self.random.random_range(0..=CUSTOMERS) {
            0 => "{}".to_owned(),
            customer => format!("{{\"{CUSTOMER_KEY}\":\"c{customer}\"}}"),
        };
        v1::EventToSave {
            event_id: format!("job-{}", self.saves),
            event_type: "Ordered".to_owned(),
            data: data.into_bytes().into(),
            ..Default::default()
        }
    }

    /// Notes what a group has parked if nothing is left to settle; whether that is so.
    async fn finish(&mut self, group: usize, name: &str) -> bool {
        let steps_before = self.history.lock().consumed[group].steps.len();
        let request =
            v1::GetGroupRequest { boundary: self.boundary.clone(), name: name.to_owned(), consistency: None };
        let (node, deadline) = (self.any_node(), Instant::now() + ATTEMPT);
        let described = self.nodes.ask(node, request, deadline).await;
        let Ok(Ok(v1::GetGroupResponse { group: Some(state) })) = described else { return false };
        if state.backlog + state.retrying + state.in_flight > 0 {
            return false;
        }
        let request = v1::ListParkedRequest {
            boundary: self.boundary.clone(),
            group: name.to_owned(),
            from_position: None,
            count: 10_000,
            consistency: None,
        };
        let listed = self.nodes.ask(node, request, deadline).await;
        let Ok(Ok(page)) = listed else { return false };
        let parked = page.events.into_iter().map(|parked| {
            let event = parked.event.expect("events of this boundary do not expire");
            (event.event_id, parked.attempts)
        });
        let consumed = &mut self.history.lock().consumed[group];
        (consumed.parked, consumed.steps_before) = (Some(parked.collect()), steps_before);
        true
    }
}

fn definition(group: &Consumed) -> v1::GroupDefinition {
    v1::GroupDefinition {
        name: group.group.clone(),
        query: None,
        ack_timeout_ms: u64::try_from(group.ack_timeout.as_millis()).expect("it is short"),
        max_attempts: group.max_attempts,
        shortest_backoff_ms: 50,
        longest_backoff_ms: 400,
        max_in_flight: 100,
        ordered_by: group.ordered_by.clone().unwrap_or_default(),
    }
}
