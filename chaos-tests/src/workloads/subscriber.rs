//! A subscriber that opens one stream after another at any node. It resumes after the last position that it received,
//! or after the one stored for its name.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::v1::{self, catch_up_subscribe_to_events_response::Item, read_consistency::Level};
use tidemark_storage::Position;
use tokio::time::{Instant, timeout_at};

use super::{
    ATTEMPT, Nodes,
    saves::{self, Shape, Subject},
    to_message,
};
use crate::history::{self, History, Subscribed, Told};

/// The last stream has everything within this time after all is repaired.
const ENDS_WITHIN: Duration = Duration::from_secs(20);

/// One subscriber.
pub struct Subscriber<N> {
    number: usize,
    /// It resumes after the position stored for this name.
    name: Option<String>,
    nodes: N,
    boundary: String,
    history: Arc<Mutex<History>>,
    random: SmallRng,
    query: Option<history::Query>,
    received: Option<Position>,
    /// What it committed, in the order in which it was acknowledged.
    earlier: Vec<Position>,
}

/// How a stream ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ended {
    /// It was caught up.
    CaughtUp,
    /// Otherwise.
    Early,
}

impl<N: Nodes> Subscriber<N> {
    /// A subscriber that writes what it is told into `history`.
    pub fn new(
        name: Option<String>,
        seed: u64,
        nodes: N,
        boundary: &str,
        history: Arc<Mutex<History>>,
    ) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let query = random.random_bool(0.6).then(|| {
            let shape = Shape::any(&mut random);
            Subject::any(&mut random).query(shape)
        });
        let number = {
            let mut history = history.lock();
            history.subscribers.push(Subscribed { query: query.clone(), told: Vec::new() });
            history.subscribers.len() - 1
        };
        let boundary = boundary.to_owned();
        Self { number, name, nodes, boundary, history, random, query, received: None, earlier: Vec::new() }
    }

    /// Works until `until`; then once more until it has everything.
    pub async fn run(mut self, until: Instant) {
        while Instant::now() < until {
            self.pause().await;
            let items = self.random.random_range(1..60);
            self.stream(items, until).await;
        }
        let give_up = until + ENDS_WITHIN;
        while self.stream(usize::MAX, give_up).await != Ended::CaughtUp && Instant::now() < give_up {
            self.pause().await;
        }
    }

    async fn pause(&mut self) {
        tokio::time::sleep(self.random.random_range(Duration::ZERO..Duration::from_millis(400))).await;
    }

    fn note(&self, told: Told) {
        self.history.lock().subscribers[self.number].told.push(told);
    }

    fn any_node(&mut self) -> u64 {
        self.random.random_range(1..=self.nodes.count())
    }

    /// Receives up to the given number of messages from one stream; without a bound, until it is caught up. Disconnects
    /// at `until`, because an idle boundary sends only heartbeats.
    async fn stream(&mut self, items: usize, until: Instant) -> Ended {
        let node = self.any_node();
        let heartbeat_ms = [100, 500, 3_000][self.random.random_range(0..3)];
        let level = match self.random.random_range(0..4) {
            _ if items == usize::MAX => Level::Linearizable(v1::Linearizable {}),
            0 => Level::Local(v1::Local {}),
            1 => Level::AtLeast(to_message(self.received.unwrap_or(Position::NONE))),
            _ => Level::Linearizable(v1::Linearizable {}),
        };
        // Some begin at the latest match, as long as they have been told nothing.
        let latest = self.received.is_none() && self.name.is_none() && self.random.random_bool(0.3);
        let after = (!latest).then(|| self.received.unwrap_or(Position::START));
        let request = v1::CatchUpSubscribeToEventsRequest {
            boundary: self.boundary.clone(),
            query: self.query.as_ref().map(saves::query),
            after_position: match self.name {
                Some(_) => Some(to_message(Position::START)),
                None => after.map(to_message),
            },
            subscriber_name: self.name.clone().unwrap_or_default(),
            consistency: Some(v1::ReadConsistency { level: Some(level) }),
            resume: self.name.is_some(),
            heartbeat_ms,
            ..Default::default()
        };
        let asked = self.nodes.now();
        let Some(mut messages) = self.nodes.subscribe(node, request) else { return Ended::Early };
        let silence = Duration::from_millis(u64::from(heartbeat_ms) * 3) + ATTEMPT;
        let commits = self.random.random_range(1..20);
        for count in 0..items {
            let patience = until.min(Instant::now() + silence);
            let Ok(Some(Ok(message))) = timeout_at(patience, messages.recv()).await else {
                return Ended::Early;
            };
            match message.item.expect("a message says something") {
                Item::Started(started) => {
                    let after = started.after_position.map(history::position);
                    let is_fresh = matches!(level, Level::Linearizable(_));
                    self.received = after.or(self.received);
                    self.note(Told::Opened { asked, is_fresh, after, is_resumed: self.name.is_some() });
                }
                Item::Events(batch) => {
                    for event in history::seen(batch.into_events().expect("encoded just now")) {
                        self.received = Some(event.position);
                        self.note(Told::Event(event));
                    }
                }
                Item::CaughtUp(v1::CaughtUp { position, .. }) => {
                    let position = self.reached(position);
                    self.note(Told::CaughtUp(position));
                    if items == usize::MAX {
                        return Ended::CaughtUp;
                    }
                }
                Item::Heartbeat(v1::Heartbeat { position }) => {
                    let position = self.reached(position);
                    self.note(Told::Reached(position));
                }
            }
            if self.random.random_bool(0.1) {
                self.pause().await;
            }
            if count % commits == commits - 1 {
                self.commit().await;
            }
        }
        Ended::Early
    }

    fn reached(&mut self, position: Option<v1::Position>) -> Position {
        let position = history::position(position.expect("it says how far"));
        self.received = Some(position);
        position
    }

    /// Commits the last position received, or an earlier one, as a late subscriber would.
    async fn commit(&mut self) {
        let (Some(name), Some(received)) = (self.name.clone(), self.received) else { return };
        let position = match self.earlier.first() {
            Some(first) if self.random.random_bool(0.3) => *first,
            Some(_) | None => received,
        };
        let request = v1::CommitPositionRequest {
            boundary: self.boundary.clone(),
            subscriber_name: name,
            position: Some(to_message(position)),
            ..Default::default()
        };
        let (node, deadline) = (self.any_node(), Instant::now() + ATTEMPT);
        let answer = self.nodes.ask(node, request, deadline).await;
        if let Ok(Ok(v1::CommitPositionResponse { position: Some(kept) })) = answer {
            self.earlier.push(position);
            let ended = self.nodes.now();
            self.note(Told::Committed { position, kept: history::position(kept), ended });
        }
    }
}
