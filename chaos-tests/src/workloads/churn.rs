//! Boundaries that come and go: one client creates, fills, reads and deletes the same few names over and over.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::{ApiError, v1};
use tokio::time::Instant;

use super::{ATTEMPT, Nodes, reads};
use crate::history::{ChurnStep, Churned, History};

/// The client of one name.
pub struct Churn<N> {
    name: String,
    nodes: N,
    history: Arc<Mutex<History>>,
    random: SmallRng,
    saves: u64,
}

impl<N: Nodes> Churn<N> {
    /// A client of the boundary `name`, which no other client uses.
    pub fn new(name: String, seed: u64, nodes: N, history: Arc<Mutex<History>>) -> Self {
        Self { name, nodes, history, random: SmallRng::seed_from_u64(seed), saves: 0 }
    }

    /// Works until `until`.
    pub async fn run(mut self, until: Instant) {
        while Instant::now() < until {
            if !self.create(until).await {
                return;
            }
            for _ in 0..self.random.random_range(1..12) {
                self.pause().await;
                if self.random.random_bool(0.6) { self.save().await } else { self.read().await }
            }
            self.delete(until).await;
        }
    }

    async fn pause(&mut self) {
        tokio::time::sleep(self.random.random_range(Duration::ZERO..Duration::from_millis(300))).await;
    }

    fn note(&self, what: Churned) {
        self.history.lock().churn.push(ChurnStep { boundary: self.name.clone(), what });
    }

    fn any_node(&mut self) -> u64 {
        self.random.random_range(1..=self.nodes.count())
    }

    /// Creates the boundary, as soon as the name is free; whether there was time for it.
    async fn create(&mut self, until: Instant) -> bool {
        while Instant::now() < until {
            let definition = v1::BoundaryDefinition { name: self.name.clone(), ..Default::default() };
            let request = v1::CreateBoundaryRequest { definition: Some(definition), ..Default::default() };
            let (node, deadline) = (self.any_node(), Instant::now() + ATTEMPT);
            let created = self.nodes.ask(node, request, deadline).await;
            if let Ok(Ok(v1::CreateBoundaryResponse { boundary: Some(boundary) })) = created {
                self.note(Churned::Created { incarnation: boundary.incarnation });
                return true;
            }
            self.pause().await;
        }
        false
    }

    async fn save(&mut self) {
        self.saves += 1;
        let event_id = format!("{}-{}", self.name, self.saves);
        let event = v1::EventToSave {
            event_id: event_id.clone(),
            event_type: "Seen".to_owned(),
            data: "{}".into(),
            ..Default::default()
        };
        let request =
            v1::SaveEventsRequest { boundary: self.name.clone(), events: vec![event], ..Default::default() };
        let (node, deadline) = (self.any_node(), Instant::now() + ATTEMPT);
        let saved = self.nodes.ask(node, request, deadline).await;
        let acknowledged = matches!(saved, Ok(Ok(_)));
        self.note(Churned::Saved { event_id, acknowledged });
    }

    async fn read(&mut self) {
        let (node, deadline) = (self.any_node(), Instant::now() + ATTEMPT);
        let level = v1::read_consistency::Level::Linearizable(v1::Linearizable {});
        if let Some(events) = reads::read(&self.nodes, node, &self.name, level, deadline).await {
            self.note(Churned::Read { event_ids: events.into_iter().map(|event| event.event_id).collect() });
        }
    }

    /// Deletes the boundary; once that was tried, it goes on until it is known to be done.
    async fn delete(&mut self, until: Instant) {
        let patience = until + Duration::from_secs(20);
        while Instant::now() < patience {
            let request = v1::DeleteBoundaryRequest { name: self.name.clone() };
            let (node, deadline) = (self.any_node(), Instant::now() + ATTEMPT);
            let deleted = self.nodes.ask(node, request, deadline).await;
            // Gone already: by an attempt whose answer was lost.
            if let Ok(Ok(_) | Err(ApiError::BoundaryUnknown { .. })) = deleted {
                self.note(Churned::Deleted);
                return;
            }
            self.pause().await;
        }
    }
}
