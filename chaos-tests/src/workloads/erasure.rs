//! People register and are forgotten, while other saves depend on their addresses being there.

use std::{sync::Arc, time::Duration};

use futures::future::join;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::v1::{self, attribute::Value, event_to_save::Delivery};
use tidemark_storage::Position;
use tokio::time::{Instant, sleep};

use super::{ATTEMPT, Nodes, Request, to_message};
use crate::history::{ADDRESS_PREFIX, Forgotten, History, position};

/// Saves that race with each erasure, unless one fails earlier.
const RACERS: usize = 16;

/// The client of one boundary, which it creates.
pub struct ErasureClient<N> {
    boundary: String,
    nodes: N,
    random: Mutex<SmallRng>,
    until: Instant,
}

fn query(text: String) -> v1::Query {
    v1::Query { text, ..Default::default() }
}

fn none(text: String) -> Vec<v1::Observation> {
    vec![v1::Observation::at(query(text), to_message(Position::NONE))]
}

fn address(person: u32) -> String {
    format!("{ADDRESS_PREFIX}{person}.")
}

impl<N: Nodes> ErasureClient<N> {
    /// A client of `boundary`, which no other client uses. It works until `until`.
    pub fn new(seed: u64, nodes: N, boundary: String, until: Instant) -> Self {
        Self { boundary, nodes, random: Mutex::new(SmallRng::seed_from_u64(seed)), until }
    }

    /// Forgets one person after the other.
    pub async fn run(self, history: Arc<Mutex<History>>) {
        let definition = Some(v1::BoundaryDefinition { name: self.boundary.clone(), ..Default::default() });
        self.insist(v1::CreateBoundaryRequest { definition, wait_ms: None }).await;
        for person in (0..).step_by(2).take_while(|_| Instant::now() < self.until) {
            let (forgotten, ()) = join(self.forget(person), sleep(Duration::from_secs(2))).await;
            history.lock().forgotten.extend(forgotten);
        }
    }

    async fn ask<R: Request>(&self, request: R) -> Option<R::Response> {
        let node = self.random.lock().random_range(1..=self.nodes.count());
        self.nodes.ask(node, request, Instant::now() + ATTEMPT).await.ok()?.ok()
    }

    async fn insist<R: Request + Clone>(&self, request: R) -> Option<R::Response> {
        while Instant::now() < self.until {
            if let Some(response) = self.ask(request.clone()).await {
                return Some(response);
            }
            sleep(Duration::from_millis(100)).await;
        }
        None
    }

    async fn save(
        &self,
        events: Vec<v1::EventToSave>,
        consistency: Vec<v1::Observation>,
    ) -> Option<Position> {
        self.ask(v1::SaveEventsRequest {
            boundary: self.boundary.clone(),
            events,
            consistency,
            ..Default::default()
        })
        .await?
        .log_position
        .map(position)
    }

    /// The matches with whether they have an address, and the last event id of the view.
    async fn read(&self, text: String) -> Option<(Vec<(Position, bool)>, i64)> {
        let page = self
            .insist(v1::GetEventsRequest {
                boundary: self.boundary.clone(),
                query: Some(query(text)),
                count: 100,
                ..Default::default()
            })
            .await
            .filter(|page| !page.has_more)?;
        let events = page
            .events
            .iter()
            .filter_map(|event| Some((position(event.position?), !event.attributes.is_empty())));
        Some((events.collect(), page.read_state?.head_position?.prepare_position))
    }

    /// Some of the events fire while the erasure runs.
    async fn register(&self, person: u32) -> Option<Position> {
        let event = |person: u32| v1::EventToSave {
            event_type: "Registered".to_owned(),
            data: format!(r#"{{"person":{person}}}"#).into(),
            attributes: vec![v1::Attribute {
                key: "email".to_owned(),
                value: Some(Value::Text(address(person))),
            }],
            ..Default::default()
        };
        let later = |fire_if| v1::EventToSave {
            delivery: Some(Delivery::DelayMs(self.random.lock().random_range(1..200))),
            fire_if,
            ..event(person)
        };
        let never = format!("email={} and never exists", address(person));
        let events = vec![
            event(person),
            event(person + 1),
            event(person),
            later(Vec::new()),
            later(none("never exists".to_owned())),
            later(none(never)),
        ];
        self.save(events, none(format!("email={}", address(person)))).await
    }

    async fn forget(&self, person: u32) -> Option<Forgotten> {
        let registered = self.register(person).await?;
        let (own, fields) = (format!("person={person}"), vec!["email".to_owned()]);
        let before = self.read(own.clone()).await?.0.into_iter().map(|(position, _)| position).collect();
        let request = v1::EraseRequest {
            boundary: self.boundary.clone(),
            query: Some(query(own.clone())),
            release: fields.clone(),
            fields,
            ..Default::default()
        };
        let id = self.insist(request.clone()).await?.erasure?.id;

        let erased = format!("{own} and not email exists");
        let saves = async {
            let (mut saves, event) = (
                Vec::new(),
                v1::EventToSave { event_type: "Mailed".to_owned(), data: "{}".into(), ..Default::default() },
            );
            for _ in 0..RACERS {
                let Some(position) = self.save(vec![event.clone()], none(erased.clone())).await else {
                    break;
                };
                saves.push(position);
            }
            saves
        };
        let (finished, saves) =
            join(self.insist(v1::EraseRequest { id, confirm: true, ..request }), saves).await;
        finished?;
        let (after, last_id) = self.read(own).await?;
        let erased_id = self.nodes.erased_id(&self.boundary).filter(|id| *id > registered.prepare_position);
        let has_neighbour = !self.read(format!("email={}", address(person + 1))).await?.0.is_empty();
        Some(Forgotten {
            address: address(person),
            before,
            after,
            has_neighbour,
            erased_by_id: erased_id.unwrap_or(last_id),
            saves,
        })
    }
}
