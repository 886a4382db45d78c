//! A boundary that keeps few events: one client saves, decides on old positions, reads, holds events and changes the limit.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::v1::{self, catch_up_subscribe_to_events_response::Item, delete_position_request::Owner};
use tidemark_storage::Position;
use tokio::time::{Instant, sleep, timeout};

use super::{ATTEMPT, Nodes, Request, to_message};
use crate::history::{History, KEPT_EVENTS_MIN, Retained, position};

const SUBSCRIBER: &str = "holder";

/// The client of one boundary, which it creates.
pub struct RetentionClient<N> {
    boundary: String,
    nodes: N,
    random: SmallRng,
    saved: Vec<Position>,
    hold: Option<Position>,
    steps: Vec<Retained>,
}

impl<N: Nodes> RetentionClient<N> {
    /// A client of `boundary`, which no other client uses.
    pub fn new(seed: u64, nodes: N, boundary: String) -> Self {
        let (random, hold) = (SmallRng::seed_from_u64(seed), Some(Position::START));
        Self { boundary, nodes, random, saved: Vec::new(), hold, steps: vec![Retained::Holds(hold)] }
    }

    /// Works until `until`.
    pub async fn run(mut self, history: Arc<Mutex<History>>, until: Instant) {
        let mut is_created = false;
        while Instant::now() < until {
            sleep(Duration::from_millis(self.random.random_range(1..120))).await;
            match self.random.random_range(0..100) {
                _ if !is_created => is_created = self.create().await.is_some(),
                0..55 => _ = self.save().await,
                55..72 => _ = self.read().await,
                72..80 => _ = timeout(ATTEMPT, self.subscribe()).await,
                80..94 => _ = self.commit().await,
                94..99 => self.change().await,
                _ => self.release().await,
            }
        }
        history.lock().retained.push(self.steps);
    }

    async fn ask<R: Request>(&mut self, request: R) -> Option<R::Response> {
        let node = self.random.random_range(1..=self.nodes.count());
        self.nodes.ask(node, request, Instant::now() + ATTEMPT).await.ok()?.ok()
    }

    /// One of the last `count` events that were acknowledged.
    fn recent(&mut self, count: usize) -> Option<Position> {
        self.saved.iter().rev().nth(self.random.random_range(0..count)).copied()
    }

    async fn create(&mut self) -> Option<()> {
        let retention =
            v1::Retention { max_events: Some(KEPT_EVENTS_MIN), partial_history: true, ..Default::default() };
        let definition = v1::BoundaryDefinition {
            name: self.boundary.clone(),
            retention: Some(retention),
            ..Default::default()
        };
        self.ask(v1::CreateBoundaryRequest { definition: Some(definition), wait_ms: None }).await?;
        self.commit().await
    }

    async fn save(&mut self) -> Option<()> {
        let seat = self.random.random_range(0..16);
        let after = self.recent(24).filter(|_| self.random.random_bool(0.5));
        let query = v1::Query { text: format!("seat={seat}"), ..Default::default() };
        let condition = after.map(|after| v1::Observation {
            query: Some(query),
            position: None,
            after: Some(to_message(after)),
        });
        let event = v1::EventToSave {
            event_type: "Booked".to_owned(),
            data: format!(r#"{{"seat":{seat}}}"#).into(),
            ..Default::default()
        };
        let request = v1::SaveEventsRequest {
            boundary: self.boundary.clone(),
            events: vec![event],
            consistency: Vec::from_iter(condition),
            ..Default::default()
        };
        let position = position(self.ask(request).await?.log_position?);
        self.saved.push(position);
        self.steps.push(Retained::Saved { position, seat, after });
        Some(())
    }

    async fn read(&mut self) -> Option<()> {
        let from = self.recent(24).filter(|_| self.random.random_bool(0.5));
        let request = v1::GetEventsRequest {
            boundary: self.boundary.clone(),
            from_position: from.map(to_message),
            count: 10_000,
            ..Default::default()
        };
        let page = self.ask(request).await.filter(|page| !page.has_more)?;
        self.note_read(from.map(Position::just_before), &page.events, page.read_state?.removed_to);
        Some(())
    }

    async fn subscribe(&mut self) -> Option<()> {
        let after = self.recent(24)?;
        let request = v1::CatchUpSubscribeToEventsRequest {
            boundary: self.boundary.clone(),
            after_position: Some(to_message(after)),
            ..Default::default()
        };
        let mut messages = self.nodes.subscribe(self.random.random_range(1..=self.nodes.count()), request)?;
        let (mut events, mut cut) = (Vec::new(), None);
        loop {
            match messages.recv().await?.ok()?.item? {
                Item::Started(started) => cut = started.removed_to,
                Item::Events(batch) => events.extend(batch.into_events().ok()?),
                Item::Heartbeat(_) => {}
                Item::CaughtUp(_) => break,
            }
        }
        self.note_read(Some(after), &events, cut);
        Some(())
    }

    fn note_read(&mut self, after: Option<Position>, events: &[v1::Event], cut: Option<v1::Position>) {
        let events = events.iter().filter_map(|event| event.position.map(position)).collect();
        self.steps.push(Retained::Read { after, events, cut: cut.map_or(Position::NONE, position) });
    }

    async fn commit(&mut self) -> Option<()> {
        self.hold = Some(self.hold?).max(self.recent(6));
        self.steps.push(Retained::Holds(self.hold));
        let (boundary, position) = (self.boundary.clone(), self.hold.map(to_message));
        self.ask(v1::CommitPositionRequest {
            boundary,
            subscriber_name: SUBSCRIBER.to_owned(),
            position,
            ..Default::default()
        })
        .await
        .map(drop)
    }

    async fn release(&mut self) {
        self.hold = None;
        self.steps.push(Retained::Holds(None));
        let owner = Some(Owner::SubscriberName(SUBSCRIBER.to_owned()));
        self.ask(v1::DeletePositionRequest { boundary: self.boundary.clone(), owner, confirm: true }).await;
    }

    async fn change(&mut self) {
        let request = v1::ChangeBoundaryRequest {
            name: self.boundary.clone(),
            max_events: Some(self.random.random_range(KEPT_EVENTS_MIN..8)),
            paused: Some(self.random.random_bool(0.15)),
            confirm: true,
            ..Default::default()
        };
        self.ask(request).await;
    }
}
